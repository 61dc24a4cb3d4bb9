package cloud

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/resourceplan"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/balancer"
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

type loadBalanceRequest = operation.TypedRequest[verb.LoadBalanceOptions]

const balancerOrderKey workflow.Key[fleet.ResourceOrder] = "order" // zero if the cluster has a load balancer

const balancerTimeout = 5 * time.Minute

func (o *Operations) loadBalanceDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.LoadBalance,
		Precheck: operation.TypedCheck(func(ctx context.Context, req loadBalanceRequest) error {
			_, err := o.planBalancer(ctx, req)
			return err
		}),
		Confirmation: operation.TypedPreview(o.loadBalanceQuestion),
		CheckRights:  func(ctx context.Context, _ fleet.Operation, _ []byte) error { return CheckMayOrder(ctx) },
		OnCancel:     func(ctx context.Context, run *workflow.Run) error { return run.CancelChildren(ctx) },
		RetryPoint: func(context.Context, fleet.Operation, fleet.Server) (string, []workflow.Edit, error) {
			return "", []workflow.Edit{retriedKey.To(fleet.NewID())}, nil
		},
		Steps: operation.FixedSteps(
			workflow.Step{Name: "check the cluster", Do: operation.TypedStep(o.Runner, o.noteBalancerOrder)},
			workflow.Step{Name: "create the load balancer", Do: o.ClusterStep(o.createBalancer)},
			workflow.Step{Name: "wait for the load balancer", Do: o.ClusterStep(o.waitForBalancer)},
			workflow.Step{Name: "change the endpoint", Do: operation.TypedStep(o.Runner, o.moveEndpoint)},
		),
	}
}

// HasBalancer reports whether a cluster has an API load balancer that still exists.
func HasBalancer(c fleet.Cluster) bool { return c.Cloud.Balancer.ID != "" && !c.BalancerStatus().Gone }

// planBalancer runs all checks, and returns the order. It is zero if the cluster already has a load balancer.
func (o *Operations) planBalancer(ctx context.Context, req loadBalanceRequest) (order fleet.ResourceOrder, err error) {
	c, limit := req.Cluster, req.Options.MaxMonthly
	if err := CheckMayOrder(ctx); err != nil { // a dry run reads the project too
		return order, err
	}
	if limit != "" && !fleet.IsAmount(limit) {
		return order, fleet.Errorf(fleet.Invalid, "the maximum monthly cost %q is not an amount", limit).
			WithHint("use a number, such as 10 or 7.49")
	}
	if err := o.Store.CheckNotBeingDestroyed(ctx, c.ID); err != nil {
		return order, err
	}
	if err := o.clusters.CheckEndpointCanMove(ctx, c, req.Options.InvalidateTokens); err != nil || HasBalancer(c) {
		return order, err
	}

	if order, err = o.PlaceBalancer(ctx, c, req.Options.Account); err != nil {
		return order, err
	}
	return order, fleet.CheckMaxMonthly(order.Agreed, limit)
}

// PlaceBalancer chooses the project and location of a Cloud control plane, and checks that all can be targets.
func (o *Operations) PlaceBalancer(
	ctx context.Context, c fleet.Cluster, account string,
) (order fleet.ResourceOrder, err error) {
	const dedicatedLocation = "fsn1" // all dedicated servers are in its network zone
	planes, err := o.Store.ControlPlanes(ctx, c, fleet.NodeStates...)
	if err != nil {
		return order, err
	}
	location := dedicatedLocation
	if i := slices.IndexFunc(planes, func(s fleet.Server) bool { return s.Provider == fleet.HetznerCloud }); i >= 0 {
		account, location = cmp.Or(account, planes[i].AccountID), planes[i].Location
	}
	a, err := o.Account(ctx, cmp.Or(account, c.Cloud.Network.AccountID))
	if err != nil {
		return order, err
	}
	project, catalog, err := o.OpenProject(ctx, a)
	if err != nil {
		return order, err
	}
	if order, err = project.PlanResource(ctx, catalog, c, fleet.BalancerOrder, location); err != nil {
		return order, err
	}

	for _, s := range planes {
		if s.Provider == fleet.HetznerRobot {
			s.AccountID, s.Location = a.ID, dedicatedLocation
		}
		if offer, _ := catalog.FindBalancer(s.Location); s.AccountID != a.ID || offer.Zone != order.Zone {
			return order, fleet.Errorf(fleet.Refused, "control plane %s cannot be a target of a load balancer in %s",
				s.Name, location).
				WithHint("targets must be dedicated servers or in the project of account %s, and in zone %s. "+
					"Use a DNS name as the endpoint instead", a.Name, order.Zone)
		}
	}
	return order, nil
}

