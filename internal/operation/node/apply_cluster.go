package node

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// The nodes of a cluster get their machine config one after the other, each by an operation of its own: see Apply. Workers come first: a
// config that does harm is found out where it does the least.
func (o *Operations) applyClusterWork() operation.Definition {
	sr := rollout.Series{
		Each: verb.Apply, CompareStep: "compare the nodes", UpToDate: "run the machine config of the settings already", Recompare: true, Preview: o.foreseeApply,
		Options: func(options any) any { return options.(verb.ApplyClusterOptions).Each() },
	}
	return operation.Definition{
		Verb: verb.ApplyCluster, RetryPoint: o.rollouts.Retry(sr), OnCancel: cancelEach, Steps: operation.FixedSteps(o.rollouts.Steps(sr, "configure one after the other")...),
		Precheck: func(ctx context.Context, in operation.Request) error { return o.rollouts.Check(ctx, in, sr) },
		Confirmation: func(ctx context.Context, in operation.Request) (fleet.Question, error) {
			return o.rollouts.Plan(ctx, in, sr, fmt.Sprintf("Give the new machine config to %%s of %s?", in.Cluster.Name), o.foretellAll)
		},
	}
}

// foreseeApply says what changes on a node. One that has its config is not rebooted for nothing.
func (o *Operations) foreseeApply(ctx context.Context, _ any, in operation.Request) (g rollout.Change, err error) {
	l, err := o.outlook(ctx, in)
	if err != nil {
		return g, err
	}
	g.Nothing, g.Away, g.What = l.nothing() || l.runs && l.boots, l.reboots, l.when()
	if l.Deadly != "" {
		g.What += " Left as it is: " + l.Deadly + "."
	}
	g.What += warningsText(l.warnings)
	if l.reboots {
		g.What += " Reboots for that."
	}
	if g.Network = l.changesNetwork(); g.Network {
		g.Notes = append(g.Notes, l.networkNote())
	}
	return g, nil
}
