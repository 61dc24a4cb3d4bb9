package rails

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation/adopt"
)

// Cluster tells which nodes of a cluster were taken over.
type Cluster struct {
	Name       string `json:"name"`
	Talos      string `json:"talos"`
	Kubernetes string `json:"kubernetes"`
	Nodes      []Node `json:"nodes,omitempty"` // that answer
	// Silent are the servers on which no node answers.
	Silent []string `json:"silent,omitempty"`
	// Differences are the settings that nodes run differently from the imported records.
	Differences []string `json:"differences,omitempty"`
}

// Node is a server that the application had configured.
type Node struct {
	Server  string `json:"server"`
	Name    string `json:"name"`
	Role    string `json:"role"`
	Talos   string `json:"talos,omitempty"`
	Problem string `json:"problem,omitempty"` // why it was not taken over
	Hint    string `json:"hint,omitempty"`
}

// adoptNodes takes over the application's nodes that answer. It creates no patches for what they run differently, so that the first
// plan shows it.
func (c *converter) adoptNodes(ctx context.Context, m *manage.Manager, adopter *adopt.Adopter) (all []Cluster, err error) {
	now, err := loadExisting(ctx, m.Store)
	if err != nil {
		return nil, err
	}
	for _, row := range c.db.Clusters {
		here, servers := c.waitingServers(now, row)
		if len(servers) == 0 {
			continue
		}

		adopted, err := adopter.AdoptNodes(ctx, actor, here.ID, adopt.Options{Servers: servers, SkipSettings: true, ControlPlaneFirst: true})
		if ctx.Err() != nil {
			return all, ctx.Err()
		}
		if err != nil {
			c.note("the nodes of cluster %s are not adopted: %v", here.Name, err).Hint = fleet.HintOf(err)
			continue
		}
		if here, err = m.Store.Cluster(ctx, here.ID); err != nil { // with the versions of its nodes
			return all, err
		}
		all = append(all, describeAdoption(here, adopted))
	}
	return all, c.markUnreached(ctx, m)
}

// markUnreached marks the newly imported nodes that were not adopted, so that nobody takes them for servers to install.
func (c *converter) markUnreached(ctx context.Context, m *manage.Manager) error {
	now, err := loadExisting(ctx, m.Store)
	if err != nil {
		return err
	}
	for _, n := range c.nodes {
		s := now.servers[n.key()]
		if !c.isNewNode(n) || s.State != fleet.Known || s.StateReason != "" {
			continue
		}
		if err := m.Store.SetStateWithReason(ctx, s.ID, fleet.Known, fleet.Known, fleet.ImportedReason); err != nil {
			return err
		}
	}
	return nil
}

// waitingServers returns the cluster of a row, and the IDs of its imported servers that are not nodes yet. It returns none if a rule
// would change one of them at once.
func (c *converter) waitingServers(now existing, row clusterRow) (here fleet.Cluster, ids []string) {
	here, _ = now.FindCluster(c.clusters[row.ID])
	for _, n := range c.nodes {
		s := now.servers[n.key()]
		if here.ID == "" || s.Assignment.ClusterID != here.ID || s.Assignment.Draft || s.State != fleet.Known {
			continue
		}
		if i := slices.IndexFunc(now.rules, func(r fleet.Rule) bool { return !r.Off && r.MayMatch(&s) }); i >= 0 {
			c.note("the nodes of cluster %s are not adopted, because rule %s would change them immediately", here.Name, now.rules[i].Name).
				Hint = "to adopt them anyway: " + fleet.Command("cluster adopt", here.Name, "--leave-settings").String()
			return here, nil
		}
		ids = append(ids, s.ID)
	}
	return here, ids
}

func describeAdoption(c fleet.Cluster, adopted adopt.Result) Cluster {
	out := Cluster{Name: c.Name, Talos: c.TalosVersion, Kubernetes: c.KubernetesVersion, Differences: adopted.Skipped}
	for _, n := range adopted.Nodes {
		if n.Talos == "" && fleet.KindOf(n.Err) == fleet.Unavailable {
			out.Silent = append(out.Silent, n.Server.Ref())
			continue
		}
		node := Node{Server: n.Server.Ref(), Name: n.Server.Hostname(), Role: string(n.Server.Assignment.Role), Talos: n.Talos}
		if n.Err != nil {
			node.Problem, node.Hint = n.Err.Error(), fleet.HintOf(n.Err)
		}
		out.Nodes = append(out.Nodes, node)
	}
	return out
}
