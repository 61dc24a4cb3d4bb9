package kube

import (
	"context"
	"encoding/json"

	"k8s.io/apimachinery/pkg/types"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// daemonSet is what is read of a DaemonSet.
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

// RenewDaemon gives a container of a DaemonSet another image, unless it has that, and says on how many nodes it does not run yet. Where there is no
// such DaemonSet, there is nothing to renew.
func (c *Cluster) RenewDaemon(ctx context.Context, namespace, name, container, image string) (left int, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	path := []string{"apis", "apps", "v1", "namespaces", namespace, "daemonsets", name}
	data, err := c.core.RESTClient().Get().AbsPath(path...).DoRaw(ctx)
	if err != nil {
		if err = c.explain(ctx, err, "read DaemonSet %s", name); fleet.KindOf(err) == fleet.NotFound {
			return 0, nil
		}
		return 0, err
	}
	var d daemonSet
	if err := json.Unmarshal(data, &d); err != nil {
		return 0, fleet.Errorf(fleet.Unavailable, "read DaemonSet %s: %w", name, err)
	}

	for _, has := range d.Spec.Template.Spec.Containers {
		if has.Name != container || has.Image == image {
			continue
		}
		patch, err := json.Marshal(map[string]any{"spec": map[string]any{"template": map[string]any{"spec": map[string]any{
			"containers": []map[string]string{{"name": container, "image": image}},
		}}}})
		if err != nil {
			return 0, err
		}
		if _, err := c.core.RESTClient().Patch(types.StrategicMergePatchType).AbsPath(path...).Param("fieldManager", manager).Body(patch).DoRaw(ctx); err != nil {
			return 0, c.explain(ctx, err, "change the image of DaemonSet %s", name)
		}
		return max(1, d.Status.DesiredNumberScheduled), nil
	}
	if d.Status.ObservedGeneration < d.Metadata.Generation {
		return max(1, d.Status.DesiredNumberScheduled), nil
	}
	return d.Status.DesiredNumberScheduled - min(d.Status.UpdatedNumberScheduled, d.Status.NumberAvailable), nil
}
