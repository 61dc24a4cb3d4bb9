package records

import "github.com/talos-manager/talos-manager/internal/serve/web/page"

// FirewallOffer returns the ticked checkbox that gives a new cluster a firewall.
func FirewallOffer(form string) page.Field {
	return page.Field{
		Form: form, Name: "firewall", Label: "Enable the firewall", Value: "true",
		Hint: "Allows only the Kubernetes API, the Talos API from the manager, and node-to-node traffic. All other ports are closed, including 80 and 443.",
	}
}
