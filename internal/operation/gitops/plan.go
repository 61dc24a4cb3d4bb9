package gitops

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// planMachineConfigs tries the staged records on every server that they affect.
func (a *applier) planMachineConfigs(ctx context.Context) (err error) {
	change := patches.BulkChange{Before: a.before.Records, After: a.after.Records, NextInstall: a.request.NextInstall}
	a.before.addHidden(&change.Secrets)
	a.after.addHidden(&change.Secrets)
	for _, id := range slices.Sorted(maps.Keys(a.after.servers)) {
		after := a.after.servers[id]
		before, known := a.before.servers[id]
		if !known {
			before, before.Assignment = after, fleet.Assignment{}
		}
		change.Servers = append(change.Servers, patches.ServerChange{Before: before, After: after})
	}

	a.trial = a.m.BulkTrial(change)
	p, err := a.trial.Plan(ctx)
	if err != nil {
		return err
	}

	if broken, ok := errors.AsType[*patches.BrokenServersError](p.Refusal); ok {
		servers := lists.KeyBy(slices.Collect(maps.Values(a.after.servers)), fleet.Server.Ref)
		for _, g := range broken.Groups {
			if a.imported != nil {
				a.refuseEach(g, servers)
				continue
			}
			err := fleet.Errorf(fleet.Invalid, "%s would break: %s", fleet.JoinTruncated(g.Servers, 5), g.Reason)
			a.refuse(a.locate(g.Locations, servers[g.Servers[0]]), err.WithHint("%s", fleet.Advice{Text: g.Hint, Remedies: g.Remedies}))
		}
	} else if p.Refusal != nil {
		a.refuse(a.locate(fleet.LocationsOf(p.Refusal), fleet.Server{}), p.Refusal)
	}
	if p.Refusal != nil {
		p.Refusal, p.Broken = nil, nil // the refusals have the same, with files and lines
	}
	a.plan.MachineConfigs = p
	return nil
}

// locate returns the position of the first of the locations that the files have, or else that of the server or its cluster.
func (a *applier) locate(locations []fleet.PatchLocation, s fleet.Server) fleetfile.Position {
	for _, at := range locations {
		l := fileLayer{scope: at.Layer.Scope, recordID: s.ID, role: at.Layer.Role}
		switch l.scope {
		case fleet.ScopeConfig:
			c, _ := a.after.FindConfig(at.Layer.Owner)
			l.recordID = c.ID
		case fleet.ScopeCluster, fleet.ScopeRole:
			c, _ := a.after.FindCluster(at.Layer.Owner)
			l.recordID = c.ID
		}
		source := a.sources[l.recordID]
		if line, ok := source.Lines[l.patchPath(at.Patch)+".patch"]; ok {
			return fleetfile.Position{File: source.File, Line: line + max(at.Line, 1) - 1}
		}
	}
	return cmp.Or(a.sources[s.ID].At(""), a.sources[s.Assignment.ClusterID].At(""))
}

