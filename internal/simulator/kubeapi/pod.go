package kubeapi

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"net/netip"
	"strconv"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/rand"
)

func (c *cluster) podsOnNode(node string) []*corev1.Pod {
	var onNode []*corev1.Pod
	for _, p := range listTyped[*corev1.Pod](c, pods, "") {
		if p.Spec.NodeName == node {
			onNode = append(onNode, p)
		}
	}
	return onNode
}

// isMirrorPod reports whether a pod mirrors a static pod. Such a pod ends with its node, not by deletion.
func isMirrorPod(p *corev1.Pod) bool { return p.Annotations[corev1.MirrorPodAnnotationKey] != "" }

func isPodFinished(p *corev1.Pod) bool {
	return p.Status.Phase == corev1.PodFailed || p.Status.Phase == corev1.PodSucceeded
}

func isPodReady(p *corev1.Pod) bool {
	for _, c := range p.Status.Conditions {
		if c.Type == corev1.PodReady {
			return c.Status == corev1.ConditionTrue
		}
	}
	return false
}

func setPodReady(p *corev1.Pod, status corev1.ConditionStatus) {
	for i := range p.Status.Conditions {
		c := &p.Status.Conditions[i]
		if c.Type == corev1.PodReady && c.Status != status {
			c.Status, c.LastTransitionTime = status, apiNow()
		}
	}
}

// createPod creates a pod for its owner from a template. The node may be empty.
func (c *cluster) createPod(owner object, t corev1.PodTemplateSpec, node string) {
	p := &corev1.Pod{ObjectMeta: *t.ObjectMeta.DeepCopy(), Spec: *t.Spec.DeepCopy()}
	p.Name = owner.GetName() + "-" + rand.String(5)
	p.GenerateName = owner.GetName() + "-"
	p.Namespace = owner.GetNamespace()
	p.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(owner, owner.GetObjectKind().GroupVersionKind())}
	p.Spec.NodeName = node
	setPodDefaults(p)
	c.create(pods, p)
}

// activePodsOf returns the owner's pods that are neither finished nor being deleted.
func (c *cluster) activePodsOf(owner object) []*corev1.Pod {
	var owned []*corev1.Pod
	for _, p := range listTyped[*corev1.Pod](c, pods, owner.GetNamespace()) {
		if metav1.IsControlledBy(p, owner) && p.DeletionTimestamp == nil && !isPodFinished(p) {
			owned = append(owned, p)
		}
	}
	return owned
}

// syncPods starts and stops the node's pods, and maintains mirror pods for its static pods.
func (kl *kubelet) syncPods() {
	node, ok := getTyped[*corev1.Node](kl.cluster, nodes, "", kl.conf.Node)
	if !ok || kl.isShuttingDown() {
		return
	}
	if kl.conf.ControlPlane {
		kl.syncMirrorPods(node)
	}
	all := kl.podsOnNode(kl.conf.Node)
	kl.updateLoad(all)
	kl.reportVolumesInUse(node, all)
	hasPodNetwork := node.Spec.PodCIDR != "" && !lacksPodNetwork(node)
	taken := map[string]bool{}
	for _, p := range all {
		taken[p.Status.PodIP] = true
	}
	for _, p := range all {
		switch {
		case p.DeletionTimestamp != nil && kl.isStillStopping(p):
			kl.wakeAfter(time.Second)
		case p.DeletionTimestamp != nil:
			delete(kl.stoppingSince, p.UID)
			kl.podServers.stop(p.UID)
			kl.remove(pods, p.Namespace, p.Name)
		case isPodFinished(p), !hasPodNetwork && !p.Spec.HostNetwork:
		case kl.crashingContainer(p) != "":
			kl.reportCrashLoop(p)
		case kl.backend.lacksDevice(p):
			updateTyped(kl.cluster, pods, p, markPodCreating)
			kl.wakeAfter(5 * time.Second)
		case isPodReady(p):
			kl.podServers.start(p, p.Status.PodIP)
		case kl.awaitsVolume(p), kl.isStillStarting(p):
			kl.wakeAfter(time.Second)
		default:
			delete(kl.startingSince, p.UID)
			kl.podServers.stop(p.UID)
			address := nodeAddress(node, corev1.NodeInternalIP)
			if !p.Spec.HostNetwork {
				address = allocatePodIP(node.Spec.PodCIDR, p.Name, taken)
			}
			kl.podServers.start(p, address)
			updateTyped(kl.cluster, pods, p, func(p *corev1.Pod) { kl.markPodRunning(p, node, address) })
		}
	}
}

