package kube

import (
	"context"
	"encoding/json"

	"k8s.io/apimachinery/pkg/types"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// daemonSet is the subset of a DaemonSet that we read.
type daemonSet struct {
	Metadata struct {
		Generation int64 `json:"Generation"`
	} `json:"Metadata"`
	Spec struct {
		Template struct {
			Spec struct {
				Containers []struct {
					Name  string `json:"Name"`
					Image string `json:"Image"`
				} `json:"Containers"`
			} `json:"Spec"`
		} `json:"Template"`
	} `json:"Spec"`
	Status struct {
		ObservedGeneration     int64 `json:"ObservedGeneration"`
		DesiredNumberScheduled int   `json:"DesiredNumberScheduled"`
		UpdatedNumberScheduled int   `json:"UpdatedNumberScheduled"`
		NumberAvailable        int   `json:"NumberAvailable"`
	} `json:"Status"`
}

// UpdateDaemonSetImage sets the image of a DaemonSet's container and returns the number of nodes that do not run it yet. It is
// idempotent, and returns 0 if the DaemonSet does not exist.
func (c *Cluster) UpdateDaemonSetImage(ctx context.Context, namespace, name, container, image string) (pending int, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	path := []string{"apis", "apps", "v1", "namespaces", namespace, "daemonsets", name}
	data, err := doRaw(ctx, c.core.RESTClient().Get().AbsPath(path...))
	if err != nil {
		if err = c.wrapError(ctx, err, "read DaemonSet %s", name); fleet.KindOf(err) == fleet.NotFound {
			return 0, nil
		}
		return 0, err
	}
	var d daemonSet
	if err := json.Unmarshal(data, &d); err != nil {
		return 0, fleet.Errorf(fleet.Unavailable, "read DaemonSet %s: %w", name, err)
	}

	for _, current := range d.Spec.Template.Spec.Containers {
		if current.Name != container || current.Image == image {
			continue
		}
		patch, err := json.Marshal(map[string]any{"spec": map[string]any{"template": map[string]any{"spec": map[string]any{
			"containers": []map[string]string{{"name": container, "image": image}},
		}}}})
		if err != nil {
			return 0, err
		}
		req := c.core.RESTClient().Patch(types.StrategicMergePatchType).AbsPath(path...)
		if _, err := doRaw(ctx, req.Param("fieldManager", fieldManager).Body(patch)); err != nil {
			return 0, c.wrapError(ctx, err, "change the image of DaemonSet %s", name)
		}
		return max(1, d.Status.DesiredNumberScheduled), nil
	}
	if d.Status.ObservedGeneration < d.Metadata.Generation {
		return max(1, d.Status.DesiredNumberScheduled), nil
	}
	return d.Status.DesiredNumberScheduled - min(d.Status.UpdatedNumberScheduled, d.Status.NumberAvailable), nil
}
