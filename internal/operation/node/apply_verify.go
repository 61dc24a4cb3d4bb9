package node

import (
	"context"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A config may cut a node off or keep its kubelet from starting. Talos accepts it regardless, and Kubernetes keeps the node
// Ready for most of a minute. So the next node gets its config only after this one has proven to work with it.

// finishApply waits until the node is healthy, then records the remaining config drift.
func (o *Operations) finishApply(ctx context.Context, run *workflow.Run) error {
	if err := o.waitForHealthyAfterApply(ctx, run); err != nil {
		return err
	}
	req, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	state, err := applyKey.Get(run)
	if err != nil {
		return err
	}
	if err := o.verifyManifests(ctx, run, req, state); err != nil {
		return err
	}
	if err := o.waitForComponents(ctx, run, req); err != nil {
		return err
	}
	if err := o.waitForControllers(ctx, run, req, state); err != nil {
		return err
	}
	o.logApplyOutcome(ctx, run, req, state)
	if err := o.recordPendingReboot(ctx, run, req); err != nil {
		return err
	}
	rendered, err := o.Renderer.MachineConfig(ctx, req.Server)
	if err == nil {
		err = o.RecordConfigDrift(ctx, req.Server, rendered)
	}
	if fleet.KindOf(err) == fleet.Unavailable {
		return nil // it is compared again soon
	}
	return err
}

// logApplyOutcome comes after the last wait, because the step starts over after each one.
func (o *Operations) logApplyOutcome(ctx context.Context, run *workflow.Run, req operation.Request, state applyState) {
	switch {
	case state.Reboots:
		run.Log(ctx, "%s", state.Summary)
	case !state.needsHealthCheck():
	case state.WasUnhealthy:
		run.Warn(ctx, "%s was already unhealthy before this config, so the health check is skipped: check whether it recovers", req.Server.Name)
		run.SetOutcome("Applied, health not verified")
	default:
		run.Log(ctx, "node %s is Ready", req.Server.Hostname())
	}
	if state.Manifests {
		if err := o.warnOfManifestDrift(ctx, run, req); err != nil {
			run.Warn(ctx, "the manifests could not be compared with the cluster: %s", talos.ErrorText(err))
		}
	}
}

func (state applyState) needsHealthCheck() bool {
	return !state.SentAt.IsZero() && (state.MayDisrupt || len(state.Services) > 0)
}

// waitForHealthyAfterApply waits until a previously healthy node is healthy with its new config.
func (o *Operations) waitForHealthyAfterApply(ctx context.Context, run *workflow.Run) error {
	req, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	state, err := applyKey.Get(run)
	switch {
	case err != nil:
		return err
	case state.Reboots || !state.needsHealthCheck():
		return nil
	}

	what, after := "the new config to take effect on "+req.Server.Name, configEffectDelay
	if len(state.Services) > 0 {
		what, after = strings.Join(state.Services, ", ")+" on "+req.Server.Name+" to restart", operation.ServiceRestartDelay
	}
	if o.Now().Sub(state.SentAt) < o.Paced(after) {
		return o.Wait(what, servicePollInterval)
	}
	if _, bootErr := o.BootID(ctx, req.Server); bootErr != nil {
		return o.WaitAtMost("Talos on "+req.Server.Name+" to respond with its new config: "+talos.ErrorText(bootErr),
			servicePollInterval, serviceTimeout).
			WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: req.Server.Address(), Servers: []string{req.Server.Name}}).
			WithHint("the config may have cut it off: check the server's screen, and fix the config. An unreachable node must be reinstalled: %s, then %s",
				fleet.UnassignCommand(req.Server.Ref()), fleet.Command("server install", req.Server.Ref()))
	}
	if state.WasUnhealthy {
		return nil
	}

	if req.Server.Assignment.Role == fleet.ControlPlane && slices.Contains(state.Services, "kube-apiserver") {
		if _, err := o.KubernetesVersionAt(ctx, req.Cluster, "https://"+net.JoinHostPort(req.Server.Address(), operation.APIPort)); err != nil {
			return o.WaitAtMost("the API server of "+req.Server.Name+" to come back: "+talos.ErrorText(err),
				servicePollInterval, serviceTimeout).
				WithCause(fleet.Cause{Code: fleet.CodeAPIUnreachable, Servers: []string{req.Server.Name}}).
				WithHint("check the node: %s. If the config is wrong, fix it, then: %s", fleet.Command("cluster health", req.Cluster.Name), operation.RetryCommand(run))
		}
	}
	if err := o.waitForHeartbeat(ctx, run, req, state); err != nil {
		return err
	}
	if err := o.WaitForReadyQuietly(ctx, run, req.Server, o.NotReadyReason); err != nil {
		return err
	}
	return o.WaitForEtcdRejoin(ctx, req)
}

// waitForHeartbeat waits for a kubelet heartbeat sent after the config took effect. The kubelet sends one every ten seconds.
func (o *Operations) waitForHeartbeat(ctx context.Context, run *workflow.Run, req operation.Request, state applyState) error {
	var last time.Time
	err := o.withKubernetes(ctx, req.Cluster.ID, func(k *kube.Cluster) (err error) {
		last, err = k.Heartbeat(ctx, req.Server.Hostname())
		return err
	})
	if err != nil || last.IsZero() {
		return err
	}
	if state.Heartbeat.IsZero() {
		state.Heartbeat = last
		if err := applyKey.Set(ctx, run, state); err != nil {
			return err
		}
	}
	if last.After(state.Heartbeat) {
		return nil
	}
	what := "the kubelet on " + req.Server.Name + " to report to Kubernetes" + o.KubeletFailureSuffix(ctx, req.Server)
	return o.WaitAtMost(what, servicePollInterval, serviceTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeNotReady, Servers: []string{req.Server.Name}}).
		WithHint("it may fail to start with its new config: %s. If the config is wrong, fix it, then: %s", fleet.Command("node logs", req.Server.Ref(), "kubelet"), operation.RetryCommand(run))
}
