package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/gofrs/flock"
	"github.com/spf13/cobra"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/atomicfile"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// contextConfig is the content of the context file: the known managers and the current one.
type contextConfig struct {
	Context  string                    `yaml:"context"`
	Contexts map[string]managerContext `yaml:"contexts"`
}

// managerContext is a manager's address and API token.
type managerContext struct {
	URL   string `yaml:"url"`
	Token string `yaml:"token"`
	// LoginID is the ID of the token, if login made it. Such a token is revoked with its context.
	LoginID string `yaml:"loginID,omitempty"`
	// DataDir is set for a manager on this computer, which up starts again.
	DataDir string `yaml:"dataDir,omitempty"`
}

// contextFilePath returns TALOS_MANAGER_CONFIG, or the default path.
func contextFilePath() (string, error) {
	if file := os.Getenv("TALOS_MANAGER_CONFIG"); file != "" {
		return file, nil
	}
	dir := os.Getenv("XDG_CONFIG_HOME")
	if dir == "" {
		home, err := os.UserHomeDir()
		if err != nil {
			return "", fleet.Errorf(fleet.Invalid, "context file: %w", err).WithHint("set TALOS_MANAGER_CONFIG to a file")
		}
		dir = filepath.Join(home, ".config")
	}
	return filepath.Join(dir, "talos-manager", "config.yaml"), nil
}

// readContexts reads the context file. A missing file counts as empty.
func readContexts() (contextConfig, error) {
	config := contextConfig{Contexts: map[string]managerContext{}}
	file, err := contextFilePath()
	if err != nil {
		return config, err
	}
	text, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return config, nil
	}
	if err == nil {
		err = yamlnode.Unmarshal(text, &config, yamlnode.File)
	}
	if err != nil {
		return config, fleet.Errorf(fleet.Invalid, "context file %s: %w", file, err).WithHint("correct it, or delete it and log in again: talos-manager context add NAME --url URL")
	}
	if config.Contexts == nil {
		config.Contexts = map[string]managerContext{}
	}
	return config, nil
}

// updateContexts changes the context file. Commands that run at once take turns, so none loses the change of another.
func updateContexts(ctx context.Context, change func(*contextConfig) error) error {
	file, err := contextFilePath()
	if err != nil {
		return err
	}
	lock, err := lockContextFile(ctx, file)
	if err != nil {
		return fleet.Errorf(fleet.Invalid, "context file: %w", err)
	}
	defer lock.Close()

	all, err := readContexts()
	if err != nil {
		return err
	}
	if err := change(&all); err != nil {
		return err
	}
	return all.write(file)
}

// lockContextFile locks a file beside the context file, which is itself replaced at each write. It is not the lock of up, which
// holds that one while it writes the context.
func lockContextFile(ctx context.Context, file string) (*flock.Flock, error) {
	if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()

	lock := flock.New(file + ".write-lock")
	tryLock := func(context.Context) (bool, error) { return lock.TryLock() }
	return lock, wait.Until(ctx, "another command to unlock "+lock.Path(), 10*time.Millisecond, tryLock)
}

// write replaces the context file atomically, readable only by its owner.
func (c contextConfig) write(file string) error {
	text, err := yaml.Marshal(c)
	if err != nil {
		return err
	}
	if err := atomicfile.WriteUnsynced(file, text); err != nil {
		return fleet.Errorf(fleet.Invalid, "context file: %w", err)
	}
	return nil
}

// currentContext returns the context named by --context, or else the file's current one.
func (p *program) currentContext() (managerContext, error) {
	all, err := readContexts()
	if err != nil {
		return managerContext{}, err
	}
	chosen := cmp.Or(p.context, all.Context)
	if chosen == "" {
		return managerContext{}, &term.UsageError{
			Text: "which manager?",
			Hint: "log in once: talos-manager login --url URL, or with the manager's password: talos-manager context add NAME --url URL; or name it with --url and --token, or with TALOS_MANAGER_URL and TALOS_MANAGER_TOKEN. If you have none yet: talos-manager up",
		}
	}
	return all.find(chosen)
}

