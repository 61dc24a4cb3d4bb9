package node

import (
	"context"
	"encoding/json"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A node tries a machine config for a minute (see verb.ApplyTry) and then reverts it, unless it is kept. The patch on trial may
// be unsaved, in which case it is saved before the node keeps it.

const trialPatchKey workflow.Key[trialPatch] = "tried"

// trialPatch is a patch that is tried before it is saved.
type trialPatch struct {
	Layer fleet.LayerRef `json:"layer"`
	Name  string         `json:"name"`
	Text  string         `json:"text"`
}

// trialPatchOf returns the unsaved patch in the request, or the zero value if there is none.
func trialPatchOf(req operation.Request) (t trialPatch, err error) {
	options, _ := req.Options.(verb.ApplyOptions)
	if options.Patch == "" {
		return t, nil
	}
	if options.Mode != verb.ApplyTry {
		return t, fleet.Errorf(fleet.Invalid, "an unsaved patch can only be applied in try mode").
			WithHint("add --mode=try, or save it first: %s", fleet.Command("patch add", "server/"+req.Server.Ref(), "NAME", "@FILE"))
	}
	t = trialPatch{Layer: fleet.LayerRef{Scope: fleet.ScopeServer, Owner: req.Server.ID}, Name: options.PatchName, Text: options.Patch}
	if options.Layer != "" {
		t.Layer, err = fleet.ParseLayerRef(options.Layer)
	}
	return t, err
}

// trialLayerChanges returns the settings change that the request's unsaved patch makes, or nil if there is none.
func (o *Operations) trialLayerChanges(ctx context.Context, req operation.Request) ([]patches.LayerChange, error) {
	t, err := trialPatchOf(req)
	if err != nil || t.Text == "" {
		return nil, err
	}
	contents, err := o.layers.PreviewEdit(ctx, t.Layer, false, patches.PutPatchEdit(t.Name, t.Text))
	return []patches.LayerChange{{LayerRef: t.Layer, Contents: contents}}, err
}

// checkTrialPatchSavable refuses to try a patch that could not be kept afterwards.
func (o *Operations) checkTrialPatchSavable(ctx context.Context, req operation.Request) error {
	change, err := o.trialLayerChanges(ctx, req)
	if err != nil || len(change) == 0 {
		return err
	}
	return o.layers.CheckSave(ctx, change[0].LayerRef, change[0].Contents, patches.SaveOptions{})
}

// recordTrialStart records a trial before the node starts it. From then on no other config may be dry-run on the node.
func (o *Operations) recordTrialStart(ctx context.Context, run *workflow.Run, req operation.Request, plan applyPlan) error {
	t, err := trialPatchOf(req)
	if err != nil {
		return err
	}
	trial := operation.Trial{
		Until: o.Now().Add(o.PacedTimeout(talos.TryTimeout)), OperationID: run.ID(),
		ChangesNetwork: !plan.Diff.NetworkChanges().Empty(),
	}
	if t.Text != "" {
		layer := t.Layer
		if layer.Scope == fleet.ScopeServer {
			layer.Owner = req.Server.Ref()
		}
		trial.Patch, trial.Layer = t.Name, layer.Name()
		if err := trialPatchKey.Set(ctx, run, t); err != nil {
			return err
		}
	}
	return o.RecordTrial(ctx, req.Server.ID, trial)
}

func (o *Operations) checkTrialActive(ctx context.Context, req operation.Request) error {
	trial, trying, err := o.ActiveTrial(ctx, req.Server.ID)
	if err != nil || trying && !trial.ByFirewall {
		return err
	}
	return fleet.Errorf(fleet.Refused, "%s has no machine config in try mode, which ends after %s", req.Server.Name, fleet.FormatDuration(talos.TryTimeout)).
		WithHint("start try mode: %s", fleet.Command("server apply", req.Server.Ref(), "--mode=try"))
}

// finishTrial permanently applies one of the node's two configs, as selected by choose.
func (o *Operations) finishTrial(ctx context.Context, run *workflow.Run, choose func(running, before []byte) []byte, logFormat string) error {
	req, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	if trial, trying, err := o.ActiveTrial(ctx, req.Server.ID); err != nil || trying && trial.ByFirewall { // it began after people's had ended
		return o.checkTrialActive(ctx, req)
	}
	node, err := o.ConnectWith(ctx, &req.Cluster, req.Server)
	if err != nil {
		return err
	}
	defer node.Close()
	callCtx, cancel := o.Prober.WithTimeout(ctx, probe.Config)
	defer cancel()

	running, before, err := node.MachineConfigs(callCtx)
	if err != nil {
		return o.waitIfUnavailable(req, err)
	}
	same, err := patches.Equivalent(running, before)
	if err != nil {
		return err
	}
	if same {
		run.Warn(ctx, "%s is no longer in try mode. To apply the saved config: %s", req.Server.Name, fleet.Command("server apply", req.Server.Ref()))
		return o.ClearTrial(ctx, req.Server.ID)
	}
	if err := node.ApplyConfig(callCtx, choose(running, before), talos.ApplyNow); err != nil {
		return o.waitIfUnavailable(req, err)
	}
	run.Log(ctx, logFormat, req.Server.Name)
	return o.ClearTrial(ctx, req.Server.ID)
}

// checkMayKeepPatch requires the right to publish a tried patch in its layer, which other clusters may share.
func (o *Operations) checkMayKeepPatch(ctx context.Context, _ fleet.Operation, input []byte) error {
	var options verb.ApplyOptions
	if err := json.Unmarshal(input, &options); err != nil || options.Patch == "" || options.Layer == "" {
		return err
	}
	layer, err := fleet.ParseLayerRef(options.Layer)
	if err != nil {
		return err
	}
	return o.layers.CheckMayPublish(ctx, layer)
}
