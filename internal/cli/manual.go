package cli

import (
	"cmp"
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (p *program) serverAdd() *cobra.Command {
	var probe bool
	cmd := &cobra.Command{
		Use: "add NAME ADDRESS", Short: "Add a server of another provider by its address",
		Long: `Add a server that no account lists. It needs a rescue system with root SSH, or Talos in maintenance mode. The manager
cannot control its power: you restart it and boot its rescue system yourself. Its rescue system must accept the key that "talos-manager
ssh-key show" prints. The address is an IP address, with a port if SSH is not on 22.`,
		Example: `  talos-manager server add rack-7 198.51.100.7 --host-key SHA256:FINGERPRINT
  talos-manager server add edge-1 '[2001:db8::7]:2222' --architecture arm64 --probe`,
		Args: expectArgs("NAME", "ADDRESS"),
	}
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		n := client.NewServer{Name: args[0], Address: args[1]}
		readStructFlags(cmd.Flags(), &n)
		s, err := c.AddServer(ctx, n)
		if err != nil {
			return err
		}
		if probe {
			return p.probeServer(ctx, c, s.Name)
		}
		p.Notef("server %s added; check what answers there: talos-manager server probe %s", s.Name, s.Arg())
		return p.show(s, func(t *term.Table) { writeServerTable(t, []client.Server{s}) })
	})
	addStructFlags(cmd, client.NewServer{})
	cmd.Flags().BoolVar(&probe, "probe", false, "check at once what answers there")
	p.completeFlag(cmd, "account", accountNames)

	return cmd
}

func (p *program) serverProbe() *cobra.Command {
	return &cobra.Command{
		Use: "probe SERVER", Short: "Check what answers at the address of a server that you added by hand",
		Long:    "Check what answers at the address of a server that you added by hand. A rescue system, or Talos in maintenance mode, reports\nthe hardware. Nothing changes on the machine.",
		Example: "  talos-manager server probe rack-7", Args: expectArgs("SERVER"),
		ValidArgsFunction: p.completeArgs(serverNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			return p.probeServer(ctx, c, args[0])
		}),
	}
}

func (p *program) probeServer(ctx context.Context, c *client.Client, ref string) error {
	found, err := c.ProbeServer(ctx, ref)
	if err != nil {
		return err
	}
	return p.show(found, func(t *term.Table) {
		fmt.Fprintln(t, term.WrapText(term.StripControlChars(found.Text), term.MaxTextWidth))
		t.Field("SSH host key", found.HostKey)
		t.Field("certificate", found.Certificate)
		if f := found.Facts; f != nil {
			t.Field("UUID", f.UUID)
			writeMachineFacts(t, *f)
			t.Block("disks", alignColumns(lists.Map(f.Disks, func(d client.Disk) []string {
				return []string{d.Name, cmp.Or(d.ID, "(no identity)"), fleet.FormatBytes(d.SizeBytes), d.Model}
			})))
		}
		if found.Hint != "" {
			fmt.Fprintln(t, wrapHint(term.StripControlChars(found.Hint), term.MaxTextWidth))
		}
	})
}

func (p *program) serverMove() *cobra.Command {
	cmd := &cobra.Command{
		Use: "move SERVER", Short: "Change the address of a server that you added by hand",
		Example: "  talos-manager server move rack-7 --address 198.51.100.8\n  talos-manager server move rack-7 --host-key ''", Args: expectArgs("SERVER"),
		ValidArgsFunction: p.completeArgs(serverNames, false),
	}
	addStructFlags(cmd, client.ServerChange{})
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		change := requestFromFlags[client.ServerChange](cmd)
		if change == (client.ServerChange{}) {
			return &term.UsageError{Text: "server move: no change is given", Hint: "--address 198.51.100.8"}
		}
		s, err := c.ChangeServer(ctx, args[0], change)
		if err != nil {
			return err
		}
		p.Notef("server %s is at %s", s.Name, s.ProviderID)
		return p.show(s, func(*term.Table) {})
	})
	return cmd
}

var serverRemove = removeCommand{
	Use:     "remove SERVER",
	Short:   "Forget a server that no account lists",
	Long:    "Forget a server that you added by hand, or that its account no longer lists. The machine does not change. Take the server\nout of its cluster first.",
	Example: "  talos-manager server remove rack-7",
	Names:   serverNames,
	Remove:  (*client.Client).RemoveServer,
	Done:    "server %s removed",
}
