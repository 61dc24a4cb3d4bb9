package kube

import (
	"context"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// WorkloadProblem is a reason why a Deployment, DaemonSet or StatefulSet is not ready.
type WorkloadProblem struct {
	Workload          fleet.ObjectRef
	Reason            string    // names the workload, or the pod and its node
	Since             time.Time // zero if the workload is missing
	Pod               string    // may be empty
	CrashingContainer string    // may be empty
	IsMissing         bool
	IsExcused         bool // a node that is down, or the start of a rollout, explains it
}

// WorkloadCheck is the context in which workloads are judged.
type WorkloadCheck struct {
	Nodes []Node
	Now   time.Time
	// Thorough also reads the pods of ready workloads. A pod in a crash loop is Ready for a moment after each start.
	Thorough bool
}

// workloadState has the fields of all three kinds.
type workloadState struct {
	Metadata metav1.ObjectMeta `json:"metadata"`
	Spec     struct {
		Replicas int                   `json:"replicas"`
		Selector *metav1.LabelSelector `json:"selector"`
	} `json:"spec"`
	Status struct {
		ObservedGeneration     int64                        `json:"observedGeneration"`
		Replicas               int                          `json:"replicas"`
		ReadyReplicas          int                          `json:"readyReplicas"`
		DesiredNumberScheduled int                          `json:"desiredNumberScheduled"`
		NumberReady            int                          `json:"numberReady"`
		Conditions             []appsv1.DeploymentCondition `json:"conditions"`
	} `json:"status"`
}

// shortfall describes the missing pods, or returns "". It counts surge pods, or old pods would hide a stuck rollout.
func (w workloadState) shortfall() string {
	s := w.Status
	for _, c := range s.Conditions {
		if c.Type == appsv1.DeploymentReplicaFailure && c.Status == corev1.ConditionTrue {
			return "cannot create pods"
		}
	}
	ready, wanted := s.ReadyReplicas+s.NumberReady, max(w.Spec.Replicas, s.Replicas, s.DesiredNumberScheduled)
	if ready >= wanted {
		return ""
	}
	return fmt.Sprintf("has %d of %d pods ready", ready, wanted)
}

// WorkloadProblems returns nothing for a ready workload, which takes one request, and for other kinds of object.
func (c *Cluster) WorkloadProblems(
	ctx context.Context, ref fleet.ObjectRef, check WorkloadCheck,
) ([]WorkloadProblem, error) {
	if ref.APIVersion != "apps/v1" || !slices.Contains([]string{"Deployment", "DaemonSet", "StatefulSet"}, ref.Kind) {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()

	var w workloadState
	urlPath := path.Join("/apis/apps/v1/namespaces", ref.Namespace, strings.ToLower(ref.Kind)+"s", ref.Name)
	switch err := c.getJSON(ctx, urlPath, "", &w); {
	case fleet.KindOf(err) == fleet.NotFound:
		return []WorkloadProblem{{Workload: ref, Reason: ref.String() + " is missing", IsMissing: true}}, nil
	case err != nil:
		return nil, err
	case w.Status.ObservedGeneration < w.Metadata.Generation:
		return []WorkloadProblem{{Workload: ref, Reason: ref.String() + " is rolling out", IsExcused: true}}, nil
	case w.shortfall() == "" && !check.Thorough:
		return nil, nil
	}

	pods, err := c.core.Pods(ref.Namespace).List(ctx, metav1.ListOptions{
		LabelSelector: metav1.FormatLabelSelector(w.Spec.Selector),
		FieldSelector: "status.phase!=Failed,status.phase!=Succeeded", // reboots leave those behind
	})
	if err != nil {
		return nil, c.wrapError(ctx, err, "list the pods of %s", ref)
	}
	return check.problems(ref, w, pods.Items), nil
}

func (check WorkloadCheck) problems(ref fleet.ObjectRef, w workloadState, pods []corev1.Pod) (all []WorkloadProblem) {
	lastChange := w.Metadata.CreationTimestamp.Time
	for _, pod := range pods {
		p := check.podProblem(&pod)
		lastChange = fleet.Latest(lastChange, p.Since)
		if p.Workload = ref; p.Reason != "" {
			all = append(all, p)
		}
	}
	if len(all) > 0 || w.shortfall() == "" {
		return all
	}

	// Pods are missing. A node that shuts down ends its pods, and accepts no new ones.
	p := WorkloadProblem{Workload: ref, Reason: ref.String() + " " + w.shortfall(), Since: lastChange}
	for _, n := range check.Nodes {
		p.Since, p.IsExcused = fleet.Latest(p.Since, n.Since), p.IsExcused || !n.Ready && !n.lacksOnlyNetwork
	}
	return []WorkloadProblem{p}
}

// podProblem leaves Reason empty if the pod is healthy.
func (check WorkloadCheck) podProblem(pod *corev1.Pod) WorkloadProblem {
	ready := findPodCondition(pod, corev1.PodReady)
	p := WorkloadProblem{Pod: pod.Name, Since: fleet.Latest(pod.CreationTimestamp.Time, ready.LastTransitionTime.Time)}
	if pod.Spec.NodeName == "" {
		message := findPodCondition(pod, corev1.PodScheduled).Message
		p.Reason = strings.TrimSuffix("pod "+pod.Name+" cannot be scheduled: "+message, ": ")
		p.IsExcused = !slices.ContainsFunc(check.Nodes, func(n Node) bool { return n.Ready && !n.Unschedulable })
		return p
	}

	subject := "pod " + pod.Name + " on node " + pod.Spec.NodeName
	containers := slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses)
	if i := slices.IndexFunc(containers, check.isCrashing); i >= 0 {
		p.CrashingContainer = containers[i].Name
		p.Reason = subject + " keeps crashing (container " + p.CrashingContainer + ")"
		p.Since = pod.CreationTimestamp.Time // each start resets the Ready condition
	} else if ready.Status != corev1.ConditionTrue {
		p.Reason = subject + " is not ready" + waitingReason(containers)
	}

	var node Node
	if i := slices.IndexFunc(check.Nodes, func(n Node) bool { return n.Name == pod.Spec.NodeName }); i >= 0 {
		node = check.Nodes[i]
	}
	nodeCanRunIt := node.Ready || node.lacksOnlyNetwork && pod.Spec.HostNetwork // a broken CNI is not excused
	p.Since, p.IsExcused = fleet.Latest(p.Since, node.Since), !nodeCanRunIt || pod.DeletionTimestamp != nil
	return p
}

// isCrashing also covers the short run between two crashes, if the run before it was short too.
func (check WorkloadCheck) isCrashing(s corev1.ContainerStatus) bool {
	const minRestarts, shortRun = 3, time.Minute
	last := s.LastTerminationState.Terminated
	switch {
	case s.RestartCount < minRestarts || last == nil || last.FinishedAt.Sub(last.StartedAt.Time) > shortRun:
		return false
	case s.State.Running != nil:
		return check.Now.Sub(s.State.Running.StartedAt.Time) < shortRun
	case s.State.Terminated != nil:
		return s.State.Terminated.ExitCode != 0
	}
	return s.State.Waiting != nil && s.State.Waiting.Reason == "CrashLoopBackOff"
}

// waitingReason omits most of the kubelet's messages, because they can quote a container's arguments.
func waitingReason(containers []corev1.ContainerStatus) string {
	for _, s := range containers {
		switch waiting := s.State.Waiting; {
		case waiting == nil:
		case waiting.Reason == "CreateContainerConfigError": // names the missing Secret or key
			return ": " + waiting.Message
		default:
			return ": " + waiting.Reason
		}
	}
	return ""
}

func findPodCondition(pod *corev1.Pod, kind corev1.PodConditionType) corev1.PodCondition {
	for _, c := range pod.Status.Conditions {
		if c.Type == kind {
			return c
		}
	}
	return corev1.PodCondition{}
}
