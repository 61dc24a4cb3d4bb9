package condition

import (
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// balancerGrace is how long a load balancer's provider may fail before a person is needed.
const balancerGrace = 10 * time.Minute

// balancerCauses returns the cause for a load balancer that is gone, or whose targets cannot be kept.
func (d *diagnosis) balancerCauses() []Cause {
	cluster, status := d.cluster, d.cluster.BalancerStatus()
	if !status.Health.Failing() || !status.Gone && d.Now.Sub(status.Health.Since) < balancerGrace {
		return nil
	}

	isEndpoint := cluster.Endpoint == cluster.Cloud.Balancer.Endpoint
	var effects []fleet.Fault
	if status.Gone && isEndpoint {
		effects = d.takeFaults(hasCheck(fleet.FaultEndpoint))
	}
	c := d.newCause(KindBalancer, string(KindBalancer), status.Health.Since, nil, effects)
	c.Since = status.Health.Since
	c.raise(c.ID, status.Gone && isEndpoint)
	c.Remedies = []Remedy{
		newRemedy("Change load balancer", "", fleet.Command("cluster update", cluster.Name, "--load-balancer", fleet.NamePlaceholder)),
	}
	if !status.Gone {
		c.Fact, c.Meaning = "Load balancer "+cluster.LoadBalancer+" has had a problem", fleet.AsSentence(status.Health.Reason)
		return []Cause{c}
	}

	c.Code, c.Fact, c.Meaning = Degraded, "Load balancer "+cluster.LoadBalancer+" has been missing", "Hetzner no longer lists it."
	if isEndpoint {
		c.Impact, c.Meaning = impactNoEndpoint, c.Meaning+" Its address is the cluster's endpoint, so the endpoint must change too."
		c.Remedies = append(c.Remedies, newRemedy("Change endpoint", "No node reboots.", fleet.Command("cluster endpoint", cluster.Name, "https://HOST:6443")))
	}
	return []Cause{c}
}
