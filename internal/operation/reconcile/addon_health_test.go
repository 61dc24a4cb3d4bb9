package reconcile_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

type addonHealthLab struct {
	*operationtest.Lab
	t *testing.T
}

// newAddonHealthLab returns a cluster whose built-in add-ons are ready.
func newAddonHealthLab(t *testing.T, cloud ...string) addonHealthLab {
	l := addonHealthLab{operationtest.NewWithRunningCluster(t, workflow.Options{}, cloud...), t}
	for _, name := range []string{client.AddonCloudController, client.AddonCSI, client.AddonMetricsServer} {
		l.change(name, client.AddonInstall, "")
	}
	l.wantReady()
	return l
}

func (l addonHealthLab) change(name, action, values string) {
	l.t.Helper()
	change := client.AddonChange{Action: action, Values: &values}
	change.ShareToken = name != client.AddonMetricsServer
	_, op, err := l.Manager.ChangeAddon(l.t.Context(), "test", "prod", name, change)
	must(l.t, err)
	l.WaitSuccess(l.t, op.ID)
}

func (l addonHealthLab) pass(d time.Duration) { time.Sleep(l.Ops.PacedTimeout(d)) }

func (l addonHealthLab) problems() map[string][]string {
	problems, err := l.Ops.AddonProblems(l.t.Context(), l.ClusterRecord(l.t))
	must(l.t, err)
	return problems
}

func (l addonHealthLab) wantReady() {
	l.t.Helper()
	l.pass(time.Minute)
	if problems := l.problems(); len(problems) > 0 {
		l.t.Fatalf("add-ons are not ready: %v", problems)
	}
	l.wantCause()
}

// wantCause checks the cluster, and wants an add-on cause with all texts. Without texts, it wants none.
func (l addonHealthLab) wantCause(texts ...string) {
	l.t.Helper()
	cluster := l.ClusterRecord(l.t)
	report, err := l.Reconciler.Checkup(l.t.Context(), cluster)
	must(l.t, err)
	causes, err := manage.LoadCauses(l.t.Context(), l.Store, cluster.ID)
	must(l.t, err)
	got := ""
	for _, c := range causes {
		if c.Kind == condition.KindAddon {
			got += c.Fact + " " + c.Remedies[0].Command
		}
	}
	isProblem := strings.Contains(fmt.Sprint(report.Problems()), "add-on ")
	if want := len(texts) > 0; isProblem != want || (got != "") != want {
		l.t.Fatalf("cause %q, problems %q; want %q", got, report.Problems(), texts)
	}
	for _, text := range texts {
		if !strings.Contains(got, text) {
			l.t.Errorf("cause %q lacks %q", got, text)
		}
	}
}

func TestAddonsAreReadyWithoutCloudWorkers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newAddonHealthLab(t, "control-plane-1", "control-plane-2", "control-plane-3")
		l.Sim.AddDedicated(operationtest.RobotUser, "worker-1")
		must(t, l.Reconciler.SyncAll(t.Context()))
		l.Assign(t, "worker-1", l.ClusterRecord(t))
		l.WaitBooted(t, "worker-1")
		l.InstallNodes(t, "worker-1")
		l.wantReady()

		k := l.Clientset(t)
		plugin, err := k.Apps.DaemonSets("kube-system").Get(t.Context(), "hcloud-csi-node", metav1.GetOptions{})
		must(t, err)
		if plugin.Status.NumberReady != 3 {
			t.Errorf("%d CSI node pods run on 3 Cloud servers", plugin.Status.NumberReady)
		}
		usage, err := k.Core.RESTClient().Get().AbsPath("/apis/metrics.k8s.io/v1beta1/nodes").DoRaw(t.Context())
		if err != nil || !strings.Contains(string(usage), "worker-1") {
			t.Errorf("node metrics: %s, %v", usage, err)
		}

		l.change(client.AddonCSI, client.AddonUpgrade, "node: {nodeSelector: {matches: nothing}}")
		l.wantReady()
	})
}

func TestACrashingCSIPodIsAFaultThatBlocksNoReboot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newAddonHealthLab(t, "control-plane-1", "worker-1")
		l.Sim.Kubernetes.SetCrashing("worker-1", "hcloud-csi-driver", true)
		l.pass(7 * time.Minute)
		l.wantCause("hcloud-csi is failing: pod hcloud-csi-node-", "node worker-1", "route to the metadata", "kubectl logs")
		l.WaitSuccess(t, l.Start(t, verb.Reboot, "worker-1", `{"yes": true}`).ID)
		l.Sim.Kubernetes.SetCrashing("worker-1", "hcloud-csi-driver", false)
		l.wantReady()

		l.Machine(t, "worker-1").CutPower()
		l.pass(10 * time.Minute)
		if len(l.problems()[client.AddonCSI]) == 0 {
			t.Error("the pod of a node that is off counts as ready")
		}
		l.wantCause()
	})
}

func TestAddonFaultsNameTheirCauseAndOutlastAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newAddonHealthLab(t, "control-plane-1")
		l.change(client.AddonMetricsServer, client.AddonUpgrade, "tolerations: []")
		time.Sleep(5 * l.WorldSecond())
		l.wantCause() // it may still be starting
		l.pass(7 * time.Minute)
		l.wantCause("cannot be scheduled", "kubectl describe pod")
		l.change(client.AddonMetricsServer, client.AddonUpgrade, "")
		l.wantReady()

		addons, err := l.Store.Addons(t.Context(), l.ClusterRecord(t).ID)
		must(t, err)
		addons[0].State, addons[0].Error = fleet.AddonFailed, "a webhook denied it"
		must(t, l.Store.UpdateAddon(t.Context(), &addons[0]))
		l.wantCause("hccm could not be applied: a webhook denied it", "addon upgrade prod hccm")
		l.change(client.AddonCloudController, client.AddonUpgrade, "")
		l.wantReady()

		deployments := l.Clientset(t).Apps.Deployments("kube-system")
		must(t, deployments.Delete(t.Context(), "metrics-server", metav1.DeleteOptions{}))
		l.wantCause("Deployment kube-system/metrics-server is missing. Upgrading", "addon upgrade prod metrics-server")

		l.Machine(t, "control-plane-1").CutPower()
		report, err := l.Reconciler.Checkup(t.Context(), l.ClusterRecord(t))
		must(t, err)
		if report.CouldDetect(fleet.Fault{Check: "addon metrics-server"}) {
			t.Error("an outage resolves the fault")
		}
	})
}
