package clusters

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

const firewallForm = "firewall"

// firewallFields returns the values of the form's fields for s.
func firewallFields(s fleet.FirewallSettings) url.Values {
	return url.Values{
		"kubernetes": {strings.Join(s.Kubernetes, ", ")}, "talos": {strings.Join(s.Talos, ", ")}, "ports": {strings.Join(s.Ports, "\n")},
		"manager": {strings.Join(s.Manager, ", ")}, "cni": {s.CNI}, "talosOnly": {page.TrueOrEmpty(s.TalosOnly)},
	}
}

// parseFirewallFields is the inverse of firewallFields. Its error names the field at fault.
func parseFirewallFields(form url.Values) (fleet.FirewallSettings, error) {
	s := fleet.FirewallSettings{
		On: true, Kubernetes: form["kubernetes"], Talos: form["talos"], Ports: strings.Split(form.Get("ports"), "\n"),
		Manager: form["manager"], CNI: form.Get("cni"), TalosOnly: field.IsTrue(form.Get("talosOnly")),
	}
	if name, err := firewall.CheckFields(s); err != nil {
		return s, page.AtField(name, err)
	}
	return firewall.Normalize(s)
}

// applyFlags changes the fields as the flags of `firewall enable NAME` would. The button of a hint has them in its query.
func applyFlags(fields, flags url.Values) {
	for flag, name := range map[string]string{"kubernetes": "kubernetes", "talos": "talos", "manager": "manager", "cni": "cni", "talos-only": "talosOnly"} {
		if flags.Has(flag) {
			fields.Set(name, flags.Get(flag))
		}
	}
	fields.Set("ports", editPorts(fields.Get("ports"), flags["port"], flags["remove-port"]))
}

// editPorts returns the lines of own ports without the named ones, and with the added ones. These replace lines of the same name.
func editPorts(text string, add, remove []string) string {
	add = fleet.SplitList(strings.Join(add, "\n"), "\n")
	kept := slices.DeleteFunc(fleet.SplitList(text, "\n"), func(line string) bool {
		return slices.Contains(remove, firewall.PortName(line)) || hasPortNamed(add, firewall.PortName(line))
	})
	return strings.Join(append(kept, add...), "\n")
}

func hasPortNamed(lines []string, name string) bool {
	return slices.ContainsFunc(lines, func(line string) bool { return firewall.PortName(line) == name })
}

// portOffer is a checkbox that adds own ports.
type portOffer struct {
	Label, Hint string
	Ports       []string
}

// portOffers returns the usual ports and the published ones, except those whose name is among the own ports already.
func portOffers(ports string, warnings []client.FirewallWarning) []portOffer {
	all := []portOffer{
		{"Open HTTP and HTTPS", "tcp 80 and 443, for an ingress controller", []string{"web: tcp 80,443"}},
		{"Open all NodePorts", "tcp and udp 30000-32767", []string{"nodeports: tcp+udp 30000-32767"}},
	}
	for _, w := range warnings {
		if len(w.Ports) > 0 {
			all = append(all, portOffer{"Open " + strings.Join(w.Ports, " and "), w.Text, w.Ports})
		}
	}
	return slices.DeleteFunc(all, func(o portOffer) bool {
		return hasPortNamed(fleet.SplitList(ports, "\n"), firewall.PortName(o.Ports[0]))
	})
}

// LoadFirewallFormPage loads the form that switches a firewall on or changes it, or the preview of that form.
func (s *Site) LoadFirewallFormPage(r *http.Request) (page.View, error) {
	ctx := r.Context()
	c, err := s.loadCluster(r)
	if err != nil {
		return page.View{}, err
	}
	if page.IsPreview(r) && !r.URL.Query().Has("edit") {
		return s.loadFirewallPreviewPage(r, c)
	}
	saved, err := s.Firewalls.Settings(ctx, c)
	if err != nil {
		return page.View{}, err
	}

	fields := firewallFields(fleet.FirewallSettings(saved.Settings))
	applyFlags(fields, r.URL.Query())
	form := firewallActionForm(c, saved.Settings.On)
	form.Summary = "Closes all node ports except those below. Required node-to-node traffic and the manager are always allowed."
	form.Button, form.Hint = "Preview changes", "Nothing is saved yet."
	ports := fields.Get("ports")
	if r.PostForm.Has("ports") {
		ports = r.PostForm.Get("ports")
	}
	body := firewallFormPage(form, fields, ruleRows(r.PostForm, ports), portOffers(ports, saved.Warnings))
	return firewallActionView(c, form, body, firewallOnCommand(c, saved.Settings, saved.Settings)), nil
}

