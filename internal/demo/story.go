package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verb"
)

func (s *runner) runWithTimeout(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.opts.Timeout)
	defer cancel()
	err := s.runStory(ctx)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return s.timeoutError()
	}
	return err
}

// timeoutError lists the operations that were still active at the timeout.
func (s *runner) timeoutError() error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	active, err := s.client.Operations(ctx, client.OperationFilter{States: []string{"active"}})
	if err != nil {
		return err
	}
	var left []string
	for _, op := range active.Items {
		left = append(left, fmt.Sprintf("%s is at %q", op.Subject(), op.Step))
	}
	slices.Sort(left)
	if more := len(left) - 5; more > 0 {
		left = append(left[:5], fmt.Sprintf("and %d more", more))
	}
	if len(left) == 0 {
		left = []string{"no operation is under way"}
	}
	return fleet.Errorf(fleet.Unavailable, "the cluster is not healthy after %s: %s: %w", s.opts.Timeout, strings.Join(left, ", "), context.DeadlineExceeded).
		WithHint("give it more time with --within; %s tells what went on", filepath.Join(s.opts.Dir, "manager.log"))
}

func (s *runner) runStory(ctx context.Context) error {
	fmt.Fprintf(s.opts.Out, "Talos Manager on a simulated Hetzner, %g times faster than life\n\n", s.opts.Speed)
	fmt.Fprintf(s.opts.Out, "  web page  %s   (user admin, password %s)\n", s.url, s.password)
	fmt.Fprintf(s.opts.Out, "  files     %s\n\n", s.opts.Dir)
	if err := s.writeEnv(); err != nil {
		return err
	}
	if err := s.addAccounts(ctx); err != nil {
		return err
	}
	cluster, err := s.createCluster(ctx)
	if err != nil {
		return err
	}
	operations, err := s.startInstalls(ctx)
	if err != nil {
		return err
	}
	if err := s.waitForOperations(ctx, operations); err != nil {
		return err
	}
	kubeconfig, err := s.writeClientConfigs(ctx, cluster)
	if err != nil {
		return err
	}
	if err := s.checkHealthy(ctx); err != nil {
		return err
	}
	s.logf("all %d nodes are Ready", len(s.inventory.machines))
	fmt.Fprint(s.opts.Out, "\n", formatTimeline(operations, verb.Install, s.startedAt))

	if s.opts.Story != Stories[0] {
		fmt.Fprintln(s.opts.Out)
		if err := s.restartAllNodes(ctx, kubeconfig); err != nil {
			return err
		}
	}
	if !s.opts.Once { // with Once, the demo exits now
		fmt.Fprint(s.opts.Out, "\n", s.formatNextSteps())
	}
	return nil
}

// logf prints a line, prefixed with the elapsed time.
func (s *runner) logf(format string, args ...any) {
	fmt.Fprintf(s.opts.Out, "%6.1fs  %s\n", time.Since(s.startedAt).Seconds(), fmt.Sprintf(format, args...))
}

// addAccounts adds the accounts and syncs their servers.
func (s *runner) addAccounts(ctx context.Context) error {
	for i, l := range s.inventory.logins {
		if _, err := s.client.AddAccount(ctx, client.NewAccount{Name: numberedName("robot", i), Provider: "hetzner_robot", User: l.User, Password: l.Password}); err != nil {
			return err
		}
	}
	for i, token := range s.inventory.tokens {
		if _, err := s.client.AddAccount(ctx, client.NewAccount{Name: numberedName("cloud", i), Provider: "hetzner_cloud", Token: token}); err != nil {
			return err
		}
	}
	if _, err := s.client.SyncServers(ctx); err != nil {
		return err
	}
	servers, err := s.client.Servers(ctx, client.ServerFilter{Limit: 1})
	if err != nil {
		return err
	}
	s.logf("%d accounts added, %d servers found", len(s.inventory.logins)+len(s.inventory.tokens), servers.Total)
	return nil
}

func numberedName(name string, i int) string {
	if i == 0 {
		return name
	}
	return fmt.Sprintf("%s-%d", name, i+1)
}

const clusterName = "demo"

