package kube_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/kube/answers"
	"github.com/talos-manager/talos-manager/internal/remote/kube/kubetest"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// addService runs two pods behind a service. If guarded is set, a disruption budget keeps one of them running.
func (l *lab) addService(name string, guarded bool) {
	l.Helper()
	two, own := int32(2), map[string]string{"app": name}
	must := func(_ any, err error) {
		l.Helper()
		if err != nil {
			l.Fatal(err)
		}
	}
	must(l.admin.AppsV1().Deployments("default").Create(l.Context(), &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: appsv1.DeploymentSpec{
		Replicas: &two, Selector: &metav1.LabelSelector{MatchLabels: own},
		Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: own}, Spec: corev1.PodSpec{
			NodeSelector: map[string]string{"answers": "yes"},
			Containers: []corev1.Container{{
				Name: "c", Image: "nginx", Ports: []corev1.ContainerPort{{ContainerPort: kubetest.PodPort}},
				ReadinessProbe: &corev1.Probe{ // it takes longer to start than to stop
					InitialDelaySeconds: 20, ProbeHandler: corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Port: intstr.FromInt32(kubetest.PodPort)}},
				},
				Lifecycle: &corev1.Lifecycle{PreStop: &corev1.LifecycleHandler{Sleep: &corev1.SleepAction{Seconds: 5}}},
			}},
		}},
	}}, metav1.CreateOptions{}))
	must(l.admin.CoreV1().Services("default").Create(l.Context(), &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: corev1.ServiceSpec{
		Selector: own, Ports: []corev1.ServicePort{{Port: 80, TargetPort: intstr.FromInt32(kubetest.PodPort)}},
	}}, metav1.CreateOptions{}))
	if guarded {
		one := intstr.FromInt32(1)
		must(l.admin.PolicyV1().PodDisruptionBudgets("default").Create(l.Context(), &policyv1.PodDisruptionBudget{
			ObjectMeta: metav1.ObjectMeta{Name: name}, Spec: policyv1.PodDisruptionBudgetSpec{MinAvailable: &one, Selector: &metav1.LabelSelector{MatchLabels: own}},
		}, metav1.CreateOptions{}))
	}
}

// Both nodes of a cluster are drained and restarted back to back. Two services must keep answering: one has a disruption budget,
// and the other has none and both pods on one node. A client counts the answers.
func TestServicesAnswerWhileTheirNodesRestart(t *testing.T) {
	t.Run("simulator", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			l := newSimulatedLab(t)
			l.checkServicesDuringRestarts(l.world.Net, time.Second, func(name string, _ func(string) bool) (restart func()) {
				boot := 0
				k := world.Kubelet{Labels: map[string]string{"answers": "yes"}, BootID: "boot-0"}
				stop := l.bootKubelet(name, k)
				return func() {
					l.sim.NodeShutdown("prod", name, false)
					stop()
					boot++
					k.BootID = fmt.Sprint("boot-", boot)
					stop = l.bootKubelet(name, k)
				}
			})
		})
	})
	t.Run("real", func(t *testing.T) {
		l := newRealLab(t)
		l.startControllers()
		w := world.New(world.Options{})
		t.Cleanup(w.Close)
		l.checkServicesDuringRestarts(w.Net, 20*time.Millisecond, func(name string, counts func(string) bool) (restart func()) {
			n := &kubetest.Node{T: l.T, Admin: l.admin, Name: name, PodIPPrefix: "10.250." + name[len(name)-1:], Net: w.Net, InUse: counts}
			n.Run("boot-0")
			return func() { n.PowerOff(); n.Boot("boot-1") }
		})
	})
}

// bootKubelet runs a simulated kubelet until stop is called.
func (l *lab) bootKubelet(name string, k world.Kubelet) (stop func()) {
	k.Node, k.Version, k.TalosVersion, k.Arch, k.Cores, k.MemoryBytes = name, "v1.36.3", "v1.14.1", "amd64", 4, 8<<30
	ctx, cancel := context.WithCancel(l.world.Context())
	done := make(chan struct{})
	l.world.Go(func(context.Context) { defer close(done); l.sim.RunKubelet(ctx, "prod", k) })
	return func() { cancel(); <-done }
}

// checkServicesDuringRestarts restarts the nodes while clients poll the services every interval. boot adds a node; its second
// argument reports whether a client relies on an address.
func (l *lab) checkServicesDuringRestarts(net *world.Network, interval time.Duration, boot func(name string, inUse func(address string) bool) (restart func())) {
	l.Helper()
	var clients []*answers.Counter
	inUse := func(address string) bool {
		return slices.ContainsFunc(clients, func(c *answers.Counter) bool { return c.IsReadyEndpoint(address) })
	}
	for _, name := range []string{"pair", "guarded"} {
		clients = append(clients, answers.StartCounter(l.Context(), l.admin.DiscoveryV1().EndpointSlices("default"), net.DialContext, name, interval))
	}
	restarts := []func(){boot("answers-0", inUse)}
	l.addService("pair", false)
	l.waitFor("both pods are on the only node", func() bool { <-time.After(interval); return clients[0].CountAnsweringPods() == 2 })
	restarts = append(restarts, boot("answers-1", inUse))
	l.waitFor("the other node has its label", func() bool {
		<-time.After(interval)
		n, err := l.Node(l.Context(), "answers-1")
		return err == nil && n.Ready && n.Labels["answers"] == "yes"
	})
	l.addService("guarded", true)
	l.waitFor("the other service answers", func() bool { <-time.After(interval); return clients[1].CountAnsweringPods() == 2 })

	for i, restart := range restarts {
		name := fmt.Sprint("answers-", i)
		if held, err := l.CordonFor(l.Context(), name, "test"); err != nil || !held {
			l.Fatalf("%s is held: %v, %v", name, held, err)
		}
		l.waitFor("the pods of "+name+" have left", func() bool {
			impact, err := l.AssessNode(l.Context(), kube.Stop{Node: name, Fate: kube.Restarts})
			if err != nil {
				l.Fatal(err)
			}
			p, err := l.EvictPods(l.Context(), impact, time.Now(), false)
			if err != nil {
				l.Fatal(err)
			}
			if len(p.Terminating)+len(p.LastReplicas)+len(p.Stuck) == 0 {
				if len(p.Skipped) > 0 {
					l.Errorf("pods stay on %s: %+v", name, p.Skipped)
				}
				return true
			}
			<-time.After(interval)
			return false
		})
		restart()
		l.waitFor(name+" is back", func() bool {
			<-time.After(interval)
			n, err := l.Node(l.Context(), name)
			return err == nil && n.Ready && n.BootID == "boot-1"
		})
		if err := l.UncordonFor(l.Context(), name, "test"); err != nil {
			l.Fatal(err)
		}
	}
	for i, c := range clients {
		who, lost := c.Stop()
		if len(lost) > 0 || len(who) < 3 {
			l.Errorf("service %d: %v answered, nobody did %d times: %.300q", i, who, len(lost), lost)
		}
	}
}
