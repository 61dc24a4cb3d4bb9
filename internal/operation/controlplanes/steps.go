package controlplanes

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/clusterspec"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/balancer"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	pollInterval  = 5 * time.Second
	settleTimeout = 15 * time.Minute // for etcd and the load balancer, after a control plane has joined
)

// work is the confirmed plan of an operation.
type work struct {
	Cluster       string                 `json:"cluster"`
	AccountID     string                 `json:"account"`
	Endpoint      string                 `json:"endpoint"` // before the change
	Spec          fleet.ControlPlaneSpec `json:"spec"`
	Each          fleet.Price            `json:"each,omitzero"`
	Unfilled      []string               `json:"unfilled,omitempty"` // IDs of the orders that it cancels
	Remove        []server               `json:"remove,omitempty"`
	Add           []newServer            `json:"add,omitempty"`
	BalancerPrice string                 `json:"balancerPrice,omitempty"` // "" unless it creates one
	Replace       []replacement          `json:"replace,omitempty"`
	Losses        []string               `json:"losses,omitempty"` // that the user has seen
}

type server struct {
	ID   string `json:"id"`
	Name string `json:"name"`
}

type newServer struct {
	OrderID   string   `json:"order"`
	Locations []string `json:"locations"`
}

type replacement struct {
	Old       server      `json:"old"`
	Successor []newServer `json:"successor,omitempty"` // one or none
}

const workKey workflow.Key[work] = "work"

func (ch *Changer) step(name string, do func(context.Context, *workflow.Run, work) error) workflow.Step {
	return workflow.Step{Name: name, Timeout: time.Minute, Do: func(ctx context.Context, run *workflow.Run) error {
		w, err := workKey.Get(run)
		if err != nil {
			return err
		}
		return do(ctx, run, w)
	}}
}

// saveWork plans again, because hours may have passed since the confirmation.
func (ch *Changer) saveWork(ctx context.Context, run *workflow.Run, req request) error {
	p, err := ch.Plan(ctx, req.Cluster, req.Options)
	if err != nil {
		return err
	}
	confirmed, err := operation.ConfirmedLosses(run)
	if err != nil {
		return err
	}
	if more := lists.Filter(p.terms(), func(term string) bool { return !slices.Contains(confirmed, term) }); len(more) > 0 {
		return fleet.Errorf(fleet.Refused, "nothing was ordered or deleted: the confirmed plan did not include %s",
			strings.Join(more, ", ")).
			WithHint("repeat the command to review the new plan")
	}

	w := p.work()
	if wasShown := !req.Options.Yes || run.Operation().Losses != nil; wasShown {
		w.Losses = confirmed
	} else if needed := p.Describe().Consent; len(needed.Claims)+len(needed.Workloads) > 0 {
		lost := fleet.JoinTruncated(slices.Concat(needed.Claims, needed.Workloads), 10)
		return fleet.Errorf(fleet.Refused, "nothing was ordered or deleted: --yes does not confirm the loss of %s", lost).
			WithHint("move them to other nodes first. To give them up, repeat the command without --yes")
	}
	err = ch.Store.Edit(ctx, "save the spec of "+w.Cluster, nil, func(e *store.Edit) error {
		err := e.ChangeClusterSpec(ctx, req.Cluster.ID, func(spec *fleet.ClusterSpec) { *spec = p.Spec })
		if err != nil {
			return err
		}
		text := "control planes of " + w.Cluster + ": " + clusterspec.Describe(w.Spec)
		return e.Audit(ctx, req.Actor, "cluster.update", "cluster", req.Cluster.ID, text)
	})
	if err != nil {
		return err
	}
	return workKey.Set(ctx, run, w)
}

func (p *Plan) work() work {
	w := work{Cluster: p.cluster.Name, AccountID: p.Spec.AccountID, Spec: p.Spec.ControlPlanes, Each: p.each}
	w.Endpoint = p.cluster.Endpoint
	w.Unfilled = lists.Map(p.unfilled, func(o fleet.Order) string { return o.ID })
	w.Remove = lists.Map(p.Remove, func(m clusterspec.Member) server { return server{m.ID, m.Name} })
	w.Add = lists.Map(p.Add, func(locations []string) newServer { return newServer{fleet.NewID(), locations} })
	if p.balancer.Name != "" {
		w.BalancerPrice = p.balancer.Agreed.Rounded().Net
	}
	for _, r := range p.Replace {
		next := replacement{Old: server{r.Old.ID, r.Old.Name}}
		if r.Locations != nil {
			next.Successor = []newServer{{fleet.NewID(), r.Locations}}
		}
		w.Replace = append(w.Replace, next)
	}
	return w
}

// removeLost comes first, because etcd admits no new member while another is down.
func (ch *Changer) removeLost(ctx context.Context, run *workflow.Run, w work) error {
	for _, old := range w.Remove {
		stillOff := func(s fleet.Server) error {
			if ch.IsOff(ctx, s) {
				return nil
			}
			return fleet.Errorf(fleet.Refused, "control plane %s is no longer confirmed as powered off", s.Name).
				WithHint("review a new plan: %s", clusterspec.Command(w.Cluster))
		}
		if err := ch.destroy(ctx, run, w, old, true, stillOff); err != nil {
			return err
		}
	}
	return nil
}

