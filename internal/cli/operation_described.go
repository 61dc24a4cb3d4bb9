package cli

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// described are the commands below a noun of operations that package verb describes.
func (p *program) described(noun string) (all []*cobra.Command) {
	for _, v := range verb.All() {
		if command := v.Command(); !v.ByHand && command[:strings.LastIndex(command, " ")] == noun {
			all = append(all, p.describedCommand(v))
		}
	}
	return all
}

func (p *program) describedCommand(v verb.Verb) *cobra.Command {
	var w waiting
	var dry bool
	what, names, example := "SERVER...", serverNames, "worker-1"
	if v.On() == verb.Cluster {
		what, names, example = "CLUSTER...", clusterNames, "prod"
	}

	arguments, last := []string{what}, v.LastArgument()
	optional := len(last.Values) == 0
	switch {
	case last.Name == "":
	case optional: // one at a time: nobody could tell a second name from it
		arguments = []string{strings.TrimSuffix(what, "..."), "[" + strings.ToUpper(last.Name) + "]"}
	default:
		arguments = append(arguments, strings.Join(last.Values, "|"))
		example += " " + last.Values[0]
	}

	for _, o := range v.Told() {
		if o.Server {
			example += " --" + o.Flag() + " worker-9"
		}
	}

	about := strings.Join(append(v.Does, "What is lost: "+v.Takes), " ")
	if v.Asks() {
		about += "\nYou confirm it by its name, or with --yes."
	}
	cmd := &cobra.Command{
		Use: v.Command()[strings.LastIndex(v.Command(), " ")+1:] + " " + strings.Join(arguments, " "), Short: v.Short, Long: fold(about, 120), Args: takes(arguments...), ValidArgsFunction: p.completeBy(names, true),
		Example: "  talos-manager " + v.Command() + " " + example + " --wait\n  talos-manager " + v.Command() + " " + example + " --dry-run",
	}
	if v.Alias != "" {
		cmd.Aliases = []string{v.Alias}
	}
	cmd.RunE = p.run(func(ctx context.Context, c *client.Client, refs []string) error {
		options, err := p.optionsOf(cmd, v)
		if err != nil {
			return err
		}
		if last.Name != "" && (!optional || len(refs) > 1) {
			options[last.Name], refs = refs[len(refs)-1], refs[:len(refs)-1]
		}
		if err := p.upload(ctx, c, v, refs, options); err != nil {
			return err
		}
		if dry {
			return p.previewDescribed(ctx, c, v, refs, options)
		}
		return p.order(ctx, c, v, refs, options, w)
	})

	optionFlags(cmd, v)
	if cmd.Flags().Lookup("yes") == nil { // scripts pass it to every operation
		cmd.Flags().BoolP("yes", "y", false, "has no effect: this command does not ask")
	}
	for _, o := range v.Told() {
		if o.Server {
			p.completeFlag(cmd, o.Flag(), serverNames)
		}
	}
	planFlag(cmd, &dry, "only say what it would do (or --plan)")
	w.flags(cmd)
	return cmd
}

// order has a person agree to operations, and starts them.
func (p *program) order(ctx context.Context, c *client.Client, v verb.Verb, refs []string, options map[string]any, w waiting) error {
	if err := p.agree(ctx, c, v, refs, options); err != nil {
		return err
	}
	return p.start(ctx, c, refs, w, func(ctx context.Context, ref string) (client.Operation, error) {
		return c.StartOperation(ctx, v.Kind, ref, options)
	})
}

// optionFlags are those of what an operation can be told.
func optionFlags(cmd *cobra.Command, v verb.Verb, without ...string) {
	for _, o := range v.Told() {
		if o.Last || slices.Contains(without, o.Name) {
			continue
		}
		switch o.Kind {
		case reflect.Bool:
			cmd.Flags().BoolP(o.Flag(), o.Short, o.Default == "true", o.Doc)
		default:
			cmd.Flags().StringP(o.Flag(), o.Short, o.Default, o.Doc)
			if !o.Server { // their names are asked for
				complete(cmd, o.Flag(), o.Values...)
			}
		}
	}
}

