package demo

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// Stories lists the scenarios of the demo. The first is the default and creates a cluster. The others continue from there: the
// operation of that name takes each node down once, while a service in the cluster is probed continuously.
var Stories = []string{"install", "reboot", "upgrade"}

const talosVersionBeforeUpgrade = "v1.13.9"

// minRestartServers applies to the stories that restart nodes. Pods need a second worker to move to, and etcd needs a quorum.
const minRestartServers = 5

func checkStory(o Options) error {
	if !slices.Contains(Stories, o.Story) {
		return fleet.Errorf(fleet.Invalid, "--story %s", o.Story).WithHint("one of %s", strings.Join(Stories, ", "))
	}
	if o.Story != Stories[0] && o.Servers < minRestartServers {
		return fleet.Errorf(fleet.Invalid, "--story %s needs --servers %d or more", o.Story, minRestartServers).WithHint("pods need a second worker to move to, and etcd needs three control planes")
	}
	return nil
}

// restartAllNodes reboots or upgrades each node once. It fails if the service missed a request in the meantime.
func (r *runner) restartAllNodes(ctx context.Context, kubeconfig []byte) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := r.startProbedService(ctx, kubeconfig); err != nil {
		return err
	}

	before, err := r.runningVersions(ctx)
	if err != nil {
		return err
	}
	desc, start := verb.ByKind(string(verb.Server)+"."+r.opts.Story), time.Now()
	var operations []client.Operation
	for _, m := range slices.Backward(r.inventory.machines) { // workers first
		op, err := r.client.StartOperation(ctx, desc.Kind, m.Name, map[string]any{"yes": true})
		if err != nil {
			return err
		}
		operations = append(operations, op)
	}
	r.logf("%s started for all %d nodes", desc.Noun, len(operations))

	if err := r.waitForOperations(ctx, operations); err != nil {
		return err
	}
	if err := r.waitForHealthy(ctx); err != nil {
		return err
	}
	after, err := r.runningVersions(ctx)
	if err != nil {
		return err
	}
	if upgraded := after != before; upgraded != r.isUpgradeStory() {
		return fleet.Errorf(fleet.Internal, "the nodes ran Talos %s, and now %s", before, after)
	} else if upgraded {
		r.logf("all %d nodes run Talos %s instead of %s", len(operations), after, before)
	}

	desc.Phases = slices.Clone(restartPhases)
	desc.Phases[0].Steps = []string{operations[0].Steps[0].Name}
	fmt.Fprint(r.opts.Out, "\n", formatTimeline(operations, desc, start), "\n")
	return r.checkNoRequestsLost()
}

// waitForHealthy waits until all nodes are reported healthy. The last node may have been checked while it was down, and keeps
// that state until the next check.
func (r *runner) waitForHealthy(ctx context.Context) (lastErr error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	err := wait.Until(ctx, "all nodes to be healthy", probeInterval, func(ctx context.Context) (bool, error) {
		lastErr = r.checkHealthy(ctx)
		return lastErr == nil, nil
	})
	return cmp.Or(lastErr, err)
}

// restartPhases are the phases of any operation that takes a node down.
var restartPhases = []verb.Phase{
	{Name: "queued", Steps: nil}, // starts with the first step
	{Name: "draining", Steps: []string{"hand over etcd's leadership"}},
	{Name: "down", Steps: []string{"wait for its volumes"}},
	{Name: "back", Steps: []string{"wait for the node"}},
}

func (r *runner) isUpgradeStory() bool { return r.opts.Story == Stories[2] }

// runningVersions returns the distinct Talos versions of the nodes, joined with "and".
func (r *runner) runningVersions(ctx context.Context) (string, error) {
	servers, err := r.client.Servers(ctx, client.ServerFilter{Cluster: clusterName})
	if err != nil {
		return "", err
	}
	all := lists.Map(servers.Items, func(server client.Server) string { return server.TalosVersion })
	slices.Sort(all)
	return strings.Join(slices.Compact(all), " and "), nil
}

// formatProbeCounts returns the service's answered and lost requests so far, or "" without a service.
func (r *runner) formatProbeCounts() string {
	if r.probes == nil {
		return ""
	}
	answered, lost := r.probes.Totals()
	return fmt.Sprintf("  (%d responses, %d lost)", answered, lost)
}

// checkNoRequestsLost stops probing the service and fails if it missed a request.
func (r *runner) checkNoRequestsLost() error {
	pods, lost := r.probes.Stop()
	if len(lost) > 0 {
		return fleet.Errorf(fleet.Internal, "%d requests to the service failed; the first: %s", len(lost), lost[0])
	}
	answered, _ := r.probes.Totals()
	r.logf("the service responded to all %d requests, from %d pods", answered, len(pods))
	return nil
}
