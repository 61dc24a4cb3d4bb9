package cli

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/app"
)

// testHookDial keeps the managers of test scripts away from the addresses in their fixtures. It is nil in the binary.
var testHookDial func(ctx context.Context, network, address string) (net.Conn, error)

// minPacedTimeout is how far PACE may shorten a timeout. It leaves room for two calls of a step on a busy machine.
const minPacedTimeout = 30 * time.Second

func (p *program) serveCommand() *cobra.Command {
	var file string
	var accept bool
	cmd := &cobra.Command{
		Use: "serve", Short: "Run the manager: console and REST API",
		Long: `Run the manager. No configuration is required: it prints a single-use login link that leads to your first
cluster. If the database has records, or HOST, a password or DATABASE_URL is set, the link is printed only to a
terminal.

Each setting can be a flag, an environment variable or an entry in the --config file, in that order of precedence.`,
		Example: `  talos-manager serve
  talos-manager serve --listen 127.0.0.1:8080 --host manager.example.com
  talos-manager serve --config talos-manager.yaml --log-format json`,
		Args: expectArgs(),
	}
	addSettingFlags(cmd, &file)
	f := cmd.Flags()
	f.BoolVar(&accept, "accept-database", false, "start even if the database is empty, or older than the one last used")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		settings, err := app.Read(givenSettingFlags(f), os.Getenv, file)
		if err != nil {
			return err
		}
		settings.AcceptDatabase = accept
		return p.serve(cmd.Context(), settings)
	}

	return cmd
}

// addSettingFlags adds flags for the named settings, or for all if none are named. It adds --config unless file is nil.
func addSettingFlags(cmd *cobra.Command, file *string, only ...string) {
	f := cmd.Flags()
	if file != nil {
		f.StringVar(file, "config", "", "YAML file with settings")
		must(cmd.MarkFlagFilename("config", "yaml", "yml"))
	}
	for _, s := range app.List {
		if len(only) == 0 || slices.Contains(only, s.Name) {
			f.String(s.Name, s.Default, s.Help+" ("+s.Env+")")
			if s.Secret || s.Name == "backup-recipient" {
				markInputFlags(f, s.Name)
			}
		}
	}
}

func givenSettingFlags(f *pflag.FlagSet) map[string]string {
	given := map[string]string{}
	for _, s := range app.List {
		if f.Lookup(s.Name) != nil && f.Changed(s.Name) {
			given[s.Name] = f.Lookup(s.Name).Value.String()
		}
	}
	return given
}

// defaultMemoryLimit is the Go runtime's soft memory limit, because the manager often shares a small machine.
const defaultMemoryLimit = 180 << 20

// memoryPerNode covers the connection to a sampled node. Without it, a large fleet would collect garbage all the time.
const memoryPerNode = 150 << 10

func limitMemory(sampledNodes int) {
	if os.Getenv("GOMEMLIMIT") == "" {
		debug.SetMemoryLimit(defaultMemoryLimit + int64(sampledNodes)*memoryPerNode)
	}
}

// serve runs a manager until ctx is done.
func (p *program) serve(ctx context.Context, s app.Settings) error {
	limitMemory(0)
	l, err := net.Listen("tcp", s.Listen) // fail before the data directory is created
	if err != nil {
		return fleet.Errorf(fleet.Invalid, "setting listen (LISTEN): %w", err).WithHint("choose another address: --listen :8081")
	}
	options := app.Options{Version: p.build.Version, Log: newLogger(p.Err, s), Dial: testHookDial}
	if s.Pace > 1 {
		options.Engine.MinTimeout = minPacedTimeout
	}
	a, err := app.New(ctx, s, options)
	if err != nil {
		return errors.Join(err, l.Close())
	}
	a.Operations.Charts.Isolate() // here, because only a binary that calls Run can be the worker
	a.Reconciler.BeforeSampling = limitMemory
	p.greet(ctx, a, managerURL(s, l))
	return errors.Join(a.Run(ctx, l), a.Close())
}

func describeDataLocation(s app.Settings) string {
	if s.DatabaseURL != "" {
		return "the database at DATABASE_URL"
	}
	if dir, err := filepath.Abs(s.DataDir); err == nil {
		return dir
	}
	return s.DataDir
}

// managerURL returns the URL at which users reach the manager.
func managerURL(s app.Settings, l net.Listener) string {
	if s.URL != "" {
		return s.URL
	}
	scheme := "http://"
	if s.TLSCert != "" || s.ACMEEmail != "" {
		scheme = "https://"
	}
	host, port, err := net.SplitHostPort(l.Addr().String())
	if err != nil {
		return scheme + l.Addr().String()
	}
	if ip := net.ParseIP(host); ip == nil || ip.IsUnspecified() {
		host = "localhost"
	}
	return scheme + net.JoinHostPort(host, port)
}

func newLogger(w io.Writer, s app.Settings) *slog.Logger {
	var level slog.Level
	must(level.UnmarshalText([]byte(strings.ToUpper(s.LogLevel)))) // validated by app.Read
	o := &slog.HandlerOptions{Level: level}
	if s.LogFormat == "json" {
		return slog.New(slog.NewJSONHandler(w, o))
	}
	return slog.New(slog.NewTextHandler(w, o))
}
