package cli

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// verbCommands returns the commands under noun that are generated from package verb.
func (p *program) verbCommands(noun string) (all []*cobra.Command) {
	for _, v := range verb.All() {
		if command := v.Command(); !v.HandWritten && command[:strings.LastIndex(command, " ")] == noun {
			all = append(all, p.newVerbCommand(v))
		}
	}
	return all
}

func (p *program) newVerbCommand(v verb.Verb) *cobra.Command {
	var w waitFlags
	var dryRun bool
	var fromBackup backupInput
	target, names, example := "SERVER...", serverNames, "worker-1"
	if v.Target() == verb.Cluster {
		target, names, example = "CLUSTER...", clusterNames, "prod"
	} else if strings.Contains(v.Command(), "etcd") { // workers have none
		example = "control-plane-1"
	}

	arguments, positional := []string{target}, v.PositionalOption()
	optional := len(positional.Values) == 0
	switch {
	case positional.Name == "":
	case optional: // only one target, because a second name would be ambiguous with the optional argument
		arguments = []string{strings.TrimSuffix(target, "..."), "[" + strings.ToUpper(positional.Name) + "]"}
	default:
		arguments = append(arguments, strings.Join(positional.Values, "|"))
		example += " " + positional.Values[0]
	}

	for _, o := range v.OptionList() {
		if o.FreeServer {
			example += " --" + o.Flag() + " worker-9"
		}
	}

	about := v.Short + ".\n\n" + strings.Join(v.Does, " ") + "\n\nImpact: " + v.Loses
	if v.NeedsConfirmation() {
		about += "\n\nType the name to confirm, or pass --yes."
	}
	path := fleet.CommandLine(v.Command(), "")
	example = "  talos-manager " + path + " " + example
	cmd := &cobra.Command{
		Use: lastWord(path) + " " + strings.Join(arguments, " "), Short: v.Short, Long: about,
		Hidden: v.HiddenCommand,
		Args:   expectArgs(arguments...), ValidArgsFunction: p.completeArgs(names, true),
		Example: example + " --wait\n" + example + " --dry-run",
	}
	if v.Alias != "" {
		cmd.Aliases = []string{v.Alias}
	}
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, refs []string) error {
		options, err := p.optionsFromFlags(cmd, v)
		if err != nil {
			return err
		}
		if positional.Name != "" && (!optional || len(refs) > 1) {
			options[positional.Name], refs = refs[len(refs)-1], refs[:len(refs)-1]
		}
		if err := p.uploadFileOptions(ctx, c, v, refs, options); err != nil {
			return err
		}
		if fromBackup != (backupInput{}) {
			if options["snapshot"], err = p.uploadBackup(ctx, c, refs, fromBackup); err != nil {
				return err
			}
		}
		if dryRun {
			return p.showOperationPreviews(ctx, c, v, refs, options)
		}
		return p.confirmAndStart(ctx, c, v, refs, options, w)
	})

	p.addOptionFlags(cmd, v)
	if cmd.Flags().Lookup("yes") == nil { // scripts pass it to every operation
		cmd.Flags().BoolP("yes", "y", false, "no effect: this command needs no confirmation")
	}
	for _, o := range v.OptionList() {
		switch use := serverUseOf(o); {
		case o.Source == verb.Snapshots:
			fromBackup.addFlags(cmd)
		case use == "":
		case o.Source == verb.EtcdMembers:
			cmd.ValidArgsFunction = p.completeAfter(clusterNames, etcdMemberNames)
		default:
			p.markServerFlag(cmd, o.Flag(), use)
		}
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show what it would do")
	w.addFlags(cmd)
	return cmd
}

