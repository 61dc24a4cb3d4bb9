package web_test

import (
	"encoding/json"
	"net/http"
	"net/netip"
	"net/url"
	"path"
	"reflect"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation/firewalls"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (l *lab) assertFirewall(t *testing.T, cluster string, want fleet.FirewallSettings) {
	t.Helper()
	c, err := l.store.Cluster(t.Context(), cluster)
	must(t, err)
	if got, err := l.store.Firewall(t.Context(), c.ID); err != nil || !reflect.DeepEqual(got.Settings, want) {
		t.Fatalf("the firewall of %s has %+v, want %+v; %v", cluster, got.Settings, want, err)
	}
}

// linkWithText returns the address of the first link with this text.
func (p *parsedPage) linkWithText(t *testing.T, text string) string {
	t.Helper()
	for _, a := range p.byTag("a") {
		if textOf(a) == text {
			return attr(a, "href")
		}
	}
	t.Fatalf("%s has no link %q:\n%s", p.path, text, p.text())
	return ""
}

func TestAFirewallIsSavedOnlyAsItsPreviewShowedIt(t *testing.T) {
	t.Parallel()
	l := newLabWithNodes(t, "control-plane-1", "worker-1")
	l.nodes.StartEngine(t, workflow.Options{})
	lobby := &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Name: "lobby"},
		Spec:       corev1.ServiceSpec{Type: corev1.ServiceTypeNodePort, Ports: []corev1.ServicePort{{Protocol: corev1.ProtocolTCP, Port: 80, NodePort: 30777}}},
	}
	_, err := l.nodes.Clientset(t).Core.Services("default").Create(t.Context(), lobby, metav1.CreateOptions{})
	must(t, err)
	tab := "/clusters/" + l.nodes.ClusterRecord(t).ID + "/firewall"
	on := tab + "/on"
	p := l.get(t, l.get(t, tab, http.StatusOK).linkWithText(t, "Enable…"), http.StatusOK)

	p = l.submit(t, p, on, url.Values{"talos": {"203.0.113.9/24"}, "rule0Name": {"mail"}, "rule0Ports": {"25"}, "add": {"web: tcp 80,443"}}, http.StatusUnprocessableEntity)
	if problem := p.byID("firewall-talos-problem"); problem == nil || !strings.Contains(textOf(problem), "203.0.113.0/24") {
		t.Fatalf("the field has no error:\n%s", p.text())
	}
	p = l.submit(t, p, on, url.Values{"talos": {"203.0.113.0/24"}, "manager": {"198.51.100.200"}}, http.StatusPreconditionFailed)
	p.assertText(t, "would lock itself out")
	if got := p.linkWithText(t, "Configure firewall…"); got != "/clusters/prod/firewall/on?manager=measured" {
		t.Errorf("the hint leads to %s", got)
	}

	p = l.submit(t, p, on, oneValue("manager", ""), http.StatusOK)
	p.assertText(t, "Nothing is saved yet", "203.0.113.0/24", "tcp 25", "tcp 80,443", "SSH and all else", "published by service default/lobby")
	p = l.submit(t, l.get(t, p.linkWithText(t, "Back"), http.StatusOK), on, nil, http.StatusOK)
	p = l.submit(t, p, on, oneValue("add", "lobby: tcp 30777"), http.StatusOK)
	p.assertNoText(t, "published by")
	l.submit(t, p, on, oneValue("talos", "everywhere"), http.StatusOK).assertText(t, "Nothing was saved")
	l.assertFirewall(t, "prod", fleet.FirewallSettings{})

	run := l.submit(t, p, on, nil, http.StatusOK)
	want := fleet.FirewallSettings{On: true, Talos: []string{"203.0.113.0/24"}, Ports: []string{"mail: tcp 25", "web: tcp 80,443", "lobby: tcp 30777"}}
	l.assertFirewall(t, "prod", want)
	l.nodes.WaitSuccess(t, path.Base(run.path))
	p = l.get(t, l.get(t, run.path, http.StatusOK).linkWithText(t, "Back to the firewall of prod"), http.StatusOK)
	p.assertText(t, "Only the ports below are open", "Node-to-node traffic", "etcd")
	l.submit(t, p, tab+"/check", nil, http.StatusOK).assertText(t, "The results match the rules")

	p = l.submit(t, l.get(t, on+"?remove-port=mail&port=dns:+udp+53&talos=nobody", http.StatusOK), on, nil, http.StatusOK)
	p.assertText(t, "Will be closed: mail, tcp 25", "dns New", "Previously from", "--remove-port mail")

	run = l.submit(t, l.get(t, tab+"/off", http.StatusOK), tab+"/off", nil, http.StatusOK)
	want.On = false
	l.assertFirewall(t, "prod", want)
	l.nodes.WaitSuccess(t, path.Base(run.path))
	l.get(t, tab, http.StatusOK).assertText(t, "All ports are open")
	l.get(t, tab+"/off", http.StatusOK).assertText(t, "already disabled")
}

