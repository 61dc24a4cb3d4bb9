package operation_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
)

// All parts of a dry run share one snapshot of etcd's status.
func TestADryRunQueriesEtcdOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmallWithoutFaults(t)
		var dials atomic.Int64
		other := l.Node("control-plane-3").Machine.IPv4.String() + ":50000"
		l.FailDial.Store(func(addr string) bool {
			if addr == other {
				dials.Add(1)
			}
			return false
		})
		if _, err := l.Ops.Kubernetes(t.Context(), l.Cluster.ID); err != nil { // fetches and caches the kubeconfig
			t.Fatal(err)
		}
		synctest.Wait()

		for _, tc := range []struct {
			verb.Verb
			name, options string
		}{
			{verb.Reboot, "control-plane-2", `{}`},
			{verb.Leave, "control-plane-2", `{}`},
			{verb.Replace, "control-plane-2", `{"with": "spare-1"}`},
		} {
			dials.Store(0)
			f, err := l.Ops.DryRun(t.Context(), tc.Kind, tc.name, []byte(tc.options))
			if err != nil || f.Problem != nil || !strings.Contains(f.Question.Text, "In etcd") {
				t.Fatalf("%s: %v, %v: %s", tc.Kind, err, f.Problem, f.Question.Text)
			}
			if n := dials.Load(); n != 1 {
				t.Errorf("the dry run of %s asks another control plane %d times", tc.Kind, n)
			}
		}
	})
}
