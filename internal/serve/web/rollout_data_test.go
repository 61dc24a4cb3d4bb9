package web_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// addRollout stores a running cluster upgrade. All but the last four nodes are done. Of these, one is left out, one is under way and
// two wait. child is the operation of the node that is under way; it runs on server.
func (l *lab) addRollout(t testing.TB, cluster fleet.Cluster, server string, nodes int) (id, child string) {
	t.Helper()
	r := rollout.State{Round: "1"}
	id = fleet.NewID()
	upgrade := fleet.Operation{Kind: "server.upgrade", ServerID: l.serverNamed(t, server).ID, ClusterID: cluster.ID, ParentID: id}
	log := []fleet.LogLine{{At: time.Now(), Step: "cordon the node", Level: "info", Text: "node " + server + " takes no new pods"}}
	done := l.addOperation(t, upgrade, workflow.Change{State: fleet.Succeeded, Finished: ptr(time.Now()), Release: true, Log: log}).ID
	child = l.addOperation(t, upgrade, workflow.Change{State: fleet.Running, Step: ptr("move its pods"), Release: true, Log: log}).ID
	for i := range nodes {
		n := rollout.Node{ServerID: upgrade.ServerID, Name: fmt.Sprintf("web-%d", i), Status: rollout.NodeDone, OperationID: done}
		switch nodes - i {
		case 4:
			n.Status, n.OperationID, n.Reason = rollout.NodeSkipped, "", "anna wanted that: the nightly import runs"
		case 3:
			n.Status, n.OperationID = rollout.NodeActive, child
		case 2, 1:
			n.Status, n.OperationID = rollout.NodePending, ""
		}
		r.Nodes = append(r.Nodes, n)
	}
	values, err := workflow.Encode(rollout.StateKey.To(r))
	must(t, err)
	begun := time.Now().Add(-20 * time.Minute)
	op := fleet.Operation{ID: id, Kind: "cluster.upgrade", ClusterID: cluster.ID, Actor: "admin", State: fleet.Pending, CreatedAt: begun}
	must(t, l.store.CreateOperation(t.Context(), op, []byte(`{"talos": "v1.14.1"}`)))
	const step = "upgrade one after the other"
	l.updateOperation(t, op.ID, workflow.Change{
		State: fleet.Waiting, Step: ptr(step), WaitingFor: ptr("web-3 to be done"), WaitUntil: ptr(time.Now().Add(time.Hour)), Release: true,
		Steps:  []fleet.OperationStep{{Name: "choose the nodes", State: fleet.Succeeded, Attempts: 1, StartedAt: begun, FinishedAt: begun.Add(time.Second)}, {Name: step, State: fleet.Waiting, Attempts: 1, StartedAt: begun.Add(time.Second)}},
		Values: values, Done: ptr(int64(nodes - 4)), Total: ptr(int64(nodes)), Unit: ptr("nodes"),
	})
	return id, child
}