func (p *program) confirmAndStart(ctx context.Context, c *client.Client, v verb.Verb, refs []string, options map[string]any, w waitFlags) (err error) {
	if v.Target() == verb.Server {
		if refs, err = pinServers(ctx, c, refs); err != nil {
			return err
		}
	}
	previews, err := p.confirmOperations(ctx, c, v, refs, options)
	if err != nil {
		return err
	}
	w.since = time.Now()
	return p.startOperations(ctx, c, refs, w, func(ctx context.Context, ref string) (client.Operation, error) {
		if v.ConfirmsPreview() && len(previews) > 0 {
			return c.StartPreviewed(ctx, previews[slices.Index(refs, ref)].OperationPreview, ref, options)
		}
		start := func() (client.Operation, error) { return c.StartOperation(ctx, v.Kind, ref, options) }
		if w.wait && v.ReadOnly {
			return p.retryWhileBusy(ctx, w, start)
		}
		return start()
	})
}

// retryWhileBusy repeats start while another operation is in its way, until the timeout if there is one. A scheduled backup
// may start at any moment. It must not fail a script's backup, and cannot replace it, because its snapshot is older.
func (p *program) retryWhileBusy(ctx context.Context, w waitFlags, start func() (client.Operation, error)) (client.Operation, error) {
	op, err := start()
	if !clierr.HasKind(err, client.Conflict) {
		return op, err
	}

	p.Notef("%v: waiting for it to finish", err)
	canceled := wait.Until(ctx, "the other operation to finish", time.Second, func(context.Context) (bool, error) {
		op, err = start()
		return !clierr.HasKind(err, client.Conflict) || w.timeout > 0 && time.Since(w.since) > w.timeout, nil
	})
	return op, cmp.Or(canceled, err)
}

// addOptionFlags adds a flag for each option of an operation, except the named ones.
func (p *program) addOptionFlags(cmd *cobra.Command, v verb.Verb, without ...string) {
	for _, o := range v.OptionList() {
		if o.Positional || slices.Contains(without, o.Name) {
			continue
		}
		switch o.Kind {
		case reflect.Bool:
			cmd.Flags().BoolP(o.Flag(), o.Short, o.Default == "true", o.Doc)
		default:
			cmd.Flags().StringP(o.Flag(), o.Short, o.Default, o.Doc)
			if serverUseOf(o) == "" { // server names are completed from the manager
				must(cmd.RegisterFlagCompletionFunc(o.Flag(), p.completeOption(v, o)))
			}
		}
	}
}

func (p *program) completeOption(v verb.Verb, o verb.Option) cobra.CompletionFunc {
	switch {
	case o.Source == verb.TalosVersions && v.Target() == verb.Cluster:
		return p.completeTalosVersions(verb.Newest, verb.Current)
	case o.Source == verb.TalosVersions:
		return p.completeTalosVersions(verb.Current)
	case o.Source == verb.KubernetesVersions:
		return completeKubernetesVersions()
	case o.Source == verb.LaterKubernetesVersions:
		return completeKubernetesVersions(verb.Newest)
	}
	return cobra.FixedCompletions(o.Values, cobra.ShellCompDirectiveNoFileComp)
}

// optionsFromFlags returns the operation's options that were given as flags.
func (p *program) optionsFromFlags(cmd *cobra.Command, v verb.Verb) (options map[string]any, err error) {
	options = map[string]any{}
	for _, o := range v.OptionList() {
		f := cmd.Flags().Lookup(o.Flag())
		switch {
		case f == nil || !f.Changed:
		case o.Kind == reflect.Bool:
			options[o.Name] = f.Value.String() == "true"
		case o.FromFile:
			if options[o.Name], err = p.readFlagText(o.Flag(), f.Value.String()); err != nil {
				return nil, err
			}
		default:
			options[o.Name] = f.Value.String()
		}
	}
	return options, nil
}

// confirmOperations asks the operations' questions up front, unless --yes was given, and then sets the option yes. It fails if
// any operation would be rejected.
func (p *program) confirmOperations(ctx context.Context, c *client.Client, v verb.Verb, refs []string, options map[string]any) ([]targetPreview, error) {
	if !v.NeedsConfirmation() || options["yes"] == true {
		return nil, nil
	}
	previews, err := p.confirmPreviews(ctx, c, v, refs, options)
	options["yes"] = err == nil
	return previews, err
}

