package kubeapi

import (
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

var (
	apiServices = &resource{
		version: schema.GroupVersion{Group: "apiregistration.k8s.io", Version: "v1"},
		plural:  "apiservices", kind: "APIService", newObject: func() object { return &apiService{} },
	}
	// Unlike in a real cluster, discovery lists nodeMetrics even without metrics-server. The list is empty then.
	nodeMetrics = &resource{
		version: schema.GroupVersion{Group: "metrics.k8s.io", Version: "v1beta1"},
		plural:  "nodes", kind: "NodeMetrics", newObject: func() object { return &nodeUsage{} },
	}
)

// apiService and nodeUsage stand in for the types of k8s.io/kube-aggregator and k8s.io/metrics.
type apiService struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Spec              struct {
		Group                 string `json:"group"`
		Version               string `json:"version"`
		GroupPriorityMinimum  int32  `json:"groupPriorityMinimum"`
		VersionPriority       int32  `json:"versionPriority"`
		InsecureSkipTLSVerify bool   `json:"insecureSkipTLSVerify,omitempty"`
		Service               struct {
			Namespace string `json:"namespace"`
			Name      string `json:"name"`
			Port      int32  `json:"port,omitempty"`
		} `json:"service,omitzero"`
	} `json:"spec"`
}

func (s *apiService) DeepCopyObject() runtime.Object {
	return &apiService{TypeMeta: s.TypeMeta, ObjectMeta: *s.DeepCopy(), Spec: s.Spec}
}

type nodeUsage struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata"`
	Usage             map[string]string `json:"usage"`
}

func (u *nodeUsage) DeepCopyObject() runtime.Object {
	return &nodeUsage{TypeMeta: u.TypeMeta, ObjectMeta: *u.DeepCopy(), Usage: maps.Clone(u.Usage)}
}

// syncNodeMetrics publishes the load of each Ready node, while metrics-server runs. It runs before each read.
// The objects stay in the store, because a real API server has none of them in etcd either.
func (c *cluster) syncNodeMetrics() {
	isServer := func(p *corev1.Pod) bool {
		return isPodReady(p) && p.Labels["app.kubernetes.io/name"] == "metrics-server"
	}
	isServed := c.getStored(apiServices, "", "v1beta1.metrics.k8s.io") != nil &&
		slices.ContainsFunc(listTyped[*corev1.Pod](c, pods, ""), isServer)
	for _, u := range listTyped[*nodeUsage](c, nodeMetrics, "") {
		if n, ok := getTyped[*corev1.Node](c, nodes, "", u.Name); !isServed || !ok || !isNodeReady(n) {
			c.store.remove(nodeMetrics, "", u.Name)
		}
	}
	if !isServed {
		return
	}
	for _, n := range listTyped[*corev1.Node](c, nodes, "") {
		kl := c.findKubelet(n.Name)
		if !isNodeReady(n) || kl == nil || kl.conf.Load == nil {
			continue
		}
		load := kl.conf.Load.Read()
		usage := map[string]string{
			"cpu": fmt.Sprintf("%.0fn", load.Cores*1e9), "memory": fmt.Sprint(load.MemoryBytes>>10, "Ki"),
		}
		setUsage := func(o object) error { o.(*nodeUsage).Usage = usage; return nil }
		if _, err := c.store.update(nodeMetrics, "", n.Name, setUsage); err == nil {
			continue
		}
		meta := metav1.ObjectMeta{Name: n.Name, Labels: maps.Clone(n.Labels)}
		c.store.create(nodeMetrics, &nodeUsage{ObjectMeta: meta, Usage: usage})
	}
}
