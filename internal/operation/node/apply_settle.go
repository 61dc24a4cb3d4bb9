package node

import (
	"context"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A config may cut a node off, or keep its kubelet from starting. Talos takes it all the same, and Kubernetes says for most of a minute that the node is
// Ready. So the next node gets its config only when this one has shown that it works with it.

// settle notes, once the node is well, what still differs.
func (o *Operations) settle(ctx context.Context, run *workflow.Run) error {
	if err := o.waitWell(ctx, run); err != nil {
		return err
	}
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	if err := o.waitParts(ctx, run, in); err != nil {
		return err
	}
	if err := o.noteWaiting(ctx, run, in); err != nil {
		return err
	}
	made, err := o.Renderer.MachineConfig(ctx, in.Server)
	if err == nil {
		err = o.RecordConfigDrift(ctx, in.Server, made)
	}
	if fleet.KindOf(err) == fleet.Unavailable {
		return nil // it is asked again soon
	}
	return err
}

// waitWell waits until a node that was well is so again with its new config.
func (o *Operations) waitWell(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	a, err := appliedIn(run)
	switch {
	case err != nil:
		return err
	case a.Reboots:
		run.Log(ctx, "%s", a.When)
		return nil
	case a.Given.IsZero() || !a.Holds && len(a.Services) == 0:
		return nil
	}

	what, after := "the new config to be in effect on "+in.Server.Name, holdsAfter
	if len(a.Services) > 0 {
		what, after = strings.Join(a.Services, ", ")+" on "+in.Server.Name+" to restart", restartsAfter
	}
	if o.Now().Sub(a.Given) < o.Paced(after) {
		return workflow.Wait(what, o.Paced(serviceLook))
	}
	if _, silent := o.BootID(ctx, in.Server); silent != nil {
		return workflow.Wait("Talos on "+in.Server.Name+" to answer with its new config: "+talos.ErrorText(silent), o.Paced(serviceLook)).Within(o.Paced(serviceGiveUp)).
			Because(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: in.Server.Address(), Servers: []string{in.Server.Name}}).
			WithHint("the config may have cut it off: look at the server's screen, and change the setting. A node that nobody reaches gets it only with a new install: %s, then %s",
				operation.UnassignCommand(in.Server), fleet.Command("server install", in.Server.Name))
	}
	if a.Unwell {
		run.Warn(ctx, "%s was not well before it got this config, so it is not waited for: see whether it recovers", in.Server.Name)
		return nil
	}

	if in.Server.Assignment.Role == fleet.ControlPlane && slices.Contains(a.Services, "kube-apiserver") {
		if _, err := o.KubernetesVersionAt(ctx, in.Cluster, "https://"+net.JoinHostPort(in.Server.Address(), operation.APIPort)); err != nil {
			return workflow.Wait("the API server of "+in.Server.Name+" to be back: "+talos.ErrorText(err), o.Paced(serviceLook)).Within(o.Paced(serviceGiveUp)).
				Because(fleet.Cause{Code: fleet.CodeAPIUnreachable, Servers: []string{in.Server.Name}}).
				WithHint("look at the node: %s. If a setting is wrong, change it, then: %s", fleet.Command("cluster health", in.Cluster.Name), operation.RetryCommand(run))
		}
	}
	if err := o.waitHeard(ctx, run, in, a); err != nil {
		return err
	}
	if err := o.WaitForReady(ctx, run, in.Server, o.NotReadyReason); err != nil {
		return err
	}
	return o.WaitForEtcdRejoin(ctx, in)
}

// waitHeard waits until the kubelet of a node has told Kubernetes of itself since its config is in effect. It does so every ten seconds.
func (o *Operations) waitHeard(ctx context.Context, run *workflow.Run, in operation.Request, a applied) error {
	var last time.Time
	err := o.withKubernetes(ctx, in.Cluster.ID, func(k *kube.Cluster) (err error) {
		last, err = k.Heartbeat(ctx, in.Server.Hostname())
		return err
	})
	if err != nil || last.IsZero() {
		return err
	}
	if a.Heard.IsZero() {
		a.Heard = last
		if err := run.Set(ctx, applyKey, a); err != nil {
			return err
		}
	}
	if last.After(a.Heard) {
		return nil
	}
	what := "the kubelet of " + in.Server.Name + " to tell Kubernetes of itself" + o.KubeletFailure(ctx, in.Server)
	return workflow.Wait(what, o.Paced(serviceLook)).Within(o.Paced(serviceGiveUp)).
		Because(fleet.Cause{Code: fleet.CodeNotReady, Servers: []string{in.Server.Name}}).
		WithHint("it may not start with its new config: %s. If a setting is wrong, change it, then: %s", fleet.Command("node logs", in.Server.Name, "kubelet"), operation.RetryCommand(run))
}
