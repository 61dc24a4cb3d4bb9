package rollout

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Wish is what people want of a roll-out that runs.
type Wish struct {
	Paused string            `json:"paused,omitempty"` // by whom
	Stops  string            `json:"stops,omitempty"`  // who wants it to end after the nodes that are away
	Leaves map[string]string `json:"leaves,omitempty"` // why to leave out nodes, by id of their server
	Free   string            `json:"free,omitempty"`   // who has it go on outside of maintenance windows
}

func wishKey(id string) string { return "rollout." + id }

// WishOf reads what people want of a roll-out.
func (c *Controller) WishOf(ctx context.Context, id string) (w Wish, err error) {
	text, err := c.ops.Store.Setting(ctx, wishKey(id))
	if err != nil || text == "" {
		return w, err
	}
	return w, json.Unmarshal([]byte(text), &w)
}

// Pause has a roll-out begin with no other node until it is resumed.
func (c *Controller) Pause(ctx context.Context, actor, id string) error {
	return c.wish(ctx, actor, id, "pause", "paused", func(w *Wish, _ State) error {
		w.Paused = actor
		return nil
	})
}

// Resume has a paused roll-out go on. One that waits for a maintenance window goes on without.
func (c *Controller) Resume(ctx context.Context, actor, id string) error {
	op, err := c.ops.Store.Operation(ctx, id)
	if err != nil {
		return err
	}
	return c.wish(ctx, actor, id, "resume", "resumed", func(w *Wish, _ State) error {
		if w.Paused+w.Stops+w.Free == "" && op.Actor == fleet.PolicyActor {
			w.Free = actor
			return nil
		}
		if w.Paused == "" && w.Stops == "" {
			return fleet.Errorf(fleet.Conflict, "operation %s is not paused", id)
		}
		w.Paused, w.Stops = "", ""
		return nil
	})
}

// Stop has a roll-out end when the nodes that are away are back. It can be tried again later, with those that are left.
func (c *Controller) Stop(ctx context.Context, actor, id string) error {
	return c.wish(ctx, actor, id, "stop", "ends after the nodes that are away", func(w *Wish, _ State) error {
		w.Stops = actor
		return nil
	})
}

// LeaveOut has a roll-out leave out a node that it has not begun with.
func (c *Controller) LeaveOut(ctx context.Context, actor, id, node, why string) error {
	return c.wish(ctx, actor, id, "leave-out", "leaves out "+node, func(w *Wish, r State) error {
		i := slices.IndexFunc(r.Nodes, func(n Node) bool { return strings.EqualFold(n.Name, node) || n.Server == node })
		switch {
		case i < 0:
			return fleet.Errorf(fleet.NotFound, "operation %s has no node %s", id, node).WithHint("see its nodes: %s", fleet.Command("operation show", id))
		case r.Nodes[i].Turn != TurnWaits:
			return fleet.Errorf(fleet.Conflict, "%s is %s already", node, r.Nodes[i].Turn)
		}
		if w.Leaves == nil {
			w.Leaves = map[string]string{}
		}
		w.Leaves[r.Nodes[i].Server] = strings.TrimSuffix(fmt.Sprintf("%s wanted that: %s", actor, strings.TrimSpace(why)), ": ")
		return nil
	})
}

// wish notes what somebody wants of a roll-out, and has it look.
func (c *Controller) wish(ctx context.Context, actor, id, does, did string, change func(*Wish, State) error) error {
	op, err := c.ops.Store.Operation(ctx, id)
	if err != nil {
		return err
	}
	switch {
	case !verb.Of(op.Kind).IsRollout():
		return fleet.Errorf(fleet.Refused, "operation %s is no roll-out over several nodes", id).WithHint("to stop it: %s", fleet.Command("operation cancel", id))
	case op.State.IsFinal():
		return fleet.Errorf(fleet.Conflict, "operation %s is over already: %s", id, op.State)
	}
	r, err := c.State(ctx, id)
	if err != nil {
		return err
	}

	for changed := false; !changed; {
		was, err := c.ops.Store.Setting(ctx, wishKey(id))
		if err != nil {
			return err
		}
		var w Wish
		if was != "" {
			if err := json.Unmarshal([]byte(was), &w); err != nil {
				return err
			}
		}
		if err := change(&w, r); err != nil {
			return err
		}
		text, err := json.Marshal(w)
		if err != nil {
			return err
		}
		if changed, err = c.ops.Store.ChangeSetting(ctx, wishKey(id), was, string(text)); err != nil {
			return err
		}
	}
	if err := c.ops.Engine.Wake(ctx, id); err != nil {
		return err
	}
	return c.ops.Audit(ctx, actor, "operation."+does, "operation", id, did)
}

// ForgetPause forgets that a roll-out was to pause or to end: it is taken up again, or has ended. Nodes that are to be left out stay so.
func (c *Controller) ForgetPause(ctx context.Context, id string) error {
	w, err := c.WishOf(ctx, id)
	if err != nil || w.Paused == "" && w.Stops == "" {
		return err
	}
	w.Paused, w.Stops = "", ""
	text, err := json.Marshal(w)
	if err != nil {
		return err
	}
	return c.ops.Store.SetSetting(ctx, wishKey(id), string(text))
}

// HeedWish makes a step wait while its roll-out is paused, and cancels a roll-out that was told to stop.
func (c *Controller) HeedWish(ctx context.Context, run *workflow.Run) error {
	wish, err := c.WishOf(ctx, run.ID())
	switch {
	case err != nil:
		return err
	case wish.Stops != "":
		if err := c.ops.Engine.Cancel(ctx, run.ID(), wish.Stops); err != nil {
			return err
		}
		return workflow.ErrFenced
	case wish.Paused != "":
		return workflow.Wait("somebody to resume it: "+wish.Paused+" has paused it", c.ops.Paced(pausedLook))
	}
	return nil
}