func TestTheFirewallsTabFollowsItsUpdate(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	c, _ := l.addRunningCluster(t, robot, "prod", 3, 5)
	l.storeFirewall(t, "prod")
	const tab = "/clusters/prod/firewall"
	p := l.get(t, tab, http.StatusOK)
	p.assertText(t, "not in effect everywhere yet", "Not updated yet", "3 more", "The manager connects from 192.0.2.9", "published by service games/lobby", "Provider firewalls")
	form := l.get(t, p.linkWithText(t, "Open port…"), http.StatusOK)
	rows := defaultFormValues(form.byID("firewall-ports")).Encode()
	if !strings.Contains(rows, "Sources=198.51.100.0") || !strings.Contains(rows, "Ports=30777") {
		t.Errorf("the custom rules are %s", rows)
	}
	l.get(t, tab+"/on", http.StatusOK).assertText(t, "Open lobby: udp 30777", "Open all NodePorts")
	l.get(t, tab+"/on", http.StatusOK).assertNoText(t, "Open HTTP and HTTPS")

	events := l.openStream(t, p)
	op := l.addOperation(t, fleet.Operation{Kind: verb.Firewall.Kind, ClusterID: c.ID, Actor: firewalls.Actor}, workflow.Change{State: fleet.Running, Step: ptr("give the nodes their rules"), Release: true})
	waitForEvent(t, events, "patch", "On, being updated")
	l.updateOperation(t, op.ID, workflow.Change{State: fleet.Failed, Error: ptr("worker-1 does not answer with the new rules"), Finished: ptr(time.Now()), Release: true})
	p = l.get(t, tab, http.StatusOK)
	p.assertText(t, "its update has stopped", "Retry")
	if n := strings.Count(strings.ToLower(p.text()), "worker-1 does not answer with the new rules"); n != 1 {
		t.Errorf("the reason is shown %d times", n)
	}
	l.get(t, "/clusters/prod/history", http.StatusOK).assertText(t, "firewall Update firewall of prod")

	behindNAT := fleet.ManagerAddress{ClusterID: c.ID, Host: "other", Local: netip.MustParseAddr("10.0.0.5"), Seen: netip.MustParseAddr("192.0.2.77"), LastAt: time.Now()}
	must(t, l.store.RecordManagerAddress(t.Context(), behindNAT, time.Time{}))
	p = l.loginAs(t, "rita", l.binding(t, reader, "prod")).get(t, tab, http.StatusOK)
	p.assertText(t, "(port 50000) stays open to all", "behind NAT")
	p.assertNoText(t, "The manager connects from", "Test ports", "Open port…", "Edit…", "Disable…")

	must(t, l.store.SetClusterNetwork(t.Context(), c.ID, fleet.ClusterNetwork{CNIs: []fleet.CNI{{Name: fleet.Calico, Unsupported: "IP-in-IP"}}}))
	l.get(t, tab, http.StatusOK).assertText(t, "Enabled, but the settings are invalid", "uses IP-in-IP")
}

