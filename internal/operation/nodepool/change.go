package nodepool

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Preview returns what a change of a pool would order, cost and delete, and the request that confirms that.
func (ps *Pools) Preview(ctx context.Context, clusterRef, name string, r client.WorkerGroupChange) (client.WorkerGroupPlan, error) {
	p, err := ps.planNamed(ctx, clusterRef, name, r, checkMayQuote)
	if err != nil {
		return client.WorkerGroupPlan{}, err
	}
	required, err := ps.Store.RequiresApproval(ctx, p.cluster.ID)
	p.needsApproval = required && p.RemovesServers()
	return p.Describe(), err
}

// Set creates, changes or ends a pool. The request must have the sum and the names of its preview. This only saves what
// is wanted: the next check of the pool orders and destroys.
func (ps *Pools) Set(ctx context.Context, actor, clusterRef, name string, r client.WorkerGroupChange) (client.WorkerGroupPlan, error) {
	for attempt := 1; ; attempt++ { // the pool's own loop also writes its record; each attempt checks the consent again
		plan, err := ps.trySet(ctx, actor, clusterRef, name, r)
		if !errors.Is(err, store.ErrStale) || attempt == maxAttempts {
			return plan, err
		}
	}
}

func (ps *Pools) trySet(ctx context.Context, actor, clusterRef, name string, r client.WorkerGroupChange) (client.WorkerGroupPlan, error) {
	p, err := ps.planNamed(ctx, clusterRef, name, r, cloud.CheckMayOrder)
	if err != nil {
		return client.WorkerGroupPlan{}, err
	}
	if chosen := p.consent().Remove[len(r.Remove):]; len(chosen) > 0 {
		return client.WorkerGroupPlan{}, fleet.Errorf(fleet.Refused, "%s would have too many workers, and the request does not list all those to remove", p.title()).
			WithHint("specify them; best candidates: %s", strings.Join(chosen, ", "))
	}
	if names := p.resume.proposed; len(names) > 0 {
		return client.WorkerGroupPlan{}, fleet.Errorf(fleet.Refused, "%s has existing members that the request does not re-adopt", p.title()).
			WithHint("add them, as the preview does: %s", strings.Join(names, ", "))
	}
	if err := p.checkRollConsent(); err != nil {
		return client.WorkerGroupPlan{}, err
	}
	if err := CheckAgreedSum(p.title(), p.monthly, r.Monthly); err != nil {
		return client.WorkerGroupPlan{}, err
	}

	save := func(ctx context.Context) error {
		if err := ps.prepareResume(ctx, actor, p); err != nil {
			return err
		}
		return ps.save(ctx, actor, p)
	}
	if p.RemovesServers() {
		err = ps.Operations.WithApproval(ctx, actor, p.cluster.ID, "set-worker-group", p.DescribeRemovals(), p.describeLoss(), save)
	} else {
		err = save(ctx)
	}
	if err != nil {
		return client.WorkerGroupPlan{}, err
	}
	ps.finishResume(ctx, p)
	ps.Start(p)
	return p.Describe(), nil
}

// planNamed plans a change. checkAccess must pass if the change involves an account or its prices.
func (ps *Pools) planNamed(
	ctx context.Context, clusterRef, name string, r client.WorkerGroupChange, checkAccess func(context.Context) error,
) (*Plan, error) {
	c, err := ps.Store.Cluster(ctx, clusterRef)
	if err != nil {
		return nil, err
	}
	groups, err := ps.Store.WorkerGroups(ctx, c.ID)
	if err != nil {
		return nil, err
	}
	g := fleet.WorkerGroup{Name: cmp.Or(name, fleet.DefaultGroup)}
	if i := slices.IndexFunc(groups, func(other fleet.WorkerGroup) bool { return other.Name == g.Name }); i >= 0 {
		g = groups[i]
	}

	if err := checkSoleAction(c, g, r); err != nil {
		return nil, err
	}
	if r.Delete {
		r.Count = new(0)
	}
	var account fleet.Account
	if g.ID == "" || r.Account != "" {
		if err := checkAccess(ctx); err != nil {
			return nil, err
		}
		if account, err = ps.chooseAccount(ctx, c, r.Account); err != nil {
			return nil, err
		}
		if err := CheckSameAccount(g, account); err != nil {
			return nil, err
		}
	}
	version, versionErr := ps.Store.Version(ctx)
	records, recordsErr := ps.Layers.Renderer.Records(ctx)
	if err := cmp.Or(versionErr, recordsErr); err != nil {
		return nil, err
	}
	p, err := ps.Plan(ctx, records, c, g, account, r, r.Count != nil)
	if err == nil && (p.monthly != (fleet.Price{}) || len(p.resume.readopted) > 0) {
		err = checkAccess(ctx)
	}
	if err == nil {
		p.version = version
		err = ps.planAssignments(ctx, p)
	}
	if err == nil && p.purchase != nil {
		err = ps.Orders.CheckPurchase(ctx, *p.purchase)
	}
	return p, err
}

