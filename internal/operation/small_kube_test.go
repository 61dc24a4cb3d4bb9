package operation_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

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
	smallVersion    = "v1.14.0" // of Talos, before somebody upgrades it
	smallKubernetes = "v1.36.3"
	heldBy          = "talos-manager/cordoned-by"
	// unheard is how long Kubernetes believes that a node is there which says nothing.
	unheard = 40 * time.Second
)

// smallPod is a pod that a controller starts elsewhere when it has left.
type smallPod struct {
	name, node string
	kept       bool   // its disruption budget lets it never go
	ill        bool   // it is never ready
	of         string // the service whose budget wants another pod of it to be ready while this one is away; "" it has none
	gone       time.Time
	starts     time.Time // when it is ready
}

// smallStart is how long a pod of a service takes until it is ready.
const smallStart = time.Minute

func (p *smallPod) ready() bool { return !p.ill && p.gone.IsZero() && !time.Now().Before(p.starts) }

// others says whether another pod of the same service is ready.
func (c *small) others(p *smallPod) bool {
	return slices.ContainsFunc(c.pods, func(o *smallPod) bool { return o != p && o.of == p.of && o.ready() })
}

// joins is a kubelet that comes, or says that its node shuts down.
func (n *smallNode) joins(yes bool) {
	if n.c.told != nil {
		defer n.c.told(n, yes)
	}
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	n.kubelet, n.heard = yes, time.Time{}
	if yes {
		if n.deleted { // it makes its object anew
			n.deleted, n.cordoned, n.holder = false, false, ""
		}
		n.known, n.heard, n.trial = n.boot, time.Now(), false
	}
}

// ready says what Kubernetes believes. The mutex is held.
func (n *smallNode) ready() bool {
	if n.kubelet {
		n.heard = time.Now()
	}
	return time.Since(n.heard) < n.c.world.Real(unheard)
}

// kubernetes is the version of a part of Kubernetes in the config that the node runs. The mutex is held.
func (n *smallNode) kubernetes(part string) string {
	switch c := n.running; {
	case c == nil || part != fleet.Kubelet && !c.Machine().Type().IsControlPlane():
		return smallKubernetes
	case part == fleet.APIServer:
		return machineconfig.ImageVersion(c.K8sAPIServerConfig().Image())
	case part == fleet.ControllerManager:
		return machineconfig.ImageVersion(c.K8sControllerManagerConfig().Image())
	case part == fleet.Scheduler:
		return machineconfig.ImageVersion(c.K8sSchedulerConfig().Image())
	default:
		return machineconfig.ImageVersion(c.K8sKubeletConfig().Image())
	}
}

// versionAt is the version of the API server at an address. The mutex is held.
func (c *small) versionAt(address string) string {
	for _, n := range c.nodes {
		if strings.HasPrefix(address, n.m.IPv4.String()+":") {
			return n.kubernetes(fleet.APIServer)
		}
	}
	return smallKubernetes
}

func (n *smallNode) object() corev1.Node {
	o := corev1.Node{TypeMeta: metav1.TypeMeta{Kind: "Node", APIVersion: "v1"}}
	o.Name, o.UID, o.ResourceVersion, o.Annotations = n.name, types.UID(n.name), strconv.Itoa(n.version), map[string]string{}
	if n.holder != "" {
		o.Annotations[heldBy] = n.holder
	}
	o.Spec.Unschedulable = n.cordoned
	o.Status.NodeInfo = corev1.NodeSystemInfo{BootID: n.known, KubeletVersion: n.kubernetes(fleet.Kubelet), OSImage: "Talos (" + n.runs + ")"}
	ready := corev1.NodeCondition{Type: corev1.NodeReady, Status: corev1.ConditionUnknown, Reason: "NodeStatusUnknown", Message: "Kubelet stopped posting node status."}
	if n.ready() {
		ready.Status = corev1.ConditionTrue
	}
	o.Status.Conditions = []corev1.NodeCondition{ready}
	return o
}

