package condition

import (
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const impactNoPods = "cannot schedule workloads"

// awaitsCNI goes by the server's record. An adopted node that was never Ready has only a fault.
func (n downNode) awaitsCNI() bool {
	return n.AwaitsCNI() || n.State != fleet.Unhealthy && slices.ContainsFunc(n.symptoms, hasCode(fleet.NoCNI))
}

func (d *diagnosis) describeNoCNI(c *Cause, names []string) {
	c.Kind, c.Fact, c.Since = KindNoCNI, fleet.Capitalize(fleet.NoCNIReason), time.Time{}
	c.Meaning = "Install your CNI now, with Helm, kubectl or an inline manifest. Until then, " +
		listNames(names) + fleet.Plural(len(names), " stays", " stay") + " NotReady."
	c.Remedies = []Remedy{newRemedy("Get kubeconfig", "", fleet.Command("cluster kubeconfig", d.cluster.Name, "--merge"))}
}

func (d *diagnosis) describeUninitialized(c *Cause, first fleet.Fault, nodes []string) {
	c.Kind, c.Fact, c.Since = KindUninitialized, namesHave(nodes)+" been waiting for a cloud controller", first.Since
	if c.Code == Degraded {
		c.Impact = impactNoPods
	}
	c.Meaning = "The taint " + fleet.UninitializedTaint + " blocks scheduling. " +
		"Install a cloud controller, or check its logs and its API token."
	c.Remedies = []Remedy{newRemedy("Find its pod", "", fleet.ExternalCommand("kubectl get pods -n kube-system"))}

	servers := lists.Map(c.ServerIDs, func(id string) fleet.Server { return d.Servers[id] })
	if slices.ContainsFunc(servers, func(s fleet.Server) bool { return s.InNetwork }) {
		c.Meaning += " It must be configured with the nodes' Cloud network."
	}
	for _, s := range servers {
		if s.Provider != fleet.Manual && s.Name != s.Hostname() {
			c.Meaning += " It finds servers by node name, but the server of " + s.Hostname() + " is named " + s.Name + "."
			c.Remedies = append(c.Remedies, newRemedy("Rename server", "", fleet.Command("server rename", s.Ref(), s.Hostname())))
			return
		}
	}
}