// checkMayQuote admits requests that see all accounts. Others are told which role the change itself needs.
func checkMayQuote(ctx context.Context) error {
	if !rights.ScopeOf(ctx).Limited {
		return nil
	}
	return cloud.CheckMayOrder(ctx)
}

func CheckSameAccount(g fleet.WorkerGroup, account fleet.Account) error {
	if g.ID == "" || g.AccountID == account.ID {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "node pool %s cannot move to account %s", g.Name, account.Name).WithHint("create another node pool in that account")
}

// chooseAccount returns the account with this name. For "" it is the only Cloud project of the cluster's servers, or else of all.
func (ps *Pools) chooseAccount(ctx context.Context, c fleet.Cluster, name string) (fleet.Account, error) {
	if name != "" {
		return ps.Store.Account(ctx, name)
	}
	accounts, err := ps.Store.Accounts(ctx)
	if err != nil {
		return fleet.Account{}, err
	}
	servers, err := ps.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, WithoutFacts: true})
	if err != nil {
		return fleet.Account{}, err
	}

	projects := slices.DeleteFunc(accounts, func(a fleet.Account) bool { return a.Provider != fleet.HetznerCloud })
	inUse := slices.DeleteFunc(slices.Clone(projects), func(a fleet.Account) bool {
		return !slices.ContainsFunc(servers, func(s fleet.Server) bool { return s.AccountID == a.ID })
	})
	switch {
	case len(inUse) == 1:
		return inUse[0], nil
	case len(projects) == 1:
		return projects[0], nil
	case len(projects) == 0:
		return fleet.Account{}, fleet.Errorf(fleet.Refused, "a node pool requires a Hetzner Cloud account, and none exists")
	}
	return fleet.Account{}, fleet.Errorf(fleet.Invalid, "there are %d Cloud projects", len(projects)).WithHint("specify the account to bill for the node pool")
}

// CheckAgreedSum refuses a sum that is higher than the net sum that a user has seen.
func CheckAgreedSum(what string, monthly fleet.Price, agreed string) error {
	switch {
	case monthly == fleet.Price{}:
		return nil
	case agreed == "":
		return fleet.Errorf(fleet.Refused, "%s would cost up to %s per month at current prices, but the request does not confirm that cost", what, monthly)
	case monthly.Exceeds(fleet.Price{Net: agreed, Currency: monthly.Currency}):
		return fleet.Errorf(fleet.Refused, "%s would cost up to %s per month at current prices, but the confirmed cost is %s", what, monthly, agreed)
	}
	return nil
}

func (p *Plan) RemovesServers() bool {
	hasServer := func(m Member) bool { return m.Order.State != fleet.OrderWanted }
	return len(p.rolled) > 0 || slices.ContainsFunc(p.removed, hasServer)
}

func (p *Plan) DescribeRemovals() string {
	text := "removing " + strings.Join(append(p.consent().Remove, memberNames(p.rolled)...), ", ") + " from " + p.title()
	if len(p.rolled) > 0 {
		text += ", in a roll to " + p.group.Type
	}
	return text
}

