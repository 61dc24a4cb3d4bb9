package operationtest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"
	certificatesv1 "k8s.io/api/certificates/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	storagev1 "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/version"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

const (
	SmallTalos           = "v1.14.0" // Talos version before any upgrade
	SmallKubernetes      = "v1.36.3"
	cordonedByAnnotation = "talos-manager/cordoned-by"
	// nodeGracePeriod is how long Kubernetes keeps a node Ready without a heartbeat.
	nodeGracePeriod = 40 * time.Second
)

// SmallPod is a pod that a controller restarts on another node after an eviction.
type SmallPod struct {
	Name, Node string
	Blocked    bool // its disruption budget always forbids eviction
	NeverReady bool
	Service    string // if set, eviction needs another ready pod of this service
	evictedAt  time.Time
	readyAt    time.Time
}

// podStartTime is how long a service's pod takes to become ready.
const podStartTime = time.Minute

func (p *SmallPod) isReady() bool {
	return !p.NeverReady && p.evictedAt.IsZero() && !time.Now().Before(p.readyAt)
}

// hasReadyPeer reports whether another pod of the same service is ready.
func (c *SmallCluster) hasReadyPeer(p *SmallPod) bool {
	return slices.ContainsFunc(c.Pods, func(o *SmallPod) bool { return o != p && o.Service == p.Service && o.isReady() })
}

// setKubelet starts the kubelet, or makes it announce its node's shutdown.
func (n *SmallNode) setKubelet(running bool) {
	if n.c.OnKubeletChange != nil {
		defer n.c.OnKubeletChange(n, running)
	}
	n.c.Mu.Lock()
	defer n.c.Mu.Unlock()
	n.KubeletUp, n.lastHeartbeat = running, time.Time{}
	if running {
		if n.Deleted { // the kubelet registers its Node again
			n.Deleted, n.Cordoned, n.cordonedBy = false, false, ""
		}
		n.reportedBootID, n.lastHeartbeat, n.OnTrial = n.BootID, time.Now(), false
	}
}

// isReady reports whether Kubernetes considers the node Ready. The caller holds Mu.
func (n *SmallNode) isReady() bool {
	if n.KubeletUp {
		n.lastHeartbeat = time.Now()
	}
	return time.Since(n.lastHeartbeat) < n.c.World.RealDuration(nodeGracePeriod)
}

// KubernetesVersion returns the version of a component in the running config. The caller holds Mu.
func (n *SmallNode) KubernetesVersion(component string) string {
	switch c := n.RunningConfig; {
	case c == nil || component != fleet.Kubelet && !c.Machine().Type().IsControlPlane():
		return SmallKubernetes
	case component == fleet.APIServer:
		return machineconfig.ImageVersion(c.K8sAPIServerConfig().Image())
	case component == fleet.ControllerManager:
		return machineconfig.ImageVersion(c.K8sControllerManagerConfig().Image())
	case component == fleet.Scheduler:
		return machineconfig.ImageVersion(c.K8sSchedulerConfig().Image())
	default:
		return machineconfig.ImageVersion(c.K8sKubeletConfig().Image())
	}
}

// apiServerVersionAt returns the version of the API server at an address. The caller holds Mu.
func (c *SmallCluster) apiServerVersionAt(address string) string {
	for _, n := range c.Nodes {
		if strings.HasPrefix(address, n.Machine.IPv4.String()+":") {
			return n.KubernetesVersion(fleet.APIServer)
		}
	}
	return SmallKubernetes
}

func (n *SmallNode) kubeNode() corev1.Node {
	node := corev1.Node{TypeMeta: metav1.TypeMeta{Kind: "Node", APIVersion: "v1"}}
	node.Name, node.UID, node.ResourceVersion, node.Annotations = n.Name, types.UID(n.Name), strconv.Itoa(n.resourceVersion), map[string]string{}
	if n.cordonedBy != "" {
		node.Annotations[cordonedByAnnotation] = n.cordonedBy
	}
	node.Spec.Unschedulable = n.Cordoned
	node.Status.NodeInfo = corev1.NodeSystemInfo{BootID: n.reportedBootID, KubeletVersion: n.KubernetesVersion(fleet.Kubelet), OSImage: "Talos (" + n.Talos + ")"}
	ready := corev1.NodeCondition{Type: corev1.NodeReady, Status: corev1.ConditionUnknown, Reason: "NodeStatusUnknown", Message: "Kubelet stopped posting node status."}
	if n.isReady() {
		ready.Status = corev1.ConditionTrue
	}
	node.Status.Conditions = []corev1.NodeCondition{ready}
	return node
}

