package clusters

import (
	"net/http"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// CheckFirewall tries the ports of a cluster's nodes. It stores the result with the form, so that a reload tries nothing again.
func (s *Site) CheckFirewall(w http.ResponseWriter, r *http.Request) error {
	c, err := s.loadCluster(r)
	if err != nil {
		return err
	}
	check, err := s.Firewalls.Check(r.Context(), c.ID)
	if err != nil {
		return s.RejectForm(w, r, s.LoadFirewallPage, err)
	}
	return s.RedirectWithForm(w, r, firewallURL(c.ID), page.SentForm{InputOnly: true, FirewallCheck: &check})
}

func checkStatus(check client.FirewallCheck) page.Status {
	switch {
	case len(check.Faults) > 0:
		return page.Status{Tone: page.Broken, Label: fleet.FormatCount(len(check.Faults), "problem")}
	case !check.On:
		return page.Status{Label: "No problems, but the firewall is disabled"}
	}
	return page.Status{Tone: page.Ok, Label: "The results match the rules"}
}

// checkRemedies returns the pages that may mend a check's faults. The hints of the faults are only text.
func checkRemedies(cluster string, check client.FirewallCheck) (all []fleet.Remedy) {
	if check.On && slices.ContainsFunc(check.Ports, func(p client.CheckedPort) bool { return p.Fault }) {
		all = append(all, fleet.Command("cluster firewall", cluster, "on"))
	}
	if slices.ContainsFunc(check.Paths, func(p client.CheckedPath) bool { return p.Large == client.LargeLost }) {
		all = append(all, fleet.Command("cluster update", cluster)) // it has the MTU
	}
	return all
}

// describeReach returns a path's reach in words.
func describeReach(p client.CheckedPath) string {
	switch p.Reach {
	case client.ReachYes:
		return "reached"
	case client.ReachNo:
		return "unreachable"
	}
	return p.Reach
}
