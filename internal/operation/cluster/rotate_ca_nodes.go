package cluster

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// distributeCAs applies the cluster's recorded CAs to all nodes, starting with the control planes, one at a time. It finishes
// when every node works with them.
func (o *Operations) distributeCAs(ctx context.Context, run *workflow.Run) error {
	req, err := operation.TypedRequestOf[verb.RotateCAOptions](ctx, o.Runner, run)
	if err != nil {
		return err
	}
	if err := o.lockAndWaitForInstalls(ctx, run, req.Cluster); err != nil {
		return err
	}
	planes, err := o.applyCAsToControlPlanes(ctx, run, req)
	if err != nil {
		return err
	}
	workers, err := o.applyCAsToWorkers(ctx, run, req.Cluster)
	if err != nil || !rotatesKubernetes(req) {
		return err
	}
	return o.waitForKubeletHeartbeats(ctx, run, req.Cluster, "told", slices.Concat(planes, workers))
}

// dropOldCAsOnWorkers removes the old CAs from the workers while all API servers still accept them. A kubelet keeps its
// certificate as long as its own node accepts the CA (refreshKubeletCerts in Talos), so an API server that dropped the CA first
// would reject it. The record keeps both CAs for now, so that a control plane configured by another operation does not drop the
// old one too early.
func (o *Operations) dropOldCAsOnWorkers(ctx context.Context, run *workflow.Run, req rotateCARequest) error {
	done, err := workersDroppedCAKey.Get(run)
	if err != nil || done {
		return err
	}
	if err := o.lockAndWaitForInstalls(ctx, run, req.Cluster); err != nil {
		return err
	}
	withoutOldCAs := req.Cluster
	withoutOldCAs.AcceptedSecrets = nil
	workers, err := o.applyCAsToWorkers(ctx, run, withoutOldCAs)
	if err != nil {
		return err
	}
	if rotatesKubernetes(req) && len(workers) > 0 {
		if err := o.waitForKubeletHeartbeats(ctx, run, req.Cluster, "workers told", workers); err != nil {
			return err
		}
		run.Log(ctx, "all worker kubelets authenticate with the new CA: the control planes are next")
	}
	return workersDroppedCAKey.Set(ctx, run, true)
}

func rotatesKubernetes(req rotateCARequest) bool {
	return slices.Contains(req.Options.APIs(), fleet.KubernetesAPI)
}

// lockAndWaitForInstalls takes the control plane lock and waits for servers that are becoming nodes.
func (o *Operations) lockAndWaitForInstalls(ctx context.Context, run *workflow.Run, c fleet.Cluster) error {
	if err := o.LockControlPlane(ctx, run, c); err != nil { // a rotation that failed has lost the lock
		return err
	}
	servers, err := o.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return err
	}
	for _, s := range servers {
		if s.State == fleet.Installing { // it may have the previous config
			return o.rotationPause(run, "the install of "+s.Name+" to finish", rotateNodeTimeout).
				WithCause(fleet.Cause{Code: fleet.CodeBusy, Servers: []string{s.Name}}).WithHint("finish or cancel it. Then: %s", operation.RetryCommand(run))
		}
	}

	s, finish, err := o.findHalfInstalledNode(ctx, servers)
	if err != nil {
		return err
	}
	if s.ID != "" { // its install was stopped after the rotation began
		return o.rotationPause(run, "the install of "+s.Name+", which already runs as a node, to finish", rotateNodeTimeout).
			WithCause(fleet.Cause{Code: fleet.CodeIsNode, Servers: []string{s.Name}}).WithHint("%s. Then: %s", finish, operation.RetryCommand(run))
	}
	return nil
}

