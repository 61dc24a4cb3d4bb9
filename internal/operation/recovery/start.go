package recovery

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/resourceplan"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// needsRebuild reports whether no control plane can be reused: none answers, or only those of an unfinished rebuild do.
func (rc *recoverer) needsRebuild(ctx context.Context, c fleet.Cluster) (bool, error) {
	planes, err := rc.runner.Etcd.PossibleMembers(ctx, c)
	if err != nil {
		return false, err
	}
	isRebuilding, err := rc.Store.IsRebuilding(ctx, c)
	if err != nil {
		return false, err
	}
	searching, stop := context.WithCancel(ctx)
	defer stop()
	var queries panics.WaitGroup
	for _, s := range planes {
		queries.Go(func() {
			service, err := rc.runner.Etcd.Service(searching, &c, s)
			if err == nil && (!isRebuilding || etcd.HasData(service) || service.HasData) {
				stop()
			}
		})
	}
	queries.Wait()
	return searching.Err() == nil, ctx.Err()
}

// plan returns the plan of a rebuild, or nil if a control plane has survived.
func (rc *recoverer) plan(ctx context.Context, req request) (*plan, error) {
	switch needed, err := rc.needsRebuild(ctx, req.Cluster); {
	case err != nil:
		return nil, err
	case needed:
		return rc.planRebuild(ctx, req)
	}
	if o := req.Options; o.With+o.Type+o.Location+o.Endpoint != "" || o.DeleteLost {
		return nil, fleet.Errorf(fleet.Invalid, "a control plane of cluster %s answers, so no server is replaced", req.Cluster.Name).
			WithHint("omit --with, --type, --location, --endpoint and --delete-lost. Replace lost servers after the recovery")
	}
	return nil, nil
}

func (rc *recoverer) precheck(ctx context.Context, req request) error {
	p, err := rc.plan(ctx, req)
	switch {
	case err != nil:
		return err
	case p == nil:
		return rc.checkSurvivors(ctx, req)
	case req.Actor == "": // a dry run
		return nil
	}
	return p.checkConsent(req)
}

// checkSurvivors checks a recovery that keeps the control planes.
func (rc *recoverer) checkSurvivors(ctx context.Context, req request) error {
	if err := rc.etcd.Precheck(ctx, req); err != nil {
		last, lookupErr := rc.latestRecovery(ctx, req.Cluster.ID)
		isUnfinished := last.State.IsFinal() && last.State != fleet.Succeeded && operation.HasReachedStep(last, cluster.WaitForAPIStep)
		if lookupErr != nil || !isUnfinished || fleet.KindOf(err) != fleet.Refused {
			return err
		}
		return fleet.Errorf(fleet.Refused, "%w", err).WithCause(fleet.CauseOf(err)).
			WithHint("the last recovery has restored etcd. To finish it: %s. Otherwise %s",
				fleet.Command("operation retry", last.ID), fleet.AdviceOf(err))
	}
	if rc.askEndpoint(ctx, req.Cluster, (*kube.Cluster).CheckReady) != nil {
		return nil
	}
	status, err := rc.runner.Etcd.Status(ctx, req.Cluster.ID)
	if _, hasLeader := status.Leader(); err != nil || hasLeader { // it is rolled back
		return err
	}
	return endpointServesError(req.Cluster)
}

// askEndpoint queries the endpoint itself. It issues the credentials, because no node may be left to ask for them.
func (rc *recoverer) askEndpoint(ctx context.Context, c fleet.Cluster, ask func(*kube.Cluster, context.Context) error) error {
	config, err := machineconfig.AdminKubeconfig(&c, time.Hour)
	if err != nil {
		return err
	}
	k, err := kube.Open(config, rc.runner.ClientDialer(), rc.runner.Prober.Timeout(probe.Series))
	if err != nil {
		return err
	}
	defer k.Close()
	return rc.runner.Prober.Query(ctx, func(ctx context.Context) error { return ask(k, ctx) })
}

// checkEndpointIsSilent refuses while any API server with the cluster's certificates answers at its endpoint.
func (rc *recoverer) checkEndpointIsSilent(ctx context.Context, c fleet.Cluster) error {
	getVersion := func(k *kube.Cluster, ctx context.Context) error {
		_, err := k.Version(ctx)
		return err
	}
	if c.Endpoint == fleet.PendingEndpoint || rc.askEndpoint(ctx, c, getVersion) != nil {
		return ctx.Err()
	}
	return endpointServesError(c)
}

func endpointServesError(c fleet.Cluster) error {
	return fleet.Errorf(fleet.Refused, "cluster %s still runs at %s: a second etcd would split it", c.Name, c.Endpoint).
		WithCause(fleet.Cause{Code: fleet.CodeIsNode, Address: c.Endpoint}).
		WithHint("if the manager lacks its control planes, adopt them: %s. If it cannot reach them, find out why: %s",
			fleet.AdoptAdvice(c.Name), fleet.Command("cluster health", c.Name))
}

