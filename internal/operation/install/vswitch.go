package install

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/provider"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// vswitchInput is where a server is to be.
type vswitchInput struct {
	VSwitchID string `json:"vswitchID,omitempty"` // "": in none
}

// SetVSwitch moves a dedicated server into a vSwitch and out of all others; "" only takes it out.
func (o *Operations) SetVSwitch(ctx context.Context, actor, ref, vswitchID string) (fleet.Operation, error) {
	s, err := o.Store.Server(ctx, ref)
	if err != nil {
		return fleet.Operation{}, err
	}
	if err := o.mayMove(ctx, s, vswitchID); err != nil {
		return fleet.Operation{}, err
	}
	op, err := o.Engine.Enqueue(ctx, workflow.New{Kind: verb.VSwitch.Kind, ServerID: s.ID, ClusterID: s.Assignment.ClusterID, Actor: actor, Input: vswitchInput{vswitchID}})
	if err != nil {
		return op, err
	}
	return op, o.Audit(ctx, actor, verb.VSwitch.Kind, "server", s.ID, "move "+s.Name+" to another vSwitch")
}

// mayMove refuses what Robot would, and to cut a node off from the private network of its cluster.
func (o *Operations) mayMove(ctx context.Context, s fleet.Server, vswitchID string) error {
	v, err := fleet.VSwitch{AccountID: s.AccountID}, error(nil)
	if vswitchID != "" {
		if v, err = o.Store.VSwitch(ctx, vswitchID); err != nil {
			return err
		}
	}

	switch {
	case s.Provider != fleet.HetznerRobot:
		return fleet.Errorf(fleet.Invalid, "cloud server %s cannot be in a vSwitch", s.Name).
			WithHint("attach it to a Cloud network that is coupled with the vSwitch")
	case v.AccountID != s.AccountID:
		return fleet.Errorf(fleet.Invalid, "vSwitch %s is of another account than server %s", v.Name, s.Name).
			WithHint("%s shows whose each is", fleet.Command("vswitch list", ""))
	}

	if !s.Assignment.Assigned() || s.State == fleet.Known || s.State == fleet.Broken {
		return nil
	}
	c, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil || c.VSwitchID == "" || c.VSwitchID == vswitchID {
		return err
	}
	return fleet.Errorf(fleet.Refused, "server %s is a node of cluster %s, whose private network is another vSwitch", s.Name, c.Name).
		WithCause(fleet.Cause{Code: fleet.CodeIsNode}).WithHint("take it out of its cluster first: %s", operation.UnassignCommand(s))
}

func (o *Operations) vswitchWork() operation.Definition {
	return operation.Definition{Verb: verb.VSwitch, Steps: operation.FixedSteps(workflow.Step{Name: "change the vSwitch", Do: o.changeVSwitch, Long: longMove})}
}

// Robot allows 100 changes of vSwitches an hour, and one at a time at each: of the operations that move servers of an account
// to the same vSwitch, the oldest asks for all of them, and the others wait for what it notes.

// turn is who asks Robot for the server of an operation.
type turn struct {
	By   string `json:"by"`             // an operation
	With string `json:"with,omitempty"` // the server of that operation
}

const (
	turnKey  = "turn"
	movedKey = "moved" // the operations whose servers are where they are to be
)

// longMove is how long one look at all vSwitches of an account may take: Robot tells the members of each by a call of its own.
const longMove = 5 * time.Minute

const (
	vswitchLook = 10 * time.Second // a change takes Robot 10 to 120 s
	turnLook    = 5 * time.Second
)

func (o *Operations) changeVSwitch(ctx context.Context, run *workflow.Run) error {
	s, driver, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	var in vswitchInput
	if err := run.Input(&in); err != nil {
		return err
	}

	v := fleet.VSwitch{Name: "none"}
	if in.VSwitchID != "" {
		if v, err = o.Store.VSwitch(ctx, in.VSwitchID); err != nil {
			return err
		}
	}

	var t turn
	if _, err := run.Get(turnKey, &t); err != nil {
		return err
	}
	there, err := o.movedBy(ctx, run, t)
	if err != nil {
		return err
	}

	if !there {
		if there, err = o.moveTogether(ctx, run, s, driver, v, t); !there {
			return err
		}
	}
	run.Log(ctx, "vSwitch of %s: %s", s.Name, v.Name)
	return o.Store.SetVSwitch(ctx, s.ID, in.VSwitchID)
}

// movedBy says whether another operation has seen the server of this one where it is to be.
func (o *Operations) movedBy(ctx context.Context, run *workflow.Run, t turn) (bool, error) {
	if t.By == "" || t.By == run.ID() {
		return false, nil
	}
	value, err := o.Store.OperationValue(ctx, t.By, movedKey)
	if err != nil || value == nil {
		return false, err
	}
	var moved []string
	err = json.Unmarshal(value, &moved)
	return slices.Contains(moved, run.ID()), err
}

