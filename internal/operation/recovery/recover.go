// Package recovery brings a cluster back from an etcd snapshot, in its own record.
//
//	a control plane answers:  save its data ─▶ wipe etcd ───────────────┐
//	none does (a rebuild):    fence the old ones ─▶ add control planes ─┴▶ restore etcd ─▶ finish
//
// Package cluster has the steps that concern etcd. Finishing corrects what the snapshot says about nodes, volumes and
// add-ons that have changed since. Once etcd is back, no retry restores it again.
//
// A rebuild buys, wipes and deletes only what its confirmed plan has listed. It starts no etcd while an old control plane
// may run.
package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/adopt"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
	"github.com/talos-manager/talos-manager/internal/operation/teardown"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	pollInterval = 2 * time.Second
	readyTimeout = 15 * time.Minute // for nodes and add-ons
	stepTimeout  = 2 * time.Minute  // for steps that query the provider and all nodes
)

// harmlessKinds are the operations that may be active when a rebuild starts.
var harmlessKinds = []string{verb.Recover.Kind, verb.Firewall.Kind, verb.Addons.Kind, verb.Order.Kind, verb.Install.Kind}

// Parts are the other components that a recovery works with.
type Parts struct {
	Clusters    *cluster.Operations
	Orders      Orders
	Pools       Pools
	Assignments Assignments
	Adopter     *adopt.Adopter
	Orphans     *cloudproject.Orphans
}

// Orders buys servers; see cloud.Operations.
type Orders interface {
	Account(ctx context.Context, ref string) (fleet.Account, error)
	CheckPurchase(ctx context.Context, p cloud.Purchase) error
	Fill(ctx context.Context, run *workflow.Run, p cloud.Planned, alternative fleet.Advice) error
	CancelPlanned(ctx context.Context, run *workflow.Run, orders []fleet.Order) error
}

// Pools refills node pools; see nodepool.Pools.
type Pools interface {
	List(ctx context.Context, clusterRef string) ([]client.WorkerGroup, error)
	Preview(ctx context.Context, clusterRef, name string, r client.WorkerGroupChange) (client.WorkerGroupPlan, error)
	Set(ctx context.Context, actor, clusterRef, name string, r client.WorkerGroupChange) (client.WorkerGroupPlan, error)
	FindFormerMembers(ctx context.Context, d provider.Driver, c fleet.Cluster, g fleet.WorkerGroup) ([]provider.Server, error)
}

// Assignments adds servers to clusters; see manage.Manager.
type Assignments interface {
	AssignServers(ctx context.Context, actor string, req manage.AssignRequest) (manage.Addition, error)
}

// recoverer implements verb.Recover and verb.TakeOwnership.
type recoverer struct {
	Parts
	teardown.Servers
	runner *operation.Runner
	etcd   cluster.EtcdRestore
}

type request = operation.TypedRequest[verb.RecoverOptions]

// Register adds the operations to a runner.
func Register(r *operation.Runner, parts Parts) {
	rc := &recoverer{Parts: parts, Servers: teardown.NewServers(r), runner: r, etcd: parts.Clusters.EtcdRestore()}
	r.Register(rc.ownershipDefinition(), operation.Definition{
		Verb: verb.Recover, Precheck: operation.TypedCheck(rc.precheck), Confirmation: operation.TypedPreview(rc.question),
		CheckRights: rc.checkRights, Steps: rc.steps, SkippableSteps: skipRules(), RetryPoint: rc.retryPoint, OnCancel: rc.cancel,
	})
}

// work is what an operation has found before its first change.
type work struct {
	Down         []string `json:"down,omitempty"`         // node names; they are not awaited
	FailedAddons []string `json:"failedAddons,omitempty"` // neither are these
	Rebuild      *rebuild `json:"rebuild,omitempty"`      // nil if a control plane has survived
}

const (
	workKey workflow.Key[work] = "work"

	planStep        = "plan the recovery"
	addStep         = "add control planes"
	purgeStep       = "remove deleted nodes"
	applyAddonsStep = "reapply the add-ons"
	volumesStep     = "check the volumes"
	joinStep        = "wait for the other control planes"
	workersStep     = "replace lost workers"
	labelStep       = "wait for all nodes"
	addonsStep      = "wait for the add-ons"
	reportStep      = "check the applications"
)

