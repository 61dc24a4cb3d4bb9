package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A cluster moves from one CA to the next in three rounds, and pods restart before the last one:
//
//	all trust both → the new one issues → pods restart → workers drop the old one → control planes do
//
// The cluster's record defines what each node should have; see fleet.Cluster.AcceptedSecrets. So a node installed in the
// meantime gets the right config, and after a crash the progress can be derived from the record and the nodes.

type rotateCARequest = operation.TypedRequest[verb.RotateCAOptions]

func (o *Operations) rotateCADefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.RotateCA, Precheck: operation.TypedCheck(o.checkRotate),
		Confirmation: operation.TypedPreview(o.rotateQuestion), RetryPoint: o.rotateRetryPoint,
		SkippableSteps: map[string]workflow.SkipRule{restartPodsStep: {Consequence: "Pods that were not restarted may still use the old CA, and cannot use the Kubernetes API until they restart."}},
		Steps: operation.FixedSteps(
			workflow.Step{Name: "look at the nodes", Do: operation.TypedStep(o.Runner, o.lockAndCheckRotate)},
			workflow.Step{Name: generateCAsStep, Do: operation.TypedStep(o.Runner, o.generateCAs)},
			workflow.Step{Name: "have all nodes believe them", Do: o.distributeCAs},
			workflow.Step{Name: "issue certificates by them", Do: operation.TypedStep(o.Runner, o.switchToNewCAs)},
			workflow.Step{Name: restartPodsStep, Do: operation.TypedStep(o.Runner, o.restartPodsForNewCA)},
			workflow.Step{Name: "forget the old ones", Do: operation.TypedStep(o.Runner, o.dropOldCAs)},
		),
	}
}

const (
	generateCAsStep = "make the authorities"
	restartPodsStep = "restart pods that remember the old one"

	rotatePollInterval = 5 * time.Second
	// rotateNodeTimeout is how long a person has to bring a node back. No node is locked out in the meantime.
	rotateNodeTimeout = 2 * time.Hour
	podRestartTimeout = rotateNodeTimeout
	caPublishTimeout  = time.Hour // until Kubernetes publishes the new CA to pods
)

const (
	restartKey          workflow.Key[time.Time] = "restart"
	workersDroppedCAKey workflow.Key[bool]      = "workers forgot"
)

// issuingSinceKey is the setting that holds when the cluster's new CAs began to issue. It outlives the operation, because
// another one may finish the rotation.
func issuingSinceKey(c fleet.Cluster) string { return "authorities.issued." + c.ID }

// checkRotate refuses, among other things, while a node is unreachable, because it would be locked out.
func (o *Operations) checkRotate(ctx context.Context, req rotateCARequest) error {
	c := req.Cluster
	if c.BootstrappedAt.IsZero() {
		return fleet.Errorf(fleet.Refused, "cluster %s is not running yet", c.Name).WithHint("rotate its CAs once it is running")
	}
	if fleet.IsNewerMinor("v1.7.0", c.TalosVersion) {
		return fleet.Errorf(fleet.Refused, "Talos %s cannot trust two CAs at a time", c.TalosVersion).WithHint("upgrade it first: %s", fleet.Command("cluster upgrade", c.Name))
	}
	unfinished, _, err := machineconfig.CARotationState(&c)
	if err != nil {
		return err
	}
	if len(unfinished) > 0 && !slices.Equal(unfinished, req.Options.APIs()) {
		return fleet.Errorf(fleet.Refused, "cluster %s has an unfinished CA rotation", c.Name).
			WithHint("finish it first: %s", operation.FinishRotationCommand(c, unfinished))
	}
	return o.checkAllNodesReachable(ctx, c)
}

// rotateRetryPoint refuses to retry a rotation that a later one has continued. Its steps would act on a record that is in another round.
func (o *Operations) rotateRetryPoint(
	ctx context.Context, op fleet.Operation, _ fleet.Server,
) (string, []workflow.Edit, error) {
	all, err := o.Store.Operations(ctx, store.OperationFilter{ClusterID: op.ClusterID, Kind: op.Kind})
	if err != nil {
		return "", nil, err
	}
	for _, later := range all { // newest first
		if later.ID == op.ID {
			break
		}
		if later, err = o.Store.Operation(ctx, later.ID); err != nil {
			return "", nil, err
		}
		if slices.ContainsFunc(later.Steps, func(s fleet.OperationStep) bool { return s.Name == generateCAsStep && s.State != fleet.Pending }) {
			return "", nil, fleet.Errorf(fleet.Refused, "it was superseded by a later CA rotation: operation %s", later.ID).
				WithHint("if that one has stopped, continue it: %s", fleet.Command("operation retry", later.ID))
		}
	}
	return "", nil, nil
}

