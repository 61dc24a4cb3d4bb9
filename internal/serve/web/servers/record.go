package servers

import (
	"net/http"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

func describeRename(t actionTarget) actionData {
	first := "The server is renamed at Hetzner."
	if t.Provider == fleet.Manual {
		first = "The server is renamed in the manager."
	}
	return actionData{
		Name: "rename", Title: "Rename " + t.Name,
		Summary:  "Nothing on the server changes.",
		Fields:   page.TextField(page.Field{Form: "rename", Name: "name", Label: "Name", Value: t.prefill("name", t.Name), Required: true, Hint: "a–z, 0–9 and “-”, up to 63 characters."}),
		Steps:    []string{first, "Unless a node name is set, the next install uses this name."},
		Refusals: []string{"A running node that uses the old name cannot be renamed. Node names must be unique in a cluster."},
		Command:  serverCommand("Rename it", t.Server, "rename", "NAME", formatServerCall("PATCH", "", t.Server, map[string]any{"name": "NAME"})),
	}
}

// RenameServer renames the server, also at its provider.
func (s *Site) RenameServer(w http.ResponseWriter, r *http.Request) error {
	v, err := s.Manager.RenameServer(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), strings.TrimSpace(r.PostFormValue("name")))
	if err != nil {
		return s.RejectForm(w, r, s.actionLoader(describeRename), err)
	}
	if v.Provider == fleet.Manual {
		return s.RedirectDone(w, r, "/servers/"+v.ID, "Renamed to "+v.Name)
	}
	return s.RedirectDone(w, r, "/servers/"+v.ID, "Renamed to "+v.Name+" at its provider")
}

func describeAddressChange(t actionTarget) actionData {
	d := actionData{
		Name: "move", Title: "Change the address of " + t.Name, Button: "Save address",
		Summary: "Only its record changes. The server is not modified.",
		Fields: templ.Join(
			page.TextField(page.Field{Form: "move", Name: "address", Label: "Address", Value: t.prefill("address", t.ProviderID), Required: true, Hint: "An IP address, with the SSH port if it is not 22."}),
			page.TextField(page.Field{Form: "move", Name: "hostKey", Label: "Host keys", Value: t.HostKey, Placeholder: "SHA256:…", Hint: "The rescue system’s SSH host key fingerprints. Default: trust on first use."}),
		),
		Steps:    []string{"Its machine config is validated with the new address.", "The address and the host keys replace the old ones."},
		Refusals: []string{"The address must not belong to another server."},
		Command:  serverCommand("Change its address", t.Server, "move", "--address ADDRESS", formatServerCall("PATCH", "", t.Server, map[string]any{"address": "ADDRESS"})),
	}
	if t.Provider != fleet.Manual {
		d.Problem = "The address of " + t.Name + " comes from its provider."
	}
	return d
}

// ChangeServerAddress updates the address and host keys of a manually added server.
func (s *Site) ChangeServerAddress(w http.ResponseWriter, r *http.Request) error {
	address, key := strings.TrimSpace(r.PostFormValue("address")), r.PostFormValue("hostKey")
	v, err := s.Manager.ChangeServerAddress(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), client.ServerChange{Address: &address, HostKey: &key})
	if err != nil {
		return s.RejectForm(w, r, s.actionLoader(describeAddressChange), err)
	}
	return s.RedirectDone(w, r, "/servers/"+v.ID, v.Name+" now uses the address "+v.ProviderID)
}

func describeProbe(t actionTarget) actionData {
	return actionData{
		Name: "probe", Title: "Probe " + t.Name,
		Summary:  "Nothing on the server changes.",
		Steps:    []string{"Talos Manager tries SSH at " + t.Address() + ", then the Talos API.", "If a rescue system or Talos in maintenance mode responds, the hardware is inspected."},
		Refusals: []string{"An installed system is not inspected."},
		Command:  serverCommand("Probe it", t.Server, "probe", "", formatServerCall("POST", "/probe", t.Server, nil)),
	}
}

// ProbeServer checks what responds at the address of a manually added server.
func (s *Site) ProbeServer(w http.ResponseWriter, r *http.Request) error {
	p, err := s.InstallOps.Probe(r.Context(), access.Actor(r.Context()), r.PathValue("ref"))
	if err != nil {
		return s.RejectForm(w, r, s.actionLoader(describeProbe), err)
	}
	text, server := fleet.Capitalize(p.Text), "/servers/"+r.PathValue("ref")
	if p.HostKey != "" {
		text += "; its host key is " + p.HostKey
	}
	if p.Found == install.FoundRescue || p.Found == install.FoundMaintenance {
		return s.RedirectDone(w, r, server, text)
	}
	return s.RedirectWithForm(w, r, server, page.SentForm{InputOnly: true, Notice: &page.Notice{Tone: page.Attention, Text: text, Hint: p.Hint, Remedies: p.Remedies}})
}

func describeRemove(t actionTarget) actionData {
	d := actionData{
		Name: "remove", Title: "Remove " + t.Name,
		Summary:  "Its record is deleted. The server and its disks are not modified.",
		Steps:    []string{t.Name + " is removed from the server list. Its events are kept."},
		Refusals: []string{"A server that is assigned or has an active operation cannot be removed."},
		Losses:   []string{"Its hardware inventory.", "Its server patches and their history."},
		Command:  serverCommand("Remove it", t.Server, "remove", "", formatServerCall("DELETE", "", t.Server, nil)),
	}
	if t.Provider != fleet.Manual {
		d.Steps = append(d.Steps, "If its account lists it again, it reappears as a new server.")
	}
	return d
}

// RemoveServer deletes the server's record.
func (s *Site) RemoveServer(w http.ResponseWriter, r *http.Request) error {
	ctx, load := r.Context(), s.actionLoader(describeRemove)
	v, err := s.Store.Server(ctx, r.PathValue("ref"))
	if err != nil {
		return err
	}
	if err := page.CheckServerConfirmation(r, "remove server "+v.Name, v); err != nil {
		return s.RejectForm(w, r, load, err)
	}
	if err := s.Manager.RemoveServer(ctx, access.Actor(ctx), v.ID); err != nil {
		return s.RejectForm(w, r, load, err)
	}
	return s.RedirectDone(w, r, "/servers", "Removed server "+v.Name)
}
