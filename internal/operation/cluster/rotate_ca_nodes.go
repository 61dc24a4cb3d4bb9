package cluster

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// tellAuthorities gives all nodes the authorities that the record of their cluster has, control planes first and one after the other. It is over
// when each node really works with them, and none is missing.
func (o *Operations) tellAuthorities(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	if err := o.holdNodes(ctx, run, in.Cluster); err != nil {
		return err
	}
	planes, err := o.updatePlanes(ctx, run, in)
	if err != nil {
		return err
	}
	workers, err := o.updateWorkers(ctx, run, in.Cluster)
	if err != nil || !rotatesKubernetes(in) {
		return err
	}
	return o.awaitKubelets(ctx, run, in.Cluster, "told", slices.Concat(planes, workers))
}

// forgetOnWorkers has the workers forget the old authorities while all API servers still accept them. A kubelet keeps its certificate for as long as
// its own node accepts the authority (refreshKubeletCerts in Talos), so an API server that forgot first would refuse it. The record keeps both
// meanwhile: a control plane that gets the settings from somebody else does not forget too early.
func (o *Operations) forgetOnWorkers(ctx context.Context, run *workflow.Run, in operation.Request) error {
	var done bool
	if _, err := run.Get(workersForgotKey, &done); err != nil || done {
		return err
	}
	if err := o.holdNodes(ctx, run, in.Cluster); err != nil {
		return err
	}
	after := in.Cluster
	after.AcceptedSecrets = nil
	workers, err := o.updateWorkers(ctx, run, after)
	if err != nil {
		return err
	}
	if rotatesKubernetes(in) && len(workers) > 0 {
		if err := o.awaitKubelets(ctx, run, in.Cluster, "workers told", workers); err != nil {
			return err
		}
		run.Log(ctx, "the kubelets of all workers log in by the new authority: the control planes follow")
	}
	return run.Set(ctx, workersForgotKey, true)
}

func rotatesKubernetes(in operation.Request) bool {
	return slices.Contains(in.Options.(verb.RotateCAOptions).Of(), fleet.KubernetesAPI)
}

// holdNodes keeps others from taking a control plane away, and waits for servers that are becoming nodes.
func (o *Operations) holdNodes(ctx context.Context, run *workflow.Run, c fleet.Cluster) error {
	if err := o.LockControlPlane(ctx, run, c); err != nil { // an exchange that had failed lost it
		return err
	}
	servers, err := o.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return err
	}
	for _, s := range servers {
		if s.State == fleet.Installing { // it may have the config of before
			return o.await(run, "the install of "+s.Name+" to end", rotatePatience).
				Because(fleet.Cause{Code: fleet.CodeBusy, Servers: []string{s.Name}}).WithHint("end it or cancel it. Then: %s", operation.RetryCommand(run))
		}
	}

	s, finish, err := o.halfNode(ctx, servers)
	if err != nil {
		return err
	}
	if s.ID != "" { // somebody has stopped its install since the exchange began
		return o.await(run, "the install of "+s.Name+", which runs as a node already, to be finished", rotatePatience).
			Because(fleet.Cause{Code: fleet.CodeIsNode, Servers: []string{s.Name}}).WithHint("%s. Then: %s", finish, operation.RetryCommand(run))
	}
	return nil
}

// updatePlanes gives the control planes the authorities of the cluster, one after the other, and returns them when all work with these.
func (o *Operations) updatePlanes(ctx context.Context, run *workflow.Run, in operation.Request) ([]fleet.Server, error) {
	planes, err := o.Store.ControlPlanes(ctx, in.Cluster, fleet.NodeStates...)
	if err != nil {
		return nil, err
	}
	for _, s := range planes {
		why, err := o.takesAuthorities(ctx, &in.Cluster, s)
		if err == nil && why == "" && rotatesKubernetes(in) {
			why, err = o.unrenewed(ctx, in.Cluster, s)
		}
		if err != nil {
			return nil, err
		}
		if why != "" {
			return nil, o.awaitNode(run, in.Cluster, s, why)
		}
	}
	return planes, nil
}

// updateWorkers gives all workers the authorities of c at the same time, and returns them when all have these.
func (o *Operations) updateWorkers(ctx context.Context, run *workflow.Run, c fleet.Cluster) ([]fleet.Server, error) {
	workers, err := o.workers(ctx, c)
	if err != nil {
		return nil, err
	}
	against, failed := make([]string, len(workers)), make([]error, len(workers))
	operation.ForEachParallel(len(workers), func(i int) { against[i], failed[i] = o.takesAuthorities(ctx, &c, workers[i]) })
	for i, s := range workers {
		if failed[i] != nil {
			return nil, failed[i]
		}
		if against[i] != "" {
			return nil, o.awaitNode(run, c, s, against[i])
		}
	}
	return workers, nil
}

// awaitNode waits for a node for as long as a person may take to bring it back: without it, the exchange does not go on.
func (o *Operations) awaitNode(run *workflow.Run, c fleet.Cluster, s fleet.Server, why string) error {
	return o.await(run, s.Name+" to work with the authorities: "+why, rotatePatience).
		Because(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address(), Servers: []string{s.Name}}).
		WithHint("look at the node: %s. Bring it back, or take it out of the cluster: %s. Then: %s", fleet.Command("cluster health", c.Name), operation.UnassignCommand(s), operation.RetryCommand(run))
}

