package cli

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/internal/cli/demo"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) demoCommand() *cobra.Command {
	o := demo.Options{Version: p.build.Version}
	cmd := &cobra.Command{
		Use: "demo", Short: "Try it on a simulated Hetzner, without an account",
		Long: `Try Talos Manager on a simulated Hetzner. The demo starts a manager, adds accounts, and installs a cluster.
It then keeps running so that you can explore. It needs no account and makes no external connections.

With --story upgrade, it also performs a rolling Talos upgrade while continuously probing a web service in the cluster,
and fails if any request is lost. With --story reboot, the nodes only reboot.`,
		Example: `  talos-manager demo
  talos-manager demo --story upgrade
  talos-manager demo --once --servers 20 --faults 7
  talos-manager demo --expose   # for kubectl: . talos-manager-demo/env.sh`,
		Args: expectArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if o.Out = p.Out; o.Servers == 0 {
				return &term.UsageError{Text: "demo: --servers 0", Hint: "1 to 2000"}
			}
			return demo.Run(cmd.Context(), o)
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.Story, "story", demo.Stories[0], "scenario to run: "+strings.Join(demo.Stories, ", "))
	f.IntVar(&o.Servers, "servers", 5, "number of servers in the cluster")
	f.Uint64Var(&o.FaultSeed, "faults", 0, "seed for fault injection; 0 disables it")
	f.StringVar(&o.Dir, "dir", "talos-manager-demo", "directory for data, talosconfig, kubeconfig and env.sh")
	f.BoolVar(&o.Once, "once", false, "exit when done, with code 0 only if the cluster is healthy")
	f.BoolVar(&o.Expose, "expose", false, "expose the simulated APIs locally, for hcloud, talosctl and kubectl")
	f.Float64Var(&o.Speed, "speed", 20, "simulation speed, as a multiple of real time")
	f.StringVar(&o.Listen, "listen", "", "listen address; default: 127.0.0.1:8080, or a free port if that is in use")
	f.DurationVar(&o.Timeout, "timeout", o.Timeout, "how long to wait for a healthy cluster; 0 means 10m")
	must(cmd.MarkFlagDirname("dir"))
	completeFlagValues(cmd, "story", demo.Stories...)

	return cmd
}
