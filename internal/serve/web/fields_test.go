package web_test

import (
	"net/http"
	"slices"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
)

func TestEveryFieldHasAnInput(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addAccounts(t)
	l.rentServers(t, "worker-1")
	config, err := l.app.Manager.SaveConfig(t.Context(), "test", fleet.Config{Name: "base"})
	must(t, err)
	cluster, server := "/clusters/"+l.createProdCluster(t).ID, "/servers/"+l.serverNamed(t, "worker-1").ID

	for _, c := range []struct {
		request any
		action  string
		pages   []string
	}{
		{client.NewCluster{}, "/clusters", []string{importSecretsPath}},
		{client.ClusterChange{}, cluster + "/change", []string{cluster + "/settings"}},
		{client.Policy{}, cluster + "/policy", []string{cluster + "/settings"}},
		{client.NewServer{}, "/servers/add", []string{"/servers/add"}},
		{client.AssignmentChange{}, server + "/assign", []string{server + "/assign"}},
		{client.ConfigContents{}, "/configs/" + config.ID + "/plan", []string{"/configs/" + config.ID + "/settings"}},
		{client.NewAccount{}, "/accounts", []string{"/accounts"}},
		{client.NewGate{}, cluster + "/gates", []string{cluster + "/settings"}},
		{client.NewNotifier{}, "/notifiers", []string{"/notifiers"}},
	} {
		// No input, two buttons that appear after a refusal, and a gate's check, which its other fields imply.
		inputs := []string{"", "nextInstall", "modernise", "check"}
		if c.action == "/clusters" { // imported secrets rule out the firewall, which the wizard offers
			inputs = append(inputs, "firewall")
		}
		for _, path := range c.pages {
			inputs = append(inputs, l.get(t, path, http.StatusOK).inputNames(c.action)...)
		}
		for _, f := range field.Of(c.request) {
			if !slices.Contains(inputs, f.FormName()) {
				t.Errorf("%T: %s has no input on %v: give it a label", c.request, f.Name, c.pages)
			}
		}
	}
}

// inputNames returns the names of the inputs of all forms with this action.
func (p *parsedPage) inputNames(action string) (names []string) {
	for form := range p.root.Descendants() {
		if form.Data != "form" || attr(form, "action") != action {
			continue
		}
		for n := range form.Descendants() {
			names = append(names, attr(n, "name"))
		}
	}
	return names
}
