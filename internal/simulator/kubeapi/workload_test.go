package kubeapi_test

import (
	"strings"
	"testing"
	"testing/synctest"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/util/retry"
)

func (l *lab) deployWeb(c kubernetes.Interface, replicas int32) {
	l.Helper()
	own := map[string]string{"app": "web"}
	_, err := c.AppsV1().Deployments("default").Create(l.Context(), &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "web"}, Spec: appsv1.DeploymentSpec{
		Replicas: &replicas, Selector: &metav1.LabelSelector{MatchLabels: own},
		Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: own}, Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "c", Image: "nginx"}}}},
	}}, metav1.CreateOptions{})
	if err != nil {
		l.Fatal(err)
	}
}

// readyWebPods maps the names of web's ready pods to their nodes.
func (l *lab) readyWebPods(c kubernetes.Interface) map[string]string {
	l.Helper()
	list, err := c.CoreV1().Pods("default").List(l.Context(), metav1.ListOptions{LabelSelector: "app=web", FieldSelector: "status.phase=Running"})
	if err != nil {
		l.Fatal(err)
	}
	on := map[string]string{}
	for _, p := range list.Items {
		for _, cond := range p.Status.Conditions {
			if cond.Type == corev1.PodReady && cond.Status == corev1.ConditionTrue && p.DeletionTimestamp == nil {
				on[p.Name] = p.Spec.NodeName
			}
		}
	}
	return on
}

func (l *lab) startWorkers(c kubernetes.Interface, names ...string) {
	l.Helper()
	for _, name := range names {
		l.startKubelet(name, nil)
		l.eventually(name+" Ready", func() bool { return readyCondition(l.getNode(c, name)).Status == corev1.ConditionTrue })
	}
}

func evict(l *lab, c kubernetes.Interface, pod string) error {
	return c.PolicyV1().Evictions("default").Evict(l.Context(), &policyv1.Eviction{ObjectMeta: metav1.ObjectMeta{Name: pod, Namespace: "default"}})
}

func TestEvictedPodsComeBackOnOtherNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 100)
		c := l.adminClient()
		l.startWorkers(c, "w-1")
		l.deployWeb(c, 2)
		l.eventually("web runs on w-1", func() bool { return len(l.readyWebPods(c)) == 2 })
		l.startWorkers(c, "w-2")
		l.patchNode(c, "w-1", `{"spec":{"unschedulable":true}}`)
		for pod := range l.readyWebPods(c) {
			if err := evict(l, c, pod); err != nil {
				t.Fatal(err)
			}
		}
		l.eventually("web runs on w-2", func() bool {
			on := l.readyWebPods(c)
			for _, node := range on {
				if node != "w-2" {
					return false
				}
			}
			return len(on) == 2
		})
		l.eventually("the deployment is available", func() bool {
			d, err := c.AppsV1().Deployments("default").Get(t.Context(), "web", metav1.GetOptions{})
			return err == nil && d.Status.AvailableReplicas == 2 && d.Status.ObservedGeneration == d.Generation
		})
	})
}

func TestABudgetHoldsEvictionsBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 100)
		c := l.adminClient()
		l.startWorkers(c, "w-1")
		l.deployWeb(c, 2)
		least := intstr.FromInt32(2)
		_, err := c.PolicyV1().PodDisruptionBudgets("default").Create(t.Context(), &policyv1.PodDisruptionBudget{
			ObjectMeta: metav1.ObjectMeta{Name: "web"},
			Spec:       policyv1.PodDisruptionBudgetSpec{MinAvailable: &least, Selector: &metav1.LabelSelector{MatchLabels: map[string]string{"app": "web"}}},
		}, metav1.CreateOptions{})
		if err != nil {
			t.Fatal(err)
		}
		budget := func() *policyv1.PodDisruptionBudget {
			b, err := c.PolicyV1().PodDisruptionBudgets("default").Get(t.Context(), "web", metav1.GetOptions{})
			if err != nil {
				t.Fatal(err)
			}
			return b
		}
		l.eventually("the budget has counted", func() bool { s := budget().Status; return s.CurrentHealthy == 2 && s.DesiredHealthy == 2 })
		victim := ""
		for victim = range l.readyWebPods(c) {
			break
		}
		err = evict(l, c, victim)
		if !apierrors.IsTooManyRequests(err) || !apierrors.HasStatusCause(err, policyv1.DisruptionBudgetCause) {
			t.Fatalf("eviction against the budget: %v", err)
		}
		if status, _ := err.(apierrors.APIStatus); status == nil || !strings.Contains(status.Status().Details.Causes[0].Message, "needs 2 healthy pods and has 2") {
			t.Errorf("cause %v", err)
		}
		least = intstr.FromInt32(1)
		if err := retry.RetryOnConflict(retry.DefaultRetry, func() error { // its controller also writes
			b := budget()
			b.Spec.MinAvailable = &least
			_, err := c.PolicyV1().PodDisruptionBudgets("default").Update(t.Context(), b, metav1.UpdateOptions{})
			return err
		}); err != nil {
			t.Fatal(err)
		}
		l.eventually("one may go", func() bool { return budget().Status.DisruptionsAllowed == 1 })
		if err := evict(l, c, victim); err != nil {
			t.Errorf("eviction within the budget: %v", err)
		}
		for victim = range l.readyWebPods(c) {
			break
		}
		if err := evict(l, c, victim); !apierrors.IsTooManyRequests(err) {
			t.Errorf("the second at once: %v", err)
		}
	})
}

func TestPodsLeaveADeadNodeAfterFiveMinutes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1000)
		c := l.adminClient()
		stop := l.startKubelet("w-1", nil)
		l.eventually("w-1 Ready", func() bool { return readyCondition(l.getNode(c, "w-1")).Status == corev1.ConditionTrue })
		l.deployWeb(c, 1)
		l.eventually("web runs", func() bool { return len(l.readyWebPods(c)) == 1 })
		l.startWorkers(c, "w-2")
		stop()
		l.eventually("web runs on w-2", func() bool {
			for _, node := range l.readyWebPods(c) {
				if node == "w-2" {
					return true
				}
			}
			return false
		})
	})
}

func TestADownNodesPodsEndAndItsStaticPodsComeBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 100)
		c := l.adminClient()
		stop := l.startKubelet("cp-1", asControlPlane)
		mirror := func() *corev1.Pod {
			p, err := c.CoreV1().Pods("kube-system").Get(t.Context(), "kube-apiserver-cp-1", metav1.GetOptions{})
			if err != nil {
				return &corev1.Pod{}
			}
			return p
		}
		l.eventually("the mirror pod runs", func() bool { return mirror().Status.Phase == corev1.PodRunning })
		uid := mirror().UID
		l.kube.NodeShutdown("prod", "cp-1", true)
		if p := mirror(); p.Status.Phase != corev1.PodFailed || p.Status.Reason != "Terminated" {
			t.Errorf("phase %s, reason %s", p.Status.Phase, p.Status.Reason)
		}
		stop()
		l.startKubelet("cp-1", asControlPlane)
		l.eventually("another mirror pod runs", func() bool { p := mirror(); return p.UID != uid && p.Status.Phase == corev1.PodRunning })
		if image := mirror().Spec.Containers[0].Image; image != "registry.k8s.io/kube-apiserver:v1.36.3" {
			t.Errorf("image %s", image)
		}
	})
}
