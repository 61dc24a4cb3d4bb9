package node

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A server takes the place of a node. Where both can be there at once, the new one comes first: etcd has all its votes at every moment, and pods
// have somewhere to go. A control plane that joins under the name of another one throws that out of etcd, alive or not: so whoever is to
// have the old name or address comes when the old one has left. So it is with a lost one: etcd would wait for it with every vote.
func (o *Operations) replaceWork() operation.Definition {
	return operation.Definition{
		Verb: verb.Replace, Precheck: o.mayReplace, Confirmation: o.askReplace, RetryPoint: o.replaceAgain, OnFail: o.stopReplacing, OnCancel: o.cancelReplacing,
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.ReplaceOptions
			err := run.Input(&options)
			look := []workflow.Step{{Name: lookAtBoth, Do: o.lookAtBoth}}
			move := []workflow.Step{o.movingEndpoint()}
			switch {
			case options.Lost:
				return slices.Concat(look, o.forgetting(), move, o.succeeding()), err
			case options.OldFirst():
				return slices.Concat(look, o.preparing(), move, o.parted(options), o.succeeding()), err
			}
			return slices.Concat(look, o.succeeding(), move, o.parted(options)), err
		},
	}
}

const lookAtBoth = "look at both servers"

// parted are the steps by which the old server leaves.
func (o *Operations) parted(options verb.ReplaceOptions) []workflow.Step {
	return slices.Concat(o.leavingForGood(options.MovesPods()), o.wiping(), o.forgetting())
}

// inheritance is who takes the place of whom, as it was ordered.
func inheritance(in operation.Request) manage.ReplaceRequest {
	options := in.Options.(verb.ReplaceOptions)
	return manage.ReplaceRequest{Old: in.Server.ID, New: options.With, KeepName: options.KeepName, KeepAddress: options.KeepAddress}
}

// mayReplace refuses a server that cannot take the place, and an old one that cannot go as the order says.
func (o *Operations) mayReplace(ctx context.Context, in operation.Request) error {
	if err := mayEmpty(ctx, in); err != nil {
		return err
	}
	_, heir, err := o.heir(ctx, in)
	if err != nil {
		return err
	}
	if err := o.mayTakeIn(ctx, heir); err != nil {
		return err
	}
	if err := o.asOrdered(ctx, in); err != nil {
		return err
	}
	if in.Options.(verb.ReplaceOptions).OldFirst() {
		return o.mayLeaveEtcd(ctx, in)
	}
	return o.mayJoinEtcd(ctx, in)
}

// heir is the new server as it would be.
func (o *Operations) heir(ctx context.Context, in operation.Request) (manage.Replacement, fleet.Server, error) {
	want := inheritance(in)
	if want.New == "" {
		return manage.Replacement{}, fleet.Server{}, fleet.Errorf(fleet.Invalid, "no server is named that takes the place of %s", in.Server.Name).
			WithHint("name one: %s. These are free: %s", ordered(in, "--with="+fleet.NamePlaceholder), fleet.Command("server list", "", "--unassigned"))
	}
	h, err := manage.PlanReplacement(ctx, o.layers, want)
	if err != nil {
		return h, fleet.Server{}, err
	}
	s, err := o.Store.Server(ctx, want.New)
	s.Assignment = h.Assignment
	return h, s, err
}

// mayTakeIn refuses what an install of the new server would refuse by the records.
func (o *Operations) mayTakeIn(ctx context.Context, s fleet.Server) error {
	busy, err := o.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID, Active: true, Limit: 1})
	if err != nil {
		return err
	}
	if len(busy) > 0 {
		return fleet.Errorf(fleet.Conflict, "another operation has server %s", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeBusy}).WithHint("wait for it, or stop it first: %s", fleet.Command("operation cancel", busy[0].ID))
	}
	all := o.Definitions()
	if i := slices.IndexFunc(all, func(w operation.Definition) bool { return w.Kind == verb.Install.Kind }); i >= 0 {
		return all[i].Precheck(ctx, operation.Request{Kind: verb.Install.Kind, Server: s})
	}
	return nil
}

// asOrdered refuses an old server that answers though it is said to be lost, and one that does not though it is to leave by itself.
func (o *Operations) asOrdered(ctx context.Context, in operation.Request) error {
	s, options := in.Server, in.Options.(verb.ReplaceOptions)
	well := options
	well.Lost = false
	inOrder := fleet.Advicef("replace it in good order: %s", fleet.Command(verb.Replace.Command(), s.Name, verb.Replace.Flags(well)...))
	gone := fleet.Advicef("If the server is lost for good: %s", ordered(in, "--lost"))
	if err := o.goesAsSaid(ctx, s, options.Lost, inOrder, gone); err != nil {
		if !options.Lost && o.isWiped(ctx, in) { // it has no vote and cannot take a new endpoint, so it has to go first
			return fleet.Errorf(fleet.Refused, "server %s is wiped already: its Talos has no machine config any more", s.Name).
				WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).WithHint("replace it as a lost one: %s", ordered(in, "--lost"))
		}
		return err
	}
	if options.Lost && (options.KeepName || options.KeepAddress) {
		return o.mustBeOff(ctx, s)
	}
	return nil
}

// mustBeOff refuses to give away the name or the address of a lost server that is on: two nodes would have it.
func (o *Operations) mustBeOff(ctx context.Context, s fleet.Server) error {
	power, err := o.powerOf(ctx, s)
	if err != nil || power != fleet.PowerOn {
		return err
	}
	return fleet.Errorf(fleet.Refused, "server %s is on: if it comes back, two nodes have one name or address", s.Name).
		WithCause(fleet.Cause{Code: fleet.CodeIsNode}).WithHint("switch it off first: %s", fleet.Command("server power", s.Name, "off"))
}

// mayJoinEtcd refuses to add a control plane while another one is not well: one more member needs one more vote.
func (o *Operations) mayJoinEtcd(ctx context.Context, in operation.Request) error {
	if !operation.HasVote(in) {
		return nil
	}
	v, err := o.VotesWithout(ctx, in)
	if err != nil || v.Problem == "" && v.Left >= v.OtherVoters() {
		return err
	}
	return fleet.Errorf(fleet.Refused, "etcd of cluster %s is not well: %s", in.Cluster.Name, v).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("bring back the other control planes first: %s", fleet.Command("etcd status", in.Cluster.Name))
}

// replaceAgain goes on where it stopped: with the install of the new server, or with the old one as if that left by itself.
func (o *Operations) replaceAgain(ctx context.Context, op fleet.Operation, s fleet.Server) (string, map[string]any, error) {
	anew := map[string]any{againKey: true}
	left := s.Assignment.ClusterID != op.ClusterID
	going := slices.ContainsFunc(o.parted(verb.ReplaceOptions{}), func(st workflow.Step) bool { return st.Name == op.Step })
	if left || !going {
		return "", anew, nil
	}
	return o.leaveAgain(ctx, op, s)
}

// stopReplacing has the old node take pods again if it is still there.
func (o *Operations) stopReplacing(ctx context.Context, run *workflow.Run) error {
	s, _, err := o.ServerAndDriver(ctx, run)
	if err != nil || s.Assignment.ClusterID != run.Operation().ClusterID { // its name may be another one's by now
		return err
	}
	return o.stayAway(ctx, run)
}

func (o *Operations) cancelReplacing(ctx context.Context, run *workflow.Run) error {
	if err := run.CancelChildren(ctx); err != nil {
		return err
	}
	return o.stopReplacing(ctx, run)
}
