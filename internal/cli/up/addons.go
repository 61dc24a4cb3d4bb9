package up

import (
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
)

// savedAddons returns the add-ons that the cluster has or will get.
func (u *upRun) savedAddons(ctx context.Context) ([]client.Addon, error) {
	if !u.manager.ClusterSetup {
		return nil, nil
	}
	all, err := u.client.Addons(ctx, u.cluster.ID)
	return lists.Filter(all.Items, func(a client.Addon) bool {
		return a.IsManaged() && a.State != client.AddonRemoving
	}), err
}

func containsAddon(all []client.Addon, name string) bool {
	return slices.ContainsFunc(all, func(a client.Addon) bool { return a.Name == name })
}

func isFailedAddon(a client.Addon) bool { return a.State == client.AddonFailed }

// retryFailedAddons applies the failed add-ons again if the flags name them.
func (u *upRun) retryFailedAddons(ctx context.Context) error {
	wanted, err := addon.ForSetup(u.flags.Setup.ClusterSetup)
	if err != nil || len(wanted) == 0 {
		return err
	}
	saved, err := u.savedAddons(ctx)
	for _, a := range saved {
		if !isFailedAddon(a) || !slices.Contains(wanted, a.Name) {
			continue
		}
		u.Notef("Retrying add-on %s.", a.Name)
		change := client.AddonChange{Action: client.AddonUpgrade, TokenConsent: u.flags.Setup.TokenConsent}
		plan, err := u.client.ChangeAddon(ctx, u.cluster.ID, a.Name, change)
		if err == nil && plan.Operation != nil { // if it fails, the add-on shows why
			_, err = u.client.WaitOperation(ctx, plan.Operation.ID, func(client.Event) {})
		}
		if err != nil {
			return err
		}
		u.retriedAddonsAt = u.Now()
	}
	return err
}

// readHealth sets u.addons, and returns the cluster's health with their problems.
func (u *upRun) readHealth(ctx context.Context) (h client.ClusterHealth, err error) {
	if h, err = u.client.ClusterHealth(ctx, u.cluster.ID); err != nil {
		return h, err
	}
	u.addons, err = u.savedAddons(ctx)
	return withAddonProblems(h, u.addons), err
}

// withAddonProblems adds the add-ons that are not ready, which the health check reports only after a grace period.
func withAddonProblems(h client.ClusterHealth, addons []client.Addon) client.ClusterHealth {
	lacksOwnCNI := containsAddon(addons, client.AddonCilium) && slices.Contains(h.Kubernetes.Awaits, "CNI")
	if lacksOwnCNI || slices.ContainsFunc(addons, isFailedAddon) {
		h.Kubernetes.Awaits = nil // installing something else would not complete the cluster
	}
	for _, a := range addons {
		problems := a.Problems
		if len(problems) == 0 && a.State != client.AddonInstalled {
			problems = []string{"its install is " + a.State}
		}
		for _, problem := range problems {
			if !slices.ContainsFunc(h.Problems, func(known string) bool { return strings.Contains(known, problem) }) {
				h.Problems = append(h.Problems, "add-on "+a.Name+": "+problem)
			}
		}
	}
	return h
}

func (u *upRun) noteAddonWarnings() {
	for _, a := range u.addons {
		for _, warning := range a.Warnings {
			u.NoteWrapped("Warning: add-on " + a.Name + ": " + warning)
		}
	}
}
