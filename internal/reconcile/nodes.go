package reconcile

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/blang/semver/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/store"
)

// LookAtNodes compares the nodes of every bootstrapped cluster with our servers: it notes who is Ready, puts on what the
// rules say and is missing, and approves the certificates that kubelets want.
func (r *Reconciler) LookAtNodes(ctx context.Context) error {
	clusters, err := r.Store.Clusters(ctx)
	if err != nil {
		return err
	}
	problems := make([]error, len(clusters))
	var wg sync.WaitGroup
	for i, c := range clusters {
		if c.BootstrappedAt.IsZero() {
			continue
		}
		wg.Go(func() { // one that does not answer is not to keep the others waiting
			if err := r.lookAt(ctx, c); err != nil {
				problems[i] = fleet.Errorf(fleet.KindOf(err), "cluster %s: %w", c.Name, err).WithHint("%s", fleet.AdviceOf(err))
			}
		})
	}
	wg.Wait()
	return errors.Join(problems...)
}

func (r *Reconciler) lookAt(ctx context.Context, c fleet.Cluster) error {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second+darkFor)
	defer cancel()
	servers, err := r.Store.Servers(ctx, store.ServerFilter{
		ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true,
		States: []fleet.State{fleet.Ready, fleet.Unhealthy},
	})
	if err != nil {
		return err
	}

	if len(servers) == 0 {
		return r.first(ctx, c)
	}
	looked := make(chan etcd.View, 1)
	go func() { looked <- r.etcd(ctx, c, servers) }()
	k, nodes, err := r.nodes(ctx, c)
	members := <-looked
	noted := errors.Join(r.health(ctx, c, members, err), r.clearLosses(context.WithoutCancel(ctx), c, servers, members))
	if err != nil {
		return errors.Join(err, noted, r.noAnswer(context.WithoutCancel(ctx), c, servers))
	}
	defer k.Close()
	byName := map[string]kube.Node{}
	for _, n := range nodes {
		byName[n.Name] = n
	}

	dark := r.dark(ctx, k, servers, byName)
	problems := []error{
		noted, r.joined(ctx, c, byName), r.uncordon(ctx, c, k, nodes), r.deleteLeft(ctx, c, k, nodes, servers),
		r.versions(ctx, c, servers, byName), r.Operations.ApproveServingRequests(ctx, k, c),
	}
	var lost []loss
	for _, s := range servers {
		n := byName[s.Hostname()]
		if why := notReady(s, n, dark[s.ID]); why != "" {
			lost = append(lost, loss{Server: s, why: why})
			continue
		}
		problems = append(problems, r.note(ctx, k, s, n))
	}

	return errors.Join(append(problems, r.lose(ctx, lost))...)
}

// notReady says why a server's node is not Ready, "" if it is. dark is why its Talos is silent that answered before.
func notReady(s fleet.Server, n kube.Node, dark error) string {
	switch {
	case dark != nil:
		return "its Talos does not answer any more: " + dark.Error()
	case n.Name == "":
		return "its node " + s.Hostname() + " is gone"
	case !n.Ready:
		return n.Reason
	}
	return ""
}

// nodes asks a cluster which nodes it has, and notes which Kubernetes it runs.
func (r *Reconciler) nodes(ctx context.Context, c fleet.Cluster) (*kube.Cluster, []kube.Node, error) {
	k, err := r.Operations.Kubernetes(ctx, c.ID)
	if err != nil {
		return nil, nil, err
	}
	version, err := k.Version(ctx)
	if err != nil {
		k.Close()
		return nil, nil, err
	}
	nodes, err := k.Nodes(ctx)
	if err != nil {
		k.Close()
		return nil, nil, err
	}
	return k, nodes, r.Operations.RecordKubernetesVersion(ctx, c.ID, version)
}

