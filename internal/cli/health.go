package cli

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) clusterHealth() *cobra.Command {
	var since time.Duration
	cmd := &cobra.Command{
		Use: "health CLUSTER", Short: "Check the health of nodes, etcd and the Kubernetes API",
		Long: `Check a cluster's nodes (through the Talos API), etcd and Kubernetes API. The check is read-only and takes a
few seconds. Each root cause is listed with its fixes, least disruptive first. The exit code is 1 if there is a problem.

The manager runs the same check every minute. --since lists the problems that it recorded.`,
		Example: "  talos-manager cluster health prod\n  talos-manager cluster health prod --since 24h", Args: expectArgs("CLUSTER"),
		ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			if since > 0 {
				return p.showHealthHistory(ctx, c, args[0], since)
			}
			h, err := c.ClusterHealth(ctx, args[0])
			if err != nil {
				return err
			}
			if err := p.show(h, func(t *term.Table) {
				writeHealthTable(t, h)
				writeCauses(t, h.Causes)
			}); err != nil || len(h.Problems) == 0 {
				return err
			}
			return fmt.Errorf("cluster %s is not healthy:\n  %s", args[0], term.StripControlChars(strings.Join(h.Problems, "\n  ")))
		}),
	}
	cmd.Flags().DurationVar(&since, "since", 0, "list the problems recorded in this period instead, such as 24h")
	return cmd
}

// showHealthHistory lists a cluster's past and ongoing problems. An ongoing problem gets an extra line with its hint.
func (p *program) showHealthHistory(ctx context.Context, c *client.Client, cluster string, since time.Duration) error {
	l, err := c.ClusterTroubles(ctx, cluster, p.Now().Add(-since))
	if err != nil {
		return err
	}
	p.NoteIfEmpty(len(l.Items), "problems in this period", "")
	return p.show(l, func(t *term.Table) {
		t.Header(t.TimeHeader("STARTED"), "DURATION", "PROBLEM")
		for _, v := range l.Items {
			lasted := "ongoing"
			if v.Until != nil {
				lasted = term.FormatDuration(v.Until.Sub(v.Since))
			}
			t.Row(term.FormatLocalTime(v.Since, t.Now, term.LayoutToMinute), lasted, v.Problem)
			if v.Until == nil && v.Hint != "" {
				t.Row(" ", " ", "  "+v.Hint)
			}
		}
	})
}

// writeHealthTable adds a row for each node of the cluster, and for each Kubernetes node that matches no server.
func writeHealthTable(t *term.Table, h client.ClusterHealth) {
	etcd := "no control plane listed the members"
	if e := h.Etcd; e.Voters > 0 {
		etcd = fmt.Sprintf("%d of %d members running, %d required", e.Running, e.Voters, e.Quorum)
	}
	t.Field("etcd", etcd)
	t.Field("Kubernetes", cmp.Or(h.Kubernetes.Version, h.Kubernetes.Problem))
	t.Field("warning", h.Kubernetes.SchedulingWarning)

	for _, note := range h.Notes {
		t.Field("note", note)
	}
	if len(h.Nodes)+len(h.Kubernetes.Nodes) == 0 {
		return
	}

	fmt.Fprintln(t)
	t.Row("NODE", "SERVER", "ROLE", "TALOS", "ETCD", "KUBELET", "KUBERNETES")
	listed := map[string]client.KubernetesNode{}
	for _, n := range h.Kubernetes.Nodes {
		if n.Server != nil {
			listed[n.Server.ID] = n
		}
	}

	for _, n := range h.Nodes {
		k, registered := listed[n.Server.ID]
		noVersion := "unreachable"
		if n.Unasked {
			noVersion = "not checked"
		}
		t.Row(n.Hostname, n.Server.Name, n.Role, cmp.Or(n.Talos, noVersion), n.Etcd, k.Kubelet, formatNodeStatus(k, registered))
	}
	for _, k := range h.Kubernetes.Nodes {
		if k.Server == nil {
			t.Row(k.Name, "", "", "", "", k.Kubelet, formatNodeStatus(k, true))
		}
	}
}

// writeCauses adds a paragraph for each cause, with a line for each remedy.
func writeCauses(t *term.Table, causes []client.ClusterCause) {
	for _, c := range causes {
		fmt.Fprintf(t, "\n%s\n", term.StripControlChars(strings.TrimSpace(c.Headline+": "+c.Sentence+" "+c.Meaning)))
		for _, r := range c.Remedies {
			if r.LosesData {
				r.Label += " (loses data)"
			}
			fmt.Fprintf(t, "  %s\n", term.StripControlChars(r.Label+": "+r.Command))
		}
	}
}

// formatNodeStatus returns the STATUS that kubectl get nodes would show.
func formatNodeStatus(n client.KubernetesNode, registered bool) string {
	switch {
	case !registered:
		return "unknown"
	case !n.Ready:
		return "NotReady"
	case n.Cordoned:
		return "Ready,SchedulingDisabled"
	}
	return "Ready"
}
