package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/balancer"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Bootstrap starts the operation that bootstraps a new cluster's etcd. A cluster is bootstrapped only once.
func (o *Operations) Bootstrap(ctx context.Context, actor, clusterRef string) (fleet.Operation, error) {
	cluster, err := o.Store.Cluster(ctx, clusterRef)
	if err != nil {
		return fleet.Operation{}, err
	}
	if !cluster.BootstrappedAt.IsZero() {
		return fleet.Operation{}, fleet.Errorf(fleet.Refused, "cluster %s was bootstrapped on %s; a second bootstrap would split its etcd", cluster.Name, cluster.BootstrappedAt.Format(time.DateTime)).
			WithHint("a wiped control plane rejoins automatically. If etcd has permanently lost quorum: %s", fleet.Command("cluster recover", cluster.Name))
	}
	op, err := o.Enqueue(ctx, workflow.Request{Kind: verb.Bootstrap.Kind, ClusterID: cluster.ID, Actor: actor})
	if err != nil {
		return op, err
	}
	return op, o.AuditRequested(ctx, op, "bootstrap "+cluster.Name)
}

// EnsureBootstrap starts the bootstrap of a control plane's cluster, unless it is done or under way.
func (o *Operations) EnsureBootstrap(ctx context.Context, actor string, s fleet.Server) error {
	cluster, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if err != nil || !cluster.BootstrappedAt.IsZero() || s.Assignment.Role != fleet.ControlPlane {
		return err
	}
	_, err = o.Bootstrap(ctx, actor, cluster.ID)
	if fleet.KindOf(err) == fleet.Conflict {
		return nil // already under way
	}
	return err
}

func (o *Operations) bootstrapDefinition() operation.Definition {
	return operation.Definition{Verb: verb.Bootstrap, SkippableSteps: bootstrapSkipRules(), Steps: operation.FixedSteps(
		workflow.Step{Name: "choose the control plane", Do: o.ClusterStep(o.chooseControlPlane)},
		workflow.Step{Name: "bootstrap etcd", Do: o.ClusterStep(o.bootstrapEtcd)},
		workflow.Step{Name: "wait for etcd", Do: o.ClusterStep(o.waitForEtcdHealthy)},
		workflow.Step{Name: "wait for the Kubernetes API", Do: o.ClusterStep(o.waitForAPI)},
	)}
}

const (
	bootstrapPollInterval    = 2 * time.Second
	firstControlPlaneTimeout = 24 * time.Hour // installs of control planes may wait for restart budgets
	controlPlaneTimeout      = 30 * time.Minute
	etcdStartTimeout         = 45 * time.Minute // pulling its image may take 20 minutes
	endpointGracePeriod      = 10 * time.Minute
)

// chooseControlPlane picks the first control plane that is up and records the choice.
func (o *Operations) chooseControlPlane(ctx context.Context, run *workflow.Run, cluster fleet.Cluster) error {
	if !cluster.BootstrappedAt.IsZero() {
		return nil
	}
	previous := cluster.BootstrapServerID
	if previous != "" {
		if stillAssigned, err := o.isControlPlaneOf(ctx, cluster, previous); err != nil || stillAssigned {
			return err
		}
		if err := o.confirmNewBootstrapServer(ctx, run, cluster, previous); err != nil {
			return err
		}
	}

	planes, err := o.Store.ControlPlanes(ctx, cluster, fleet.NodeStates...)
	if err != nil {
		return err
	}
	for _, report := range o.queryEtcdServices(ctx, &cluster, planes) {
		if report.err != nil || report.etcd.State == "" {
			continue
		}
		chosen, err := o.claimBootstrap(ctx, cluster, previous, report.server.ID)
		if err != nil {
			return err
		}
		run.Log(ctx, "selected %s (%s)", report.server.Name, chosen)
		return nil
	}

	interval := o.Paced(bootstrapPollInterval)
	if len(planes) == 0 {
		interval = o.Paced(operation.WakeFallbackInterval) // the first control plane wakes the operation
	}
	return workflow.Wait("the first control plane of "+cluster.Name+" to come up", interval).WithTimeout(firstControlPlaneTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeNoControlPlane}).WithHint("install a control plane: %s. Then: %s", fleet.Command("server install", fleet.NamePlaceholder), operation.RetryCommand(run))
}