// moveTogether asks Robot for all servers that go the same way, if it is this operation's turn. It says whether its own
// server is there.
func (o *Operations) moveTogether(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver, v fleet.VSwitch, t turn) (there bool, err error) {
	if others, err := o.othersTurn(ctx, run, t); others || err != nil {
		return false, cmp.Or(err, o.movesWith(t))
	}
	all, err := o.movers(ctx, s.AccountID, v.ID, 1)
	if err != nil {
		return false, err
	}

	first := mover{run.ID(), s}
	if len(all) > 0 {
		first = all[0]
	}
	if t.By != first.operation {
		t = turn{first.operation, first.server.Name}
		if err := run.Set(ctx, turnKey, t); err != nil {
			return false, err
		}
	}

	if first.operation != run.ID() {
		return false, o.movesWith(t)
	}
	if all, err = o.movers(ctx, s.AccountID, v.ID, mostMembers); err != nil {
		return false, err
	}
	ids := make([]string, len(all))
	for i, m := range all {
		ids[i] = m.server.ProviderID
	}

	moved, err := driver.SetVSwitch(ctx, ids, v.ProviderID)
	if kind := fleet.KindOf(err); len(ids) > 1 && (kind == fleet.Invalid || kind == fleet.NotFound || kind == fleet.Refused) {
		run.Warn(ctx, "Robot refuses to move %d servers together: %v", len(ids), err) // perhaps for one of them
		moved, err = driver.SetVSwitch(ctx, []string{s.ProviderID}, v.ProviderID)
	}

	var done []string
	for _, m := range all {
		if slices.Contains(moved, m.server.ProviderID) {
			done = append(done, m.operation)
		}
	}

	if len(done) > 0 {
		if err := run.Set(ctx, movedKey, done); err != nil {
			return false, err
		}
	}

	if slices.Contains(moved, s.ProviderID) {
		return true, nil
	}
	if fleet.KindOf(err) == fleet.Conflict {
		err = workflow.Wait(fmt.Sprintf("Robot to move %s (%v)", some(all), err), o.Paced(vswitchLook)).
			Within(o.Paced(operation.BusyTimeout)).Because(fleet.Cause{Code: fleet.CodeBusy}).WithHint("%s", fleet.AdviceOf(err))
	}
	return false, err
}

// othersTurn says whether the operation that asks Robot goes on. Hundreds may wait for it: they do not look at each other.
func (o *Operations) othersTurn(ctx context.Context, run *workflow.Run, t turn) (bool, error) {
	if t.By == run.ID() || t.With == "" {
		return false, nil
	}
	by, err := o.Store.Operation(ctx, t.By)
	if fleet.KindOf(err) == fleet.NotFound {
		return false, nil
	}
	return err == nil && !by.State.IsFinal(), err
}

func (o *Operations) movesWith(t turn) error {
	return workflow.Wait("Robot to move it together with "+t.With, o.Paced(turnLook))
}

// mostMembers is how many servers a vSwitch may have.
const mostMembers = 100

// mover is an operation that moves a server.
type mover struct {
	operation string
	server    fleet.Server
}

// some names the servers of movers.
func some(all []mover) string {
	if len(all) == 1 {
		return "server " + all[0].server.Name
	}
	return fmt.Sprintf("server %s and %d more", all[0].server.Name, len(all)-1)
}

// movers lists the first operations that move servers of an account to a vSwitch ("": out of all), oldest first.
func (o *Operations) movers(ctx context.Context, accountID, vswitchID string, most int) ([]mover, error) {
	active, err := o.Store.Operations(ctx, store.OperationFilter{Kind: verb.VSwitch.Kind, Active: true})
	if err != nil || len(active) == 0 {
		return nil, err
	}
	ids := make([]string, len(active))
	for i, op := range active {
		ids[i] = op.ServerID
	}

	servers, err := o.Store.Servers(ctx, store.ServerFilter{AccountID: accountID, IDs: ids, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return nil, err
	}
	byID := map[string]fleet.Server{}
	for _, s := range servers {
		byID[s.ID] = s
	}
	return sameWay(active, byID, vswitchID, most, func(id string) ([]byte, error) { return o.Store.OperationInput(ctx, id) })
}

// sameWay finds, among operations that begin with the newest, the first that move their servers to a vSwitch. It reads no more inputs than
// that takes.
func sameWay(active []fleet.Operation, byID map[string]fleet.Server, vswitchID string, most int, input func(id string) ([]byte, error)) (all []mover, err error) {
	for _, op := range slices.Backward(active) {
		server, known := byID[op.ServerID]
		if !known {
			continue
		}
		if len(all) == most {
			break
		}
		var in vswitchInput
		text, err := input(op.ID)
		if err == nil {
			err = json.Unmarshal(text, &in)
		}
		if err != nil {
			return nil, err
		}
		if in.VSwitchID == vswitchID {
			all = append(all, mover{op.ID, server})
		}
	}

	return all, nil
}
