package install

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// clusterGiveUp is long: control planes may be installed after this server, and wait for restart budgets.
const clusterGiveUp = 24 * time.Hour

// waitControlPlane has a worker wait until its cluster is bootstrapped: only a control plane gives it the certificate
// with which its API answers (trustd). From then on the node's own time counts.
func (o *Operations) waitControlPlane(ctx context.Context, run *workflow.Run) error {
	s, _, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	if s.Assignment.Role == fleet.ControlPlane {
		return nil
	}

	cluster, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil || !cluster.BootstrappedAt.IsZero() {
		return err
	}
	all, err := o.LastBootstrap(ctx, cluster.ID)
	if err != nil {
		return err
	}

	what := "a control plane of " + cluster.Name + " to be installed: nobody has ordered its bootstrap"
	switch {
	case len(all) > 0 && all[0].State.IsFinal():
		what = "the bootstrap of " + cluster.Name + ", which has " + string(all[0].State) + ": talos-manager operation retry " + all[0].ID
	case len(all) > 0:
		what = "the bootstrap of " + cluster.Name + ", operation " + all[0].ID
	}
	return workflow.Wait(what, o.Paced(operation.NodePollInterval)).Within(clusterGiveUp).
		Because(fleet.Cause{Code: fleet.CodeNoControlPlane}).WithHint("install a control plane: %s. Then: %s", fleet.Command("server install", fleet.NamePlaceholder), operation.RetryCommand(run))
}

const (
	nodeLook   = 2 * time.Second
	nodeGiveUp = 20 * time.Minute
)

// checkNode looks whether the node that came up is the one that was installed.
func (o *Operations) checkNode(ctx context.Context, run *workflow.Run) error {
	s, _, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	node, err := o.Connect(ctx, s)
	if err != nil {
		return err
	}
	defer node.Close()

	var p plan
	if _, err := run.Get(planKey, &p); err != nil {
		return err
	}
	err = talos.Look(ctx, func(ctx context.Context) error { return o.isTheOne(ctx, run, node, s, p) })
	if err == nil {
		if err := o.Store.Disarm(ctx, s.ID); err != nil { // its code opened what it was for
			return err
		}
		if err := o.tellNewcomer(ctx, run, s); err != nil {
			return err
		}
		return o.SetServerState(ctx, s, fleet.Configured)
	}

	if fleet.KindOf(err) != fleet.Unavailable {
		return err
	}
	if again, err := o.lostItsConfig(ctx, run, s); again || err != nil {
		return err
	}

	hint, code := fleet.Advicef("it fetched its config, but port 50000 does not answer: %v", err), fleet.CodeTalosUnreachable
	if arm, err := o.Store.ArmOf(ctx, s.ID); err == nil && arm.Useless() {
		hint = fleet.Advicef("it fetched its config and asked for it again: it cannot use it. Either another Talos than %s boots, from another disk perhaps, or it refuses the config; its screen says which. Correct that; then %s gives it a new one-time code", p.TalosVersion, operation.RetryCommand(run))
		code = fleet.CodeConfigRefused
	}
	return workflow.Wait("Talos on "+s.Name+" to answer with the cluster's certificates", o.Paced(nodeLook)).Within(o.Paced(nodeGiveUp)).
		Because(fleet.Cause{Code: code, Address: s.Address()}).WithHint("%s", hint)
}

// tellNewcomer gives a node the endpoint that its cluster was given after the node got its config.
func (o *Operations) tellNewcomer(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	cluster, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil {
		return err
	}
	changed, err := o.ApplyEndpoint(ctx, &cluster, s)
	if err != nil {
		run.Warn(ctx, "it is not certain that the node has the endpoint %s: %v", cluster.Endpoint, err)
	} else if changed {
		run.Log(ctx, "the endpoint changed meanwhile: the node has %s now", cluster.Endpoint)
	}
	return nil
}

// lostItsConfig pushes the config once more to a machine that is in maintenance mode again: its power may have been lost while
// Talos installed itself. A machine that fetches its config does so again by itself, and nobody else is to get it.
func (o *Operations) lostItsConfig(ctx context.Context, run *workflow.Run, s fleet.Server) (again bool, err error) {
	if way, err := o.delivery(run); err != nil || way != fleet.Push {
		return false, err
	}
	var p pushed
	if _, err := run.Get(pushKey, &p); err != nil || o.Now().Sub(p.Sending) < o.Paced(pushTaken) {
		return false, err
	}

	door := o.ProbeTalos(ctx, s)
	if door.Configured || door.Err != nil {
		return false, nil
	}
	if p.Lost.IsZero() {
		p.Lost = o.Now()
		if err := run.Set(ctx, pushKey, p); err != nil {
			return false, err
		}
	}

	if err := o.recognise(ctx, run, s, door.Fingerprint, p.Lost); err != nil { // the certificate is a new one
		return false, err
	}
	run.Warn(ctx, "%s is in maintenance mode, without its config: the power may have been lost while Talos installed itself. It gets the config once more", s.Name)
	if err := run.Set(ctx, pushKey, pushed{Seen: o.Now(), Pin: door.Fingerprint}); err != nil {
		return false, err
	}

	_, driver, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return false, err
	}
	if err := o.pushConfig(ctx, run, s, driver); err != nil {
		return false, err
	}
	return true, workflow.Wait("Talos on "+s.Name+" to answer with the cluster's certificates", o.Paced(nodeLook))
}