func (o *Operations) claimBootstrap(ctx context.Context, cluster fleet.Cluster, previousServerID, serverID string) (string, error) {
	if previousServerID == "" {
		return o.Store.ClaimBootstrap(ctx, cluster.ID, serverID)
	}
	return o.Store.ReassignBootstrap(ctx, cluster.ID, previousServerID, serverID)
}

// isControlPlaneOf reports whether the server is still assigned to the cluster as a control plane.
func (o *Operations) isControlPlaneOf(ctx context.Context, cluster fleet.Cluster, serverID string) (bool, error) {
	s, err := o.Store.Server(ctx, serverID)
	if fleet.KindOf(err) == fleet.NotFound {
		return false, nil
	}
	return s.Assignment.ClusterID == cluster.ID && s.Assignment.Role == fleet.ControlPlane, err
}

// confirmNewBootstrapServer allows another control plane to bootstrap after the chosen one was unassigned. If the bootstrap call was
// never made, etcd cannot split. Otherwise it asks, because only a person knows whether that etcd still runs.
func (o *Operations) confirmNewBootstrapServer(ctx context.Context, run *workflow.Run, cluster fleet.Cluster, previous string) error {
	called, err := o.bootstrapCalledOn(ctx, cluster)
	if err != nil || called == "" {
		return err
	}
	name := previous
	if s, err := o.Store.Server(ctx, previous); err == nil {
		name = s.Name
	}
	if answer, ok := run.Answer(); ok && strings.TrimSpace(answer) == name {
		return nil
	}
	return workflow.Ask(fleet.Question{Title: fmt.Sprintf("Has server %s permanently left cluster %s?", name, cluster.Name), Answers: []string{name}, Text: fmt.Sprintf("Server %s was asked to bootstrap etcd for cluster %s and was then detached. If it is still running, another bootstrap "+
		"splits the cluster. Wipe it or power it off permanently, then answer %s", name, cluster.Name, name)})
}

// bootstrapCalledKey is the setting that holds the server on which the bootstrap was called, or was about to be.
func bootstrapCalledKey(cluster fleet.Cluster) string { return "bootstrap-called." + cluster.ID }

func (o *Operations) bootstrapCalledOn(ctx context.Context, cluster fleet.Cluster) (serverID string, err error) {
	return o.Store.Setting(ctx, bootstrapCalledKey(cluster))
}

// bootstrapAcceptedKey is the setting that holds the ID of the boot that accepted the bootstrap call. Until etcd has data, a
// reboot makes the node forget the call.
func bootstrapAcceptedKey(cluster fleet.Cluster) string { return "bootstrap-taken." + cluster.ID }

// bootstrapEtcd repeats the bootstrap call until etcd has data somewhere in the cluster, and never after that. Even across
// crashes, it calls only the chosen server.
func (o *Operations) bootstrapEtcd(ctx context.Context, run *workflow.Run, cluster fleet.Cluster) error {
	if !cluster.BootstrappedAt.IsZero() {
		return nil
	}
	s, err := o.Store.Server(ctx, cluster.BootstrapServerID)
	if err != nil {
		return err
	}

	if s.Assignment.ClusterID != cluster.ID {
		return fleet.Errorf(fleet.Refused, "server %s was selected to bootstrap cluster %s, but has been detached", s.Name, cluster.Name).
			WithCause(fleet.Cause{Code: fleet.CodeAssignment, Servers: []string{s.Name}}).WithHint("to select another: %s", operation.RetryCommand(run))
	}
	running, err := o.findRunningEtcd(ctx, run, cluster, s)
	if err != nil {
		return err
	}

	if running != "" {
		run.Log(ctx, "%s", running)
		return o.Store.MarkBootstrapped(ctx, cluster.ID, o.Now())
	}
	if err := o.confirmImportedClusterIsGone(ctx, run, cluster); err != nil {
		return err
	}
	return o.startEtcd(ctx, run, cluster, s)
}