// ServeHTTP is as much of the API of Kubernetes as operations need.
func (c *small) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	c.mu.Lock()
	dead := c.leader == 0 || time.Now().Before(c.silent)
	if dead {
		c.mute = time.Now()
	}
	c.mu.Unlock()
	if dead {
		c.world.Sleep(r.Context(), 2*time.Second)
		say(w, apierrors.NewServiceUnavailable("etcdserver: request timed out").ErrStatus)
		return
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.movePods()
	parts := strings.Split(strings.Trim(r.URL.Path, "/"), "/")
	last := parts[len(parts)-1]
	switch {
	case last == "version":
		say(w, version.Info{GitVersion: c.versionAt(r.Host)})
	case last == "nodes":
		l := corev1.NodeList{TypeMeta: metav1.TypeMeta{Kind: "NodeList", APIVersion: "v1"}}
		for _, n := range c.nodes {
			if !n.deleted {
				l.Items = append(l.Items, n.object())
			}
		}
		say(w, l)
	case len(parts) == 4 && parts[2] == "nodes":
		c.serveNode(w, r, last)
	case last == "pods":
		c.listPods(w, strings.TrimPrefix(r.URL.Query().Get("fieldSelector"), "spec.nodeName="))
	case last == "eviction":
		c.evict(w, r, parts[len(parts)-2])
	case last == "poddisruptionbudgets":
		c.listBudgets(w)
	case last == "persistentvolumes":
		say(w, corev1.PersistentVolumeList{TypeMeta: metav1.TypeMeta{Kind: "PersistentVolumeList", APIVersion: "v1"}})
	case last == "volumeattachments":
		say(w, storagev1.VolumeAttachmentList{TypeMeta: metav1.TypeMeta{Kind: "VolumeAttachmentList", APIVersion: "storage.k8s.io/v1"}})
	case last == "certificatesigningrequests":
		say(w, certificatesv1.CertificateSigningRequestList{TypeMeta: metav1.TypeMeta{Kind: "CertificateSigningRequestList", APIVersion: "certificates.k8s.io/v1"}})
	default:
		say(w, apierrors.NewNotFound(schema.GroupResource{}, r.URL.Path).ErrStatus)
	}
}

func say(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	if s, ok := v.(metav1.Status); ok {
		s.TypeMeta = metav1.TypeMeta{Kind: "Status", APIVersion: "v1"}
		w.WriteHeader(int(s.Code))
		v = s
	}
	_ = json.NewEncoder(w).Encode(v)
}

// serveNode reads or patches one. A node is never cordoned but by an operation that says so on it.
func (c *small) serveNode(w http.ResponseWriter, r *http.Request, name string) {
	i := slices.IndexFunc(c.nodes, func(n *smallNode) bool { return n.name == name && !n.deleted })
	if i < 0 {
		say(w, apierrors.NewNotFound(schema.GroupResource{Resource: "nodes"}, name).ErrStatus)
		return
	}
	n := c.nodes[i]
	if r.Method == http.MethodDelete {
		n.deleted, n.cordoned, n.holder = true, false, ""
		for _, p := range c.pods {
			if p.node == name {
				p.gone = time.Now()
			}
		}
		say(w, metav1.Status{Status: metav1.StatusSuccess, Code: http.StatusOK})
		return
	}
	if r.Method != http.MethodPatch {
		say(w, n.object())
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
		say(w, apierrors.NewBadRequest(err.Error()).ErrStatus)
		return
	}
	if v := patch.Metadata.ResourceVersion; v != "" && v != strconv.Itoa(n.version) {
		say(w, apierrors.NewConflict(schema.GroupResource{Resource: "nodes"}, name, fmt.Errorf("it was changed")).ErrStatus)
		return
	}

	if held, there := patch.Metadata.Annotations[heldBy]; there {
		n.holder = ""
		if held != nil {
			n.holder = *held
		}
	}
	if patch.Spec.Unschedulable != nil {
		n.cordoned = *patch.Spec.Unschedulable
	}
	n.version++
	say(w, n.object())
}

