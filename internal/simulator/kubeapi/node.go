package kubeapi

import (
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/google/uuid"
	corev1 "k8s.io/api/core/v1"
	quantity "k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Annotations and labels that Talos sets on its Node.
const (
	annotationCordoned         = "talos.dev/cordoned"
	annotationOwnedLabels      = "talos.dev/owned-labels"
	annotationOwnedAnnotations = "talos.dev/owned-annotations"
	annotationOwnedTaints      = "talos.dev/owned-taints"
	labelControlPlane          = "node-role.kubernetes.io/control-plane"
)

func newUUID() string { return uuid.NewString() }

// register creates the Node as a kubelet does, without role labels, or takes over an existing one, since a Node outlives a reset
// of its machine. It reports whether the Node is new.
func (kl *kubelet) register() bool {
	desired := kl.newNode()
	if admitNodeWrite(kl.conf.Node, desired, nil) != nil {
		return false
	}
	e, err := kl.create(nodes, desired)
	if err == nil {
		kl.requestClientCertificate()
		kl.recordStartEvent(e.object)
		return true
	}

	e, err = kl.update(nodes, "", kl.conf.Node, func(o object) error {
		n := o.(*corev1.Node)
		for k, v := range desired.Labels {
			if isWellKnownLabel(k) {
				setLabel(n, k, v)
			}
		}
		ready := findNodeCondition(n, corev1.NodeReady)
		conditions := desired.Status.Conditions
		if ready != nil && ready.Status == corev1.ConditionTrue { // the kubelet restarted: still Ready
			conditions = n.Status.Conditions
		}
		desired.Status.VolumesAttached, desired.Status.VolumesInUse = n.Status.VolumesAttached, n.Status.VolumesInUse
		n.Status = desired.Status
		n.Status.Conditions = keepTransitionTimes(conditions, o.(*corev1.Node).Status.Conditions)
		return nil
	})
	if err == nil {
		kl.recordStartEvent(e.object)
	}

	return false
}

func (kl *kubelet) recordStartEvent(n object) {
	kl.recordEvent(n, "kubelet", corev1.EventTypeNormal, "Starting", "Starting kubelet.")
}

// newNode returns the Node that the kubelet of a Talos node registers (recorded in 09-node-*-first-registered.yaml).
func (kl *kubelet) newNode() *corev1.Node {
	n := &corev1.Node{ObjectMeta: metav1.ObjectMeta{
		Name:        kl.conf.Node,
		Annotations: map[string]string{"volumes.kubernetes.io/controller-managed-attach-detach": "true"},
		Labels: map[string]string{
			"beta.kubernetes.io/arch": kl.conf.Arch, "beta.kubernetes.io/os": "linux",
			corev1.LabelArchStable: kl.conf.Arch, corev1.LabelOSStable: "linux", corev1.LabelHostname: kl.conf.Node,
		},
	}}
	maps.Copy(n.Labels, kl.conf.JoinLabels)
	for _, t := range kl.conf.JoinTaints {
		n.Spec.Taints = append(n.Spec.Taints, corev1.Taint{Key: t.Key, Value: t.Value, Effect: corev1.TaintEffect(t.Effect)})
	}
	if kl.conf.ControlPlane && !kl.conf.Schedulable && !slices.ContainsFunc(n.Spec.Taints, hasTaintKey(labelControlPlane)) {
		n.Spec.Taints = append(n.Spec.Taints, corev1.Taint{Key: labelControlPlane, Effect: corev1.TaintEffectNoSchedule})
	}
	n.Spec.Taints = append(n.Spec.Taints, corev1.Taint{Key: corev1.TaintNodeNotReady, Effect: corev1.TaintEffectNoSchedule})
	n.Status = kl.nodeStatus()
	return n
}

func (kl *kubelet) nodeStatus() corev1.NodeStatus {
	now := apiNow()
	s := corev1.NodeStatus{
		Capacity:    kl.capacity(0, 0),
		Allocatable: kl.capacity(50, 512<<20), // minus Talos' system reservation
		Conditions: []corev1.NodeCondition{
			{Type: corev1.NodeMemoryPressure, Status: corev1.ConditionFalse, Reason: "KubeletHasSufficientMemory", Message: "kubelet has sufficient memory available"},
			{Type: corev1.NodeDiskPressure, Status: corev1.ConditionFalse, Reason: "KubeletHasNoDiskPressure", Message: "kubelet has no disk pressure"},
			{Type: corev1.NodePIDPressure, Status: corev1.ConditionFalse, Reason: "KubeletHasSufficientPID", Message: "kubelet has sufficient PID available"},
			{Type: corev1.NodeReady, Status: corev1.ConditionFalse, Reason: "KubeletNotReady", Message: "CSINode is not yet initialized"},
		},
		DaemonEndpoints: corev1.NodeDaemonEndpoints{KubeletEndpoint: corev1.DaemonEndpoint{Port: 10250}},
		NodeInfo: corev1.NodeSystemInfo{
			MachineID: md5Hex(kl.conf.Node), SystemUUID: md5Hex(kl.conf.Node), BootID: kl.bootID, KernelVersion: kernelVersion(kl.conf.TalosVersion),
			OSImage: fmt.Sprintf("Talos (%s)", kl.conf.TalosVersion), ContainerRuntimeVersion: "containerd://2.2.4",
			KubeletVersion: kl.conf.Version, OperatingSystem: "linux", Architecture: kl.conf.Arch,
		},
	}
	for i := range s.Conditions {
		s.Conditions[i].LastHeartbeatTime, s.Conditions[i].LastTransitionTime = now, now
	}

	for _, a := range kl.conf.Addresses {
		s.Addresses = append(s.Addresses, corev1.NodeAddress{Type: corev1.NodeInternalIP, Address: a.String()})
	}
	s.Addresses = append(s.Addresses, corev1.NodeAddress{Type: corev1.NodeHostName, Address: kl.conf.Node})
	return s
}

func (kl *kubelet) capacity(reservedMilliCPU, reservedBytes int64) corev1.ResourceList {
	return corev1.ResourceList{
		corev1.ResourceCPU:    *quantity.NewMilliQuantity(max(int64(kl.conf.Cores)*1000-reservedMilliCPU, 0), quantity.DecimalSI),
		corev1.ResourceMemory: *quantity.NewQuantity(max(kl.conf.MemoryBytes-reservedBytes, 0), quantity.BinarySI),
		corev1.ResourcePods:   *quantity.NewQuantity(110, quantity.DecimalSI),
		"hugepages-1Gi":       *quantity.NewQuantity(0, quantity.DecimalSI),
		"hugepages-2Mi":       *quantity.NewQuantity(0, quantity.DecimalSI),
	}
}

// md5Hex derives a stable ID from a name.
func md5Hex(name string) string {
	sum := md5.Sum([]byte(name))
	return hex.EncodeToString(sum[:])
}

// kernelVersion returns the kernel of a Talos release.
func kernelVersion(talosVersion string) string {
	if strings.HasPrefix(talosVersion, "v1.13.") {
		return "6.18.44-talos"
	}
	return "6.18.50-talos"
}

func findNodeCondition(n *corev1.Node, kind corev1.NodeConditionType) *corev1.NodeCondition {
	for i := range n.Status.Conditions {
		if n.Status.Conditions[i].Type == kind {
			return &n.Status.Conditions[i]
		}
	}
	return nil
}

func isNodeReady(n *corev1.Node) bool {
	ready := findNodeCondition(n, corev1.NodeReady)
	return ready != nil && ready.Status == corev1.ConditionTrue
}

// setNodeReady updates the node's Ready condition and its timestamps.
func setNodeReady(n *corev1.Node, status corev1.ConditionStatus, reason, message string) {
	now := apiNow()
	for i := range n.Status.Conditions {
		c := &n.Status.Conditions[i]
		if c.Type != corev1.NodeReady {
			continue
		}
		if c.Status != status {
			c.LastTransitionTime = now
		}
		if status != corev1.ConditionUnknown {
			c.LastHeartbeatTime = now
		}
		c.Status, c.Reason, c.Message = status, reason, message
	}
}

// keepTransitionTimes returns next with the old transition time for each condition whose status is unchanged.
func keepTransitionTimes(next, previous []corev1.NodeCondition) []corev1.NodeCondition {
	next = slices.Clone(next)
	for i := range next {
		for _, old := range previous {
			if old.Type == next[i].Type && old.Status == next[i].Status {
				next[i].LastTransitionTime = old.LastTransitionTime
			}
		}
	}
	return next
}

func setLabel(o object, key, value string) {
	all := maps.Clone(o.GetLabels())
	if all == nil {
		all = map[string]string{}
	}
	all[key] = value
	o.SetLabels(all)
}

func setAnnotation(o object, key, value string) {
	all := maps.Clone(o.GetAnnotations())
	if all == nil {
		all = map[string]string{}
	}
	all[key] = value
	o.SetAnnotations(all)
}