func (rc *recoverer) question(ctx context.Context, req request) (fleet.Question, error) {
	p, err := rc.plan(ctx, req)
	if err != nil {
		return fleet.Question{}, err
	}
	if p == nil {
		q, err := rc.etcd.Question(ctx, req)
		q.Text += req.Warn(rc.describeLocalClaims(ctx, req))
		return q, err
	}
	described := p.describe(rc.Now())
	req.SetResources(described)
	req.NameLosses(p.terms())
	title := "Recover cluster " + req.Cluster.Name + " on new control planes?"
	text := title + operation.JoinSentences(resourceplan.Sentences(described))
	return fleet.Question{Title: title, Text: text, Answers: []string{req.Cluster.Name}}, nil
}

// describeLocalClaims names the volumes that a roll-back may wipe. Without a quorum, Kubernetes cannot tell.
func (rc *recoverer) describeLocalClaims(ctx context.Context, req request) string {
	planes, err := rc.Store.ControlPlanes(ctx, req.Cluster, fleet.NodeStates...)
	if err != nil || !req.Options.RollBack {
		return ""
	}
	var claims []string
	err = operation.QueryKubernetes(ctx, rc.runner, req.Cluster.ID, func(ctx context.Context, k *kube.Cluster) (err error) {
		claims, err = k.LocalClaims(ctx, hostnames(planes))
		return err
	})
	if err != nil || len(claims) == 0 {
		return ""
	}
	return "These claims have their data on the control planes, and lose it unless it is on a dedicated volume: " +
		fleet.JoinTruncated(claims, maxNames) + "."
}

// saveWork plans again, because hours may have passed since the confirmation.
func (rc *recoverer) saveWork(ctx context.Context, run *workflow.Run, req request) error {
	if _, isSaved, err := workKey.Lookup(run); isSaved || err != nil {
		return err
	}
	p, err := rc.plan(ctx, req)
	if err != nil {
		return err
	}
	confirmed, err := operation.ConfirmedLosses(run)
	if err != nil {
		return err
	}
	var w work
	if w.Down, w.FailedAddons, err = rc.findBroken(ctx, req); err != nil {
		return err
	}
	if p == nil {
		if slices.Contains(confirmed, rebuildTerm) {
			return fleet.Errorf(fleet.Refused, "nothing was changed: a control plane of %s answers again", req.Cluster.Name).
				WithHint("see whether the cluster recovers: %s", fleet.Command("cluster health", req.Cluster.Name))
		}
		return keepWork(ctx, run, w)
	}

	if err := p.checkConsent(req); err != nil {
		return err
	}
	if err := checkConfirmed(p.terms(), confirmed); err != nil {
		return err
	}
	w.Rebuild = &p.rebuild
	// The servers of an earlier recovery may have stopped while they waited for etcd.
	if err := resumeInstalls(ctx, run); err != nil {
		return err
	}
	return keepWork(ctx, run, w)
}

func keepWork(ctx context.Context, run *workflow.Run, w work) error {
	if err := workKey.Set(ctx, run, w); err != nil {
		return err
	}
	return workflow.Wait("the next steps", time.Millisecond) // they are listed anew after a pause
}

func checkConfirmed(terms, confirmed []string) error {
	more := lists.Filter(terms, func(term string) bool { return !slices.Contains(confirmed, term) })
	if len(more) == 0 {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "nothing was changed: the confirmed plan did not include %s", strings.Join(more, ", ")).
		WithHint("repeat the command to review the new plan")
}

// findBroken returns the nodes that are down and the add-ons that have failed, before the recovery changes anything.
func (rc *recoverer) findBroken(ctx context.Context, req request) (nodes, addons []string, err error) {
	c := req.Cluster
	filter := store.ServerFilter{ClusterID: c.ID, States: fleet.NodeStates, IncludeMissing: true, WithoutFacts: true}
	servers, err := rc.Store.Servers(ctx, filter)
	if err != nil {
		return nil, nil, err
	}
	isDown := make([]bool, len(servers))
	operation.ForEachParallel(len(servers), func(i int) {
		s := servers[i]
		if s.Assignment.Role == fleet.ControlPlane {
			isDown[i] = s.IsLost() || slices.Contains(req.Options.LostServers(), s.Name)
			return
		}
		_, err := rc.runner.BootID(ctx, s)
		isDown[i] = err != nil && !talos.LacksCertificate(err) || err == nil && s.State == fleet.Unhealthy
	})
	for i, s := range servers {
		if isDown[i] {
			nodes = append(nodes, s.Hostname())
		}
	}

	all, err := rc.Store.Addons(ctx, c.ID)
	for _, a := range all {
		if a.State == fleet.AddonFailed && !a.AppliedAt.IsZero() {
			addons = append(addons, a.Name)
		}
	}
	return nodes, addons, cmp.Or(err, ctx.Err())
}

func hostnames(servers []fleet.Server) []string {
	return lists.Map(servers, func(s fleet.Server) string { return s.Hostname() })
}
