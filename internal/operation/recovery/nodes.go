package recovery

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
)

// silenceTimeout is how long Kubernetes may take to notice that a node of the snapshot sends no heartbeats.
const silenceTimeout = 3 * time.Minute

// withKubernetes calls do with the cluster's API and its nodes. An API that is still settling is waited for.
func (rc *recoverer) withKubernetes(ctx context.Context, t task, do func(*kube.Cluster, []kube.Node) error) error {
	k, err := rc.runner.Kubernetes(ctx, t.Cluster.ID)
	if err == nil {
		defer k.Close()
		var nodes []kube.Node
		if nodes, err = k.Nodes(ctx); err == nil {
			err = do(k, nodes)
		}
	}
	if fleet.KindOf(err) != fleet.Unavailable || isPause(err) {
		return err
	}
	return rc.WaitAtMost("Kubernetes and Hetzner to respond", pollInterval, readyTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeAPIUnreachable}).WithHint("%s (last error: %s)", t.checkAndRetry(), talos.ErrorText(err))
}

func (t task) checkAndRetry() fleet.Advice {
	return fleet.Advicef("find the cause: %s. Then continue, which restores nothing again: %s",
		fleet.Command("cluster health", t.Cluster.Name), operation.RetryCommand(t.run))
}

func (rc *recoverer) isWithin(t task, d time.Duration) bool {
	return rc.Now().Sub(t.run.StepStarted()) < rc.runner.PacedTimeout(d)
}

func (rc *recoverer) members(ctx context.Context, c fleet.Cluster) ([]fleet.Server, error) {
	return rc.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true})
}

// purgeNodes deletes the Nodes whose servers are gone, so that their pods and volumes move at once.
func (rc *recoverer) purgeNodes(ctx context.Context, t task) error {
	servers, err := rc.members(ctx, t.Cluster)
	if err != nil {
		return err
	}
	byName := lists.KeyBy(servers, func(s fleet.Server) string { return s.Hostname() })
	return rc.withKubernetes(ctx, t, func(k *kube.Cluster, nodes []kube.Node) error {
		var reporting []string
		for _, n := range nodes {
			s := byName[n.Name]
			isGone, err := rc.isGone(ctx, t, n, s)
			switch isReplaced := s.IsNode() && n.HasWrongProviderID(s); {
			case err != nil:
				return err
			case isReplaced || t.hasGivenUp(n.Name) && s.ID == "" || isGone && !n.IsReporting:
				if err := rc.purge(ctx, t, k, n, s); err != nil {
					return err
				}
			case isGone: // a server in an unknown project looks deleted too, but its kubelet goes on reporting
				reporting = append(reporting, n.Name)
			}
		}
		if len(reporting) > 0 && rc.isWithin(t, silenceTimeout) {
			return rc.Wait("Kubernetes to notice that these nodes are gone: "+fleet.JoinTruncated(reporting, 3), pollInterval)
		}
		return nil
	})
}

// hasGivenUp reports whether the rebuild has taken the server of a node out of the cluster.
func (t task) hasGivenUp(node string) bool {
	isNode := func(l lostServer) bool { return l.Hostname == node && !l.Reinstall }
	return t.Rebuild != nil && slices.ContainsFunc(t.Rebuild.Lost, isNode)
}

// isGone reports whether the provider confirms that a node's server is deleted. s is zero if the node has no record.
func (rc *recoverer) isGone(ctx context.Context, t task, n kube.Node, s fleet.Server) (bool, error) {
	if s.ID != "" {
		isSuspect := s.Provider == fleet.HetznerCloud && (slices.Contains(t.Down, n.Name) || s.IsLost())
		return isSuspect && rc.runner.IsDeletedAtProvider(ctx, s), nil
	}
	projects, prefixes, err := rc.projectsOf(ctx, t.Cluster)
	id := n.CloudServerID()
	if wasOrdered := n.ProviderID == "" && slices.Contains(prefixes, fleet.NumberedPrefix(n.Name)); id == "" && !wasOrdered {
		return false, err
	}
	for _, p := range projects {
		if exists, err := hasServer(ctx, p, id, n.Name); exists || err != nil {
			return false, err
		}
	}
	return len(projects) > 0, err
}

