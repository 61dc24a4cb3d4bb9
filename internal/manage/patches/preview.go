package patches

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/redact"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Preview is the machine config that a server would get, with the origin of each line. It contains no secrets.
type Preview struct {
	Server       fleet.Server
	Cluster      fleet.Cluster
	TalosVersion string
	YAML         string
	LineOrigins  []string // element i names the patch that set line i+1; "" if Talos generated it
	NoOpPatches  []string
	Removed      []machineconfig.Origin
	Warnings     []error
}

// Preview renders the machine config that a server would get after a change, without saving the change.
func (ls *Layers) Preview(ctx context.Context, c Change, server string) (p Preview, err error) {
	snap, _, err := ls.Renderer.currentSnapshot(ctx)
	if err != nil {
		return p, err
	}
	t, err := ls.trialForChange(ctx, snap, c)
	if err != nil {
		return p, err
	}

	if p.Server, err = ls.Store.Server(ctx, server); err != nil {
		return p, err
	}
	t.stageServer(p.Server, p.Server)
	cfg, err := t.after.collectInput(p.Server)
	if err != nil {
		return p, t.redactErrorAll(err)
	}

	e, err := machineconfig.Explain(cfg.Input)
	if err != nil {
		return p, t.redactErrorAll(err)
	}
	text, lines, err := e.Redacted()
	if err != nil {
		return p, err
	}

	redactor := t.redactor(cfg.Cluster)
	p.Cluster, p.TalosVersion, p.LineOrigins, p.NoOpPatches, p.Removed = cfg.Cluster, cfg.Input.TalosVersion, lines, e.NoOpPatches, e.Removed
	p.YAML = redact.Text(redactor, string(redact.Config(e.YAML, text, cfg.Input.Variables)))
	p.Warnings = t.after.allWarnings(ctx, ls.Renderer, &p.Server, e, redactor)
	return p, nil
}

// VariableValue is a variable with its value for one server.
type VariableValue struct {
	Name, Value string // Value is diff.Secret for a secret, and empty if unset
	Description string // for built-in variables only
	SetBy       string // the layer, such as "config base"; empty if built in
}

// Variables returns the variables of an assigned server: first the built-in variables, then those of its layers by name.
func (ls *Layers) Variables(ctx context.Context, server string) ([]VariableValue, error) {
	snap, _, err := ls.Renderer.currentSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	s, err := ls.Store.Server(ctx, server)
	if err != nil {
		return nil, err
	}

	cfg, err := snap.collectInput(s)
	if err != nil {
		return nil, ls.newTrial(snap, "").redactErrorAll(err)
	}
	redacted := fleet.Contents{Variables: maps.Clone(map[string]string(cfg.Input.Variables))}
	snap.redactContents(&redacted)
	var all []VariableValue
	for _, v := range machineconfig.BuiltInVariables() {
		all = append(all, VariableValue{Name: v.Name, Value: redacted.Variables[v.Name], Description: v.Description})
	}

	setBy := map[string]string{}
	for _, l := range snap.layersOf(&cfg, s) {
		for name := range l.contents.Variables {
			setBy[name] = l.ref.String()
		}
	}

	for _, name := range slices.Sorted(maps.Keys(setBy)) {
		all = append(all, VariableValue{Name: name, Value: redacted.Variables[name], SetBy: setBy[name]})
	}
	return all, nil
}

// Usage describes the servers that use a layer, including draft assignments.
type Usage struct {
	Count      int
	First      []fleet.Server // sorted by name, without facts
	ClusterIDs map[string]bool
	Versions   []string // the result of FormVersions
}

// Usage counts the servers that use a layer, and reads the first limit of them.
func (ls *Layers) Usage(ctx context.Context, ref LayerRef, limit int) (u Usage, err error) {
	snap, layer, err := ls.loadLayer(ctx, ref)
	if err != nil {
		return u, err
	}
	filter := layer.serverFilter()
	groups, err := ls.Store.AssignmentGroups(ctx, filter)
	if err != nil {
		return u, err
	}

	u.ClusterIDs, u.Versions = map[string]bool{}, snap.formVersions(layer, groups)
	for _, g := range groups {
		u.Count += g.Count
		u.ClusterIDs[g.ClusterID] = true
	}
	if u.Count > 0 {
		filter.Limit, filter.WithoutFacts = limit, true
		u.First, err = ls.Store.Servers(ctx, filter)
	}
	return u, err
}

// FormVersions returns the config forms of the clusters that use a layer, oldest first. For an unused layer, it returns the
// newest version that this program knows.
func (ls *Layers) FormVersions(ctx context.Context, ref LayerRef) ([]string, error) {
	snap, layer, err := ls.loadLayer(ctx, ref)
	if err != nil {
		return nil, err
	}
	groups, err := ls.Store.AssignmentGroups(ctx, layer.serverFilter())
	return snap.formVersions(layer, groups), err
}

// formVersions implements FormVersions.
func (snap *snapshot) formVersions(layer resolvedLayer, users []store.AssignmentGroup) []string {
	used := map[string]bool{}
	if layer.cluster.ID != "" {
		used[layer.cluster.ConfigFormVersion()] = true
	}
	for _, g := range users {
		used[snap.Clusters[g.ClusterID].ConfigFormVersion()] = true
	}

	for _, c := range snap.Clusters {
		if layer.scope == fleet.ScopeConfig && c.ConfigID == layer.id {
			used[c.ConfigFormVersion()] = true
		}
	}

	if len(used) == 0 {
		return []string{machineconfig.NewestTalos()}
	}
	return slices.SortedFunc(maps.Keys(used), func(a, b string) int {
		return cmp.Or(fleet.CompareMinors(a, b), cmp.Compare(a, b))
	})
}
