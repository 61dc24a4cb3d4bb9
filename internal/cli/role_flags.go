package cli

import (
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

// roleFlags are --role, --cluster and --allow-secrets, which give a role to a person, group or token.
type roleFlags struct {
	cmd      *cobra.Command
	role     string
	clusters []string
	secrets  bool
}

// addRoleFlags adds the flags to cmd. ifEmpty tells the help what a missing --role means; it may be "".
func (p *program) addRoleFlags(cmd *cobra.Command, ifEmpty string) *roleFlags {
	f := &roleFlags{cmd: cmd}
	usage := "reader (read-only), operator or administrator"
	if ifEmpty != "" {
		usage += "; default: " + ifEmpty
	}
	cmd.Flags().StringVar(&f.role, "role", "", usage)
	cmd.Flags().StringSliceVar(&f.clusters, "cluster", nil, "limit the role to these clusters; default: global")
	cmd.Flags().BoolVar(&f.secrets, "allow-secrets", false, "also grant permission to read secrets")
	completeFlagValues(cmd, "role", "reader", "operator", "administrator")
	p.completeFlag(cmd, "cluster", clusterNames)
	return f
}

// bindings returns what the flags give, or nil if none of them is set. An empty value is refused: it is often a shell variable that
// is not set, and would give more rights than were meant.
func (f *roleFlags) bindings() ([]client.RoleBinding, error) {
	flags := f.cmd.Flags()
	isBlank := func(name string) bool { return strings.TrimSpace(name) == "" }
	switch {
	case !flags.Changed("role") && !flags.Changed("cluster") && !flags.Changed("allow-secrets"):
		return nil, nil
	case f.role == "":
		return nil, &term.UsageError{Text: f.cmd.CommandPath() + ": --role is missing", Hint: "use --role reader, --role operator or --role administrator"}
	case flags.Changed("cluster") && len(f.clusters) == 0, slices.ContainsFunc(f.clusters, isBlank):
		return nil, &term.UsageError{Text: "--cluster: a name is empty", Hint: "use --cluster prod,staging, or omit it for all clusters"}
	}
	return client.BindRole(f.role, f.secrets, lists.Map(f.clusters, strings.TrimSpace)...), nil
}
