package rollout_test

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
)

func TestARolloutKeepsTheConfirmedNodes(t *testing.T) {
	t.Parallel()
	const workers = `{"yes": true, "nodes": "role=worker"}`
	type lab = *operationtest.SmallLab
	cutOff := func(l lab) { l.UnreachableIP.Store(l.Node("worker-2").Machine.IPv4.String()) }
	answer := func(t *testing.T, l lab, id, question, answer string) {
		t.Helper()
		if op := l.Wait(t, id, time.Hour); !strings.Contains(op.Question.Text, question) {
			t.Fatalf("it is %s and asks %q, want %q", op.State, op.Question.Text, question)
		}
		if err := l.Ops.Approve(t.Context(), "test", id, answer); err != nil {
			t.Fatal(err)
		}
	}

	for why, c := range map[string]struct {
		start          func(*testing.T, lab) fleet.Operation
		nodes, outcome string
	}{
		"the plan retries a node": {func(t *testing.T, l lab) fleet.Operation {
			var dials atomic.Int32
			address := l.Node("worker-2").Machine.IPv4.String() + ":50000"
			l.FailDial.Store(func(addr string) bool { return addr == address && dials.Add(1) < 3 })
			return l.Start(t, verb.RebootCluster, "prod", `{"yes": true, "nodes": "worker-2"}`)
		}, "worker-2 done", ""},
		"the plan names a node as unreachable": {func(t *testing.T, l lab) fleet.Operation {
			cutOff(l)
			return l.Start(t, verb.RebootCluster, "prod", workers)
		}, "worker-1 done, worker-2 left out", "1 of 2 done, 1 skipped"},
		"a silent node is not up to date": {func(t *testing.T, l lab) fleet.Operation {
			cutOff(l)
			return l.Start(t, verb.RebootCluster, "prod", `{"yes": true, "waiting": true}`)
		}, "worker-2 left out", "0 of 1 done, 1 skipped"},
		"a node is lost during the question": {func(t *testing.T, l lab) fleet.Operation {
			op := l.Wait(t, l.Start(t, verb.RebootCluster, "prod", `{"nodes": "role=worker"}`).ID, time.Hour)
			cutOff(l)
			answer(t, l, op.ID, "Reboot 2 nodes", "prod")
			answer(t, l, op.ID, "unreachable now: worker-2", "retry")
			answer(t, l, op.ID, "unreachable now: worker-2", "skip")
			return op
		}, "worker-1 done, worker-2 left out", "1 of 2 done, 1 skipped"},
		"a node is lost after the preview": {func(t *testing.T, l lab) fleet.Operation {
			cutOff(l)
			op, err := l.Ops.StartPreviewed(t.Context(), "test", verb.RebootCluster.Kind, "prod", []byte(workers), nil)
			if err != nil {
				t.Fatal(err)
			}
			answer(t, l, op.ID, "unreachable now: worker-2", "stop")
			if l.LogContains(t, op.ID, "confirmed in advance") {
				t.Error("the log says that the user confirmed the smaller plan")
			}
			l.WantFailure(t, op.ID, "stopped at unreachable nodes: worker-2", "operation retry")
			l.Retry(t, op.ID)
			l.WaitForReason(t, op.ID, "worker-2 to be reachable")
			l.UnreachableIP.Store("")
			return op
		}, "worker-1 done, worker-2 done", ""},
	} {
		t.Run(why, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := operationtest.NewSmallWithoutFaults(t)
				l.StartManager(t)
				op := l.WaitSuccess(t, c.start(t, l).ID)
				if nodes := l.RolloutSummary(t, op.ID); nodes != c.nodes || op.Outcome != c.outcome {
					t.Errorf("got %q with outcome %q, want %q with %q", nodes, op.Outcome, c.nodes, c.outcome)
				}
			})
		})
	}
}
