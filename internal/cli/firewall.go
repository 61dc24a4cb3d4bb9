package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/firewall"
)

// firewallCommand is one run of cluster firewall.
type firewallCommand struct {
	*program
	flags             *pflag.FlagSet
	ports, removed    []string
	dryRun, confirmed bool
	wait              waitFlags
}

func (p *program) clusterFirewall() *cobra.Command {
	cmd := &cobra.Command{
		Use: "firewall CLUSTER [on|off|check]", Short: "Open and close a cluster's ports, such as 443",
		Long: `The firewall closes all ports that a cluster does not need, in Talos and at the provider. Required traffic
between nodes stays open.

Omitted flags keep their values. A change lists the ports that will close, and asks for confirmation. It is then tested
on one node before the others get it. Nodes do not reboot.`,
		Example: "  # open port 443 on all workers\n  talos-manager firewall enable prod --port 443",
		Args:    expectArgs("CLUSTER", "[ACTION]"),
		ValidArgsFunction: func(cmd *cobra.Command, args []string, word string) ([]cobra.Completion, cobra.ShellCompDirective) {
			if len(args) == 1 {
				return []cobra.Completion{"on", "off", "check"}, cobra.ShellCompDirectiveNoFileComp
			}
			return p.completeArgs(clusterNames, false)(cmd, args, word)
		},
	}
	f := &firewallCommand{program: p, flags: cmd.Flags(), wait: waitFlags{single: true}}
	f.addFlags(cmd)
	cmd.RunE = p.withClient(f.run)
	return cmd
}

func (f *firewallCommand) addFlags(cmd *cobra.Command) {
	f.flags.StringArrayVar(&f.ports, "port", nil, "open a port on workers, or replace the custom rule of that name: "+
		"443, 53/udp or 'NAME: tcp 80,443', optionally with 'from CIDRS' or 'from cluster', "+
		"and 'on controlplanes' or 'on all'; or just http, https, web or nodeports")
	f.flags.StringSliceVar(&f.removed, "remove-port", nil, "remove the custom rule with this name")
	addStructFlags(cmd, client.FirewallSettings{})
	f.flags.BoolVarP(&f.confirmed, "yes", "y", false, "skip the confirmation prompt")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "only show what would be open and closed")
	f.wait.addFlags(cmd)

	completeFlagValues(cmd, "port", "http", "https", "web", "nodeports")
	completeFlagValues(cmd, "kubernetes-cidr", "everywhere", "nobody")
	completeFlagValues(cmd, "talos-cidr", "everywhere", "nobody")
	completeFlagValues(cmd, "manager-cidr", "everywhere", "measured")
	must(cmd.RegisterFlagCompletionFunc("remove-port", f.completeOwnPorts))
}

func (f *firewallCommand) completeOwnPorts(cmd *cobra.Command, args []string, word string) ([]cobra.Completion, cobra.ShellCompDirective) {
	return f.completeArgs(func(ctx context.Context, c *client.Client) ([]string, error) {
		if len(args) == 0 {
			return nil, nil
		}
		saved, err := c.Firewall(ctx, args[0])
		return lists.Map(saved.Settings.Ports, firewall.PortName), err
	}, false)(cmd, nil, word)
}

func (f *firewallCommand) run(ctx context.Context, c *client.Client, args []string) error {
	cluster, action := args[0], strings.Join(args[1:], "")
	if err := f.checkAction(action); err != nil {
		return err
	}
	if action == "check" {
		return f.checkFirewall(ctx, c, cluster)
	}
	saved, err := c.Firewall(ctx, cluster)
	if err != nil {
		return err
	}
	if action == "" {
		return f.showFirewall(saved)
	}

	settings, err := f.changedSettings(saved.Settings)
	if err != nil {
		return err
	}
	settings.On = action == "on"
	return f.change(ctx, c, cluster, settings)
}

