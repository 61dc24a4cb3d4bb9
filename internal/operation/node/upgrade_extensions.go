package node

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/image/installer"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Every upgrade installs the own extensions of the settings. They are added to the image that the upgrade would take without
// them, even if a person has named that image: an upgrade that left them out would remove them.

// chooseOwnExtensions adds the own extensions of the settings to the plan.
func (o *Operations) chooseOwnExtensions(ctx context.Context, req operation.Request, b *talos.BootInfo, u *upgradePlan) (err error) {
	u.Base, u.Architecture, u.PreviousOwn = u.Image, operation.ArchitectureOf(req.Server, b), b.OwnExtensions
	if req.Extensions != nil {
		u.Own = *req.Extensions
	} else if u.Own, err = o.Store.ExtensionsOf(ctx, req.Server); err != nil {
		return err
	}
	u.UpToDate = u.UpToDate && !u.changesOwnExtensions()
	u.ownChanges, err = o.compareOwnExtensions(ctx, b.OwnExtensions, u.Own)
	return err
}

// checkOwnExtensions refuses own extensions that the node could not run, now or at the end of several upgrades.
func (o *Operations) checkOwnExtensions(ctx context.Context, req operation.Request, b *talos.BootInfo, u *upgradePlan) error {
	s := req.Server
	if removed := u.ownChanges.removed; len(removed) > 0 && req.Actor == fleet.PolicyActor {
		return fleet.Errorf(fleet.Refused, "%s runs extension %s, which is not configured for it, and a policy never removes extensions", s.Name, strings.Join(removed, ", ")).
			WithCause(fleet.Cause{Code: fleet.CodeImage}).WithHint("install it again, or remove it from the node: %s", fleet.Command("server upgrade", s.Ref(), "--talos-version", verb.Current))
	}
	if u.FinalVersion != "" {
		if err := o.CheckExtensionVersions(ctx, s, u.FinalVersion, u.Own); err != nil {
			return err
		}
	}
	return o.CheckExtensions(ctx, s, b, u.To, u.Own)
}

// checkExtensionsFitTarget refuses the cluster's wanted Talos if an own extension of a selected node does not fit it.
func (o *Operations) checkExtensionsFitTarget(ctx context.Context, req operation.Request) error {
	servers, err := o.rollouts.SelectServers(ctx, req)
	if err != nil {
		return err
	}
	uses, err := o.Store.ExtensionUses(ctx)
	if err != nil {
		return err
	}
	for _, s := range servers {
		if fleet.IsOlder(req.Cluster.WantedTalos, s.TalosVersion) { // it is left alone
			continue
		}
		if err := o.CheckExtensionVersions(ctx, s, req.Cluster.WantedTalos, fleet.ExtensionsOf(s, uses)); err != nil {
			return err
		}
	}
	return nil
}

// runsNewImage reports whether a node has booted the image of an upgrade.
func (o *Operations) runsNewImage(ctx context.Context, upgrade fleet.Operation, s fleet.Server) (bool, error) {
	u, _, err := upgradeKey.Read(ctx, o.Store, upgrade.ID)
	if err != nil {
		return false, err
	}
	b, err := o.BootInfo(ctx, s)
	return err == nil && u.isBooted(b) && (u.Schematic == "" || b.Schematic == u.Schematic), err
}

// isBooted reports whether the node has rebooted into the planned version and own extensions.
func (u *upgradePlan) isBooted(b talos.BootInfo) bool {
	return b.BootID != u.BootID && b.Tag == u.To && slices.Equal(b.OwnExtensions, u.ownIDs())
}

func (u *upgradePlan) ownIDs() []string { return fleet.ExtensionIDs(u.Own) }

func (u *upgradePlan) changesOwnExtensions() bool { return !slices.Equal(u.PreviousOwn, u.ownIDs()) }

func (u *upgradePlan) installerSpec() installer.Spec {
	return installer.Spec{Base: u.Base, Architecture: u.Architecture, Extensions: u.Own}
}

// sendOwnInstaller returns a pause until the node has the installer with the own extensions. It then records its name in the plan.
func (o *Operations) sendOwnInstaller(ctx context.Context, run *workflow.Run, s fleet.Server, u *upgradePlan) error {
	name, err := o.SendInstaller(ctx, run, s, u.installerSpec())
	if err != nil || name == u.Image {
		return err
	}
	u.Image, u.InstallerPulled = name, true
	return upgradeKey.Set(ctx, run, *u)
}

// ownExtensionChanges is the difference between the own extensions of two images, as phrases for people.
type ownExtensionChanges struct {
	kept, added, removed []string // "hello v1.0.0"
	replaced             []string // "hello v1.0.0 becomes v1.1.0"
}

// compareOwnExtensions compares the IDs that a node runs with the wanted extensions.
func (o *Operations) compareOwnExtensions(ctx context.Context, running []string, wanted []fleet.Extension) (c ownExtensionChanges, err error) {
	for _, e := range wanted {
		if !slices.Contains(ownExtensionNames(running), e.Name) {
			c.added = append(c.added, e.Name+" "+e.Version)
		}
	}
	for _, id := range running {
		old, err := o.Store.Extension(ctx, id)
		if fleet.KindOf(err) == fleet.NotFound { // another manager has installed it
			old.Name, _, _ = fleet.ParseExtensionID(id)
		} else if err != nil {
			return c, err
		}

		title := strings.TrimSpace(old.Name + " " + old.Version)
		switch i := slices.IndexFunc(wanted, func(e fleet.Extension) bool { return e.Name == old.Name }); {
		case i < 0:
			c.removed = append(c.removed, title)
		case wanted[i].ID() == id:
			c.kept = append(c.kept, old.Name+" "+wanted[i].Version)
		case wanted[i].Version == old.Version:
			c.replaced = append(c.replaced, title+" gets new files")
		default:
			c.replaced = append(c.replaced, title+" changes to "+wanted[i].Version)
		}
	}
	return c, nil
}

// sentences describes the changes, except for the removals, which are a warning.
func (c ownExtensionChanges) sentences() (all []string) {
	for _, title := range c.added {
		all = append(all, "Extension "+title+" is added.")
	}
	for _, change := range c.replaced {
		all = append(all, "Extension "+change+".")
	}
	for _, title := range c.kept {
		all = append(all, "Extension "+title+" is kept.")
	}
	return all
}

// warnings returns a sentence for each extension that the node loses.
func (c ownExtensionChanges) warnings() (all []string) {
	for _, title := range c.removed {
		all = append(all, fmt.Sprintf("Extension %s is removed, and its services stop.", title))
	}
	return all
}

func ownExtensionNames(ids []string) (names []string) {
	for _, id := range ids {
		name, _, _ := fleet.ParseExtensionID(id)
		names = append(names, name)
	}
	return names
}

// describeOwnExtensions returns "no own extensions", or the IDs after "own extensions".
func describeOwnExtensions(ids []string) string {
	if len(ids) == 0 {
		return "no custom extensions"
	}
	return "the custom extensions " + strings.Join(ids, ", ")
}