func (o *Operations) isTheOne(ctx context.Context, run *workflow.Run, node *talos.Node, s fleet.Server, p plan) error {
	version, err := node.Version(ctx)
	if err != nil {
		return err
	}
	var b boot
	if _, err := run.Get(bootKey, &b); err != nil {
		return err
	}

	switch {
	case p.Installer != "": // it is upgraded once it has joined
	case !p.installs(version.Tag) && b.Maintenance != "":
		return fleet.Errorf(fleet.Unavailable, "it runs Talos %s, and installs %s", version.Tag, p.TalosVersion)
	case !p.installs(version.Tag):
		return otherTalos(s, version.Tag, p.TalosVersion)
	}

	id, err := node.Identity(ctx)
	if err != nil {
		return err
	}
	if id.UUID != s.NodeUUID() {
		return fleet.Errorf(fleet.Refused, "the node at %s has UUID %s, server %s has %s: another machine answers", s.Address(), id.UUID, s.Name, s.NodeUUID()).
			WithCause(fleet.Cause{Code: fleet.CodeOtherMachine, Address: s.Address()}).WithHint("check at Hetzner whose address this is; then install again: %s", operation.RetryCommand(run))
	}
	run.Log(ctx, "Talos %s runs, hostname %s", version.Tag, id.Hostname)
	if s.TalosVersion != version.Tag {
		if err := o.Store.SetVersions(ctx, s.ID, version.Tag, ""); err != nil { // its Kubernetes is known once it has joined
			return err
		}
	}

	return o.RecordNodeUUID(ctx, s, id.UUID)
}

func (o *Operations) waitKubernetes(ctx context.Context, run *workflow.Run) error {
	s, _, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	if err := o.SetServerState(ctx, s, fleet.Configured); err != nil { // it may be broken, and tried again
		return err
	}
	return o.WaitForReady(ctx, run, s, o.NotReadyReason)
}

func (o *Operations) labelNode(ctx context.Context, run *workflow.Run) error {
	s, _, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	if err := o.Store.Disarm(ctx, s.ID); err != nil { // its code opened what it was for
		return err
	}
	state := joinedAs(run)
	err = o.mark(ctx, run, s)
	switch kind := fleet.KindOf(err); {
	case err == nil:
		return o.SetServerState(ctx, s, state)
	case state != fleet.Ready && (kind == fleet.NotFound || kind == fleet.Unavailable): // as nobody waited for it
		return workflow.Wait("node "+s.Hostname()+" to be there for its labels: "+err.Error(), o.Paced(operation.NodePollInterval)).Within(o.Paced(operation.NodeReadyTimeout)).
			Because(fleet.Cause{Code: fleet.CodeNotReady}).WithHint("to go on without: %s", fleet.Command("operation skip", run.ID(), "--step", strconv.Quote(stepLabel)))
	}
	return err
}

// mark puts on a server's node what the rules say.
func (o *Operations) mark(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	k, err := o.Kubernetes(ctx, s.Assignment.ClusterID)
	if err != nil {
		return err
	}
	defer k.Close()
	rules, err := o.Store.Rules(ctx, s.Assignment.ClusterID)
	if err != nil {
		return err
	}
	n, err := k.Node(ctx, s.Hostname())
	if err != nil {
		return err
	}
	labels, taints := fleet.LabelsAndTaintsFor(&s, n.NonRuleLabels(), rules)
	if err := k.ApplyRules(ctx, n.Name, labels, taints); err != nil {
		return err
	}
	if len(labels)+len(taints) > 0 {
		run.Log(ctx, "labelled and tainted: %s", listing(labels, taints))
	}
	return nil
}

// listing writes labels and taints as kubectl does.
func listing(labels map[string]string, taints []fleet.Taint) string {
	var out []string
	for _, key := range slices.Sorted(maps.Keys(labels)) {
		out = append(out, key+"="+labels[key])
	}
	for _, t := range taints {
		out = append(out, t.String())
	}
	return strings.Join(out, ", ")
}
