package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) machineConfigCommand() *cobra.Command {
	return p.newGroupCommand("machine-config", "Show, explain and compare machine configs", "", p.machineConfigShow(), p.machineConfigExplain(), p.machineConfigDiff())
}

func (p *program) machineConfigShow() *cobra.Command {
	var secrets, running bool
	cmd := &cobra.Command{
		Use: "show SERVER", Short: "Print a server's saved or running machine config",
		Long:    "Print a server's saved machine config or, with --running, the config on its node. Secrets are redacted as [secret].\n--show-secrets reveals them, which is recorded as an event.",
		Example: "  talos-manager machine-config show worker-1\n  talos-manager machine-config show worker-1 --show-secrets > worker-1.yaml", Args: expectArgs("SERVER"),
		ValidArgsFunction: p.completeArgs(serverNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			read := c.MachineConfig
			if running {
				read = c.RunningMachineConfig
			}
			m, err := read(ctx, args[0], secrets)
			if err != nil {
				return err
			}
			if p.Output != "table" {
				return p.show(m, nil)
			}
			_, err = fmt.Fprint(p.Out, m.YAML)
			return err
		}),
	}
	cmd.Flags().BoolVar(&running, "running", false, "fetch the running config from the node")
	cmd.Flags().BoolVar(&secrets, "show-secrets", false, "reveal secrets; this is recorded as an event")
	return cmd
}

func (p *program) machineConfigExplain() *cobra.Command {
	return &cobra.Command{
		Use: "explain SERVER", Short: "Show which patch set each line of a machine config",
		Example: "  talos-manager machine-config explain worker-1", Args: expectArgs("SERVER"),
		ValidArgsFunction: p.completeArgs(serverNames, false),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			e, err := c.ExplainMachineConfig(ctx, args[0])
			if err != nil {
				return err
			}
			if p.Output != "table" {
				return p.show(e, nil)
			}
			for _, line := range annotateLines(e.YAML, e.Lines) {
				fmt.Fprintln(p.Out, line)
			}
			for _, what := range e.Removed {
				p.Notef("removed by %s", what)
			}
			for _, name := range e.Idle {
				p.Notef("%s changed nothing", name)
			}
			p.printConfigWarnings(e.Warnings)
			return nil
		}),
	}
}

// annotateLines prefixes each line of text with the source that set it.
func annotateLines(text string, sources []string) []string {
	width := 0
	for _, name := range sources {
		width = max(width, len([]rune(name)))
	}
	lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	for i, line := range lines {
		lines[i] = fmt.Sprintf("%-*s | %s", width, term.StripControlChars(sources[i]), term.StripControlChars(line))
	}
	return lines
}

func (p *program) machineConfigDiff() *cobra.Command {
	return &cobra.Command{
		Use: "diff SERVER OTHER", Short: "Compare the machine configs of two servers",
		Example: "  talos-manager machine-config diff worker-1 worker-2", Args: expectArgs("SERVER", "OTHER"),
		ValidArgsFunction: p.completeArgs(serverNames, true),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			d, err := c.DiffMachineConfigs(ctx, args[0], args[1])
			if err != nil {
				return err
			}
			if p.Output != "table" {
				return p.show(d, nil)
			}
			if len(d.Documents) == 0 {
				p.Notef("no differences")
				return nil
			}
			for line := range strings.Lines(d.Text) {
				fmt.Fprint(p.Out, term.StripControlChars(line))
			}
			return nil
		}),
	}
}
