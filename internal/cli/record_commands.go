package cli

import (
	"context"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

// The types in this file declare commands that call one method of the client and have no flags of their own. Their
// functions take the client first, so that a method expression such as (*client.Client).Accounts fits.

// listCommand declares a command that lists records. It needs List and Hint, or ListIn and HintIn.
type listCommand[T any] struct {
	Use, Short, Long, Example string

	Names nameLister // completes the arguments
	Noun  string     // plural, for "no accounts"
	Write func(*term.Table, []T)

	List func(*client.Client, context.Context) (client.List[T], error)
	Get  func(*client.Client, context.Context, string) (T, error) // if Use allows names
	Hint string                                                   // for an empty list

	ListIn func(c *client.Client, ctx context.Context, cluster string) (client.List[T], error)
	HintIn func(cluster string) string
}

func (d listCommand[T]) build(p *program) *cobra.Command {
	cmd := &cobra.Command{Use: d.Use, Short: d.Short, Long: d.Long, Example: d.Example}
	p.declareArgs(cmd, d.Names)
	if cmd.Name() == "list" {
		cmd.Aliases = []string{"ls"}
	}
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		list := func(ctx context.Context) (client.List[T], error) { return d.List(c, ctx) }
		get := func(ctx context.Context, name string) (T, error) { return d.Get(c, ctx, name) }
		names := args
		if d.ListIn != nil {
			list = func(ctx context.Context) (client.List[T], error) { return d.ListIn(c, ctx, args[0]) }
			names, d.Hint = nil, d.HintIn(args[0])
		}

		l, v, err := listOrGet(ctx, p, names, list, get)
		if err != nil {
			return err
		}
		return d.show(p, l.Items, v)
	})
	return cmd
}

// show prints records as a table, or v in the other formats.
func (d listCommand[T]) show(p *program, records []T, v any) error {
	if d.Noun != "" {
		p.NoteIfEmpty(len(records), d.Noun, d.Hint)
	}
	return p.show(v, func(t *term.Table) { d.Write(t, records) })
}

// showOne prints a record that another command has created or changed.
func (d listCommand[T]) showOne(p *program, record T) error { return d.show(p, []T{record}, record) }

// showCommand declares a command that prints the details of a record.
type showCommand[T any] struct {
	Use, Short, Example string

	Names nameLister
	Get   func(*client.Client, context.Context, string) (T, error)
	Write func(*term.Table, T)
}

func (d showCommand[T]) build(p *program) *cobra.Command {
	cmd := &cobra.Command{Use: d.Use, Short: d.Short, Example: d.Example, ValidArgsFunction: cobra.NoFileCompletions}
	p.declareArgs(cmd, d.Names)
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		record, err := d.Get(c, ctx, args[0])
		if err != nil {
			return err
		}
		return p.show(record, func(t *term.Table) { d.Write(t, record) })
	})
	return cmd
}

// removeCommand declares a command that removes a record without asking for confirmation.
type removeCommand struct {
	Use, Short, Long, Example string

	Names  nameLister
	Remove func(*client.Client, context.Context, string) error
	Done   string // the note on success, with %s for the name
}

func (d removeCommand) build(p *program) *cobra.Command {
	cmd := &cobra.Command{Use: d.Use, Short: d.Short, Long: d.Long, Example: d.Example}
	p.declareArgs(cmd, d.Names)
	cmd.Aliases = slices.DeleteFunc([]string{"rm", "remove", "delete"}, func(name string) bool { return name == cmd.Name() })
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		if err := d.Remove(c, ctx, args[0]); err != nil {
			return err
		}
		p.Notef(d.Done, args[0])
		return nil
	})
	return cmd
}

// declareArgs makes cmd accept the arguments in its usage line, and complete them from names unless that is nil.
func (p *program) declareArgs(cmd *cobra.Command, names nameLister) {
	use := strings.ReplaceAll(cmd.Use, "...]", "]...")
	cmd.Args = expectArgs(strings.Fields(use)[1:]...)
	if names != nil {
		cmd.ValidArgsFunction = p.completeArgs(names, strings.HasSuffix(use, "..."))
	}
}
