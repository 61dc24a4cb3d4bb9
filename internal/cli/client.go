package cli

import (
	"cmp"
	"context"
	"errors"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/contexts"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) newClient() (*client.Client, error) {
	o, err := p.clientOptions()
	if err != nil {
		return nil, err
	}
	c, err := p.connect(o)
	if err != nil {
		return nil, &term.UsageError{Text: err.Error(), Hint: hintOf(err)}
	}
	return c, nil
}

// clientOptions returns the manager named by the flags, the environment or the context file. A token from the file is only sent
// to the address that it was created for.
func (p *program) clientOptions() (client.Options, error) {
	o := client.Options{URL: cmp.Or(p.url, os.Getenv("TALOS_MANAGER_URL")), Token: cmp.Or(p.token, os.Getenv("TALOS_MANAGER_TOKEN"))}
	explicitURL := o.URL != "" && (p.context == "" || p.url != "")
	if !explicitURL || o.Token == "" {
		c, err := p.currentContext()
		switch {
		case !explicitURL && err != nil:
			return o, err
		case !explicitURL:
			o.URL = c.URL
			if p.token == "" && (o.Token == "" || p.context != "") {
				o.Token = c.Token
			}
		case err == nil && contexts.SameAddress(o.URL, c.URL):
			o.Token = c.Token
		}
	}
	return o, nil
}

// connect returns a client that tells the manager which command its requests come from.
func (p *program) connect(o client.Options) (*client.Client, error) {
	o.UserAgent = cmp.Or(p.agent, client.CommandAgent) + p.build.Version
	if p.cmd != nil {
		o.UserAgent += " (" + commandName(p.cmd) + ")"
	}
	return client.New(o)
}

// commandName returns the words of a command after the program's name.
func commandName(cmd *cobra.Command) string {
	return strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" ")
}

// withClient adapts f to a cobra RunE function that provides a client, settles ambiguous names of servers and adds hints to errors.
func (p *program) withClient(f func(ctx context.Context, c *client.Client, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		c, err := p.newClient()
		if err != nil {
			return err
		}
		if err = p.chooseServersOfCommand(cmd.Context(), c, cmd, args); err == nil {
			err = p.resolveOperationArgs(cmd.Context(), c, cmd, args)
		}
		if err == nil {
			err = f(cmd.Context(), c, args)
		}
		return p.upEnv().AddStoppedManagerHint(p.addTokenSourceHint(clierr.AddHint(err)))
	}
}

// addTokenSourceHint points out that a rejected token comes from TALOS_MANAGER_TOKEN. It would still be used after a new login.
func (p *program) addTokenSourceHint(err error) error {
	fromEnvironment := p.token == "" && os.Getenv("TALOS_MANAGER_TOKEN") != ""
	if e, ok := errors.AsType[*client.Error](err); ok && errors.Is(e, clierr.ErrNotLoggedIn) && fromEnvironment {
		e.Hint = "the token comes from TALOS_MANAGER_TOKEN: unset TALOS_MANAGER_TOKEN, then " + e.Hint
	}
	return err
}

// completeFlagValues completes a flag from a fixed list.
func completeFlagValues(cmd *cobra.Command, flag string, words ...string) {
	must(cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp)))
}

// must panics on an error that only a bug can cause, such as an undeclared flag.
func must(err error) {
	if err != nil {
		panic(err)
	}
}

// nameLister fetches completions from the manager.
type nameLister func(context.Context, *client.Client) ([]string, error)

// completeArgs completes arguments from the manager, and silently gives up after two seconds. Unless many is set, it only
// completes the first argument.
func (p *program) completeArgs(list nameLister, many bool) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if len(args) > 0 && !many {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		c, err := p.newClient()
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		parent := cmd.Context()
		if parent == nil {
			parent = context.Background()
		}
		ctx, cancel := context.WithTimeout(parent, 2*time.Second)
		defer cancel()
		all, err := list(ctx, c)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return all, cobra.ShellCompDirectiveNoFileComp
	}
}

// completeFlag completes a flag from the manager.
func (p *program) completeFlag(cmd *cobra.Command, flag string, list nameLister) {
	must(cmd.RegisterFlagCompletionFunc(flag, p.completeArgs(list, true)))
}

func accountNames(ctx context.Context, c *client.Client) ([]string, error) {
	l, err := c.Accounts(ctx)
	return lists.Map(l.Items, func(v client.Account) string { return v.Name }), err
}

func clusterNames(ctx context.Context, c *client.Client) ([]string, error) {
	l, err := c.Clusters(ctx)
	return lists.Map(l.Items, func(v client.Cluster) string { return v.Name }), err
}

func configNames(ctx context.Context, c *client.Client) ([]string, error) {
	l, err := c.Configs(ctx)
	return lists.Map(l.Items, func(v client.Config) string { return v.Name }), err
}

func schematicNames(ctx context.Context, c *client.Client) ([]string, error) {
	l, err := c.Schematics(ctx)
	return lists.Map(l.Items, func(v client.Schematic) string { return v.Name }), err
}

func ruleNames(ctx context.Context, c *client.Client) ([]string, error) {
	l, err := c.Rules(ctx)
	return lists.Map(l.Items, func(v client.Rule) string { return ruleRef(v) + "\t" + v.Match }), err
}

func tokenNames(ctx context.Context, c *client.Client) ([]string, error) {
	l, err := c.Tokens(ctx)
	return lists.Map(l.Items, func(v client.Token) string { return v.Name }), err
}
