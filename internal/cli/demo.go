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
		Long: `Try Talos Manager on a simulated Hetzner: the demo starts a manager, adds accounts, creates a cluster and installs its servers,
until the cluster is healthy. Then it keeps running, so that you can try it. You need no account, and it calls nothing
outside of this computer.

With --story upgrade, each node then gets a newer Talos, one after the other, while a web service in the cluster is probed all the
time. The demo counts the answers, and fails if one is lost. With --story reboot, the nodes only reboot.`,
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
	f.StringVar(&o.Story, "story", demo.Stories[0], "what it shows: "+strings.Join(demo.Stories, ", "))
	f.IntVar(&o.Servers, "servers", 5, "how many servers the cluster has")
	f.Uint64Var(&o.FaultSeed, "faults", 0, "inject faults, chosen by this seed; 0 is none")
	f.StringVar(&o.Dir, "dir", "talos-manager-demo", "folder for its data, talosconfig, kubeconfig and env.sh")
	f.BoolVar(&o.Once, "once", false, "exit when the cluster is healthy; the exit code is 0 only then")
	f.BoolVar(&o.Expose, "expose", false, "make every simulated API reachable on this computer, for hcloud, talosctl and kubectl")
	f.Float64Var(&o.Speed, "speed", 20, "how many times faster than real time the simulation runs")
	f.StringVar(&o.Listen, "listen", "", "address of the manager; the default is 127.0.0.1:8080, or a free port if that is taken")
	f.DurationVar(&o.Timeout, "timeout", o.Timeout, "give up if the cluster is not healthy by then; 0 is 10m")
	must(cmd.MarkFlagDirname("dir"))
	completeFlagValues(cmd, "story", demo.Stories...)

	return cmd
}