// checkAllNodesReachable returns an error if a server of the cluster is being installed, is half installed, or is a node that
// does not answer.
func (o *Operations) checkAllNodesReachable(ctx context.Context, c fleet.Cluster) error {
	servers, err := o.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return err
	}
	for _, s := range servers {
		if s.State == fleet.Installing {
			return fleet.Errorf(fleet.Refused, "%s is being installed: it would get the old CA", s.Name).WithCause(fleet.Cause{Code: fleet.CodeBusy, Servers: []string{s.Name}}).
				WithHint("wait for the install to finish: %s", fleet.Command("cluster health", c.Name))
		}
	}
	s, finish, err := o.findHalfInstalledNode(ctx, servers)
	if err != nil {
		return err
	}
	if s.ID != "" {
		return fleet.Errorf(fleet.Refused, "%s is running as a node, but its install is unfinished: it would be locked out", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeIsNode, Servers: []string{s.Name}}).WithHint("finish the install first: %s", finish)
	}
	nodes := slices.DeleteFunc(servers, func(s fleet.Server) bool { return !s.IsNode() })
	errs := make([]error, len(nodes))
	operation.ForEachParallel(len(nodes), func(i int) { _, errs[i] = o.fetchSettledConfig(ctx, &c, nodes[i]) })
	for i, err := range errs {
		if fleet.KindOf(err) == fleet.Unavailable {
			s := nodes[i]
			return fleet.Errorf(fleet.Refused, "%s is unreachable (%s): it would be locked out", s.Name, talos.ErrorText(err)).
				WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address(), Servers: []string{s.Name}}).
				WithHint("bring it back, or detach it from the cluster: %s", fleet.UnassignCommand(s.Ref()))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// findHalfInstalledNode finds a server that runs as a node although its install has stopped, and the command that finishes the
// install. The records do not count it as a node.
func (o *Operations) findHalfInstalledNode(ctx context.Context, servers []fleet.Server) (s fleet.Server, finish fleet.Remedy, err error) {
	stopped := slices.DeleteFunc(slices.Clone(servers), func(s fleet.Server) bool { return s.State != fleet.Broken })
	answers := make([]bool, len(stopped))
	operation.ForEachParallel(len(stopped), func(i int) {
		_, bootErr := o.BootID(ctx, stopped[i])
		answers[i] = bootErr == nil
	})
	i := slices.Index(answers, true)
	if i < 0 {
		return s, finish, ctx.Err()
	}
	s = stopped[i]
	installs, err := o.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID, Kind: verb.Install.Kind, Limit: 1})
	if err != nil || len(installs) == 0 {
		return s, fleet.Command("server install", s.Ref()), err
	}
	return s, fleet.Command("operation retry", installs[0].ID), nil
}

func (o *Operations) rotateQuestion(ctx context.Context, req rotateCARequest) (q fleet.Question, err error) {
	options := req.Options
	apiNames := lists.Map(options.APIs(), fleet.API.Title)
	grants, err := o.Store.Grants(ctx, req.Cluster.ID)
	if err != nil {
		return q, err
	}
	files := 0
	for _, g := range grants {
		if slices.Contains(options.APIs(), g.API) && g.ExpiresAt.After(o.Now()) {
			files++
		}
	}
	q = fleet.Question{Title: fmt.Sprintf("Rotate the CA of %s in cluster %s?", strings.Join(apiNames, " and "), req.Cluster.Name), Answers: []string{req.Cluster.Name}}
	q.Text = fmt.Sprintf("%s Halfway through, when the new CA starts issuing certificates, existing talosconfigs and kubeconfigs for it stop working: %d issued by the manager, and all others. "+
		"Then fetch new ones, which work immediately: %s. Nodes accept the old keys until the rotation ends.", q.Title, files, newCredentialsCommands(req))
	if slices.Contains(options.APIs(), fleet.KubernetesAPI) {
		q.Text += " Kubeconfigs from --login need the new CA too: fetch them again. " + rotationLimits + " The API servers and the kubelets restart three times."
		switch options.Restart {
		case "all":
			q.Text += " All pods of Deployments, DaemonSets and StatefulSets restart."
		case "system":
			q.Text += " The kube-system pods restart. Other pods that still use the old CA cannot use the Kubernetes API until they restart."
		}
	}
	return q, nil
}

// rotationLimits names the access that does not depend on a CA.
const rotationLimits = "The rotation does not remove existing service account tokens, bindings or pods. " +
	"Watches and exec sessions end only as each API server restarts. The service account key and the etcd CA are not rotated."

// newCredentialsCommands returns the commands that replace the config files which the rotation invalidates.
func newCredentialsCommands(req rotateCARequest) string {
	var commands []string
	for _, api := range req.Options.APIs() {
		command := "cluster talosconfig"
		if api == fleet.KubernetesAPI {
			command = "cluster kubeconfig"
		}
		commands = append(commands, fleet.Command(command, req.Cluster.Name, "--merge").Command)
	}
	return strings.Join(commands, ", ")
}

func (o *Operations) lockAndCheckRotate(ctx context.Context, run *workflow.Run, req rotateCARequest) error {
	if err := o.LockControlPlane(ctx, run, req.Cluster); err != nil {
		return err
	}
	return o.checkRotate(ctx, req)
}

