package install

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

func (o *Operations) loadForecastInput(ctx context.Context, servers []fleet.Server, options Options) (*forecastInput, error) {
	in := &forecastInput{at: o.Now(), clusters: map[string]clusterInfo{}, budgets: map[budgetKey]budgetInfo{}, accounts: map[string]accountCosts{}}
	if o.Engine != nil {
		in.concurrency = o.Engine.Concurrency()
	}
	var err error
	if in.phases, err = o.phaseTimes(ctx); err != nil {
		return nil, err
	}
	if in.extensions, err = o.Store.ExtensionUses(ctx); err != nil {
		return nil, err
	}

	if err := o.addActiveInstalls(ctx, in); err != nil {
		return nil, err
	}

	maintenance := o.probeMaintenanceMode(ctx, servers...)
	for _, s := range servers {
		options := o.withDelivery(s, options)
		j, err := o.loadNewJob(ctx, in, s, options.Boot)
		if err != nil {
			return nil, err
		}
		j.Delivery = options.Delivery
		if j.maintenance = maintenance[s.ID]; j.maintenance {
			j.Delivery = fleet.Push
		}
		if j.Problems, j.Questions, err = o.predictProblems(ctx, s, options, j.maintenance); err != nil {
			return nil, err
		}
		if j.Warnings, err = o.approvalWarnings(ctx, s); err != nil {
			return nil, err
		}
		j.Warnings = append(j.Warnings, o.installWarnings(ctx, s, options)...)
		if len(j.Questions) > 0 && !s.Facts.At.IsZero() {
			_, err := fleet.ChooseDisk(s.Ref(), s.Assignment.InstallDisk, s.Facts.Disks)
			j.AsksForDisk = err != nil
		}
		in.jobs = append(in.jobs, j)
	}

	if !slices.ContainsFunc(in.jobs, func(j installJob) bool { return j.upgrades }) {
		in.phases = slices.DeleteFunc(in.phases, func(t PhaseTime) bool { return t.Phase == PhaseUpgrade })
	}
	return in, nil
}

// installWarnings lists options that have no effect, and what would go wrong after a successful install.
func (o *Operations) installWarnings(ctx context.Context, s fleet.Server, options Options) (all []Problem) {
	if s.IsImportedOnly() {
		all = append(all, Problem{
			Text: s.Name + " was imported as a node, and may be running: an install restarts it without a drain",
			Hint: "if it is a node, open its port 50000 to the manager, and adopt it instead",
		})
	}
	if options.ViaManager && !o.usesImageCache(options) {
		all = append(all, Problem{
			Text: "the server downloads its image from the source, not from the manager: HOST is not set",
			Hint: "to download each image only once, set HOST to the manager's public address",
		})
	}
	for _, w := range o.Renderer.FindStalledServices(ctx, s) {
		all = append(all, Problem{Text: w.Text, Hint: w.Hint})
	}
	v, _ := o.Renderer.CheckConfig(ctx, s) // a config that cannot be rendered is reported as a problem
	for _, w := range v.Warnings {
		all = append(all, problemFrom(w))
	}
	return all
}

// addActiveInstalls adds the installs that are already running. They use restarts, and others may wait for them.
func (o *Operations) addActiveInstalls(ctx context.Context, in *forecastInput) error {
	active, err := o.Store.Operations(ctx, store.OperationFilter{Kind: verb.Install.Kind, Active: true})
	if err != nil {
		return err
	}
	if len(active) == 0 {
		return nil
	}

	ids := lists.Map(active, func(op fleet.Operation) string { return op.ServerID })
	all, err := o.Store.Servers(ctx, store.ServerFilter{IDs: ids, IncludeMissing: true, WithoutFacts: true})
	if err != nil {
		return err
	}

	servers := lists.KeyBy(all, func(s fleet.Server) string { return s.ID })
	byKexec, err := o.Store.ActiveOperationIDsWithStep(ctx, stepLoadKernel)
	if err != nil {
		return err
	}

	for _, op := range slices.Backward(active) { // oldest first
		s, found := servers[op.ServerID]
		if !found {
			continue
		}
		j, err := o.loadJob(ctx, in, s, slices.Contains(byKexec, op.ID), false)
		if err != nil {
			return err
		}
		j.alreadyRunning, j.startPhase = true, verb.InstallPhaseIndex(op.Step)
		if j.notBefore, err = o.nextProgressTime(ctx, op); err != nil {
			return err
		}
		if op.Step == stepReach || op.Step == "read the facts" { // the restart was already requested
			for i := range j.costs {
				j.costs[i].RestartCalls = 0
			}
		}
		in.jobs = append(in.jobs, j)
	}

	return nil
}

