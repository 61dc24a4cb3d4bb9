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
	first := "Hetzner renames it."
	if t.Provider == fleet.Manual {
		first = "Its record gets the new name."
	}
	return actionData{
		Name: "rename", Title: "Rename " + t.Name,
		Summary:  "Nothing on the server changes.",
		Fields:   page.TextField(page.Field{Form: "rename", Name: "name", Label: "Name", Value: t.prefill("name", t.Name), Required: true, Hint: "a–z, 0–9 and “-”, up to 63."}),
		Steps:    []string{first, "If its node has no name of its own, the next install gives it this name."},
		Refusals: []string{"A running node that has the old name is refused. Two nodes of a cluster cannot have the same name."},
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
		return s.RedirectDone(w, r, "/servers/"+v.ID, "It is named "+v.Name+" now")
	}
	return s.RedirectDone(w, r, "/servers/"+v.ID, "It is named "+v.Name+" at its provider now")
}

func describeAddressChange(t actionTarget) actionData {
	d := actionData{
		Name: "move", Title: "Change the address of " + t.Name, Button: "Save the address",
		Summary: "Only its record changes. The server is not touched.",
		Fields: templ.Join(
			page.TextField(page.Field{Form: "move", Name: "address", Label: "Address", Value: t.prefill("address", t.ProviderID), Required: true, Hint: "An IP address, with the port of SSH unless it is 22."}),
			page.TextField(page.Field{Form: "move", Name: "hostKey", Label: "Host keys", Value: t.HostKey, Placeholder: "SHA256:…", Hint: "Fingerprints of the SSH host keys of its rescue system. Empty: the first key is trusted."}),
		),
		Steps:    []string{"Its machine config is checked with the new address.", "The address and the host keys replace the old ones."},
		Refusals: []string{"The address of another server is refused."},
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
	return s.RedirectDone(w, r, "/servers/"+v.ID, v.Name+" is reached at "+v.ProviderID+" now")
}

func describeProbe(t actionTarget) actionData {
	return actionData{
		Name: "probe", Title: "Check what answers at " + t.Name,
		Summary:  "Nothing on the server changes.",
		Steps:    []string{"Talos Manager tries SSH at " + t.Address() + ", then Talos’ API.", "If a rescue system or a Talos without a config answers, its hardware is read."},
		Refusals: []string{"Nothing is read from a system that runs from a disk."},
		Command:  serverCommand("Check what answers at its address", t.Server, "probe", "", formatServerCall("POST", "/probe", t.Server, nil)),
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
		Name: "remove", Title: "Forget " + t.Name,
		Summary:  "Its record is deleted. The server is not touched, and its disks keep their data.",
		Steps:    []string{t.Name + " leaves the list of servers. Its events stay."},
		Refusals: []string{"A server with a cluster or a running operation is refused."},
		Losses:   []string{"What Talos Manager knows of its hardware.", "Its own patches, and their history."},
		Command:  serverCommand("Forget it", t.Server, "remove", "", formatServerCall("DELETE", "", t.Server, nil)),
	}
	if t.Provider != fleet.Manual {
		d.Steps = append(d.Steps, "If its account lists it again, it comes back as a new server.")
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
	if err := page.CheckServerConfirmation(r, "forget server "+v.Name, v); err != nil {
		return s.RejectForm(w, r, load, err)
	}
	if err := s.Manager.RemoveServer(ctx, access.Actor(ctx), v.ID); err != nil {
		return s.RejectForm(w, r, load, err)
	}
	return s.RedirectDone(w, r, "/servers", "Forgot server "+v.Name)
}
