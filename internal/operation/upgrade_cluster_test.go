package operation_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A cluster goes from Talos 1.12 to 1.14 in one operation: all of its nodes to 1.13 first. The program dies after each step.
func TestAClusterIsUpgradedMinorByMinor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLabWith(t, quick, rescuehost.Options{})
		l.cluster(t, nil, []string{"control-plane-1", "worker-1"})
		version, kubernetes := "v1.12.4", "v1.34.1"
		if _, err := l.manager.UpdateCluster(t.Context(), "test", "prod", client.ClusterChange{TalosVersion: &version, KubernetesVersion: &kubernetes}); err != nil {
			t.Fatal(err)
		}
		l.engine(t, workflow.Options{AfterStep: diesOnce(), Lease: 6 * time.Second})
		for _, op := range []fleet.Operation{l.install(t, "control-plane-1"), l.install(t, "worker-1")} {
			l.succeeds(t, op.ID)
		}

		_, err := l.ops.Start(t.Context(), "test", verb.UpgradeCluster.Kind, "prod", []byte(`{"talos": "v1.14.1"}`))
		refuses(t, "the only control plane", err, "has no quorum", "cluster upgrade prod --talos=v1.14.1 --lose-quorum")
		options := []byte(`{"talos": "1.14.1", "loseQuorum": true, "yes": true}`)
		f, err := l.ops.Foresee(t.Context(), verb.UpgradeCluster.Kind, "prod", options)
		if err != nil || f.Problem != nil {
			t.Fatalf("%v, %v", err, f.Problem)
		}
		for _, words := range []string{"Upgrade 2 nodes of prod to Talos v1.14.1?", "Talos v1.12.4 becomes v1.14.1.", "All nodes go to Talos v1.13.9 first.", "talos/v1.13/", "talos/v1.14/"} {
			if !strings.Contains(f.Question.Text, words) {
				t.Errorf("it does not say %q: %s", words, f.Question.Text)
			}
		}

		op, err := l.ops.Start(t.Context(), unlucky, verb.UpgradeCluster.Kind, "prod", options)
		if err != nil {
			t.Fatal(err)
		}
		l.says(t, l.survives(t, op.ID), "prod is to run Talos v1.14.1", "worker-1, control-plane-1", "go on to the next")
		for _, name := range []string{"control-plane-1", "worker-1"} {
			if got := l.runs(t, name); got != "v1.14.1" {
				t.Errorf("%s runs %s", name, got)
			}
		}
		if got := len(l.children(t, op.ID)); got != 4 {
			t.Errorf("%d upgrades for 2 nodes and 2 minors", got)
		}
		if err := l.reconcile.LookAtNodes(t.Context()); err != nil {
			t.Error(err)
		}
		if c, err := l.store.Cluster(t.Context(), "prod"); err != nil || c.TalosVersion != "v1.14.1" || c.WantedTalos != "" {
			t.Errorf("the cluster runs %s, and is to run %s, %v", c.TalosVersion, c.WantedTalos, err)
		}
		f, err = l.ops.Foresee(t.Context(), verb.UpgradeCluster.Kind, "prod", nil)
		if err != nil || f.Problem != nil || f.Question.Text != "" || !strings.Contains(f.Question.Title, "run that Talos already") {
			t.Errorf("after it, it asks %+v, %v", f, err)
		}
	})
}
