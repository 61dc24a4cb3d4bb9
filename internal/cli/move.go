package cli

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/internal/cli/contexts"
	"github.com/talos-manager/talos-manager/internal/cli/move"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/app"
)

type moveFlags struct {
	host, program, dataDir string
	https                  move.HTTPS
	yes                    bool
	timeout                time.Duration
}

func (p *program) moveCommand() *cobra.Command {
	var o moveFlags
	cmd := &cobra.Command{
		Use: "move USER@SERVER --host NAME", Short: "Move the local manager to a Linux server",
		Long: `Move the local manager to a Linux server with systemd and a public DNS name. The database, encryption key,
password, settings and node logs are copied; API tokens remain valid, and your context is updated. The command runs
preflight checks, shows its plan, and asks for confirmation. The local manager stops permanently before the new one
starts.

It uses your ssh client and configuration. USER must be root or have passwordless sudo. If the command is interrupted,
run it again.`,
		Example: `  talos-manager move root@203.0.113.7 --host manager.example.com --acme-email ops@example.com

  # behind your own proxy
  talos-manager move admin@tools --host manager.example.com --listen 127.0.0.1:8080`,
		Args: expectArgs("USER@SERVER"),
		RunE: func(cmd *cobra.Command, args []string) error { return p.moveManager(cmd.Context(), args[0], o) },
	}
	f := cmd.Flags()
	f.StringVar(&o.host, "host", "", "the manager's public DNS NAME, which must resolve to the server")
	f.StringVar(&o.https.ACMEEmail, "acme-email", "", "get the certificate from Let's Encrypt, with this contact address; you accept its terms")
	f.StringVar(&o.https.Listen, "listen", "", "address on the server that your own HTTPS proxy forwards to, like 127.0.0.1:8080")
	f.StringVar(&o.program, "binary", "", "FILE with the same talos-manager version, if the server has a different OS or architecture")
	f.StringVar(&o.dataDir, "data-dir", "", "local data directory (DATA_DIR); default: the one that up uses")
	f.DurationVar(&o.timeout, "timeout", 2*time.Minute, "how long to wait for the manager at its public name")
	f.BoolVarP(&o.yes, "yes", "y", false, "skip the confirmation prompt")
	must(cmd.MarkFlagRequired("host"))

	return cmd
}

func (p *program) moveManager(ctx context.Context, server string, o moveFlags) error {
	local, err := p.readMoveSettings(o.dataDir)
	if err != nil {
		return err
	}
	m, err := move.Open(move.Options{
		Local: local, Server: server, Host: o.host, Program: o.program, TokenName: contexts.NewTokenName(),
		Build: move.Build{Version: p.build.Version, Commit: p.build.Commit}, Progress: p.Notef,
	})
	if err != nil {
		return err
	}
	defer m.Close()

	if m.Mark.State == app.MoveDone && o.https != (move.HTTPS{}) {
		if err := m.CheckSettings(ctx, o.https); err != nil {
			return err
		}
	}
	if m.Mark.State == "" {
		plan, err := p.confirmMove(ctx, m, o)
		if err != nil {
			return err
		}
		if err := m.HandOver(ctx, plan); err != nil {
			return err
		}
	}
	if m.Mark.State == app.MoveHandedOver {
		if err := m.Start(ctx, o.https, o.timeout); err != nil {
			return err
		}
		usesToken, err := p.switchContexts(ctx, local.DataDir, m.Mark)
		if err != nil {
			return err
		}
		if err := m.Finish(ctx, usesToken); err != nil {
			return err
		}
	}
	return p.showMoved(local.DataDir, m.Mark)
}

// readMoveSettings reads only what names the database and its key. A move takes all other settings from the manager's last start.
func (p *program) readMoveSettings(dataDir string) (s app.Settings, err error) {
	if dataDir == "" {
		dataDir, err = contexts.LocalDataDir(p.context)
	} else {
		dataDir, err = filepath.Abs(dataDir)
	}
	if err != nil {
		return s, err
	}
	return app.Read(map[string]string{"data-dir": dataDir}, func(name string) string {
		if name == "DATABASE_URL" || name == "DB_ADAPTER" || strings.HasPrefix(name, "SEAL_KEY") {
			return os.Getenv(name)
		}
		return ""
	}, "")
}

