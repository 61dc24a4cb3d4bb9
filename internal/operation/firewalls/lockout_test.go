package firewalls_test

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/takeover"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func (l *checkLab) moveManager(to string) {
	time.Sleep(time.Second)
	l.Sim.World.Net.SetDefaultClient(world.Client{IPv4: netip.MustParseAddr(to)})
	l.CloseConnections("control-plane-1")
}

func TestAManagerAtANewAddress(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, l := t.Context(), newCheckLab(t, nil, []string{"control-plane-1", "worker-1"})
		l.BootNodes(t, "control-plane-1")
		l.must(nil, l.Reconciler.ReconcileNodes(ctx))
		nameManager := func(networks ...string) string {
			return startFirewallUpdate(t, l.Lab, "test", fleet.FirewallSettings{On: true, TalosOnly: true, Manager: networks}).ID
		}
		l.WaitSuccess(t, nameManager("192.0.2.1", "192.0.2.20"))
		l.moveManager("192.0.2.20")
		l.WaitSuccess(t, nameManager("192.0.2.20")) // its old address no longer counts

		const cause = "do not allow the manager's new address 192.0.2.30"
		l.moveManager("192.0.2.30")
		l.must(nil, l.Firewalls.MeasureManager(ctx, l.ClusterRecord(t)))
		for range 5 {
			l.ClockOffset.Add(int64(time.Minute))
			l.must(nil, l.Reconciler.ReconcileNodes(ctx))
		}
		wantLockout := func() {
			t.Helper()
			l.want("fault: the firewall rules on the nodes "+cause, "Recover from a lockout", "tcp 50000: no answer, manager closed")
			r, err := l.Firewalls.Report(ctx, "prod", nil)
			if err != nil || r.Problem == nil || !strings.Contains(r.Problem.Text, cause) || !strings.HasPrefix(r.Services[1].From, "192.0.2.20") {
				t.Errorf("the report is %+v, %v", r, err)
			}
			if causes, err := manage.LoadCauses(ctx, l.Store, ""); !strings.Contains(fmt.Sprint(causes), "does not allow 192.0.2.30") {
				t.Errorf("the causes are %v, %v", causes, err)
			}
		}
		wantLockout()
		_, err := l.TryStart(t, verb.Install.Kind, "worker-1", "{}")
		operationtest.WantError(t, "an install", err, "would lock itself out", "--manager-cidr measured")
		_, err = l.Ops.FetchKubeconfig(ctx, "prod")
		operationtest.WantError(t, "a kubeconfig", err, "no control plane", "--login")

		l.WantFailure(t, nameManager(), cause, "Recover from a lockout")
		wantLockout()

		l.moveManager("192.0.2.20")
		l.WaitSuccess(t, nameManager("everywhere"))
		l.moveManager("192.0.2.30")
		l.want("tcp 50000: open")

		elsewhere := fleet.ManagerAddress{
			ClusterID: l.ClusterRecord(t).ID, Host: "old", Local: strangerAddress, Seen: strangerAddress, LastAt: l.Now(),
		}
		l.must(nil, l.Store.RecordManagerAddress(ctx, elsewhere, time.Time{}))
		_, err = l.Firewalls.Preview(ctx, "prod", fleet.FirewallSettings{On: true, Manager: []string{"192.0.2.0/24"}})
		operationtest.WantError(t, "the address of another host", err, "it expires at", "")
	})
}

// copiedRules is what earlier releases stored when they adopted or restored a cluster with a firewall.
const copiedRules = `apiVersion: v1alpha1
kind: NetworkDefaultActionConfig
ingress: block
---
apiVersion: v1alpha1
kind: NetworkRuleConfig
name: talos-manager-talos-tcp
portSelector: {protocol: tcp, ports: [50000]}
ingress: [{subnet: 192.0.2.1/32}]
`

func TestCopiedRulesLockNoManagerOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		ctx, l := t.Context(), newCheckLab(t, nil, []string{"control-plane-1"})
		render := func(s fleet.Server) string {
			cfg, err := l.Ops.Renderer.MachineConfig(ctx, s)
			l.must(nil, err)
			return string(cfg.YAML)
		}
		l.SetPatch(t, "taken-over", copiedRules)
		s := l.Server(t, "control-plane-1")
		l.must(nil, l.Firewalls.CheckAdmitsManager(ctx, s))
		for address, reason := range map[string]string{"192.0.2.30": "50000 to 192.0.2.30", "192.168.1.5": "another manager"} {
			l.moveManager(address)
			_, err := l.TryStart(t, verb.Install.Kind, s.Name, "{}")
			operationtest.WantError(t, "an install", err, reason, "firewall enable prod")
		}

		old := s
		old.Assignment.EphemeralDisk = "wwid:eui.0123"
		backup := render(old)
		for name, endpoint := range map[string]string{"restored": "https://203.0.113.99:6443", "running": ""} {
			c, report, err := takeover.FromConfig(ctx, l.Manager, "test", client.NewCluster{Name: name, Endpoint: endpoint, Secrets: backup}, "")
			l.must(nil, err)
			record, err := l.Store.Firewall(ctx, c.ID)
			successor := s
			successor.Assignment.ClusterID = c.ID
			config := render(successor)
			hasCopies := strings.Contains(config, "kind: Network") || strings.Contains(config, "eui.0123")
			if err != nil || hasCopies || record.Settings.On != (endpoint != "") || !strings.Contains(fmt.Sprint(report), "firewall enable "+name) {
				t.Errorf("%s has %+v and %q, %v", name, record.Settings, report, err)
			}
		}

		l.WaitSuccess(t, startFirewallUpdate(t, l.Lab, "test", talosOnly).ID)
		l.must(nil, l.Firewalls.CheckAdmitsManager(ctx, s))
		l.WaitSuccess(t, startFirewallUpdate(t, l.Lab, "test", fleet.FirewallSettings{}).ID)
		if strings.Contains(render(s), "kind: Network") {
			t.Error("the copy is back while the firewall is off")
		}
	})
}