// confirmImportedClusterIsGone asks before a cluster that had nodes before its import gets a new etcd. Its old control planes may
// only be out of reach.
func (o *Operations) confirmImportedClusterIsGone(ctx context.Context, run *workflow.Run, cluster fleet.Cluster) error {
	ran, err := o.Store.Setting(ctx, manage.RanElsewhereKey(cluster))
	if err != nil || ran == "" {
		return err
	}
	if answer, ok := run.Answer(); ok && strings.TrimSpace(answer) == cluster.Name {
		return o.Store.SetSetting(ctx, manage.RanElsewhereKey(cluster), "")
	}
	return workflow.Ask(fleet.Question{Title: fmt.Sprintf("Bootstrap cluster %s again with no data?", cluster.Name), Answers: []string{cluster.Name}, Text: fmt.Sprintf(
		"Cluster %s had nodes before it was imported, and none of its old control planes is reachable. If one is still running, a bootstrap splits the cluster: cancel this operation "+
			"and adopt that server. If all are wiped or permanently powered off, answer %[1]s", cluster.Name)})
}

// startEtcd calls the bootstrap once per boot, and again if etcd has failed since, for example to pull its image.
func (o *Operations) startEtcd(ctx context.Context, run *workflow.Run, cluster fleet.Cluster, s fleet.Server) error {
	bootID, err := o.BootID(ctx, s)
	if err != nil {
		return o.waitIfUnreachable(run, err, "Talos on "+s.Name+" to respond", s)
	}
	state, err := o.Etcd.Service(ctx, &cluster, s)
	if err != nil {
		return o.waitIfUnreachable(run, err, "Talos on "+s.Name+" to respond", s)
	}
	acceptedIn, err := o.Store.Setting(ctx, bootstrapAcceptedKey(cluster))
	if err != nil {
		return err
	}

	waitingFor := fmt.Sprintf("etcd on %s to be ready for bootstrap (it is %s)", s.Name, state.State)
	if acceptedIn == bootID {
		waitingFor = fmt.Sprintf("etcd on %s to start (it is %s: %s)", s.Name, state.State, state.Message)
	}
	if isAwaitingBootstrap(state) && (state.State == "Failed" || acceptedIn != bootID) {
		if err := o.recordInitialKubernetes(ctx, cluster, s); err != nil {
			return err
		}
		if err := o.callBootstrap(ctx, cluster, s, bootID); err != nil {
			return o.waitIfUnreachable(run, err, "Talos on "+s.Name+" to accept the bootstrap", s)
		}
		if acceptedIn != bootID {
			run.Log(ctx, "bootstrapping etcd on %s", s.Name)
			waitingFor = "etcd on " + s.Name + " to start"
		}
	}
	return o.WaitAtMost(waitingFor, bootstrapPollInterval, etcdStartTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd, Servers: []string{s.Name}}).WithHint("check its log: %s. Then: %s", operation.ServiceLogsCommand(s, "etcd"), operation.RetryCommand(run))
}

