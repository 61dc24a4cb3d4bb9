package node

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// extensionChange is a change to the extension of one name in the settings of a cluster or a server.
type extensionChange struct {
	scope              fleet.Scope
	ownerID, ownerName string
	name               string
	from, to           fleet.Extension      // zero for none
	uses               []fleet.ExtensionUse // of all owners, after the change
}

// loadExtensionChange returns the change that req asks for.
func (o *Operations) loadExtensionChange(ctx context.Context, req operation.Request) (extensionChange, error) {
	ref, remove := req.Options.(verb.ExtensionOptions).Change()
	if ref == "" {
		return extensionChange{}, fleet.Errorf(fleet.Invalid, "no extension specified").WithHint("%s", listExtensionsHint())
	}
	if !remove {
		return o.newExtensionChange(ctx, req, "", ref)
	}
	if name, _, isID := fleet.ParseExtensionID(ref); isID {
		ref = name
	}
	return o.newExtensionChange(ctx, req, ref, "")
}

// newExtensionChange returns the change that gives req's target the uploaded extension ref. If ref is "", it removes name.
func (o *Operations) newExtensionChange(ctx context.Context, req operation.Request, name, ref string) (c extensionChange, err error) {
	c = extensionChange{scope: fleet.ScopeCluster, ownerID: req.Cluster.ID, ownerName: req.Cluster.Name, name: name}
	if req.Server.ID != "" {
		c.scope, c.ownerID, c.ownerName = fleet.ScopeServer, req.Server.ID, req.Server.Name
	}
	if ref != "" {
		if c.to, err = o.Store.Extension(ctx, ref); err != nil {
			return c, err
		}
		c.name = c.to.Name
	}
	if c.uses, err = o.Store.ExtensionUses(ctx); err != nil {
		return c, err
	}

	if i := c.useIndex(c.ownerID); i >= 0 {
		c.from = c.uses[i].Extension
		c.uses = slices.Delete(c.uses, i, i+1)
	}
	if !c.isRemoval() {
		c.uses = append(c.uses, fleet.ExtensionUse{Scope: c.scope, OwnerID: c.ownerID, Extension: c.to})
	}
	return c, nil
}

func (c extensionChange) isRemoval() bool      { return c.to.Digest == "" }
func (c extensionChange) changesSetting() bool { return c.from.Digest != c.to.Digest }

// useIndex returns the index in c.uses of an owner's extension of this name, or -1.
func (c extensionChange) useIndex(ownerID string) int {
	return slices.IndexFunc(c.uses, func(u fleet.ExtensionUse) bool { return u.OwnerID == ownerID && u.Extension.Name == c.name })
}

// isOverriddenBy reports whether a cluster's change does not reach s, because s has its own extension of this name.
func (c extensionChange) isOverriddenBy(s fleet.Server) bool {
	return c.scope == fleet.ScopeCluster && c.useIndex(s.ID) >= 0
}

// findID returns the element of ids that is an extension of this name, or "".
func (c extensionChange) findID(ids []string) string {
	for _, id := range ids {
		if name, _, _ := fleet.ParseExtensionID(id); name == c.name {
			return id
		}
	}
	return ""
}

// writeExtensionChange saves and audits c.
func (o *Operations) writeExtensionChange(ctx context.Context, run *workflow.Run, c extensionChange) error {
	if !c.changesSetting() {
		return nil
	}
	text := c.ownerName + " should not run extension " + c.name
	if !c.isRemoval() {
		text = c.ownerName + " should run extension " + c.name + " " + c.to.Version + " (" + c.to.ID() + ")"
	}
	err := o.Store.Edit(ctx, "save the extensions of "+c.ownerName, nil, func(e *store.Edit) (err error) {
		if c.isRemoval() {
			err = e.UnsetExtension(ctx, c.scope, c.ownerID, c.name)
		} else {
			err = e.SetExtension(ctx, c.scope, c.ownerID, c.to.Digest)
		}
		if err != nil {
			return err
		}
		return e.Audit(ctx, run.Operation().Actor, string(c.scope)+".extensions", string(c.scope), c.ownerID, text)
	})
	if err == nil {
		run.Log(ctx, "%s", text)
	}
	return err
}

// extensionID returns e's ID, or "" for the zero Extension.
func extensionID(e fleet.Extension) string {
	if e.Digest == "" {
		return ""
	}
	return e.ID()
}

func listExtensionsHint() fleet.Advice {
	return fleet.Advicef("see the extensions and where they are used: %s", fleet.Command("extension list", ""))
}