func (o *Operations) loadBalanceQuestion(ctx context.Context, req loadBalanceRequest) (fleet.Question, error) {
	c := req.Cluster
	order, err := o.planBalancer(ctx, req)
	if err != nil {
		return fleet.Question{}, err
	}
	q := fleet.Question{Title: "Move the endpoint of " + c.Name + " to a load balancer?", Answers: []string{c.Name}}
	p := client.ResourcePlan{Summary: q.Title, Notes: []string{EndpointMoveNote}}
	if HasBalancer(c) {
		p.Warnings = []string{fmt.Sprintf("It already has load balancer %s, so nothing is ordered.", c.LoadBalancer)}
	} else {
		p.Rows, p.Consent.Monthly = []client.ResourceChange{ResourceRow(order)}, resourceplan.Price(order.Agreed)
		p.Warnings = []string{fmt.Sprintf("Load balancer %s (%s) costs %s per month. %s",
			order.Name, p.Rows[0].After, order.Agreed, fleet.BalancerNote)}
	}
	if req.Options.InvalidateTokens {
		p.Warnings = append(p.Warnings, "Pods may be unable to use the Kubernetes API until you restart them.")
	}
	req.SetResources(p)
	q.Text = q.Title + operation.JoinSentences(slices.Concat(p.Warnings, p.Notes))
	return q, nil
}

// EndpointMoveNote belongs in every plan that moves the endpoint of a running cluster.
const EndpointMoveNote = "No node reboots, but the API servers restart one at a time."

// noteBalancerOrder fixes the price, so that a later retry does not pay more.
func (o *Operations) noteBalancerOrder(ctx context.Context, run *workflow.Run, req loadBalanceRequest) error {
	order, err := o.planBalancer(ctx, req)
	if err != nil {
		return err
	}
	return balancerOrderKey.Set(ctx, run, order)
}

func (o *Operations) createBalancer(ctx context.Context, run *workflow.Run, c fleet.Cluster) error {
	order, err := balancerOrderKey.Get(run)
	if err != nil || order.Name == "" || HasBalancer(c) {
		return err
	}
	if err := o.CheckNotStale(ctx, run, order.AccountID); err != nil {
		return err
	}
	a, err := o.Account(ctx, order.AccountID)
	if err != nil {
		return err
	}
	project, catalog, err := o.OpenProject(ctx, a)
	if err != nil {
		return err
	}
	r, err := project.CreateResource(ctx, run.Operation().Actor, catalog, order, o.Now())
	if err != nil {
		return o.WaitIfBusy(err, "Hetzner to create the load balancer")
	}
	run.Log(ctx, "created %s at %s, for %s per month", r.Title(), r.Address, order.Agreed)
	return o.Store.Edit(ctx, "save the spec of "+c.Name, nil, func(e *store.Edit) error {
		return e.ChangeClusterSpec(ctx, c.ID, func(spec *fleet.ClusterSpec) { spec.CreateLoadBalancer = true })
	})
}

// waitForBalancer relies on Hetzner's health check, because the API's certificate does not name the new address yet.
func (o *Operations) waitForBalancer(ctx context.Context, run *workflow.Run, c fleet.Cluster) error {
	isHealthy := func(t fleet.BalancerTarget) bool { return t.Health == fleet.TargetHealthy }
	if slices.ContainsFunc(c.BalancerStatus().Targets, isHealthy) {
		return nil
	}
	balancer.Update(ctx, o.Runner, run, c.ID)
	return o.WaitAtMost("a healthy target in load balancer "+c.LoadBalancer, 5*time.Second, balancerTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeEndpointUnreachable, Address: c.Cloud.Balancer.Endpoint}).
		WithHint("the endpoint is unchanged, and the load balancer is billed. "+
			"Allow it to reach port 6443 of the control planes. Then: %s", operation.RetryCommand(run))
}

func (o *Operations) moveEndpoint(ctx context.Context, run *workflow.Run, req loadBalanceRequest) error {
	c := req.Cluster
	if !HasBalancer(c) {
		return fleet.Errorf(fleet.Refused, "cluster %s no longer has a load balancer",
			c.Name).WithHint("repeat the command")
	}
	retry, err := retriedKey.Get(run)
	if err != nil {
		return err
	}
	id, err := run.StartChild(ctx, workflow.Request{
		Kind: verb.Endpoint.Kind, Key: "endpoint" + retry, ClusterID: c.ID,
		Input: cluster.EndpointOptions{Endpoint: c.Cloud.Balancer.Endpoint, InvalidateTokens: req.Options.InvalidateTokens},
	})
	if err != nil {
		return o.WaitIfBusy(err, "another operation to finish")
	}
	switch child, err := o.Store.Operation(ctx, id); {
	case err != nil:
		return err
	case child.State == fleet.Succeeded:
		run.SetOutcome(child.Outcome)
		run.Log(ctx, "the endpoint is %s; existing kubeconfigs keep their old address", c.Cloud.Balancer.Endpoint)
		return nil
	case child.State.IsFinal():
		return fleet.Errorf(fleet.Refused, "the endpoint change %s",
			operation.DescribeOutcome(child)).WithCause(child.Cause).
			WithHint("see why: %s. Then continue: %s", fleet.Command("operation show", id), operation.RetryCommand(run))
	}
	return o.Wait("the nodes to get the new endpoint", operation.ChildPollInterval)
}