// confirmPreviews previews the operations and has the user confirm each question. It asks nothing if any operation would be rejected.
func (p *program) confirmPreviews(ctx context.Context, c *client.Client, v verb.Verb, refs []string, options any) ([]targetPreview, error) {
	previews := make([]targetPreview, len(refs))
	var problems []error
	for i, ref := range refs {
		preview, err := c.PreviewOperation(ctx, v.Kind, ref, options)
		previews[i], problems = targetPreview{ref, preview}, append(problems, clierr.OfPreview(preview, err))
	}
	if err := errors.Join(problems...); err != nil {
		return nil, err
	}
	return previews, p.confirmEach(ctx, c, v.Target(), previews)
}

// targetPreview is the preview of an operation on the server or cluster ref.
type targetPreview struct {
	ref string
	client.OperationPreview
}

// confirmEach has the user confirm the question of each preview by the name of its target.
func (p *program) confirmEach(ctx context.Context, c *client.Client, target verb.Target, previews []targetPreview) error {
	for _, preview := range previews {
		if preview.Question == "" {
			continue
		}
		if !p.IsInteractive() {
			return fleet.Errorf(fleet.Refused, "confirmation required, but there is no terminal: %s", preview.Question).WithHint("add --yes to confirm")
		}
		typed, err := p.Prompt(ctx, describePreview(preview.OperationPreview)+"\nType its name to continue: ")
		if err != nil {
			return err
		}
		if target == verb.Server {
			err = checkTypedServer(ctx, c, typed, preview.Answer, preview.ref)
		} else {
			err = term.CheckTypedName(typed, preview.Answer)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// describePreview returns the plan of an operation, or else its question.
func describePreview(preview client.OperationPreview) string {
	if preview.Plan == nil {
		return term.WrapText(strings.TrimSpace(preview.Question+" "+preview.Approval), term.MaxTextWidth)
	}
	var text strings.Builder
	term.WritePlan(&text, *preview.Plan)
	return strings.TrimSpace(text.String())
}

// showOperationPreviews prints what the operations would do, and fails as their order would.
func (p *program) showOperationPreviews(ctx context.Context, c *client.Client, v verb.Verb, refs []string, options any) error {
	l := client.List[client.OperationPreview]{Items: []client.OperationPreview{}}
	var refusals []error
	for _, ref := range refs {
		preview, err := c.PreviewOperation(ctx, v.Kind, ref, options)
		if err != nil {
			return err
		}
		l.Items = append(l.Items, preview)
		if err := clierr.OfPreview(preview, nil); err != nil {
			refusals = append(refusals, fleet.Errorf(fleet.KindOf(err), "%s %s would be refused", v.Kind, preview.Name))
		}
	}
	err := p.show(l, func(t *term.Table) {
		for _, preview := range l.Items {
			t.Field(string(v.Target()), preview.Name)
			t.Block("actions", term.WrapText(strings.Join(preview.Does, "\n"), term.MaxTextWidth-2))
			t.Block("impact", term.WrapText(preview.Takes, term.MaxTextWidth-2))
			t.Block("findings", term.WrapText(preview.Finds, term.MaxTextWidth-2))
			if preview.Plan != nil {
				t.Block("plan", describePreview(preview))
			} else {
				t.Block("prompt", term.WrapText(preview.Question, term.MaxTextWidth-2))
				t.Block("approval", term.WrapText(preview.Approval, term.MaxTextWidth-2))
			}
			for _, text := range preview.Texts {
				t.Block(text.Name+", before", term.StripControlChars(text.Was))
				t.Block(text.Name+", after", cmp.Or(term.StripControlChars(text.Is), "(removed)"))
			}
			for _, q := range preview.Problems {
				t.Block("refused", term.WrapText(strings.Trim(q.Text+". "+q.Hint, " ."), term.MaxTextWidth-2))
			}
		}
	})
	return cmp.Or(err, errors.Join(refusals...))
}
