package kube

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	numbers "k8s.io/apimachinery/pkg/util/json"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ObjectQuery selects all or some Kubernetes objects of one kind.
type ObjectQuery struct {
	Kind      string // API version and kind: apps/v1/Deployment
	Namespace string // "": all namespaces, or the default namespace if Name is set
	Name      string
	Selector  string
}

// maxObjects is the page size of lists, and the most that Objects returns.
const maxObjects = 500

// Objects returns the objects that q selects. The error is fleet.NotFound if a named object does not exist.
func (c *Cluster) Objects(ctx context.Context, q ObjectQuery) ([]map[string]any, error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	version, kind := path.Dir(q.Kind), path.Base(q.Kind)
	root := apiPath(version)
	resource, err := c.discoverResource(ctx, root, kind)
	if err != nil {
		return nil, err
	}

	urlPath := root
	if resource.Namespaced && (q.Namespace != "" || q.Name != "") {
		urlPath += "/namespaces/" + cmp.Or(q.Namespace, corev1.NamespaceDefault)
	}
	urlPath += "/" + resource.Name
	if q.Name != "" {
		object := map[string]any{}
		return []map[string]any{object}, c.getJSON(ctx, urlPath+"/"+q.Name, "", &object)
	}
	var l struct {
		Metadata metav1.ListMeta  `json:"metadata"`
		Items    []map[string]any `json:"items"`
	}
	if err := c.getJSON(ctx, urlPath, q.Selector, &l); err != nil {
		return nil, err
	}
	if l.Metadata.Continue != "" {
		return nil, fleet.Errorf(fleet.Invalid, "there are more than %d objects of kind %s", maxObjects, q.Kind).WithHint("filter by namespace, name or selector")
	}
	for _, o := range l.Items { // list items lack kind and apiVersion
		o["kind"], o["apiVersion"] = kind, version
	}
	return l.Items, nil
}

// apiPath returns the URL path of an API version such as "apps/v1" or "v1".
func apiPath(version string) string {
	if !strings.Contains(version, "/") { // the core group has no name
		return "/api/" + version
	}
	return "/apis/" + version
}

// discoverResource looks up the resource name of a kind, and whether it is namespaced.
func (c *Cluster) discoverResource(ctx context.Context, root, kind string) (metav1.APIResource, error) {
	var known metav1.APIResourceList
	if err := c.getJSON(ctx, root, "", &known); err != nil && fleet.KindOf(err) != fleet.NotFound {
		return metav1.APIResource{}, err
	}
	i := slices.IndexFunc(known.APIResources, func(r metav1.APIResource) bool { return r.Kind == kind && !strings.Contains(r.Name, "/") })
	if i < 0 {
		return metav1.APIResource{}, fleet.Errorf(fleet.NotFound, "the cluster has no %s in version %s", kind, strings.SplitN(root, "/", 3)[2]).
			WithHint("kubectl api-resources lists the available kinds and versions")
	}
	return known.APIResources[i], nil
}

func (c *Cluster) getJSON(ctx context.Context, urlPath, selector string, into any) error {
	return c.getJSONPage(ctx, urlPath, selector, "", into)
}

// getJSONPage is like getJSON, but continues a list from an earlier page.
func (c *Cluster) getJSONPage(ctx context.Context, urlPath, selector, continueToken string, into any) error {
	call := c.core.RESTClient().Get().AbsPath(urlPath).SetHeader("Accept", "application/json").Param("limit", strconv.Itoa(maxObjects))
	if selector != "" {
		call = call.Param("labelSelector", selector)
	}
	if continueToken != "" {
		call = call.Param("continue", continueToken)
	}
	data, err := doRaw(ctx, call)
	if err != nil {
		return c.wrapError(ctx, err, "read %s", urlPath)
	}
	return numbers.Unmarshal(data, into) // keeps integers as integers, which CEL expressions need
}

// UnreadyPods lists the pods that should run but are not Ready, as "namespace/name". It skips finished and terminating pods,
// because others replace them, and the pods on the excepted nodes.
func (c *Cluster) UnreadyPods(ctx context.Context, except ...string) (all []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	for page := (metav1.ListOptions{Limit: maxObjects}); ; {
		l, err := c.core.Pods("").List(ctx, page)
		if err != nil {
			return nil, c.wrapError(ctx, err, "list pods")
		}
		for i := range l.Items {
			p := &l.Items[i]
			ended := p.DeletionTimestamp != nil || p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
			if !ended && !isPodReady(p) && !slices.Contains(except, p.Spec.NodeName) {
				all = append(all, types.NamespacedName{Namespace: p.Namespace, Name: p.Name}.String())
			}
		}
		if page.Continue = l.Continue; page.Continue == "" {
			return all, nil
		}
	}
}
