package node_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A kubelet's certificate is valid for a year from its node's boot. Before it expires, the cluster's health warns and suggests a
// rolling reboot.
func TestNodesRebootForNewCertificatesOfTheirKubelets(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1", "worker-1")
		c, err := l.Store.Cluster(t.Context(), "prod")
		if err != nil {
			t.Fatal(err)
		}
		ending := func() (nodes []string) {
			all, _, err := health.Check(t.Context(), l.Ops, c)
			if err != nil {
				t.Fatal(err)
			}
			for _, fault := range all {
				if fault.Check == fleet.FaultCertificate+" the kubelet" {
					nodes = append(nodes, fault.Node)
				}
			}
			return nodes
		}
		if got := ending(); len(got) > 0 {
			t.Errorf("on its first day, the certificates of %v end", got)
		}
		l.ClockOffset.Store(int64(340 * 24 * time.Hour))
		if got := ending(); !slices.Equal(got, []string{"control-plane-1", "worker-1"}) {
			t.Errorf("after 340 days, the certificates of %v end", got)
		}

		options := []byte(`{"ending": true, "loseQuorum": true, "yes": true}`)
		f, err := l.Ops.DryRun(t.Context(), verb.RebootCluster.Kind, "prod", options)
		if err != nil || f.Problem != nil || !strings.HasPrefix(f.Question.Text, "Reboot 2 nodes of prod? ") || !strings.Contains(f.Question.Text, "Its kubelet certificate expires on ") {
			t.Errorf("it asks %q, %v, %v", f.Question.Text, f.Problem, err)
		}
		op, err := l.Ops.Start(t.Context(), "test", verb.RebootCluster.Kind, "prod", options)
		if err != nil {
			t.Fatal(err)
		}
		l.ClockOffset.Store(0)
		l.WaitSuccess(t, op.ID)
		if f, err = l.Ops.DryRun(t.Context(), verb.RebootCluster.Kind, "prod", options); err != nil || f.Question.Text != "" || f.Question.Title != "The nodes of prod need no reboot." {
			t.Errorf("afterwards it asks %+v, %v", f.Question, err)
		}
	})
}

func TestAnUnreadableKubeletCertificateDoesNotCountAsValid(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmallWithoutFaults(t) // its nodes answer, but have no kubelet certificates
		f, err := l.Ops.DryRun(t.Context(), verb.RebootCluster.Kind, "prod", []byte(`{"ending": true}`))
		if err != nil {
			t.Fatal(err)
		}
		operationtest.WantError(t, "a dry run", f.Problem, "kubelet certificate cannot be read", "")
	})
}
