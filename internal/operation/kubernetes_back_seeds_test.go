package operation_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// nextPatch is the release of Kubernetes after smallKubernetes.
const nextPatch = "v1.36.4"

// One person upgrades Kubernetes, another one gives the upgrade up at any moment. Then both retry, cancel and apply at random, while nodes
// hang and the program dies. Rendered configs always match the cluster's record, and in the end no node runs the abandoned version.
func TestAnUpgradeOfKubernetesThatWasGivenUpStaysAway(t *testing.T) {
	t.Parallel()
	for _, seed := range seeds(3) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				a := newSettledTale(t, seed)
				a.upgradesKubernetes(t, "test", `{"yes": true, "to": "`+nextPatch+`"}`)
				for !a.kubernetesRecord(t).KubernetesAhead.Has(fleet.APIServer) {
					time.Sleep(a.ops.Paced(time.Second))
				}
				time.Sleep(a.ops.Paced(time.Duration(a.rand.IntN(90)) * time.Second))
				if a.rand.IntN(2) == 0 {
					a.cancelAll(t)
				}
				if _, err := a.manager.UpdateCluster(t.Context(), "test", "prod", client.ClusterChange{KubernetesVersion: new(smallKubernetes)}); err != nil {
					t.Fatal(err)
				}

				for range 3 + a.rand.IntN(4) {
					a.disturbKubernetes(t)
					time.Sleep(a.ops.Paced(time.Duration(1+a.rand.IntN(20)) * time.Second))
					a.attends(t, true)
					a.checkRenderedKubernetes(t)
				}

				a.heals()
				a.lives(t)
				a.cancelAll(t)
				a.passes(time.Minute)
				a.applyAll(t)
				a.checkRunningKubernetes(t, smallKubernetes)
				if t.Failed() {
					t.Logf("%s\nto repeat it: %s=%d go test -run '^TestAnUpgradeOfKubernetesThatWasGivenUpStaysAway$' ./internal/operation", strings.Join(a.lines, "\n"), seedsVariable, seed)
				}
			})
		})
	}
}

// newSettledTale has a small cluster whose nodes run the machine configs of the settings.
func newSettledTale(t *testing.T, seed uint64) *tale {
	t.Helper()
	a := newTale(t, seed)
	a.mu.Lock()
	for _, n := range a.nodes {
		if configs := known[0].records.configs[n.name]; configs != nil {
			n.running, n.boots = configs[0], configs[0]
		}
	}
	a.mu.Unlock()
	a.lives(t)
	return a
}

// disturbKubernetes does one thing by which an upgrade might come back.
func (a *tale) disturbKubernetes(t *testing.T) {
	t.Helper()
	start := func(kind, name, options string) {
		op, err := a.ops.Start(t.Context(), "test", kind, name, []byte(options))
		a.says("%s %s %s: %s %v", kind, name, options, op.ID, err)
	}
	switch a.rand.IntN(6) {
	case 0:
		start(verb.Apply.Kind, smallNames[a.rand.IntN(3)], `{"yes": true}`)
	case 1:
		start(verb.Kubernetes.Kind, "prod", `{"yes": true, "to": "`+smallKubernetes+`"}`)
	case 2:
		all, err := a.store.Operations(t.Context(), store.OperationFilter{Kind: verb.Kubernetes.Kind})
		if err != nil {
			t.Fatal(err)
		}
		first := all[len(all)-1]
		a.says("%s: retry: %v", first.ID, a.ops.Retry(t.Context(), "test", first.ID))
	case 3:
		a.fails()
	default:
		a.says("the nodes are looked at: %v", a.reconcile.LookAtNodes(t.Context()))
	}
}

func (a *tale) kubernetesRecord(t *testing.T) fleet.Cluster {
	t.Helper()
	c, err := a.store.Cluster(t.Context(), "prod")
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func (a *tale) cancelAll(t *testing.T) {
	t.Helper()
	for ops := a.active(t); len(ops) > 0; ops = a.active(t) {
		for _, op := range ops {
			a.says("%s: cancel at %q: %v", op.ID, op.Step, a.ops.Cancel(t.Context(), "test", op.ID))
		}
		time.Sleep(time.Second)
	}
}

func (a *tale) applyAll(t *testing.T) {
	t.Helper()
	op, err := a.ops.Start(t.Context(), "test", verb.ApplyCluster.Kind, "prod", []byte(`{"yes": true}`))
	if err != nil {
		t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
	a.survives(t, op.ID)
}

// checkRenderedKubernetes wants the machine config of a control plane to have only versions that the record names.
func (a *tale) checkRenderedKubernetes(t *testing.T) {
	t.Helper()
	s, err := a.store.Server(t.Context(), "control-plane-3")
	if err != nil {
		t.Fatal(err)
	}
	made, err := a.ops.Renderer.MachineConfig(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	images, err := machineconfig.KubernetesImages(made.YAML)
	if err != nil {
		t.Fatal(err)
	}
	c := a.kubernetesRecord(t)
	for _, image := range images {
		if v := machineconfig.ImageVersion(image); v != c.KubernetesVersion && v != c.NextKubernetes() {
			t.Errorf("the record says %s, and the settings have %s", fleet.Versions(c.KubernetesVersion, c.WantedKubernetes), image)
		}
	}
}

// checkRunningKubernetes wants all nodes and the record to have one version.
func (a *tale) checkRunningKubernetes(t *testing.T, version string) {
	t.Helper()
	if err := a.reconcile.LookAtNodes(t.Context()); err != nil {
		t.Error(err)
	}
	if c := a.kubernetesRecord(t); c.KubernetesVersion != version || c.WantedKubernetes != "" {
		t.Errorf("the record says %s", fleet.Versions(c.KubernetesVersion, c.WantedKubernetes))
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, n := range a.nodes[:5] {
		for _, part := range []string{fleet.APIServer, fleet.ControllerManager, fleet.Scheduler, fleet.Kubelet} {
			if runs := n.kubernetes(part); runs != version {
				t.Errorf("%s on %s is %s", part, n.name, runs)
			}
		}
	}
}
