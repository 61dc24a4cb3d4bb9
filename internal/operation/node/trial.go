package node

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A node tries a machine config for a minute: see Apply. If nobody has it kept, it takes the config back by itself. A patch that is tried
// may be saved nowhere yet: then it is, before the node keeps it.

const triedKey = "tried"

// tried is a patch that is tried before it is saved.
type tried struct {
	Layer fleet.LayerRef `json:"layer"`
	Name  string         `json:"name"`
	Text  string         `json:"text"`
}

// patchOf is the patch that somebody wants to try; none if it is only what is saved.
func patchOf(in operation.Request) (t tried, err error) {
	options, _ := in.Options.(verb.ApplyOptions)
	if options.Patch == "" {
		return t, nil
	}
	if options.Mode != verb.ApplyTry {
		return t, fleet.Errorf(fleet.Invalid, "a patch that is not saved can only be tried").
			WithHint("try it: --mode=try; or save it first: %s", fleet.Command("patch add", "server/"+in.Server.Name, "NAME", "@FILE"))
	}
	t = tried{Layer: fleet.LayerRef{Scope: fleet.ScopeServer, Owner: in.Server.ID}, Name: options.As, Text: options.Patch}
	if options.Layer != "" {
		t.Layer, err = fleet.ParseLayerRef(options.Layer)
	}
	return t, err
}

// withPatch is the change of settings that a trial is of; none if it is of what is saved.
func (o *Operations) withPatch(ctx context.Context, in operation.Request) ([]patches.LayerChange, error) {
	t, err := patchOf(in)
	if err != nil || t.Text == "" {
		return nil, err
	}
	contents, err := o.layers.Edited(ctx, t.Layer, false, patches.Putting(t.Name, t.Text))
	return []patches.LayerChange{{LayerRef: t.Layer, Contents: contents}}, err
}

// maySavePatch refuses to try a patch that could not be kept.
func (o *Operations) maySavePatch(ctx context.Context, in operation.Request) error {
	change, err := o.withPatch(ctx, in)
	if err != nil || len(change) == 0 {
		return err
	}
	return o.layers.CheckSave(ctx, change[0].LayerRef, change[0].Contents, patches.Save{})
}

// begin notes a trial before the node begins with it: nobody may ask the node about another config from then on.
func (o *Operations) begin(ctx context.Context, run *workflow.Run, in operation.Request, l outlook) error {
	t, err := patchOf(in)
	if err != nil {
		return err
	}
	trial := operation.Trial{Until: o.Now().Add(o.Paced(talos.TrialTime)), OperationID: run.ID(), ChangesNetwork: !l.Diff.NetworkChanges().Empty()}
	if t.Text != "" {
		layer := t.Layer
		if layer.Scope == fleet.ScopeServer {
			layer.Owner = in.Server.Name
		}
		trial.Patch, trial.Layer = t.Name, layer.Name()
		if err := run.Set(ctx, triedKey, t); err != nil {
			return err
		}
	}
	return o.RecordTrial(ctx, in.Server.ID, trial)
}

// mayEndTrial refuses where nothing is tried.
func (o *Operations) mayEndTrial(ctx context.Context, in operation.Request) error {
	_, trying, err := o.ActiveTrial(ctx, in.Server.ID)
	if err != nil || trying {
		return err
	}
	return fleet.Errorf(fleet.Refused, "%s tries no machine config: a trial ends after %s", in.Server.Name, fleet.FormatDuration(talos.TrialTime)).
		WithHint("begin one: %s", fleet.Command("server apply", in.Server.Name, "--mode=try"))
}

// endTrial gives a node one of the two configs that it has, for good.
func (o *Operations) endTrial(ctx context.Context, run *workflow.Run, which func(running, before []byte) []byte, done string) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	node, err := o.ConnectWith(ctx, &in.Cluster, in.Server)
	if err != nil {
		return err
	}
	defer node.Close()
	bounded, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()

	running, before, err := node.MachineConfigs(bounded)
	if err != nil {
		return o.notNow(in, err)
	}
	same, err := patches.Same(running, before)
	if err != nil {
		return err
	}
	if same {
		run.Warn(ctx, "%s tries nothing any more. To give it the config of the settings: %s", in.Server.Name, fleet.Command("server apply", in.Server.Name))
		return o.ClearTrial(ctx, in.Server.ID)
	}
	if err := node.Give(bounded, which(running, before), talos.AtOnce); err != nil {
		return o.notNow(in, err)
	}
	run.Log(ctx, done, in.Server.Name)
	return o.ClearTrial(ctx, in.Server.ID)
}
