package clusters

import (
	"cmp"
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// firewallPreview is all that the preview of unsaved settings shows.
type firewallPreview struct {
	After  client.Firewall
	Before []client.FirewallService // empty while the firewall is off
	Saved  client.FirewallSettings
}

func (p firewallPreview) key() string { return page.HashKey(p) }

// closed returns the rows that the change removes.
func (p firewallPreview) closed() []client.FirewallService {
	return slices.DeleteFunc(slices.Clone(p.Before), func(old client.FirewallService) bool {
		return slices.ContainsFunc(p.After.Services, func(s client.FirewallService) bool { return isSameService(s, old) })
	})
}

func isSameService(a, b client.FirewallService) bool {
	return a.Name == b.Name && a.Own == b.Own && a.Ports == b.Ports
}

// describeServiceChange says how a row differs from the saved rules. It returns "" if it does not, or if there are none.
func describeServiceChange(s client.FirewallService, before []client.FirewallService) string {
	if len(before) == 0 || slices.Contains(before, s) {
		return ""
	}
	if i := slices.IndexFunc(before, func(old client.FirewallService) bool { return isSameService(s, old) }); i >= 0 {
		return "Previously from " + before[i].From + ", on " + before[i].On
	}
	return "New"
}

// loadFirewallPreview looks at the cluster. It returns an error if the settings are refused.
func (s *Site) loadFirewallPreview(ctx context.Context, c fleet.Cluster, settings fleet.FirewallSettings) (p firewallPreview, err error) {
	if p.After, err = s.Firewalls.Report(ctx, c.ID, new(client.FirewallSettings(settings))); err != nil {
		return p, err
	}
	if problem := p.After.Problem; problem != nil {
		_, err := s.Firewalls.Preview(ctx, c.ID, settings) // its error has the remedies that become buttons
		return p, cmp.Or[error](err, fleet.Errorf(fleet.Refused, "%s", problem.Text).WithHint("%s", problem.Hint))
	}
	saved, err := s.Firewalls.Report(ctx, c.ID, nil)
	p.Before, p.Saved = saved.Services, saved.Settings
	return p, err
}

func (s *Site) loadFirewallPreviewPage(r *http.Request, c fleet.Cluster) (page.View, error) {
	var preview firewallPreview
	settings, err := parseFirewallFields(r.PostForm)
	if err == nil {
		preview, err = s.loadFirewallPreview(r.Context(), c, settings)
	}
	if err != nil {
		return page.View{}, page.RejectedFormError{Load: s.LoadFirewallFormPage, Err: err}
	}

	form := firewallActionForm(c, preview.Saved.On)
	form.Summary = "The rules are tested on one node, then applied to the rest. No node reboots."
	form.Button, form.Hint = "Enable firewall", "Nothing is saved yet."
	if preview.Saved.On {
		form.Button = "Update firewall"
	}
	query := r.URL.Query() // it names the stored form
	query.Set("edit", "true")
	form.Back = page.WithQuery(form.Post, query)
	return firewallActionView(c, form, firewallPreviewPage(form, preview, firewallFields(settings)), firewallOnCommand(c, preview.Saved, preview.After.Settings)), nil
}

func firewallActionView(c fleet.Cluster, form page.ActionForm, body templ.Component, command page.Command) page.View {
	v := actionView(c, form, body, command)
	v.Crumbs = append(v.Crumbs, page.Crumb{Name: "Firewall", Href: firewallURL(c.ID)})
	return v
}

// firewallOnCommand returns the command and the request that turn the saved settings into s. Flags change only what they name.
func firewallOnCommand(c fleet.Cluster, saved, s client.FirewallSettings) page.Command {
	words := []string{"firewall enable", c.Name}
	addFlag := func(flag string, old, values []string, empty string) {
		if !slices.Equal(old, values) {
			words = append(words, "--"+flag, page.ShellQuote(cmp.Or(strings.Join(values, ","), empty)))
		}
	}
	addFlag("kubernetes-cidr", saved.Kubernetes, s.Kubernetes, firewall.WordEverywhere)
	addFlag("talos-cidr", saved.Talos, s.Talos, firewall.WordNobody)
	addFlag("manager-cidr", saved.Manager, s.Manager, "measured")
	addFlag("cni", []string{saved.CNI}, []string{s.CNI}, "")
	if s.TalosOnly != saved.TalosOnly {
		words = append(words, "--talos-only="+strconv.FormatBool(s.TalosOnly))
	}

	for _, port := range s.Ports {
		if !slices.Contains(saved.Ports, port) {
			words = append(words, "--port", page.ShellQuote(port))
		}
	}
	for _, old := range saved.Ports {
		if !hasPortNamed(s.Ports, firewall.PortName(old)) {
			words = append(words, "--remove-port", firewall.PortName(old))
		}
	}

	s.On = true
	body, _ := json.Marshal(s) // never fails
	return page.Command{Label: "Configure its firewall", CLI: strings.Join(words, " "), API: "PUT /api/v1/clusters/" + c.Name + "/firewall " + string(body)}
}