// planRecords lists the changes. It compares the exports of the old and the new records, so that only the meaning of the files
// counts, and no secret is shown.
func (a *applier) planRecords() {
	before, after := a.newExporter(a.before, a.after), a.newExporter(a.after, a.after)
	before.sealed, after.sealed = true, true
	after.formerSecrets = before.secrets
	oldDocs := before.documents(func(id string) bool { return a.changed[id] })
	changes := fleetfile.Diff(oldDocs, after.documents(func(id string) bool {
		_, inFiles := a.sources[id]
		return a.changed[id] && inFiles
	}))

	index := map[documentID]int{}
	for i, c := range changes {
		index[documentID{c.Kind, c.Name}] = i
	}
	addField := func(doc documentID, f client.FieldChange) {
		if _, listed := index[doc]; !listed {
			index[doc], changes = len(changes), append(changes, client.RecordChange{Op: "change", Kind: doc.kind, Name: doc.name})
		}
		c := &changes[index[doc]]
		if !slices.ContainsFunc(c.Fields, func(other client.FieldChange) bool { return other.Path == f.Path }) {
			c.Fields = append(c.Fields, f)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(after.secrets)) {
		if old, had := before.secrets[name]; had && old.value != after.secrets[name].value {
			addField(old.documentID, client.FieldChange{Path: old.path, Secret: true})
		}
	}
	for _, id := range slices.Sorted(maps.Keys(a.before.Configs)) {
		if old, c := a.before.Configs[id], a.after.Configs[id]; a.changed[id] && c.ID != "" && c.Name != old.Name {
			addField(documentID{kindConfig, c.Name}, client.FieldChange{Path: "name", Old: old.Name, New: c.Name})
		}
	}

	for _, name := range slices.Sorted(maps.Keys(a.pending)) {
		i, isListed := index[documentID{kindCluster, name}]
		changesSpec := isListed && slices.ContainsFunc(changes[i].Fields, func(f client.FieldChange) bool { return strings.HasPrefix(f.Path, "cloud.") })
		if !changesSpec {
			addField(documentID{kindCluster, name}, a.pending[name])
		}
	}

	slices.SortFunc(changes, func(a, b client.RecordChange) int {
		return documentID{a.Kind, a.Name}.compare(documentID{b.Kind, b.Name})
	})

	a.plan.Unchanged = len(after.ids)
	for i := range changes {
		c := &changes[i]
		if id, stays := after.ids[documentID{c.Kind, c.Name}]; stays {
			c.File, c.Line = a.sources[id].File, a.sources[id].Line
			a.plan.Unchanged--
		}
	}
	a.plan.Changes, a.plan.Fingerprint = changes, a.fingerprint(changes)
}

// fingerprint identifies what a user saw in the plan. It leaves out the diffs of machine configs, whose secrets are masked
// with a key of this process. The revisions of their layers stand for them.
func (a *applier) fingerprint(changes []client.RecordChange) string {
	revisions := map[string][]string{}
	for _, g := range a.plan.MachineConfigs.Groups {
		for _, planned := range g.Servers {
			switch s := a.before.servers[planned.ID]; {
			case planned.IsNode:
				revisions[s.ID] = append(a.before.sharedRevisionsOf(s), a.before.Layer(fleet.ScopeServer, s.ID).Revision)
			case s.Assignment.Assigned(): // ordered servers come and go while the user reads
				revisions[s.Assignment.ClusterID+string(s.Assignment.Role)+s.Assignment.ConfigID] = a.before.sharedRevisionsOf(s)
			}
		}
	}
	for _, c := range changes {
		if config, err := a.before.FindConfig(c.Name); err == nil && c.Kind == kindConfig {
			revisions[config.ID] = []string{a.before.Layer(fleet.ScopeConfig, config.ID).Revision}
		}
	}
	rows := lists.Map(a.plan.Plans, func(p client.ResourcePlan) []client.ResourceChange { return p.Rows })
	sum := sha256.New()
	_ = json.NewEncoder(sum).Encode([]any{changes, revisions, rows}) // plain data always encodes
	for _, edit := range a.addonEdits {
		fmt.Fprint(sum, edit.Fingerprint())
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// result returns the plan with its refusals and warnings.
func (a *applier) result() Result {
	p := a.plan
	p.Changes = append([]client.RecordChange{}, p.Changes...)
	p.Refusals, p.Warnings = toFileProblems(a.refusals), toFileProblems(a.warnings)
	for i := range p.Changes {
		if len(p.Refusals) > 0 { // a patch may be malformed, and then its secrets cannot be found
			p.Changes[i].Fields = nil
		}
	}
	for i := range p.Warnings {
		p.Warnings[i].Kind = ""
	}
	return p
}

func toFileProblems(problems fleetfile.Problems) (out []client.FileProblem) {
	for _, p := range problems {
		out = append(out, p.FileProblem())
	}
	return out
}

// sharedRevisionsOf identifies the records from which a server's machine config is rendered, besides its own.
func (st *fleetState) sharedRevisionsOf(s fleet.Server) []string {
	c := st.Clusters[s.Assignment.ClusterID]
	return []string{
		c.Endpoint, c.TalosVersion, c.KubernetesVersion, c.ConfigForm, cmp.Or(s.Assignment.SchematicID, c.SchematicID),
		st.Layer(fleet.ScopeConfig, cmp.Or(s.Assignment.ConfigID, c.ConfigID)).Revision,
		st.Layer(fleet.ScopeCluster, c.ID).Revision,
		st.Layer(fleet.ScopeRole, fleet.RoleOwnerID(c.ID, s.Assignment.Role)).Revision,
	}
}
