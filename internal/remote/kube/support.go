package kube

import (
	"context"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"sigs.k8s.io/yaml"
)

// SupportFiles returns files for a support bundle, by name: the nodes, the pods of kube-system, and up to 2000 events.
func (c *Cluster) SupportFiles(ctx context.Context) (map[string][]byte, error) {
	out := map[string][]byte{}
	for name, list := range map[string]func() (runtime.Object, error){
		"nodes.yaml":      func() (runtime.Object, error) { return c.core.Nodes().List(ctx, metav1.ListOptions{}) },
		"systempods.yaml": func() (runtime.Object, error) { return c.core.Pods("kube-system").List(ctx, metav1.ListOptions{}) },
		"events.yaml":     func() (runtime.Object, error) { return c.core.Events("").List(ctx, metav1.ListOptions{Limit: 2000}) },
	} {
		all, err := list()
		if err != nil {
			return out, c.wrapError(ctx, err, "list the contents of %s", name)
		}
		text, err := yaml.Marshal(all)
		if err != nil {
			return out, err
		}
		out[name] = text
	}
	return out, nil
}
