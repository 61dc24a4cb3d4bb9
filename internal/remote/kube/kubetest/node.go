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
	Admin       kubernetes.Interface
	Name        string
	PodIPPrefix string // first three parts of its pods' addresses
	Net         *world.Network
	InUse       func(address string) bool // whether a client still relies on the address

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
func (n *Node) Run(bootID string) {
	n.Helper()
	n.pods = map[types.UID]*podProcess{}
	if _, err := n.Admin.CoreV1().Nodes().Create(n.Context(), &corev1.Node{ObjectMeta: metav1.ObjectMeta{
		Name: n.Name, Labels: map[string]string{"kubernetes.io/hostname": n.Name, "answers": "yes"},
	}}, metav1.CreateOptions{}); err != nil {
		n.Fatal(err)
	}
	n.Boot(bootID)
	ctx, cancel := context.WithCancel(n.Context())
	var wg sync.WaitGroup
	wg.Go(func() {
		for ctx.Err() == nil {
			n.syncPods(ctx)
			select {
			case <-time.After(30 * time.Millisecond):
			case <-ctx.Done():
			}
		}
	})
	n.Cleanup(func() { cancel(); wg.Wait(); n.stop() })
}

// syncPods starts and stops pods. A failed API call is retried on the next sync.
func (n *Node) syncPods(ctx context.Context) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.off {
		return
	}
	l, err := n.Admin.CoreV1().Pods("").List(ctx, metav1.ListOptions{FieldSelector: "spec.nodeName=" + n.Name})
	if err != nil {
		return
	}
	for i := range l.Items {
		p := &l.Items[i]
		proc := n.pods[p.UID]
		switch {
		case p.DeletionTimestamp == nil && proc == nil:
			n.pods[p.UID] = &podProcess{}
		case p.DeletionTimestamp == nil && proc.server == nil:
			if proc.syncs++; proc.syncs > 5 { // a program takes a moment to start
				n.startPod(ctx, p, proc)
			}
		case p.DeletionTimestamp != nil && proc != nil && n.InUse(proc.address):
			// As if its preStop hook ran for as long as needed.
		case p.DeletionTimestamp != nil:
			if proc != nil && proc.server != nil {
				proc.server.Close()
			}
			delete(n.pods, p.UID)
			noGrace := int64(0)
			n.Admin.CoreV1().Pods(p.Namespace).Delete(ctx, p.Name, metav1.DeleteOptions{GracePeriodSeconds: &noGrace, Preconditions: &metav1.Preconditions{UID: &p.UID}})
		}
	}
}

// startPod starts the pod's server and reports the pod as ready.
func (n *Node) startPod(ctx context.Context, p *corev1.Pod, proc *podProcess) {
	n.lastHost++
	proc.address = fmt.Sprintf("%s.%d", n.PodIPPrefix, n.lastHost)
	l, err := n.Net.Listen(net.JoinHostPort(proc.address, fmt.Sprint(PodPort)))
	if err != nil {
		n.Error(err)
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
	if _, err := n.Admin.CoreV1().Pods(p.Namespace).Patch(ctx, p.Name, types.StrategicMergePatchType, data, metav1.PatchOptions{}, "status"); err != nil {
		proc.server.Close()
		proc.server = nil
	}
}

// PowerOff kills everything on the node without draining it, and marks it not Ready.
func (n *Node) PowerOff() {
	n.Helper()
	n.stop()
	n.reportReady(corev1.ConditionFalse, "")
}

// Boot marks the node Ready with the given boot ID and lets it run pods.
func (n *Node) Boot(bootID string) {
	n.Helper()
	n.reportReady(corev1.ConditionTrue, bootID)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.off = false
}

func (n *Node) stop() {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.pods {
		if p.server != nil {
			p.server.Close()
		}
	}
	n.pods, n.off = map[types.UID]*podProcess{}, true
}

// reportReady sets the node's Ready condition, as a kubelet does.
func (n *Node) reportReady(ready corev1.ConditionStatus, bootID string) {
	n.Helper()
	status := corev1.NodeStatus{
		NodeInfo:   corev1.NodeSystemInfo{BootID: bootID, KubeletVersion: "v1.36.3", OSImage: "Talos (v1.14.1)"},
		Conditions: []corev1.NodeCondition{{Type: corev1.NodeReady, Status: ready, Reason: "Kubelet", LastTransitionTime: metav1.Now()}},
		Allocatable: corev1.ResourceList{
			corev1.ResourcePods: resource.MustParse("110"), corev1.ResourceCPU: resource.MustParse("4"), corev1.ResourceMemory: resource.MustParse("8Gi"),
		},
	}
	data, _ := json.Marshal(map[string]any{"status": status})
	if _, err := n.Admin.CoreV1().Nodes().Patch(n.Context(), n.Name, types.StrategicMergePatchType, data, metav1.PatchOptions{}, "status"); err != nil {
		n.Error(err)
	}
}