// ServeHTTP implements the part of the Kubernetes API that operations use.
func (c *SmallCluster) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.Mu.Lock()
	down := c.Leader == 0 || time.Now().Before(c.apiDownUntil)
	if down {
		c.lastOutage = time.Now()
	}
	c.Mu.Unlock()
	if down {
		c.World.Sleep(r.Context(), 2*time.Second)
		writeJSON(w, apierrors.NewServiceUnavailable("etcdserver: request timed out").ErrStatus)
		return
	}

	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.rescheduleEvictedPods()
	parts := strings.Split(strings.Trim(r.URL.Path, "/"), "/")
	last := parts[len(parts)-1]
	switch {
	case last == "version":
		writeJSON(w, version.Info{GitVersion: c.apiServerVersionAt(r.Host)})
	case last == "nodes":
		l := corev1.NodeList{TypeMeta: metav1.TypeMeta{Kind: "NodeList", APIVersion: "v1"}}
		for _, n := range c.Nodes {
			if !n.Deleted {
				l.Items = append(l.Items, n.kubeNode())
			}
		}
		writeJSON(w, l)
	case len(parts) == 4 && parts[2] == "nodes":
		c.serveNode(w, r, last)
	case last == "pods":
		c.listPods(w, strings.TrimPrefix(r.URL.Query().Get("fieldSelector"), "spec.nodeName="))
	case last == "eviction":
		c.evict(w, r, parts[len(parts)-2])
	case last == "poddisruptionbudgets":
		c.listBudgets(w)
	case last == "persistentvolumes":
		writeJSON(w, corev1.PersistentVolumeList{TypeMeta: metav1.TypeMeta{Kind: "PersistentVolumeList", APIVersion: "v1"}})
	case last == "volumeattachments":
		writeJSON(w, storagev1.VolumeAttachmentList{TypeMeta: metav1.TypeMeta{Kind: "VolumeAttachmentList", APIVersion: "storage.k8s.io/v1"}})
	case last == "certificatesigningrequests":
		writeJSON(w, certificatesv1.CertificateSigningRequestList{TypeMeta: metav1.TypeMeta{Kind: "CertificateSigningRequestList", APIVersion: "certificates.k8s.io/v1"}})
	case strings.HasPrefix(r.URL.Path, "/apis/rbac."): // the full simulator keeps and enforces roles
		writeJSON(w, metav1.Status{TypeMeta: metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}, Status: metav1.StatusSuccess, Code: http.StatusOK})
	default:
		writeJSON(w, apierrors.NewNotFound(schema.GroupResource{}, r.URL.Path).ErrStatus)
	}
}

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	if s, ok := v.(metav1.Status); ok {
		s.TypeMeta = metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}
		w.WriteHeader(int(s.Code))
		v = s
	}
	_ = json.NewEncoder(w).Encode(v)
}

// serveNode gets, patches or deletes a Node. It tracks the annotation that names the operation behind a cordon.
func (c *SmallCluster) serveNode(w http.ResponseWriter, r *http.Request, name string) {
	i := slices.IndexFunc(c.Nodes, func(n *SmallNode) bool { return n.Name == name && !n.Deleted })
	if i < 0 {
		writeJSON(w, apierrors.NewNotFound(schema.GroupResource{Resource: "nodes"}, name).ErrStatus)
		return
	}
	n := c.Nodes[i]
	if r.Method == http.MethodDelete {
		n.Deleted, n.Cordoned, n.cordonedBy = true, false, ""
		for _, p := range c.Pods {
			if p.Node == name {
				p.evictedAt = time.Now()
			}
		}
		writeJSON(w, metav1.Status{Status: metav1.StatusSuccess, Code: http.StatusOK})
		return
	}
	if r.Method != http.MethodPatch {
		writeJSON(w, n.kubeNode())
		return
	}
	var patch struct {
		Metadata struct {
			ResourceVersion string
			Annotations     map[string]*string
		}
		Spec struct{ Unschedulable *bool }
	}
	if err := json.NewDecoder(r.Body).Decode(&patch); err != nil {
		writeJSON(w, apierrors.NewBadRequest(err.Error()).ErrStatus)
		return
	}
	if v := patch.Metadata.ResourceVersion; v != "" && v != strconv.Itoa(n.resourceVersion) {
		writeJSON(w, apierrors.NewConflict(schema.GroupResource{Resource: "nodes"}, name, fmt.Errorf("it was changed")).ErrStatus)
		return
	}

	if value, ok := patch.Metadata.Annotations[cordonedByAnnotation]; ok {
		n.cordonedBy = ""
		if value != nil {
			n.cordonedBy = *value
		}
	}
	if patch.Spec.Unschedulable != nil {
		n.Cordoned = *patch.Spec.Unschedulable
	}
	n.resourceVersion++
	writeJSON(w, n.kubeNode())
}

func (c *SmallCluster) rescheduleEvictedPods() {
	for _, p := range c.Pods {
		if p.evictedAt.IsZero() || time.Now().Before(p.evictedAt) {
			continue
		}
		schedulable := func(n *SmallNode) bool { return !n.Cordoned && !n.Deleted && n.isReady() && n.Name != p.Node }
		if i := slices.IndexFunc(c.Nodes, schedulable); i >= 0 {
			p.Node, p.evictedAt = c.Nodes[i].Name, time.Time{}
			if p.Service != "" {
				p.readyAt = time.Now().Add(c.World.RealDuration(podStartTime))
			}
		}
	}
}