// findRunningEtcd describes where the cluster already runs, or returns "". An unreachable control plane may have the data, so it
// waits for all nodes to answer. Once the bootstrap was called, it also waits for control planes whose install has failed.
func (o *Operations) findRunningEtcd(ctx context.Context, run *workflow.Run, cluster fleet.Cluster, chosen fleet.Server) (string, error) {
	called, err := o.bootstrapCalledOn(ctx, cluster)
	if err != nil {
		return "", err
	}
	planes, err := o.Store.ControlPlanes(ctx, cluster, append([]fleet.State{fleet.Known, fleet.Broken, fleet.Installing}, fleet.NodeStates...)...)
	if err != nil {
		return "", err
	}
	planes = slices.DeleteFunc(planes, func(s fleet.Server) bool { return s.State == fleet.Known && !s.IsUnadopted() })

	var unreachable *etcdReport
	for _, report := range o.queryEtcdServices(ctx, &cluster, planes) {
		mustAnswer := report.server.IsNode() || report.server.IsUnadopted() || report.server.ID == chosen.ID || called != "" && report.server.State == fleet.Broken
		switch {
		case report.etcd.HasData && called == "":
			return "etcd has data on " + report.server.Name + ": there is nothing to bootstrap", nil
		case report.etcd.HasData:
			return "etcd is running on " + report.server.Name, nil
		case report.err == nil && report.server.ID != chosen.ID && slices.Contains([]string{"Initialized", "Starting", "Waiting"}, report.etcd.State):
			if !report.server.IsNode() && o.RunsStandalone(ctx, report.server) { // its etcd has never started
				continue
			}
			report.err = fleet.Errorf(fleet.Unavailable, "its etcd is %s", report.etcd.State) // its disk may not be mounted yet
		}
		if report.err != nil && mustAnswer && unreachable == nil {
			unreachable = &report
		}
	}

	if unreachable != nil {
		return "", o.waitIfUnreachable(run, unreachable.err, "control plane "+unreachable.server.Name+" to report whether it has etcd data", unreachable.server)
	}

	// The secrets may have been imported from a cluster whose control planes are not in our records.
	if version := o.probeKubernetesVersion(ctx, cluster); version != "" {
		return "Kubernetes " + version + " responds at " + cluster.Endpoint + " with the cluster's certificates: there is nothing to bootstrap", nil
	}
	return "", nil
}

// probeKubernetesVersion returns the version of the cluster's API, or "" if none answers with its certificates. A working API
// implies a running etcd.
func (o *Operations) probeKubernetesVersion(ctx context.Context, cluster fleet.Cluster) string {
	version, err := o.fetchKubernetesVersion(ctx, cluster)
	if err != nil {
		return ""
	}
	return version
}

// recordInitialKubernetes records the Kubernetes version that the cluster starts with. All nodes join with it from the bootstrap on.
func (o *Operations) recordInitialKubernetes(ctx context.Context, cluster fleet.Cluster, s fleet.Server) error {
	rendered, err := o.Renderer.MachineConfig(ctx, s)
	if err != nil || rendered.Input.KubernetesVersion == cluster.KubernetesVersion {
		return err
	}
	updated := cluster
	updated.KubernetesVersion = rendered.Input.KubernetesVersion
	return o.Store.PatchCluster(ctx, cluster, updated)
}

// callBootstrap tells the node to start a new etcd, and records the boot that accepted the call.
func (o *Operations) callBootstrap(ctx context.Context, cluster fleet.Cluster, s fleet.Server, bootID string) error {
	if err := o.Store.SetSetting(ctx, bootstrapCalledKey(cluster), s.ID); err != nil {
		return err
	}
	err := o.ChangeNode(ctx, &cluster, s, func(ctx context.Context, node *talos.Node) error {
		return node.Bootstrap(ctx)
	})
	if fleet.KindOf(err) == fleet.Conflict { // etcd has just got data
		return nil
	}
	if err != nil {
		return err
	}
	return o.Store.SetSetting(ctx, bootstrapAcceptedKey(cluster), bootID)
}

// waitIfUnreachable turns an Unavailable error from a control plane into a pause, with a hint on how to continue if it never
// answers again.
func (o *Operations) waitIfUnreachable(run *workflow.Run, err error, waitingFor string, s fleet.Server) error {
	if fleet.KindOf(err) != fleet.Unavailable {
		return err
	}
	return o.WaitAtMost(waitingFor, bootstrapPollInterval, controlPlaneTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Servers: []string{s.Name}, Address: s.Address()}).
		WithHint("%v. If %s is permanently lost: %s, then %s", err, s.Name, fleet.UnassignCommand(s.Ref()), operation.RetryCommand(run))
}