// Write saves the plan. The error is store.ErrStale if the pool has changed since.
func (p *Plan) Write(ctx context.Context, e *store.Edit, actor string, now time.Time) error {
	g := p.group
	if p.changesRefs() {
		if err := e.LockGroupRefs(ctx, g.NodeSettings); err != nil {
			return err
		}
	}
	if p.old.ID == "" {
		if err := e.CreateWorkerGroup(ctx, g); err != nil {
			return err
		}
	}
	if locked, err := e.LockWorkerGroup(ctx, g.ID); err != nil || locked.Revision != g.Revision {
		return cmp.Or[error](err, store.ErrStale)
	}
	if p.request.End {
		return p.writeEnd(ctx, e, actor, now)
	}

	g.Revision++
	g.GroupProgress = fleet.GroupProgress{Added: slices.Clone(g.Added), Removals: slices.Clone(g.Removals), SetAt: now, Hold: g.Hold}
	g.Deleting = p.deletes()
	if p.monthly == (fleet.Price{}) || !p.confirmsSize() { // only confirming the size and its cost releases them
		for _, d := range p.detached {
			g.Detached = append(g.Detached, d.DetachedMember)
		}
	}
	for _, m := range p.justLeft {
		if err := e.SetOrderGroup(ctx, m.ID, g.ID, ""); err != nil {
			return err
		}
	}
	for _, order := range p.resume.readopted {
		if err := e.ReplaceOrder(ctx, order); err != nil {
			return err
		}
	}

	if p.request.Pause {
		g.Removals = nil // resuming lists them again, and needs new consent
		if err := withdrawOrders(ctx, e, p.staying, now); err != nil {
			return err
		}
	}
	for _, m := range p.added {
		if m.Order.ID == "" {
			g.Added = append(g.Added, m.ID)
		} else if err := e.SetOrderGroup(ctx, m.ID, "", g.ID); err != nil {
			return err
		}
	}
	for _, m := range p.removed {
		g.Removals = append(g.Removals, fleet.GroupRemoval{
			MemberID: m.ID, Actor: actor, At: now, By: store.RequesterOf(ctx), Losses: p.acceptedLosses(),
		})
	}
	if len(p.rolled) > 0 {
		g.Roll.Actor, g.Roll.By, g.Roll.Losses = actor, store.RequesterOf(ctx), p.acceptedLosses()
	}
	if err := withdrawOrders(ctx, e, slices.Concat(p.removed, p.refused), now); err != nil {
		return err
	}
	if err := e.UpdateWorkerGroup(ctx, g); err != nil {
		return err
	}
	return e.Audit(ctx, actor, "group.set", "cluster", p.cluster.ID, p.auditText())
}

func (p *Plan) auditText() string {
	g := p.group
	text := p.title() + ": " + describeSpec(g.GroupSpec) + ", auto-repair after " + FormatRepairAfter(g.ReplaceAfter)
	if settings := p.nodeSettingsText(); settings != "" {
		text += "; " + settings
	}
	switch {
	case p.request.Delete:
		text += "; deleting"
	case p.request.Pause:
		text += "; paused"
	case p.request.CancelRoll:
		text += "; roll cancelled"
	case p.resumes():
		text += "; resumed"
	}
	for _, m := range p.added {
		text += "; added " + m.Name
	}
	for _, m := range p.removed {
		text += "; removes " + m.Name
	}
	for _, m := range p.rolled {
		text += "; replaces " + m.Name
	}
	if len(p.request.Claims) > 0 {
		text += "; gives up the claims " + strings.Join(p.request.Claims, ", ")
	}
	if p.monthly != (fleet.Price{}) {
		text += fmt.Sprintf("; confirmed %s per month", p.monthly)
	}
	return text
}

func (p *Plan) writeEnd(ctx context.Context, e *store.Edit, actor string, now time.Time) error {
	if err := withdrawOrders(ctx, e, slices.Concat(p.staying, p.refused), now); err != nil {
		return err
	}
	if err := e.RemoveWorkerGroup(ctx, p.group.ID); err != nil {
		return err
	}
	return e.Audit(ctx, actor, "group.end", "cluster", p.cluster.ID, "deleted "+p.title()+"; its servers are kept")
}

func withdrawOrders(ctx context.Context, e *store.Edit, members []Member, now time.Time) error {
	for _, m := range members {
		if err := cloud.WithdrawOrder(ctx, e, m.Order, now); err != nil {
			return err
		}
	}
	return nil
}

// Start begins the work of a saved plan. It only logs an error: the change is saved, and the next periodic check does the same.
func (ps *Pools) Start(p *Plan) {
	if err := ps.Reconcile(p.group.ID); err != nil {
		ps.Log.Warn("cannot reconcile a node pool", "group", p.group.ID, "error", err)
	}
}
