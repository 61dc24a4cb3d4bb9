package cluster

import (
	"context"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Talos restores a snapshot without raising its revision. A program that watches Kubernetes then waits for a revision that the
// new history has not reached, and misses all changes until it does. Source: talos
// internal/app/machined/pkg/system/services/etcd.go, recoverFromSnapshot.

const restartSystemPodsStep = "restart the pods of kube-system"

// restartKubelets makes the workers drop their cached, newer state, because the recovered etcd may reuse revisions for other
// changes. The control planes' kubelets have just started anyway.
func (o *Operations) restartKubelets(ctx context.Context, run *workflow.Run, cluster fleet.Cluster) error {
	workers, err := o.listWorkers(ctx, cluster)
	if err != nil {
		return err
	}

	errs := make([]error, len(workers))
	operation.ForEachParallel(len(workers), func(i int) {
		errs[i] = o.withNodeNoTimeout(ctx, cluster, workers[i], func(ctx context.Context, node *talos.Node) error {
			return node.RestartKubelet(ctx)
		})
	})
	for i, err := range errs {
		if err != nil {
			run.Warn(ctx, "the kubelet on %s was not restarted: %s. Reboot the node when it is back: %s", workers[i].Name, talos.ErrorText(talos.UnwrapCallError(err)), fleet.Command("server reboot", workers[i].Ref()))
			run.SetOutcome("Recovered, not all kubelets restarted")
		} else {
			run.Log(ctx, "restarting the kubelet on %s", workers[i].Name)
		}
	}
	return ctx.Err()
}

// restartSystemPods makes kube-proxy, the CNI and DNS reload their state from Kubernetes. It does not wait for them, because
// their pods on lost nodes never start.
func (o *Operations) restartSystemPods(ctx context.Context, run *workflow.Run) error {
	since, err := restartKey.Get(run)
	if err != nil {
		return err
	}
	if since.Before(run.StepStarted()) { // a retry may have restored etcd again
		since = o.Now()
		if err := restartKey.Set(ctx, run, since); err != nil {
			return err
		}
	}

	manual, err := o.restartNamespacePods(ctx, run.Operation().ClusterID, "kube-system", since)
	switch {
	case fleet.KindOf(err) == fleet.Unavailable && o.Now().Sub(run.StepStarted()) < o.PacedTimeout(controlPlaneTimeout):
		return o.Wait("the Kubernetes API to restart the kube-system pods: "+talos.ErrorText(err), recoverPollInterval)
	case err != nil:
		run.Warn(ctx, "the kube-system pods were not restarted: %s. Until they are, Services may route to deleted pods", talos.ErrorText(err))
		run.SetOutcome("Recovered, kube-system not restarted")
	case len(manual) > 0:
		run.Warn(ctx, "restarting the kube-system pods; you must delete the pods of these workloads yourself: %s", strings.Join(manual, ", "))
	default:
		run.Log(ctx, "restarting the kube-system pods")
	}
	run.Warn(ctx, "workloads in other namespaces that watch Kubernetes, such as a CNI, ingress controllers and operators, may miss changes until you restart them: %s",
		fleet.ExternalCommand("kubectl rollout restart deployment,daemonset,statefulset -n NAMESPACE"))
	return ctx.Err()
}

func (o *Operations) restartNamespacePods(ctx context.Context, clusterID, namespace string, since time.Time) (needManualRestart []string, err error) {
	k, err := o.Kubernetes(ctx, clusterID)
	if err != nil {
		return nil, err
	}
	defer k.Close()
	if _, needManualRestart, err = k.RestartWorkloads(ctx, namespace, since); err != nil {
		return nil, err
	}
	return needManualRestart, k.DeleteDaemonPods(ctx, namespace, since, needManualRestart)
}