// versions notes what each node runs, and which Talos the cluster runs once all have the same.
func (r *Reconciler) versions(ctx context.Context, c fleet.Cluster, servers []fleet.Server, byName map[string]kube.Node) error {
	var problems []error
	all := map[string]bool{}
	for _, s := range servers {
		n := byName[s.Hostname()]
		if r.outdated(ctx, s, n) {
			all[s.TalosVersion] = true
			continue
		}
		if n.TalosVersion != "" && (n.TalosVersion != s.TalosVersion || n.Version != s.KubernetesVersion) {
			problems = append(problems, r.Store.SetVersions(ctx, s.ID, n.TalosVersion, n.Version))
		}
	}

	for _, n := range byName {
		if n.TalosVersion != "" { // nodes may run another system
			all[n.TalosVersion] = true
		}
	}
	if len(all) == 1 {
		for version := range all {
			problems = append(problems, r.Operations.RecordTalosVersion(ctx, c.ID, version))
		}
	}
	return errors.Join(problems...)
}

// outdated reports whether a Node names an older Talos than the record, and Talos does not confirm that. A snapshot of etcd brings back what
// kubelets said at its time.
func (r *Reconciler) outdated(ctx context.Context, s fleet.Server, n kube.Node) bool {
	named, err := semver.ParseTolerant(n.TalosVersion)
	recorded, unknown := semver.ParseTolerant(s.TalosVersion)
	if err != nil || unknown != nil || named.GTE(recorded) {
		return false
	}
	if !n.Ready {
		return true
	}
	b, err := r.Operations.BootInfo(ctx, s)
	return err != nil || b.Tag != n.TalosVersion
}

// maxSilent is how many rounds without an answer are taken for a restart of the API, or a fault on the way to it.
const maxSilent = 3

// noAnswer notes how the nodes are of a cluster whose Kubernetes API is silent. Those whose Talos is silent too are down at once. Of the others
// nobody knows, which is noted after some rounds.
func (r *Reconciler) noAnswer(ctx context.Context, c fleet.Cluster, servers []fleet.Server) error {
	dark := r.darkWithoutAPI(ctx, servers)
	var lost []loss
	for _, s := range servers {
		switch {
		case dark[s.ID] != nil:
			lost = append(lost, loss{Server: s, why: notReady(s, kube.Node{}, dark[s.ID])})
		case r.silentFor(c.ID, apiOf):
			lost = append(lost, loss{Server: s, why: "the Kubernetes API of " + c.Name + " does not answer"})
		}
	}
	return r.lose(ctx, lost)
}

// note brings the record of a server up to date whose node is Ready.
func (r *Reconciler) note(ctx context.Context, k *kube.Cluster, s fleet.Server, n kube.Node) error {
	if s.State != fleet.Ready && s.Power == fleet.PowerOff { // Robot's listings do not say that it is on again
		if err := r.powered(ctx, s, fleet.PowerOn); err != nil {
			return err
		}
	}
	return errors.Join(r.becomes(ctx, s, fleet.Ready, ""), r.label(ctx, k, s, n))
}

// becomes notes the state of a server, and since when and why.
func (r *Reconciler) becomes(ctx context.Context, s fleet.Server, state fleet.State, why string) error {
	changed, err := r.set(ctx, s, state, why)
	if !changed || err != nil {
		return err
	}
	return r.tellState(ctx, s, state, why)
}

// set is becomes without the event; it says whether there is to be one.
func (r *Reconciler) set(ctx context.Context, s fleet.Server, state fleet.State, why string) (changed bool, err error) {
	if s.State == state && s.StateReason == why {
		return false, nil
	}
	err = r.Store.SetStateWhy(ctx, s.ID, s.State, state, why)
	if fleet.KindOf(err) == fleet.Conflict {
		return false, nil // an operation was faster
	}
	if changed = err == nil && s.State != state; changed {
		r.checkUpSoon(s.Assignment.ClusterID)
	}
	return changed, err
}

func (r *Reconciler) tellState(ctx context.Context, s fleet.Server, state fleet.State, why string) error {
	text := s.Name + " is " + string(state)
	if why != "" {
		text += ": " + why
	}
	return r.Store.Audit(ctx, "talos-manager", "server."+string(state), "server", s.ID, text)
}
