package rollout_test

import (
	"context"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

func TestNoNodeStartsBeforeTheGatesPass(t *testing.T) {
	t.Parallel()
	for why, happens := range map[string]func(t *testing.T, l *operationtest.SmallLab, s *operationtest.Website){
		"all say yes, and each node waits for them": func(t *testing.T, l *operationtest.SmallLab, _ *operationtest.Website) {
			op := l.WaitSuccess(t, l.RunToStep(t, verb.RebootCluster.Kind, "prod", `{"yes": true, "nodes": "role=worker"}`, "reboot one after the other").ID)
			all := l.Children(t, op.ID)
			for i, c := range all[1:] {
				if apart := c.CreatedAt.Sub(all[i].FinishedAt); apart < l.World.RealDuration(time.Minute) {
					t.Errorf("the next node begins %s after the one before", apart)
				}
			}
			l.WantLog(t, op, "gates pass: etcd (3 members, no alarm), nodes (5 nodes, all Ready)", "shop (200 after")
		},
		"one says no, and a person is asked": func(t *testing.T, l *operationtest.SmallLab, s *operationtest.Website) {
			s.Status.Store(http.StatusFound)
			op := l.RunToStep(t, verb.RebootCluster.Kind, "prod", `{"yes": true, "nodes": "role=worker"}`, "reboot one after the other")
			l.WaitUntil(t, op.ID, time.Minute, func(op fleet.Operation) bool { return strings.Contains(op.WaitingFor, "gate shop: 302") })
			asks := l.Wait(t, op.ID, time.Hour)
			if asks.State != fleet.Asking || !strings.Contains(asks.Question.Text, "Result: 302 after") || !strings.Contains(asks.Question.Text, "Not started: worker-1, worker-2.") {
				t.Fatalf("it is %s and asks %q", asks.State, asks.Question.Text)
			}
			if len(l.Children(t, op.ID)) > 0 {
				t.Error("a node has begun")
			}
			s.Status.Store(http.StatusOK)
			if err := l.Ops.Approve(t.Context(), "test", op.ID, "retry"); err != nil {
				t.Fatal(err)
			}
			l.WaitSuccess(t, op.ID)
		},
		"a person goes on without it": func(t *testing.T, l *operationtest.SmallLab, s *operationtest.Website) {
			s.Status.Store(http.StatusBadGateway)
			op := l.RunToStep(t, verb.RebootCluster.Kind, "prod", `{"yes": true, "nodes": "role=worker"}`, "reboot one after the other")
			l.Wait(t, op.ID, time.Hour)
			if err := l.Ops.Approve(t.Context(), "test", op.ID, "skip"); err != nil {
				t.Fatal(err)
			}
			l.WantLog(t, l.WaitSuccess(t, op.ID), "continuing without gate shop")
		},
		"pods that were ill before keep nobody waiting, also when it is taken up again": func(t *testing.T, l *operationtest.SmallLab, _ *operationtest.Website) {
			l.Mu.Lock()
			l.Pods = append(l.Pods, &operationtest.SmallPod{Name: "ill", Node: "control-plane-1", NeverReady: true})
			l.Mu.Unlock()
			op := l.RunToStep(t, verb.RebootCluster.Kind, "prod", `{"yes": true, "nodes": "role=worker"}`, "reboot one after the other")
			l.WaitUntil(t, op.ID, time.Minute, func(fleet.Operation) bool { return len(l.Children(t, op.ID)) > 0 })
			if err := rollout.New(l.Ops).Stop(t.Context(), "anna", op.ID); err != nil {
				t.Fatal(err)
			}
			l.WaitUntil(t, op.ID, time.Minute, workflowtest.InState(fleet.Cancelled))
			if got := l.RolloutSummary(t, op.ID); got != "worker-1 done, worker-2" {
				t.Errorf("it was stopped at %s", got)
			}
			l.Retry(t, op.ID)
			l.WaitSuccess(t, op.ID)
		},
		"a person ends it, though the gate is open by then": func(t *testing.T, l *operationtest.SmallLab, s *operationtest.Website) {
			s.Status.Store(http.StatusBadGateway)
			op := l.RunToStep(t, verb.RebootCluster.Kind, "prod", `{"yes": true, "nodes": "role=worker"}`, "reboot one after the other")
			l.Wait(t, op.ID, time.Hour)
			s.Status.Store(http.StatusOK)
			if err := l.Ops.Approve(t.Context(), "test", op.ID, "stop"); err != nil {
				t.Fatal(err)
			}
			if op = l.Wait(t, op.ID, time.Hour); op.State != fleet.Failed || !strings.Contains(op.Error, "stopped at gate shop") {
				t.Errorf("it is %s: %s", op.State, op.Error)
			}
		},
	} {
		t.Run(why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.NewSmall(t, 0)
				for _, p := range l.Pods {
					p.Blocked = false
				}
				l.StartEngine(t, workflow.Options{})
				happens(t, l, l.AddWebsiteGate(t))
				l.CheckFinalState(t)
			})
		})
	}
}

// A gate must not be usable to probe the manager's own network.
func TestAGateCannotReachTheManagersNetwork(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmall(t, 0)
		s := l.AddWebsiteGate(t)
		dialled := atomic.Int64{}
		l.Ops.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
			dialled.Add(1)
			return l.Sim.Dial(ctx, network, addr)
		}
		for _, address := range []string{"127.0.0.1", "10.1.2.3", "[::ffff:10.1.2.3]", "[fe80::1]", "[fd00::1]", "100.64.0.1", "[64:ff9b::a01:203]", "0.0.0.0"} {
			g := fleet.Gate{Name: "inside", URL: "http://" + address + "/"}
			if err := g.Normalize(); err != nil {
				t.Fatal(err)
			}
			results := rollout.New(l.Ops).CheckGates(t.Context(), l.Cluster, []fleet.Gate{g}, -1)
			if results[0].Passed || !strings.Contains(results[0].Detail, "in a private network") {
				t.Errorf("%s: %+v", address, results[0])
			}
		}
		if dialled.Load() > 0 {
			t.Errorf("it dialled %d times", dialled.Load())
		}

		s.Status.Store(http.StatusFound)
		g := fleet.Gate{Name: "moved", URL: "http://198.51.100.80/", Status: http.StatusOK}
		if err := g.Normalize(); err != nil {
			t.Fatal(err)
		}
		if results := rollout.New(l.Ops).CheckGates(t.Context(), l.Cluster, []fleet.Gate{g}, -1); results[0].Passed || !strings.HasPrefix(results[0].Detail, "302") || dialled.Load() != 1 {
			t.Errorf("a redirect: %+v, %d connections", results[0], dialled.Load())
		}
	})
}
