package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// The nodes of a cluster go from one certificate authority to the next in three rounds, and pods restart before the last one:
//
//	all believe both → the new one issues → pods restart → workers forget the old one → control planes do
//
// What each node is to have, the record of the cluster says: see fleet.Cluster.Accepts. So a node that is installed meanwhile gets the right config,
// and whoever goes on after the program died finds out from the record and from the nodes how far it was.

func (o *Operations) rotateWork() operation.Definition {
	return operation.Definition{
		Verb: verb.RotateCA, Precheck: o.mayRotate, Confirmation: o.askRotate, RetryPoint: o.retryRotation,
		SkippableSteps: map[string]workflow.Skipping{restartStep: {NotDone: "Pods that were not restarted may remember the old authority: then they cannot use the Kubernetes API until they restart."}},
		Steps: operation.FixedSteps(
			workflow.Step{Name: "look at the nodes", Do: o.lookBeforeRotation},
			workflow.Step{Name: makeStep, Do: o.makeAuthorities},
			workflow.Step{Name: "have all nodes believe them", Do: o.tellAuthorities},
			workflow.Step{Name: "issue certificates by them", Do: o.issueAnew},
			workflow.Step{Name: restartStep, Do: o.restartPods},
			workflow.Step{Name: "forget the old ones", Do: o.forgetOld},
		),
	}
}

const (
	makeStep         = "make the authorities"
	restartStep      = "restart pods that remember the old one"
	restartKey       = "restart"
	workersForgotKey = "workers forgot"

	rotateLook = 5 * time.Second
	// rotatePatience is how long a person may take to bring back a node. Meanwhile no node is locked out.
	rotatePatience = 2 * time.Hour
	podsTime       = rotatePatience // that pods have to restart
	publishTime    = time.Hour      // until Kubernetes tells pods of another authority
)

// issuedAt is the setting that says since when the new authorities of a cluster issue. It outlives the operation: another one may finish the exchange.
func issuedAt(c fleet.Cluster) string { return "authorities.issued." + c.ID }

// mayRotate refuses while a node is away: it would be locked out.
func (o *Operations) mayRotate(ctx context.Context, in operation.Request) error {
	c := in.Cluster
	if c.BootstrappedAt.IsZero() {
		return fleet.Errorf(fleet.Refused, "cluster %s does not run yet", c.Name).WithHint("when it does, it can get other authorities")
	}
	if machineconfig.IsNewerMinor("v1.7.0", c.TalosVersion) {
		return fleet.Errorf(fleet.Refused, "Talos %s cannot believe two authorities at a time", c.TalosVersion).WithHint("upgrade it first: %s", fleet.Command("cluster upgrade", c.Name))
	}
	half, _, err := machineconfig.CARotationState(&c)
	if err != nil {
		return err
	}
	if len(half) > 0 && !slices.Equal(half, in.Options.(verb.RotateCAOptions).Of()) {
		return fleet.Errorf(fleet.Refused, "cluster %s is between two authorities of another exchange", c.Name).
			WithHint("finish that first: %s", operation.FinishRotationCommand(c, half))
	}
	return o.allThere(ctx, c)
}

// retryRotation refuses an exchange that a later one has gone on with: its steps would act on a record that is in another round.
func (o *Operations) retryRotation(ctx context.Context, op fleet.Operation, _ fleet.Server) (string, map[string]any, error) {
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
		if slices.ContainsFunc(later.Steps, func(s fleet.OperationStep) bool { return s.Name == makeStep && s.State != fleet.Pending }) {
			return "", nil, fleet.Errorf(fleet.Refused, "a later exchange of authorities has taken its place: operation %s", later.ID).
				WithHint("if that one has stopped, go on with it: %s", fleet.Command("operation retry", later.ID))
		}
	}
	return "", nil, nil
}

