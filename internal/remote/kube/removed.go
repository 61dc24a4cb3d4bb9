package kube

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Removal is an API version of a kind that Kubernetes stops serving in some minor release.
type Removal struct {
	Version string // "flowcontrol.apiserver.k8s.io/v1beta3"
	Kind    string // "FlowSchema"
	Minor   int    // 32: no longer served by v1.32
}

// RemovedAPIUse is an object that a client writes through an API version that will be removed. Applying it again will then fail.
type RemovedAPIUse struct {
	Removal
	Namespace, Name string // Namespace is "" for cluster-scoped objects
	Writer          string // the client, such as "kubectl-client-side-apply"
}

func (u RemovedAPIUse) String() string {
	name := u.Name
	if u.Namespace != "" {
		name = u.Namespace + "/" + u.Name
	}
	return fmt.Sprintf("%s %s (%s)", u.Kind, name, u.Version)
}

// FindRemovedAPIUses returns the objects that are written, or were installed by Helm, through API versions removed between two
// minor versions. A version that is not served now has no writers.
func (c *Cluster) FindRemovedAPIUses(ctx context.Context, fromMinor, toMinor int, removals []Removal) (all []RemovedAPIUse, err error) {
	byVersion, removed := map[string][]Removal{}, []Removal{}
	for _, r := range removals {
		if r.Minor > fromMinor && r.Minor <= toMinor {
			byVersion[r.Version], removed = append(byVersion[r.Version], r), append(removed, r)
		}
	}
	if len(removed) == 0 {
		return nil, nil
	}
	for version, removed := range byVersion {
		found, err := c.findUsesOfVersion(ctx, version, removed)
		if err != nil {
			return nil, err
		}
		all = append(all, found...)
	}
	installed, err := c.findHelmUses(ctx, removed)
	if err != nil {
		return nil, err
	}
	all = append(all, installed...)
	slices.SortFunc(all, func(a, b RemovedAPIUse) int { return strings.Compare(a.String(), b.String()) })
	return all, nil
}

func (c *Cluster) findUsesOfVersion(ctx context.Context, version string, removed []Removal) (all []RemovedAPIUse, err error) {
	var served metav1.APIResourceList
	if err := c.getJSONAs(ctx, &served, "application/json", "/apis/"+version); err != nil {
		if fleet.KindOf(err) == fleet.NotFound {
			return nil, nil
		}
		return nil, err
	}
	for _, r := range served.APIResources {
		i := slices.IndexFunc(removed, func(removal Removal) bool { return removal.Kind == r.Kind })
		if i < 0 || strings.Contains(r.Name, "/") || !slices.Contains(r.Verbs, "list") {
			continue
		}
		var l metav1.PartialObjectMetadataList
		if err := c.getJSONAs(ctx, &l, "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1", "/apis/"+version+"/"+r.Name); err != nil {
			return nil, err
		}
		for _, o := range l.Items {
			if writer := findWriter(&o.ObjectMeta, version); writer != "" {
				all = append(all, RemovedAPIUse{Removal: removed[i], Namespace: o.Namespace, Name: o.Name, Writer: writer})
			}
		}
	}
	return all, nil
}

// findWriter returns the client that writes an object through the given API version, or "". It ignores the API server, because a
// new one recreates its own objects.
func findWriter(o *metav1.ObjectMeta, version string) string {
	for _, f := range o.ManagedFields {
		own := f.Manager == "kube-apiserver" || strings.HasPrefix(f.Manager, "api-priority-and-fairness-")
		if f.APIVersion == version && f.Subresource == "" && !own {
			return f.Manager
		}
	}
	var applied metav1.TypeMeta
	if json.Unmarshal([]byte(o.Annotations["kubectl.kubernetes.io/last-applied-configuration"]), &applied) == nil && applied.APIVersion == version {
		return "kubectl apply"
	}
	return ""
}

func (c *Cluster) getJSONAs(ctx context.Context, into any, accept, path string) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	data, err := doRaw(ctx, c.core.RESTClient().Get().AbsPath(path).SetHeader("Accept", accept))
	if err != nil {
		return c.wrapError(ctx, err, "read %s", path)
	}
	return json.Unmarshal(data, into)
}
