package kube

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// restartedAtAnnotation is the annotation that kubectl rollout restart sets to replace pods.
const restartedAtAnnotation = "kubectl.kubernetes.io/restartedAt"

// workload is the subset of a Deployment, DaemonSet or StatefulSet that we read.
type workload struct {
	Metadata struct {
		Namespace  string `json:"namespace"`
		Name       string `json:"name"`
		Generation int64  `json:"generation"`
	} `json:"metadata"`
	Spec struct {
		Template struct {
			Metadata struct {
				Annotations map[string]string `json:"annotations"`
			} `json:"metadata"`
		} `json:"template"`
		UpdateStrategy struct {
			Type string `json:"type"`
		} `json:"updateStrategy"`
	} `json:"spec"`
	Status struct {
		ObservedGeneration     int64 `json:"observedGeneration"`
		Replicas               int   `json:"replicas"`               // of a Deployment or StatefulSet
		UpdatedReplicas        int   `json:"updatedReplicas"`        //
		AvailableReplicas      int   `json:"availableReplicas"`      //
		DesiredNumberScheduled int   `json:"desiredNumberScheduled"` // of a DaemonSet
		UpdatedNumberScheduled int   `json:"updatedNumberScheduled"` //
		NumberAvailable        int   `json:"numberAvailable"`        //
	} `json:"status"`
}

// isRollingOut reports whether old pods still run, or new pods are not available yet.
func (w workload) isRollingOut() bool {
	s := w.Status
	return s.ObservedGeneration < w.Metadata.Generation || s.UpdatedReplicas < s.Replicas || s.AvailableReplicas < s.Replicas ||
		s.UpdatedNumberScheduled < s.DesiredNumberScheduled || s.NumberAvailable < s.DesiredNumberScheduled
}

// RestartWorkloads does a kubectl rollout restart of every workload in a namespace ("" for all) that has not been restarted
// since the given time. It returns the workloads that are still rolling out, and the OnDelete workloads, which a person must
// restart.
func (c *Cluster) RestartWorkloads(ctx context.Context, namespace string, since time.Time) (pending, manual []string, err error) {
	for _, kind := range []string{"deployments", "daemonsets", "statefulsets"} {
		all, err := c.listWorkloads(ctx, namespace, kind)
		if err != nil {
			return nil, nil, err
		}
		for _, w := range all {
			name := w.Metadata.Namespace + "/" + w.Metadata.Name
			if w.Spec.UpdateStrategy.Type == "OnDelete" {
				manual = append(manual, name)
				continue
			}
			restarted, _ := time.Parse(time.RFC3339, w.Spec.Template.Metadata.Annotations[restartedAtAnnotation])
			if restarted.Before(since.Truncate(time.Second)) {
				pending = append(pending, name)
				if err := c.restartWorkload(ctx, "/apis/apps/v1/namespaces/"+w.Metadata.Namespace+"/"+kind+"/"+w.Metadata.Name, since); err != nil {
					return nil, nil, err
				}
			} else if w.isRollingOut() {
				pending = append(pending, name)
			}
		}
	}
	return pending, manual, nil
}

// DeleteDaemonPods deletes the DaemonSet pods in a namespace that RestartWorkloads with the same since has not replaced yet.
// Kubernetes replaces them one by one and stalls at a node that is down, whose pod stays unavailable. except lists DaemonSets to
// skip, as namespace/name.
func (c *Cluster) DeleteDaemonPods(ctx context.Context, namespace string, since time.Time, except []string) error {
	callCtx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	pods, err := c.core.Pods(namespace).List(callCtx, metav1.ListOptions{})
	if err != nil {
		return c.wrapError(callCtx, err, "list the pods of namespace %s", namespace)
	}

	for _, p := range pods.Items {
		owner := metav1.GetControllerOf(&p)
		if owner == nil || owner.Kind != "DaemonSet" || p.DeletionTimestamp != nil || slices.Contains(except, namespace+"/"+owner.Name) {
			continue
		}
		if restarted, _ := time.Parse(time.RFC3339, p.Annotations[restartedAtAnnotation]); restarted.Before(since.Truncate(time.Second)) {
			if err := c.deleteDaemonPod(ctx, namespace, p.Name); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *Cluster) deleteDaemonPod(ctx context.Context, namespace, name string) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	err := c.core.Pods(namespace).Delete(ctx, name, metav1.DeleteOptions{})
	if err == nil || apierrors.IsNotFound(err) {
		return nil
	}
	return c.wrapError(ctx, err, "delete pod %s/%s", namespace, name)
}

func (c *Cluster) listWorkloads(ctx context.Context, namespace, kind string) (all []workload, err error) {
	urlPath := "/apis/apps/v1/"
	if namespace != "" {
		urlPath += "namespaces/" + namespace + "/"
	}
	for next := ""; ; {
		var l struct {
			Metadata metav1.ListMeta `json:"metadata"`
			Items    []workload      `json:"items"`
		}
		callCtx, cancel := context.WithTimeout(ctx, c.timeout)
		err := c.getJSONPage(callCtx, urlPath+kind, "", next, &l)
		cancel()
		if err != nil {
			return nil, err
		}
		all = append(all, l.Items...)
		if next = l.Metadata.Continue; next == "" {
			return all, nil
		}
	}
}

func (c *Cluster) restartWorkload(ctx context.Context, urlPath string, when time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	patch, err := json.Marshal(map[string]any{"spec": map[string]any{"template": map[string]any{"metadata": map[string]any{
		"annotations": map[string]string{restartedAtAnnotation: when.UTC().Format(time.RFC3339)},
	}}}})
	if err != nil {
		return err
	}
	_, err = doRaw(ctx, c.core.RESTClient().Patch(types.StrategicMergePatchType).AbsPath(urlPath).Param("fieldManager", fieldManager).Body(patch))
	if err == nil {
		return nil
	}
	if err = c.wrapError(ctx, err, "restart %s", urlPath); fleet.KindOf(err) == fleet.NotFound { // it has just been deleted
		return nil
	}
	return err
}