// generateCAs stores the new CAs before any node gets them. It reuses the CAs of a stopped rotation.
func (o *Operations) generateCAs(ctx context.Context, run *workflow.Run, req rotateCARequest) error {
	previous := req.Cluster
	if len(previous.AcceptedSecrets) > 0 {
		run.Log(ctx, "continuing with the CAs that were generated earlier")
		return nil
	}
	secrets, err := machineconfig.SecretsWithNewCAs(&previous, req.Options.APIs(), o.Now())
	if err != nil {
		return err
	}
	req.Cluster.AcceptedSecrets = secrets
	return o.Store.SetClusterCAs(ctx, previous, req.Cluster)
}

// restartPodsForNewCA makes pods load the new CA. Kubernetes publishes only the issuing CA (Talos gives its controller manager
// no other), and many programs read it only at startup.
func (o *Operations) restartPodsForNewCA(ctx context.Context, run *workflow.Run, req rotateCARequest) error {
	options := req.Options
	if !rotatesKubernetes(req) || options.Restart == "none" {
		return run.NotNeeded(nil)
	}
	k, err := o.Kubernetes(ctx, req.Cluster.ID)
	if err != nil {
		return err
	}
	defer k.Close()

	published, err := k.PodTrustedCAs(ctx)
	if err != nil {
		return err
	}
	if hasNewCA, err := machineconfig.ContainsKubernetesCA(published, &req.Cluster); err != nil {
		return err
	} else if !hasNewCA {
		return o.rotationPause(run, "Kubernetes to publish the new CA to pods", caPublishTimeout).WithCause(fleet.Cause{Code: fleet.CodePods}).
			WithHint("check the controller managers: %s. Then: %s", fleet.Command("cluster health", req.Cluster.Name), operation.RetryCommand(run))
	}
	since, err := restartKey.Get(run)
	if err != nil {
		return err
	}
	if since.IsZero() {
		since = o.Now()
		if err := restartKey.Set(ctx, run, since); err != nil {
			return err
		}
	}
	namespace := "kube-system"
	if options.Restart == "all" {
		namespace = ""
	}
	pending, manual, err := k.RestartWorkloads(ctx, namespace, since)
	if err != nil {
		return err
	}
	if len(pending) > 0 {
		return o.rotationPause(run, "pods to restart: "+fleet.JoinTruncated(pending, 5), podRestartTimeout).WithCause(fleet.Cause{Code: fleet.CodePods}).
			WithHint("check the pods: %s. Then: %s. Or skip this step", fleet.ExternalCommand("kubectl get pods -A"), operation.RetryCommand(run))
	}
	if len(manual) > 0 {
		run.Warn(ctx, "these workloads restart only when their pods are deleted, and may lose API access until then: %s", strings.Join(manual, ", "))
	}
	return nil
}

// switchToNewCAs makes the new CAs the issuing ones, now that all nodes trust them.
func (o *Operations) switchToNewCAs(ctx context.Context, run *workflow.Run, req rotateCARequest) error {
	if _, newCAIssues, err := machineconfig.CARotationState(&req.Cluster); err != nil {
		return err
	} else if !newCAIssues {
		previous := req.Cluster
		if err := machineconfig.PromoteNewCAs(&req.Cluster); err != nil {
			return err
		}
		if err := o.Store.SetSetting(ctx, issuingSinceKey(previous), o.Now().UTC().Format(time.RFC3339Nano)); err != nil {
			return err
		}
		if err := o.Store.SetClusterCAs(ctx, previous, req.Cluster); err != nil {
			return err
		}
		run.Warn(ctx, "existing client configs stop working now. For new ones: %s", newCredentialsCommands(req))
	}
	return o.distributeCAs(ctx, run)
}

// dropOldCAs ends the trust in the old CAs, now that no node has a certificate from them.
func (o *Operations) dropOldCAs(ctx context.Context, run *workflow.Run, req rotateCARequest) error {
	previous := req.Cluster
	if unfinished, newCAIssues, err := machineconfig.CARotationState(&previous); err != nil {
		return err
	} else if len(unfinished) > 0 && !newCAIssues {
		return fleet.Errorf(fleet.Refused, "another CA rotation has started since, and its CAs do not issue certificates yet").
			WithHint("finish it: %s", operation.FinishRotationCommand(previous, unfinished))
	}
	if err := o.dropOldCAsOnWorkers(ctx, run, req); err != nil {
		return err
	}
	if len(previous.AcceptedSecrets) > 0 {
		req.Cluster.AcceptedSecrets = nil
		if err := o.Store.SetClusterCAs(ctx, previous, req.Cluster); err != nil {
			return err
		}
	}
	if err := o.distributeCAs(ctx, run); err != nil {
		return err
	}

	text, err := o.Store.Setting(ctx, issuingSinceKey(req.Cluster))
	if err != nil {
		return err
	}
	issued, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		return fmt.Errorf("read when the new CAs began to issue certificates: %w", err)
	}
	expired, err := o.Store.ExpireGrants(ctx, req.Cluster.ID, req.Options.APIs(), issued)
	if err != nil {
		return err
	}
	run.Log(ctx, "the old CAs are no longer trusted. Credentials from the manager that no longer work: %d. For new ones: %s", expired, newCredentialsCommands(req))
	if rotatesKubernetes(req) {
		run.Log(ctx, "%s", rotationLimits)
	}
	return nil
}