// await waits for something in an exchange, and says how a control plane is rebooted meanwhile. The exchange restarts their API servers, so none may be
// away: who reboots one waits for the exchange, which may wait for that very node.
func (o *Operations) await(run *workflow.Run, what string, patience time.Duration) *workflow.Pause {
	return workflow.Wait(what, o.Paced(rotateLook)).Within(o.Paced(patience)).
		Meanwhile(fmt.Sprintf("To reboot a control plane, cancel this first. When it is back: %s", operation.RetryCommand(run)))
}

// takesAuthorities gives a node the authorities of its cluster if it has others, and says what keeps it from working with them; "" if it does.
func (o *Operations) takesAuthorities(ctx context.Context, c *fleet.Cluster, s fleet.Server) (why string, err error) {
	node, err := o.ConnectWith(ctx, c, s)
	if err != nil {
		return "", err
	}
	defer node.Close()
	err = talos.Look(ctx, func(ctx context.Context) error {
		running, err := settled(ctx, node, s)
		if err != nil {
			return err
		}
		config, same, err := machineconfig.WithCAs(running, c)
		if err != nil || same {
			return err
		}
		return node.ApplyRunning(ctx, config)
	})
	if err == nil {
		err = o.provesAuthorities(ctx, *c, s)
	}
	switch {
	case talos.Foreign(err):
		return "its Talos does not know the new one yet", nil
	case fleet.KindOf(err) == fleet.Unavailable:
		return talos.ErrorText(talos.Reason(err)), nil
	}
	return "", err
}

// provesAuthorities logs in to a node as it will have to be done after the next round: so nobody is locked out by it.
func (o *Operations) provesAuthorities(ctx context.Context, c fleet.Cluster, s fleet.Server) error {
	_, issues, err := machineconfig.CARotationState(&c)
	switch {
	case err != nil || len(c.AcceptedSecrets) == 0:
		return err
	case issues:
		c.AcceptedSecrets = nil // its certificate is of the new one
	default:
		c.Secrets, c.AcceptedSecrets = c.AcceptedSecrets, c.Secrets // ours is
	}
	node, err := o.ConnectWith(ctx, &c, s)
	if err != nil {
		return err
	}
	defer node.Close()
	return talos.Look(ctx, func(ctx context.Context) error {
		_, err := node.Version(ctx)
		return err
	})
}

// unrenewed says why a control plane does not run with the authorities of its config yet, "" if it does. Before all do, the old one must not go: a
// kubelet gets its next certificate from any controller manager.
func (o *Operations) unrenewed(ctx context.Context, c fleet.Cluster, s fleet.Server) (string, error) {
	node, err := o.ConnectWith(ctx, &c, s)
	if err != nil {
		return "", err
	}
	defer node.Close()
	var made talos.Credentials
	err = talos.Look(ctx, func(ctx context.Context) error {
		made, err = node.Credentials(ctx)
		return err
	})
	if err != nil {
		return soft(err)
	}
	if why, err := machineconfig.KubeconfigStaleReason(made.Manager, &c); why != "" || err != nil {
		return why, err
	}

	k, err := o.Kubernetes(ctx, c.ID)
	if err != nil {
		return soft(err)
	}
	defer k.Close()
	has, err := k.StaticPodSecretsVersions(ctx, s.Hostname())
	if err != nil {
		return soft(err)
	}
	for _, part := range []string{fleet.APIServer, fleet.ControllerManager, fleet.Scheduler} {
		if version, ready := has[part]; !ready || version < made.Version {
			return part + " has not restarted with its new certificates yet", nil
		}
	}
	if _, err := o.KubernetesVersionAt(ctx, c, "https://"+net.JoinHostPort(s.Address(), operation.APIPort)); err != nil {
		return soft(err)
	}
	return "", nil
}

// soft makes of an answer that is not there yet why it is waited.
func soft(err error) (string, error) {
	if kind := fleet.KindOf(err); kind == fleet.Unavailable || kind == fleet.NotFound || kind == fleet.Forbidden {
		return talos.ErrorText(err), nil
	}
	return "", err
}

// awaitKubelets waits until all kubelets have told Kubernetes of themselves since all nodes have their authorities. A node stays Ready for a while that
// cannot do so any more. name tells the waits of one step apart.
func (o *Operations) awaitKubelets(ctx context.Context, run *workflow.Run, c fleet.Cluster, name string, nodes []fleet.Server) error {
	k, err := o.Kubernetes(ctx, c.ID)
	if err != nil {
		return err
	}
	defer k.Close()
	signs, err := k.Heartbeats(ctx)
	if err != nil {
		return err
	}
	key := fmt.Sprintf("%s %d", name, run.StepStarted().UnixMilli())
	var told time.Time // by the clocks of the nodes
	if known, err := run.Get(key, &told); err != nil {
		return err
	} else if !known {
		for _, at := range signs {
			if at.After(told) {
				told = at
			}
		}
		if err := run.Set(ctx, key, told); err != nil {
			return err
		}
	}

	nodes = slices.DeleteFunc(nodes, func(s fleet.Server) bool {
		at, known := signs[s.Hostname()]
		return !known || at.After(told)
	})
	if len(nodes) == 0 {
		return nil
	}
	var silent []string
	for _, s := range nodes {
		silent = append(silent, s.Name)
	}
	what := "the kubelets of " + fleet.JoinTruncated(silent, 5) + " to log in again" + o.KubeletFailure(ctx, nodes[0]) // one is asked: there may be hundreds
	return o.await(run, what, rotatePatience).
		Because(fleet.Cause{Code: fleet.CodeNotReady, Servers: silent}).WithHint("look at them: %s. Then: %s", fleet.Command("cluster health", c.Name), operation.RetryCommand(run))
}
