package kube

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"encoding/base64"
	"encoding/json"
	"io"
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// Helm stores each release's manifest in a Secret or ConfigMap and compares the next release with it. That fails if the manifest
// uses an API version that is no longer served, even if the objects are stored under another version.

const (
	helmReleaseSelector  = "owner=helm,status=deployed"
	helmPageSize         = 20 // each release may be a megabyte
	maxHelmManifestBytes = 8 << 20
)

// findHelmUses returns the objects in deployed Helm releases that use one of the removed API versions.
func (c *Cluster) findHelmUses(ctx context.Context, removed []Removal) (all []RemovedAPIUse, err error) {
	for _, list := range []func(context.Context, metav1.ListOptions) (releases [][]byte, continueToken string, err error){c.listHelmSecrets, c.listHelmConfigMaps} {
		for page := (metav1.ListOptions{LabelSelector: helmReleaseSelector, Limit: helmPageSize}); ; {
			callCtx, cancel := context.WithTimeout(ctx, c.timeout)
			releases, continueToken, err := list(callCtx, page)
			cancel()
			if err != nil {
				return nil, c.wrapError(ctx, err, "list Helm releases")
			}
			for _, r := range releases {
				all = append(all, findUsesInRelease(r, removed)...)
			}
			if page.Continue = continueToken; continueToken == "" {
				break
			}
		}
	}
	return all, nil
}

func (c *Cluster) listHelmSecrets(ctx context.Context, page metav1.ListOptions) (all [][]byte, continueToken string, err error) {
	l, err := c.core.Secrets(metav1.NamespaceAll).List(ctx, page)
	if err != nil {
		return nil, "", err
	}
	for _, s := range l.Items {
		all = append(all, s.Data["release"])
	}
	return all, l.Continue, nil
}

func (c *Cluster) listHelmConfigMaps(ctx context.Context, page metav1.ListOptions) (all [][]byte, continueToken string, err error) {
	l, err := c.core.ConfigMaps(metav1.NamespaceAll).List(ctx, page)
	if err != nil {
		return nil, "", err
	}
	for _, m := range l.Items {
		all = append(all, []byte(m.Data["release"]))
	}
	return all, l.Continue, nil
}

// findUsesInRelease returns the objects of one stored release that use a removed API version. It ignores data that it cannot decode.
func findUsesInRelease(stored []byte, removed []Removal) (all []RemovedAPIUse) {
	data, err := base64.StdEncoding.DecodeString(string(stored))
	if err != nil {
		return nil
	}
	if unpacked, err := gzip.NewReader(bytes.NewReader(data)); err == nil {
		if data, err = io.ReadAll(io.LimitReader(unpacked, maxHelmManifestBytes)); err != nil {
			return nil
		}
	}
	var release struct {
		Name      string `json:"Name"`
		Namespace string `json:"Namespace"`
		Manifest  string `json:"Manifest"`
	}
	if json.Unmarshal(data, &release) != nil {
		return nil
	}
	for doc, err := range yamlnode.NewParser(yamlnode.Stored).Documents(release.Manifest) {
		if err != nil {
			break
		}
		field := func(path ...string) string { return yamlnode.Text(doc.Content[0], path...) }
		if i := slices.IndexFunc(removed, func(r Removal) bool { return r.Version == field("apiVersion") && r.Kind == field("kind") }); i >= 0 {
			all = append(all, RemovedAPIUse{
				Removal: removed[i], Namespace: cmp.Or(field("metadata", "namespace"), release.Namespace), Name: field("metadata", "name"),
				Writer: "Helm release " + release.Namespace + "/" + release.Name,
			})
		}
	}
	return all
}