// applyCAsToControlPlanes updates one control plane at a time, and returns them once all work with the cluster's CAs.
func (o *Operations) applyCAsToControlPlanes(
	ctx context.Context, run *workflow.Run, req rotateCARequest,
) ([]fleet.Server, error) {
	planes, err := o.Store.ControlPlanes(ctx, req.Cluster, fleet.NodeStates...)
	if err != nil {
		return nil, err
	}
	for _, s := range planes {
		why, err := o.applyCAs(ctx, &req.Cluster, s)
		if err == nil && why == "" && rotatesKubernetes(req) {
			why, err = o.staleCertificatesReason(ctx, req.Cluster, s)
		}
		if err != nil {
			return nil, err
		}
		if why != "" {
			return nil, o.nodeCAsPause(run, req.Cluster, s, why)
		}
	}
	return planes, nil
}

// applyCAsToWorkers updates all workers in parallel, and returns them once all have the CAs of c.
func (o *Operations) applyCAsToWorkers(ctx context.Context, run *workflow.Run, c fleet.Cluster) ([]fleet.Server, error) {
	workers, err := o.listWorkers(ctx, c)
	if err != nil {
		return nil, err
	}
	reasons, errs := make([]string, len(workers)), make([]error, len(workers))
	operation.ForEachParallel(len(workers), func(i int) { reasons[i], errs[i] = o.applyCAs(ctx, &c, workers[i]) })
	for i, s := range workers {
		if errs[i] != nil {
			return nil, errs[i]
		}
		if reasons[i] != "" {
			return nil, o.nodeCAsPause(run, c, s, reasons[i])
		}
	}
	return workers, nil
}

// nodeCAsPause returns the pause for a node that does not work with the CAs yet. It is long enough for a person to bring the
// node back, because the rotation cannot continue without it.
func (o *Operations) nodeCAsPause(run *workflow.Run, c fleet.Cluster, s fleet.Server, why string) error {
	return o.rotationPause(run, s.Name+" to use the updated CAs: "+why, rotateNodeTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address(), Servers: []string{s.Name}}).
		WithHint("check the node: %s. Bring it back, or detach it from the cluster: %s. Then: %s", fleet.Command("cluster health", c.Name), fleet.UnassignCommand(s.Ref()), operation.RetryCommand(run))
}

// rotationPause returns a pause with a note on how to reboot a control plane in the meantime. The rotation restarts API servers
// and so holds the control plane lock. A reboot would wait for the rotation, which may be waiting for that very node.
func (o *Operations) rotationPause(run *workflow.Run, waitingFor string, timeout time.Duration) *workflow.Pause {
	return o.WaitAtMost(waitingFor, rotatePollInterval, timeout).
		WithNote(fmt.Sprintf("To reboot a control plane, cancel this first. When it is back: %s", operation.RetryCommand(run)))
}

// applyCAs sets the cluster's CAs in the node's config if they differ. It returns why the node does not work with them yet, or "".
func (o *Operations) applyCAs(ctx context.Context, c *fleet.Cluster, s fleet.Server) (why string, err error) {
	_, err = o.editConfig(ctx, c, s, func(running []byte) ([]byte, bool, error) { return machineconfig.WithCAs(running, c) })
	if err == nil {
		err = o.verifyNextRoundLogin(ctx, *c, s)
	}
	switch {
	case talos.IsUnknownCA(err):
		return "Talos has not loaded the new CA yet", nil
	case fleet.KindOf(err) == fleet.Unavailable:
		return talos.ErrorText(talos.UnwrapCallError(err)), nil
	}
	return "", err
}

// verifyNextRoundLogin logs in to the node as will be required after the next round, so that the round locks nobody out.
func (o *Operations) verifyNextRoundLogin(ctx context.Context, c fleet.Cluster, s fleet.Server) error {
	_, newCAIssues, err := machineconfig.CARotationState(&c)
	switch {
	case err != nil || len(c.AcceptedSecrets) == 0:
		return err
	case newCAIssues:
		c.AcceptedSecrets = nil // the node's certificate must be from the new CA
	default:
		c.Secrets, c.AcceptedSecrets = c.AcceptedSecrets, c.Secrets // our certificate is from the new CA
	}
	return o.WithClusterNode(ctx, &c, s, func(ctx context.Context, node *talos.Node) error {
		_, err := node.Version(ctx)
		return err
	})
}

