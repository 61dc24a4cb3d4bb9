package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Bootstrap starts etcd of a new cluster, once in its life.
func (o *Operations) Bootstrap(ctx context.Context, actor, clusterRef string) (fleet.Operation, error) {
	cluster, err := o.Store.Cluster(ctx, clusterRef)
	if err != nil {
		return fleet.Operation{}, err
	}
	if !cluster.BootstrappedAt.IsZero() {
		return fleet.Operation{}, fleet.Errorf(fleet.Refused, "cluster %s was bootstrapped on %s; a second bootstrap would split its etcd", cluster.Name, cluster.BootstrappedAt.Format(time.DateTime)).
			WithHint("a control plane that was wiped joins by itself. If etcd has lost its quorum for good: %s", fleet.Command("cluster recover", cluster.Name))
	}
	op, err := o.Engine.Enqueue(ctx, workflow.New{Kind: verb.Bootstrap.Kind, ClusterID: cluster.ID, Actor: actor})
	if err != nil {
		return op, err
	}
	return op, o.Audit(ctx, actor, verb.Bootstrap.Kind, "cluster", cluster.ID, "bootstrap "+cluster.Name)
}

// EnsureBootstrap has a new cluster bootstrapped as soon as its first control plane is up.
func (o *Operations) EnsureBootstrap(ctx context.Context, actor string, s fleet.Server) error {
	cluster, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil || !cluster.BootstrappedAt.IsZero() || s.Assignment.Role != fleet.ControlPlane {
		return err
	}
	_, err = o.Bootstrap(ctx, actor, cluster.ID)
	if fleet.KindOf(err) == fleet.Conflict {
		return nil // it is under way
	}
	return err
}

func (o *Operations) bootstrapWork() operation.Definition {
	return operation.Definition{Verb: verb.Bootstrap, SkippableSteps: bootstrapSkips(), Steps: operation.FixedSteps(
		workflow.Step{Name: "choose the control plane", Do: o.chooseControlPlane},
		workflow.Step{Name: "bootstrap etcd", Do: o.bootstrapEtcd},
		workflow.Step{Name: "wait for etcd", Do: o.waitEtcd},
		workflow.Step{Name: "wait for the Kubernetes API", Do: o.waitAPI},
	)}
}

const (
	bootstrapLook   = 2 * time.Second
	bootstrapGiveUp = 24 * time.Hour // installs of control planes may wait for restart budgets
	planeGiveUp     = 30 * time.Minute
	etcdGiveUp      = 45 * time.Minute // its image may take 20
	endpointTime    = 10 * time.Minute
)

// chooseControlPlane takes the first control plane that has come up and writes the choice down.
func (o *Operations) chooseControlPlane(ctx context.Context, run *workflow.Run) error {
	cluster, err := o.Store.Cluster(ctx, run.Operation().ClusterID)
	if err != nil || !cluster.BootstrappedAt.IsZero() {
		return err
	}
	lost := cluster.BootstrapServerID
	if lost != "" {
		if stays, err := o.belongs(ctx, cluster, lost); err != nil || stays {
			return err
		}
		if err := o.mayChooseAgain(ctx, run, cluster, lost); err != nil {
			return err
		}
	}

	planes, err := o.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
	if err != nil {
		return err
	}
	for _, w := range o.askAll(ctx, &cluster, planes) {
		if w.err != nil || w.etcd.State == "" {
			continue
		}
		chosen, err := o.claim(ctx, cluster, lost, w.server.ID)
		if err != nil {
			return err
		}
		run.Log(ctx, "chosen: %s (%s)", w.server.Name, chosen)
		return nil
	}

	again := o.Paced(bootstrapLook)
	if len(planes) == 0 {
		again = o.Paced(operation.WakeFallbackInterval) // the first one wakes it
	}
	return workflow.Wait("the first control plane of "+cluster.Name+" to come up", again).Within(bootstrapGiveUp).
		Because(fleet.Cause{Code: fleet.CodeNoControlPlane}).WithHint("install a control plane: %s. Then: %s", fleet.Command("server install", fleet.NamePlaceholder), operation.RetryCommand(run))
}

func (o *Operations) claim(ctx context.Context, cluster fleet.Cluster, lost, serverID string) (string, error) {
	if lost == "" {
		return o.Store.ClaimBootstrap(ctx, cluster.ID, serverID)
	}
	return o.Store.ClaimBootstrapAgain(ctx, cluster.ID, lost, serverID)
}

