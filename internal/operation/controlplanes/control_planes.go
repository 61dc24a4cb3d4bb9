// Package controlplanes grows, retypes and repairs the control planes of a running Cloud cluster.
//
// Plan observes them, and clusterspec.Decide turns that into a change. The operation plans once more, refuses whatever
// the user has not confirmed, and stores the rest with the IDs of its orders, so that a crash buys nothing twice.
// Package cloud buys the servers, and the operation server.destroy removes them. Nothing here runs in the background.
package controlplanes

import (
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
	"github.com/talos-manager/talos-manager/internal/fleet/resourceplan"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/operation/teardown"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Changer plans and carries out changes to control planes.
type Changer struct {
	Store *store.Store
	Now   func() time.Time
	operation.Pacer

	Orders    Orders
	Endpoints Endpoints
	Etcd      *etcd.Client
	Servers   teardown.Servers
	Workloads cloudproject.Workloads

	runner *operation.Runner
}

// Orders buys servers and load balancers; see cloud.Operations.
type Orders interface {
	Account(ctx context.Context, ref string) (fleet.Account, error)
	OpenProject(ctx context.Context, a fleet.Account) (*cloudproject.Project, provider.Catalog, error)
	CheckPurchase(ctx context.Context, p cloud.Purchase) error
	PlaceBalancer(ctx context.Context, c fleet.Cluster, account string) (fleet.ResourceOrder, error)
	Fill(ctx context.Context, run *workflow.Run, p cloud.Planned, alternative fleet.Advice) error
	CancelPlanned(ctx context.Context, run *workflow.Run, orders []fleet.Order) error
}

// Endpoints checks a change of the endpoint; see cluster.Operations.
type Endpoints interface {
	CheckEndpointCanMove(ctx context.Context, c fleet.Cluster, invalidateTokens bool) error
}

type request = operation.TypedRequest[verb.ControlPlaneOptions]

// New registers the operation with the runner.
func New(r *operation.Runner, orders Orders, endpoints Endpoints) *Changer {
	ch := &Changer{
		Store: r.Store, Now: r.Now, Pacer: r, Orders: orders, Endpoints: endpoints, Etcd: r.Etcd,
		Servers: teardown.NewServers(r), Workloads: operation.Workloads{Runner: r}, runner: r,
	}
	r.Register(operation.Definition{
		Verb: verb.ControlPlanes,
		Precheck: operation.TypedCheck(func(ctx context.Context, req request) error {
			_, err := ch.planRequest(ctx, req)
			return err
		}),
		Confirmation: operation.TypedPreview(ch.question),
		CheckRights:  func(ctx context.Context, _ fleet.Operation, _ []byte) error { return cloud.CheckMayOrder(ctx) },
		OnCancel:     ch.cancel,
		RetryPoint:   ch.retryPoint,
		Steps: operation.FixedSteps(
			workflow.Step{Name: "plan the change", Do: operation.TypedStep(r, ch.saveWork), Timeout: time.Minute},
			ch.step("remove lost control planes", ch.removeLost),
			ch.step("add control planes", ch.add),
			ch.step("add the load balancer", ch.addBalancer),
			ch.step("replace control planes", ch.replace),
		),
	})
	return ch
}

func (ch *Changer) planRequest(ctx context.Context, req request) (*Plan, error) {
	if err := cloud.CheckMayOrder(ctx); err != nil { // a dry run reads the project too
		return nil, err
	}
	return ch.Plan(ctx, req.Cluster, req.Options)
}

func (ch *Changer) question(ctx context.Context, req request) (fleet.Question, error) {
	p, err := ch.planRequest(ctx, req)
	if err != nil {
		return fleet.Question{}, err
	}
	plan := p.Describe()
	if p.IsEmpty() {
		return fleet.Question{Title: plan.Summary + " Nothing is ordered or deleted." +
			operation.JoinSentences(slices.Concat(plan.Warnings, plan.Notes))}, nil
	}
	req.SetResources(plan)
	req.NameLosses(slices.Concat(p.terms(), kube.Losses(plan.Consent.Claims, plan.Consent.Workloads)))
	q := fleet.Question{Title: "Change the control planes of " + req.Cluster.Name + "?", Answers: []string{req.Cluster.Name}}
	q.Text = q.Title + operation.JoinSentences(resourceplan.Sentences(plan))
	return q, nil
}

// Start starts the operation for a plan that the user has confirmed, along with these claims and workloads.
func (ch *Changer) Start(ctx context.Context, actor string, p *Plan, losses []string) (fleet.Operation, error) {
	options := p.options
	options.Yes = true
	input, err := json.Marshal(options)
	if err != nil {
		return fleet.Operation{}, err
	}
	return ch.runner.StartPreviewed(ctx, actor, verb.ControlPlanes.Kind, p.cluster.ID, input, nil, append(p.terms(), losses...)...)
}

// Active returns the ID of the operation that is changing a cluster's control planes, or "".
func (ch *Changer) Active(ctx context.Context, clusterID string) (string, error) {
	filter := store.OperationFilter{ClusterID: clusterID, Kind: verb.ControlPlanes.Kind, Active: true, Limit: 1}
	active, err := ch.Store.Operations(ctx, filter)
	if len(active) == 0 {
		return "", err
	}
	return active[0].ID, err
}

// retryPoint refuses to continue a plan that a later change has overtaken.
func (ch *Changer) retryPoint(ctx context.Context, op fleet.Operation, _ fleet.Server) (string, []workflow.Edit, error) {
	w, planned, err := workKey.Read(ctx, ch.Store, op.ID)
	if err != nil || !planned {
		return "", nil, err
	}
	spec, err := ch.Store.ClusterSpec(ctx, op.ClusterID)
	if err != nil {
		return "", nil, err
	}
	latest, err := ch.Store.Operations(ctx, store.OperationFilter{ClusterID: op.ClusterID, Kind: op.Kind, Limit: 1})
	if err != nil {
		return "", nil, err
	}
	if latest[0].ID != op.ID || !reflect.DeepEqual(spec.ControlPlanes, w.Spec) {
		return "", nil, fleet.Errorf(fleet.Refused, "the control planes were changed again after operation %s", op.ID).
			WithHint("review a new plan: %s", clusterspec.Command(w.Cluster))
	}
	states := []fleet.OperationState{fleet.Failed, fleet.Cancelled}
	stopped, err := ch.Store.Operations(ctx, store.OperationFilter{ParentID: op.ID, States: states})
	return "", []workflow.Edit{operation.RetryChildKey.To(len(stopped) > 0), cloud.ResumeOrdersKey.To(true)}, err
}

func (ch *Changer) addBalancer(ctx context.Context, run *workflow.Run, w work) error {
	if w.BalancerPrice == "" {
		return run.NotNeeded(nil)
	}
	options := verb.LoadBalanceOptions{Confirmation: verb.Confirmation{Yes: true}, Account: w.AccountID, MaxMonthly: w.BalancerPrice}
	child := workflow.Request{Kind: verb.BalancerVerb().Kind, Key: "balancer", ClusterID: run.Operation().ClusterID, Input: options}
	return ch.awaitChild(ctx, run, child, w.Cluster, "the load balancer to become the endpoint")
}
