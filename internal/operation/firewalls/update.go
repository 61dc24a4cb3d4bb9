package firewalls

import (
	"context"
	"reflect"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// An update of the firewall has no options. Each step makes the plan anew from the records, so an update also covers what changes
// while it runs, and one that was killed goes on from what the nodes have.
func (o *Operations) firewallDefinition() operation.Definition {
	return operation.Definition{
		Verb: verb.Firewall,
		Steps: operation.FixedSteps(o.catchingUp(
			workflow.Step{Name: "take back rules at the providers", Do: o.clearProviderRules, Timeout: firewallStepTimeout},
			workflow.Step{Name: "look at the network", Do: o.ClusterStep(o.observeForFirewall), Timeout: firewallStepTimeout},
			workflow.Step{Name: "give the nodes their rules", Do: o.updateAnsweringNodes, Timeout: firewallStepTimeout},
			workflow.Step{Name: "wait for silent nodes", Do: o.updateRemainingNodes, Timeout: firewallStepTimeout},
			workflow.Step{Name: "give the providers their rules", Do: o.updateProviderRules, Timeout: firewallStepTimeout},
			workflow.Step{Name: "say what is open", Do: o.reportFirewall, Timeout: firewallStepTimeout},
		)...),
		OnFail: o.takeBackProviderRules, OnCancel: o.takeBackProviderRules,
	}
}

const firewallStepTimeout = 5 * time.Minute

const stepsDoneKey workflow.Key[stepsDone] = "steps done"

// stepsDone counts the steps of an update that were done with the same settings.
type stepsDone struct {
	Settings fleet.FirewallSettings `json:"settings"`
	Count    int                    `json:"count"`
}

// catchingUp returns the steps, each of which first repeats the earlier ones if the settings have changed since. Otherwise settings
// that are saved during an update would reach the nodes unchecked, or not at all.
func (o *Operations) catchingUp(steps ...workflow.Step) []workflow.Step {
	wrapped := slices.Clone(steps)
	for i := range wrapped {
		wrapped[i].Do = func(ctx context.Context, run *workflow.Run) error {
			record, err := o.Store.Firewall(ctx, run.Operation().ClusterID)
			if err != nil {
				return err
			}
			done, err := stepsDoneKey.Get(run)
			if err != nil {
				return err
			}
			if !reflect.DeepEqual(done.Settings, record.Settings) {
				done.Count = 0
			}

			for next := min(done.Count, i); next <= i; next++ {
				if err := steps[next].Do(ctx, run); err != nil {
					return err
				}
				if err := stepsDoneKey.Set(ctx, run, stepsDone{record.Settings, next + 1}); err != nil {
					return err
				}
			}
			return nil
		}
	}
	return wrapped
}

func (o *Operations) observeForFirewall(ctx context.Context, run *workflow.Run, c fleet.Cluster) error {
	record, err := o.Store.Firewall(ctx, c.ID)
	if err != nil {
		return err
	}
	if err := settingsKey.Set(ctx, run, record.Settings); err != nil || !record.Settings.On {
		return err
	}

	switch network, err := o.ObserveClusterNetwork(ctx, c, record); {
	case err == nil:
		if err := o.Store.SetClusterNetwork(ctx, c.ID, network); err != nil {
			return err
		}
	case record.Ingress.ControlPlanes.Hash == "":
		return unknownNetworkError(c, err)
	default:
		run.Log(ctx, "Kubernetes is unreachable: using the last known CNI and nodes")
	}
	if err := o.MeasureManager(ctx, c); err != nil {
		return err
	}

	plan, err := o.LoadPlan(ctx, c.ID)
	if err != nil {
		return err
	}
	o.observeNewMembers(ctx, plan)
	return o.CheckPlan(ctx, plan)
}

// reportFirewall logs the result, and what is more open than people may expect.
func (o *Operations) reportFirewall(ctx context.Context, run *workflow.Run) error {
	plan, err := o.LoadPlan(ctx, run.Operation().ClusterID)
	if err != nil {
		return err
	}
	var behind []string
	for _, m := range plan.Members {
		if plan.IsBehind(m) {
			behind = append(behind, m.Name)
		}
	}
	if address := plan.Lockout(); address.IsValid() && len(behind) > 0 {
		return lockoutError(address)
	}

	for _, g := range UnfilteredNodes(plan) {
		run.Warn(ctx, "%s", g.Says)
	}
	for _, note := range PlanNotes(plan) {
		run.Warn(ctx, "%s", note)
	}
	if len(behind) > 0 {
		run.Warn(ctx, "these nodes get their rules once they are reachable: %s", fleet.JoinTruncated(behind, 5))
	}
	if plan.IsOn() {
		run.Log(ctx, "the firewall of %s is enabled. To see its ports: %s", plan.Cluster.Name, fleet.Command("cluster firewall", plan.Cluster.Name))
	} else {
		run.Log(ctx, "the firewall of %s is disabled", plan.Cluster.Name)
	}
	return nil
}
