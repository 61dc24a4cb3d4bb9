package cli

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) statusCommand() *cobra.Command {
	return &cobra.Command{
		Use: "status [CLUSTER...]", Short: "Show cluster health and what needs attention",
		Long: `Show the status of all clusters as of their last check. Clusters that need attention are checked again, and
their root causes and fixes follow the table. Unlike with "cluster health", the exit code does not reflect health.`,
		Example: "  talos-manager status\n  talos-manager status prod --watch", Args: expectArgs("[CLUSTER]..."),
		ValidArgsFunction: p.completeArgs(clusterNames, true),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, names []string) error {
			l, v, err := listOrGet(ctx, p, names, c.Clusters, c.Cluster)
			if err != nil {
				return err
			}
			p.NoteIfEmpty(len(l.Items), "clusters", "talos-manager up")
			if err := p.show(v, func(t *term.Table) { writeStatusTable(t, l.Items) }); err != nil {
				return err
			}
			if p.Output != "table" || p.watch != nil || p.Format.NoHeaders || len(p.Format.Columns) > 0 { // only rows are wanted
				return nil
			}
			return p.printCauses(ctx, c, l.Items)
		}),
	}
}

func writeStatusTable(t *term.Table, all []client.Cluster) {
	t.Header("NAME", "STATE", "NODES", "TALOS", "KUBERNETES", "WHY")
	for _, c := range all {
		s, why := c.Servers, ""
		if c.Condition != nil {
			why = c.Condition.Why
		}
		nodes := fmt.Sprintf("%d/%d ready", s.ReadyControlPlanes+s.ReadyWorkers, s.ControlPlanes+s.Workers)
		t.Row(c.Name, conditionWord(t, c.Condition), nodes, c.TalosVersion, c.KubernetesVersion, why)
	}
}

// printCauses checks the clusters that need a person, all at the same time, and prints their causes.
func (p *program) printCauses(ctx context.Context, c *client.Client, clusters []client.Cluster) error {
	health, problems := make([]client.ClusterHealth, len(clusters)), make([]error, len(clusters))
	var checks sync.WaitGroup
	for i, cluster := range clusters {
		if v := cluster.Condition; cluster.HasCauses || v != nil && (v.Level == "attention" || v.Level == "broken") {
			checks.Go(func() { health[i], problems[i] = c.ClusterHealth(ctx, cluster.ID) })
		}
	}
	checks.Wait()

	t := p.ResultTable(p.Now())
	for _, h := range health {
		writeCauses(t, h.Causes)
	}
	return errors.Join(append(problems, t.Flush())...)
}
