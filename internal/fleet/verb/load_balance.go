package verb

import "time"

// LoadBalance creates an API load balancer for a running cluster, and then starts Endpoint.
var LoadBalance = Verb{
	Kind: "cluster.load-balance", Title: "Add API load balancer", ProgressTitle: "Adding a load balancer",
	Noun: "load balancer setup", Part: "endpoint", HiddenCommand: true,
	Short:   "Create an API load balancer and make it the endpoint",
	Options: LoadBalanceOptions{},
	Does: []string{
		"Creates a Hetzner load balancer unless the cluster has one, and adds the control planes as targets.",
		"Makes it the endpoint once it responds. No node reboots, but the API servers restart one at a time.",
	},
	Loses: Endpoint.Loses,
	Guards: []string{
		"It requires a global administrator, because the load balancer is billed.",
		"Nothing is bought if the endpoint change would be refused. The firewall is never changed.",
	},
	CancelEffects: []CancelEffect{
		{nil, "nothing."},
		{[]string{"create the load balancer"}, "the load balancer stays, and is billed. Retry to finish."},
	},
	RetryHelp: "Continues with the same load balancer.",
	Duration:  3 * time.Minute,
	Page: Page{
		Heading: "Add an API load balancer to %s", Keywords: "high availability ha lb", AddsBalancer: true,
		Summary: "Creates a Hetzner load balancer for the control planes, and makes it the cluster's endpoint.",
	},
}

// BalancerVerb returns LoadBalance, for the operation that starts it as a child.
func BalancerVerb() Verb { return LoadBalance }

// LoadBalanceOptions are the options of LoadBalance.
type LoadBalanceOptions struct {
	Confirmation
	MaxMonthly       string `json:"maxMonthly,omitempty" doc:"refuse if the load balancer's net monthly cost exceeds this" label:"Maximum monthly cost" hint:"Net, in the account's currency."`
	Account          string `json:"account,omitempty" doc:"Cloud project for the load balancer; default: that of the control planes, or the only one" label:"Cloud account" hint:"Only needed for dedicated control planes."`
	InvalidateTokens bool   `json:"invalidateTokens,omitempty" doc:"accept that pod tokens are invalid until the pods restart; required before Talos 1.14" label:"Invalidate pod tokens" hint:"Only needed before Talos 1.14. Restart all pods afterward."`
}
