package patches

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/redact"
	"github.com/talos-manager/talos-manager/internal/store"
)

// BulkChange is a change to any number of records, new ones included.
type BulkChange struct {
	Before, After *store.Records
	Servers       []ServerChange   // all servers, changed or not; only Before and After are used
	NextInstall   bool             // as in SaveOptions
	Secrets       redact.SecretSet // to redact, in addition to recognized secrets
}

// BulkTrial returns the trial of a change, with the servers that it affects.
func (ls *Layers) BulkTrial(c BulkChange) *Trial {
	t := ls.newTrial(ls.Renderer.newSnapshot(c.After), "this change")
	t.before, t.nextInstall, t.secrets = ls.Renderer.newSnapshot(c.Before), c.NextInstall, c.Secrets
	t.bulk, t.noDraft, t.after.saved = true, true, c.Before
	t.before.assumeFacts, t.after.assumeFacts = true, true // files do not have facts; an install or a take-over reads them

	stage := func(layer resolvedLayer) {
		if contents := t.after.contents(layer.scope, layer.owner); !contents.Equal(t.before.contents(layer.scope, layer.owner)) {
			t.stageLayer(layer, contents)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(c.After.Clusters)) {
		cluster := c.After.Clusters[id]
		if !reflect.DeepEqual(cluster, c.Before.Clusters[id]) {
			t.stageClusterRecord(cluster)
		}
		stage(clusterLayer(cluster))
		stage(roleLayer(cluster, fleet.ControlPlane))
		stage(roleLayer(cluster, fleet.Worker))
	}
	for _, id := range slices.Sorted(maps.Keys(c.After.Configs)) {
		stage(configLayer(c.After.Configs[id]))
	}
	for i := range c.Servers {
		s := &c.Servers[i]
		stage(t.after.serverLayer(s.After))
		if s.After.Assignment.Assigned() && !s.After.Assignment.Draft && t.inputsChange(s) {
			t.putServer(trialServer{&s.Before, &s.After})
		}
	}
	return t
}

// inputsChange reports whether the trial changes any input of an assigned server's machine config.
func (t *Trial) inputsChange(s *ServerChange) bool {
	a := s.After.Assignment
	cluster := t.after.Clusters[a.ClusterID]
	schematic := cmp.Or(a.SchematicID, cluster.SchematicID)
	_, clusterChanged := t.after.stagedClusters[cluster.ID]
	if clusterChanged || a != s.Before.Assignment || s.After.Address() != s.Before.Address() || t.after.schematicIDs[schematic].id != t.before.schematicIDs[schematic].id {
		return true
	}
	return slices.ContainsFunc([]layerKey{
		{fleet.ScopeCluster, cluster.ID},
		{fleet.ScopeRole, fleet.RoleOwnerID(cluster.ID, a.Role)},
		{fleet.ScopeConfig, cmp.Or(a.ConfigID, cluster.ConfigID)},
		{fleet.ScopeServer, s.After.ID},
	}, func(key layerKey) bool {
		_, staged := t.after.stagedLayers[key]
		return staged
	})
}

// Plan checks the trial, and compares the machine configs of its servers. The servers that had no config are one group with an
// empty diff, because each diff would be a whole config.
func (t *Trial) Plan(ctx context.Context) (Plan, error) {
	if err := t.checkSecretUse(ctx); err != nil {
		return Plan{}, err
	}
	refusal := t.Check(ctx)
	if refusal != nil && fleet.KindOf(refusal) != fleet.Invalid {
		return Plan{}, refusal
	}
	return t.plan(ctx, refusal, nil)
}

// WriteLayers saves the layers that the trial changes, each with its event. reason returns the note for a layer's history.
func (t *Trial) WriteLayers(ctx context.Context, e *store.Edit, actor string, reason func(ownerID string) string) error {
	for _, layer := range t.layers {
		edit := store.LayerEdit{Verb: store.VerbSave, Actor: actor, Reason: reason(layer.id)}
		if err := t.writeLayer(ctx, e, layer, edit); err != nil {
			return err
		}
	}
	return nil
}

// writeLayer saves the staged contents of a layer, with its event. edit gives the verb, the actor and the reason.
func (t *Trial) writeLayer(ctx context.Context, e *store.Edit, layer resolvedLayer, edit store.LayerEdit) error {
	edit.Scope, edit.OwnerID, edit.Contents = layer.scope, layer.owner, t.after.contents(layer.scope, layer.owner)
	saved, err := e.SaveLayer(ctx, edit)
	if err != nil {
		return err
	}
	summary := summarizeChanges(t.before.contents(layer.scope, layer.owner), edit.Contents)
	return e.Audit(ctx, edit.Actor, layer.eventSubject+".patches."+edit.Verb, layer.eventSubject, layer.id, describeSave(layer.title, edit, saved, summary))
}

// ContentsRedactor returns a function that is like RedactContents, for records that need not be saved.
func (ls *Layers) ContentsRedactor(records *store.Records) func(fleet.Contents) fleet.Contents {
	snap := ls.Renderer.newSnapshot(records)
	return func(c fleet.Contents) fleet.Contents {
		if len(c.Patches)+len(c.Variables) > 0 {
			snap.redactContents(&c)
		}
		return c
	}
}

// ValidateContents runs the checks of a layer's contents that need no rendering.
func ValidateContents(ref LayerRef, c fleet.Contents) error {
	return validateContents(&resolvedLayer{scope: ref.Scope, name: ref.Owner, role: ref.Role, title: ref.String()}, &c)
}
