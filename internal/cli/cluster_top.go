package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"k8s.io/utils/ptr"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/usage"
)

func (p *program) clusterTop() *cobra.Command {
	cmd := &cobra.Command{
		Use: "top CLUSTER", Short: "Show the CPU, memory and disk usage of each node",
		Long: `Show the latest usage sample of each node, and the total. CPU is in cores. The REQ columns are the requests of
the node's pods. Percentages refer to the node's capacity, and a dash means unknown. For processes, see "node top".`,
		Example: "  talos-manager cluster top prod\n  talos-manager cluster top prod --sort-by memory",
		Args:    expectArgs("CLUSTER"), ValidArgsFunction: p.completeArgs(clusterNames, false),
	}
	keys := []string{"name", "cpu", "memory", "disk", "pods"}
	sortBy := cmd.Flags().String("sort-by", "name", "name; or cpu, memory, disk or pods, fullest node first")
	completeFlagValues(cmd, "sort-by", keys...)
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		if !slices.Contains(keys, *sortBy) {
			return fleet.Errorf(fleet.Invalid, "cannot sort by %q", *sortBy).WithHint("use %s", strings.Join(keys, ", "))
		}
		u, err := c.ClusterUsage(ctx, args[0])
		if err != nil {
			return err
		}
		slices.SortStableFunc(u.Nodes, func(a, b client.NodeUsage) int {
			return cmp.Compare(usageRank(b.Usage, *sortBy), usageRank(a.Usage, *sortBy))
		})
		return p.showClusterUsage(u)
	})
	return cmd
}

// usageRank returns the value to sort by, or -1 if it is unknown. Nodes of the same rank stay sorted by name.
func usageRank(u client.Usage, key string) float64 {
	if key == "pods" {
		return float64(ptr.Deref(u.Pods, -1))
	}
	r := map[string]client.ResourceUsage{"cpu": u.CPU, "memory": u.Memory, "disk": u.Disk}[key]
	return ptr.Deref(usage.Percent(r.Used, r.Capacity), -1)
}

func (p *program) showClusterUsage(u client.ClusterUsage) error {
	if u.Disabled {
		return fleet.Errorf(fleet.Refused, "usage sampling is disabled on this manager").
			WithHint("remove its setting sample-every (SAMPLE_EVERY), and restart it")
	}
	p.NoteIfEmpty(len(u.Nodes), "nodes", "")
	err := p.show(u, func(t *term.Table) {
		t.Header("NODE", "CPU", "CPU REQ", "MEMORY", "MEM REQ", "DISK", "PODS")
		for _, n := range u.Nodes {
			writeUsageRow(t, n.Server.Name, n.Usage)
		}
		if len(u.Nodes) > 0 {
			writeUsageRow(t, "(total)", u.Usage)
		}
	})
	if u.Unsampled > 0 && p.Output == "table" {
		p.Notef("note: no recent sample for %d of %s. A first sample takes about a minute.",
			u.Unsampled, fleet.FormatCount(len(u.Nodes), "node"))
		p.Notef("hint: check for unreachable nodes: talos-manager cluster health %s", u.Cluster.Name)
	}
	return err
}

func writeUsageRow(t *term.Table, name string, u client.Usage) {
	var cpu, memory, pods string
	if r := u.CPU; r.Used != nil {
		cpu = fmt.Sprintf("%.2f (%s)", *r.Used, formatShare(r.Used, r.Capacity))
	}
	if r := u.Memory; r.Used != nil {
		memory = fmt.Sprintf("%s (%s)", fleet.FormatBinaryBytes(int64(*r.Used)), formatShare(r.Used, r.Capacity))
	}
	if u.Pods != nil {
		pods = fmt.Sprint(*u.Pods)
	}
	t.Row(name, cpu, formatShare(u.CPU.Requested, u.CPU.Capacity),
		memory, formatShare(u.Memory.Requested, u.Memory.Capacity), formatShare(u.Disk.Used, u.Disk.Capacity), pods)
}

func formatShare(part, whole *float64) string {
	if percent := usage.Percent(part, whole); percent != nil {
		return fmt.Sprintf("%.0f%%", *percent)
	}
	return ""
}
