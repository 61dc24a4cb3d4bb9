package node

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

type replaceRequest = operation.TypedRequest[verb.ReplaceOptions]

// A replacement puts a new server in the place of a node. If both can run at once, the new one joins first, so that etcd always
// has all its votes and pods have somewhere to go. A control plane that joins under another one's name evicts that member from
// etcd, alive or not. So a successor that keeps the old name or address joins only after the old node has left. The same goes
// for a lost node, which etcd would wait for in every vote.
func (o *Operations) replaceDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.Replace, Precheck: operation.TypedCheck(o.checkReplace),
		Confirmation: operation.TypedPreview(o.replaceQuestion), RetryPoint: o.replaceRetryPoint,
		OnFail: o.cleanUpReplace, OnCancel: o.cancelReplace,
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.ReplaceOptions
			err := run.Input(&options)
			inspect := []workflow.Step{{Name: inspectBothStep, Do: operation.TypedStep(o.Runner, o.planReplacement)}}
			move := []workflow.Step{o.moveEndpointStep()}
			switch {
			case options.Lost:
				return slices.Concat(inspect, o.removeAndUnassignSteps(), move, o.newServerJoinSteps()), err
			case options.RemovesOldFirst():
				return slices.Concat(inspect, o.prepareSuccessorSteps(), move, o.oldServerLeaveSteps(options), o.newServerJoinSteps()), err
			}
			return slices.Concat(inspect, o.newServerJoinSteps(), move, o.oldServerLeaveSteps(options)), err
		},
	}
}

const inspectBothStep = "look at both servers"

func (o *Operations) oldServerLeaveSteps(options verb.ReplaceOptions) []workflow.Step {
	return slices.Concat(o.beforeWipeSteps(options.MovesPods()), o.wipeSteps(), o.removeAndUnassignSteps())
}

// replaceRequestOf returns the old and the new server that req names, and whether the name and address are kept.
func replaceRequestOf(req replaceRequest) manage.ReplaceRequest {
	options := req.Options
	return manage.ReplaceRequest{Old: req.Server.ID, New: options.With, KeepName: options.KeepName, KeepAddress: options.KeepAddress}
}

// checkReplace refuses a new server that cannot take over, and an old one that cannot leave as requested.
func (o *Operations) checkReplace(ctx context.Context, req replaceRequest) error {
	if err := checkIsKubernetesNode(ctx, req.Request); err != nil {
		return err
	}
	replacement, successor, err := o.planSuccessor(ctx, req)
	if err != nil {
		return err
	}
	if err := o.checkSuccessorInstallable(ctx, successor); err != nil {
		return err
	}
	if err := o.checkSuccessorExtensions(ctx, req.Cluster, successor, replacement.Extensions); err != nil {
		return err
	}
	if err := o.checkOldServer(ctx, req); err != nil {
		return err
	}
	if req.Options.RemovesOldFirst() {
		return o.checkCanLeaveEtcd(ctx, req.Request)
	}
	return o.checkEtcdCanGrow(ctx, req.Request)
}

// planSuccessor returns what the new server would inherit, and its record with that assignment. Nothing is stored.
func (o *Operations) planSuccessor(ctx context.Context, req replaceRequest) (manage.Replacement, fleet.Server, error) {
	want := replaceRequestOf(req)
	if want.New == "" {
		return manage.Replacement{}, fleet.Server{}, fleet.Errorf(fleet.Invalid, "no replacement server specified for %s", req.Server.Name).
			WithHint("specify one: %s. To list unassigned servers: %s", commandWithFlag(req.Request, "--with="+fleet.NamePlaceholder), fleet.Command("server list", "", "--unassigned"))
	}
	replacement, err := manage.PlanReplacement(ctx, o.layers, want)
	if err != nil {
		return replacement, fleet.Server{}, err
	}
	s, err := o.Store.Server(ctx, want.New)
	s.Assignment = replacement.Assignment
	return replacement, s, err
}

// checkSuccessorInstallable runs the record checks of an install on the new server.
func (o *Operations) checkSuccessorInstallable(ctx context.Context, s fleet.Server) error {
	busy, err := o.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID, Active: true, Limit: 1})
	if err != nil {
		return err
	}
	if len(busy) > 0 {
		return fleet.Errorf(fleet.Conflict, "another operation is running on server %s", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeBusy}).WithHint("wait for it, or cancel it: %s", fleet.Command("operation cancel", busy[0].ID))
	}
	all := o.Definitions()
	if i := slices.IndexFunc(all, func(def operation.Definition) bool { return def.Kind == verb.Install.Kind }); i >= 0 {
		return all[i].Precheck(ctx, operation.Request{Kind: verb.Install.Kind, Server: s})
	}
	return nil
}