func (c *SmallCluster) listPods(w http.ResponseWriter, node string) {
	l, isController := corev1.PodList{TypeMeta: metav1.TypeMeta{Kind: "PodList", APIVersion: "v1"}}, true
	for _, p := range c.Pods {
		if node != "" && p.Node != node || !p.evictedAt.IsZero() && time.Now().After(p.evictedAt) {
			continue
		}
		pod := corev1.Pod{ObjectMeta: metav1.ObjectMeta{
			Namespace: "default", Name: p.Name, UID: types.UID(p.Name), Labels: map[string]string{"app": p.Name},
			OwnerReferences: []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "StatefulSet", Name: p.Name, UID: "1", Controller: &isController}},
		}}
		if !p.evictedAt.IsZero() {
			pod.DeletionTimestamp = &metav1.Time{Time: p.evictedAt}
		}
		pod.Spec.NodeName, pod.Status.Phase = p.Node, corev1.PodRunning
		pod.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionFalse}}
		if p.isReady() || !p.evictedAt.IsZero() {
			pod.Status.Conditions[0].Status = corev1.ConditionTrue
		}
		l.Items = append(l.Items, pod)
	}
	writeJSON(w, l)
}

func (c *SmallCluster) listBudgets(w http.ResponseWriter) {
	l := policyv1.PodDisruptionBudgetList{TypeMeta: metav1.TypeMeta{Kind: "PodDisruptionBudgetList", APIVersion: "policy/v1"}}
	for _, p := range c.Pods {
		if !p.Blocked && p.Service == "" {
			continue
		}
		status := policyv1.PodDisruptionBudgetStatus{DesiredHealthy: 1, CurrentHealthy: 1, ExpectedPods: 1}
		if p.Service != "" {
			status.ExpectedPods = 2
			if c.hasReadyPeer(p) {
				status.CurrentHealthy, status.DisruptionsAllowed = 2, 1
			}
		}
		l.Items = append(l.Items, policyv1.PodDisruptionBudget{
			ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: p.Name},
			Spec:       policyv1.PodDisruptionBudgetSpec{Selector: &metav1.LabelSelector{MatchLabels: map[string]string{"app": p.Name}}},
			Status:     status,
		})
	}
	writeJSON(w, l)
}

func (c *SmallCluster) evict(w http.ResponseWriter, r *http.Request, name string) {
	var e policyv1.Eviction
	if err := json.NewDecoder(r.Body).Decode(&e); err != nil {
		writeJSON(w, apierrors.NewBadRequest(err.Error()).ErrStatus)
		return
	}
	p := c.Pods[slices.IndexFunc(c.Pods, func(p *SmallPod) bool { return p.Name == name })]
	if p.Blocked || p.Service != "" && !c.hasReadyPeer(p) {
		refused := apierrors.NewTooManyRequestsError("Cannot evict pod as it would violate the pod's disruption budget.").ErrStatus
		refused.Details = &metav1.StatusDetails{Causes: []metav1.StatusCause{{Type: policyv1.DisruptionBudgetCause, Message: "The disruption budget " + name + " needs 1 healthy pods and has 1 currently"}}}
		writeJSON(w, refused)
		return
	}
	if p.evictedAt.IsZero() && (e.DeleteOptions == nil || len(e.DeleteOptions.DryRun) == 0) {
		p.evictedAt = time.Now().Add(c.World.RealDuration(3 * time.Second))
	}
	writeJSON(w, metav1.Status{Status: metav1.StatusSuccess, Code: http.StatusCreated})
}

// talosNodename returns the node name that Talos derives from a config.
func talosNodename(c config.Provider) string {
	name := c.NetworkHostnameConfig().Hostname()
	if !c.K8sNodeConfig().RegisterWithFQDN() {
		name, _, _ = strings.Cut(name, ".")
	}
	return name
}

// RegisteredName returns the name under which the kubelet registers.
func RegisteredName(c config.Provider) string {
	return cmp.Or(strings.Join(c.K8sKubeletConfig().ExtraArgs()["hostname-override"], ""), talosNodename(c))
}

func (n *SmallNode) nodename() *k8s.Nodename {
	r := k8s.NewNodename(k8s.NamespaceName, k8s.NodenameID)
	r.TypedSpec().Nodename = talosNodename(n.RunningConfig)
	if n.sharesConfig {
		r.TypedSpec().Nodename = n.Name
	}
	return r
}

func (n *SmallNode) kubeletSpec() *k8s.KubeletSpec {
	r := k8s.NewKubeletSpec(k8s.NamespaceName, k8s.KubeletID)
	if !n.sharesConfig {
		r.TypedSpec().Args = []string{"--hostname-override=" + RegisteredName(n.RunningConfig)}
	}
	return r
}