// nextProgressTime returns the earliest time at which a running install can advance, or the zero time. An install whose next
// restart has to wait for the budget keeps polling meanwhile, so its next check does not tell.
func (o *Operations) nextProgressTime(ctx context.Context, op fleet.Operation) (time.Time, error) {
	if op.State != fleet.Waiting {
		return time.Time{}, nil
	}
	var boot rescueState
	if op.Step == stepReach {
		var err error
		boot, _, err = rescueStateKey.Read(ctx, o.Store, op.ID)
		if err != nil {
			return time.Time{}, err
		}
	}
	if boot.Resets.NotBefore.After(op.WaitUntil) {
		return boot.Resets.NotBefore, nil
	}
	return op.WaitUntil, nil
}

// loadNewJob is like loadJob for an install that has not started.
func (o *Operations) loadNewJob(ctx context.Context, in *forecastInput, s fleet.Server, boot fleet.BootMethod) (_ installJob, err error) {
	if boot == fleet.BootAuto {
		if boot, _, err = o.preferredBootMethod(ctx, s); err != nil {
			return installJob{}, err
		}
	}
	inRescue, err := o.isInOurRescue(ctx, s)
	if err != nil {
		return installJob{}, err
	}
	return o.loadJob(ctx, in, s, boot == fleet.BootKexec, inRescue)
}

// loadJob reads what a forecast needs to know about one server, including its account's budgets.
func (o *Operations) loadJob(ctx context.Context, in *forecastInput, s fleet.Server, kexec, inRescue bool) (installJob, error) {
	account, err := o.loadAccountCosts(ctx, in, s.AccountID)
	if err != nil {
		return installJob{}, err
	}
	j := installJob{
		PlannedInstall: PlannedInstall{ServerID: s.ID, Server: s.Name, UseID: s.Ref() != s.Name, Role: s.Assignment.Role, Account: account.name},
		ref:            s.Ref(), accountID: s.AccountID, clusterID: s.Assignment.ClusterID, provider: s.Provider,
		manualBoot: s.Provider == fleet.Manual, kexec: kexec, cannotKexec: o.checkKexecPossible(s) != nil,
		upgrades: len(fleet.ExtensionsOf(s, in.extensions)) > 0,
	}

	if _, known := in.clusters[j.clusterID]; !known && j.clusterID != "" {
		cluster, err := o.Store.Cluster(ctx, j.clusterID)
		if err != nil {
			return j, err
		}
		in.clusters[cluster.ID] = clusterInfo{name: cluster.Name, bootstrapped: !cluster.BootstrappedAt.IsZero()}
	}

	j.Cluster = in.clusters[j.clusterID].name
	for _, c := range account.costs {
		if c.Bottleneck && inRescue {
			c.RestartCalls = 0
		}
		j.costs = append(j.costs, c)
		if c.Bottleneck {
			j.Restarts += c.RestartCalls
		}
	}

	return j, nil
}

// loadAccountCosts reads an account's rescue boot costs and budgets, once for all its servers.
func (o *Operations) loadAccountCosts(ctx context.Context, in *forecastInput, id string) (accountCosts, error) {
	if costs, known := in.accounts[id]; known {
		return costs, nil
	}
	account, err := o.Store.Account(ctx, id)
	if err != nil {
		return accountCosts{}, err
	}

	costs := accountCosts{name: account.Name}
	driver, err := o.Drivers.Driver(ctx, id)
	if err != nil {
		return costs, err
	}

	if estimator, ok := driver.(provider.CostEstimator); ok {
		costs.costs = estimator.RescueCosts()
	}
	for _, c := range costs.costs {
		state, err := o.Store.Budget(ctx, id, c.Group)
		if err != nil {
			return costs, err
		}
		in.budgets[budgetKey{id, c.Group}] = budgetInfo{account: account.Name, limit: c.Limit, state: state}
	}
	in.accounts[id] = costs

	return costs, nil
}

// isInOurRescue reports whether, by the records, a dedicated server is still in the rescue system that we booted. It is then
// rebooted over SSH, which uses no restart from the budget.
func (o *Operations) isInOurRescue(ctx context.Context, s fleet.Server) (bool, error) {
	if s.Provider != fleet.HetznerRobot {
		return false, nil
	}
	last, err := o.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID, Limit: 1})
	return len(last) > 0 && last[0].Kind == verb.Rescue.Kind && last[0].State == fleet.Succeeded, err
}