// belongs says whether a server is a control plane of the cluster still, as our records have it.
func (o *Operations) belongs(ctx context.Context, cluster fleet.Cluster, serverID string) (bool, error) {
	s, err := o.Store.Server(ctx, serverID)
	if fleet.KindOf(err) == fleet.NotFound {
		return false, nil
	}
	return s.Assignment.ClusterID == cluster.ID && s.Assignment.Role == fleet.ControlPlane, err
}

// mayChooseAgain lets another control plane bootstrap when somebody took the chosen one out of the cluster. If the
// call to it was never made, nothing can be split. Else only a person knows whether its etcd runs somewhere.
func (o *Operations) mayChooseAgain(ctx context.Context, run *workflow.Run, cluster fleet.Cluster, lost string) error {
	called, err := o.called(ctx, cluster)
	if err != nil || called == "" {
		return err
	}
	name := lost
	if s, err := o.Store.Server(ctx, lost); err == nil {
		name = s.Name
	}
	if answer, ok := run.Answer(); ok && strings.TrimSpace(answer) == name {
		return nil
	}
	return workflow.Ask(fleet.Question{Title: fmt.Sprintf("Did server %s leave cluster %s for good?", name, cluster.Name), Answers: []string{name}, Text: fmt.Sprintf("Server %s was asked to bootstrap the etcd of cluster %s and was taken out of the cluster then. If it still runs, another bootstrap "+
		"splits the cluster. Wipe it or switch it off for good; then answer with %s", name, cluster.Name, name)})
}

// callKey is the setting that remembers that a cluster's bootstrap was called, or was just about to be, and on which
// server.
func callKey(cluster fleet.Cluster) string { return "bootstrap-called." + cluster.ID }

func (o *Operations) called(ctx context.Context, cluster fleet.Cluster) (serverID string, err error) {
	return o.Store.Setting(ctx, callKey(cluster))
}

// takenKey is the setting that remembers in which boot the server took the call. Until etcd has data, only the memory of that boot knows of it.
func takenKey(cluster fleet.Cluster) string { return "bootstrap-taken." + cluster.ID }

// bootstrapEtcd calls until etcd has data somewhere in the cluster: from then on, never again. It is never called on another server than the chosen
// one, whatever crashes.
func (o *Operations) bootstrapEtcd(ctx context.Context, run *workflow.Run) error {
	cluster, err := o.Store.Cluster(ctx, run.Operation().ClusterID)
	if err != nil || !cluster.BootstrappedAt.IsZero() {
		return err
	}
	s, err := o.Store.Server(ctx, cluster.BootstrapServerID)
	if err != nil {
		return err
	}

	if s.Assignment.ClusterID != cluster.ID {
		return fleet.Errorf(fleet.Refused, "server %s was chosen to bootstrap cluster %s, and taken out of it", s.Name, cluster.Name).
			WithCause(fleet.Cause{Code: fleet.CodeAssignment, Servers: []string{s.Name}}).WithHint("choose another: %s", operation.RetryCommand(run))
	}
	running, err := o.runsAlready(ctx, run, cluster, s)
	if err != nil {
		return err
	}

	if running != "" {
		run.Log(ctx, "%s", running)
		return o.Store.MarkBootstrapped(ctx, cluster.ID, o.Now())
	}
	return o.startEtcd(ctx, run, cluster, s)
}

// startEtcd calls once in each boot, and again if etcd has failed since: without its image, for example.
func (o *Operations) startEtcd(ctx context.Context, run *workflow.Run, cluster fleet.Cluster, s fleet.Server) error {
	boot, err := o.BootID(ctx, s)
	if err != nil {
		return o.waitForPlane(run, err, "Talos on "+s.Name+" to answer", s)
	}
	state, err := o.Etcd.Service(ctx, &cluster, s)
	if err != nil {
		return o.waitForPlane(run, err, "Talos on "+s.Name+" to answer", s)
	}
	taken, err := o.Store.Setting(ctx, takenKey(cluster))
	if err != nil {
		return err
	}

	what := fmt.Sprintf("etcd on %s to wait for its bootstrap (it is %s)", s.Name, state.State)
	if taken == boot {
		what = fmt.Sprintf("etcd on %s to start (it is %s: %s)", s.Name, state.State, state.Message)
	}
	if awaitsData(state) && (state.State == "Failed" || taken != boot) {
		if err := o.noteKubernetes(ctx, cluster, s); err != nil {
			return err
		}
		if err := o.callBootstrap(ctx, cluster, s, boot); err != nil {
			return o.waitForPlane(run, err, "Talos on "+s.Name+" to take the bootstrap", s)
		}
		if taken != boot {
			run.Log(ctx, "%s bootstraps etcd", s.Name)
			what = "etcd on " + s.Name + " to start"
		}
	}
	return workflow.Wait(what, o.Paced(bootstrapLook)).Within(o.Paced(etcdGiveUp)).
		Because(fleet.Cause{Code: fleet.CodeEtcd, Servers: []string{s.Name}}).WithHint("read its log: %s. Then: %s", operation.ServiceLogsCommand(s, "etcd"), operation.RetryCommand(run))
}

