package manage

import (
	"context"
	"sync"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
)

// A manager that got its records from files does not know yet which servers run. So it asks them before it generates or forgets
// the secrets of their cluster.

// inUseReason is like InUseReason, and also counts the nodes that are not taken over yet.
func (a *applier) inUseReason(ctx context.Context, c fleet.Cluster) (string, error) {
	if reason, err := a.m.InUseReason(ctx, c); reason != "" || err != nil {
		return reason, err
	}
	if name := a.findRunning(ctx, a.before, map[string]bool{c.ID: true})[c.ID]; name != "" {
		return "server " + name + " is a running node", nil
	}
	return "", nil
}

// checkNewClusters refuses to generate secrets for a cluster whose servers already run as nodes. It also refuses an endpoint without
// a port, unless they do: such a cluster was taken over behind a load balancer on port 443.
func (a *applier) checkNewClusters(ctx context.Context, docs []fleetfile.Cluster) {
	probed := map[string]bool{}
	for _, doc := range docs {
		c, _ := a.findCluster(doc.Name)
		_, exists := a.before.Clusters[c.ID]
		probed[c.ID] = !exists && (doc.Secrets == (fleetfile.Value{}) || fleet.CheckEndpoint(c.Name, c.Endpoint) != nil)
	}

	running := a.findRunning(ctx, a.after, probed)
	for _, doc := range docs {
		c, _ := a.findCluster(doc.Name)
		switch server := running[c.ID]; {
		case !probed[c.ID]:
		case server == "":
			if err := fleet.CheckEndpoint(c.Name, c.Endpoint); err != nil {
				a.refuse(doc.Source.At("endpoint"), err)
			}
		case doc.Secrets == fleetfile.Value{}:
			err := fleet.Errorf(fleet.Refused, "cluster %s has no secrets, but server %s is a running node: new secrets would lock it out", c.Name, server)
			a.refuse(doc.Source.At(""), err.WithHint("add the cluster's secrets to the files. To reinstall its servers, create it first: %s",
				fleet.Command("cluster create", c.Name, "--endpoint", c.Endpoint)))
		default:
			c.BootstrappedAt = c.CreatedAt
			a.after.Clusters[c.ID] = c
		}
	}
}

// maxConcurrentProbes is high because most servers of a new cluster do not answer, and each then takes the whole timeout.
const maxConcurrentProbes = 256

// findRunning returns the name of a server that runs as a node, for each of the clusters that has one. It does not probe the former
// nodes of this manager, which a person has taken out of their clusters.
func (a *applier) findRunning(ctx context.Context, st *fleetState, clusters map[string]bool) map[string]string {
	var mu sync.Mutex
	names := map[string]string{}

	var group panics.ErrGroup
	group.SetLimit(maxConcurrentProbes)
	for _, s := range st.servers {
		if !clusters[s.Assignment.ClusterID] {
			continue
		}
		group.Go(func() error {
			if s.IsUnadopted() || !s.WasNode() && a.m.RunsConfiguredTalos(ctx, s) {
				mu.Lock()
				defer mu.Unlock()
				if first := names[s.Assignment.ClusterID]; first == "" || s.Name < first {
					names[s.Assignment.ClusterID] = s.Name
				}
			}
			return nil
		})
	}
	_ = group.Wait()
	return names
}