// showFaultyCheck makes a check, and returns the address of a page that shows faults in place of its result.
func (l *lab) showFaultyCheck(t *testing.T, c fleet.Cluster) string {
	t.Helper()
	tab := "/clusters/" + c.ID + "/firewall"
	address, err := url.Parse(l.submit(t, l.get(t, tab, http.StatusOK), tab+"/check", nil, http.StatusOK).path)
	must(t, err)
	body, err := l.store.SavedForm(t.Context(), address.Query().Get("sent"))
	must(t, err)
	var form page.SentForm
	must(t, json.Unmarshal(body, &form))

	one, others := client.NodeGroup{Label: "control-plane-1"}, client.NodeGroup{Label: "worker-1, worker-2 and 295 more"}
	form.FirewallCheck = &client.FirewallCheck{
		CheckedAt: time.Now(), On: true, Notes: []string{"UDP ports were not tried."},
		Faults: []client.FirewallFault{{Text: "Packets of 1500 bytes are lost on the vSwitch.", Hint: "lower it: talos-manager cluster update prod --private-mtu 1400. Then: talos-manager firewall enable prod"}},
		Ports: []client.CheckedPort{
			{Nodes: one, Service: "etcd", Protocol: "tcp", Port: 2379, Measured: client.PortOpen, Manager: client.PortClosed, Stranger: client.PortClosed, Fault: true},
			{Nodes: others, Service: "Flannel", Protocol: "udp", Port: 4789, Measured: client.CheckNotTried, Manager: client.PortClosed, Stranger: client.PortClosed},
		},
		Paths: []client.CheckedPath{
			{From: one, To: others, Via: "vSwitch", Reach: client.ReachYes, ReachBasis: client.BasisMeasured, MTU: 1400, PodMTU: 1350, Large: client.LargeLost, Fault: true},
			{From: others, To: one, Via: "vSwitch", Reach: client.ReachYes, ReachBasis: client.BasisDerived, Large: client.CheckNotTried},
		},
	}
	body, err = json.Marshal(form)
	must(t, err)
	id, err := l.store.SaveForm(t.Context(), body, time.Now().Add(time.Hour))
	must(t, err)
	return page.URLWithFormID(tab, id)
}

func TestNewClustersAreOfferedAFirewall(t *testing.T) {
	t.Parallel()
	l, plane, _ := newWizardLab(t)
	l.submit(t, l.get(t, "/install", http.StatusOK), "/install/prepare", oneValue("server", plane.ID), http.StatusOK)
	l.assertFirewall(t, "prod", fleet.FirewallSettings{On: true})

	l.postCluster(t, url.Values{"name": {"ticked"}, "endpoint": {"https://a.example.com:6443"}}, http.StatusOK)
	l.assertFirewall(t, "ticked", fleet.FirewallSettings{On: true})
	l.postCluster(t, url.Values{"name": {"without"}, "endpoint": {"https://b.example.com:6443"}, "firewall": nil}, http.StatusOK)
	l.assertFirewall(t, "without", fleet.FirewallSettings{})

	bundle, err := machineconfig.QuickSecrets("v1.14.1", time.Now())
	must(t, err)
	l.postCluster(t, url.Values{"name": {"running"}, "endpoint": {"https://c.example.com:6443"}, "secrets": {string(bundle)}}, http.StatusOK)
	l.assertFirewall(t, "running", fleet.FirewallSettings{})

	without, err := l.store.Cluster(t.Context(), "without")
	must(t, err)
	form := url.Values{"server": {l.serverNamed(t, "worker-1").ID}, "target": {without.ID}} // the hidden box is still ticked
	l.submit(t, l.get(t, "/install", http.StatusOK), "/install/prepare", form, http.StatusOK)
	l.assertFirewall(t, "without", fleet.FirewallSettings{})
}
