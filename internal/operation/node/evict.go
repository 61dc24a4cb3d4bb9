package node

import (
	"context"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// drainSteps returns the steps that move a node's pods to other nodes.
func (o *Operations) drainSteps() []workflow.Step {
	return []workflow.Step{
		{Name: "cordon the node", Do: o.RequestStep(o.cordonIfDraining)},
		{Name: "move its pods", Do: o.RequestStep(o.evictPods)},
		{Name: "wait for its volumes", Do: o.RequestStep(o.waitForVolumeDetach)},
	}
}

const (
	drainPollInterval     = 5 * time.Second
	blockedTimeout        = 5 * time.Minute // how long blocked pods are waited for before a person is asked
	volumeDetachTimeout   = 5 * time.Minute
	apiUnreachableTimeout = 15 * time.Minute
	briefOutage           = 2 * time.Minute // is waited out where a missing answer would stop the operation
)

// forfeitEtcdLeadership hands etcd's leadership to another member, which saves an election of a second or two. A failure is only logged.
func (o *Operations) forfeitEtcdLeadership(ctx context.Context, run *workflow.Run, req operation.Request) error {
	if !operation.HasVote(req) {
		return run.NotNeeded(nil)
	}
	to := ""
	err := o.ChangeNode(ctx, &req.Cluster, req.Server, func(ctx context.Context, node *talos.Node) (err error) {
		to, err = node.ForfeitEtcdLeadership(ctx)
		return err
	})
	switch {
	case err != nil && strings.Contains(err.Error(), "only one member"): // Talos has no code for this
		run.Log(ctx, "etcd has no other member")
	case err != nil:
		run.Log(ctx, "etcd will elect another leader automatically: %s", talos.ErrorText(err))
	case to != "":
		run.Log(ctx, "%s is now the etcd leader", to)
	}
	return nil
}

func (o *Operations) cordonIfDraining(ctx context.Context, run *workflow.Run, req operation.Request) error {
	if !needsDrain(req) {
		return run.NotNeeded(nil)
	}
	return o.cordonForOperation(ctx, run, req)
}

// cordonForOperation cordons the node in the operation's name. It records the node first, so that the cordon can always be released.
func (o *Operations) cordonForOperation(ctx context.Context, run *workflow.Run, req operation.Request) error {
	state, err := downtimeKey.Get(run)
	if err != nil {
		return err
	}
	state.Node = req.Server.Hostname()
	if err := downtimeKey.Set(ctx, run, state); err != nil {
		return err
	}

	return o.withKubernetes(ctx, req.Cluster.ID, func(k *kube.Cluster) error {
		held, err := k.CordonFor(ctx, state.Node, run.ID())
		if err != nil {
			return err
		}
		if state.CordonedByOther = !held; state.CordonedByOther {
			run.Log(ctx, "node %s was already cordoned, and stays cordoned", state.Node)
			return downtimeKey.Set(ctx, run, state)
		}
		run.Log(ctx, "node %s is now cordoned", state.Node)
		return nil
	})
}

// releaseCordon removes the cordon that this operation has set, and returns the node to the load balancers.
func (o *Operations) releaseCordon(ctx context.Context, run *workflow.Run) error {
	o.restoreTraffic(ctx, run)
	state, err := downtimeKey.Get(run)
	if err != nil || state.Node == "" {
		return err
	}
	return o.withKubernetes(ctx, run.Operation().ClusterID, func(k *kube.Cluster) error {
		release := func() error { return k.UncordonFor(ctx, state.Node, run.ID()) }
		if state.KeepCordon { // the cordon may no longer carry our ID
			release = func() error { return k.Uncordon(ctx, state.Node) }
		}
		err := release()
		if fleet.KindOf(err) == fleet.NotFound {
			return nil
		}
		if err == nil && (state.KeepCordon || !state.CordonedByOther) {
			run.Log(ctx, "node %s is now uncordoned", state.Node)
		}
		return err
	})
}

// withKubernetes calls do with the cluster's API, and pauses the operation while the API is unreachable.
func (o *Operations) withKubernetes(ctx context.Context, clusterID string, do func(*kube.Cluster) error) error {
	k, err := o.Kubernetes(ctx, clusterID)
	if err == nil {
		defer k.Close()
		err = do(k)
	}
	if fleet.KindOf(err) != fleet.Unavailable {
		return err
	}
	return o.WaitAtMost("the Kubernetes API to respond ("+talos.ErrorText(err)+")", drainPollInterval, apiUnreachableTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeAPIUnreachable}).WithHint("check the control planes: %s", fleet.Command("cluster health", clusterID))
}

