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
	"k8s.io/apimachinery/pkg/util/yaml"
)

// Helm keeps what it has installed in a Secret, or a ConfigMap, for each release, and compares the next release with that: it fails if Kubernetes does
// not serve a version in it any more, even where the objects themselves are stored by another one.

const (
	helmLabels   = "owner=helm,status=deployed"
	helmReleases = 20      // read at a time: each may have a megabyte
	helmMost     = 8 << 20 // of one manifest
)

// helmUsers finds the releases that Helm knows by versions which go away.
func (c *Cluster) helmUsers(ctx context.Context, gone []Removal) (all []User, err error) {
	for _, list := range []func(context.Context, metav1.ListOptions) (releases [][]byte, more string, err error){c.helmSecrets, c.helmConfigMaps} {
		for page := (metav1.ListOptions{LabelSelector: helmLabels, Limit: helmReleases}); ; {
			call, cancel := context.WithTimeout(ctx, callTime)
			releases, more, err := list(call, page)
			cancel()
			if err != nil {
				return nil, c.explain(ctx, err, "list the releases of Helm")
			}
			for _, r := range releases {
				all = append(all, usersIn(r, gone)...)
			}
			if page.Continue = more; more == "" {
				break
			}
		}
	}
	return all, nil
}

func (c *Cluster) helmSecrets(ctx context.Context, page metav1.ListOptions) (all [][]byte, more string, err error) {
	l, err := c.core.Secrets(metav1.NamespaceAll).List(ctx, page)
	if err != nil {
		return nil, "", err
	}
	for _, s := range l.Items {
		all = append(all, s.Data["release"])
	}
	return all, l.Continue, nil
}

func (c *Cluster) helmConfigMaps(ctx context.Context, page metav1.ListOptions) (all [][]byte, more string, err error) {
	l, err := c.core.ConfigMaps(metav1.NamespaceAll).List(ctx, page)
	if err != nil {
		return nil, "", err
	}
	for _, m := range l.Items {
		all = append(all, []byte(m.Data["release"]))
	}
	return all, l.Continue, nil
}

// usersIn are the objects of one release. What cannot be read is no release.
func usersIn(stored []byte, gone []Removal) (all []User) {
	data, err := base64.StdEncoding.DecodeString(string(stored))
	if err != nil {
		return nil
	}
	if unpacked, err := gzip.NewReader(bytes.NewReader(data)); err == nil {
		if data, err = io.ReadAll(io.LimitReader(unpacked, helmMost)); err != nil {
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
	for docs := yaml.NewYAMLOrJSONDecoder(bytes.NewReader([]byte(release.Manifest)), 4096); ; {
		var o metav1.PartialObjectMetadata
		if docs.Decode(&o) != nil { // it is the end
			return all
		}
		if i := slices.IndexFunc(gone, func(r Removal) bool { return r.Version == o.APIVersion && r.Kind == o.Kind }); i >= 0 {
			all = append(all, User{Removal: gone[i], Namespace: cmp.Or(o.Namespace, release.Namespace), Name: o.Name, By: "Helm, in its release " + release.Namespace + "/" + release.Name})
		}
	}
}
