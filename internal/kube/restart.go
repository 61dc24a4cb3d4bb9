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

// restartedAt is the annotation by which kubectl rollout restart has pods made anew.
const restartedAt = "kubectl.kubernetes.io/restartedAt"

// workload is what is read of a Deployment, DaemonSet or StatefulSet.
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

// behind says whether pods of before its last change still run, or those after it do not run yet.
func (w workload) behind() bool {
	s := w.Status
	return s.ObservedGeneration < w.Metadata.Generation || s.UpdatedReplicas < s.Replicas || s.AvailableReplicas < s.Replicas ||
		s.UpdatedNumberScheduled < s.DesiredNumberScheduled || s.NumberAvailable < s.DesiredNumberScheduled
}

// Restart has the pods of a namespace ("": of all) made anew as kubectl rollout restart does, unless they were since a time, and says which are not
// done. What only a person can restart is left alone, and is byHand.
func (c *Cluster) Restart(ctx context.Context, namespace string, since time.Time) (left, byHand []string, err error) {
	for _, kind := range []string{"deployments", "daemonsets", "statefulsets"} {
		all, err := c.workloads(ctx, namespace, kind)
		if err != nil {
			return nil, nil, err
		}
		for _, w := range all {
			name := w.Metadata.Namespace + "/" + w.Metadata.Name
			if w.Spec.UpdateStrategy.Type == "OnDelete" {
				byHand = append(byHand, name)
				continue
			}
			told, _ := time.Parse(time.RFC3339, w.Spec.Template.Metadata.Annotations[restartedAt])
			if told.Before(since.Truncate(time.Second)) {
				left = append(left, name)
				if err := c.restart(ctx, "/apis/apps/v1/namespaces/"+w.Metadata.Namespace+"/"+kind+"/"+w.Metadata.Name, since); err != nil {
					return nil, nil, err
				}
			} else if w.behind() {
				left = append(left, name)
			}
		}
	}
	return left, byHand, nil
}

// DeleteDaemonPods deletes the pods of a namespace's DaemonSets that a Restart at since has not replaced yet. Kubernetes replaces them one by one,
// and stops at a node that is down: its pod counts as unavailable for ever. except are DaemonSets to leave alone, as namespace/name.
func (c *Cluster) DeleteDaemonPods(ctx context.Context, namespace string, since time.Time, except []string) error {
	call, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	pods, err := c.core.Pods(namespace).List(call, metav1.ListOptions{})
	if err != nil {
		return c.explain(call, err, "list the pods of namespace %s", namespace)
	}

	for _, p := range pods.Items {
		owner := metav1.GetControllerOf(&p)
		if owner == nil || owner.Kind != "DaemonSet" || p.DeletionTimestamp != nil || slices.Contains(except, namespace+"/"+owner.Name) {
			continue
		}
		if told, _ := time.Parse(time.RFC3339, p.Annotations[restartedAt]); told.Before(since.Truncate(time.Second)) {
			if err := c.deleteDaemonPod(ctx, namespace, p.Name); err != nil {
				return err
			}
		}
	}
	return nil
}

func (c *Cluster) deleteDaemonPod(ctx context.Context, namespace, name string) error {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	err := c.core.Pods(namespace).Delete(ctx, name, metav1.DeleteOptions{})
	if err == nil || apierrors.IsNotFound(err) {
		return nil
	}
	return c.explain(ctx, err, "delete pod %s/%s", namespace, name)
}

func (c *Cluster) workloads(ctx context.Context, namespace, kind string) (all []workload, err error) {
	at := "/apis/apps/v1/"
	if namespace != "" {
		at += "namespaces/" + namespace + "/"
	}
	for next := ""; ; {
		var l struct {
			Metadata metav1.ListMeta `json:"metadata"`
			Items    []workload      `json:"items"`
		}
		call, cancel := context.WithTimeout(ctx, callTime)
		err := c.readOn(call, at+kind, "", next, &l)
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

func (c *Cluster) restart(ctx context.Context, at string, when time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	patch, err := json.Marshal(map[string]any{"spec": map[string]any{"template": map[string]any{"metadata": map[string]any{
		"annotations": map[string]string{restartedAt: when.UTC().Format(time.RFC3339)},
	}}}})
	if err != nil {
		return err
	}
	_, err = c.core.RESTClient().Patch(types.StrategicMergePatchType).AbsPath(at).Param("fieldManager", manager).Body(patch).DoRaw(ctx)
	if err == nil {
		return nil
	}
	if err = c.explain(ctx, err, "restart %s", at); fleet.KindOf(err) == fleet.NotFound { // it has just gone
		return nil
	}
	return err
}