func (rc *recoverer) steps(run *workflow.Run) ([]workflow.Step, error) {
	w, isSaved, err := workKey.Lookup(run)
	plan := workflow.Step{Name: planStep, Do: operation.TypedStep(rc.runner, rc.saveWork), Timeout: stepTimeout}
	if !isSaved && !isPastPlan(run.Operation()) { // an operation of an earlier release has no plan
		return []workflow.Step{plan}, err
	}
	if w.Rebuild == nil {
		return slices.Concat([]workflow.Step{plan}, rc.etcd.Wipe, []workflow.Step{rc.etcd.Start, rc.etcd.WaitForEtcd},
			rc.finishSteps(w)), err
	}
	return slices.Concat([]workflow.Step{
		plan,
		rc.step("fence the lost servers", rc.fence),
		rc.step(addStep, rc.addControlPlanes),
		rc.etcd.Start,
		rc.etcd.WaitForEtcd,
	}, rc.finishSteps(w)), err
}

// finishSteps returns the steps after etcd is back.
func (rc *recoverer) finishSteps(w work) []workflow.Step {
	inRebuild := func(steps ...workflow.Step) []workflow.Step {
		if w.Rebuild == nil {
			return nil
		}
		return steps
	}
	steps := slices.Concat(
		[]workflow.Step{{Name: rc.etcd.WaitForAPI.Name, Do: rc.waitForAPI}},
		inRebuild(rc.step("reconnect the survivors", rc.reconnectSurvivors)),
		rc.etcd.RestartWatchers,
		[]workflow.Step{
			rc.step(purgeStep, rc.purgeNodes),
			rc.step(applyAddonsStep, rc.reapplyAddons),
			rc.etcd.WaitForControlPlanes,
			rc.step(volumesStep, rc.correctVolumes),
		},
		inRebuild(rc.step(joinStep, rc.awaitControlPlanes), rc.step(workersStep, rc.replaceWorkers)),
		[]workflow.Step{
			rc.step(labelStep, rc.labelNodes),
			rc.step(addonsStep, rc.awaitAddons),
			rc.step(reportStep, rc.reportApplications),
		},
		inRebuild(rc.step("delete the lost servers", rc.deleteLost)),
	)
	for i, s := range steps {
		steps[i].Do = func(ctx context.Context, run *workflow.Run) error {
			run.SetFailurePrefix("etcd is restored, but the recovery is not finished: ")
			return s.Do(ctx, run)
		}
	}
	return steps
}

// waitForAPI also ends the rebuilding of a cluster whose first recovery was given up.
func (rc *recoverer) waitForAPI(ctx context.Context, run *workflow.Run) error {
	c, err := rc.Store.Cluster(ctx, run.Operation().ClusterID)
	if err != nil {
		return err
	}
	if err := rc.Store.SetRebuilding(ctx, c, false); err != nil {
		return err
	}
	if err := resumeInstalls(ctx, run); err != nil { // the other control planes may have given up waiting for etcd
		return err
	}
	return rc.etcd.WaitForAPI.Do(ctx, run)
}

func skipRules() map[string]workflow.SkipRule {
	return map[string]workflow.SkipRule{
		purgeStep:       {Consequence: "The Nodes of deleted servers stay, and may keep their volumes. Delete them with kubectl."},
		applyAddonsStep: {Consequence: "The add-ons may have the version and the Hetzner token of the backup."},
		volumesStep:     {Consequence: "Volumes that have moved since the backup may not attach."},
		joinStep:        {Consequence: "The cluster may have fewer control planes than planned."},
		workersStep:     {Consequence: "The cluster may have fewer workers than planned."},
		labelStep:       {Consequence: "The manager does not wait for the nodes. It labels them when they register."},
		addonsStep:      {Consequence: "The manager does not wait for the add-ons. Volumes and load balancers may not work yet."},
		reportStep:      {Consequence: "The manager does not list pods that are not ready, or resources that the backup lacks."},
	}
}

