package cluster

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

type defragmentRequest = operation.TypedRequest[verb.DefragmentOptions]

func (o *Operations) defragmentDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.Defragment, Precheck: operation.TypedCheck(o.checkDefragment),
		Steps: operation.FixedSteps(
			workflow.Step{Name: "look at the members", Do: operation.TypedStep(o.Runner, o.chooseMembersToDefragment)},
			workflow.Step{Name: "defragment one after the other", Do: o.RequestStep(o.defragmentEach)},
		),
	}
}

func (o *Operations) checkDefragment(ctx context.Context, req defragmentRequest) error {
	_, err := o.membersToDefragment(ctx, req)
	return err
}

// membersToDefragment lists the members to defragment, the leader last. Each is briefly unavailable, which for the leader causes
// an election.
func (o *Operations) membersToDefragment(ctx context.Context, req defragmentRequest) ([]etcd.Member, error) {
	status, err := o.Etcd.Status(ctx, req.Cluster.ID)
	if err != nil {
		return nil, err
	}
	options, chosen := req.Options, status.Members
	if options.Member != "" {
		m, err := status.FindMember(options.Member)
		if err != nil {
			return nil, err
		}
		chosen = []etcd.Member{m}
	}
	if why := status.UnhealthyReason(); why != "" {
		return nil, status.RefusedError("etcd databases", "defragmenting a member requires all others to be healthy, but "+why)
	}

	var all, leader []etcd.Member
	for _, m := range chosen {
		switch {
		case !options.Always && m.InUse*2 >= m.Size:
		case m.Leader:
			leader = append(leader, m)
		default:
			all = append(all, m)
		}
	}
	if all = append(all, leader...); len(all) == 0 {
		flags := append(verb.Defragment.FormatArgs(req.Options), "--always")
		return nil, fleet.Errorf(fleet.Refused, "etcd of cluster %s: more than half of the database is in use, so this would free little", req.Cluster.Name).
			WithHint("to defragment anyway: %s", fleet.Command("etcd defragment", req.Cluster.Name, flags...))
	}
	return all, nil
}

// defragmentState is the stored progress of a defragmentation.
type defragmentState struct {
	Remaining   []uint64  `json:"left"`          // member IDs, in order
	RequestedAt time.Time `json:"told,omitzero"` // just before the call to the first of them
	SizeBefore  int64     `json:"size"`          // its database size at that time
}

const (
	defragmentPollInterval = 2 * time.Second
	defragmentTimeout      = 5 * time.Minute // for a member that has not confirmed completion
)

const defragmentKey workflow.Key[defragmentState] = "members"

func (o *Operations) chooseMembersToDefragment(ctx context.Context, run *workflow.Run, req defragmentRequest) error {
	all, err := o.membersToDefragment(ctx, req)
	if err != nil {
		return err
	}
	var state defragmentState
	for _, m := range all {
		state.Remaining = append(state.Remaining, m.ID)
	}
	return defragmentKey.Set(ctx, run, state)
}

// defragmentEach defragments one member after another, as long as etcd is healthy.
func (o *Operations) defragmentEach(ctx context.Context, run *workflow.Run, req operation.Request) error {
	state, err := defragmentKey.Get(run)
	if err != nil {
		return err
	}

	for {
		if err := o.LockControlPlane(ctx, run, req.Cluster); err != nil { // lock first; the status may change until then
			return err
		}
		status, err := o.Etcd.Status(ctx, req.Cluster.ID)
		if err != nil {
			return err
		}
		if why := status.UnhealthyReason(); why != "" {
			return o.WaitAtMost("etcd of "+req.Cluster.Name+" to be healthy: "+why,
				defragmentPollInterval, 2*defragmentTimeout).
				WithCause(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("check etcd: %s. Then: %s", fleet.Command("etcd status", req.Cluster.Name), operation.RetryCommand(run))
		}
		if len(state.Remaining) == 0 {
			if status.Alarmed {
				run.Warn(ctx, "%s. To let etcd accept writes again: %s", status.Problem, fleet.Command("etcd alarms", req.Cluster.Name, "--disarm"))
			}
			return nil
		}

		if i := slices.IndexFunc(status.Members, func(m etcd.Member) bool { return m.ID == state.Remaining[0] }); i >= 0 {
			if err := o.defragmentMember(ctx, run, status, status.Members[i], &state); err != nil {
				return err
			}
		}
		state = defragmentState{Remaining: state.Remaining[1:]}
		if err := defragmentKey.Set(ctx, run, state); err != nil {
			return err
		}
	}
}

// defragmentMember sends the request only once, because the member keeps working even if the call is cut off.
func (o *Operations) defragmentMember(ctx context.Context, run *workflow.Run, status etcd.Status, m etcd.Member, state *defragmentState) error {
	busy := o.Wait(m.Name()+" to finish", defragmentPollInterval)

	if state.RequestedAt.IsZero() {
		state.RequestedAt, state.SizeBefore = o.Now(), m.Size
		if err := defragmentKey.Set(ctx, run, *state); err != nil {
			return err
		}
		err := o.Etcd.WithMemberNode(ctx, &status.Cluster, m, func(ctx context.Context, n *talos.Node) error { return n.DefragmentEtcd(ctx) })
		if fleet.KindOf(err) == fleet.Unavailable {
			return busy
		}
		if err != nil {
			return err
		}
		run.Log(ctx, "defragmented %s: %s of %s were in use", m.Name(), formatMegabytes(m.InUse), formatMegabytes(state.SizeBefore))
		return nil
	}

	switch {
	case m.Size < state.SizeBefore:
		run.Log(ctx, "defragmented %s: its database shrank from %s to %s", m.Name(), formatMegabytes(state.SizeBefore), formatMegabytes(m.Size))
	case o.Now().Before(state.RequestedAt.Add(o.Paced(defragmentTimeout))):
		return busy
	default:
		run.Warn(ctx, "the database of %s did not shrink within %s", m.Name(), fleet.FormatDuration(defragmentTimeout))
		run.SetOutcome("Defragmentation not confirmed")
	}
	return nil
}

func formatMegabytes(n int64) string { return fmt.Sprintf("%.1f MB", float64(n)/1e6) }
