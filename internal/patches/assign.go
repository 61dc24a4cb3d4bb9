package patches

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ServerChange is a server as it is and as it would be: assigned otherwise, and with another patch of its own.
type ServerChange struct {
	Was, Is fleet.Server
	Patch   *string // the one that is named "own"; "" removes it, nil leaves it
	// Modernise rewrites the patch for the Talos version of the cluster.
	Modernise bool
	Own       *fleet.Contents // all of its own layer, in place of what it has; nil leaves that
}

// Assign tries a server as it would be assigned, and gives what its own layer would hold. A draft may be broken.
func (t *Trial) Assign(ctx context.Context, c ServerChange) (own fleet.Contents, err error) {
	t.what, t.alone = "assigning server "+c.Was.Name, true
	of, own, err := t.assign(ctx, c)
	if err != nil {
		return own, err
	}
	if err := checkContents(&of, &own); err != nil {
		return own, t.hideAll(err)
	}
	if c.Is.Assignment.Draft {
		return own, nil
	}
	return own, t.Check(ctx)
}

// assign puts a server as it would be into a trial, and the patch that comes with it.
func (t *Trial) assign(ctx context.Context, c ServerChange) (of target, own fleet.Contents, err error) {
	of, own = t.before.serverTarget(c.Was), t.after.contents(fleet.ScopeServer, c.Was.ID).Clone()
	t.setServer(c.Was, c.Is)
	if c.Own != nil {
		of.cluster, of.role, own = t.before.Clusters[c.Is.Assignment.ClusterID], c.Is.Assignment.Role, c.Own.Clone()
		t.setLayer(of, own)
		return of, own, nil
	}
	if c.Patch == nil {
		return of, own, nil
	}

	was := own.Clone()
	own.SetPatchText(fleet.PatchOwn, *c.Patch)
	t.before.unhide(&own, was)
	of.cluster, of.role = t.before.Clusters[c.Is.Assignment.ClusterID], c.Is.Assignment.Role
	if c.Modernise {
		if err := t.by.rewriteNew(ctx, t.before, &of, was, &own); err != nil {
			return of, own, err
		}
	}
	t.setLayer(of, own)
	return of, own, nil
}

// CheckServer refuses what would break the machine config of an assigned server, as another name or address of it may. what says in
// errors what is done.
func (ls *Layers) CheckServer(ctx context.Context, was, is fleet.Server, what string) error {
	if !was.Assignment.Assigned() || was.Assignment.Draft {
		return nil
	}
	now, _, err := ls.Renderer.now(ctx)
	if err != nil {
		return err
	}
	t := ls.try(now, what)
	t.alone = true
	t.setServer(was, is)
	return t.Check(ctx)
}

// WayToAssign says with which field of the request a refused assignment would work; the refusal itself if there is none.
func (ls *Layers) WayToAssign(ctx context.Context, refusal error, c ServerChange) error {
	if c.Patch == nil {
		return refusal
	}
	return ls.wayOn(ctx, refusal, Save{Draft: c.Is.Assignment.Draft, Modernise: c.Modernise, NextInstall: true}, ls.tryAssigned(ctx, c))
}

// tryAssigned says whether a server would be assigned with its patch in today's form.
func (ls *Layers) tryAssigned(ctx context.Context, c ServerChange) func(how Save) error {
	return func(how Save) error {
		now, _, err := ls.Renderer.now(ctx)
		if err != nil {
			return err
		}
		c.Modernise = how.Modernise
		own, err := ls.try(now, "").Assign(ctx, c)
		if i := own.PatchIndex(fleet.PatchOwn); err == nil && i >= 0 && own.Patches[i].Text == *c.Patch {
			return errNothingOld
		}
		return err
	}
}