// allThere refuses if a server of a cluster is not a node that answers.
func (o *Operations) allThere(ctx context.Context, c fleet.Cluster) error {
	servers, err := o.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return err
	}
	for _, s := range servers {
		if s.State == fleet.Installing {
			return fleet.Errorf(fleet.Refused, "%s is being installed: it would get the old authority", s.Name).WithCause(fleet.Cause{Code: fleet.CodeBusy, Servers: []string{s.Name}}).
				WithHint("let it end first: %s", fleet.Command("cluster health", c.Name))
		}
	}
	s, way, err := o.halfNode(ctx, servers)
	if err != nil {
		return err
	}
	if s.ID != "" {
		return fleet.Errorf(fleet.Refused, "%s runs as a node, though its install has stopped: it would be locked out", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeIsNode, Servers: []string{s.Name}}).WithHint("have the install end first: %s", way)
	}
	nodes := slices.DeleteFunc(servers, func(s fleet.Server) bool { return !s.IsNode() })
	away := make([]error, len(nodes))
	operation.ForEachParallel(len(nodes), func(i int) { _, away[i] = o.runningConfig(ctx, &c, nodes[i]) })
	for i, err := range away {
		if fleet.KindOf(err) == fleet.Unavailable {
			s := nodes[i]
			return fleet.Errorf(fleet.Refused, "%s does not answer (%s): it would be locked out", s.Name, talos.ErrorText(err)).
				WithCause(fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address(), Servers: []string{s.Name}}).
				WithHint("bring it back, or take it out of the cluster: %s", operation.UnassignCommand(s))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// halfNode finds a server that works as a node though its install was stopped, and how that is finished. Nobody else counts it as one.
func (o *Operations) halfNode(ctx context.Context, servers []fleet.Server) (s fleet.Server, finish fleet.Remedy, err error) {
	stopped := slices.DeleteFunc(slices.Clone(servers), func(s fleet.Server) bool { return s.State != fleet.Broken })
	answers := make([]bool, len(stopped))
	operation.ForEachParallel(len(stopped), func(i int) {
		_, silent := o.BootID(ctx, stopped[i])
		answers[i] = silent == nil
	})
	i := slices.Index(answers, true)
	if i < 0 {
		return s, finish, ctx.Err()
	}
	s = stopped[i]
	installs, err := o.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID, Kind: verb.Install.Kind, Limit: 1})
	if err != nil || len(installs) == 0 {
		return s, fleet.Command("server install", s.Name), err
	}
	return s, fleet.Command("operation retry", installs[0].ID), nil
}

func (o *Operations) askRotate(ctx context.Context, in operation.Request) (q fleet.Question, err error) {
	options := in.Options.(verb.RotateCAOptions)
	var of []string
	for _, api := range options.Of() {
		of = append(of, strings.ToUpper(string(api[:1]))+string(api[1:]))
	}
	grants, err := o.Store.Grants(ctx, in.Cluster.ID)
	if err != nil {
		return q, err
	}
	files := 0
	for _, g := range grants {
		if slices.Contains(options.Of(), g.API) && g.ExpiresAt.After(o.Now()) {
			files++
		}
	}
	q = fleet.Question{Title: fmt.Sprintf("Exchange the certificate authority of %s of cluster %s?", strings.Join(of, " and "), in.Cluster.Name), Answers: []string{in.Cluster.Name}}
	q.Text = fmt.Sprintf("%s In its middle, when the new one begins to issue certificates, the files that open it today stop working: %d that the manager has handed out, and all others. "+
		"Fetch new ones then, which work at once: %s. Nodes accept the keys of the old files until its end.", q.Title, files, newFiles(in))
	if slices.Contains(options.Of(), fleet.KubernetesAPI) {
		q.Text += " The API servers and the kubelets restart three times."
		switch options.Restart {
		case "all":
			q.Text += " All pods of Deployments, DaemonSets and StatefulSets restart."
		case "system":
			q.Text += " Pods of kube-system restart. Others that remember the old authority cannot use the Kubernetes API until they restart."
		}
	}
	return q, nil
}

// newFiles are the commands that replace what an exchange makes void.
func newFiles(in operation.Request) string {
	var commands []string
	for _, api := range in.Options.(verb.RotateCAOptions).Of() {
		command := "cluster talosconfig"
		if api == fleet.KubernetesAPI {
			command = "cluster kubeconfig"
		}
		commands = append(commands, fleet.Command(command, in.Cluster.Name, "--merge").Command)
	}
	return strings.Join(commands, ", ")
}

func (o *Operations) lookBeforeRotation(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	if err := o.LockControlPlane(ctx, run, in.Cluster); err != nil {
		return err
	}
	return o.mayRotate(ctx, in)
}

// makeAuthorities stores the new ones before any node hears of them. Those of an exchange that was stopped are used again.
func (o *Operations) makeAuthorities(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	was := in.Cluster
	if len(was.AcceptedSecrets) > 0 {
		run.Log(ctx, "it goes on with the authorities that were made for it before")
		return nil
	}
	if in.Cluster.AcceptedSecrets, err = machineconfig.SecretsWithNewCAs(&was, in.Options.(verb.RotateCAOptions).Of(), o.Now()); err != nil {
		return err
	}
	return o.Store.SetAuthorities(ctx, was, in.Cluster)
}

