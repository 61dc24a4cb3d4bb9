package cluster

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// memberSurvey is the state of a cluster's control planes before an etcd recovery.
type memberSurvey struct {
	etcd.Status
	reachable   []etcdReport      // the control planes whose Talos answers
	unreachable map[string]string // reason by name; includes members that have no server record
}

func (survey memberSurvey) reachableWithData() (all []etcdReport) {
	return slices.DeleteFunc(slices.Clone(survey.reachable), func(report etcdReport) bool { return !etcd.HasData(report.etcd) })
}

// checkRecover refuses while etcd has a quorum or may regain it, and while an unreachable control plane is not declared lost.
func (o *Operations) checkRecover(ctx context.Context, req recoverRequest) error {
	_, err := o.surveyAndCheck(ctx, req, "")
	return err
}

// surveyAndCheck is like checkRecover for a caller that may have saved a snapshot already, and also returns the survey.
func (o *Operations) surveyAndCheck(ctx context.Context, req recoverRequest, savedSnapshotID string) (memberSurvey, error) {
	survey, err := o.surveyMembers(ctx, req.Cluster)
	if err != nil {
		return survey, err
	}
	requested, err := o.RequestedSnapshot(ctx, req)
	if err != nil {
		return survey, err
	}
	options := req.Options
	if err := survey.checkQuorumLost(); err != nil && (requested.ID == "" || !options.RollBack) {
		if requested.ID != "" {
			options.RollBack = true
			err = err.WithHint("check its state: %s. To restore the snapshot anyway and lose the current etcd data: %s",
				fleet.Command("etcd status", survey.Cluster.Name), fleet.Command(verb.Recover.Command(), survey.Cluster.Name, verb.Recover.FormatArgs(options)...))
		}
		return survey, err
	}
	if err := survey.checkDeclaredLost(req); err != nil {
		return survey, err
	}
	if len(survey.reachable) == 0 {
		return survey, fleet.Errorf(fleet.Refused, "cluster %s has no reachable control plane to start etcd on", req.Cluster.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNoControlPlane}).
			WithHint("check its control planes and bring one back: %s. If none can come back: %s",
				fleet.Command("cluster health", req.Cluster.Name), fleet.Command(verb.Recover.Command(), req.Cluster.Name, "--identity", "FILE"))
	}
	if savedSnapshotID == "" && requested.ID == "" && len(survey.reachableWithData()) == 0 {
		return survey, o.noDataError(ctx, req)
	}
	return survey, o.checkNoOtherOperation(ctx, survey)
}

// noDataError returns the refusal to recover without data. Its hint names a stored snapshot, if there is one.
func (o *Operations) noDataError(ctx context.Context, req recoverRequest) error {
	refused := fleet.Errorf(fleet.Refused, "no reachable control plane of cluster %s has etcd data", req.Cluster.Name).WithCause(fleet.Cause{Code: fleet.CodeEtcd})
	stored, err := o.Store.EtcdSnapshots(ctx, req.Cluster.ID)
	if err != nil {
		return err
	}
	if len(stored) == 0 {
		return refused.WithHint("bring back one that has the data: %s", fleet.Command("cluster health", req.Cluster.Name))
	}
	options := req.Options
	options.Snapshot = stored[0].ID
	return refused.WithHint("the manager has a snapshot from %s: %s", stored[0].MadeAt.Format(time.DateTime), fleet.Command(verb.Recover.Command(), req.Cluster.Name, verb.Recover.FormatArgs(options)...))
}

// RequestedSnapshot returns the snapshot that the request names, or the zero value if it names none.
func (o *Operations) RequestedSnapshot(ctx context.Context, req recoverRequest) (s fleet.EtcdSnapshot, err error) {
	id := req.Options.Snapshot
	if id == "" {
		return s, nil
	}
	if s, err = o.Store.EtcdSnapshot(ctx, id); err == nil && s.ClusterID != req.Cluster.ID {
		err = fleet.Errorf(fleet.Refused, "snapshot %s does not belong to cluster %s", id, req.Cluster.Name)
	}
	return s, err
}

