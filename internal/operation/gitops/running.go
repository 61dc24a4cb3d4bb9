package gitops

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
	running, silent := a.findRunning(ctx, a.before, map[string]bool{c.ID: true})
	switch {
	case running[c.ID] != "":
		return "server " + running[c.ID] + " is a running node", nil
	case silent[c.ID] != "":
		return "server " + silent[c.ID] + " does not answer, and may be a running node", nil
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

	running, silent := a.findRunning(ctx, a.after, probed)
	for _, doc := range docs {
		c, _ := a.findCluster(doc.Name)
		switch server := running[c.ID]; {
		case !probed[c.ID]:
		case server == "" && silent[c.ID] != "" && doc.Secrets == fleetfile.Value{}:
			err := fleet.Errorf(fleet.Refused, "cluster %s has no secrets, and server %s does not answer: "+
				"if it is a running node, new secrets would lock it out", c.Name, silent[c.ID])
			a.refuse(doc.Source.At(""), err.WithHint("add the cluster's secrets to the files. If the cluster is new, create it first: %s",
				fleet.Command("cluster create", c.Name, "--endpoint", c.Endpoint)))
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

// findRunning returns the name of a server that runs as a node, and of one that may, for each of the clusters that has one.
// It does not probe the former nodes of this manager, which a user has detached from their clusters.
func (a *applier) findRunning(ctx context.Context, st *fleetState, clusters map[string]bool) (running, silent map[string]string) {
	var mu sync.Mutex
	running, silent = map[string]string{}, map[string]string{}
	note := func(names map[string]string, s fleet.Server) {
		mu.Lock()
		defer mu.Unlock()
		if first := names[s.Assignment.ClusterID]; first == "" || s.Name < first {
			names[s.Assignment.ClusterID] = s.Name
		}
	}

	var group panics.ErrGroup
	group.SetLimit(maxConcurrentProbes)
	for _, s := range st.servers {
		switch {
		case !clusters[s.Assignment.ClusterID]:
		case s.IsUnadopted():
			note(running, s)
		case !s.WasNode():
			group.Go(func() error {
				switch result := a.m.RunsConfiguredTalos(ctx, s); {
				case result == fleet.ProbeYes:
					note(running, s)
				case result == fleet.ProbeUnknown && s.Provider != fleet.Manual: // nothing says that those are on
					note(silent, s)
				}
				return nil
			})
		}
	}
	_ = group.Wait()
	return running, silent
}
