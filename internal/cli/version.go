package cli

import (
	"cmp"
	"errors"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

type buildInfo struct {
	Version string `json:"version"`
	Commit  string `json:"commit,omitempty"`
	Go      string `json:"go"`
}

// readBuildInfo completes version with what the Go toolchain stamped into the binary: the tag or a pseudo-version, and the commit.
func readBuildInfo(version string) buildInfo {
	b := buildInfo{Version: version, Go: runtime.Version()}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		b.Version = cmp.Or(version, "unknown")
		return b
	}
	if v := info.Main.Version; b.Version == "" && v != "(devel)" {
		b.Version = v
	}
	b.Version = cmp.Or(b.Version, "development")
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			b.Commit = s.Value
		}
	}
	return b
}

func (p *program) versionCommand() *cobra.Command {
	var clientOnly bool
	cmd := &cobra.Command{
		Use: "version", Short: "Print the CLI and manager versions",
		Example: "  talos-manager version\n  talos-manager version --client -o json", Args: expectArgs(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			v := struct {
				Client buildInfo       `json:"client"`
				Server *client.Version `json:"server,omitempty"`
			}{Client: p.build}
			c, managerErr := p.newClient()
			if managerErr == nil && !clientOnly {
				s, err := c.Version(cmd.Context())
				if managerErr = clierr.AddHint(err); err == nil {
					v.Server = &s
				}
			}
			err := p.show(v, func(t *term.Table) {
				t.Field("client", v.Client.Version)
				t.Field("commit", v.Client.Commit)
				t.Field("go", v.Client.Go)
				if v.Server != nil {
					t.Field("server", v.Server.Version)
					t.Field("server commit", v.Server.Commit)
					t.Field("newest Talos", v.Server.Talos)
					t.Field("default Kubernetes", v.Server.Kubernetes)
				}
			})
			if _, noManager := errors.AsType[*term.UsageError](managerErr); err != nil || clientOnly || noManager {
				return err
			}
			return managerErr
		},
	}
	cmd.Flags().BoolVar(&clientOnly, "client", false, "print only the CLI version")

	return cmd
}