// surveyMembers queries all control planes of a cluster and any other etcd members.
func (o *Operations) surveyMembers(ctx context.Context, cluster fleet.Cluster) (survey memberSurvey, err error) {
	planes, err := o.Etcd.PossibleMembers(ctx, cluster)
	if err != nil {
		return survey, err
	}
	var reports []etcdReport
	var wg panics.WaitGroup // in parallel: a server that is off takes seconds to time out
	wg.Go(func() { reports = o.queryEtcdServices(ctx, &cluster, planes) })
	survey.Status, err = o.Etcd.Status(ctx, cluster.ID)
	wg.Wait()
	if err != nil {
		return survey, err
	}
	survey.unreachable = map[string]string{}
	for _, report := range reports {
		member := slices.ContainsFunc(survey.Members, func(m etcd.Member) bool { return m.Hostname == report.server.Hostname() })
		switch {
		case report.err == nil:
			survey.reachable = append(survey.reachable, report)
		case report.server.IsNode() || member: // other servers' installs are too early to have data
			survey.unreachable[report.server.Name] = talos.ErrorText(report.err)
		}
	}

	for _, m := range survey.Members {
		known := slices.ContainsFunc(survey.Servers, func(s fleet.Server) bool { return s.Hostname() == m.Hostname })
		if !known && !m.Replaced {
			survey.unreachable[m.Name()] = "it is not a known server of this cluster"
		}
	}
	return survey, ctx.Err()
}

// checkQuorumLost returns an error if etcd has a quorum, or enough running members for one.
func (survey memberSurvey) checkQuorumLost() *fleet.Error {
	name := survey.Cluster.Name
	running, voters := survey.Health.Running, survey.Health.Voters
	if voters == 0 { // no member list was ever seen
		voters = len(survey.reachable) + len(survey.unreachable)
		for _, report := range survey.reachable {
			if report.etcd.State == "Running" {
				running++
			}
		}
	}
	needed := voters/2 + 1

	refused := func(text string, args ...any) *fleet.Error {
		return fleet.Errorf(fleet.Refused, "etcd of cluster %s %s", name, fmt.Sprintf(text, args...)).WithCause(fleet.Cause{Code: fleet.CodeEtcd})
	}
	_, hasLeader := survey.Leader()
	switch {
	case hasLeader || survey.Problem == "" || survey.Alarmed:
		return refused("has quorum: there is nothing to recover").WithHint("check its state: %s", fleet.Command("etcd status", name))
	case running >= needed:
		return refused("has no leader, but %d of %d members are running and %d are needed: they elect one once they can reach each other", running, voters, needed).
			WithHint("check the network between the control planes, then check etcd in a minute: %s", fleet.Command("etcd status", name))
	}
	return nil
}

// recheckBeforeWipe refuses to delete more data once etcd has regained its quorum. Fetching a snapshot can take long, so before
// the first deletion it also refuses if a server declared lost is back, since that may have the newest data. If none is back, it
// records them as lost.
func (o *Operations) recheckBeforeWipe(ctx context.Context, run *workflow.Run, wipeStarted bool) error {
	req, err := operation.TypedRequestOf[verb.RecoverOptions](ctx, o.Runner, run)
	if err != nil {
		return err
	}
	survey, err := o.surveyMembers(ctx, req.Cluster)
	if err != nil {
		return err
	}
	options := req.Options
	if quorumErr := survey.checkQuorumLost(); quorumErr != nil && !options.RollBack {
		return quorumErr
	}

	lost := options.LostServers()
	isReachable := func(name string) bool {
		return slices.ContainsFunc(survey.reachable, func(report etcdReport) bool { return report.server.Name == name })
	}
	i := slices.IndexFunc(lost, isReachable)
	if wipeStarted {
		return nil
	}
	if i < 0 {
		return o.markLost(ctx, run, survey, lost)
	}
	name := lost[i]
	options.Lost = survey.joinRefs(slices.DeleteFunc(lost, isReachable))
	return fleet.Errorf(fleet.Refused, "%s was declared lost but is reachable again: its etcd data may be the newest", name).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd, Servers: []string{name}}).
		WithHint("nothing has been deleted. If etcd does not recover on its own, start over: %s", fleet.Command(verb.Recover.Command(), req.Cluster.Name, verb.Recover.FormatArgs(options)...))
}

