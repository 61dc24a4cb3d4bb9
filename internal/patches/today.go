package patches

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
)

// Patches of older guides are refused where Talos wants another form of them. A save can rewrite them on the way
// (Save.Modernise); the refusal says so if that works (fleet.Error.Way).

// Ways on after a refusal: fields of the request with which it is not refused.
const (
	WayModernise   = "modernise"
	WayNextInstall = "nextInstall"
)

// InTodaysForm makes a change of a layer that rewrites the patches it brings for the Talos version they are used with.
func (ls *Layers) InTodaysForm(ctx context.Context, ref LayerRef, edit Edit) Edit {
	return func(c *fleet.Contents) error {
		base := c.Clone()
		if err := edit(c); err != nil {
			return err
		}
		now, of, err := ls.locate(ctx, ref)
		if err != nil {
			return err
		}
		return ls.rewriteNew(ctx, now, &of, base, c)
	}
}

// rewriteNew rewrites the patches that base does not have. What leaves them for the schematic stays in a comment.
func (ls *Layers) rewriteNew(ctx context.Context, now *snapshot, of *target, base fleet.Contents, c *fleet.Contents) error {
	_, err := ls.rewriteSome(ctx, now, of, base, c)
	return err
}

func (ls *Layers) rewriteSome(ctx context.Context, now *snapshot, of *target, base fleet.Contents, c *fleet.Contents) (some bool, err error) {
	version, err := ls.versionOf(ctx, now, *of, "")
	if err != nil {
		return false, err
	}
	servers, err := ls.usersOf(ctx, now, *of)
	if err != nil {
		return false, err
	}

	readPatches(c, base)
	for i := 0; i < len(c.Patches); i++ {
		p := c.Patches[i]
		if at := base.PatchIndex(p.Name); at >= 0 && base.Patches[at].Text == p.Text {
			continue
		}
		made, err := rewrite(now, of, p, servers, version, false)
		if err != nil || !made.Changed {
			continue // the next check refuses what is no patch
		}
		if err := mayReplace(of.what, p.Name, version, made, false); err != nil {
			return false, err
		}
		some = true
		if noteParts(made); blank(made.Text) && made.ControlPlane == "" && strings.Contains(made.Text, modernise.SchematicCommentPrefix) {
			c.Patches[i].Text = made.Text // all of it belongs into the schematic
			continue
		}
		i += len(replaced(c, i, of.scope, made)) - 1
	}

	return some, nil
}

func noteParts(made *modernise.Result) {
	var lines strings.Builder
	for _, a := range made.Schematic.KernelArguments {
		lines.WriteString(modernise.SchematicCommentPrefix + "kernel argument " + a + "\n")
	}
	for _, e := range made.Schematic.Extensions {
		lines.WriteString(modernise.SchematicCommentPrefix + "extension " + e + "\n")
	}
	if blank(made.Text) && made.ControlPlane != "" {
		made.ControlPlane = lines.String() + made.ControlPlane
		return
	}
	made.Text = lines.String() + made.Text
}

// wayOn says with which field of the request a refused save would work; the refusal itself if there is none.
func (ls *Layers) wayOn(ctx context.Context, refusal error, how Save, try func(how Save) error) error {
	if refusal == nil || fleet.KindOf(refusal) != fleet.Invalid || how.Draft || ctx.Err() != nil {
		return refusal
	}
	if next := how; !how.NextInstall && forWhatRuns(refusal) {
		if next.NextInstall = true; try(next) == nil {
			return WayForNodes(refusal)
		}
	}
	if how.Modernise {
		return refusal
	}
	if how.Modernise = true; try(how) != nil {
		return refusal
	}
	return fleet.Errorf(fleet.Invalid, "%w", refusal).
		WithHint("the Talos that it is used with wants another form of it, which means the same").WithSuggestedField(WayModernise)
}

// WayForNodes says of a refusal for nodes that run that the change can be saved for their next install.
func WayForNodes(refusal error) error {
	if refusal == nil || !forWhatRuns(refusal) {
		return refusal
	}
	return fleet.Errorf(fleet.KindOf(refusal), "%w", refusal).WithHint("%s", fleet.AdviceOf(refusal)).WithSuggestedField(WayNextInstall)
}

// forWhatRuns says whether a save was refused for nodes that run.
func forWhatRuns(refusal error) bool {
	b, _ := errors.AsType[*Breaks](refusal)
	return errors.Is(refusal, errNodeRuns) || b != nil && slices.ContainsFunc(b.Groups, func(g BrokenGroup) bool { return g.runs })
}

var errNothingOld = errors.New("no patch has a newer form")

// tryLayer says whether contents of a layer would be saved so.
func (ls *Layers) tryLayer(ctx context.Context, ref LayerRef, c fleet.Contents) func(how Save) error {
	return func(how Save) error {
		now, of, err := ls.locate(ctx, ref)
		if err != nil {
			return err
		}
		c := c.Clone()
		if how.Modernise {
			some, err := ls.rewriteSome(ctx, now, &of, now.Layer(of.scope, of.owner).Contents, &c)
			if err != nil || !some {
				return cmp.Or(err, errNothingOld)
			}
		}
		return ls.wouldSave(ctx, ref, c, how)
	}
}
