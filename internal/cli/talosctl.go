package cli

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"

	"github.com/siderolabs/crypto/x509"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/talos-manager/talos-manager/internal/base/atomicfile"
	"github.com/talos-manager/talos-manager/internal/cli/creds"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const talosconfigSuffix = ".talosconfig"

func (p *program) talosctlCommand() *cobra.Command {
	return &cobra.Command{
		Use: "talosctl CLUSTER -- ARGUMENTS...", Short: "Run talosctl against a cluster with your own role",
		Long: `Run talosctl with a 30-minute talosconfig. It targets a control plane unless you select a node with -n.

This requires permission to read secrets, because the Talos API reveals the join token and inline Secrets. Without it,
use the "node" commands. Readers get the role os:reader, operators os:operator, and administrators os:admin.`,
		Example: "  talos-manager talosctl prod -- get members\n  talos-manager talosctl prod -- -n 203.0.113.7 logs kubelet",
		Args: func(cmd *cobra.Command, args []string) error {
			if dash := cmd.ArgsLenAtDash(); dash > 1 || dash < 0 && len(args) > 1 { // -o and --context would not reach talosctl
				return &term.UsageError{Text: "talosctl: put -- between the cluster and the talosctl arguments", Hint: cmd.UseLine()}
			}
			return expectArgs("CLUSTER", "ARGUMENTS...")(cmd, args)
		},
		ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: func(cmd *cobra.Command, args []string) error {
			program, err := exec.LookPath("talosctl")
			if err != nil {
				return &term.UsageError{Text: "talosctl is not installed on the local machine", Hint: "get it from https://github.com/siderolabs/talos/releases"}
			}
			file, role, err := p.writeTalosconfig(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			if role == "os:reader" && talosctlSubcommand(args[1:]) == "health" { // it would retry the denied call until its timeout
				return fleet.Errorf(fleet.Forbidden, "talosctl health checks etcd, which your role os:reader does not allow").
					WithHint("use the manager's checks: %s", fleet.Command("cluster health", args[0]))
			}

			// talosctl replaces this process, so it has the terminal, the signals and the exit code.
			env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "TALOSCONFIG=") })
			err = syscall.Exec(program, append([]string{"talosctl"}, args[1:]...), append(env, "TALOSCONFIG="+file))
			return fmt.Errorf("run %s: %w", program, err)
		},
	}
}

// talosctlSubcommand returns the first argument that is neither a flag nor a flag's value, or "" for --help.
func talosctlSubcommand(args []string) string {
	flags := pflag.FlagSet{Usage: func() {}, ParseErrorsAllowlist: pflag.ParseErrorsAllowlist{UnknownFlags: true}}
	if flags.Parse(args) != nil {
		return ""
	}
	return flags.Arg(0)
}

// writeTalosconfig writes a talosconfig to the cache. talosctl cannot renew a certificate while it runs, so
// each run starts with a nearly new one.
func (p *program) writeTalosconfig(ctx context.Context, cluster string) (path, role string, err error) {
	manager, err := p.clientOptions()
	if err != nil {
		return "", "", err
	}
	request := certificateRequest{manager: manager, cluster: cluster, api: fleet.TalosAPI, reuse: shortReuse}
	file, err := request.cacheFile()
	if err != nil {
		return "", "", fleet.Errorf(fleet.Invalid, "no directory for the talosconfig: %w", err).WithHint("set HOME or XDG_CACHE_HOME to a writable directory")
	}
	pair, err := p.certificate(ctx, request)
	if err != nil {
		return "", "", err
	}

	config := clientconfig.NewConfig(pair.Cluster, pair.Endpoints, []byte(pair.Authorities),
		&x509.PEMEncodedCertificateAndKey{Crt: []byte(pair.Certificate.Certificate), Key: []byte(pair.Key)})
	config.Contexts[config.Context].Nodes = pair.Nodes
	text, err := config.Bytes()
	if err != nil {
		return "", "", err
	}
	return file + talosconfigSuffix, pair.As, creds.WrapWriteError(atomicfile.Write(file+talosconfigSuffix, text, 0o600))
}