// checkDeclaredLost returns an error if an unreachable control plane is not declared lost, or a declared one answers.
func (survey memberSurvey) checkDeclaredLost(req recoverRequest) error {
	options := req.Options
	declared := options.LostServers()
	for _, name := range declared {
		if _, unreachable := survey.unreachable[name]; !unreachable {
			return fleet.Errorf(fleet.Invalid, "%s is not a lost control plane of cluster %s: it is reachable, or the name is unknown", name, req.Cluster.Name).
				WithCause(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("see which ones are reachable: %s", fleet.Command("cluster health", req.Cluster.Name))
		}
	}

	var undeclared []string
	for name := range survey.unreachable {
		givenUp := slices.ContainsFunc(survey.Servers, func(s fleet.Server) bool { return s.Name == name && s.IsLost() })
		if !slices.Contains(declared, name) && !givenUp {
			undeclared = append(undeclared, name)
		}
	}
	if len(undeclared) == 0 {
		return nil
	}
	slices.SortFunc(undeclared, fleet.CompareNames)
	options.Lost = survey.joinRefs(slices.SortedFunc(slices.Values(append(declared, undeclared...)), fleet.CompareNames))
	v := verb.ByKind(req.Kind)
	return fleet.Errorf(fleet.Refused, "%s may still have etcd data of cluster %s, but is unreachable (%s)", undeclared[0], req.Cluster.Name, survey.unreachable[undeclared[0]]).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd, Servers: undeclared}).
		WithHint("bring it back first: %s. As a last resort: %s", survey.powerOnHint(undeclared[0]), fleet.Command(v.Command(), req.Cluster.Name, v.FormatArgs(options)...))
}

func (survey memberSurvey) powerOnHint(name string) fleet.Advice {
	rented := slices.ContainsFunc(survey.Servers, func(s fleet.Server) bool { return s.Name == name && s.Provider != fleet.Manual })
	if !rented {
		return fleet.Advicef("power it on")
	}
	return fleet.Advicef("%s", fleet.Command("server power", survey.joinRefs([]string{name}), "on"))
}

// joinRefs returns the control planes of these names as a list for a command.
func (survey memberSurvey) joinRefs(names []string) string {
	refs := slices.Clone(names)
	for _, s := range survey.Servers {
		if i := slices.Index(names, s.Name); i >= 0 {
			refs[i] = s.Ref()
		}
	}
	return strings.Join(refs, ",")
}

// checkNoOtherOperation refuses while another operation is active on the cluster or one of its control planes. It may be waiting
// for the quorum and would resume in the middle of the recovery. An update of the firewall needs no quorum, and starts by itself.
func (o *Operations) checkNoOtherOperation(ctx context.Context, survey memberSurvey) error {
	all, err := o.Store.Operations(ctx, store.OperationFilter{Active: true, ClusterID: survey.Cluster.ID})
	if err != nil {
		return err
	}
	for _, op := range all {
		plane := slices.ContainsFunc(survey.Servers, func(s fleet.Server) bool { return s.ID == op.ServerID })
		if op.Kind == verb.Recover.Kind || op.Kind == verb.Firewall.Kind || op.ServerID != "" && !plane {
			continue
		}
		hint := fleet.Advicef("cancel it, so that it does not continue during the recovery: %s", fleet.Command("operation cancel", op.ID))
		isJoining := op.Kind == verb.Install.Kind && op.Step == operation.WaitForKubernetesStep
		if isJoining && survey.checkQuorumLost() != nil { // etcd runs, so the install can end. A cancel would leave no node
			hint = fleet.Advicef("if its node cannot become Ready without the snapshot, skip the wait: %s",
				fleet.Command("operation skip", op.ID, "--step", strconv.Quote(op.Step)))
		}
		return fleet.Errorf(fleet.Refused, "another operation is running on cluster %s: %s", survey.Cluster.Name, verb.ByKind(op.Kind).Noun).
			WithCause(fleet.Cause{Code: fleet.CodeEtcd}).WithHint("%s", hint)
	}
	return nil
}
