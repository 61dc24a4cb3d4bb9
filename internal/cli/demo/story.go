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
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

func (r *runner) runWithTimeout(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, r.opts.Timeout)
	defer cancel()
	err := r.runStory(ctx)
	if err != nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
		return r.timeoutError()
	}
	return err
}

// timeoutError lists the operations that were still active at the timeout.
func (r *runner) timeoutError() error {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	active, err := r.client.Operations(ctx, client.OperationFilter{States: []string{"active"}})
	if err != nil {
		return err
	}
	var pending []string
	for _, op := range active.Items {
		pending = append(pending, fmt.Sprintf("%s is at %q", op.Subject(), verb.StepTitle(op.Step)))
	}
	slices.Sort(pending)
	if more := len(pending) - 5; more > 0 {
		pending = append(pending[:5], fmt.Sprintf("and %d more", more))
	}
	if len(pending) == 0 {
		pending = []string{"no active operations"}
	}
	return fleet.Errorf(fleet.Unavailable, "the cluster is not healthy after %s: %s: %w", r.opts.Timeout, strings.Join(pending, ", "), context.DeadlineExceeded).
		WithHint("increase --timeout; see %s for details", filepath.Join(r.opts.Dir, "manager.log"))
}

func (r *runner) runStory(ctx context.Context) error {
	fmt.Fprintf(r.opts.Out, "Talos Manager on a simulated Hetzner, at %g times real speed\n\n", r.opts.Speed)
	fmt.Fprintf(r.opts.Out, "  console   %s   (user admin, password %s)\n", r.url, r.password)
	fmt.Fprintf(r.opts.Out, "  files     %s\n\n", r.opts.Dir)
	if err := r.writeEnv(); err != nil {
		return err
	}
	if err := r.addAccounts(ctx); err != nil {
		return err
	}
	cluster, err := r.createCluster(ctx)
	if err != nil {
		return err
	}
	operations, err := r.startInstalls(ctx)
	if err != nil {
		return err
	}
	if err := r.waitForOperations(ctx, operations); err != nil {
		return err
	}
	kubeconfig, err := r.writeClientConfigs(ctx, cluster)
	if err != nil {
		return err
	}
	if err := r.checkHealthy(ctx); err != nil {
		return err
	}
	r.logf("all %d nodes are Ready", len(r.inventory.machines))
	fmt.Fprint(r.opts.Out, "\n", formatTimeline(operations, verb.Install, r.startedAt))

	if r.opts.Story != Stories[0] {
		fmt.Fprintln(r.opts.Out)
		if err := r.restartAllNodes(ctx, kubeconfig); err != nil {
			return err
		}
	}
	if r.opts.Once { // the demo exits now
		return nil
	}
	if err := r.deployWorkload(ctx, kubeconfig); err != nil {
		return fmt.Errorf("deploy a workload: %w", err)
	}
	fmt.Fprint(r.opts.Out, "\n", r.formatNextSteps())
	return nil
}

// logf prints a line, prefixed with the elapsed time.
func (r *runner) logf(format string, args ...any) {
	fmt.Fprintf(r.opts.Out, "%6.1fs  %s\n", time.Since(r.startedAt).Seconds(), fmt.Sprintf(format, args...))
}

