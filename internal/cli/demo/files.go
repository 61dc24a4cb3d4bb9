package demo

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// writeEnv writes env.sh with the variables that other tools need to reach this manager and, with Expose, the simulated APIs.
func (r *runner) writeEnv() error {
	dir := r.opts.Dir
	var b strings.Builder
	set := func(name, value string) { fmt.Fprintf(&b, "export %s=%s\n", name, fleet.ShellQuote(value)) }
	b.WriteString("# source this file: . env.sh\n")
	set("TALOS_MANAGER_URL", r.url)
	set("TALOS_MANAGER_TOKEN", r.token)

	if r.opts.Expose {
		set("TALOSCONFIG", filepath.Join(dir, "talosconfig"))
		set("KUBECONFIG", filepath.Join(dir, "kubeconfig"))
		if len(r.inventory.tokens) > 0 {
			set("HCLOUD_ENDPOINT", r.sim.ExposedCloudURL())
			set("HCLOUD_TOKEN", r.inventory.tokens[0])
		}
		set("ROBOT_URL", r.sim.ExposedRobotURL())
		set("FACTORY_URL", r.sim.ExposedFactoryURL())
		set("CHART_MIRROR", r.sim.ExposedChartsURL())
		set("HETZNER_WEBSERVICE_USER", r.inventory.logins[0].User)
		set("HETZNER_WEBSERVICE_PASSWORD", r.inventory.logins[0].Password)
	} else {
		b.WriteString("# talosctl and kubectl can reach the nodes only if you start the demo with --expose.\n")
	}

	if self, err := os.Executable(); err == nil && filepath.Base(self) == "talos-manager" { // `go run` installs nothing
		fmt.Fprintf(&b, "command -v talos-manager >/dev/null || export PATH=\"$PATH\":%s\n", fleet.ShellQuote(filepath.Dir(self)))
	}
	return os.WriteFile(filepath.Join(dir, "env.sh"), []byte(b.String()), 0o600)
}

func (r *runner) formatNextSteps() string {
	var b strings.Builder
	env := filepath.Join(r.opts.Dir, "env.sh")
	if strings.ContainsAny(env, " '\"$\\`&;()<>|*?[]#~!{}") {
		env = fleet.ShellQuote(env)
	}
	fmt.Fprintf(&b, "Explore:\n")
	fmt.Fprintf(&b, "  %s   user admin, password %s\n", r.url, r.password)
	fmt.Fprintf(&b, "  . %s && talos-manager server list\n", env)
	fmt.Fprintf(&b, "  . %s && talos-manager cluster top %s\n", env, clusterName)
	if r.opts.Servers <= maxLoggingServers {
		fmt.Fprintf(&b, "  . %s && talos-manager log search --follow\n", env)
	}
	if r.probes != nil {
		fmt.Fprintf(&b, "  %s/operations   what was done to each node, step by step\n", r.url)
	}
	if !r.opts.Expose {
		fmt.Fprintf(&b, "  start the demo with --expose to use hcloud, talosctl and kubectl\n")
		return b.String()
	}
	if len(r.inventory.tokens) > 0 { // or hcloud would use the user's real project
		fmt.Fprintf(&b, "  . %s && hcloud server list\n", env)
	}
	fmt.Fprintf(&b, "  . %s && talosctl version\n", env)
	fmt.Fprintf(&b, "  . %s && kubectl get nodes -o wide\n", env)
	fmt.Fprintf(&b, "  . %s && curl -u \"$HETZNER_WEBSERVICE_USER:$HETZNER_WEBSERVICE_PASSWORD\" \"$ROBOT_URL/server\"\n", env)
	fmt.Fprintf(&b, "  servers listen in 127.0.0.0/8: SSH %d (in rescue), Talos 50000, Kubernetes 6443\n", r.sim.SSHPort())
	return b.String()
}
