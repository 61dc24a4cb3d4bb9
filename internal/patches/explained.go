package patches

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/redact"
)

// Explained is the machine config of a server for people: without secrets, and with who set each line.
type Explained struct {
	Config                          fleet.Config    // zero: none; without its contents
	Schematic                       fleet.Schematic // zero: the plain one
	TalosVersion, KubernetesVersion string
	InstallImage                    string
	Lines                           []ExplainedLine
	Patches                         []ExplainedPatch // in the order they are applied
	Removed                         []string         // what patches took away, with who did
	Warnings                        []error          // what speaks against it
	Variables                       []ShownVariable  // by name
}

// ExplainedLine is a line of a machine config. By is the patch that set it, by its Name; one of our own, as
// "talos-manager: hostname"; or "" for what Talos generates.
type ExplainedLine struct{ Text, By string }

// ExplainedPatch is a patch that a machine config is made of.
type ExplainedPatch struct {
	Name  string // config base, patch "all"
	Layer LayerRef
	Patch string
	Idle  bool // it changed nothing
}

// ShownVariable is what a name in patches stands for. From is the layer that sets it, "" for a built-in one.
type ShownVariable struct{ Name, Value, Means, From string }

// Explain makes the machine config of an assigned server from the records as they are now, and says who set what of it.
func (ls *Layers) Explain(ctx context.Context, s fleet.Server) (out Explained, err error) {
	now, _, err := ls.Renderer.now(ctx)
	if err != nil {
		return out, err
	}
	made, err := now.compose(s)
	if err != nil {
		return out, err
	}

	e, err := ls.Renderer.Cache.Explain(made.Input)
	if err != nil {
		return out, err
	}
	text, by, err := e.Redacted()
	if err != nil {
		return out, err
	}

	for i, line := range linesOf(string(redact.Config(e.YAML, text))) {
		out.Lines = append(out.Lines, ExplainedLine{line, by[i]})
	}
	out.Config, out.Schematic = made.Config, made.Schematic
	out.Config.Contents = fleet.Contents{}
	out.TalosVersion, out.KubernetesVersion, out.InstallImage = made.Input.TalosVersion, made.Input.KubernetesVersion, made.Input.InstallImage
	layers := now.layersOf(&made, s)
	for _, l := range layers {
		out.Patches = append(out.Patches, explainedPatches(l, s, e.NoOpPatches)...)
	}

	r := now.redactorFor(&made, s)
	for _, o := range e.Removed {
		out.Removed = append(out.Removed, r.String(o.SetBy+": "+o.Kind+" "+o.Path))
	}
	out.Warnings = now.allWarnings(ctx, ls.Renderer, &s, e, r)
	out.Variables = now.shownVariables(made.Input.Variables, layers, r)
	return out, nil
}

// allWarnings lists what speaks against the config of a server, and what Talos calls deprecated in it.
func (n *snapshot) allWarnings(ctx context.Context, r *Renderer, s *fleet.Server, e machineconfig.Explanation, hidden *diff.Redactor) (all []error) {
	o := n.judge(ctx, r, s)
	for _, err := range o.objections() {
		all = append(all, hidden.Error(err))
	}
	for _, text := range e.Warnings {
		all = append(all, errors.New(hidden.String(text)))
	}
	return all
}

func explainedPatches(l named, s fleet.Server, idle []string) (all []ExplainedPatch) {
	for _, p := range l.contents.Patches {
		if p.AppliesTo(&s) {
			name := patchName(l.ref, p.Name)
			all = append(all, ExplainedPatch{Name: name, Layer: l.ref, Patch: p.Name, Idle: slices.Contains(idle, name)})
		}
	}
	return all
}

// shownVariables lists what the patches of a server may use.
func (n *snapshot) shownVariables(values machineconfig.Variables, layers []named, hidden *diff.Redactor) (all []ShownVariable) {
	means := map[string]string{}
	for _, v := range machineconfig.BuiltInVariables() {
		means[v.Name] = v.Description
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		v := ShownVariable{Name: name, Value: hidden.String(values[name]), Means: means[name]}
		for _, l := range layers { // the last one wins
			if _, sets := l.contents.Variables[name]; sets {
				v.From = l.ref.String()
			}
		}
		if n.secrets.Has(name) {
			v.Value = diff.Secret
		}
		all = append(all, v)
	}
	return all
}
