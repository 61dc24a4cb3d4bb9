package cli

import (
	"cmp"
	"context"
	"maps"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/contexts"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

// currentContext returns the context named by --context, or else the file's current one.
func (p *program) currentContext() (contexts.Manager, error) {
	all, err := contexts.Read()
	if err != nil {
		return contexts.Manager{}, err
	}
	chosen := cmp.Or(p.context, all.Context)
	if chosen == "" {
		return contexts.Manager{}, &term.UsageError{
			Text: "no manager configured",
			Hint: "log in: talos-manager login --url URL, or with the manager's password: talos-manager context add NAME --url URL; or set --url and --token, or TALOS_MANAGER_URL and TALOS_MANAGER_TOKEN. If you have no manager yet: talos-manager up",
		}
	}
	return all.Find(chosen)
}

// contextNames is for completion, so it ignores errors.
func (p *program) contextNames() []string {
	all, _ := contexts.Read()
	return slices.Sorted(maps.Keys(all.Contexts))
}

func (p *program) contextCommand() *cobra.Command {
	return p.newGroupCommand("context", "Switch between managers",
		"Contexts are stored in ~/.config/talos-manager/config.yaml, or in the file set by TALOS_MANAGER_CONFIG.",
		p.contextAdd(), p.contextList(), p.contextUse(), p.contextRemove())
}

func (p *program) contextAdd() *cobra.Command {
	var withToken, withPassword bool
	cmd := &cobra.Command{
		Use: "add NAME --url URL", Short: "Log in to a manager and make it the current context",
		Long: `Log in to a manager and make it the current context. The command prompts for the admin password, creates an
API token, and stores only the token. In scripts, use --password-stdin. To log in as your own user, use "login".`,
		Example: `  talos-manager context add laptop --url http://127.0.0.1:8080
  talos-manager context add prod --url https://manager.example.com
  talos-manager context add prod --url https://manager.example.com --password-stdin < password
  talos-manager context add prod --url https://manager.example.com --token-stdin < token`,
		Args: expectArgs("NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			ask := !withToken && p.token == "" && p.IsInteractive()
			if withToken == withPassword && (withToken || p.token == "" && !ask) {
				return &term.UsageError{Text: "context add: specify either a token or a password", Hint: "--token, --token-stdin or --password-stdin"}
			}
			m := contexts.Manager{URL: strings.TrimRight(cmp.Or(p.url, os.Getenv("TALOS_MANAGER_URL")), "/"), Token: p.token}
			if _, err := client.New(client.Options{URL: m.URL}); err != nil { // check before prompting for a password
				return &term.UsageError{Text: "--url: " + err.Error(), Hint: hintOf(err)}
			}
			var password string
			var err error
			switch {
			case withToken:
				m.Token, err = p.readSecret(cmd.Context(), "token-stdin", "API token for "+m.URL)
			case withPassword, ask:
				password, err = p.readSecret(cmd.Context(), "password-stdin", "password for "+m.URL)
			}
			if err != nil {
				return err
			}
			return clierr.AddHint(p.login(cmd.Context(), args[0], m, password))
		},
	}
	cmd.Flags().BoolVar(&withToken, "token-stdin", false, "read an API token from stdin")
	cmd.Flags().BoolVar(&withPassword, "password-stdin", false, "read the admin password from stdin")

	return cmd
}

// login verifies the credentials and saves the manager as the current context.
func (p *program) login(ctx context.Context, name string, m contexts.Manager, password string) error {
	if _, err := contexts.Read(); err != nil { // fail before creating a token that could not be saved
		return err
	}
	c, err := p.connect(client.Options{URL: m.URL, Token: m.Token, Password: password})
	if err != nil {
		return err
	}

	if password != "" {
		created, err := c.CreateToken(ctx, client.NewToken{Name: contexts.NewTokenName()})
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
func (p *program) useContext(ctx context.Context, name string, m contexts.Manager) error {
	var old contexts.Manager
	err := contexts.Update(ctx, func(all *contexts.File) error {
		if old = all.Contexts[name]; contexts.SameAddress(old.URL, m.URL) {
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
	p.Notef("switched to context %s: %s", name, m.URL)
	return nil
}

// abandonLogin tries to revoke the login of a context that is gone. Its manager may be gone too, so a failure is only a warning.
func (p *program) abandonLogin(ctx context.Context, m contexts.Manager) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if err := p.revokeLogin(ctx, m); err != nil {
		p.Notef("warning: the login at %s remains valid until it expires: %s", m.URL, term.StripControlChars(err.Error()))
	}
}

func (p *program) contextList() *cobra.Command {
	return &cobra.Command{
		Use: "list", Aliases: []string{"ls"}, Short: "List contexts", Example: "  talos-manager context list", Args: expectArgs(),
		RunE: func(*cobra.Command, []string) error {
			all, err := contexts.Read()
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
		Use: "use NAME", Short: "Switch the current context", Example: "  talos-manager context use staging", Args: expectArgs("NAME"),
		ValidArgsFunction: cobra.FixedCompletions(p.contextNames(), cobra.ShellCompDirectiveNoFileComp),
		RunE: func(cmd *cobra.Command, args []string) error {
			var m contexts.Manager
			err := contexts.Update(cmd.Context(), func(all *contexts.File) (err error) {
				all.Context = args[0]
				m, err = all.Find(args[0])
				return err
			})
			if err != nil {
				return err
			}
			p.Notef("switched to context %s: %s", args[0], m.URL)
			return nil
		},
	}
}

func (p *program) contextRemove() *cobra.Command {
	return &cobra.Command{
		Use: "remove NAME", Aliases: []string{"rm"}, Short: "Remove a context",
		Long:    `Remove a context. A token from "login" is revoked. Other tokens remain valid until you run "token delete".`,
		Example: "  talos-manager context remove staging", Args: expectArgs("NAME"),
		ValidArgsFunction: cobra.FixedCompletions(p.contextNames(), cobra.ShellCompDirectiveNoFileComp),
		RunE: func(cmd *cobra.Command, args []string) error {
			var m contexts.Manager
			err := contexts.Update(cmd.Context(), func(all *contexts.File) (err error) {
				m, err = all.Find(args[0])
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
