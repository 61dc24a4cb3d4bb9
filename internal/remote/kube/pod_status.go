package kube

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// summarizePod copies no message of a container: it can quote arguments, environment variables and logs.
func summarizePod(p *corev1.Pod) fleet.Pod {
	out := fleet.Pod{Namespace: p.Namespace, Name: p.Name, CreatedAt: p.CreationTimestamp.UTC()}
	for _, c := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		out.Restarts += int(c.RestartCount)
		out.Reason = cmp.Or(out.Reason, containerFailure(c))
	}
	// A graceful shutdown leaves its pods behind as Failed, although their successors run.
	wasShutDown := p.Status.Reason == "Terminated" || p.Status.Reason == "NodeShutdown"
	switch {
	case wasShutDown || p.DeletionTimestamp != nil || p.Status.Phase == corev1.PodSucceeded:
		out.Reason = ""
	case p.Status.Reason == "Evicted": // the kubelet's message names the resource
		out.Reason = p.Status.Message
	case p.Status.Phase == corev1.PodRunning && !isPodReady(p):
		out.Reason = cmp.Or(out.Reason, "the pod is not ready")
	}
	out.Failing = out.Reason != "" || p.Status.Phase == corev1.PodFailed && !wasShutDown
	out.Status, out.Reason = fmt.Sprintf("%.60s", podStatus(p)), fmt.Sprintf("%.200s", out.Reason)
	return out
}

// containerFailure returns "" for a container that is starting, is running or has succeeded.
func containerFailure(c corev1.ContainerStatus) string {
	exit := c.State.Terminated
	switch waiting := c.State.Waiting; {
	case waiting == nil || slices.Contains([]string{"", "ContainerCreating", "PodInitializing"}, waiting.Reason):
		if exit == nil || exit.ExitCode == 0 {
			return ""
		}
	case waiting.Reason == "CrashLoopBackOff" && c.LastTerminationState.Terminated != nil:
		exit = c.LastTerminationState.Terminated
	case waiting.Reason == "ImagePullBackOff" || waiting.Reason == "ErrImagePull":
		return "cannot pull image " + c.Image
	default:
		return "container " + c.Name + " cannot start"
	}
	return fmt.Sprintf("container %s exited with code %d (%s)", c.Name, exit.ExitCode, cmp.Or(exit.Reason, "Error"))
}

// podStatus returns the column STATUS of kubectl get pods.
func podStatus(p *corev1.Pod) string {
	if p.DeletionTimestamp != nil && !hasTerminated(p) {
		return "Terminating"
	}
	initializing := initStatus(p)
	if initializing != "" && findPodCondition(p, corev1.PodInitialized).Status != corev1.ConditionTrue {
		return initializing
	}

	first, failed, running := "", "", false
	for _, c := range p.Status.ContainerStatuses {
		first, running = cmp.Or(first, stateReason(c.State)), running || c.Ready
		if exit := c.State.Terminated; exit != nil && exit.ExitCode != 0 {
			failed = cmp.Or(failed, stateReason(c.State))
		}
	}
	switch {
	case first != "Completed":
		return cmp.Or(first, initializing, p.Status.Reason, string(p.Status.Phase))
	case !running:
		return cmp.Or(failed, first)
	case isPodReady(p):
		return "Running"
	}
	return cmp.Or(failed, "NotReady")
}

// initStatus describes the first init container that holds the pod up, or returns "".
func initStatus(p *corev1.Pod) string {
	for i, c := range p.Status.InitContainerStatuses {
		isSidecar := i < len(p.Spec.InitContainers) &&
			ptr.Deref(p.Spec.InitContainers[i].RestartPolicy, "") == corev1.ContainerRestartPolicyAlways
		switch reason := stateReason(c.State); {
		case c.State.Terminated != nil && c.State.Terminated.ExitCode == 0, isSidecar && ptr.Deref(c.Started, false):
		case reason == "" || reason == "PodInitializing":
			return fmt.Sprintf("Init:%d/%d", i, len(p.Spec.InitContainers))
		default:
			return "Init:" + reason
		}
	}
	return ""
}

func stateReason(s corev1.ContainerState) string {
	if s.Terminated != nil {
		return cmp.Or(s.Terminated.Reason, fmt.Sprint("ExitCode:", s.Terminated.ExitCode))
	}
	return ptr.Deref(s.Waiting, corev1.ContainerStateWaiting{}).Reason
}

func hasTerminated(p *corev1.Pod) bool {
	return p.Status.Phase == corev1.PodSucceeded || p.Status.Phase == corev1.PodFailed
}
