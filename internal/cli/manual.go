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
		Use: "add NAME ADDRESS", Short: "Add a server from another provider by address",
		Long: `Add a server that is not in any account. It must run Talos in maintenance mode, or a rescue system that
accepts root SSH logins with the key from "ssh-key show". The manager cannot control its power: you restart it and boot
its rescue system yourself. ADDRESS is an IP address, with a port if SSH is not on 22.`,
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
		p.Notef("server %s added; probe it: talos-manager server probe %s", s.Name, s.Arg())
		return p.show(s, func(t *term.Table) { writeServerTable(t, []client.Server{s}) })
	})
	addStructFlags(cmd, client.NewServer{})
	cmd.Flags().BoolVar(&probe, "probe", false, "probe the server after adding it")
	p.completeFlag(cmd, "account", accountNames)

	return cmd
}

func (p *program) serverProbe() *cobra.Command {
	return &cobra.Command{
		Use: "probe SERVER", Short: "Detect what is running on a manually added server",
		Long:    "Detect what is running on a manually added server. A rescue system, or Talos in maintenance mode, also reports\nthe hardware. The server is not changed.",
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
				return []string{d.Name, cmp.Or(d.ID, "(no ID)"), fleet.FormatBytes(d.SizeBytes), d.Model}
			})))
		}
		if found.Hint != "" {
			fmt.Fprintln(t, wrapHint(term.StripControlChars(found.Hint), term.MaxTextWidth))
		}
	})
}

func (p *program) serverMove() *cobra.Command {
	cmd := &cobra.Command{
		Use: "move SERVER", Short: "Change the address of a manually added server",
		Example: "  talos-manager server move rack-7 --address 198.51.100.8\n  talos-manager server move rack-7 --host-key ''", Args: expectArgs("SERVER"),
		ValidArgsFunction: p.completeArgs(serverNames, false),
	}
	addStructFlags(cmd, client.ServerChange{})
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		change := requestFromFlags[client.ServerChange](cmd)
		if change == (client.ServerChange{}) {
			return &term.UsageError{Text: "server move: no changes specified", Hint: "--address 198.51.100.8"}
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
	Short:   "Remove only the record of a manual or missing server",
	Long:    "Remove the record of a server that was added manually, or that its account no longer lists. The server itself is not\nchanged. Detach it from its cluster first.",
	Example: "  talos-manager server remove rack-7",
	Names:   serverNames,
	Remove:  (*client.Client).RemoveServer,
	Done:    "server %s removed",
}