// createCluster creates the cluster and its rules for labels and taints, and assigns every server.
func (s *runner) createCluster(ctx context.Context) (client.Cluster, error) {
	endpoint := "https://" + s.inventory.machines[0].IPv4.String() + ":6443"
	made := client.NewCluster{Name: clusterName, Endpoint: endpoint}
	if s.isUpgradeStory() {
		made.TalosVersion = talosVersionBeforeUpgrade
	}
	c, err := s.client.CreateCluster(ctx, made)
	if err != nil {
		return c, err
	}
	if err := s.enableNodeLogs(ctx, clusterName); err != nil {
		return c, err
	}

	if _, err := s.client.CreateRule(ctx, client.NewRule{
		Cluster: clusterName, Match: "worker",
		Labels: map[string]string{"node-role.kubernetes.io/worker": ""},
	}); err != nil {
		return c, err
	}

	database := client.NewRule{Cluster: clusterName, Match: "worker-1", Labels: map[string]string{"node-role.kubernetes.io/database": ""}}
	if s.opts.Story == Stories[0] { // in the other stories, pods must be able to move to any worker
		database.Taints = []client.Taint{{Key: "role", Value: "database", Effect: "NoSchedule"}}
	}
	if _, err := s.client.CreateRule(ctx, database); err != nil {
		return c, err
	}

	for _, m := range s.inventory.machines {
		name := clusterName
		change := client.AssignmentChange{Cluster: &name}
		if len(m.Disks) > 1 {
			change.InstallDisk = &m.Disks[0].WWN
		}
		if _, err := s.client.AssignServer(ctx, m.Name, change); err != nil {
			return c, err
		}
	}
	s.logf("cluster %s: Talos %s, Kubernetes %s, endpoint %s", c.Name, c.TalosVersion, c.KubernetesVersion, c.Endpoint)

	return c, nil
}

// startInstalls starts all installs at once. The result includes the cluster's bootstrap operation.
func (s *runner) startInstalls(ctx context.Context) ([]client.Operation, error) {
	var out []client.Operation
	for _, m := range s.inventory.machines {
		op, err := s.client.InstallServer(ctx, m.Name, client.InstallOptions{})
		if err != nil {
			return nil, err
		}
		out = append(out, op)
	}
	s.logf("%d installs started", len(out))
	bootstraps, err := s.client.Operations(ctx, client.OperationFilter{Cluster: clusterName, Kind: verb.Bootstrap.Kind})
	return append(out, bootstraps.Items...), err
}

// stepMessages maps the notable steps to the line printed when they finish. The web page shows all steps.
var stepMessages = map[string]string{
	"reach the rescue system": "in the rescue system",
	"write the image":         "image written and read back",
	"hand over the config":    "has its machine config",
	"check the node":          "runs Talos",
	"bootstrap etcd":          "etcd bootstrapped, once",
	"label the node":          "Ready, labelled and tainted",
	// in the other stories
	"wait for its volumes": "its pods have moved",
	"wait for Talos":       "runs Talos again",
	"uncordon the node":    "takes pods again",
}

// waitForOperations follows all operations to their end. It answers no questions: a question or a failure ends the demo.
func (s *runner) waitForOperations(ctx context.Context, operations []client.Operation) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	var mu sync.Mutex
	for i := range operations {
		wg.Go(func() {
			op, err := s.followOperation(ctx, &mu, operations[i].ID, operations[i].Subject())
			if err != nil {
				cancel(fmt.Errorf("%s: %w", operations[i].Subject(), err))
			}
			operations[i] = op
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

func (s *runner) followOperation(ctx context.Context, mu *sync.Mutex, id, subject string) (client.Operation, error) {
	seen := map[string]bool{}
	op, err := s.client.WaitOperation(ctx, id, func(e client.Event) {
		mu.Lock()
		defer mu.Unlock()
		if e.Line != nil && strings.Contains(e.Line.Text, "did not come within") {
			s.logf("%-16s %s", subject, "restarted once more: "+e.Line.Text)
		}
		if e.Operation == nil {
			return
		}
		for _, step := range e.Operation.Steps {
			if text := stepMessages[step.Name]; text != "" && step.State == "succeeded" && !seen[step.Name] && len(s.inventory.machines) <= 20 {
				seen[step.Name] = true
				s.logf("%-16s %s", subject, text+s.formatProbeCounts())
			}
		}
	})
	if err != nil {
		return op, err
	}
	return op, op.Err()
}

// writeClientConfigs writes the talosconfig and the kubeconfig.
func (s *runner) writeClientConfigs(ctx context.Context, c client.Cluster) (kubeconfig []byte, err error) {
	talosconfig, err := s.client.Talosconfig(ctx, c.ID)
	if err != nil {
		return nil, err
	}
	if kubeconfig, err = s.client.Kubeconfig(ctx, c.ID); err != nil {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(s.opts.Dir, "talosconfig"), talosconfig, 0o600); err != nil {
		return nil, err
	}
	return kubeconfig, os.WriteFile(filepath.Join(s.opts.Dir, "kubeconfig"), kubeconfig, 0o600)
}

// checkHealthy returns an error unless the manager sees every server as a ready node.
func (s *runner) checkHealthy(ctx context.Context) error {
	servers, err := s.client.Servers(ctx, client.ServerFilter{Cluster: clusterName})
	if err != nil {
		return err
	}
	var notReady []string
	for _, one := range servers.Items {
		if one.State != "ready" {
			notReady = append(notReady, one.Name+" is "+one.State)
		}
	}
	if len(notReady) > 0 || servers.Total != len(s.inventory.machines) {
		return fmt.Errorf("%d of %d servers are nodes; %s", servers.Total-len(notReady), len(s.inventory.machines), strings.Join(notReady, ", "))
	}
	return nil
}