// movePods starts those elsewhere that have left.
func (c *small) movePods() {
	for _, p := range c.pods {
		if p.gone.IsZero() || time.Now().Before(p.gone) {
			continue
		}
		open := func(n *smallNode) bool { return !n.cordoned && !n.deleted && n.ready() && n.name != p.node }
		if i := slices.IndexFunc(c.nodes, open); i >= 0 {
			p.node, p.gone = c.nodes[i].name, time.Time{}
			if p.of != "" {
				p.starts = time.Now().Add(c.world.Real(smallStart))
			}
		}
	}
}

func (c *small) listPods(w http.ResponseWriter, node string) {
	l, yes := corev1.PodList{TypeMeta: metav1.TypeMeta{Kind: "PodList", APIVersion: "v1"}}, true
	for _, p := range c.pods {
		if node != "" && p.node != node || !p.gone.IsZero() && time.Now().After(p.gone) {
			continue
		}
		o := corev1.Pod{ObjectMeta: metav1.ObjectMeta{
			Namespace: "default", Name: p.name, UID: types.UID(p.name), Labels: map[string]string{"app": p.name},
			OwnerReferences: []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "StatefulSet", Name: p.name, UID: "1", Controller: &yes}},
		}}
		if !p.gone.IsZero() {
			o.DeletionTimestamp = &metav1.Time{Time: p.gone}
		}
		o.Spec.NodeName, o.Status.Phase = p.node, corev1.PodRunning
		o.Status.Conditions = []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionFalse}}
		if p.ready() || !p.gone.IsZero() {
			o.Status.Conditions[0].Status = corev1.ConditionTrue
		}
		l.Items = append(l.Items, o)
	}
	say(w, l)
}

func (c *small) listBudgets(w http.ResponseWriter) {
	l := policyv1.PodDisruptionBudgetList{TypeMeta: metav1.TypeMeta{Kind: "PodDisruptionBudgetList", APIVersion: "policy/v1"}}
	for _, p := range c.pods {
		if !p.kept && p.of == "" {
			continue
		}
		status := policyv1.PodDisruptionBudgetStatus{DesiredHealthy: 1, CurrentHealthy: 1, ExpectedPods: 1}
		if p.of != "" {
			status.ExpectedPods = 2
			if c.others(p) {
				status.CurrentHealthy, status.DisruptionsAllowed = 2, 1
			}
		}
		l.Items = append(l.Items, policyv1.PodDisruptionBudget{
			ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: p.name},
			Spec:       policyv1.PodDisruptionBudgetSpec{Selector: &metav1.LabelSelector{MatchLabels: map[string]string{"app": p.name}}},
			Status:     status,
		})
	}
	say(w, l)
}

func (c *small) evict(w http.ResponseWriter, r *http.Request, name string) {
	var e policyv1.Eviction
	if err := json.NewDecoder(r.Body).Decode(&e); err != nil {
		say(w, apierrors.NewBadRequest(err.Error()).ErrStatus)
		return
	}
	p := c.pods[slices.IndexFunc(c.pods, func(p *smallPod) bool { return p.name == name })]
	if p.kept || p.of != "" && !c.others(p) {
		refused := apierrors.NewTooManyRequestsError("Cannot evict pod as it would violate the pod's disruption budget.").ErrStatus
		refused.Details = &metav1.StatusDetails{Causes: []metav1.StatusCause{{Type: policyv1.DisruptionBudgetCause, Message: "The disruption budget " + name + " needs 1 healthy pods and has 1 currently"}}}
		say(w, refused)
		return
	}
	if p.gone.IsZero() && (e.DeleteOptions == nil || len(e.DeleteOptions.DryRun) == 0) {
		p.gone = time.Now().Add(c.world.Real(3 * time.Second))
	}
	say(w, metav1.Status{Status: metav1.StatusSuccess, Code: http.StatusCreated})
}