// A task is one call of a step.
type task struct {
	request
	work
	run *workflow.Run
}

func (rc *recoverer) step(name string, do func(context.Context, task) error) workflow.Step {
	withWork := func(ctx context.Context, run *workflow.Run, req request) error {
		w, err := workKey.Get(run)
		if err != nil {
			return err
		}
		return do(ctx, task{req, w, run})
	}
	return workflow.Step{Name: name, Do: operation.TypedStep(rc.runner, withWork), Timeout: stepTimeout}
}

// checkRights requires a global administrator for whatever a project is billed for. precheck does the same for a plan.
func (rc *recoverer) checkRights(ctx context.Context, op fleet.Operation, input []byte) error {
	var options verb.RecoverOptions
	if err := json.Unmarshal(input, &options); err != nil {
		return err
	}
	w, _, err := workKey.Read(ctx, rc.Store, op.ID)
	if err != nil {
		return err
	}
	if w.Rebuild != nil && w.Rebuild.orders() || options.MaxMonthly != "" || options.DeleteLost || options.PredecessorStopped {
		return cloud.CheckMayOrder(ctx)
	}
	return nil
}

// retryPoint continues where the operation stopped, unless it was still replacing the data of survivors.
func (rc *recoverer) retryPoint(ctx context.Context, op fleet.Operation, s fleet.Server) (string, []workflow.Edit, error) {
	w, _, err := workKey.Read(ctx, rc.Store, op.ID)
	if err != nil {
		return "", nil, err
	}
	if w.Rebuild == nil && !operation.HasReachedStep(op, cluster.WaitForAPIStep) {
		return rc.etcd.RetryPoint(ctx, op, s)
	}
	latest, err := rc.latestRecovery(ctx, op.ClusterID)
	if err != nil {
		return "", nil, err
	}
	if w.Rebuild != nil && latest.ID != op.ID {
		return "", nil, fleet.Errorf(fleet.Refused, "another recovery was started after operation %s", op.ID).
			WithHint("see that one: %s", fleet.Command("operation show", latest.ID))
	}
	return "", []workflow.Edit{resumeKey.To(true), cloud.ResumeOrdersKey.To(true), refilledKey.Cleared(), reappliedKey.Cleared()}, nil
}

func isPastPlan(op fleet.Operation) bool {
	return !slices.Contains([]string{"", verb.ApprovalStep, verb.ConfirmationStep, planStep}, op.Step) || op.State == fleet.Succeeded
}

// latestRecovery returns a cluster's last recovery that got past its plan, with its steps, or the zero value.
func (rc *recoverer) latestRecovery(ctx context.Context, clusterID string) (fleet.Operation, error) {
	all, err := rc.Store.Operations(ctx, store.OperationFilter{ClusterID: clusterID, Kind: verb.Recover.Kind})
	for _, op := range all {
		if isPastPlan(op) {
			return rc.Store.Operation(ctx, op.ID)
		}
	}
	return fleet.Operation{}, err
}

// cancel lets running installs finish, because the next recovery can use their servers.
func (rc *recoverer) cancel(ctx context.Context, run *workflow.Run) error {
	w, err := workKey.Get(run)
	if err != nil || w.Rebuild == nil {
		return err
	}
	children, err := run.Children(ctx)
	errs := []error{err, rc.Orders.CancelPlanned(ctx, run, slices.Concat(w.Rebuild.ControlPlanes.Orders, w.Rebuild.Workers))}
	for _, child := range children {
		if child.State == fleet.Asking {
			errs = append(errs, rc.runner.Engine.Cancel(ctx, child.ID, run.Operation().Actor))
		}
	}
	return errors.Join(errs...)
}

// recoverCommand returns the request's command, with other options.
func recoverCommand(req request, change func(*verb.RecoverOptions)) fleet.Remedy {
	options := req.Options
	change(&options)
	return fleet.Command(verb.Recover.Command(), req.Cluster.Name, verb.Recover.FormatArgs(options)...)
}