func (c contextConfig) find(name string) (managerContext, error) {
	m, ok := c.Contexts[name]
	if !ok {
		return m, fleet.Errorf(fleet.NotFound, "there is no context %q", name).
			WithHint("there are: %s", cmp.Or(strings.Join(slices.Sorted(maps.Keys(c.Contexts)), ", "), "none"))
	}
	return m, nil
}

// contextNames is for completion, so it ignores errors.
func (p *program) contextNames() []string {
	all, _ := readContexts()
	return slices.Sorted(maps.Keys(all.Contexts))
}

func (p *program) contextCommand() *cobra.Command {
	return p.newGroupCommand("context", "The managers that commands talk to",
		"Contexts are in ~/.config/talos-manager/config.yaml, or in the file of TALOS_MANAGER_CONFIG.",
		p.contextAdd(), p.contextList(), p.contextUse(), p.contextRemove())
}

func (p *program) contextAdd() *cobra.Command {
	var withToken, withPassword bool
	cmd := &cobra.Command{
		Use: "add NAME --url URL", Short: "Log in to a manager and use it from now on",
		Long: `Log in to a manager and use it from now on. It asks for the manager's own password, makes an API token for this computer,
and keeps only the token. Scripts give the password by --password-stdin. People with a name of their own use "login".`,
		Example: `  talos-manager context add laptop --url http://127.0.0.1:8080
  talos-manager context add prod --url https://manager.example.com
  talos-manager context add prod --url https://manager.example.com --password-stdin < password
  talos-manager context add prod --url https://manager.example.com --token-stdin < token`,
		Args: expectArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			ask := !withToken && p.token == "" && p.IsInteractive()
			if withToken == withPassword && (withToken || p.token == "" && !ask) {
				return &term.UsageError{Text: "context add: give either a token or a password", Hint: "--token, --token-stdin or --password-stdin"}
			}
			m := managerContext{URL: strings.TrimRight(cmp.Or(p.url, os.Getenv("TALOS_MANAGER_URL")), "/"), Token: p.token}
			if _, err := client.New(client.Options{URL: m.URL}); err != nil { // check before prompting for a password
				return &term.UsageError{Text: "--url: " + err.Error(), Hint: hintOf(err)}
			}
			var password string
			var err error
			switch {
			case withToken:
				m.Token, err = p.readSecret(cmd.Context(), "token-stdin", "API token of "+m.URL)
			case withPassword, ask:
				password, err = p.readSecret(cmd.Context(), "password-stdin", "password of "+m.URL)
			}
			if err != nil {
				return err
			}
			return addCLIHint(p.login(cmd.Context(), args[0], m, password))
		},
	}
	cmd.Flags().BoolVar(&withToken, "token-stdin", false, "read an API token from stdin")
	cmd.Flags().BoolVar(&withPassword, "password-stdin", false, "read the password of the web page from stdin")

	return cmd
}

// login verifies the credentials and saves the manager as the current context.
func (p *program) login(ctx context.Context, name string, m managerContext, password string) error {
	if _, err := readContexts(); err != nil { // fail before creating a token that could not be saved
		return err
	}
	c, err := p.connect(client.Options{URL: m.URL, Token: m.Token, Password: password})
	if err != nil {
		return err
	}

	if password != "" {
		created, err := c.CreateToken(ctx, client.NewToken{Name: newTokenName()})
		if err != nil {
			return err
		}
		m.Token = created.Token
	} else if _, err := c.Version(ctx); err != nil {
		return err
	}
	return p.useContext(ctx, name, m)
}

