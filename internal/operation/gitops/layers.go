package gitops

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/machineconfig/redact"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

// fileLayer identifies a layer by the record whose document holds it.
type fileLayer struct {
	scope    fleet.Scope
	recordID string
	role     fleet.Role // for fleet.ScopeRole
}

func (l fileLayer) owner() string {
	if l.scope == fleet.ScopeRole {
		return fleet.RoleOwnerID(l.recordID, l.role)
	}
	return l.recordID
}

func (l fileLayer) ref(name string) fleet.LayerRef {
	return fleet.LayerRef{Scope: l.scope, Owner: name, Role: l.role}
}

// path returns the path of one of the layer's fields in its document.
func (l fileLayer) path(name string) string {
	return map[fleet.Role]string{fleet.ControlPlane: "controlPlanes.", fleet.Worker: "workers."}[l.role] + name
}

func (l fileLayer) patchPath(name string) string    { return l.path("patches." + name) }
func (l fileLayer) variablePath(name string) string { return l.path("variables." + name) }

// addHidden adds the variables and patches that files keep secret.
func (st *fleetState) addHidden(secrets *redact.SecretSet) {
	for _, layer := range st.Layers("") {
		id, role, _ := strings.Cut(layer.OwnerID, "/")
		l := fileLayer{layer.Scope, id, fleet.Role(role)}
		for name, value := range layer.Variables {
			if st.parts[id][l.variablePath(name)].Secret {
				secrets.AddValues(value)
			}
		}
		for _, p := range layer.Patches {
			if st.parts[id][l.patchPath(p.Name)].Secret {
				secrets.AddHiddenPatches(p.Text)
			}
		}
	}
}

func (a *applier) stageConfig(ctx context.Context, doc fleetfile.Config) (id string, err error) {
	old, exists := findIn(a.before.Configs, func(c fleet.Config) bool { return c.Name == doc.Name })
	if !exists && doc.Was != "" {
		if old, exists = findIn(a.before.Configs, func(c fleet.Config) bool { return c.Name == doc.Was }); !exists {
			a.warn("was", fleet.Errorf(fleet.Invalid, "there is no config %s to rename, so %s is created", doc.Was, doc.Name))
		}
	}
	c := old
	if !exists {
		c = fleet.Config{ID: fleet.NewID(), CreatedAt: a.m.Now()}
	}
	if err := a.claim(kindConfig, old.Name, c.ID); err != nil {
		return "", err
	}
	c.Name = doc.Name
	a.after.Configs[c.ID] = c
	if err := fleet.CheckName("config", c.Name); err != nil {
		return "", err
	}

	if c.Contents, err = a.mergeLayer(ctx, c.Name, fileLayer{fleet.ScopeConfig, c.ID, ""}, doc.Layer, old.Contents); err != nil {
		return "", err
	}
	c.InstallImage, c.KubernetesVersion, c.KubeSpan = doc.InstallImage, doc.KubernetesVersion, doc.KubeSpan
	a.after.Configs[c.ID] = c
	a.after.SetContents(fleet.ScopeConfig, c.ID, c.Contents)
	if c.Name == old.Name {
		return c.ID, nil
	}

	write, verb, text := (*store.Edit).UpdateConfig, "config.update", "renamed "+old.Name+" to "+c.Name
	if !exists {
		write, verb, text = (*store.Edit).CreateConfig, "config.create", "created "+c.Name
	}
	c.Revision = "" // the version of the records guards against concurrent changes
	save := store.LayerEdit{Verb: store.VerbSave, Actor: a.actor, Reason: a.current.At("").String()}
	a.addWrite(func(ctx context.Context, e *store.Edit) error {
		_, err := write(e, ctx, c, save)
		return err
	})
	a.addEvent(verb, "config", c.ID, text)
	return c.ID, nil
}

// stageLayer stages a layer of the current document, whose name is given.
func (a *applier) stageLayer(ctx context.Context, name string, l fileLayer, doc fleetfile.Layer) error {
	contents, err := a.mergeLayer(ctx, name, l, doc, a.after.Layer(l.scope, l.owner()).Contents)
	if err == nil {
		a.after.SetContents(l.scope, l.owner(), contents)
	}
	return err
}

