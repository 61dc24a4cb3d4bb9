package node_test

import (
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/store"
)

// nextPatch is the Kubernetes release after operationtest.SmallKubernetes.
const nextPatch = "v1.36.4"

// One user upgrades Kubernetes, and another abandons the upgrade at a random moment. Both then retry, cancel and apply at
// random, while nodes hang and the manager crashes. Rendered configs always match the cluster's record, and in the end no node
// runs the abandoned version.
func TestAnAbandonedKubernetesUpgradeDoesNotResume(t *testing.T) {
	operationtest.EachSeed(t, 3, func(t *testing.T, seed uint64) {
		a := operationtest.NewSmallInSync(t, seed)
		a.Start(t, verb.Kubernetes, "prod", `{"yes": true, "to": "`+nextPatch+`"}`)
		for !a.ClusterRecord(t).KubernetesUpgrade.HasComponent(fleet.APIServer) {
			time.Sleep(a.Ops.Paced(time.Second))
		}
		time.Sleep(a.Ops.Paced(time.Duration(a.Rand.IntN(90)) * time.Second))
		if a.Rand.IntN(2) == 0 {
			cancelAll(t, a)
		}
		if _, err := a.Manager.UpdateCluster(t.Context(), "test", "prod", client.ClusterChange{KubernetesVersion: new(operationtest.SmallKubernetes)}); err != nil {
			t.Fatal(err)
		}

		for range 3 + a.Rand.IntN(4) {
			disturbKubernetes(t, a)
			time.Sleep(a.Ops.Paced(time.Duration(1+a.Rand.IntN(20)) * time.Second))
			a.ActAsUser(t, true)
			checkRenderedKubernetes(t, a)
		}

		a.ClearFaults()
		a.StartManager(t)
		cancelAll(t, a)
		a.Sleep(time.Minute)
		applyAll(t, a)
		checkRunningKubernetes(t, a, operationtest.SmallKubernetes)
	})
}

// disturbKubernetes takes one random action that might revive the upgrade.
func disturbKubernetes(t *testing.T, a *operationtest.SmallLab) {
	t.Helper()
	start := func(kind, name, options string) {
		op, err := a.Ops.Start(t.Context(), "test", kind, name, []byte(options))
		a.RecordEvent("%s %s %s: %s %v", kind, name, options, op.ID, err)
	}
	switch a.Rand.IntN(6) {
	case 0:
		start(verb.Apply.Kind, operationtest.SmallNames[a.Rand.IntN(3)], `{"yes": true}`)
	case 1:
		start(verb.Kubernetes.Kind, "prod", `{"yes": true, "to": "`+operationtest.SmallKubernetes+`"}`)
	case 2:
		all, err := a.Store.Operations(t.Context(), store.OperationFilter{Kind: verb.Kubernetes.Kind})
		if err != nil {
			t.Fatal(err)
		}
		first := all[len(all)-1]
		a.RecordEvent("%s: retry: %v", first.ID, a.Ops.Retry(t.Context(), "test", first.ID))
	case 3:
		a.InjectRandomFault()
	default:
		a.RecordEvent("the nodes are looked at: %v", a.Reconciler.ReconcileNodes(t.Context()))
	}
}

func cancelAll(t *testing.T, a *operationtest.SmallLab) {
	t.Helper()
	for ops := a.ActiveOperations(t); len(ops) > 0; ops = a.ActiveOperations(t) {
		for _, op := range ops {
			a.RecordEvent("%s: cancel at %q: %v", op.ID, op.Step, a.Ops.Cancel(t.Context(), "test", op.ID))
		}
		time.Sleep(time.Second)
	}
}

func applyAll(t *testing.T, a *operationtest.SmallLab) {
	t.Helper()
	op := a.Start(t, verb.ApplyCluster, "prod", `{"yes": true}`)
	a.WaitSuccessAfterCrashes(t, op.ID)
}

// checkRenderedKubernetes checks that a control plane's machine config has only versions from the cluster's record.
func checkRenderedKubernetes(t *testing.T, a *operationtest.SmallLab) {
	t.Helper()
	s, err := a.Store.Server(t.Context(), "control-plane-3")
	if err != nil {
		t.Fatal(err)
	}
	rendered, err := a.Ops.Renderer.MachineConfig(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	images, err := machineconfig.KubernetesImages(rendered.YAML)
	if err != nil {
		t.Fatal(err)
	}
	c := a.ClusterRecord(t)
	for _, image := range images {
		if v := machineconfig.ImageVersion(image); v != c.KubernetesVersion && v != c.NextKubernetes() {
			t.Errorf("the record says %s, and the settings have %s", fleet.FormatVersions(c.KubernetesVersion, c.WantedKubernetes), image)
		}
	}
}

// checkRunningKubernetes checks that all nodes and the record have the version.
func checkRunningKubernetes(t *testing.T, a *operationtest.SmallLab, version string) {
	t.Helper()
	if err := a.Reconciler.ReconcileNodes(t.Context()); err != nil {
		t.Error(err)
	}
	if c := a.ClusterRecord(t); c.KubernetesVersion != version || c.WantedKubernetes != "" {
		t.Errorf("the record says %s", fleet.FormatVersions(c.KubernetesVersion, c.WantedKubernetes))
	}
	a.Mu.Lock()
	defer a.Mu.Unlock()
	for _, n := range a.Nodes[:5] {
		for _, component := range []string{fleet.APIServer, fleet.ControllerManager, fleet.Scheduler, fleet.Kubelet} {
			if runs := n.KubernetesVersion(component); runs != version {
				t.Errorf("%s on %s is %s", component, n.Name, runs)
			}
		}
	}
}
