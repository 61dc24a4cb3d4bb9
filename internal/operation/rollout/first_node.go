package rollout

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
)

// A faulty image makes a machine reboot without end, before Talos could return to the previous one. So one node gets each image
// that the manager builds alone, and the roll-out does not continue past it unless it works.

const (
	newImageNote        = "Each new image goes to a single node first."
	firstNodeFailedNote = "It is the first node with a new image, so no other node follows until it works."
)

// isFirstWithImage reports whether n gets a new image that has not worked on any node yet.
func (s *State) isFirstWithImage(n Node) bool {
	return n.NewImage != "" && !slices.ContainsFunc(s.Nodes, func(o Node) bool { return o.NewImage == n.NewImage && o.Status == NodeDone })
}

// blocksOthers reports whether the failed node n cannot be left out, because its image may be the cause.
func (s *State) blocksOthers(n Node) bool { return n.ImageFailed && s.isFirstWithImage(n) }

// mayHaveNewImage reports whether n's stopped operation, or an earlier attempt of it, has begun to install a new image.
func (spec Spec) mayHaveNewImage(n Node, op fleet.Operation) bool {
	return n.ImageFailed || n.NewImage != "" && operation.HasReachedStep(op, spec.InstallStep)
}

// checkFirstNodes refuses to retry a roll-out while a node has failed with a new image, and is silent or still runs it. The retry
// would leave that node out, and give the image to the next one.
func (c *Controller) checkFirstNodes(ctx context.Context, rollout fleet.Operation, spec Spec, state State) error {
	for _, n := range state.Nodes {
		if n.OperationID == "" || !state.isFirstWithImage(n) {
			continue
		}
		op, err := c.ops.Store.Operation(ctx, n.OperationID)
		if err != nil {
			return err
		}
		s, err := c.ops.Store.Server(ctx, n.ServerID)
		if err != nil && fleet.KindOf(err) != fleet.NotFound {
			return err
		}
		if op.State == fleet.Succeeded || !spec.mayHaveNewImage(n, op) || !s.IsNode() || s.Assignment.ClusterID != rollout.ClusterID {
			continue
		}
		if _, err := c.ops.BootID(ctx, s); err != nil {
			return fleet.Errorf(fleet.Refused, "%s was the first node with a new image, and is unreachable: other nodes could fail in the same way", s.Name).
				WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).WithHint("bring it back first. For details: %s", fleet.Command("operation show", op.ID))
		}
		switch runs, err := spec.RunsNewImage(ctx, op, s); {
		case err != nil:
			return err
		case runs:
			return fleet.Errorf(fleet.Refused, "%s was the first node with a new image, and its %s has not succeeded: other nodes could fail in the same way", s.Name, spec.Verb.Noun).
				WithCause(fleet.Cause{Code: fleet.CodeImage}).
				WithHint("finish that node first: %s. Or roll it back to its previous image: %s", fleet.Command("operation retry", op.ID), fleet.Command("server rollback", s.Ref()))
		}
	}
	return nil
}