// staleCertificatesReason explains why a control plane does not yet run with the CAs in its config, or returns "". The old CA
// must stay until all do, because a kubelet gets its next certificate from any controller manager.
func (o *Operations) staleCertificatesReason(ctx context.Context, c fleet.Cluster, s fleet.Server) (string, error) {
	node, err := o.ConnectWith(ctx, &c, s)
	if err != nil {
		return "", err
	}
	defer node.Close()
	var podSecrets talos.StaticPodSecrets
	err = o.Prober.Query(ctx, func(ctx context.Context) error {
		podSecrets, err = node.StaticPodSecrets(ctx)
		return err
	})
	if err != nil {
		return transientErrorToReason(err)
	}
	if why, err := machineconfig.KubeconfigStaleReason(podSecrets.ControllerManagerKubeconfig, &c); why != "" || err != nil {
		return why, err
	}

	k, err := o.Kubernetes(ctx, c.ID)
	if err != nil {
		return transientErrorToReason(err)
	}
	defer k.Close()
	versions, err := k.StaticPodSecretsVersions(ctx, s.Hostname())
	if err != nil {
		return transientErrorToReason(err)
	}
	for _, component := range []string{fleet.APIServer, fleet.ControllerManager, fleet.Scheduler} {
		if version, ready := versions[component]; !ready || version < podSecrets.Version {
			return component + " has not restarted with its new certificates yet", nil
		}
	}
	if _, err := o.KubernetesVersionAt(ctx, c, "https://"+net.JoinHostPort(s.Address(), operation.APIPort)); err != nil {
		return transientErrorToReason(err)
	}
	return "", nil
}

// transientErrorToReason turns an error that may go away into a reason to wait. It returns other errors unchanged.
func transientErrorToReason(err error) (string, error) {
	if kind := fleet.KindOf(err); kind == fleet.Unavailable || kind == fleet.NotFound || kind == fleet.Forbidden {
		return talos.ErrorText(err), nil
	}
	return "", err
}

// waitForKubeletHeartbeats waits until every kubelet has sent a heartbeat since all nodes got their CAs. A node stays Ready for
// a while after its kubelet is locked out. keyPrefix distinguishes the waits within one step.
func (o *Operations) waitForKubeletHeartbeats(ctx context.Context, run *workflow.Run, c fleet.Cluster, keyPrefix string, nodes []fleet.Server) error {
	k, err := o.Kubernetes(ctx, c.ID)
	if err != nil {
		return err
	}
	defer k.Close()
	heartbeats, err := k.Heartbeats(ctx)
	if err != nil {
		return err
	}
	key := workflow.Key[time.Time](fmt.Sprintf("%s %d", keyPrefix, run.StepStarted().UnixMilli()))
	baseline, known, err := key.Lookup(run) // by the nodes' clocks
	if err != nil {
		return err
	}
	if !known {
		for _, at := range heartbeats {
			if at.After(baseline) {
				baseline = at
			}
		}
		if err := key.Set(ctx, run, baseline); err != nil {
			return err
		}
	}

	nodes = slices.DeleteFunc(nodes, func(s fleet.Server) bool {
		at, known := heartbeats[s.Hostname()]
		return !known || at.After(baseline)
	})
	if len(nodes) == 0 {
		return nil
	}
	var unreachable []string
	for _, s := range nodes {
		unreachable = append(unreachable, s.Name)
	}
	waitingFor := "the kubelets on " + fleet.JoinTruncated(unreachable, 5) + " to reauthenticate" + o.KubeletFailureSuffix(ctx, nodes[0]) // query only one; there may be hundreds
	return o.rotationPause(run, waitingFor, rotateNodeTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeNotReady, Servers: unreachable}).WithHint("check the nodes: %s. Then: %s", fleet.Command("cluster health", c.Name), operation.RetryCommand(run))
}
