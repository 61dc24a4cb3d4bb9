package orders

import (
	"net/url"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// shareTokenField is on the preview only, so that consent is never given before the warning is shown.
const shareTokenField = "shareToken"

var cniOptions = []page.Option{{Name: "Flannel"}, {Value: fleet.Cilium, Name: "Cilium"}}

// productionFields returns the ticked checkboxes of the production setup.
func productionFields() []page.Field {
	ticked := func(name, label, hint string) page.Field {
		return page.Field{Form: createForm, Name: name, Label: label, Hint: hint, Value: "true"}
	}
	fields := []page.Field{
		ticked("createNetwork", "Create a private network", "For etcd, kubelet and pod traffic. It is free."),
		ticked("createLoadBalancer", "Create an API load balancer",
			"Keeps kubectl working if a control plane fails. The next page shows its cost."),
		records.FirewallOffer(createForm),
	}
	for _, name := range addon.Production() {
		builtin, _ := addon.Lookup(name)
		hint := builtin.Description + "."
		if builtin.HoldsToken {
			hint += " Needs the API token."
		}
		fields = append(fields, ticked(name, "Install "+name, hint))
	}
	return append(fields, ticked("schedule", "Without workers, run workloads on the control planes", ""))
}

// parseSetup completes the request for a new cluster. An existing network or endpoint replaces a new one.
func parseSetup(form url.Values, n *client.NewServers) {
	isTicked := func(name string) bool { return field.IsTrue(form.Get(name)) }
	n.CreateNetwork = isTicked("createNetwork") && n.NewCluster.CloudNetwork == ""
	n.CreateLoadBalancer = isTicked("createLoadBalancer") && n.NewCluster.LoadBalancer == "" && n.NewCluster.Endpoint == ""
	n.NewCluster.Setup = &client.ClusterSetup{
		Addons:                  lists.Filter(addon.Production(), isTicked),
		CNI:                     form.Get("cni"),
		ScheduleOnControlPlanes: isTicked("schedule") && n.Workers == 0,
		TokenConsent:            client.TokenConsent{ShareToken: isTicked(shareTokenField)},
	}
}

func lacksTokenConsent(n client.NewServers) bool {
	return slices.ContainsFunc(addonsOf(n), addon.HoldsToken) && !n.NewCluster.Setup.ShareToken
}

func addonsOf(n client.NewServers) []string {
	if n.NewCluster == nil {
		return nil
	}
	names, _ := addon.ForSetup(*n.NewCluster.Setup) // the quote reports the error
	return names
}
