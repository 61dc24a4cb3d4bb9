package operationtest

import (
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	apps "k8s.io/client-go/kubernetes/typed/apps/v1"
	core "k8s.io/client-go/kubernetes/typed/core/v1"
	discovery "k8s.io/client-go/kubernetes/typed/discovery/v1"
	policy "k8s.io/client-go/kubernetes/typed/policy/v1"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// WithNode calls do with the Talos API of a node, and ends the test if do fails.
func (l *Lab) WithNode(t *testing.T, name string, do func(n *talos.Node) error) {
	t.Helper()
	node, err := l.Ops.Connect(t.Context(), l.Server(t, name))
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	if err := do(node); err != nil {
		t.Fatal(err)
	}
}

// TalosVersion returns the version that a node runs, and checks that its record agrees.
func (l *Lab) TalosVersion(t *testing.T, name string) string {
	t.Helper()
	s := l.Server(t, name)
	n, err := l.Ops.Connect(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	v, err := n.Version(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if s.TalosVersion != v.Tag {
		t.Errorf("%s runs Talos %s, its record has %s", name, v.Tag, s.TalosVersion)
	}
	return v.Tag
}

// EtcdStatus queries the etcd of the cluster "prod".
func (l *Lab) EtcdStatus(t *testing.T) etcd.Status {
	t.Helper()
	st, err := l.Ops.Etcd.Status(t.Context(), "prod")
	if err != nil {
		t.Fatal(err)
	}
	return st
}

// WantMembers checks that etcd has exactly these members, and that all of them vote.
func (l *Lab) WantMembers(t *testing.T, want ...string) {
	t.Helper()
	var names []string
	st := l.EtcdStatus(t)
	for _, m := range st.Members {
		if m.Running && !m.Learner {
			names = append(names, m.Hostname)
		}
	}
	if !slices.Equal(names, want) || len(st.Members) != len(want) {
		t.Errorf("etcd has %v of %d members, want %v", names, len(st.Members), want)
	}
}

// Kube opens the Kubernetes API of the cluster "prod" until the test ends.
func (l *Lab) Kube(t *testing.T) *kube.Cluster {
	t.Helper()
	c, err := l.Store.Cluster(t.Context(), "prod")
	if err != nil {
		t.Fatal(err)
	}
	k, err := l.Ops.Kubernetes(t.Context(), c.ID)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(k.Close)
	return k
}

// KubeNode returns a node as Kubernetes reports it.
func (l *Lab) KubeNode(t *testing.T, name string) kube.Node {
	t.Helper()
	n, err := l.Kube(t).Node(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// Clientset has the API groups that tests need. The full one of client-go adds a tenth to every test program that links it.
type Clientset struct {
	Core      core.CoreV1Interface
	Apps      apps.AppsV1Interface
	Discovery discovery.DiscoveryV1Interface
	Policy    policy.PolicyV1Interface
}

// Clientset returns a client-go client, for calls that the manager never makes.
func (l *Lab) Clientset(t *testing.T) Clientset {
	t.Helper()
	c, err := l.Store.Cluster(t.Context(), "prod")
	if err != nil {
		t.Fatal(err)
	}
	kubeconfig, err := l.Ops.FetchKubeconfig(t.Context(), c.ID)
	if err != nil {
		t.Fatal(err)
	}
	if kubeconfig, err = kube.WithServer(kubeconfig, c.Endpoint); err != nil { // a control plane that was off may have an older one
		t.Fatal(err)
	}
	config, err := clientcmd.RESTConfigFromKubeConfig(kubeconfig)
	if err != nil {
		t.Fatal(err)
	}
	config.Dial = l.Dial
	return Clientset{core.NewForConfigOrDie(config), apps.NewForConfigOrDie(config), discovery.NewForConfigOrDie(config), policy.NewForConfigOrDie(config)}
}

// RunPod starts a pod on a node. A pod with labels also gets a disruption budget that forbids its eviction.
func (l *Lab) RunPod(t *testing.T, node, name string, labels map[string]string) {
	t.Helper()
	clientset := l.Clientset(t)
	if labels != nil {
		minAvailable := intstr.FromInt32(1)
		if _, err := clientset.Policy.PodDisruptionBudgets("default").Create(t.Context(), &policyv1.PodDisruptionBudget{
			ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: policyv1.PodDisruptionBudgetSpec{MinAvailable: &minAvailable, Selector: &metav1.LabelSelector{MatchLabels: labels}},
		}, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	isController := true
	if _, err := clientset.Core.Pods("default").Create(t.Context(), &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Name: name, Labels: labels,
			OwnerReferences: []metav1.OwnerReference{{APIVersion: "apps/v1", Kind: "Job", Name: name, UID: "1", Controller: &isController}},
		},
		Spec: corev1.PodSpec{NodeName: node, Containers: []corev1.Container{{Name: "c", Image: "nginx"}}, Tolerations: []corev1.Toleration{{Operator: corev1.TolerationOpExists}}},
	}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}

	for end := time.Now().Add(time.Minute); time.Now().Before(end); <-time.After(50 * time.Millisecond) {
		p, err := clientset.Core.Pods("default").Get(t.Context(), name, metav1.GetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		counted := labels == nil
		if !counted {
			b, err := clientset.Policy.PodDisruptionBudgets("default").Get(t.Context(), name, metav1.GetOptions{})
			counted = err == nil && b.Status.CurrentHealthy == 1
		}
		if p.Status.Phase == corev1.PodRunning && counted {
			return
		}
	}
	t.Fatalf("pod %s does not run on %s", name, node)
}

// KubeNodeAfterReconcile runs two rounds of reconcile, gives Talos time to act, and returns the Kubernetes node.
func (l *Lab) KubeNodeAfterReconcile(t *testing.T, name string) kube.Node {
	t.Helper()
	for range 2 {
		if err := l.Reconciler.ReconcileNodes(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(l.Ops.Paced(90 * time.Second))
	}
	n, err := l.Kube(t).Node(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	return n
}