func firewallActionForm(c fleet.Cluster, isOn bool) page.ActionForm {
	form := page.ActionForm{Name: firewallForm, Title: "Enable the firewall of " + c.Name, Post: firewallURL(c.ID) + "/on", Back: firewallURL(c.ID)}
	if isOn {
		form.Title = "Edit the firewall of " + c.Name
	}
	return form
}

// SetFirewall leads to the preview of the form. It saves only settings whose preview was shown, and is still true.
func (s *Site) SetFirewall(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	c, err := s.loadCluster(r)
	if err != nil {
		return err
	}
	if err := foldRuleRows(r.PostForm); err != nil {
		return s.RejectForm(w, r, s.LoadFirewallFormPage, err)
	}
	if added := r.PostForm["add"]; len(added) > 0 {
		r.PostForm.Set("ports", editPorts(r.PostForm.Get("ports"), added, nil))
		r.PostForm.Del("add")
		r.PostForm.Del("shown")
	}
	settings, err := parseFirewallFields(r.PostForm)
	if err != nil {
		return s.RejectForm(w, r, s.LoadFirewallFormPage, err)
	}
	address := firewallURL(c.ID) + "/on"
	if !r.PostForm.Has("shown") {
		return s.RedirectToPreview(w, r, address, s.LoadFirewallFormPage)
	}

	preview, err := s.loadFirewallPreview(ctx, c, settings)
	if err != nil {
		return s.RejectForm(w, r, s.LoadFirewallFormPage, err)
	}
	if preview.key() != r.PostForm.Get("shown") {
		notice := page.Notice{Tone: page.Attention, Text: "Nothing was saved, because the cluster or its firewall changed after the preview. Review the new preview."}
		return s.RedirectWithForm(w, r, address, page.SentForm{Form: r.PostForm, Notice: &notice})
	}
	return s.saveFirewall(w, r, settings, s.LoadFirewallFormPage)
}

func (s *Site) saveFirewall(w http.ResponseWriter, r *http.Request, settings fleet.FirewallSettings, form page.Loader) error {
	op, err := s.Firewalls.Set(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), settings)
	if err != nil {
		return s.RejectForm(w, r, form, err)
	}
	return s.RedirectToRun(w, r, op)
}

// LoadFirewallOffPage loads the page that switches a firewall off.
func (s *Site) LoadFirewallOffPage(r *http.Request) (page.View, error) {
	c, settings, err := s.loadFirewallSettings(r.Context(), r.PathValue("ref"))
	if err != nil {
		return page.View{}, err
	}
	form := page.ActionForm{
		Name: "firewall-off", Title: "Disable the firewall of " + c.Name, Post: firewallURL(c.ID) + "/off", Back: firewallURL(c.ID), Small: true,
		Summary: "Removes the manager’s rules from the nodes and the provider firewalls. No node reboots.", Button: "Open all ports",
	}
	if !settings.On {
		form.Refusal = "The firewall is already disabled."
	}
	command := page.Command{Label: "Disable the firewall", CLI: "firewall disable " + c.Name, API: "PUT /api/v1/clusters/" + c.Name + "/firewall {}"}
	return firewallActionView(c, form, firewallOffPage(form), command), nil
}

// SwitchFirewallOff keeps the other settings, for the day that it is switched on again.
func (s *Site) SwitchFirewallOff(w http.ResponseWriter, r *http.Request) error {
	_, settings, err := s.loadFirewallSettings(r.Context(), r.PathValue("ref"))
	if err != nil {
		return err
	}
	settings.On = false
	return s.saveFirewall(w, r, settings, s.LoadFirewallOffPage)
}

func (s *Site) loadFirewallSettings(ctx context.Context, ref string) (fleet.Cluster, fleet.FirewallSettings, error) {
	c, err := s.Store.Cluster(ctx, ref)
	if err != nil {
		return c, fleet.FirewallSettings{}, err
	}
	record, err := s.Store.Firewall(ctx, c.ID)
	return c, record.Settings, err
}
