package reconcile

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
)

const (
	// newcomersEvery is how often a server is asked whether it runs as a node that nobody installed here.
	newcomersEvery = 10 * time.Minute
	// patience is how many servers in a row may be silent before whoever assigns more of them does not wait for theirs.
	patience = 3
)

// LookForNodes looks whether servers that are assigned and not installed run as nodes of their clusters already. Each is asked once
// in a while: of hundreds that wait for their install, a few at a time.
func (r *Reconciler) LookForNodes(ctx context.Context) error {
	clusters, err := r.Store.Clusters(ctx)
	if err != nil {
		return err
	}
	var due []fleet.Server
	for _, c := range clusters {
		servers, err := r.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, States: []fleet.State{fleet.Known}, WithoutFacts: true})
		if err != nil {
			return err
		}
		for _, s := range servers {
			if r.isDue(s.ID) {
				due = append(due, s)
			}
		}
	}

	problems := make([]error, len(due))
	turns := make(chan struct{}, knocks)
	var all sync.WaitGroup
	for i, s := range due {
		all.Go(func() {
			turns <- struct{}{}
			defer func() { <-turns }()
			_, problems[i] = r.Operations.DetectUnadoptedNode(ctx, s)
		})
	}
	all.Wait()
	return errors.Join(problems...)
}

// isDue says whether a server was not asked for a while, and notes that it is now.
func (r *Reconciler) isDue(serverID string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := r.Now()
	if at, asked := r.asked[serverID]; asked && now.Sub(at) < newcomersEvery && !at.After(now) {
		return false
	}
	if r.asked == nil {
		r.asked = map[string]time.Time{}
	}
	r.asked[serverID] = now
	return true
}

// Assigned looks at a server that was just assigned, and gives it as it is known then. Where several in a row were silent, the rest is left
// to the next round.
func (r *Reconciler) Assigned(ctx context.Context, s fleet.Server) fleet.Server {
	r.mu.Lock()
	tired := r.unheard >= patience && r.Now().Sub(r.unheardAt) < time.Minute
	delete(r.asked, s.ID)
	r.mu.Unlock()
	if tired || !r.isDue(s.ID) {
		return s
	}
	heard, err := r.Operations.DetectUnadoptedNode(ctx, s)
	if err != nil {
		r.Log.Warn("not known whether a server runs as a node already", "server", s.ID, "error", err)
		return s
	}
	r.mu.Lock()
	if r.unheard, r.unheardAt = r.unheard+1, r.Now(); heard {
		r.unheard = 0
	}
	r.mu.Unlock()
	if now, err := r.Store.Server(ctx, s.ID); err == nil {
		return now
	}
	return s
}

// first notes which nodes of a cluster are Ready of which none was before: they were taken over while Kubernetes did not answer, or came
// up after their installs had stopped.
func (r *Reconciler) first(ctx context.Context, c fleet.Cluster) error {
	servers, err := r.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, States: late, IncludeMissing: true})
	runs := make([]bool, len(servers))
	operation.ForEachParallel(len(servers), func(i int) {
		runs[i] = servers[i].State == fleet.Configured || r.Operations.RunsAsNode(ctx, servers[i])
	})
	if err != nil || !slices.Contains(runs, true) {
		return err
	}
	k, nodes, err := r.nodes(ctx, c)
	if err != nil {
		return err
	}
	defer k.Close()
	byName := map[string]kube.Node{}
	for _, node := range nodes {
		byName[node.Name] = node
	}
	return r.joined(ctx, c, byName)
}
