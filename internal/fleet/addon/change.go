package addon

import (
	"cmp"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const maxNameLength = 53 // of a Helm release

// Change returns an add-on's record after a change, or why the change is refused. It sets neither digest nor token.
func Change(c fleet.Cluster, a fleet.Addon, change client.AddonChange) (fleet.Addon, error) {
	if err := checkAction(c, a, change); err != nil {
		return a, err
	}
	a.Error = ""
	switch change.Action {
	case client.AddonDetach:
		a.State = fleet.AddonDetached
		return a, nil
	case client.AddonRemove:
		if a.State = fleet.AddonRemoving; c.BootstrappedAt.IsZero() {
			a.MarkRemoved()
		}
		return a, nil
	case client.AddonInstall:
		if b, _ := Lookup(a.Name); a.State != fleet.AddonDetached { // a detached add-on resumes with its settings
			a = fleet.Addon{ClusterID: a.ClusterID, Name: a.Name, Revision: a.Revision}
			a.AddonSource = fleet.AddonSource(b.Source)
		}
	}

	if a.Namespace != "" && cmp.Or(change.Namespace, a.Namespace) != a.Namespace {
		return a, fleet.Errorf(fleet.Invalid, "the namespace of add-on %s is %s, and cannot change", a.Name, a.Namespace).
			WithHint("omit the namespace, or install the chart under another name")
	}
	a.State = fleet.AddonPending
	a.AddonSource = fleet.AddonSource{
		Repository: cmp.Or(change.Repository, a.Repository),
		Chart:      cmp.Or(change.Chart, a.Chart, a.Name),
		Version:    cmp.Or(change.Version, a.Version),
		Namespace:  cmp.Or(change.Namespace, a.Namespace, a.Name),
	}
	a.Values = *cmp.Or(change.Values, &a.Values)
	return a, validate(a)
}

func checkAction(c fleet.Cluster, a fleet.Addon, change client.AddonChange) error {
	b, _ := Lookup(a.Name)
	isRunning := !c.BootstrappedAt.IsZero()
	install, upgrade := change.Action == client.AddonInstall, change.Action == client.AddonUpgrade
	remove, detach := change.Action == client.AddonRemove, change.Action == client.AddonDetach
	hasSettings := change.AddonSource != client.AddonSource{} || change.Values != nil

	switch {
	case !install && !upgrade && !remove && !detach:
		return fleet.Errorf(fleet.Invalid, "unknown action %q", change.Action).
			WithHint("use install, upgrade, remove or detach")
	case (remove || detach) && hasSettings:
		return fleet.Errorf(fleet.Invalid, "%s takes no chart, version or values", change.Action)
	case install && a.IsManaged():
		return fleet.Errorf(fleet.Conflict, "cluster %s already has add-on %s", c.Name, a.Name).
			WithHint("to change or reapply it: %s", fleet.Command("addon upgrade", c.Name, a.Name))
	case !install && !a.IsManaged():
		return fleet.Errorf(fleet.NotFound, "cluster %s has no add-on %q", c.Name, a.Name).
			WithHint("list its add-ons: %s", fleet.Command("addon list", c.Name))
	case detach && isRunning && a.IsDue():
		return fleet.Errorf(fleet.Conflict, "add-on %s is being applied", a.Name).
			WithHint("wait for the operation, or cancel it")
	case detach && len(a.Objects) == 0:
		return fleet.Errorf(fleet.Refused, "add-on %s was never applied, so there is nothing to hand over", a.Name).
			WithHint("remove it instead")
	case remove && b.IsCNI && len(a.Objects) > 0:
		return fleet.Errorf(fleet.Refused, "removing %s would disconnect all pods of cluster %s", a.Name, c.Name).
			WithHint("detach it to manage it yourself")
	}
	return nil
}

func validate(a fleet.Addon) error {
	switch {
	case a.Repository == "":
		return fleet.Errorf(fleet.Invalid, "%q is not a built-in add-on", a.Name).
			WithHint("choose %s, or give the URL of a chart repository", fleet.JoinOr(Production()))
	case len(a.Name) > maxNameLength:
		return fleet.Errorf(fleet.Invalid, "an add-on name can have at most %d characters", maxNameLength)
	}
	if err := fleet.CheckName("add-on", a.Name); err != nil {
		return err
	}
	return fleet.CheckName("namespace", a.Namespace)
}