// confirmMove checks the move, shows its plan and asks.
func (p *program) confirmMove(ctx context.Context, m *move.Move, o moveFlags) (plan *move.Plan, err error) {
	if _, err := contexts.Read(); err != nil {
		return nil, err
	}
	if o.https == (move.HTTPS{}) {
		if !p.IsInteractive() {
			return nil, &term.UsageError{Text: "move: no HTTPS method specified", Hint: "from Let's Encrypt: --acme-email ops@example.com. Behind your own proxy: --listen 127.0.0.1:8080"}
		}
		p.Notef("The manager gets its certificate from Let's Encrypt, whose terms you accept.\nBehind your own proxy, use --listen instead.")
		if o.https.ACMEEmail, err = p.Prompt(ctx, "Your email address: "); err != nil {
			return nil, err
		}
	}

	if plan, err = m.Check(ctx, o.https); err != nil {
		return nil, err
	}
	t := term.NewTable(p.Err)
	writeMovePlan(t, m.Local.DataDir, plan)
	if err := t.Flush(); err != nil || o.yes {
		return plan, err
	}

	if !p.IsInteractive() {
		return nil, fleet.Errorf(fleet.Refused, "confirmation required to move the manager, but there is no terminal").WithHint("add --yes to confirm")
	}
	return plan, p.ConfirmYes(ctx, "Move the manager?")
}

func writeMovePlan(t *term.Table, dataDir string, plan *move.Plan) {
	https := "Let's Encrypt, on " + plan.Listen
	if plan.ACMEEmail == "" {
		https = "your proxy, which forwards to " + plan.Listen
	}
	program := "already installed"
	if plan.Program != "" {
		program = plan.Program
	}

	t.Field("from", dataDir)
	t.Field("to", plan.Server+", as the systemd service talos-manager")
	t.Field("address", plan.URL)
	t.Field("HTTPS", https)
	t.Field("binary", program)
	t.Field("replaces", plan.Replaces)
	t.Field("records", fmt.Sprintf("clusters %d, servers %d, accounts %d, configs %d", plan.Summary.Clusters, plan.Summary.Servers, plan.Summary.Accounts, plan.Summary.Configs))
	t.Field("includes", "encryption key, password, API tokens, node logs; no caches")
	t.Block("settings", term.WrapText(strings.Join(plan.Settings, ", "), term.MaxTextWidth-2))
	for _, warning := range plan.Warnings {
		t.Block("warning", term.WrapWords(warning, term.MaxTextWidth-2, term.SplitKeepingCommands))
	}
	fmt.Fprint(t, "\nThe local manager stops permanently before the new one starts.\nThe server must be able to reach your nodes on ports 22, 6443 and 50000.\n")
}

// switchContexts points the contexts of the moved manager to its new address. If there is none, it adds one with the move's token.
func (p *program) switchContexts(ctx context.Context, dataDir string, mark app.MoveMark) (usesToken bool, err error) {
	var current string
	err = contexts.Update(ctx, func(all *contexts.File) (err error) {
		usesToken, err = followMove(all, dataDir, mark)
		current = all.Context
		return err
	})
	if err != nil {
		return false, err
	}
	p.Notef("switched to context %s: %s", current, mark.URL)
	return usesToken, nil
}

func followMove(c *contexts.File, dataDir string, mark app.MoveMark) (usesToken bool, err error) {
	var names []string
	for _, name := range slices.Sorted(maps.Keys(c.Contexts)) {
		m := c.Contexts[name]
		wasHere := m.DataDir == "" && slices.ContainsFunc(mark.OldURLs, func(old string) bool { return contexts.SameAddress(m.URL, old) })
		if m.DataDir == dataDir || wasHere || m.Token == mark.Token {
			m.URL = mark.URL
			c.Contexts[name], names, usesToken = m, append(names, name), usesToken || m.Token == mark.Token
		}
	}

	if len(names) == 0 {
		u, err := url.Parse(mark.URL)
		if err != nil {
			return false, err
		}
		name := u.Hostname()
		if _, taken := c.Contexts[name]; taken {
			name = mark.TokenName
		}
		c.Contexts[name], names, usesToken = contexts.Manager{URL: mark.URL, Token: mark.Token}, []string{name}, true
	}
	if !slices.Contains(names, c.Context) {
		c.Context = names[0]
	}
	return usesToken, nil
}

func (p *program) showMoved(dataDir string, mark app.MoveMark) error {
	moved := struct {
		URL       string `json:"url"`
		Server    string `json:"server"`
		OldFolder string `json:"oldFolder"`
	}{mark.URL, mark.Server, dataDir}
	if os.Getenv("TALOS_MANAGER_URL") != "" {
		p.Notef("TALOS_MANAGER_URL overrides the context: set it to %s", mark.URL)
	}

	return p.show(moved, func(t *term.Table) {
		fmt.Fprintf(t, "The manager has moved to %s. The password is the same.\n", mark.URL)
		t.Field("settings", "/etc/talos-manager/env on "+mark.Server)
		t.Field("data", "/var/lib/talos-manager")
		t.Field("log", "journalctl -u talos-manager")
		fmt.Fprintf(t, "Keep a copy of the encryption key. The old data, with its secrets, stays in\n%s\n", dataDir)
	})
}
