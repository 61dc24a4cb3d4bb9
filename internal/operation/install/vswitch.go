package install

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// vswitchInput is the input of a vSwitch change.
type vswitchInput struct {
	VSwitchID string `json:"vswitchID,omitempty"` // "" means none
}

// SetVSwitch starts an operation that moves a dedicated server into a vSwitch and out of all others. An empty vswitchID only removes it.
func (o *Operations) SetVSwitch(ctx context.Context, actor, ref, vswitchID string) (fleet.Operation, error) {
	s, err := o.Store.Server(ctx, ref)
	if err != nil {
		return fleet.Operation{}, err
	}
	if err := o.checkVSwitchMove(ctx, s, vswitchID); err != nil {
		return fleet.Operation{}, err
	}
	op, err := o.Enqueue(ctx, workflow.Request{Kind: verb.VSwitch.Kind, ServerID: s.ID, ClusterID: s.Assignment.ClusterID, Actor: actor, Input: vswitchInput{vswitchID}})
	if err != nil {
		return op, err
	}
	return op, o.AuditRequested(ctx, op, "move "+s.Name+" to another vSwitch")
}

// checkVSwitchMove refuses a move that Robot would reject, or that cuts a node off from its cluster's private network.
func (o *Operations) checkVSwitchMove(ctx context.Context, s fleet.Server, vswitchID string) error {
	v, err := fleet.VSwitch{AccountID: s.AccountID}, error(nil)
	if vswitchID != "" {
		if v, err = o.Store.VSwitch(ctx, vswitchID); err != nil {
			return err
		}
	}

	switch {
	case s.Provider != fleet.HetznerRobot:
		return fleet.Errorf(fleet.Invalid, "cloud server %s cannot be in a vSwitch", s.Name).
			WithHint("attach it to a Cloud network that is connected to the vSwitch")
	case v.AccountID != s.AccountID:
		return fleet.Errorf(fleet.Invalid, "vSwitch %s is not in the same account as server %s", v.Name, s.Name).
			WithHint("%s shows their accounts", fleet.Command("vswitch list", ""))
	}

	if !s.Assignment.Assigned() || s.State == fleet.Known || s.State == fleet.Broken {
		return nil
	}
	c, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil || c.VSwitchID == "" || c.VSwitchID == vswitchID {
		return err
	}
	return fleet.Errorf(fleet.Refused, "server %s is a node of cluster %s, whose private network is another vSwitch", s.Name, c.Name).
		WithCause(fleet.Cause{Code: fleet.CodeIsNode}).WithHint("detach it from its cluster first: %s", fleet.UnassignCommand(s.Ref()))
}

func (o *Operations) vswitchDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.VSwitch,
		Steps: operation.FixedSteps(workflow.Step{
			Name: "change the vSwitch", Do: o.DriverStep(o.changeVSwitch), Timeout: vswitchStepTimeout,
		}),
	}
}

// Robot allows 100 vSwitch changes an hour, and one at a time per vSwitch. So the operations that move an account's servers to
// the same vSwitch form a batch: the oldest calls Robot for all of them, and the others wait for the result that it records.

// batchLeader is the operation that calls Robot on behalf of this one.
type batchLeader struct {
	OperationID string `json:"by"`
	ServerName  string `json:"with,omitempty"`
}

const (
	batchLeaderKey workflow.Key[batchLeader] = "turn"
	movedKey       workflow.Key[[]string]    = "moved" // IDs of the operations whose servers have been moved
)

// vswitchStepTimeout allows for reading all vSwitches of an account. Robot needs one call for the members of each.
const vswitchStepTimeout = 5 * time.Minute

const (
	vswitchPollInterval = 10 * time.Second // a change takes Robot 10 to 120 s
	leaderPollInterval  = 5 * time.Second
)

func (o *Operations) changeVSwitch(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver) error {
	var in vswitchInput
	if err := run.Input(&in); err != nil {
		return err
	}

	v := fleet.VSwitch{Name: "none"}
	if in.VSwitchID != "" {
		var err error
		if v, err = o.Store.VSwitch(ctx, in.VSwitchID); err != nil {
			return err
		}
	}

	leader, err := batchLeaderKey.Get(run)
	if err != nil {
		return err
	}
	moved, err := o.wasMovedByLeader(ctx, run, leader)
	if err != nil {
		return err
	}

	if !moved {
		if moved, err = o.moveBatch(ctx, run, s, driver, v, leader); !moved {
			return err
		}
	}
	run.Log(ctx, "vSwitch of %s: %s", s.Name, v.Name)
	return o.Store.SetVSwitch(ctx, s.ID, in.VSwitchID)
}

// wasMovedByLeader reports whether the batch leader has recorded this operation's server as moved.
func (o *Operations) wasMovedByLeader(ctx context.Context, run *workflow.Run, leader batchLeader) (bool, error) {
	if leader.OperationID == "" || leader.OperationID == run.ID() {
		return false, nil
	}
	moved, _, err := movedKey.Read(ctx, o.Store, leader.OperationID)
	return slices.Contains(moved, run.ID()), err
}

