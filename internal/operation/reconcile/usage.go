package reconcile

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/usage"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
)

// maxParallelSamples applies to each cluster, so that an unreachable one does not hold up the others.
const maxParallelSamples = 32

// sampleTimeout is longer than that of a health check, because the samples of an overloaded node matter most.
const sampleTimeout = probe.Limit(15 * time.Second)

// sampler records the usage of nodes. It keeps a connection to each, because a handshake costs more than a sample.
// Health checks do not use these connections: they must find out whether a node accepts new ones.
type sampler struct {
	*Reconciler
	nodes  map[sampledNodeKey]*sampledNode
	saving sync.Mutex // lets other writers take turns with one cluster, not with all
}

type sampledNodeKey struct{ clusterID, serverID, address string }

type sampledNode struct {
	server  fleet.Server
	round   time.Time // the last one that listed the node
	conn    *talos.Node
	secrets []byte        // the cluster's, when conn was opened
	reading usage.Reading // the last one that it answered
}

// SampleUsage records the usage of all nodes once per interval, on one replica, until ctx ends.
func (r *Reconciler) SampleUsage(ctx context.Context) {
	interval := r.Store.SampleInterval()
	if interval == 0 {
		return
	}
	s := &sampler{Reconciler: r, nodes: map[sampledNodeKey]*sampledNode{}}
	defer s.keepNodesOf(time.Time{})
	for ctx.Err() == nil {
		round := r.Now()
		if err := s.sampleClusters(ctx, round, interval); err != nil && ctx.Err() == nil {
			r.Log.Warn("reconcile", "loop", "sample usage", "error", err)
		}
		s.keepNodesOf(round)
		// Rounds start with the steps of the history. Near the end of a step, a ticker's jitter would skip some.
		wait.Sleep(ctx, round.Truncate(interval).Add(interval).Sub(r.Now()))
	}
}

// acquireSamplingLease reports whether this replica collects usage and pods. A crash costs at most two rounds.
func (r *Reconciler) acquireSamplingLease(ctx context.Context) (bool, error) {
	return r.Store.AcquireLease(ctx, "usage", r.Store.SampleInterval()*3/2)
}

// keepNodesOf disconnects and forgets the nodes that a round did not list.
func (s *sampler) keepNodesOf(round time.Time) {
	for key, n := range s.nodes {
		if !n.round.Equal(round) {
			n.disconnect()
			delete(s.nodes, key)
		}
	}
}

func (s *sampler) sampleClusters(ctx context.Context, round time.Time, interval time.Duration) error {
	if held, err := s.acquireSamplingLease(ctx); !held {
		return err
	}
	clusters, err := s.Store.Clusters(ctx)
	if err != nil {
		return err
	}
	nodes, err := s.listNodes(ctx, round)
	if len(nodes) == 0 {
		return err
	}
	if s.BeforeSampling != nil {
		s.BeforeSampling(len(s.nodes))
	}

	errs := make([]error, len(clusters))
	var wg panics.WaitGroup
	for i, c := range clusters {
		if len(nodes[c.ID]) > 0 {
			wg.Go(func() { errs[i] = s.save(ctx, c.ID, round, s.sampleNodes(ctx, &c, nodes[c.ID], interval*2/3)) })
			// All clusters at once would compete with the health checks for CPU, above all during the handshakes.
			wait.Sleep(ctx, interval/4/time.Duration(len(nodes)))
		}
	}
	wg.Wait()
	return errors.Join(append(errs, s.Store.ExpireUsage(ctx))...)
}

// listNodes returns the nodes by cluster ID.
func (s *sampler) listNodes(ctx context.Context, round time.Time) (map[string][]*sampledNode, error) {
	servers, err := s.Store.Servers(ctx, store.ServerFilter{States: fleet.NodeStates, IncludeMissing: true, WithoutFacts: true})
	byCluster := map[string][]*sampledNode{}
	for _, server := range servers {
		key := sampledNodeKey{server.Assignment.ClusterID, server.ID, server.Address()}
		if s.nodes[key] == nil {
			s.nodes[key] = &sampledNode{}
		}
		n := s.nodes[key]
		n.server, n.round = server, round
		byCluster[key.clusterID] = append(byCluster[key.clusterID], n)
	}
	return byCluster, err
}

// sampleNodes returns a sample for each server ID. It is empty if the node did not answer in time.
func (s *sampler) sampleNodes(ctx context.Context, c *fleet.Cluster, nodes []*sampledNode, timeout time.Duration) map[string]usage.Sample {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	// Nodes that answered recently go first, because unreachable ones can use up the time.
	slices.SortFunc(nodes, func(a, b *sampledNode) int { return b.reading.At.Compare(a.reading.At) })

	var mu sync.Mutex
	var wg panics.WaitGroup
	samples := make(map[string]usage.Sample, len(nodes))
	slots := make(chan struct{}, maxParallelSamples)
	for _, n := range nodes {
		slots <- struct{}{}
		wg.Go(func() {
			defer func() { <-slots }()
			sample, err := s.sampleNode(ctx, c, n)
			if err != nil {
				n.disconnect() // a connection to a node that lost power never fails by itself
				s.Log.Debug("incomplete usage sample", "server", n.server.Name, "error", err)
			}
			mu.Lock()
			defer mu.Unlock()
			samples[n.server.ID] = sample
		})
	}
	wg.Wait()
	return samples
}

func (s *sampler) sampleNode(ctx context.Context, c *fleet.Cluster, n *sampledNode) (sample usage.Sample, err error) {
	// A connection must not outlive its CA. ConnectWith also checks whether a missing server's address was reused.
	if !bytes.Equal(n.secrets, c.Secrets) || !n.server.MissingAt.IsZero() {
		n.disconnect()
		n.secrets = c.Secrets
	}
	if n.conn == nil {
		if n.conn, err = s.Operations.ConnectWith(ctx, c, n.server); err != nil {
			return sample, err
		}
	}
	ctx, cancel := s.Operations.Prober.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	reading, err := n.conn.ReadUsage(ctx)
	if !reading.At.IsZero() {
		sample, n.reading = reading.Since(n.reading), reading
	}
	return sample, err
}

// save stores a cluster's samples together with the requests of its pods.
func (s *sampler) save(ctx context.Context, clusterID string, round time.Time, samples map[string]usage.Sample) error {
	s.saving.Lock()
	defer s.saving.Unlock()
	requests, err := s.Store.NodeRequests(ctx, clusterID)
	if err != nil {
		return err
	}
	for id, u := range samples {
		if r, ok := requests[id]; ok {
			u.CPU.Requested, u.Memory.Requested, u.Disk.Requested, u.Pods = &r.CPU, &r.Memory, &r.Disk, &r.Pods
			samples[id] = u
		}
	}
	return s.Store.SaveUsage(ctx, clusterID, round, samples)
}

func (n *sampledNode) disconnect() {
	if n.conn != nil {
		n.conn.Close()
		n.conn = nil
	}
}