// useContext saves m as the current context, and revokes the login that it replaces.
func (p *program) useContext(ctx context.Context, name string, m managerContext) error {
	var old managerContext
	err := updateContexts(ctx, func(all *contextConfig) error {
		if old = all.Contexts[name]; sameAddress(old.URL, m.URL) {
			m.DataDir = old.DataDir // up can still start it
		}
		all.Context, all.Contexts[name] = name, m
		return nil
	})
	if err != nil {
		return err
	}
	if old.Token != m.Token {
		p.abandonLogin(ctx, old)
	}
	p.Notef("context %s is used from now on: %s", name, m.URL)
	return nil
}

// abandonLogin tries to revoke the login of a context that is gone. Its manager may be gone too, so a failure is only a warning.
func (p *program) abandonLogin(ctx context.Context, m managerContext) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if err := p.revokeLogin(ctx, m); err != nil {
		p.Notef("warning: the login at %s stays valid until it ends: %s", m.URL, term.StripControlChars(err.Error()))
	}
}

// newTokenName includes the host name, so that the audit log shows which computer was used. The random suffix allows repeated logins.
func newTokenName() string {
	host, err := os.Hostname()
	if err != nil {
		host = "computer"
	}
	host, _, _ = strings.Cut(strings.ToLower(host), ".")
	host = strings.Trim(regexp.MustCompile(`[^a-z0-9]+`).ReplaceAllString(host, "-"), "-")
	return fmt.Sprintf("cli-%.40s-%s", host, strings.ToLower(rand.Text()[:6]))
}

func (p *program) contextList() *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List the contexts", Example: "  talos-manager context list", Args: expectArgs(),
		RunE: func(*cobra.Command, []string) error {
			all, err := readContexts()
			if err != nil {
				return err
			}
			type context struct {
				Name    string `json:"name"`
				URL     string `json:"url"`
				Current bool   `json:"current"`
			}
			list := client.List[context]{Items: []context{}}
			for _, n := range slices.Sorted(maps.Keys(all.Contexts)) {
				list.Items = append(list.Items, context{n, all.Contexts[n].URL, n == all.Context})
			}
			p.NoteIfEmpty(len(list.Items), "contexts", "talos-manager context add NAME --url URL")
			return p.show(list, func(t *term.Table) {
				t.Header("CURRENT", "NAME", "URL")
				for _, c := range list.Items {
					t.Row(map[bool]string{true: "*", false: " "}[c.Current], c.Name, c.URL)
				}
			})
		},
	}
}

func (p *program) contextUse() *cobra.Command {
	return &cobra.Command{
		Use: "use NAME", Short: "Use another manager from now on", Example: "  talos-manager context use staging", Args: expectArgs("NAME"),
		ValidArgsFunction: cobra.FixedCompletions(p.contextNames(), cobra.ShellCompDirectiveNoFileComp),
		RunE: func(cmd *cobra.Command, args []string) error {
			var m managerContext
			err := updateContexts(cmd.Context(), func(all *contextConfig) (err error) {
				all.Context = args[0]
				m, err = all.find(args[0])
				return err
			})
			if err != nil {
				return err
			}
			p.Notef("context %s is used from now on: %s", args[0], m.URL)
			return nil
		},
	}
}

func (p *program) contextRemove() *cobra.Command {
	return &cobra.Command{
		Use: "remove NAME", Aliases: []string{"rm"}, Short: "Forget a manager",
		Long:    `Forget a manager. A token from "login" is revoked. Any other stays valid until it is revoked: talos-manager token delete.`,
		Example: "  talos-manager context remove staging", Args: expectArgs("NAME"),
		ValidArgsFunction: cobra.FixedCompletions(p.contextNames(), cobra.ShellCompDirectiveNoFileComp),
		RunE: func(cmd *cobra.Command, args []string) error {
			var m managerContext
			err := updateContexts(cmd.Context(), func(all *contextConfig) (err error) {
				m, err = all.find(args[0])
				delete(all.Contexts, args[0])
				if all.Context == args[0] {
					all.Context = ""
				}
				return err
			})
			if err != nil {
				return err
			}
			p.abandonLogin(cmd.Context(), m)
			p.Notef("context %s removed", args[0])
			return nil
		},
	}
}