// moveBatch has Robot move all servers of the batch if this operation is its leader. It reports whether its own server has been moved.
func (o *Operations) moveBatch(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver, v fleet.VSwitch, leader batchLeader) (ownMoved bool, err error) {
	if otherLeader, err := o.isOtherLeaderActive(ctx, run, leader); err != nil {
		return false, err
	} else if otherLeader {
		return false, o.batchPause(leader)
	}
	all, err := o.listMoves(ctx, s.AccountID, v.ID, 1)
	if err != nil {
		return false, err
	}

	first := vswitchMove{run.ID(), s}
	if len(all) > 0 {
		first = all[0]
	}
	if leader.OperationID != first.operationID {
		leader = batchLeader{first.operationID, first.server.Name}
		if err := batchLeaderKey.Set(ctx, run, leader); err != nil {
			return false, err
		}
	}

	if first.operationID != run.ID() {
		return false, o.batchPause(leader)
	}
	if all, err = o.listMoves(ctx, s.AccountID, v.ID, maxVSwitchMembers); err != nil {
		return false, err
	}
	ids := lists.Map(all, func(m vswitchMove) string { return m.server.ProviderID })

	moved, err := driver.SetVSwitch(ctx, ids, v.ProviderID)
	if kind := fleet.KindOf(err); len(ids) > 1 && (kind == fleet.Invalid || kind == fleet.NotFound || kind == fleet.Refused) {
		run.Warn(ctx, "Robot refused to move %d servers together: %v", len(ids), err) // perhaps because of only one of them
		moved, err = driver.SetVSwitch(ctx, []string{s.ProviderID}, v.ProviderID)
	}

	var done []string
	for _, m := range all {
		if slices.Contains(moved, m.server.ProviderID) {
			done = append(done, m.operationID)
		}
	}

	if len(done) > 0 {
		if err := movedKey.Set(ctx, run, done); err != nil {
			return false, err
		}
	}

	if slices.Contains(moved, s.ProviderID) {
		return true, nil
	}
	if fleet.KindOf(err) == fleet.Conflict {
		err = o.WaitAtMost(fmt.Sprintf("Robot to move %s (%v)", describeMoves(all), err), vswitchPollInterval, operation.BusyTimeout).
			WithAttempts(busyAttempts, o.Paced(busyRest)).
			WithCause(fleet.Cause{Code: fleet.CodeBusy}).WithHint("%s", fleet.AdviceOf(err))
	}
	return false, err
}

// isOtherLeaderActive reports whether another operation leads the batch and is still active. Hundreds may wait for it, so each
// checks only the leader.
func (o *Operations) isOtherLeaderActive(ctx context.Context, run *workflow.Run, leader batchLeader) (bool, error) {
	if leader.OperationID == run.ID() || leader.ServerName == "" {
		return false, nil
	}
	op, err := o.Store.Operation(ctx, leader.OperationID)
	if fleet.KindOf(err) == fleet.NotFound {
		return false, nil
	}
	return err == nil && !op.State.IsFinal(), err
}

func (o *Operations) batchPause(leader batchLeader) error {
	return o.Wait("Robot to move it together with "+leader.ServerName, leaderPollInterval)
}

const maxVSwitchMembers = 100

// vswitchMove is an operation and the server that it moves.
type vswitchMove struct {
	operationID string
	server      fleet.Server
}

// describeMoves names the first server and counts the rest.
func describeMoves(all []vswitchMove) string {
	if len(all) == 1 {
		return "server " + all[0].server.Name
	}
	return fmt.Sprintf("server %s and %d more", all[0].server.Name, len(all)-1)
}

// listMoves lists the oldest active operations that move an account's servers to the vSwitch, or out of all if vswitchID is "".
func (o *Operations) listMoves(ctx context.Context, accountID, vswitchID string, limit int) ([]vswitchMove, error) {
	active, err := o.Store.Operations(ctx, store.OperationFilter{Kind: verb.VSwitch.Kind, Active: true})
	if err != nil || len(active) == 0 {
		return nil, err
	}
	ids := lists.Map(active, func(op fleet.Operation) string { return op.ServerID })

	servers, err := o.Store.Servers(ctx, store.ServerFilter{AccountID: accountID, IDs: ids, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return nil, err
	}
	byID := lists.KeyBy(servers, func(s fleet.Server) string { return s.ID })
	return filterMoves(active, byID, vswitchID, limit, func(id string) ([]byte, error) { return o.Store.OperationInput(ctx, id) })
}

// filterMoves returns up to limit operations that move their servers to the vSwitch, oldest first. active must be ordered newest
// first. It reads no more inputs than needed.
func filterMoves(active []fleet.Operation, serversByID map[string]fleet.Server, vswitchID string, limit int, readInput func(id string) ([]byte, error)) (all []vswitchMove, err error) {
	for _, op := range slices.Backward(active) {
		server, known := serversByID[op.ServerID]
		if !known {
			continue
		}
		if len(all) == limit {
			break
		}
		var in vswitchInput
		text, err := readInput(op.ID)
		if err == nil {
			err = json.Unmarshal(text, &in)
		}
		if err != nil {
			return nil, err
		}
		if in.VSwitchID == vswitchID {
			all = append(all, vswitchMove{op.ID, server})
		}
	}

	return all, nil
}