// runsAlready says where the cluster runs, "" if nowhere. A control plane that is known but does not answer may
// be the one, so nothing is certain until all have answered: those that run as nodes, and once the call was made, those
// whose install broke later, too.
func (o *Operations) runsAlready(ctx context.Context, run *workflow.Run, cluster fleet.Cluster, chosen fleet.Server) (string, error) {
	called, err := o.called(ctx, cluster)
	if err != nil {
		return "", err
	}
	planes, err := o.Store.ControlPlanes(ctx, cluster, append([]fleet.State{fleet.Broken, fleet.Installing}, fleet.NodeStates...)...)
	if err != nil {
		return "", err
	}

	var silent *word
	for _, w := range o.askAll(ctx, &cluster, planes) {
		must := w.server.IsNode() || w.server.ID == chosen.ID || called != "" && w.server.State == fleet.Broken
		switch {
		case w.etcd.Data && called == "":
			return "etcd has data on " + w.server.Name + ": there is nothing to bootstrap", nil
		case w.etcd.Data:
			return "etcd runs on " + w.server.Name, nil
		case w.err == nil && w.server.ID != chosen.ID && slices.Contains([]string{"Initialized", "Starting", "Waiting"}, w.etcd.State):
			w.err = fleet.Errorf(fleet.Unavailable, "etcd there is %s", w.etcd.State) // its disk may not be mounted
		}
		if w.err != nil && must && silent == nil {
			silent = &w
		}
	}

	if silent != nil {
		return "", o.waitForPlane(run, silent.err, "control plane "+silent.server.Name+" to say whether its etcd has data", silent.server)
	}

	// Secrets may have been brought along from a cluster whose control planes are not in our records.
	if version := o.answersAsKubernetes(ctx, cluster); version != "" {
		return "Kubernetes " + version + " answers at " + cluster.Endpoint + " with the cluster's certificates: there is nothing to bootstrap", nil
	}
	return "", nil
}

// answersAsKubernetes gives the version of the Kubernetes API at the cluster's endpoint, "" if none answers with its
// certificates. There is no API without an etcd.
func (o *Operations) answersAsKubernetes(ctx context.Context, cluster fleet.Cluster) (version string) {
	err := talos.Look(ctx, func(ctx context.Context) error {
		k, err := o.Kubernetes(ctx, cluster.ID)
		if err != nil {
			return err
		}
		defer k.Close()
		version, err = k.Version(ctx)
		return err
	})
	if err != nil {
		return ""
	}
	return version
}

// noteKubernetes writes down which Kubernetes the cluster begins with: from its bootstrap on, all join with that.
func (o *Operations) noteKubernetes(ctx context.Context, cluster fleet.Cluster, s fleet.Server) error {
	made, err := o.Renderer.MachineConfig(ctx, s)
	if err != nil || made.Input.KubernetesVersion == cluster.KubernetesVersion {
		return err
	}
	begins := cluster
	begins.KubernetesVersion = made.Input.KubernetesVersion
	return o.Store.ChangeCluster(ctx, cluster, begins)
}

// callBootstrap has the node begin a new etcd, and notes in which boot it took that.
func (o *Operations) callBootstrap(ctx context.Context, cluster fleet.Cluster, s fleet.Server, boot string) error {
	if err := o.Store.SetSetting(ctx, callKey(cluster), s.ID); err != nil {
		return err
	}
	err := o.at(ctx, cluster, s, func(ctx context.Context, node *talos.Node) error { return talos.Look(ctx, node.Bootstrap) })
	if fleet.KindOf(err) == fleet.Conflict { // it has data since a moment ago
		return nil
	}
	if err != nil {
		return err
	}
	return o.Store.SetSetting(ctx, takenKey(cluster), boot)
}

