package patches

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/linediff"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/redact"
)

// Explanation is a server's machine config for display: without secrets, and with the origin of each line.
type Explanation struct {
	Config                          fleet.Config    // without its contents; zero if none
	Schematic                       fleet.Schematic // zero for the default schematic
	TalosVersion, KubernetesVersion string
	InstallImage                    string
	Lines                           []ExplainedLine
	Patches                         []ExplainedPatch // in order of application
	Removed                         []string         // values that patches removed, each with the patch's name
	Warnings                        []error
	Variables                       []ExplainedVariable // by name
}

// ExplainedLine is a line of a machine config. By is the Name of the patch that set it, a built-in patch such as "talos-manager:
// hostname", or "" if Talos generated it.
type ExplainedLine struct{ Text, By string }

// ExplainedPatch is a patch that applies to a machine config.
type ExplainedPatch struct {
	Name  string // such as: config base, patch "all"
	Layer LayerRef
	Patch string
	NoOp  bool // the patch changed nothing
}

// ExplainedVariable is a variable with its redacted value. From is the layer that sets it, or "" if it is built in.
type ExplainedVariable struct{ Name, Value, Description, From string }

// Explain renders an assigned server's machine config from the current records, with the origin of each line.
func (ls *Layers) Explain(ctx context.Context, s fleet.Server) (out Explanation, err error) {
	snap, _, err := ls.Renderer.currentSnapshot(ctx)
	if err != nil {
		return out, err
	}
	cfg, err := snap.collectInput(s)
	if err != nil {
		return out, err
	}

	e, err := ls.Renderer.Cache.Explain(cfg.Input)
	if err != nil {
		return out, err
	}
	text, origins, err := e.Redacted()
	if err != nil {
		return out, err
	}

	for i, line := range linediff.Split(string(redact.Config(e.YAML, text, cfg.Input.Variables))) {
		out.Lines = append(out.Lines, ExplainedLine{line, origins[i]})
	}
	out.Config, out.Schematic = cfg.Config, cfg.Schematic
	out.Config.Contents = fleet.Contents{}
	out.TalosVersion, out.KubernetesVersion, out.InstallImage = cfg.Input.TalosVersion, cfg.Input.KubernetesVersion, cfg.Input.InstallImage
	layers := snap.layersOf(&cfg, s)
	for _, l := range layers {
		out.Patches = append(out.Patches, explainedPatches(l, s, e.NoOpPatches)...)
	}

	r := snap.redactorFor(&cfg, s)
	for _, o := range e.Removed {
		out.Removed = append(out.Removed, r.String(o.SetBy+": "+o.Kind+" "+o.Path))
	}
	out.Warnings = snap.allWarnings(ctx, ls.Renderer, &s, e, r)
	out.Variables = snap.explainVariables(cfg.Input.Variables, layers, r)
	return out, nil
}

// allWarnings returns the problems of a server's config, plus Talos' deprecation warnings.
func (snap *snapshot) allWarnings(ctx context.Context, r *Renderer, s *fleet.Server, e machineconfig.Explanation, redactor *diff.Redactor) (all []error) {
	o := snap.renderAndCheck(ctx, r, s)
	for _, err := range o.allWarnings() {
		all = append(all, redactor.Error(err))
	}
	for _, text := range e.Warnings {
		all = append(all, errors.New(redactor.String(text)))
	}
	return all
}

func explainedPatches(l layerContents, s fleet.Server, noOps []string) (all []ExplainedPatch) {
	for _, p := range l.contents.Patches {
		if p.AppliesTo(&s) {
			name := patchTitle(l.ref, p.Name)
			all = append(all, ExplainedPatch{Name: name, Layer: l.ref, Patch: p.Name, NoOp: slices.Contains(noOps, name)})
		}
	}
	return all
}

// explainVariables lists the variables available to a server's patches.
func (snap *snapshot) explainVariables(values machineconfig.Variables, layers []layerContents, redactor *diff.Redactor) (all []ExplainedVariable) {
	descriptions := map[string]string{}
	for _, v := range machineconfig.BuiltInVariables() {
		descriptions[v.Name] = v.Description
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		v := ExplainedVariable{Name: name, Value: redactor.String(values[name]), Description: descriptions[name]}
		for _, l := range layers { // the last one wins
			if _, sets := l.contents.Variables[name]; sets {
				v.From = l.ref.String()
			}
		}
		if snap.secretVariables.Has(name) {
			v.Value = diff.Secret
		}
		all = append(all, v)
	}
	return all
}