// restartPods has pods learn of the new authority. Kubernetes tells them of one only, the one that issues (Talos gives its controller manager no other),
// and many programs read it once, when they start.
func (o *Operations) restartPods(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	options := in.Options.(verb.RotateCAOptions)
	if !rotatesKubernetes(in) || options.Restart == "none" {
		return nil
	}
	k, err := o.Kubernetes(ctx, in.Cluster.ID)
	if err != nil {
		return err
	}
	defer k.Close()

	told, err := k.PodTrustedCAs(ctx)
	if err != nil {
		return err
	}
	if knows, err := machineconfig.ContainsKubernetesCA(told, &in.Cluster); err != nil {
		return err
	} else if !knows {
		return o.await(run, "Kubernetes to tell pods of the new authority", publishTime).Because(fleet.Cause{Code: fleet.CodePods}).
			WithHint("look at the controller managers: %s. Then: %s", fleet.Command("cluster health", in.Cluster.Name), operation.RetryCommand(run))
	}
	var since time.Time
	if _, err := run.Get(restartKey, &since); err != nil {
		return err
	}
	if since.IsZero() {
		since = o.Now()
		if err := run.Set(ctx, restartKey, since); err != nil {
			return err
		}
	}
	namespace := "kube-system"
	if options.Restart == "all" {
		namespace = ""
	}
	left, byHand, err := k.RestartWorkloads(ctx, namespace, since)
	if err != nil {
		return err
	}
	if len(left) > 0 {
		return o.await(run, "pods to restart: "+fleet.JoinTruncated(left, 5), podsTime).Because(fleet.Cause{Code: fleet.CodePods}).
			WithHint("see why they do not: %s. Then: %s. Or leave them, and skip this step", fleet.ExternalCommand("kubectl get pods -A"), operation.RetryCommand(run))
	}
	if len(byHand) > 0 {
		run.Warn(ctx, "these restart only when their pods are deleted, and may lose the Kubernetes API until then: %s", strings.Join(byHand, ", "))
	}
	return nil
}

// issueAnew has the new authorities issue, now that all nodes believe them.
func (o *Operations) issueAnew(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	if _, issues, err := machineconfig.CARotationState(&in.Cluster); err != nil {
		return err
	} else if !issues {
		was := in.Cluster
		if err := machineconfig.PromoteNewCAs(&in.Cluster); err != nil {
			return err
		}
		if err := o.Store.SetSetting(ctx, issuedAt(was), o.Now().UTC().Format(time.RFC3339Nano)); err != nil {
			return err
		}
		if err := o.Store.SetAuthorities(ctx, was, in.Cluster); err != nil {
			return err
		}
		run.Warn(ctx, "files that people have stop working now. For new ones: %s", newFiles(in))
	}
	return o.tellAuthorities(ctx, run)
}

// forgetOld ends what the old authorities open, now that no node has a certificate of them.
func (o *Operations) forgetOld(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	was := in.Cluster
	if half, issues, err := machineconfig.CARotationState(&was); err != nil {
		return err
	} else if len(half) > 0 && !issues {
		return fleet.Errorf(fleet.Refused, "another exchange has begun since, and its authorities issue no certificates yet").
			WithHint("finish that: %s", operation.FinishRotationCommand(was, half))
	}
	if err := o.forgetOnWorkers(ctx, run, in); err != nil {
		return err
	}
	if len(was.AcceptedSecrets) > 0 {
		in.Cluster.AcceptedSecrets = nil
		if err := o.Store.SetAuthorities(ctx, was, in.Cluster); err != nil {
			return err
		}
	}
	if err := o.tellAuthorities(ctx, run); err != nil {
		return err
	}

	text, err := o.Store.Setting(ctx, issuedAt(in.Cluster))
	if err != nil {
		return err
	}
	issued, err := time.Parse(time.RFC3339Nano, text)
	if err != nil {
		return fmt.Errorf("since when the new authorities issue: %w", err)
	}
	ended, err := o.Store.EndGrants(ctx, in.Cluster.ID, in.Options.(verb.RotateCAOptions).Of(), issued)
	if err != nil {
		return err
	}
	run.Log(ctx, "nobody believes the old authorities any more. Files that the manager had handed out, and that are void now: %d. For new ones: %s", ended, newFiles(in))
	return nil
}