// waitForPlane waits for a control plane that may never answer again, and says how to go on without it.
func (o *Operations) waitForPlane(run *workflow.Run, err error, what string, s fleet.Server) error {
	if fleet.KindOf(err) != fleet.Unavailable {
		return err
	}
	return workflow.Wait(what, o.Paced(bootstrapLook)).Within(o.Paced(planeGiveUp)).
		Because(fleet.Cause{Code: fleet.CodeTalosUnreachable, Servers: []string{s.Name}, Address: s.Address()}).
		WithHint("%v. If %s is lost for good: %s, then %s", err, s.Name, operation.UnassignCommand(s), operation.RetryCommand(run))
}

// waitEtcd waits until the etcd of the chosen server is healthy.
func (o *Operations) waitEtcd(ctx context.Context, run *workflow.Run) error {
	cluster, err := o.Store.Cluster(ctx, run.Operation().ClusterID)
	if err != nil || cluster.BootstrapServerID == "" {
		return err
	}
	s, err := o.Store.Server(ctx, cluster.BootstrapServerID)
	if err != nil {
		return err
	}
	state, err := o.Etcd.Service(ctx, &cluster, s)
	what := fmt.Sprintf("etcd on %s to be healthy (it is %s)", s.Name, state.State)
	switch {
	case err != nil && fleet.KindOf(err) != fleet.Unavailable:
		return err
	case err != nil:
		what = "Talos on " + s.Name + " to answer"
	case state.State == "Running" && state.Healthy:
		return nil
	}
	return workflow.Wait(what, o.Paced(bootstrapLook)).Within(o.Paced(planeGiveUp)).
		Because(fleet.Cause{Code: fleet.CodeEtcd, Servers: []string{s.Name}}).WithHint("read its log: %s. Then: %s", operation.ServiceLogsCommand(s, "etcd"), operation.RetryCommand(run))
}

func (o *Operations) waitAPI(ctx context.Context, run *workflow.Run) error {
	cluster, err := o.Store.Cluster(ctx, run.Operation().ClusterID)
	if err != nil {
		return err
	}
	version := ""
	err = talos.Look(ctx, func(ctx context.Context) error {
		k, err := o.Kubernetes(ctx, cluster.ID)
		if err != nil {
			return err
		}
		defer k.Close()
		version, err = k.Version(ctx)
		return err
	})
	if fleet.KindOf(err) == fleet.Unavailable || errors.Is(err, context.DeadlineExceeded) {
		return workflow.Wait("the Kubernetes API of "+cluster.Name+" to answer", o.Paced(bootstrapLook)).Within(o.Paced(planeGiveUp)).
			Because(fleet.Cause{Code: fleet.CodeAPIUnreachable, Address: cluster.Endpoint}).
			WithHint("%v. Neither the endpoint %s nor a control plane answers: %s says how the nodes are. Then: %s", err, cluster.Endpoint, fleet.Command("cluster health", cluster.Name), operation.RetryCommand(run))
	}

	if err != nil {
		return err
	}
	if why := o.EndpointProblem(ctx, cluster); why != "" {
		lost, err := o.endpointLost(ctx, run, cluster)
		if err != nil {
			return err
		}
		if !lost && o.Now().Sub(run.StepStarted()) < o.Paced(endpointTime) { // it may be that of a control plane that joins later
			return workflow.Wait("the Kubernetes API to answer at "+cluster.Endpoint+", as it does on a control plane", o.Paced(bootstrapLook))
		}
		run.Warn(ctx, "%s", why)
	}
	run.Log(ctx, "Kubernetes %s answers", version)

	return o.RecordKubernetesVersion(ctx, cluster.ID, version)
}

// bootstrapSkips are for the last step of a bootstrap: etcd runs, and that was looked at.
func bootstrapSkips() map[string]workflow.Skipping {
	return map[string]workflow.Skipping{"wait for the Kubernetes API": {
		NotDone: "Nobody waits for the Kubernetes API to answer at the cluster's endpoint. Which Kubernetes the cluster runs is noted once one of its nodes is Ready.",
	}}
}