// waitForEtcdHealthy waits for the etcd of the chosen server.
func (o *Operations) waitForEtcdHealthy(ctx context.Context, run *workflow.Run, cluster fleet.Cluster) error {
	if cluster.BootstrapServerID == "" {
		return nil
	}
	s, err := o.Store.Server(ctx, cluster.BootstrapServerID)
	if err != nil {
		return err
	}
	state, err := o.Etcd.Service(ctx, &cluster, s)
	waitingFor := fmt.Sprintf("etcd on %s to be healthy (it is %s)", s.Name, state.State)
	switch {
	case err != nil && fleet.KindOf(err) != fleet.Unavailable:
		return err
	case err != nil:
		waitingFor = "Talos on " + s.Name + " to respond"
	case state.State == "Running" && state.Healthy:
		return nil
	}
	return o.WaitAtMost(waitingFor, bootstrapPollInterval, controlPlaneTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd, Servers: []string{s.Name}}).WithHint("check its log: %s. Then: %s", operation.ServiceLogsCommand(s, "etcd"), operation.RetryCommand(run))
}

func (o *Operations) waitForAPI(ctx context.Context, run *workflow.Run, cluster fleet.Cluster) error {
	version, err := o.fetchKubernetesVersion(ctx, cluster)
	if fleet.KindOf(err) == fleet.Unavailable || errors.Is(err, context.DeadlineExceeded) {
		return o.WaitAtMost("the Kubernetes API of "+cluster.Name+" to respond", bootstrapPollInterval, controlPlaneTimeout).
			WithCause(fleet.Cause{Code: fleet.CodeAPIUnreachable, Address: cluster.Endpoint}).
			WithHint("%v. The endpoint %s and the control planes are unreachable. Check the nodes: %s. Then: %s", err, cluster.Endpoint, fleet.Command("cluster health", cluster.Name), operation.RetryCommand(run))
	}

	if err != nil {
		return err
	}
	if _, err := o.EnsureAddons(ctx, run.Operation().Actor, cluster.ID); err != nil { // the nodes may need their CNI
		return err
	}
	balancer.Update(ctx, o.Runner, run, cluster.ID)
	if why := o.EndpointProblem(ctx, cluster); why != "" {
		lost, err := o.isEndpointLost(ctx, run, cluster)
		if err != nil {
			return err
		}
		if !lost && o.Now().Sub(run.StepStarted()) < o.PacedTimeout(endpointGracePeriod) { // the endpoint may be a control plane that joins later
			return o.Wait("the Kubernetes API to respond at "+cluster.Endpoint+", as it does on a control plane",
				bootstrapPollInterval)
		}
		run.Warn(ctx, "%s", why)
	}
	run.Log(ctx, "Kubernetes %s is reachable", version)

	return o.RecordKubernetesVersion(ctx, cluster.ID, version)
}

// bootstrapSkipRules allows skipping only the last step, when etcd is known to run.
func bootstrapSkipRules() map[string]workflow.SkipRule {
	return map[string]workflow.SkipRule{"wait for the Kubernetes API": {
		Consequence: "The manager does not wait for the Kubernetes API to respond at the cluster endpoint. The Kubernetes version is recorded once a node is Ready.",
	}}
}

func (o *Operations) fetchKubernetesVersion(ctx context.Context, cluster fleet.Cluster) (version string, err error) {
	err = o.Prober.Query(ctx, func(ctx context.Context) error {
		k, err := o.Kubernetes(ctx, cluster.ID)
		if err != nil {
			return err
		}
		defer k.Close()
		version, err = k.Version(ctx)
		return err
	})
	return version, err
}
