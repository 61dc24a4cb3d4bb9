package node

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// endsWithin is before the end of a certificate that a reboot renews in time.
const endsWithin = 90 * 24 * time.Hour

func (o *Operations) rebootClusterWork() operation.Definition {
	sr := rollout.Series{Each: verb.Reboot, CompareStep: "choose the nodes", UpToDate: "need no reboot", Preview: o.foreseeReboot, Options: func(options any) any { return options.(verb.RebootClusterOptions).Each() }}
	return operation.Definition{
		Verb: verb.RebootCluster, RetryPoint: o.rollouts.Retry(sr), OnCancel: cancelEach, Steps: operation.FixedSteps(o.rollouts.Steps(sr, "reboot one after the other")...),
		Precheck: func(ctx context.Context, in operation.Request) error { return o.rollouts.Check(ctx, in, sr) },
		Confirmation: func(ctx context.Context, in operation.Request) (fleet.Question, error) {
			return o.rollouts.Plan(ctx, in, sr, fmt.Sprintf("Reboot %%s of %s?", in.Cluster.Name), o.foretellAll)
		},
	}
}

// foreseeReboot says what takes effect when a node reboots.
func (o *Operations) foreseeReboot(ctx context.Context, whole any, in operation.Request) (g rollout.Change, err error) {
	version, err := o.armed(ctx, in.Server)
	if err != nil {
		return g, err
	}
	var waits []string
	if in.Server.PendingReboot.Any() {
		waits = append(waits, in.Server.PendingReboot.Summary())
	}
	if version != "" {
		waits = append(waits, "Talos "+version)
	}
	ends := ""
	if options := whole.(verb.RebootClusterOptions); options.Ending {
		until, known := o.KubeletCertificateExpiry(ctx, in.Server)
		if known && until.Sub(o.Now()) < endsWithin {
			ends = "The certificate of its kubelet ends on " + until.UTC().Format(time.DateOnly) + "."
		}
		g.Nothing = ends == "" && !(options.Waiting && len(waits) > 0)
	} else {
		g.Nothing = options.Waiting && len(waits) == 0
	}
	if g.Nothing {
		return g, nil
	}
	g.Away, g.What = true, ends
	if len(waits) > 0 {
		g.What = strings.TrimSpace("Then in effect: " + strings.Join(waits, ", ") + ". " + ends)
	}
	g.What = strings.TrimSpace(g.What + o.bootWarning(ctx, in.Server))
	_, err = o.BootID(ctx, in.Server)
	return g, err
}