// isStillStopping reports whether a deleted pod is still in its preStop sleep, which the grace period limits.
func (kl *kubelet) isStillStopping(p *corev1.Pod) bool {
	seconds := int64(0)
	for _, c := range p.Spec.Containers {
		if c.Lifecycle != nil && c.Lifecycle.PreStop != nil && c.Lifecycle.PreStop.Sleep != nil {
			seconds = max(seconds, c.Lifecycle.PreStop.Sleep.Seconds)
		}
	}
	if p.DeletionGracePeriodSeconds != nil {
		seconds = min(seconds, *p.DeletionGracePeriodSeconds)
	}

	return kl.isWithinDelay(kl.stoppingSince, p, seconds)
}

// isStillStarting reports whether a pod is still within its readiness probe's initial delay.
func (kl *kubelet) isStillStarting(p *corev1.Pod) bool {
	seconds := int32(0)
	for _, c := range p.Spec.Containers {
		if c.ReadinessProbe != nil {
			seconds = max(seconds, c.ReadinessProbe.InitialDelaySeconds)
		}
	}
	return kl.isWithinDelay(kl.startingSince, p, int64(seconds))
}

// isWithinDelay reports whether fewer than the given simulated seconds have passed since the first call for this pod. The first
// call records its time in startTimes.
func (kl *kubelet) isWithinDelay(startTimes map[types.UID]time.Time, p *corev1.Pod, seconds int64) bool {
	since, known := startTimes[p.UID]
	if !known {
		since = time.Now()
		startTimes[p.UID] = since
	}
	return time.Since(since) < kl.world.RealDuration(time.Duration(seconds)*time.Second)
}

// wakeAfter makes the kubelet sync its pods again after a simulated delay.
func (kl *kubelet) wakeAfter(d time.Duration) {
	kl.world.Go(func(ctx context.Context) {
		if kl.world.Sleep(ctx, d) {
			kl.wake()
		}
	})
}

// stopPods ends the pods of a node that shuts down (recorded: Failed, reason Terminated, TerminationByKubelet).
func (kl *kubelet) stopPods() {
	for _, p := range kl.podsOnNode(kl.conf.Node) {
		if isPodFinished(p) {
			continue
		}
		updateTyped(kl.cluster, pods, p, func(p *corev1.Pod) {
			p.Status.Phase, p.Status.Reason, p.Status.Message = corev1.PodFailed, "Terminated", "Pod was terminated in response to imminent node shutdown."
			setPodReady(p, corev1.ConditionFalse)
			for i := range p.Status.ContainerStatuses {
				s := &p.Status.ContainerStatuses[i]
				started := false
				s.Ready, s.Started = false, &started
				s.State = corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{Reason: "Completed", FinishedAt: apiNow()}}
			}
			p.Status.Conditions = append(p.Status.Conditions, corev1.PodCondition{
				Type: corev1.DisruptionTarget, Status: corev1.ConditionTrue,
				Reason: corev1.PodReasonTerminationByKubelet, Message: "Pod was terminated in response to imminent node shutdown.", LastTransitionTime: apiNow(),
			})
		})
	}
}

func (kl *kubelet) markPodRunning(p *corev1.Pod, node *corev1.Node, address string) {
	now := apiNow()
	host := nodeAddress(node, corev1.NodeInternalIP)
	s := &p.Status
	s.Phase, s.Reason, s.Message = corev1.PodRunning, "", ""
	s.HostIP, s.HostIPs = host, []corev1.HostIP{{IP: host}}
	s.PodIP, s.PodIPs = address, []corev1.PodIP{{IP: address}}
	s.QOSClass = cmp.Or(s.QOSClass, corev1.PodQOSBurstable) // a real API server has set it

	if s.StartTime == nil {
		s.StartTime = &now
	}
	s.Conditions = nil
	for _, kind := range []corev1.PodConditionType{corev1.PodReadyToStartContainers, corev1.PodInitialized, corev1.PodReady, corev1.ContainersReady, corev1.PodScheduled} {
		s.Conditions = append(s.Conditions, corev1.PodCondition{Type: kind, Status: corev1.ConditionTrue, LastTransitionTime: now})
	}

	s.ContainerStatuses = nil
	for _, c := range p.Spec.Containers {
		started := true
		s.ContainerStatuses = append(s.ContainerStatuses, corev1.ContainerStatus{
			Name: c.Name, Image: c.Image, Ready: true, Started: &started,
			State: corev1.ContainerState{Running: &corev1.ContainerStateRunning{StartedAt: now}},
		})
	}
}

