package kubetest

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/kubernetes"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// Node is a node in a real API server, with a minimal kubelet. Its pods are HTTP servers that answer with their names.
type Node struct {
	*testing.T
	Admin  kubernetes.Interface
	Name   string
	Prefix string // of its pods' addresses
	Net    *world.Network
	InUse  func(address string) bool // whether a client still relies on the address

	mu       sync.Mutex // held while pods are synced
	off      bool
	lastHost int // last part of the newest pod address
	pods     map[types.UID]*podProcess
}

type podProcess struct {
	address string
	syncs   int
	server  *http.Server
}

// PodPort is the port that pods listen on.
const PodPort = 8080

// Run registers the node and runs its pods until the test ends.
func (r *Node) Run(bootID string) {
	r.Helper()
	r.pods = map[types.UID]*podProcess{}
	if _, err := r.Admin.CoreV1().Nodes().Create(r.Context(), &corev1.Node{ObjectMeta: metav1.ObjectMeta{
		Name: r.Name, Labels: map[string]string{"kubernetes.io/hostname": r.Name, "answers": "yes"},
	}}, metav1.CreateOptions{}); err != nil {
		r.Fatal(err)
	}
	r.Boot(bootID)
	ctx, cancel := context.WithCancel(r.Context())
	var looking sync.WaitGroup
	looking.Go(func() {
		for ctx.Err() == nil {
			r.syncPods(ctx)
			select {
			case <-time.After(30 * time.Millisecond):
			case <-ctx.Done():
			}
		}
	})
	r.Cleanup(func() { cancel(); looking.Wait(); r.stop() })
}

// syncPods starts and stops pods. A failed API call is retried on the next sync.
func (r *Node) syncPods(ctx context.Context) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.off {
		return
	}
	l, err := r.Admin.CoreV1().Pods("").List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=" + r.Name})
	if err != nil {
		return
	}
	for i := range l.Items {
		p := &l.Items[i]
		has := r.pods[p.UID]
		switch {
		case p.DeletionTimestamp == nil && has == nil:
			r.pods[p.UID] = &podProcess{}
		case p.DeletionTimestamp == nil && has.server == nil:
			if has.syncs++; has.syncs > 5 { // a program takes a moment to start
				r.startPod(ctx, p, has)
			}
		case p.DeletionTimestamp != nil && has != nil && r.InUse(has.address):
			// As if its preStop hook ran for as long as needed.
		case p.DeletionTimestamp != nil:
			if has != nil && has.server != nil {
				has.server.Close()
			}
			delete(r.pods, p.UID)
			now := int64(0)
			r.Admin.CoreV1().Pods(p.Namespace).Delete(ctx, p.Name, metav1.DeleteOptions{GracePeriodSeconds: &now, Preconditions: &metav1.Preconditions{UID: &p.UID}})
		}
	}
}

// startPod starts the pod's server and reports the pod as ready.
func (r *Node) startPod(ctx context.Context, p *corev1.Pod, proc *podProcess) {
	r.lastHost++
	proc.address = fmt.Sprintf("%s.%d", r.Prefix, r.lastHost)
	l, err := r.Net.Listen(net.JoinHostPort(proc.address, fmt.Sprint(PodPort)))
	if err != nil {
		r.Error(err)
		return
	}
	proc.server = &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, p.Name) })}
	go proc.server.Serve(l)
	proc.address = l.Addr().String()

	ip, _, _ := net.SplitHostPort(proc.address)
	status := corev1.PodStatus{
		Phase: corev1.PodRunning, PodIP: ip, PodIPs: []corev1.PodIP{{IP: ip}},
		Conditions: []corev1.PodCondition{{Type: corev1.PodReady, Status: corev1.ConditionTrue, LastTransitionTime: metav1.Now()}},
	}
	data, _ := json.Marshal(map[string]any{"status": status})
	if _, err := r.Admin.CoreV1().Pods(p.Namespace).Patch(ctx, p.Name, types.StrategicMergePatchType, data, metav1.PatchOptions{}, "status"); err != nil {
		proc.server.Close()
		proc.server = nil
	}
}

// PowerOff kills everything on the node without draining it, and marks it not Ready.
func (r *Node) PowerOff() {
	r.Helper()
	r.stop()
	r.reportReady(corev1.ConditionFalse, "")
}

// Boot marks the node Ready with the given boot ID and lets it run pods.
func (r *Node) Boot(bootID string) {
	r.Helper()
	r.reportReady(corev1.ConditionTrue, bootID)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.off = false
}

func (r *Node) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, p := range r.pods {
		if p.server != nil {
			p.server.Close()
		}
	}
	r.pods, r.off = map[types.UID]*podProcess{}, true
}

// reportReady sets the node's Ready condition, as a kubelet does.
func (r *Node) reportReady(ready corev1.ConditionStatus, bootID string) {
	r.Helper()
	status := corev1.NodeStatus{
		NodeInfo:   corev1.NodeSystemInfo{BootID: bootID, KubeletVersion: "v1.36.3", OSImage: "Talos (v1.14.1)"},
		Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: ready, Reason: "Kubelet", LastTransitionTime: metav1.Now()}},
		Allocatable: corev1.ResourceList{
			corev1.ResourcePods: resource.MustParse("110"), corev1.ResourceCPU: resource.MustParse("4"), corev1.ResourceMemory: resource.MustParse("8Gi"),
		},
	}
	data, _ := json.Marshal(map[string]any{"status": status})
	if _, err := r.Admin.CoreV1().Nodes().Patch(r.Context(), r.Name, types.StrategicMergePatchType, data, metav1.PatchOptions{}, "status"); err != nil {
		r.Error(err)
	}
}
