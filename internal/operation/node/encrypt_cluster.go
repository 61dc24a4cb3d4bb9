package node

import (
	"context"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/verb"
)

func (o *Operations) encryptClusterWork() operation.Definition {
	sr := rollout.Series{
		Each: verb.Encrypt, CompareStep: "compare the nodes", UpToDate: "have their disks as the settings say", Recompare: true, Preview: o.foreseeEncrypt,
		Options: func(options any) any { return options.(verb.EncryptClusterOptions).Each() },
	}
	return operation.Definition{
		Verb: verb.EncryptCluster, RetryPoint: o.rollouts.Retry(sr), OnCancel: cancelEach, Steps: operation.FixedSteps(o.rollouts.Steps(sr, "encrypt one after the other")...),
		Precheck: func(ctx context.Context, in operation.Request) error { return o.rollouts.Check(ctx, in, sr) },
		Confirmation: func(ctx context.Context, in operation.Request) (fleet.Question, error) {
			return o.rollouts.Plan(ctx, in, sr, fmt.Sprintf("Change how the disks of %%s of %s are encrypted?", in.Cluster.Name), o.foretellAll)
		},
	}
}

// foreseeEncrypt says what happens to the disks of a node.
func (o *Operations) foreseeEncrypt(ctx context.Context, _ any, in operation.Request) (g rollout.Change, err error) {
	l, err := o.lookInto(ctx, in)
	if err != nil || len(l.changes) == 0 {
		g.Nothing = err == nil
		return g, err
	}
	g.Away, g.What = true, l.says()
	return g, o.mayBecome(ctx, in, l)
}
