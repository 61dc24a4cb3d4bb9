package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (p *program) addressCommand() *cobra.Command {
	return p.newGroupCommand("address", "Check the manager's public address (HOST)", "", p.addressCheck())
}

func (p *program) addressCheck() *cobra.Command {
	return &cobra.Command{
		Use: "check", Short: "Test the manager's public address",
		Long: `Test the public address (HOST) from the manager's host: DNS, the certificate, /healthz and /config, where
servers fetch their machine configs. Firewalls between the servers and the manager are not detected. The exit code is 8
if the address is unset or does not work. Without HOST, installs still work: the manager pushes each machine config.`,
		Example: "  talos-manager address check", Args: expectArgs(),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, _ []string) error {
			l, err := c.CheckAddress(ctx)
			if err != nil {
				return err
			}
			if err := p.show(l, func(t *term.Table) { writeAddressTable(t, l.Items) }); err != nil {
				return err
			}
			for _, c := range l.Items {
				if c.Problem != "" && !c.Warning {
					return fleet.Errorf(fleet.Unavailable, "servers cannot fetch their machine configs from the public address").WithHint("%s", c.Hint)
				}
			}
			return nil
		}),
	}
}

func writeAddressTable(t *term.Table, all []client.AddressCheck) {
	t.Row("CHECK", "RESULT")
	for _, c := range all {
		result := "ok"
		switch {
		case c.Problem != "" && c.Warning:
			result = "warning"
		case c.Problem != "":
			result = "problem"
		}
		t.Row(c.What, result)
	}
	for _, c := range all {
		if c.Problem != "" {
			writeProblems(t, c.What, []client.Problem{{Text: c.Problem, Hint: c.Hint}})
		}
	}
}