// addAccounts adds the accounts and syncs their servers.
func (r *runner) addAccounts(ctx context.Context) error {
	for i, l := range r.inventory.logins {
		if _, err := r.client.AddAccount(ctx, client.NewAccount{Name: numberedName("robot", i), Provider: "hetzner_robot", User: l.User, Password: l.Password}); err != nil {
			return err
		}
	}
	for i, token := range r.inventory.tokens {
		if _, err := r.client.AddAccount(ctx, client.NewAccount{Name: numberedName("cloud", i), Provider: "hetzner_cloud", Token: token}); err != nil {
			return err
		}
	}
	if _, err := r.client.SyncServers(ctx); err != nil {
		return err
	}
	servers, err := r.client.Servers(ctx, client.ServerFilter{Limit: 1})
	if err != nil {
		return err
	}
	r.logf("%d accounts added, %d servers found", len(r.inventory.logins)+len(r.inventory.tokens), servers.Total)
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
func (r *runner) createCluster(ctx context.Context) (client.Cluster, error) {
	endpoint := "https://" + r.inventory.machines[0].IPv4.String() + ":6443"
	request := client.NewCluster{Name: clusterName, Endpoint: endpoint}
	if r.isUpgradeStory() {
		request.TalosVersion = talosVersionBeforeUpgrade
	}
	c, err := r.client.CreateCluster(ctx, request)
	if err != nil {
		return c, err
	}
	if err := r.enableNodeLogs(ctx, clusterName); err != nil {
		return c, err
	}

	if _, err := r.client.CreateRule(ctx, client.NewRule{
		Cluster: clusterName, Match: "worker",
		Labels: map[string]string{"node-role.kubernetes.io/worker": ""},
	}); err != nil {
		return c, err
	}

	database := client.NewRule{Cluster: clusterName, Match: "worker-1", Labels: map[string]string{"node-role.kubernetes.io/database": ""}}
	if r.opts.Story == Stories[0] { // in the other stories, pods must be able to move to any worker
		database.Taints = []client.Taint{{Key: "role", Value: "database", Effect: "NoSchedule"}}
	}
	if _, err := r.client.CreateRule(ctx, database); err != nil {
		return c, err
	}

	for _, m := range r.inventory.machines {
		name := clusterName
		change := client.AssignmentChange{Cluster: &name}
		if len(m.Disks) > 1 {
			change.InstallDisk = &m.Disks[0].WWN
		}
		if _, err := r.client.AssignServer(ctx, m.Name, change); err != nil {
			return c, err
		}
	}
	r.logf("cluster %s: Talos %s, Kubernetes %s, endpoint %s", c.Name, c.TalosVersion, c.KubernetesVersion, c.Endpoint)

	return c, nil
}

// startInstalls starts all installs at once. The result includes the cluster's bootstrap operation.
func (r *runner) startInstalls(ctx context.Context) ([]client.Operation, error) {
	var out []client.Operation
	for _, m := range r.inventory.machines {
		op, err := r.client.InstallServer(ctx, m.Name, client.InstallOptions{})
		if err != nil {
			return nil, err
		}
		out = append(out, op)
	}
	r.logf("%d installs started", len(out))
	bootstraps, err := r.client.Operations(ctx, client.OperationFilter{Cluster: clusterName, Kind: verb.Bootstrap.Kind})
	return append(out, bootstraps.Items...), err
}

// stepMessages maps the notable steps to the line printed when they finish. The web page shows all steps.
var stepMessages = map[string]string{
	"reach the rescue system": "in the rescue system",
	"write the image":         "image written and verified",
	"hand over the config":    "machine config delivered",
	"check the node":          "running Talos",
	"bootstrap etcd":          "etcd bootstrapped, once",
	"label the node":          "Ready, labeled and tainted",
	// in the other stories
	"wait for its volumes": "drained",
	"wait for Talos":       "running Talos again",
	"uncordon the node":    "uncordoned",
}

// waitForOperations follows all operations to their end. It answers no questions: a question or a failure ends the demo.
func (r *runner) waitForOperations(ctx context.Context, operations []client.Operation) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var wg sync.WaitGroup
	var mu sync.Mutex
	for i := range operations {
		wg.Go(func() {
			op, err := r.followOperation(ctx, &mu, operations[i].ID, operations[i].Subject())
			if err != nil {
				cancel(fmt.Errorf("%s: %w", operations[i].Subject(), err))
			}
			operations[i] = op
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}

func (r *runner) followOperation(ctx context.Context, mu *sync.Mutex, id, subject string) (client.Operation, error) {
	seen := map[string]bool{}
	op, err := r.client.WaitOperation(ctx, id, func(e client.Event) {
		mu.Lock()
		defer mu.Unlock()
		if e.Line != nil && strings.Contains(e.Line.Text, "did not start within") {
			r.logf("%-16s %s", subject, "restarted again: "+e.Line.Text)
		}
		if e.Operation == nil {
			return
		}
		for _, step := range e.Operation.Steps {
			if text := stepMessages[step.Name]; text != "" && step.State == "succeeded" && !seen[step.Name] && len(r.inventory.machines) <= 20 {
				seen[step.Name] = true
				r.logf("%-16s %s", subject, text+r.formatProbeCounts())
			}
		}
	})
	if err != nil {
		return op, err
	}
	return op, op.Err()
}

// writeClientConfigs writes the talosconfig and the kubeconfig.
func (r *runner) writeClientConfigs(ctx context.Context, c client.Cluster) (kubeconfig []byte, err error) {
	talosconfig, err := r.client.Talosconfig(ctx, c.ID)
	if err != nil {
		return nil, err
	}
	if kubeconfig, err = r.client.Kubeconfig(ctx, c.ID); err != nil {
		return nil, err
	}
	if err := os.WriteFile(filepath.Join(r.opts.Dir, "talosconfig"), talosconfig, 0o600); err != nil {
		return nil, err
	}
	return kubeconfig, os.WriteFile(filepath.Join(r.opts.Dir, "kubeconfig"), kubeconfig, 0o600)
}

// checkHealthy returns an error unless the manager sees every server as a ready node.
func (r *runner) checkHealthy(ctx context.Context) error {
	servers, err := r.client.Servers(ctx, client.ServerFilter{Cluster: clusterName})
	if err != nil {
		return err
	}
	var notReady []string
	for _, server := range servers.Items {
		if server.State != "ready" {
			notReady = append(notReady, server.Name+" is "+server.State)
		}
	}
	if len(notReady) > 0 || servers.Total != len(r.inventory.machines) {
		return fmt.Errorf("%d of %d servers are nodes; %s", servers.Total-len(notReady), len(r.inventory.machines), strings.Join(notReady, ", "))
	}
	return nil
}
