package rollout

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Control holds the instructions that people have given a running roll-out.
type Control struct {
	PausedBy           string            `json:"paused,omitempty"`
	StoppedBy          string            `json:"stops,omitempty"`  // it ends once the active nodes are done
	SkipReasons        map[string]string `json:"leaves,omitempty"` // nodes to leave out, by server ID
	WindowOverriddenBy string            `json:"free,omitempty"`   // it continues outside maintenance windows
}

// IsResumable reports whether Resume has something to lift from the roll-out op: a pause, a stop, or its maintenance windows.
func (c Control) IsResumable(op fleet.Operation) bool {
	return !op.State.IsFinal() && (c.PausedBy+c.StoppedBy != "" || c.WindowOverriddenBy == "" && op.Actor == fleet.PolicyActor)
}

func (c Control) pauseReason() string {
	return "a user to resume it: " + c.PausedBy + " has paused it"
}

func controlKey(id string) string { return "rollout." + id }

// ControlOf reads the instructions given to a roll-out.
func (c *Controller) ControlOf(ctx context.Context, id string) (control Control, err error) {
	err = c.ops.Store.JSONSetting(ctx, controlKey(id), &control)
	return control, err
}

// Pause keeps a roll-out from starting more nodes until it is resumed.
func (c *Controller) Pause(ctx context.Context, actor, id string) error {
	return c.updateControl(ctx, actor, id, "pause", "paused", func(control *Control, _ State) error {
		control.PausedBy = actor
		return nil
	})
}

// Resume continues a paused roll-out. A roll-out that waits for a maintenance window continues without one.
func (c *Controller) Resume(ctx context.Context, actor, id string) error {
	if err := c.ops.CheckMayContinue(ctx, id); err != nil {
		return err
	}
	op, err := c.ops.Store.Operation(ctx, id)
	if err != nil {
		return err
	}
	return c.updateControl(ctx, actor, id, "resume", "resumed", func(control *Control, _ State) error {
		if control.PausedBy+control.StoppedBy+control.WindowOverriddenBy == "" && op.Actor == fleet.PolicyActor {
			control.WindowOverriddenBy = actor
			return nil
		}
		if control.PausedBy == "" && control.StoppedBy == "" {
			return fleet.Errorf(fleet.Conflict, "operation %s is not paused", id)
		}
		control.PausedBy, control.StoppedBy = "", ""
		return nil
	})
}

// Stop ends a roll-out once its active nodes are done. A later retry continues with the remaining nodes.
func (c *Controller) Stop(ctx context.Context, actor, id string) error {
	return c.updateControl(ctx, actor, id, "stop", "stops after the nodes in progress", func(control *Control, _ State) error {
		control.StoppedBy = actor
		return nil
	})
}

// LeaveOut makes a roll-out skip a node that it has not started yet.
func (c *Controller) LeaveOut(ctx context.Context, actor, id, node, why string) error {
	serverID, name, err := c.findNode(ctx, id, node)
	if err != nil {
		return err
	}
	return c.updateControl(ctx, actor, id, "leave-out", "skips "+name, func(control *Control, state State) error {
		i := slices.IndexFunc(state.Nodes, func(n Node) bool {
			return n.ServerID == cmp.Or(serverID, node) || serverID == "" && strings.EqualFold(n.Name, node) // it may have been renamed
		})
		switch {
		case i < 0:
			return fleet.Errorf(fleet.NotFound, "operation %s has no node %s", id, node).WithHint("see its nodes: %s", fleet.Command("operation show", id))
		case state.Nodes[i].Status != NodePending:
			return fleet.Errorf(fleet.Conflict, "%s is already %s", name, state.Nodes[i].Status)
		}
		if control.SkipReasons == nil {
			control.SkipReasons = map[string]string{}
		}
		control.SkipReasons[state.Nodes[i].ServerID] = strings.TrimSuffix(fmt.Sprintf("requested by %s: %s", actor, strings.TrimSpace(why)), ": ")
		return nil
	})
}

// findNode returns the ID and the name of the server that ref means in the cluster of an operation. If there is none, the ID is "".
func (c *Controller) findNode(ctx context.Context, id, ref string) (serverID, name string, err error) {
	op, err := c.ops.Store.Operation(ctx, id)
	if err != nil {
		return "", "", err
	}
	s, err := c.ops.Store.ServerIn(ctx, op.ClusterID, ref)
	if fleet.KindOf(err) == fleet.NotFound {
		return "", ref, nil
	}
	return s.ID, s.Name, err
}

// updateControl changes a roll-out's Control, wakes the roll-out, and audits the change.
func (c *Controller) updateControl(ctx context.Context, actor, id, action, auditText string, change func(*Control, State) error) error {
	op, err := c.ops.Store.Operation(ctx, id)
	if err != nil {
		return err
	}
	switch {
	case !verb.ByKind(op.Kind).IsRollout():
		return fleet.Errorf(fleet.Refused, "operation %s is not a rollout", id).WithHint("to stop it: %s", fleet.Command("operation cancel", id))
	case op.State.IsFinal():
		return fleet.Errorf(fleet.Conflict, "operation %s has already finished: %s", id, op.State)
	}
	state, err := c.State(ctx, id)
	if err != nil {
		return err
	}

	for changed := false; !changed; {
		oldValue, err := c.ops.Store.Setting(ctx, controlKey(id))
		if err != nil {
			return err
		}
		var control Control
		if oldValue != "" {
			if err := json.Unmarshal([]byte(oldValue), &control); err != nil {
				return err
			}
		}
		if err := change(&control, state); err != nil {
			return err
		}
		text, err := json.Marshal(control)
		if err != nil {
			return err
		}
		if changed, err = c.ops.Store.CompareAndSwapSetting(ctx, controlKey(id), oldValue, string(text)); err != nil {
			return err
		}
	}
	if err := c.ops.Engine.Wake(ctx, id); err != nil {
		return err
	}
	return c.ops.Audit(ctx, actor, "operation."+action, "operation", id, auditText)
}

// ClearPauseAndStop clears the pause and stop instructions of a roll-out that is retried or has ended. Skipped nodes stay skipped.
func (c *Controller) ClearPauseAndStop(ctx context.Context, id string) error {
	control, err := c.ControlOf(ctx, id)
	if err != nil || control.PausedBy == "" && control.StoppedBy == "" {
		return err
	}
	control.PausedBy, control.StoppedBy = "", ""
	return c.ops.Store.SetJSONSetting(ctx, controlKey(id), control)
}

// CheckPauseAndStop makes a step wait while its roll-out is paused, and cancels a roll-out that was told to stop.
func (c *Controller) CheckPauseAndStop(ctx context.Context, run *workflow.Run) error {
	control, err := c.ControlOf(ctx, run.ID())
	switch {
	case err != nil:
		return err
	case control.StoppedBy != "":
		if err := c.ops.Engine.Cancel(ctx, run.ID(), control.StoppedBy); err != nil {
			return err
		}
		return workflow.ErrFenced
	case control.PausedBy != "":
		return c.ops.Wait(control.pauseReason(), pausedPollInterval)
	}
	return nil
}
