package records

import "github.com/talos-manager/talos-manager/internal/serve/web/page"

// FirewallOffer returns the ticked checkbox that gives a new cluster a firewall.
func FirewallOffer(form string) page.Field {
	return page.Field{
		Form: form, Name: "firewall", Label: "Switch on the firewall", Value: "true",
		Hint: "It closes all ports, also 80 and 443, except the Kubernetes API, Talos’ API for the manager, and what the nodes need among each other.",
	}
}