// evictPods diverts the node's traffic, evicts its pods, and waits until all that can leave have left.
func (o *Operations) evictPods(ctx context.Context, run *workflow.Run, req operation.Request) error {
	if !needsDrain(req) {
		return run.NotNeeded(nil)
	}
	return o.withKubernetes(ctx, req.Cluster.ID, func(k *kube.Cluster) error {
		if err := o.divertTraffic(ctx, run, k, req.Server.Hostname()); err != nil {
			return err
		}
		if _, drainsOnly := req.Options.(verb.DrainOptions); drainsOnly && o.isOff(ctx, req.Server) {
			return o.releaseVolumes(ctx, run, k, req.Server.Hostname())
		}
		impact, err := assessDrain(ctx, run, req, k)
		if err != nil {
			return err
		}
		overdue := o.Now().Sub(run.StepStarted()) > o.Paced(blockedTimeout)
		result, err := k.EvictPods(ctx, impact, o.Now(), overdue)
		switch {
		case err != nil:
			return err
		case len(result.Terminating) > 0:
			return o.Wait(kube.FormatPods(result.Terminating)+" to leave node "+req.Server.Hostname(), drainPollInterval)
		case len(result.LastReplicas) > 0:
			return o.Wait("another replica to be ready before evicting the last one: "+kube.FormatPods(result.LastReplicas),
				drainPollInterval)
		case len(result.Stuck) > 0:
			return o.handleStuckPods(ctx, run, req, result.Stuck)
		case len(result.Skipped) > 0:
			run.Log(ctx, "these pods stay until the node stops: %s", kube.FormatPods(result.Skipped))
		}
		return nil
	})
}

// isOff asks the provider only about a server whose Talos API is unreachable, because a drain polls.
func (o *Operations) isOff(ctx context.Context, s fleet.Server) bool {
	return o.Prober.Talos(ctx, s).Err != nil && operation.IsConfirmedOff(ctx, o.Runner, s)
}

// drainedKey holds kube.Stop.Drained.
const drainedKey workflow.Key[[]types.UID] = "drained pods"

// assessDrain assesses the pods that are left, and records the pods that the drain began with.
func assessDrain(ctx context.Context, run *workflow.Run, req operation.Request, k *kube.Cluster) (impact kube.Impact, err error) {
	stop := stopOf(req)
	if stop.Drained, err = drainedKey.Get(run); err != nil {
		return impact, err
	}
	if impact, err = k.AssessNode(ctx, stop); err != nil || stop.Drained != nil || len(impact.Pods) == 0 {
		return impact, err
	}
	return impact, drainedKey.Set(ctx, run, impact.UIDs())
}

// waitForVolumeDetach waits until the evicted pods' volumes are detached. It continues after a timeout, because the component
// that detaches them may be the broken one.
func (o *Operations) waitForVolumeDetach(ctx context.Context, run *workflow.Run, req operation.Request) error {
	if !needsDrain(req) {
		return run.NotNeeded(nil)
	}
	return o.withKubernetes(ctx, req.Cluster.ID, func(k *kube.Cluster) error {
		volumes, err := k.UnusedAttachedVolumes(ctx, req.Server.Hostname())
		if err != nil || len(volumes) == 0 {
			return err
		}
		list := strings.Join(volumes, ", ")
		if o.Now().Sub(run.StepStarted()) < o.Paced(volumeDetachTimeout) {
			return o.Wait("volumes to be detached: "+list, drainPollInterval)
		}
		run.Warn(ctx, "still attached to the node after %s: %s. Their pods may not start elsewhere until it is back", fleet.FormatDuration(volumeDetachTimeout), list)
		return nil
	})
}
