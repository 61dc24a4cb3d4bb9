package cli

import (
	"cmp"
	"context"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) clusterPolicy() *cobra.Command {
	cmd := &cobra.Command{
		Use: "policy CLUSTER", Short: "Show or set automatic upgrades and maintenance windows",
		Long: `Show or set a cluster's maintenance policy, and show its next action. Omitted flags keep their values. In
maintenance windows, the policy runs "cluster upgrade" and, with --apply, "cluster apply". When a window closes, the
current node finishes, and the rollout continues in the next window. If a node or gate fails, the policy stops and needs
your input. To resume a stopped policy, set it again.`,
		Example: `  talos-manager cluster policy prod
  talos-manager cluster policy prod --channel patch --window 'Sat 02:00-06:00' --time-zone Europe/Berlin
  talos-manager cluster policy prod --canary worker-1 --soak 72h --freeze 2026-12-20..2027-01-06
  talos-manager cluster policy prod --apply --window 'Mon-Thu 22:00-04:00'
  talos-manager cluster policy prod --channel off --apply=false`, Args: expectArgs("CLUSTER"), ValidArgsFunction: p.completeArgs(clusterNames, false),
	}
	f := cmd.Flags()
	f.String("channel", "", "release channel: patch, minor, pinned (no upgrades) or off")
	addStructFlags(cmd, client.Policy{})
	completeFlagValues(cmd, "channel", "patch", "minor", "pinned", "off")
	p.markServerFlag(cmd, "canary", clusterServer)
	p.completeFlag(cmd, "canary-cluster", clusterNames)
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		s, err := c.Policy(ctx, args[0])
		if err != nil {
			return err
		}
		if readStructFlags(f, &s.Policy) {
			s.Channel = strings.TrimSuffix(s.Channel, "off")
			if s, err = c.SetPolicy(ctx, args[0], s.Policy); err != nil {
				return err
			}
		}
		return p.showPolicy(s)
	})
	return cmd
}

func dropEmpty(all []string) (out []string) {
	for _, text := range all {
		if text != "" {
			out = append(out, text)
		}
	}
	return out
}

func (p *program) showPolicy(s client.PolicyState) error {
	return p.show(s, func(t *term.Table) {
		t.Field("next", s.Next)
		t.Field("channel", cmp.Or(s.Channel, "off"))
		if s.Channel != "" || s.Apply {
			writeStructFields(t, s.Policy)
		}
	})
}
