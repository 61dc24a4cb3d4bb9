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

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const talosconfigSuffix = ".talosconfig"

func (p *program) talosctlCommand() *cobra.Command {
	return &cobra.Command{
		Use: "talosctl CLUSTER -- ARGUMENTS...", Short: "Run talosctl with your own rights in a cluster",
		Long: `Run talosctl with a talosconfig that works for 30 minutes. It asks a control plane unless you name a node with -n.

Operators with the right to read secrets get the role os:operator, administrators with it os:admin, and all others os:reader.`,
		Example: "  talos-manager talosctl prod -- get members\n  talos-manager talosctl prod -- -n 203.0.113.7 logs kubelet",
		Args: func(cmd *cobra.Command, args []string) error {
			if dash := cmd.ArgsLenAtDash(); dash > 1 || dash < 0 && len(args) > 1 { // -o and --context would not reach talosctl
				return &usageError{text: "talosctl: put -- between the cluster and the arguments of talosctl", hint: cmd.UseLine()}
			}
			return expectArgs("CLUSTER", "ARGUMENTS...")(cmd, args)
		},
		ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: func(cmd *cobra.Command, args []string) error {
			program, err := exec.LookPath("talosctl")
			if err != nil {
				return &usageError{text: "talosctl is not installed here", hint: "get it from https://github.com/siderolabs/talos/releases"}
			}
			file, err := p.writeTalosconfig(cmd.Context(), args[0])
			if err != nil {
				return err
			}

			// talosctl replaces this process, so it has the terminal, the signals and the exit code.
			env := slices.DeleteFunc(os.Environ(), func(v string) bool { return strings.HasPrefix(v, "TALOSCONFIG=") })
			err = syscall.Exec(program, append([]string{"talosctl"}, args[1:]...), append(env, "TALOSCONFIG="+file))
			return fmt.Errorf("run %s: %w", program, err)
		},
	}
}

// writeTalosconfig writes a talosconfig to the cache, and returns its path. talosctl cannot renew a certificate while it runs, so
// each run starts with a nearly new one.
func (p *program) writeTalosconfig(ctx context.Context, cluster string) (string, error) {
	manager, err := p.clientOptions()
	if err != nil {
		return "", err
	}
	request := certificateRequest{manager: manager, cluster: cluster, api: fleet.TalosAPI, reuse: shortReuse}
	file, err := request.cacheFile()
	if err != nil {
		return "", fleet.Errorf(fleet.Invalid, "no folder for the talosconfig: %w", err).WithHint("set HOME or XDG_CACHE_HOME to a folder that you may write")
	}
	pair, err := p.certificate(ctx, request)
	if err != nil {
		return "", err
	}

	config := clientconfig.NewConfig(pair.Cluster, pair.Endpoints, []byte(pair.Authorities),
		&x509.PEMEncodedCertificateAndKey{Crt: []byte(pair.Certificate.Certificate), Key: []byte(pair.Key)})
	config.Contexts[config.Context].Nodes = pair.Nodes
	text, err := config.Bytes()
	if err != nil {
		return "", err
	}
	return file + talosconfigSuffix, wrapWriteError(replaceFile(file+talosconfigSuffix, text))
}
