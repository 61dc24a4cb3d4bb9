package web_test

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// addRollout stores a running cluster upgrade. All but the last five nodes are done; of those, one failed, one is skipped, one
// is running and two wait.
func (l *lab) addRollout(t testing.TB, cluster fleet.Cluster, server string, nodes int) (id string) {
	t.Helper()
	r := rollout.State{Round: "1"}
	operationID := l.addWaitingInstall(t, server, cluster, time.Now().Add(-2*time.Minute))
	for i := range nodes {
		n := rollout.Node{ServerID: l.serverNamed(t, server).ID, Name: fmt.Sprintf("web-%d", i), Status: rollout.NodeDone, OperationID: operationID}
		switch nodes - i {
		case 5:
			n.Status, n.Reason = rollout.NodeFailed, "its upgrade failed: web-2 runs Talos v1.13.9 again: the new one was not installed, or did not start, and the node went back by itself"
		case 4:
			n.Status, n.Reason = rollout.NodeSkipped, "anna wanted that: the nightly import runs"
		case 3:
			n.Status = rollout.NodeActive
		case 2, 1:
			n.Status, n.OperationID = rollout.NodePending, ""
		}
		r.Nodes = append(r.Nodes, n)
	}
	text, err := json.Marshal(r)
	must(t, err)
	begun := time.Now().Add(-20 * time.Minute)
	op := fleet.Operation{ID: fleet.NewID(), Kind: "cluster.upgrade", ClusterID: cluster.ID, Actor: "admin", State: fleet.Pending, CreatedAt: begun}
	must(t, l.store.CreateOperation(t.Context(), op, []byte("{}")))
	const step = "upgrade one after the other"
	l.updateOperation(t, op.ID, workflow.Change{
		State: fleet.Waiting, Step: ptr(step), WaitingFor: ptr("web-3 to be done"), WaitUntil: ptr(time.Now().Add(time.Hour)), Release: true,
		Steps:  []fleet.OperationStep{{Name: "choose the nodes", State: fleet.Succeeded, Attempts: 1, StartedAt: begun, FinishedAt: begun.Add(time.Second)}, {Name: step, State: fleet.Waiting, Attempts: 1, StartedAt: begun.Add(time.Second)}},
		Values: map[string][]byte{rollout.StateKey: text}, Done: ptr(int64(nodes - 4)), Total: ptr(int64(nodes)), Unit: ptr("nodes"),
	})
	return op.ID
}
