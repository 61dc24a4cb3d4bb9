package operation

import (
	"cmp"
	"context"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// maxManifestErrorBytes limits Kubernetes' reason, which may quote a whole pod template before it says what is wrong.
const maxManifestErrorBytes = 400

// ApplyManifest is like k.ApplyManifest, but redacts the drift and the error: objects other than Secrets hold passwords too.
func ApplyManifest(ctx context.Context, k *kube.Cluster, manifest map[string]any, opts kube.ApplyOptions) (kube.Drift, error) {
	d, err := k.ApplyManifest(ctx, manifest, opts)
	if err == nil && d.Empty() {
		return d, nil
	}
	redactor, redactErr := diff.NewRedactor(d.JSON...)
	if redactErr != nil {
		return kube.Drift{Object: d.Object}, redactErr
	}
	if d.Before, d.After = redactor.Lines(d.Before), redactor.Lines(d.After); err == nil {
		return d, nil
	}
	text := redactor.String(err.Error())
	if half := maxManifestErrorBytes / 2; len(text) > maxManifestErrorBytes {
		text = strings.ToValidUTF8(text[:half]+" … "+text[len(text)-half:], "")
	}
	return d, fleet.Errorf(fleet.KindOf(err), "%s", text)
}

// ManifestStatus is the state of a control plane's inline manifests. It is zero if Talos has created all objects.
type ManifestStatus struct {
	Failure string // why a manifest cannot be applied
	Pending string // a valid object that does not exist yet
}

// InspectManifests finds the objects that Talos has not created, and gets the reason from a dry run. Talos' own status
// is not enough: it keeps listing a manifest that fails since it was edited.
func (r *Runner) InspectManifests(ctx context.Context, cluster fleet.Cluster, s fleet.Server) (status ManifestStatus, err error) {
	ctx, cancel := r.Prober.WithTimeout(ctx, probe.Series)
	defer cancel()
	node, err := r.ConnectWith(ctx, &cluster, s)
	if err != nil {
		return status, err
	}
	defer node.Close()
	manifests, err := node.InlineManifests(ctx)
	if err != nil || len(manifests) == 0 {
		return status, err
	}
	k, err := r.Kubernetes(ctx, cluster.ID)
	if err != nil {
		return status, err
	}
	defer k.Close()

	for _, m := range manifests {
		found, err := inspectManifest(ctx, k, m)
		if err != nil || found.Failure != "" {
			return found, err
		}
		status.Pending = cmp.Or(status.Pending, found.Pending)
	}
	return status, nil
}

func inspectManifest(ctx context.Context, k *kube.Cluster, m talos.InlineManifest) (status ManifestStatus, err error) {
	if !m.Parsed || isMalformedManifest(m.Text) {
		return ManifestStatus{Failure: "inline manifest " + m.Name + " fails: it is not valid Kubernetes YAML"}, nil
	}
	objects, hasInventory, err := k.NotInInventory(ctx, m.Objects)
	if err != nil {
		return status, err
	}
	if !hasInventory && !m.Applied {
		objects = m.Objects
	}
	for _, object := range objects {
		exists, err := k.Exists(ctx, object) // a failure can empty the inventory
		if err != nil {
			return status, err
		}
		if exists {
			continue
		}
		d, err := ApplyManifest(ctx, k, object, kube.ApplyOptions{DryRun: true})
		if fleet.KindOf(err) == fleet.Unavailable {
			return status, err
		}
		if err != nil {
			return ManifestStatus{Failure: "inline manifest " + m.Name + " fails: " + err.Error()}, nil
		}
		status.Pending = cmp.Or(status.Pending, d.Object)
	}
	return status, nil
}

// isMalformedManifest finds an edit that Talos cannot parse. Talos then keeps the previous objects, and only logs the error.
func isMalformedManifest(text string) bool {
	roots, err := yamlnode.Parse(text, yamlnode.File)
	for _, root := range roots {
		mayInheritKind := yamlnode.Get(root, "<<") != nil
		if len(root.Content) > 0 && yamlnode.Text(root, "kind") == "" && !mayInheritKind {
			return true
		}
	}
	return err != nil && yamlnode.AsLimit(err) == nil
}