// hasServer looks a server up by its ID, or by its name if that is "".
func hasServer(ctx context.Context, p *cloudproject.Project, id, name string) (exists bool, err error) {
	if id != "" {
		_, err = p.Driver.Server(ctx, id)
	} else {
		_, err = p.Driver.ServerNamed(ctx, name)
	}
	if fleet.KindOf(err) == fleet.NotFound {
		return false, nil
	}
	return err == nil, err
}

// purge deletes a Node. If another server has its name now, that one registers again.
func (rc *recoverer) purge(ctx context.Context, t task, k *kube.Cluster, n kube.Node, s fleet.Server) error {
	claims, err := k.LocalClaims(ctx, []string{n.Name})
	if err != nil {
		return err
	}
	if err := k.PurgeNode(ctx, n.Name); err != nil {
		return err
	}
	t.run.Log(ctx, "deleted node %s, whose server is lost", n.Name)
	if len(claims) > 0 {
		t.run.Warn(ctx, "these claims had their data on %s, and their pods stay Pending until you delete them: %s",
			n.Name, fleet.JoinTruncated(claims, maxNames))
	}
	if !s.IsNode() || !n.HasWrongProviderID(s) {
		return nil
	}
	err = rc.runner.ChangeNode(ctx, &t.Cluster, s, func(ctx context.Context, node *talos.Node) error { return node.RestartKubelet(ctx) })
	if err != nil {
		t.run.Warn(ctx, "%s has taken its name, and registers when its kubelet restarts: %s", s.Name, fleet.Command("server reboot", s.Ref()))
	}
	return nil
}

// labelNodes waits until the nodes are Ready, and gives them the provider IDs and labels that the snapshot may lack.
func (rc *recoverer) labelNodes(ctx context.Context, t task) error {
	servers, err := rc.members(ctx, t.Cluster)
	if err != nil {
		return err
	}
	servers = lists.Filter(servers, func(s fleet.Server) bool { return s.IsNode() && !s.IsLost() })
	answers := make([]bool, len(servers)) // the snapshot may call a dead node Ready
	operation.ForEachParallel(len(servers), func(i int) {
		_, err := rc.runner.BootID(ctx, servers[i])
		answers[i] = err == nil
	})
	return rc.withKubernetes(ctx, t, func(k *kube.Cluster, nodes []kube.Node) error {
		if err := rc.runner.SetProviderIDs(ctx, k, t.Cluster.ID, nodes...); err != nil {
			return err
		}
		byName := lists.KeyBy(nodes, func(n kube.Node) string { return n.Name })
		var awaited, down []string
		for i, s := range servers {
			n, isRegistered := byName[s.Hostname()]
			if isRegistered {
				if err := rc.applyRules(ctx, k, s, n); err != nil {
					return err
				}
			}
			switch {
			case answers[i] && (n.Ready || n.AwaitsCNI()):
			case slices.Contains(t.Down, s.Hostname()):
				down = append(down, s.Name)
			default:
				awaited = append(awaited, s.Name)
			}
		}
		if len(awaited) > 0 {
			return rc.WaitAtMost("these nodes to be Ready: "+fleet.JoinTruncated(awaited, 5), pollInterval, readyTimeout).
				WithCause(fleet.Cause{Code: fleet.CodeNotReady, Servers: awaited}).WithHint("%s", t.checkAndRetry())
		}
		if len(down) > 0 {
			t.run.Warn(ctx, "these nodes were already down, and still are: %s. See why: %s",
				fleet.JoinTruncated(down, maxNames), fleet.Command("cluster health", t.Cluster.Name))
		}
		return nil
	})
}

func (rc *recoverer) applyRules(ctx context.Context, k *kube.Cluster, s fleet.Server, n kube.Node) error {
	rules, err := rc.Store.NodeRules(ctx, s)
	labels, taints := fleet.LabelsAndTaintsFor(&s, n.NonRuleLabels(), rules)
	if err != nil || s.State == fleet.Configured || n.RulesApplied(labels, taints) { // its install knows when to lift the startup taint
		return err
	}
	return k.ApplyRules(ctx, n.Name, labels, taints)
}