// mergeLayer returns the patches and variables of a document, and the stored ones that no file ever had.
func (a *applier) mergeLayer(ctx context.Context, name string, l fileLayer, doc fleetfile.Layer, old fleet.Contents) (c fleet.Contents, err error) {
	c.Variables = map[string]string{}
	for _, key := range slices.Sorted(maps.Keys(doc.Variables)) {
		value, path := doc.Variables[key], l.variablePath(key)
		a.claimPart(l.recordID, path, value.Secret != "")
		if c.Variables[key], err = a.resolve(path, value, old.Variables[key]); err != nil {
			return c, err
		}
	}
	for _, key := range slices.Sorted(maps.Keys(old.Variables)) {
		if _, inFile := doc.Variables[key]; !inFile && a.keepsPart(l.recordID, name, l.variablePath(key)) {
			c.Variables[key] = old.Variables[key]
		}
	}

	if c.Patches, err = a.resolvePatches(ctx, name, l, doc.Patches, c.Variables, old); err != nil {
		return c, err
	}
	next := 0 // a patch that stays keeps its place after its predecessor
	for _, p := range old.Patches {
		if i := c.PatchIndex(p.Name); i >= 0 {
			next = i + 1
		} else if a.keepsPart(l.recordID, name, l.patchPath(p.Name)) {
			c.Patches, next = slices.Insert(c.Patches, next, p), next+1
		}
	}

	if slices.Equal(c.Patches, old.Patches) && maps.Equal(c.Variables, old.Variables) {
		return c, nil
	}
	return c, fleetfile.AtField(l.path("patches"), patches.ValidateContents(l.ref(name), c))
}

// resolvePatches returns the patches of a document with their secrets. A patch that means the same as the stored one keeps its text.
func (a *applier) resolvePatches(
	ctx context.Context, name string, l fileLayer, docs []fleetfile.Patch, variables map[string]string, old fleet.Contents,
) ([]fleet.Patch, error) {
	whole := fleet.Contents{Variables: variables} // each patch as it was before it was redacted
	for _, doc := range docs {
		p := field.Convert[fleet.Patch](doc)
		if p.Text = string(doc.Patch); isRedacted(doc) {
			var err error
			if p.Text, err = a.resolve(l.patchPath(p.Name), fleetfile.Value{Secret: doc.Secret}, old.PatchText(p.Name)); err != nil {
				return nil, err
			}
		}
		if !isRedacted(doc) {
			p.Text = preferStored(p.Text, old.PatchText(p.Name))
		}
		whole.Patches = append(whole.Patches, p)
	}
	if err := patches.CheckLimits(ctx, l.ref(name), whole, old); err != nil {
		path := l.path("patches")
		if at := fleet.LocationsOf(err); len(at) > 0 {
			path = l.patchPath(at[0].Patch)
		}
		return nil, fleetfile.AtField(path, err)
	}

	shown := whole
	if slices.ContainsFunc(docs, isRedacted) {
		shown = a.redact(whole)
	}
	for i, doc := range docs {
		p, path, hidden := &whole.Patches[i], l.patchPath(doc.Name), false
		if isRedacted(doc) {
			var err error
			if p.Text, hidden, err = a.restorePatch(string(doc.Patch), shown.Patches[i].Text, p.Text); err != nil {
				return nil, fleetfile.AtField(path, err)
			}
			if hidden && !a.before.parts[l.recordID][path].Secret {
				hidden = !redact.HidesOnlyKeys(string(doc.Patch), shown.Patches[i].Text, shown)
			}
			p.Text = preferStored(p.Text, old.PatchText(p.Name))
		}
		a.claimPart(l.recordID, path, hidden)
	}
	return whole.Patches, nil
}

func preferStored(text, stored string) string {
	if stored != "" && fleetfile.SameYAML(fleetfile.YAML(text), fleetfile.YAML(stored)) {
		return stored
	}
	return text
}

func isRedacted(p fleetfile.Patch) bool {
	return p.Secret != "" && strings.Contains(string(p.Patch), diff.Secret)
}

// restorePatch puts the secrets of whole back into the text of a file, which may have been edited. shown is whole as an export
// redacts it. hidden reports whether the file keeps more secret than that.
func (a *applier) restorePatch(text, shown, whole string) (restored string, hidden bool, err error) {
	if fleetfile.SameYAML(fleetfile.YAML(text), fleetfile.YAML(shown)) {
		return whole, false, nil
	}
	if edited, err := redact.Restore([]byte(text), []byte(shown), []byte(whole)); err == nil {
		again := a.redact(fleet.Contents{Patches: []fleet.Patch{{Text: string(edited)}}}).Patches[0].Text
		if fleetfile.SameYAML(fleetfile.YAML(text), fleetfile.YAML(again)) {
			return string(edited), false, nil
		}
	}
	if redact.Matches(text, whole) {
		return whole, true, nil
	}
	return "", false, fleet.Errorf(fleet.Invalid, "this patch has a redacted secret, and the surrounding text has changed").
		WithHint("use ${NAME} in place of %s, and add the layer variable NAME: {secret: …}", diff.Secret)
}
