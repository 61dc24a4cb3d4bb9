package recovery

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/teardown"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
)

// A suspect is a server that a rebuild may give up: a control plane, or a worker that does not answer.
type suspect struct {
	fleet.Server
	role      fleet.Role
	power     fleet.Power // as its provider confirms it; a deleted server is off
	isDeleted bool
	login     fleet.ProbeResult // whether it runs Talos with the cluster's certificates
	isOrdered bool              // its order is unfinished
	own       teardown.Ownership
}

// A fate is what a rebuild does with a suspect.
type fate int

const (
	untouched fate = iota
	lost
	reinstalled
	successor // of an earlier, unfinished rebuild
)

// decideFate refuses a server that may still run the old etcd, or write to a volume. Only the provider's word counts, or
// the user's where the provider has none.
func decideFate(req request, s suspect) (fate, error) {
	isNamed := func(names []string) bool { return slices.Contains(names, s.Name) || slices.Contains(names, s.Ref()) }
	isDeclared, isWanted := isNamed(req.Options.LostServers()), isNamed(req.Options.NewServers())
	isAssigned, isPlane := s.Assignment.Assigned(), s.role == fleet.ControlPlane
	mayHaveData := s.IsNode() || s.State == fleet.Broken && s.WasNode() && !s.IsLost()
	isJoining := isAssigned && (s.isOrdered || s.State == fleet.Installing || s.State == fleet.Broken)
	gone := lost
	if isWanted && isPlane {
		gone = reinstalled
	}

	switch {
	case s.isDeleted:
		return lost, nil
	case !isPlane && !isDeclared:
		return untouched, nil
	case isPlane && isJoining && !mayHaveData:
		return successor, nil
	case s.login == fleet.ProbeYes:
		return untouched, fleet.Errorf(fleet.Refused, "%s still runs as a node of cluster %s", s.Name, req.Cluster.Name).
			WithCause(fleet.Cause{Code: fleet.CodeIsNode, Servers: []string{s.Name}}).
			WithHint("see whether the cluster can do without a restore: %s. If the manager lacks its nodes, adopt them: %s",
				fleet.Command("cluster health", req.Cluster.Name), fleet.AdoptAdvice(req.Cluster.Name))
	case s.power == fleet.PowerOff, s.login == fleet.ProbeNo && isWanted:
		return gone, nil
	case s.login == fleet.ProbeNo && !s.IsNode():
		return untouched, nil
	case s.power == fleet.PowerOn:
		return untouched, fleet.Errorf(fleet.Refused, "%s does not answer, but is powered on, so it may still run as a node", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Servers: []string{s.Name}}).
			WithHint("check whether a firewall blocks the manager. If the server is lost, power it off: %s",
				fleet.Command("server power", s.Ref(), "off", "--lose-quorum"))
	case isDeclared || s.IsLost():
		return gone, nil
	}
	declare := func(o *verb.RecoverOptions) { o.Lost = strings.Join(append(o.LostServers(), s.Ref()), ",") }
	return untouched, fleet.Errorf(fleet.Refused, "%s does not answer, and no provider can confirm that it is off", s.Name).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd, Servers: []string{s.Name}}).
		WithHint("make sure that it never boots from its disks again, then: %s", recoverCommand(req, declare))
}

// findSuspects returns the cluster's servers, and unassigned ones that may have been its control planes. A new manager
// knows those only by their names.
func (rc *recoverer) findSuspects(ctx context.Context, c fleet.Cluster, snapshot fleet.EtcdSnapshot) ([]suspect, error) {
	ctx = rights.Unscoped(ctx)
	servers, err := rc.Store.Servers(ctx, store.ServerFilter{IncludeMissing: true})
	if err != nil {
		return nil, err
	}
	var all []suspect
	for _, s := range servers {
		wasPlane := fleet.NumberedPrefix(s.Name) == fleet.ControlPlanePrefix(c.Name) || slices.Contains(snapshot.Members, s.Name) ||
			s.Lost.ClusterID == c.ID && s.Lost.Role == fleet.ControlPlane
		switch a := s.Assignment; {
		case a.ClusterID == c.ID && !a.Draft:
			all = append(all, suspect{Server: s, role: a.Role})
		case !a.Assigned() && wasPlane && s.MissingAt.IsZero():
			all = append(all, suspect{Server: s, role: fleet.ControlPlane})
		}
	}
	slices.SortFunc(all, func(a, b suspect) int { return cmp.Or(cmp.Compare(a.role, b.role), fleet.CompareNames(a.Name, b.Name)) })

	errs := make([]error, len(all))
	operation.ForEachParallel(len(all), func(i int) { errs[i] = rc.observe(ctx, c, &all[i]) })
	return all, cmp.Or(errs...)
}

func (rc *recoverer) observe(ctx context.Context, c fleet.Cluster, s *suspect) (err error) {
	if s.role == fleet.Worker && s.IsNode() { // this saves the provider's rate limit
		if _, err := rc.runner.BootID(ctx, s.Server); err == nil || talos.LacksCertificate(err) {
			s.login = fleet.ProbeYes
			return nil
		}
	}
	s.power, err = operation.PowerOf(ctx, rc.runner, s.Server)
	if fleet.KindOf(err) == fleet.NotFound { // a cancelled dedicated server may run for some more days
		s.power, err = fleet.PowerUnknown, nil
	}
	if err == nil {
		s.own, err = rc.OwnershipOf(ctx, s.Server)
	}
	if err != nil {
		return fleet.Errorf(fleet.Unavailable, "cannot tell whether %s is off: %w", s.Name, err).WithHint("try again when its provider responds")
	}
	s.isOrdered = s.own.Order.State.IsUnfinished()
	if s.power == fleet.PowerOff {
		s.isDeleted = rc.runner.IsDeletedAtProvider(ctx, s.Server)
		return nil
	}
	s.login = rc.tryLogin(ctx, c, s.Server)
	return nil
}

// tryLogin probes whether a server runs Talos with the cluster's certificates.
func (rc *recoverer) tryLogin(ctx context.Context, c fleet.Cluster, s fleet.Server) fleet.ProbeResult {
	if runs := operation.RunsConfiguredTalos(ctx, rc.runner, s); runs != fleet.ProbeYes {
		return runs
	}
	_, err := rc.runner.IdentifyNode(ctx, &c, s)
	return operation.ResultOfLogin(err)
}

// checkNamesKnown refuses a name in --lost that is none of the suspects.
func checkNamesKnown(req request, all []suspect) error {
	known := slices.Concat(lists.Map(all, func(s suspect) string { return s.Name }), lists.Map(all, func(s suspect) string { return s.Ref() }))
	for _, name := range req.Options.LostServers() {
		if !slices.Contains(known, name) {
			return fleet.Errorf(fleet.Invalid, "cluster %s has no server %q", req.Cluster.Name, name).
				WithHint("list them: %s", fleet.Command("server list", "", "--cluster", req.Cluster.Name))
		}
	}
	return nil
}
