package rollout

import (
	"context"
	"fmt"
	"sync"

	"github.com/talos-manager/talos-manager/internal/expression"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
)

// Seen is what a gate says at one moment.
type Seen struct {
	Gate fleet.Gate
	Yes  bool
	Saw  string // for people: why it says that
}

// mostSeen is how many names a gate says.
const mostSeen = 3

// mostSaid is how many characters of an error a gate says.
const mostSaid = 160

// LookAtGates asks what these gates of a cluster say now, side by side. before is how many pods were unready before the roll-out, -1 if there is
// none: then the gate says yes, with how many there are.
func (c *Controller) LookAtGates(ctx context.Context, cluster fleet.Cluster, gates []fleet.Gate, before int) []Seen {
	all := make([]Seen, len(gates))
	var looks sync.WaitGroup
	for i, g := range gates {
		looks.Go(func() {
			all[i].Gate = g
			var err error
			if all[i].Yes, all[i].Saw, err = c.lookAtGate(ctx, cluster, g, before); err != nil {
				all[i].Yes, all[i].Saw = false, shortly(err)
			}
		})
	}
	looks.Wait()
	return all
}

// shortly is the beginning of an error: some name what every control plane said.
func shortly(err error) string {
	text := []rune(err.Error())
	if len(text) <= mostSaid {
		return string(text)
	}
	return string(text[:mostSaid]) + "…"
}

// TestGates asks what all gates of a cluster say now.
func (c *Controller) TestGates(ctx context.Context, ref string) ([]Seen, error) {
	cluster, err := c.ops.Store.Cluster(ctx, ref)
	if err != nil {
		return nil, err
	}
	gates, err := c.ops.Store.Gates(ctx, cluster.ID)
	if err != nil {
		return nil, err
	}
	return c.LookAtGates(ctx, cluster, gates, -1), ctx.Err()
}

// UnreadyPods is how many pods of a cluster are not Ready.
func (c *Controller) UnreadyPods(ctx context.Context, cluster fleet.Cluster) (int, error) {
	k, err := c.ops.Kubernetes(ctx, cluster.ID)
	if err != nil {
		return 0, err
	}
	defer k.Close()
	all, err := k.UnreadyPods(ctx)
	return len(all), err
}

func (c *Controller) lookAtGate(ctx context.Context, cluster fleet.Cluster, g fleet.Gate, before int) (yes bool, saw string, err error) {
	switch g.Check {
	case fleet.GateEtcd:
		planes, err := c.ops.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
		if err != nil {
			return false, "", err
		}
		look := c.ops.Etcd.Inspect(ctx, cluster, planes)
		if look.Problem != "" {
			return false, look.Problem, nil
		}
		return true, fmt.Sprintf("%d members, no alarm", len(look.Members)), nil
	case fleet.GateHTTP:
		return c.answers(ctx, cluster, g)
	}

	k, err := c.ops.Kubernetes(ctx, cluster.ID)
	if err != nil {
		return false, "", err
	}
	defer k.Close()
	switch g.Check {
	case fleet.GateNodes:
		return nodesReady(ctx, k)
	case fleet.GatePods:
		return podsReady(ctx, k, before)
	case fleet.GateObject:
		return holds(ctx, k, g)
	}
	return false, "", fleet.Errorf(fleet.Invalid, "this release does not know what %q looks at", g.Check)
}

func nodesReady(ctx context.Context, k *kube.Cluster) (bool, string, error) {
	all, err := k.Nodes(ctx)
	if err != nil {
		return false, "", err
	}
	var not []string
	for _, n := range all {
		if !n.Ready {
			not = append(not, n.Name)
		}
	}
	if len(not) > 0 {
		return false, "not Ready: " + fleet.JoinTruncated(not, mostSeen), nil
	}
	return true, fmt.Sprintf("%d nodes, all Ready", len(all)), nil
}

func podsReady(ctx context.Context, k *kube.Cluster, before int) (bool, string, error) {
	not, err := k.UnreadyPods(ctx)
	switch {
	case err != nil:
		return false, "", err
	case len(not) == 0:
		return true, "all pods are ready", nil
	case before < 0:
		return true, fmt.Sprintf("%d not ready: %s", len(not), fleet.JoinTruncated(not, mostSeen)), nil
	}
	return len(not) <= before, fmt.Sprintf("%d not ready, %d before: %s", len(not), before, fleet.JoinTruncated(not, mostSeen)), nil
}

// holds says whether an expression is true of all objects that a gate means. Where there are none, nothing is well.
func holds(ctx context.Context, k *kube.Cluster, g fleet.Gate) (bool, string, error) {
	wants, err := expression.Compile(g.Expression)
	if err != nil {
		return false, "", err
	}
	all, err := k.Objects(ctx, kube.ObjectQuery{Kind: g.Kind, Namespace: g.Namespace, Name: g.Object, Selector: g.Selector})
	if err != nil {
		return false, "", err
	}
	var not []string
	why := ""
	for _, object := range all {
		if yes, problem := wants.Eval(ctx, object); !yes {
			not = append(not, nameOf(object))
			why = problem
		}
	}
	switch {
	case len(all) == 0:
		return false, "there is no such object", nil
	case why != "":
		return false, fmt.Sprintf("%s: %s", fleet.JoinTruncated(not, mostSeen), why), nil
	case len(not) > 0:
		return false, "not true of " + fleet.JoinTruncated(not, mostSeen), nil
	case len(all) == 1:
		return true, "true of " + nameOf(all[0]), nil
	}
	return true, fmt.Sprintf("true of all %d objects", len(all)), nil
}

func nameOf(object map[string]any) string {
	metadata, _ := object["metadata"].(map[string]any)
	name, _ := metadata["name"].(string)
	if namespace, _ := metadata["namespace"].(string); namespace != "" {
		return namespace + "/" + name
	}
	return name
}
