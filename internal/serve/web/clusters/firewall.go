package clusters

import (
	"context"
	"net/http"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/progress"
)

// firewallState is the first card of the firewall's tab.
type firewallState struct {
	ClusterID string
	On        bool // by the settings
	HasNodes  bool
	Status    page.Status
	Operation string       // the update that runs or has stopped
	Refusal   *page.Notice // why the settings are not put into effect
	FileNote  page.FileNote
}

func firewallURL(clusterRef string) string { return "/clusters/" + clusterRef + "/firewall" }

// LoadFirewallPage loads the tab that shows which ports of a cluster are open to whom, and the check that was just made.
func (s *Site) LoadFirewallPage(r *http.Request) (page.View, error) {
	ctx := r.Context()
	f, err := s.loadFrame(r)
	if err != nil {
		return page.View{}, err
	}
	report, err := s.Firewalls.Report(ctx, f.Cluster.ID, nil)
	if err != nil {
		return page.View{}, err
	}
	state, stops, err := s.loadFirewallState(ctx, f, report)
	if err != nil {
		return page.View{}, err
	}

	stopsPart := page.NewPart("firewall-stops", stops, firewallStops)
	statePart, rulesPart := page.NewPart("firewall-state", state, firewallStateCard), page.NewPart("firewall-rules", report, firewallRules)
	v := f.view("/firewall", firewallTab(f.Cluster.Name, stopsPart, statePart, rulesPart, page.SentFormFrom(ctx).FirewallCheck), stopsPart, statePart, rulesPart)
	v.ReloadOn = reloadOn("operations")
	name := f.Cluster.Name
	v.Sheet = func() (page.Sheet, error) { return firewallSheet(report), nil }
	v.Commands = []page.Command{
		{Label: "Show its firewall", CLI: "firewall show " + name, API: "GET /api/v1/clusters/" + name + "/firewall"},
		{Label: "Test its ports", CLI: "firewall check " + name, API: "POST /api/v1/clusters/" + name + "/firewall/check"},
	}
	return v, nil
}

// loadFirewallState also returns the box of a stopped update, unless one of the cluster's causes shows it.
func (s *Site) loadFirewallState(ctx context.Context, f frame, report client.Firewall) (state firewallState, stops []progress.StopData, err error) {
	c := f.Cluster
	state = firewallState{ClusterID: c.ID, On: report.Settings.On, HasNodes: len(f.nodes) > 0, Status: firewallStatus(report), Operation: report.Operation}
	files, err := s.Store.FileParts(ctx, c.ID)
	if err != nil {
		return state, nil, err
	}
	state.FileNote = page.FileParts(files).Note(c.ID, "firewall")
	if report.Problem != nil && report.State != client.FirewallStopped { // a failed update has its own box
		state.Refusal = new(s.loadFirewallRefusal(ctx, c.ID, *report.Problem))
	}
	if report.Operation == "" {
		return state, nil, nil
	}

	op, err := s.Store.Operation(ctx, report.Operation)
	if err != nil {
		return state, nil, err
	}
	if !op.State.IsFinal() {
		state.Status.Detail = fleet.AsSentence(condition.DescribeProgress(op))
		return state, nil, nil
	}
	if slices.ContainsFunc(f.causes, func(cause condition.Cause) bool { return cause.OperationID == op.ID }) {
		return state, nil, nil
	}
	run := progress.NewRunData(op)
	run.Recovery, err = s.ops.LoadRecovery(ctx, op, firewallURL(c.ID))
	return state, []progress.StopData{run.StopData()}, err
}

// loadFirewallRefusal returns the problem of the saved settings with its buttons. A report has its remedies only as text.
func (s *Site) loadFirewallRefusal(ctx context.Context, clusterID string, problem client.Problem) page.Notice {
	plan, err := s.Firewalls.LoadPlan(ctx, clusterID)
	if err == nil {
		err = s.Firewalls.CheckPlan(ctx, plan)
	}
	if fleet.KindOf(err) != fleet.Refused {
		return page.Notice{Tone: page.Broken, Text: fleet.Capitalize(problem.Text), Hint: problem.Hint}
	}
	return page.ErrorNotice(err)
}

func firewallStatus(report client.Firewall) page.Status {
	switch report.State {
	case client.FirewallOff:
		return page.Status{Label: "Disabled", Detail: "All ports are open. Unless you filter traffic yourself, etcd, the kubelets and the Talos API are public, protected only by certificates."}
	case client.FirewallUpdating:
		return page.Status{Tone: page.Working, Label: fleet.Capitalize(report.Summary)}
	case client.FirewallPending:
		return page.Status{Tone: page.Attention, Label: fleet.Capitalize(report.Summary), Detail: "Each node gets its rules as soon as it is reachable."}
	case client.FirewallStopped:
		return page.Status{Tone: page.Attention, Label: fleet.Capitalize(report.Summary), Detail: "The rules on some nodes may differ from this page."}
	case client.FirewallRefused:
		return page.Status{Tone: page.Broken, Label: "Enabled, but the settings are invalid", Detail: "The nodes keep their current rules."}
	}
	if slices.ContainsFunc(report.Nodes, func(n client.FirewallNodes) bool { return n.Unfiltered }) {
		return page.Status{Tone: page.Attention, Label: "Enabled, but not enforced on all nodes"}
	}
	return page.Status{Tone: page.Ok, Label: "Enabled", Detail: "Only the ports below are open. The rules update when nodes join or leave."}
}

// serviceGroup is a part of the table of ports.
type serviceGroup struct {
	Title    string
	Services []client.FirewallService
}

// groupServices puts what people choose before what the nodes need. The row of all other ports comes last.
func groupServices(all []client.FirewallService) []serviceGroup {
	groups := []serviceGroup{{Title: "APIs"}, {Title: "Custom rules"}, {Title: "Node-to-node traffic"}, {Title: "Closed"}}
	for _, s := range all {
		i := 2
		switch {
		case s.Ports == "":
			i = 3
		case s.Own:
			i = 1
		case strings.HasSuffix(s.Name, " API"):
			i = 0
		}
		groups[i].Services = append(groups[i].Services, s)
	}
	return slices.DeleteFunc(groups, func(g serviceGroup) bool { return len(g.Services) == 0 })
}

func firewallSheet(report client.Firewall) page.Sheet {
	sheet := page.Sheet{Name: report.Cluster + "-firewall", Title: "firewall rules", Columns: []string{"service", "from", "ports", "on"}}
	for _, s := range report.Services {
		sheet.Rows = append(sheet.Rows, []string{s.Name, s.From, s.Ports, s.On})
	}
	return sheet
}