// allocatePodIP picks a free address in the node's pod CIDR and adds it to taken.
func allocatePodIP(cidr, name string, taken map[string]bool) string {
	prefix, err := netip.ParsePrefix(cidr)
	if err != nil {
		return ""
	}
	h := fnv.New32a()
	h.Write([]byte(name))
	b := prefix.Addr().As4()
	address := ""
	for i := range uint32(250) {
		b[3] = byte(2 + (h.Sum32()+i)%250)
		if address = netip.AddrFrom4(b).String(); !taken[address] {
			break
		}
	}
	taken[address] = true
	return address
}

// staticPodNames are the static pods that Talos runs on a control plane.
var staticPodNames = []string{"kube-apiserver", "kube-controller-manager", "kube-scheduler"}

// syncMirrorPods maintains the mirror pods of the static pods. It recreates them after a shutdown, and when their image or
// credentials change.
func (kl *kubelet) syncMirrorPods(node *corev1.Node) {
	version := kl.apiServerVersion(kl.conf.Node)
	if version == "" {
		version = kl.conf.Version
	}
	images := map[string]string{}
	if kl.conf.StaticPods != nil {
		images = kl.conf.StaticPods()
	}
	for _, component := range staticPodNames {
		podVersion := version
		if image := images[component]; image != "" {
			podVersion = image[strings.LastIndex(image, ":")+1:]
		}
		secretsVersion := 1
		if kl.conf.SecretsVersion != nil {
			secretsVersion = max(kl.conf.SecretsVersion(component), 1)
		}
		want := kl.newMirrorPod(node, component, podVersion, strconv.Itoa(secretsVersion))
		if old, ok := getTyped[*corev1.Pod](kl.cluster, pods, want.Namespace, want.Name); ok {
			same := old.Spec.Containers[0].Image == want.Spec.Containers[0].Image && old.Annotations[annotationSecretsVersion] == want.Annotations[annotationSecretsVersion] &&
				metav1.IsControlledBy(old, node)
			if same && !isPodFinished(old) && old.DeletionTimestamp == nil {
				continue
			}
			kl.remove(pods, old.Namespace, old.Name)
		}
		kl.create(pods, want)
	}
}

// annotationSecretsVersion makes Talos restart a static pod when its credentials change.
const annotationSecretsVersion = "talos.dev/secrets-version"

// newMirrorPod returns a mirror pod as recorded in 09-mirror-pod-kube-apiserver.yaml.
func (kl *kubelet) newMirrorPod(node *corev1.Node, component, version, secretsVersion string) *corev1.Pod {
	hash := md5Hex(component + version + secretsVersion + kl.bootID)
	priority := int32(2_000_000_000)
	p := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Namespace: metav1.NamespaceSystem, Name: component + "-" + kl.conf.Node,
			Annotations: map[string]string{
				"kubernetes.io/config.hash": hash, corev1.MirrorPodAnnotationKey: hash,
				"kubernetes.io/config.source": "http", "talos.dev/config-version": "1", annotationSecretsVersion: secretsVersion,
			},
			Labels: map[string]string{
				"app.kubernetes.io/component": "control-plane", "app.kubernetes.io/managed-by": "Talos",
				"app.kubernetes.io/name": component, "app.kubernetes.io/version": strings.TrimPrefix(version, "v"),
				"component": component, "k8s-app": component, "tier": "control-plane",
			},
			OwnerReferences: []metav1.OwnerReference{*metav1.NewControllerRef(node, nodes.groupVersionKind())},
		},
		Spec: corev1.PodSpec{
			NodeName: kl.conf.Node, HostNetwork: true, DNSPolicy: corev1.DNSClusterFirst,
			Priority: &priority, PriorityClassName: "system-cluster-critical",
			Containers: []corev1.Container{{
				Name: component, Image: fmt.Sprintf("registry.k8s.io/%s:%s", component, version),
				Command: []string{"/usr/local/bin/" + component}, ImagePullPolicy: corev1.PullIfNotPresent,
				Resources: systemResources(component),
			}},
			Tolerations: []corev1.Toleration{{Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoExecute}},
		},
	}
	p.OwnerReferences[0].BlockOwnerDeletion = nil
	setPodDefaults(p)

	return p
}
