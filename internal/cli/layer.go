package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

const layersHelp = `Patches belong to layers, which apply in this order: cluster, role, config, server. Within a layer, patches
apply from top to bottom. Layers are named cluster/NAME, role/CLUSTER/controlplane, role/CLUSTER/worker, config/NAME and
server/NAME. Each save creates a revision.`

func (p *program) layerCommand() *cobra.Command {
	return p.newGroupCommand("layer", "Manage patch layers: history, drafts, blame", layersHelp,
		p.layerShow(), p.layerRevisions(), p.layerDiff(), p.layerBlame(), p.layerRevert(), p.layerPublish(),
		p.layerDiscard(), layerDrafts.build(p))
}

// newLayerCommand returns a command whose first argument is a layer.
func (p *program) newLayerCommand(use, short, example string, f func(ctx context.Context, c *client.Client, l client.LayerRef, args []string) error) *cobra.Command {
	names := strings.Fields(use)[1:]
	return &cobra.Command{
		Use: use, Short: short, Example: "  talos-manager " + example, Args: expectArgs(names...), ValidArgsFunction: p.completeLayer,
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			l, err := client.ParseLayer(args[0])
			if err != nil {
				return err
			}
			return f(ctx, c, l, args[1:])
		}),
	}
}

func (p *program) completeLayer(cmd *cobra.Command, args []string, word string) ([]string, cobra.ShellCompDirective) {
	if argNames := strings.Fields(cmd.Use)[1:]; len(args) > 0 {
		l, err := client.ParseLayer(args[0])
		if err != nil || len(args) >= len(argNames) {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return p.completeArgs(layerPartNames(l, strings.Trim(argNames[len(args)], "[].")), true)(cmd, args, word)
	}
	var out []string
	for scope, lister := range map[string]nameLister{client.ScopeConfig: configNames, client.ScopeCluster: clusterNames, client.ScopeServer: serverNames} {
		found, _ := p.completeArgs(lister, false)(cmd, nil, "")
		for _, name := range found {
			out = append(out, scope+"/"+name)
			if scope == client.ScopeCluster {
				out = append(out, client.ScopeRole+"/"+name+"/"+client.ControlPlane, client.ScopeRole+"/"+name+"/"+client.Worker)
			}
		}
	}
	slices.Sort(out)
	return slices.DeleteFunc(out, func(s string) bool { return !strings.HasPrefix(s, word) }), cobra.ShellCompDirectiveNoFileComp
}

// addSaveFlags adds the flags that control how a layer is saved.
func addSaveFlags(cmd *cobra.Command) *client.LayerSave {
	saveOpts := &client.LayerSave{}
	cmd.Flags().StringVar(&saveOpts.Why, "reason", "", "reason to record in the history")
	addNextInstallFlag(cmd, &saveOpts.NextInstall)
	cmd.Flags().StringVar(&saveOpts.Base, "base", "", "base revision; the change is refused if the layer has changed since")
	return saveOpts
}

// addDraftFlags adds the save flags plus --draft and --dry-run.
func addDraftFlags(cmd *cobra.Command) (saveOpts *client.LayerSave, dryRun *bool) {
	saveOpts = addSaveFlags(cmd)
	cmd.Flags().BoolVar(&saveOpts.Draft, "draft", false, "save as a draft, which may be invalid and has no effect until published")
	return saveOpts, cmd.Flags().Bool("dry-run", false, "only show what would change")
}

// addNextInstallFlag is for commands that may change the machine configs of running nodes.
func addNextInstallFlag(cmd *cobra.Command, on *bool) {
	cmd.Flags().BoolVar(on, "next-install", false, "if the change would break a running node, save it for the node's next install")
}

func addModerniseFlag(cmd *cobra.Command, on *bool) {
	cmd.Flags().BoolVar(on, "migrate", false, "migrate outdated patches to the Talos version in use")
}

// showLayer prints a layer, or its draft if it has one. If err is not nil, it returns err instead.
func (p *program) showLayer(v client.Layer, err error) error {
	if err != nil {
		return err
	}
	p.printConfigWarnings(v.Warnings)
	p.printOutdatedNodes(v)
	return p.show(v, func(t *term.Table) {
		contents := v.ConfigContents
		if v.Draft != nil {
			contents = v.Draft.ConfigContents
			p.Notef("the draft, revision %.12s, has no effect yet; published: %.12s", v.Draft.Revision, firstShortRevision(v.Revision, "nothing"))
		}
		writePatches(t, contents.Patches)
		for _, name := range slices.Sorted(maps.Keys(contents.Variables)) {
			t.Row("", "${"+name+"} = "+contents.Variables[name])
		}
	})
}

// printOutdatedNodes reports the nodes that do not run the saved settings yet, and the commands that bring them there.
func (p *program) printOutdatedNodes(l client.Layer) {
	const maxNames = 20
	p.printPendingUpgrades(l.Upgrades)
	names := lists.Map(l.NotOn, client.Ref.Arg)
	switch {
	case len(names) == 1:
		p.Notef("not yet applied to 1 node: talos-manager server apply %s", names[0])
	case len(names) > maxNames:
		p.Notef("not yet applied to %d nodes. For the first %d: talos-manager server apply %s", len(names), maxNames, strings.Join(names[:maxNames], " "))
	case len(names) > 0:
		p.Notef("not yet applied to %d nodes: talos-manager server apply %s", len(names), strings.Join(names, " "))
	}
}

func (p *program) printPendingUpgrades(upgrades []client.PendingUpgrade) {
	for _, u := range upgrades {
		p.Notef("%s", formatPendingUpgrade(u))
	}
}

func formatPendingUpgrade(u client.PendingUpgrade) string {
	return term.StripControlChars(u.Text) + ". An upgrade to the same version changes that:\n  " + u.Command
}

// printOutdatedNodesOfLayer fetches a layer and prints its warnings and outdated nodes, for saves that return no layer.
func (p *program) printOutdatedNodesOfLayer(ctx context.Context, c *client.Client, l client.LayerRef) {
	if v, err := c.Layer(ctx, l); err == nil { // the save has succeeded either way
		p.printConfigWarnings(v.Warnings)
		p.printOutdatedNodes(v)
	}
}

func firstShortRevision(revisions ...string) string {
	for _, v := range revisions {
		if v != "" {
			return v[:min(len(v), 12)]
		}
	}
	return ""
}

func (p *program) layerShow() *cobra.Command {
	var revision string
	var secrets bool
	cmd := p.newLayerCommand("show LAYER", "Show a layer's patches and variables", "layer show cluster/prod",
		func(ctx context.Context, c *client.Client, l client.LayerRef, _ []string) error {
			if revision == "" {
				v, err := fetchLayer(ctx, c, l, secrets)
				p.noteHiddenSecrets(v.Hidden || v.Draft != nil && v.Draft.Hidden)
				return p.showLayer(v, err)
			}
			v, err := c.LayerAt(ctx, l, revision, secrets)
			if err != nil {
				return err
			}
			p.noteHiddenSecrets(v.Hidden)
			return p.show(v, func(t *term.Table) {
				t.Field("revision", v.Revision)
				for _, name := range slices.Sorted(maps.Keys(v.Variables)) {
					t.Field("variable "+name, v.Variables[name])
				}
				for _, patch := range v.Patches {
					t.Block("patch "+patch.Name, patch.Text)
				}
			})
		})
	cmd.Flags().StringVar(&revision, "revision", "", "revision to show: a hash or hash prefix, current or draft")
	addSecretsFlag(cmd, &secrets)

	return cmd
}

func addSecretsFlag(cmd *cobra.Command, on *bool) {
	cmd.Flags().BoolVar(on, "show-secrets", false, "reveal secrets; this is recorded as an event")
}

func fetchLayer(ctx context.Context, c *client.Client, l client.LayerRef, secrets bool) (client.Layer, error) {
	if secrets {
		return c.LayerWithSecrets(ctx, l)
	}
	return c.Layer(ctx, l)
}

func (p *program) noteHiddenSecrets(hidden bool) {
	if hidden {
		p.Notef("secrets are redacted as [secret]; --show-secrets reveals them")
	}
}

func (p *program) layerRevisions() *cobra.Command {
	return p.newLayerCommand("revisions LAYER", "List a layer's revision history", "layer revisions cluster/prod",
		func(ctx context.Context, c *client.Client, l client.LayerRef, _ []string) error {
			v, err := c.LayerRevisions(ctx, l)
			if err != nil {
				return err
			}
			return p.show(v, func(t *term.Table) {
				t.Row("REVISION", "WHAT", "BY", "AGE", "WHY")
				for _, r := range v.Items {
					t.Row(fmt.Sprintf("%.12s", r.Revision), r.Verb, r.Actor, t.Age(r.At), r.Why)
				}
			})
		})
}

func (p *program) layerDiff() *cobra.Command {
	return p.newLayerCommand("diff LAYER FROM [TO]", "Compare two revisions", "layer diff cluster/prod 3f2a1b draft",
		func(ctx context.Context, c *client.Client, l client.LayerRef, args []string) error {
			to := "current"
			if len(args) > 1 {
				to = args[1]
			}
			d, err := c.DiffLayer(ctx, l, args[0], to)
			if err != nil {
				return err
			}
			if p.Output != "table" {
				return p.show(d, nil)
			}
			if len(d.Patches)+len(d.Fields) == 0 {
				p.Notef("no differences")
			}
			for _, q := range d.Patches {
				fmt.Fprintf(p.Out, "patch %s %s%s\n", q.Name, q.Op, formatTransition(q.From, q.To))
				for _, line := range q.Lines {
					fmt.Fprintf(p.Out, "%s %s\n", map[string]string{"added": "+", "removed": "-", "": " "}[line.Op], term.StripControlChars(line.Text))
				}
			}
			for _, f := range d.Fields {
				fmt.Fprintf(p.Out, "%s: %q -> %q\n", f.Name, f.Old, f.New)
			}
			return nil
		})
}

func formatTransition(from, to string) string {
	if from == to {
		return ""
	}
	return fmt.Sprintf(" (%s -> %s)", orNothing(from), orNothing(to))
}

func (p *program) layerBlame() *cobra.Command {
	return p.newLayerCommand("blame LAYER [PATCH]", "Show who wrote each line of the patches", "layer blame cluster/prod sysctls",
		func(ctx context.Context, c *client.Client, l client.LayerRef, args []string) error {
			v, err := c.BlameLayer(ctx, l)
			if err != nil {
				return err
			}
			return p.show(v, func(t *term.Table) {
				for _, b := range v.Items {
					if len(args) > 0 && b.Patch != args[0] {
						continue
					}
					t.Row("REVISION", "BY", "AGE", "PATCH "+b.Patch)
					for _, line := range b.Lines {
						t.Row(fmt.Sprintf("%.12s", line.Revision), line.Actor, t.Age(line.At), line.Text)
					}
				}
			})
		})
}

// newLayerSaveCommand returns a command that saves a layer as a whole.
func (p *program) newLayerSaveCommand(use, short, example string, save layerSaveFunc) *cobra.Command {
	var saveOpts *client.LayerSave
	cmd := p.newLayerCommand(use, short, example, func(ctx context.Context, c *client.Client, l client.LayerRef, args []string) error {
		v, err := save(ctx, c, l, args, *saveOpts)
		return p.showLayer(v, err)
	})
	saveOpts = addSaveFlags(cmd)
	return cmd
}

func (p *program) layerRevert() *cobra.Command {
	return p.newLayerSaveCommand("revert LAYER REVISION", "Republish an earlier revision", "layer revert cluster/prod 3f2a1b --reason 'nodes were slow'",
		func(ctx context.Context, c *client.Client, l client.LayerRef, args []string, opts client.LayerSave) (client.Layer, error) {
			return c.RevertLayer(ctx, l, client.LayerRevert{LayerSave: opts, Revision: args[0]})
		})
}

func (p *program) layerPublish() *cobra.Command {
	return p.newLayerSaveCommand("publish LAYER", "Publish a draft", "layer publish cluster/prod",
		func(ctx context.Context, c *client.Client, l client.LayerRef, _ []string, opts client.LayerSave) (client.Layer, error) {
			return c.PublishLayer(ctx, l, opts)
		})
}

func (p *program) layerDiscard() *cobra.Command {
	return p.newLayerSaveCommand("discard LAYER", "Discard a draft; it stays in the history", "layer discard cluster/prod",
		func(ctx context.Context, c *client.Client, l client.LayerRef, _ []string, opts client.LayerSave) (client.Layer, error) {
			return c.DiscardLayer(ctx, l, opts)
		})
}

var layerDrafts = listCommand[client.Draft]{
	Use:     "drafts",
	Short:   "List the drafts of all layers",
	Example: "  talos-manager layer drafts",
	List:    (*client.Client).Drafts,
	Noun:    "drafts",
	Hint:    "talos-manager patch add LAYER NAME @FILE --draft",
	Write: func(t *term.Table, all []client.Draft) {
		t.Row("LAYER", "REVISION", "OUT OF DATE")
		for _, d := range all {
			t.Row(d.LayerRef.String(), fmt.Sprintf("%.12s", d.Revision), yesOrEmpty(d.Stale))
		}
	},
}
