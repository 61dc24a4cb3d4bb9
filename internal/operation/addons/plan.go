package addons

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

// tokenSecret is shared by the add-ons that hold the token.
var tokenSecret = fleet.ObjectRef{APIVersion: "v1", Kind: "Secret", Namespace: addon.Namespace, Name: addon.TokenSecret}

// plan is the difference between an add-on's record and its cluster. The API server has validated all of it.
type plan struct {
	rendering
	wanted      []wantedObject
	obsolete    []obsoleteObject
	isTakenOver bool // another tool manages some obsolete objects
}

type wantedObject struct {
	kube.ChartObject
	owner    string
	manifest map[string]any
	drift    kube.Drift
}

type obsoleteObject struct {
	kube.ChartObject
	keptBecause string
}

func (p *Applier) plan(ctx context.Context, k *kube.Cluster, c fleet.Cluster, a fleet.Addon, archive []byte) (*plan, error) {
	// This comes first, because rendering is too expensive to repeat while the API is down.
	namespace, err := k.ReadChartObject(ctx, fleet.ObjectRef{APIVersion: "v1", Kind: "Namespace", Name: a.Namespace})
	if err != nil {
		return nil, err
	}
	if !namespace.Exists() && a.Namespace == addon.Namespace {
		return nil, fleet.Errorf(fleet.Unavailable, "the Kubernetes API of %s is still starting", c.Name)
	}

	out := &plan{}
	if a.State != fleet.AddonRemoving {
		if out.rendering, err = p.render(ctx, k, c, a, archive); err != nil {
			return nil, err
		}
		if !namespace.Exists() {
			out.addNamespace(namespace.ObjectRef)
		}
		if err := out.compareWanted(ctx, k, a); err != nil {
			return nil, err
		}
	}
	all, err := p.ops.Store.AllAddons(ctx, c.ID)
	if err != nil {
		return nil, err
	}
	isTokenShared := slices.ContainsFunc(all, func(other fleet.Addon) bool {
		return other.Name != a.Name && other.Token != ""
	})
	return out, out.findObsolete(ctx, k, a, isTokenShared)
}

func (p *plan) compareWanted(ctx context.Context, k *kube.Cluster, a fleet.Addon) error {
	newNamespaces := map[string]bool{}
	for _, manifest := range p.manifests {
		o, err := k.ReadChartObject(ctx, kube.RefOf(manifest, a.Namespace))
		if err != nil {
			return err
		}
		owner := ownerOf(a, o.ObjectRef)
		if other := o.OtherOwner(owner); other != "" {
			return ownedError(a, o.ObjectRef, other)
		}
		if o.IsTerminating() {
			return fleet.Errorf(fleet.Conflict, "%s is being deleted", o.String()).WithHint("try again when it is gone")
		}
		if o.Kind == "Namespace" {
			newNamespaces[o.Name] = !o.Exists()
		}

		drift, err := o.Diff(ctx, owner, manifest, newNamespaces[o.Namespace])
		if err != nil {
			return rejected(o.ObjectRef, err)
		}
		p.wanted = append(p.wanted, wantedObject{o, owner, manifest, drift})
	}
	return nil
}

func ownedError(a fleet.Addon, ref fleet.ObjectRef, other string) error {
	err := fleet.Errorf(fleet.Refused, "%s already exists, and is managed by %s", ref.String(), other)
	if a.AppliedAt.IsZero() {
		return err.WithHint("keep using that installation, or uninstall it first")
	}
	return err.WithHint("detach add-on %s if you have handed it over. Otherwise, delete the object first", a.Name)
}

func (p *plan) findObsolete(ctx context.Context, k *kube.Cluster, a fleet.Addon, isTokenShared bool) error {
	recorded := a.Objects
	if a.Token != "" { // an add-on that was removed earlier may have left the Secret to this one
		recorded = lists.Union([]fleet.ObjectRef{tokenSecret}, recorded)
	}
	for _, ref := range recorded {
		if slices.ContainsFunc(p.wanted, func(o wantedObject) bool { return o.Is(ref) }) {
			continue
		}
		o, err := k.ReadChartObject(ctx, ref)
		if err != nil && fleet.KindOf(err) != fleet.NotFound {
			return err
		}
		reason := ""
		switch other := o.OtherOwner(ownerOf(a, ref)); {
		case !o.Exists(), ref.Kind == "Namespace" && ref.Name == a.Namespace:
			continue
		case other != "":
			reason, p.isTakenOver = "it is managed by "+other, p.isTakenOver || ref != tokenSecret
		case o.MustBeKept():
			reason = "it may hold data"
		}
		p.obsolete = append(p.obsolete, obsoleteObject{o, reason})
	}

	for i, o := range p.obsolete {
		switch {
		case o.keptBecause != "":
		case p.isTakenOver && a.State == fleet.AddonRemoving: // a tool may not mark the objects that it leaves as they are
			p.obsolete[i].keptBecause = "another tool has taken over the add-on"
		case o.ObjectRef == tokenSecret && isTokenShared:
			p.obsolete[i].keptBecause = "another controller uses the token"
		}
	}
	return nil
}

// ownerOf returns the mark of an add-on's object. The token's mark is not a valid add-on name.
func ownerOf(a fleet.Addon, ref fleet.ObjectRef) string {
	if ref == tokenSecret && a.Token != "" {
		return "hetzner.token"
	}
	return a.Name
}
