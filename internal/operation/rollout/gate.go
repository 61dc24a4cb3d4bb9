package rollout

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/expression"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

// GateResult is the result of checking a gate once.
type GateResult struct {
	Gate   fleet.Gate
	Passed bool
	Detail string // the reason, for people
}

// maxGateNames limits the names in a gate's detail.
const maxGateNames = 3

// maxGateErrorLen limits the characters of an error in a gate's detail.
const maxGateErrorLen = 160

// CheckGates checks the gates in parallel. unreadyBefore is the number of unready pods before the roll-out. Outside a roll-out
// it is -1, and the pods gate passes and reports the number.
func (c *Controller) CheckGates(ctx context.Context, cluster fleet.Cluster, gates []fleet.Gate, unreadyBefore int) []GateResult {
	all := make([]GateResult, len(gates))
	var wg panics.WaitGroup
	for i, g := range gates {
		wg.Go(func() {
			all[i].Gate = g
			var err error
			if all[i].Passed, all[i].Detail, err = c.checkGate(ctx, cluster, g, unreadyBefore); err != nil {
				all[i].Passed, all[i].Detail = false, truncateError(err)
			}
		})
	}
	wg.Wait()
	return all
}

// truncateError shortens an error's text. Some errors quote every control plane.
func truncateError(err error) string {
	text := []rune(err.Error())
	if len(text) <= maxGateErrorLen {
		return string(text)
	}
	return string(text[:maxGateErrorLen]) + "…"
}

// TestGates checks all gates of a cluster once, outside any roll-out.
func (c *Controller) TestGates(ctx context.Context, ref string) ([]GateResult, error) {
	cluster, err := c.ops.Store.Cluster(ctx, ref)
	if err != nil {
		return nil, err
	}
	gates, err := c.ops.Store.Gates(ctx, cluster.ID)
	if err != nil {
		return nil, err
	}
	return c.CheckGates(ctx, cluster, gates, -1), ctx.Err()
}

func (c *Controller) CountUnreadyPods(ctx context.Context, cluster fleet.Cluster) (int, error) {
	k, err := c.ops.Kubernetes(ctx, cluster.ID)
	if err != nil {
		return 0, err
	}
	defer k.Close()
	all, err := k.UnreadyPods(ctx)
	return len(all), err
}

func (c *Controller) checkGate(ctx context.Context, cluster fleet.Cluster, g fleet.Gate, unreadyBefore int) (passed bool, detail string, err error) {
	switch g.Check {
	case fleet.GateEtcd:
		planes, err := c.ops.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
		if err != nil {
			return false, "", err
		}
		view := c.ops.Etcd.Inspect(ctx, cluster, planes)
		if view.Problem != "" {
			return false, view.Problem, nil
		}
		return true, fmt.Sprintf("%d members, no alarm", len(view.Members)), nil
	case fleet.GateHTTP:
		return c.checkHTTPGate(ctx, cluster, g)
	}

	k, err := c.ops.Kubernetes(ctx, cluster.ID)
	if err != nil {
		return false, "", err
	}
	defer k.Close()
	switch g.Check {
	case fleet.GateNodes:
		return checkNodesGate(ctx, k)
	case fleet.GatePods:
		return checkPodsGate(ctx, k, unreadyBefore)
	case fleet.GateObject:
		return checkObjectGate(ctx, k, g)
	}
	return false, "", fleet.Errorf(fleet.Invalid, "this release does not support the check %q", g.Check)
}

func checkNodesGate(ctx context.Context, k *kube.Cluster) (bool, string, error) {
	all, err := k.Nodes(ctx)
	if err != nil {
		return false, "", err
	}
	var failing []string
	for _, n := range all {
		if !n.Ready {
			failing = append(failing, n.Name)
		}
	}
	if len(failing) > 0 {
		return false, "not Ready: " + fleet.JoinTruncated(failing, maxGateNames), nil
	}
	return true, fmt.Sprintf("%d nodes, all Ready", len(all)), nil
}

func checkPodsGate(ctx context.Context, k *kube.Cluster, unreadyBefore int) (bool, string, error) {
	failing, err := k.UnreadyPods(ctx)
	switch {
	case err != nil:
		return false, "", err
	case len(failing) == 0:
		return true, "all pods are ready", nil
	case unreadyBefore < 0:
		return true, fmt.Sprintf("%d not ready: %s", len(failing), fleet.JoinTruncated(failing, maxGateNames)), nil
	}
	return len(failing) <= unreadyBefore, fmt.Sprintf("%d not ready, %d before: %s", len(failing), unreadyBefore, fleet.JoinTruncated(failing, maxGateNames)), nil
}

// checkObjectGate reports whether the gate's expression is true for all objects that it selects. It fails if there are none.
func checkObjectGate(ctx context.Context, k *kube.Cluster, g fleet.Gate) (bool, string, error) {
	expr, err := expression.Compile(g.Expression)
	if err != nil {
		return false, "", err
	}
	all, err := k.Objects(ctx, kube.ObjectQuery{Kind: g.Kind, Namespace: g.Namespace, Name: g.Object, Selector: g.Selector})
	if err != nil {
		return false, "", err
	}
	var failing []string
	why := ""
	for _, object := range all {
		if passed, problem := expr.Eval(ctx, object); !passed {
			failing = append(failing, objectName(object))
			why = problem
		}
	}
	switch {
	case len(all) == 0:
		return false, "there is no such object", nil
	case why != "":
		return false, fmt.Sprintf("%s: %s", fleet.JoinTruncated(failing, maxGateNames), why), nil
	case len(failing) > 0:
		return false, "not true for " + fleet.JoinTruncated(failing, maxGateNames), nil
	case len(all) == 1:
		return true, "true for " + objectName(all[0]), nil
	}
	return true, fmt.Sprintf("true for all %d objects", len(all)), nil
}

func objectName(object map[string]any) string {
	metadata, _ := object["metadata"].(map[string]any)
	name, _ := metadata["name"].(string)
	if namespace, _ := metadata["namespace"].(string); namespace != "" {
		return namespace + "/" + name
	}
	return name
}
