package firewalls_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
	"github.com/talos-manager/talos-manager/internal/operation/firewalls"
)

func planWithPorts(t *testing.T, ports ...string) (plan firewalls.Plan) {
	t.Helper()
	facts := firewall.Facts{Manager: firewall.Manager{Networks: firewall.Everywhere()}, Members: []firewall.Member{{Role: fleet.Worker}}}
	var err error
	if plan.Plan, err = firewall.NewPlan(fleet.FirewallSettings{On: true, Ports: ports}, facts); err != nil {
		t.Fatal(err)
	}
	plan.Ingress = plan.Plan.Ingress()
	return plan
}

func TestTheSuggestedOwnPortsOpenWhatIsPublished(t *testing.T) {
	t.Parallel()
	published := []fleet.PublishedPort{
		{Owner: "service shop/web", Protocol: fleet.TCP, Port: 443},
		{Owner: "service shop/web", Protocol: fleet.TCP, Port: 30080},
		{Owner: "service shop/web", Protocol: fleet.UDP, Port: 443},
		{Owner: "pod shop/1.2", Protocol: fleet.TCP, Port: 8080},
	}
	plan := planWithPorts(t, "web")
	plan.Record.Network.Published = published
	got, want := firewalls.PublishedPortWarnings(plan), []client.FirewallWarning{
		{Text: "Closed, but published by pod shop/1.2: tcp 8080.", Ports: []string{"port: tcp 8080"}},
		{Text: "Closed, but published by service shop/web: tcp 30080 and udp 443.", Ports: []string{"web-2: tcp 30080", "web-3: udp 443"}},
	}
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("got %+v\nwant %+v", got, want)
	}

	plan = planWithPorts(t, "web", got[0].Ports[0], got[1].Ports[0], got[1].Ports[1])
	plan.Record.Network.Published = published
	if left := firewalls.PublishedPortWarnings(plan); len(left) > 0 {
		t.Errorf("still closed: %+v", left)
	}
}

func TestNodesWithOtherRulesThanThePlanAreNamed(t *testing.T) {
	t.Parallel()
	plan := planWithPorts(t)
	plan.Record.Network.Strangers = []fleet.KubernetesNode{{Name: "scaled"}}
	for name, rules := range map[string]int{"plain": 0, "patched": 1} {
		plan.Members = append(plan.Members, firewalls.Member{Server: fleet.Server{Name: name, TalosVersion: "v1.13.9"}, Running: fleet.NodeNetwork{OtherRules: rules}})
	}
	if notes := firewalls.PlanNotes(plan)[len(plan.Notes):]; len(notes) != 2 || !strings.HasSuffix(notes[0], ": scaled.") || !strings.HasSuffix(notes[1], "on patched.") {
		t.Errorf("got %q", notes)
	}
}

func TestThreeHundredNodesWithoutRulesAreOneSentence(t *testing.T) {
	t.Parallel()
	plan := planWithPorts(t)
	for i := range 301 {
		plan.Members = append(plan.Members, firewalls.Member{
			Server: fleet.Server{Name: fmt.Sprint("w-", i), TalosVersion: "v1.13.8"}, Running: fleet.NodeNetwork{OtherRules: 8},
		})
	}
	plan.Members[0].TalosVersion = "v1.13.9"
	groups := firewalls.UnfilteredNodes(plan)
	if len(groups) != 1 || len(groups[0].Servers) != 300 || !strings.Contains(groups[0].Says, "w-5 and 295 more: Talos v1.13.8 would hang") {
		t.Errorf("got %+v", groups)
	}
}
