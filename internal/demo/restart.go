package demo

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/wait"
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
func (s *runner) restartAllNodes(ctx context.Context, kubeconfig []byte) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := s.startProbedService(ctx, kubeconfig); err != nil {
		return err
	}

	was, err := s.runningVersions(ctx)
	if err != nil {
		return err
	}
	desc, begun := verb.ByKind(string(verb.Server)+"."+s.opts.Story), time.Now()
	var operations []client.Operation
	for _, m := range slices.Backward(s.inventory.machines) { // workers first
		op, err := s.client.StartOperation(ctx, desc.Kind, m.Name, map[string]any{"yes": true})
		if err != nil {
			return err
		}
		operations = append(operations, op)
	}
	s.logf("%s ordered for all %d nodes", desc.Noun, len(operations))

	if err := s.waitForOperations(ctx, operations); err != nil {
		return err
	}
	if err := s.waitForHealthy(ctx); err != nil {
		return err
	}
	now, err := s.runningVersions(ctx)
	if err != nil {
		return err
	}
	if upgraded := now != was; upgraded != s.isUpgradeStory() {
		return fleet.Errorf(fleet.Internal, "the nodes ran Talos %s, and now %s", was, now)
	} else if upgraded {
		s.logf("all %d nodes run Talos %s instead of %s", len(operations), now, was)
	}

	desc.Phases = slices.Clone(restartPhases)
	desc.Phases[0].Steps = []string{operations[0].Steps[0].Name}
	fmt.Fprint(s.opts.Out, "\n", formatTimeline(operations, desc, begun), "\n")
	return s.checkNoRequestsLost()
}

// waitForHealthy waits until all nodes are reported healthy. The last node may have been checked while it was down, and keeps
// that state until the next check.
func (s *runner) waitForHealthy(ctx context.Context) (lastErr error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	err := wait.Until(ctx, "all nodes to be well", probeInterval, func(ctx context.Context) (bool, error) {
		lastErr = s.checkHealthy(ctx)
		return lastErr == nil, nil
	})
	return cmp.Or(lastErr, err)
}

// restartPhases are the phases of any operation that takes a node down.
var restartPhases = []verb.Phase{
	{Name: "waits for its turn", Steps: nil}, // starts with the first step
	{Name: "pods move", Steps: []string{"hand over etcd's leadership"}},
	{Name: "away", Steps: []string{"wait for its volumes"}},
	{Name: "back", Steps: []string{"wait for the node"}},
}

func (s *runner) isUpgradeStory() bool { return s.opts.Story == Stories[2] }

// runningVersions returns the distinct Talos versions of the nodes, joined with "and".
func (s *runner) runningVersions(ctx context.Context) (string, error) {
	servers, err := s.client.Servers(ctx, client.ServerFilter{Cluster: clusterName})
	if err != nil {
		return "", err
	}
	var all []string
	for _, one := range servers.Items {
		all = append(all, one.TalosVersion)
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), " and "), nil
}

// formatProbeCounts returns the service's answered and lost requests so far, or "" without a service.
func (s *runner) formatProbeCounts() string {
	if s.probes == nil {
		return ""
	}
	answered, lost := s.probes.Totals()
	return fmt.Sprintf("  (%d answers, %d lost)", answered, lost)
}

// checkNoRequestsLost stops probing the service and fails if it missed a request.
func (s *runner) checkNoRequestsLost() error {
	who, lost := s.probes.Stop()
	if len(lost) > 0 {
		return fleet.Errorf(fleet.Internal, "the service did not answer %d times; the first time: %s", len(lost), lost[0])
	}
	answered, _ := s.probes.Totals()
	s.logf("the service answered all %d questions; %d pods took turns", answered, len(who))
	return nil
}