func (ch *Changer) add(ctx context.Context, run *workflow.Run, w work) error {
	if len(w.Add)+len(w.Unfilled) == 0 {
		return run.NotNeeded(nil)
	}
	return ch.order(ctx, run, w, w.Add, w.Spec.Count)
}

func (ch *Changer) replace(ctx context.Context, run *workflow.Run, w work) error {
	for i, r := range w.Replace {
		run.Progress(ctx, int64(i), int64(len(w.Replace)), "nodes")
		isDispensable := func(s fleet.Server) error {
			if err := ch.order(ctx, run, w, r.Successor, w.Spec.Count+1); err != nil {
				return err
			}
			return ch.awaitOthers(ctx, run, w, s)
		}
		if err := ch.destroy(ctx, run, w, r.Old, false, isDispensable); err != nil {
			return err
		}
	}

	c, err := ch.Store.Cluster(ctx, run.Operation().ClusterID)
	outcome := w.Cluster + " has " + fleet.FormatCount(w.Spec.Count, "control plane")
	if c.Endpoint != w.Endpoint {
		outcome += ", and the new endpoint " + c.Endpoint + ". To update your kubeconfig: " + fleet.Command("up", w.Cluster).Command
	}
	run.SetOutcome(outcome)
	return err
}

// destroy returns nil once a control plane is gone. Its removal starts when mayStart returns nil.
func (ch *Changer) destroy(
	ctx context.Context, run *workflow.Run, w work, old server, isLost bool, mayStart func(fleet.Server) error,
) error {
	clusterID := run.Operation().ClusterID
	children, err := run.Children(ctx)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(children, func(op fleet.Operation) bool { return op.ServerID == old.ID }) {
		s, err := ch.Store.Server(ctx, old.ID)
		hasLeft := fleet.KindOf(err) == fleet.NotFound || err == nil && s.Assignment.ClusterID != clusterID
		switch {
		case hasLeft && isLost:
			return nil
		case hasLeft: // its successor may not exist yet
			return fleet.Errorf(fleet.Refused, "control plane %s was removed by another operation", old.Name).
				WithHint("review a new plan: %s", clusterspec.Command(w.Cluster, "--type", w.Spec.Type))
		case err != nil:
			return err
		}
		if err := mayStart(s); err != nil {
			return err
		}
	}
	child := workflow.Request{
		Kind: verb.DestructionVerb().Kind, Key: old.ID, ServerID: old.ID, ClusterID: clusterID, Losses: w.Losses,
		Input: verb.DestroyOptions{Confirmation: verb.Confirmation{Yes: true}, Lost: isLost},
	}
	return ch.awaitChild(ctx, run, child, old.Name, old.Name+" to be removed")
}

func (ch *Changer) awaitChild(ctx context.Context, run *workflow.Run, child workflow.Request, target, what string) error {
	op, err := operation.EnsureChild(ctx, ch.runner, run, child, target)
	if err != nil || op.State == fleet.Succeeded {
		return err
	}
	pause := ch.Wait(what, operation.ChildPollInterval)
	if op.State == fleet.Asking {
		return pause.WithNote("It needs input: " + fleet.Command("operation show", op.ID).Command)
	}
	return pause
}

// awaitOthers returns nil once the cluster has its count without old: all vote, and all are healthy in the load balancer.
func (ch *Changer) awaitOthers(ctx context.Context, run *workflow.Run, w work, old fleet.Server) error {
	balancer.Update(ctx, ch.runner, run, old.Assignment.ClusterID)
	c, err := ch.Store.Cluster(ctx, old.Assignment.ClusterID)
	if err != nil {
		return err
	}
	planes, err := ch.Store.ControlPlanes(ctx, c, fleet.NodeStates...)
	if err != nil {
		return err
	}
	view := ch.Etcd.Inspect(ctx, c, planes)
	why := view.UnsettledReason(func(etcd.Member) bool { return true })
	if why == "" && len(view.Members) <= w.Spec.Count {
		why = "etcd has only " + fleet.FormatCount(len(view.Members), "member")
	}
	for _, s := range planes {
		isHealthy := func(t fleet.BalancerTarget) bool { return t.ServerID == s.ID && t.Health == fleet.TargetHealthy }
		if why == "" && s.ID != old.ID && cloud.HasBalancer(c) && !slices.ContainsFunc(c.BalancerStatus().Targets, isHealthy) {
			why = s.Name + " is not a healthy target of load balancer " + c.LoadBalancer
		}
	}
	if why == "" {
		return nil
	}
	return ch.WaitAtMost("the other control planes before "+old.Name+" is deleted: "+why, pollInterval, settleTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeEtcd}).
		WithHint("%s is kept. Find the cause: %s. Then: %s",
			old.Name, fleet.Command("cluster health", c.Name), operation.RetryCommand(run))
}