// checkSuccessorExtensions refuses own extensions that the new server could not run. Its install checks them again with fresh
// facts, before the old server is wiped.
func (o *Operations) checkSuccessorExtensions(ctx context.Context, c fleet.Cluster, s fleet.Server, inherited []fleet.Extension) error {
	uses, err := o.Store.ExtensionUses(ctx)
	if err != nil {
		return err
	}
	for _, e := range inherited {
		uses = append(uses, fleet.ExtensionUse{Scope: fleet.ScopeServer, OwnerID: s.ID, Extension: e})
	}
	err = o.CheckExtensions(ctx, s, nil, c.NextTalos(), fleet.ExtensionsOf(s, uses))
	if code := fleet.CauseOf(err).Code; code != fleet.CodeImage && code != fleet.CodeBusy { // other problems may be due to patches that it has yet to inherit
		return nil
	}
	return err
}

// checkOldServer refuses an old server that is declared lost but answers, or that should leave gracefully but does not answer.
func (o *Operations) checkOldServer(ctx context.Context, req replaceRequest) error {
	s, options := req.Server, req.Options
	graceful := options
	graceful.Lost = false
	gracefulHint := fleet.Advicef("replace it gracefully: %s", fleet.Command(verb.Replace.Command(), s.Ref(), verb.Replace.FormatArgs(graceful)...))
	lostHint := fleet.Advicef("If the server is permanently lost: %s", commandWithFlag(req.Request, "--lost"))
	if err := o.checkLostFlag(ctx, s, options.Lost, gracefulHint, lostHint); err != nil {
		if !options.Lost && o.IsAlreadyWiped(ctx, req.Request) { // it has no vote and cannot accept a new endpoint, so it must go first
			return fleet.Errorf(fleet.Refused, "server %s is already wiped and has no machine config", s.Name).
				WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}).WithHint("replace it as a lost server: %s", commandWithFlag(req.Request, "--lost"))
		}
		return err
	}
	if options.Lost && (options.KeepName || options.KeepAddress) {
		return o.checkNotPoweredOn(ctx, s)
	}
	return nil
}

// checkNotPoweredOn refuses to reuse the name or address of a lost server that is on, because two nodes would have it.
func (o *Operations) checkNotPoweredOn(ctx context.Context, s fleet.Server) error {
	power, err := operation.QueryPower(ctx, o.Runner, s)
	if err != nil || power != fleet.PowerOn {
		return err
	}
	return fleet.Errorf(fleet.Refused, "server %s is powered on: if it comes back, two nodes share a name or address", s.Name).
		WithCause(fleet.Cause{Code: fleet.CodeIsNode}).WithHint("power it off first: %s", fleet.Command("server power", s.Ref(), "off"))
}

// checkEtcdCanGrow refuses to add a control plane while another one is unhealthy, because one more member needs one more vote.
func (o *Operations) checkEtcdCanGrow(ctx context.Context, req operation.Request) error {
	if !operation.HasVote(req) {
		return nil
	}
	v, err := o.VotesWithout(ctx, req)
	if err != nil || v.Problem == "" && v.OthersRunning >= v.OtherVoters() {
		return err
	}
	return fleet.Errorf(fleet.Refused, "etcd of cluster %s is not healthy: %s", req.Cluster.Name, v).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("bring back the other control planes first: %s", fleet.Command("etcd status", req.Cluster.Name))
}

// replaceRetryPoint resumes where the replacement stopped: at the new server's install, or at the old server as a leave would.
func (o *Operations) replaceRetryPoint(
	ctx context.Context, op fleet.Operation, s fleet.Server,
) (string, []workflow.Edit, error) {
	retryValues := []workflow.Edit{operation.RetryChildKey.To(true)}
	hasLeft := s.Assignment.ClusterID != op.ClusterID
	isLeaving := slices.ContainsFunc(o.oldServerLeaveSteps(verb.ReplaceOptions{}), func(st workflow.Step) bool { return st.Name == op.Step })
	if hasLeft || !isLeaving {
		return "", retryValues, nil
	}
	return o.leaveRetryPoint(ctx, op, s)
}

// cleanUpReplace uncordons the old node if it is still in the cluster.
func (o *Operations) cleanUpReplace(ctx context.Context, run *workflow.Run) error {
	s, _, err := o.ServerAndDriver(ctx, run)
	if err != nil || s.Assignment.ClusterID != run.Operation().ClusterID { // its name may belong to the successor by now
		return err
	}
	return o.releaseCordonUnlessWiping(ctx, run)
}

func (o *Operations) cancelReplace(ctx context.Context, run *workflow.Run) error {
	if err := run.CancelChildren(ctx); err != nil {
		return err
	}
	return o.cleanUpReplace(ctx, run)
}