// planFlag has a command only tell: with --dry-run, or --plan.
func planFlag(cmd *cobra.Command, dry *bool, usage string) {
	cmd.Flags().BoolVar(dry, "dry-run", false, usage)
	cmd.Flags().SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		if name == "plan" {
			name = "dry-run"
		}
		return pflag.NormalizedName(name)
	})
}

// optionsOf are the options that were given, for a request.
func (p *program) optionsOf(cmd *cobra.Command, v verb.Verb) (options map[string]any, err error) {
	options = map[string]any{}
	for _, o := range v.Told() {
		f := cmd.Flags().Lookup(o.Flag())
		switch {
		case f == nil || !f.Changed:
		case o.Kind == reflect.Bool:
			options[o.Name] = f.Value.String() == "true"
		case o.File:
			if options[o.Name], err = p.read(o.Flag(), f.Value.String()); err != nil {
				return nil, err
			}
		default:
			options[o.Name] = f.Value.String()
		}
	}
	return options, nil
}

// agree asks what the operations would ask before they begin, at the terminal, and begins none if one of them is refused.
func (p *program) agree(ctx context.Context, c *client.Client, v verb.Verb, refs []string, options map[string]any) error {
	if !v.Asks() || options["yes"] == true {
		return nil
	}
	if err := p.askPreviewed(ctx, c, v, refs, options); err != nil {
		return err
	}
	options["yes"] = true
	return nil
}

// askPreviewed asks the questions of the previews of operations, unless one of them is refused.
func (p *program) askPreviewed(ctx context.Context, c *client.Client, v verb.Verb, refs []string, options any) error {
	var asked []client.OperationPreview
	var problems []error
	for _, ref := range refs {
		f, err := c.PreviewOperation(ctx, v.Kind, ref, options)
		for _, q := range f.Problems {
			err = fleet.Errorf(fleet.Refused, "%s", q.Text).WithHint("%s", q.Hint)
		}
		problems = append(problems, explain(err))
		if f.Question != "" {
			asked = append(asked, f)
		}
	}
	if err := errors.Join(problems...); err != nil {
		return err
	}

	for _, f := range asked {
		if !p.terminal() {
			return fleet.Errorf(fleet.Refused, "nobody is at a terminal to answer: %s", f.Question).WithHint("add --yes if you want that")
		}
		typed, err := p.prompt(ctx, fold(f.Question, wide)+"\nType its name to continue: ")
		if err != nil {
			return err
		}
		if typed != f.Answer {
			return &usage{text: "nothing was done"}
		}
	}
	return nil
}

func (p *program) previewDescribed(ctx context.Context, c *client.Client, v verb.Verb, refs []string, options any) error {
	l := client.List[client.OperationPreview]{Items: []client.OperationPreview{}}
	for _, ref := range refs {
		f, err := c.PreviewOperation(ctx, v.Kind, ref, options)
		if err != nil {
			return err
		}
		l.Items = append(l.Items, f)
	}
	return p.show(l, func(t *table) {
		for _, f := range l.Items {
			t.field(string(v.On()), f.Name)
			t.block("what it does", fold(strings.Join(f.Does, "\n"), wide-2))
			t.block("what is lost", fold(f.Takes, wide-2))
			t.block("it finds", fold(f.Finds, wide-2))
			t.block("it asks", fold(f.Question, wide-2))
			for _, text := range f.Texts {
				t.block(text.Name+", now", printable(text.Was))
				t.block(text.Name+", then", cmp.Or(printable(text.Is), "nothing is left of it"))
			}
			for _, q := range f.Problems {
				t.block("refused", fold(strings.Trim(q.Text+". "+q.Hint, " ."), wide-2))
			}
		}
	})
}
