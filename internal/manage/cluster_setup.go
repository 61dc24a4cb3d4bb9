package manage

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/machineconfig/recipe"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Setup holds the validated patches and add-ons of a new cluster. The zero value has none.
type Setup struct {
	Records      *store.Records // with the cluster and its patches; nil if it has no patches
	Notes        []string
	TokenWarning string

	contents fleet.Contents
	addons   *AddonEdit
}

// PrepareSetup renders the patches and charts of n.Setup for c, the result of PreviewCluster. It writes nothing, and needs
// no token consent. accountID is the Cloud project of the cluster's servers, or "" if that is not known.
func (m *Manager) PrepareSetup(ctx context.Context, c fleet.Cluster, n *client.NewCluster, accountID string) (s Setup, err error) {
	if n == nil || n.Setup == nil {
		return s, nil
	}
	names, err := addon.ForSetup(*n.Setup)
	if err != nil {
		return s, err
	}
	if s.contents.Patches, err = setupPatches(ctx, c, *n.Setup); err != nil {
		return s, err
	}
	if len(s.contents.Patches) > 0 {
		if s.Records, err = m.tryClusterPatches(ctx, c, s.contents); err != nil {
			return s, err
		}
	}
	if len(names) == 0 {
		return s, nil
	}

	requests := lists.Map(names, func(name string) AddonRequest {
		request := AddonRequest{Name: name, AddonChange: client.AddonChange{Action: client.AddonInstall}}
		if addon.HoldsToken(name) {
			request.TokenConsent = n.Setup.TokenConsent
		}
		return request
	})
	if s.addons, err = m.PrepareAddons(ctx, AddonTarget{Cluster: c, AccountID: accountID}, requests...); err != nil {
		return s, err
	}
	s.TokenWarning = s.addons.TokenWarning
	if slices.Contains(names, client.AddonCloudController) && n.Firewall && c.CloudNetwork == "" {
		s.Notes = append(s.Notes, nodePortsWarning(c.Name))
	}
	return s, nil
}

// previewSetup is PrepareSetup for a caller without a preview of the cluster.
func (m *Manager) previewSetup(ctx context.Context, n client.NewCluster, accountID string) (Setup, error) {
	c, err := m.PreviewCluster(ctx, n)
	if err != nil {
		return Setup{}, err
	}
	return m.PrepareSetup(ctx, c, &n, accountID)
}

// setupPatches returns the patches of the recipes that a setup needs, followed by the user's, which can override them.
func setupPatches(ctx context.Context, c fleet.Cluster, setup client.ClusterSetup) (all []fleet.Patch, err error) {
	if len(setup.Patches) > 0 { // readers may get quotes, but a patch could make an error reveal a secret variable
		if err := rights.CheckAction(ctx, "create-cluster"); err != nil {
			return nil, err
		}
	}
	all, err = RecipePatches(c.ConfigFormVersion(), setup)
	for _, p := range setup.Patches {
		all = append(all, field.Convert[fleet.Patch](p))
	}
	return all, err
}

// RecipePatches returns the patches of the recipes that a new cluster needs for its setup, in a config version.
func RecipePatches(version string, setup client.ClusterSetup) (all []fleet.Patch, err error) {
	for _, name := range setupRecipes(setup) {
		r, err := recipe.Get(name)
		if err != nil {
			return nil, err
		}
		result, err := r.Apply(version, nil)
		if err != nil {
			return nil, err
		}
		for _, p := range result.Patches {
			all = append(all, fleet.Patch{Name: p.Name, Text: p.Text, Role: p.Role})
		}
	}
	return all, nil
}

func setupRecipes(setup client.ClusterSetup) (names []string) {
	if setup.CNI == fleet.Cilium {
		names = append(names, fleet.RecipeNoCNI, "no-kube-proxy")
	}
	if slices.Contains(setup.Addons, client.AddonMetricsServer) {
		names = append(names, "kubelet-certificates")
	}
	if setup.ScheduleOnControlPlanes {
		names = append(names, fleet.RecipeControlPlanePods)
	}
	return names
}

// tryClusterPatches renders the layer of an unsaved cluster for both roles, and returns the records that include it.
func (m *Manager) tryClusterPatches(ctx context.Context, c fleet.Cluster, contents fleet.Contents) (*store.Records, error) {
	ref := patches.LayerRef{Scope: fleet.ScopeCluster, Owner: c.Name}
	if err := patches.CheckLimits(ctx, ref, contents); err != nil {
		return nil, err
	}
	if err := patches.ValidateContents(ref, contents); err != nil {
		return nil, err
	}
	before, err := m.Renderer.Records(rights.Unscoped(ctx)) // errors are redacted with all secrets
	if err != nil {
		return nil, err
	}

	if c.Endpoint == fleet.PendingEndpoint {
		c.Endpoint = fleet.EndpointAt("203.0.113.1")
	}
	after := before.Clone()
	after.Clusters[c.ID] = c
	after.SetContents(fleet.ScopeCluster, c.ID, contents)
	return after, m.BulkTrial(patches.BulkChange{Before: before, After: after}).Check(ctx)
}

// authorize checks the caller's permissions for the add-ons, and the token consent.
func (s Setup) authorize(ctx context.Context) error {
	if s.addons == nil {
		return nil
	}
	return s.addons.Authorize(ctx)
}

func (s Setup) save(ctx context.Context, e *store.Edit, actor string, c fleet.Cluster) error {
	if len(s.contents.Patches) > 0 {
		_, err := e.SaveLayer(ctx, store.LayerEdit{
			Scope: fleet.ScopeCluster, OwnerID: c.ID, Contents: s.contents,
			Verb: store.VerbSave, Actor: actor, Reason: "created with the cluster",
		})
		if err != nil {
			return err
		}
	}
	if s.addons == nil {
		return nil
	}
	return s.addons.Save(ctx, e, actor, c.ID)
}