// checkAction refuses flags that the action would ignore.
func (f *firewallCommand) checkAction(action string) error {
	switch given := f.givenFilters(); {
	case !slices.Contains([]string{"", "on", "off", "check"}, action):
		return &term.UsageError{Text: fmt.Sprintf("cluster firewall: unexpected argument %q", action), Hint: "use firewall show, enable, disable or check"}
	case action != "on" && action != "off" && len(given) > 0:
		return &term.UsageError{Text: "cluster firewall: " + given[0] + " applies only to a change", Hint: "use firewall enable or firewall disable"}
	}
	return nil
}

// changedSettings returns the saved settings with the changes of the flags.
func (f *firewallCommand) changedSettings(s client.FirewallSettings) (client.FirewallSettings, error) {
	ports, names := s.Ports, lists.Map(s.Ports, firewall.PortName)
	dropped := lists.Map(f.ports, firewall.PortName)
	for _, name := range f.removed {
		switch {
		case slices.Contains(names, name):
			dropped = append(dropped, name)
		case slices.Contains(names, firewall.PortName(name)): // written as it was added, such as 443/tcp
			dropped = append(dropped, firewall.PortName(name))
		default:
			return s, fleet.Errorf(fleet.NotFound, "the firewall has no custom rule %q", name).WithHint("custom rules: %s", cmp.Or(strings.Join(names, ", "), "none"))
		}
	}
	readStructFlags(f.flags, &s)

	s.Ports = append(slices.DeleteFunc(ports, func(port string) bool { return slices.Contains(dropped, firewall.PortName(port)) }), f.ports...)
	return s, nil
}

func (f *firewallCommand) change(ctx context.Context, c *client.Client, cluster string, settings client.FirewallSettings) error {
	preview, err := c.PreviewFirewall(ctx, cluster, settings)
	if err != nil {
		return err
	}
	var refusal error
	if problem := preview.Problem; problem != nil {
		refusal = &client.Error{Kind: problem.Kind, Message: problem.Text, Hint: problem.Hint}
	}
	if f.dryRun {
		return cmp.Or(f.show(preview, func(t *term.Table) { writeFirewallRules(t, preview) }), refusal)
	}
	if refusal != nil {
		return refusal
	}

	if err := f.confirm(ctx, preview); err != nil {
		return err
	}
	return f.startOperations(ctx, c, []string{cluster}, f.wait, func(ctx context.Context, ref string) (client.Operation, error) {
		return c.SetFirewall(ctx, ref, preview.Settings)
	})
}

// confirm shows what will be open and what closes, and asks. With --yes it only warns.
func (f *firewallCommand) confirm(ctx context.Context, preview client.Firewall) error {
	t := term.NewTable(f.Err)
	if f.confirmed {
		writeFirewallWarnings(t, preview.Warnings)
		return t.Flush()
	}
	preview.Providers = lists.Map(preview.Providers, func(p client.ProviderFirewall) client.ProviderFirewall {
		return client.ProviderFirewall{Notes: p.Notes} // their rules would push the table off the screen
	})
	writeFirewallRules(t, preview)
	fmt.Fprintln(t)
	if err := t.Flush(); err != nil {
		return err
	}

	switch {
	case !f.IsInteractive():
		return fleet.Errorf(fleet.Refused, "confirmation required to change the firewall of %s, but there is no terminal", preview.Cluster).WithHint("add --yes to confirm")
	case preview.Settings.On:
		return f.ConfirmYes(ctx, "Close all other ports of "+preview.Cluster+"?")
	}
	return f.ConfirmYes(ctx, "Open all ports of "+preview.Cluster+"?")
}

func (p *program) checkFirewall(ctx context.Context, c *client.Client, cluster string) error {
	check, err := c.CheckFirewall(ctx, cluster)
	if err != nil {
		return err
	}
	if err := p.show(check, func(t *term.Table) { writeFirewallCheck(t, check) }); err != nil || len(check.Faults) == 0 {
		return err
	}
	return fleet.Errorf(fleet.Refused, "the firewall check of cluster %s found %s", cluster, fleet.FormatCount(len(check.Faults), "problem"))
}
