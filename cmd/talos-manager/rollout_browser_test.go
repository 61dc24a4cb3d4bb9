package main

import (
	"fmt"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
)

// rebootByClicks reboots all nodes through the web pages. It pauses and resumes the roll-out, and answers the question about a
// pod that its disruption budget protects.
func (l *lab) rebootByClicks(t *testing.T, b *webtest.Tab, c *client.Client) {
	t.Helper()
	l.startUnevictablePod(t, c)
	cluster, err := c.Cluster(t.Context(), clusterName)
	if err != nil {
		t.Fatal(err)
	}

	b.Navigate("/clusters/" + cluster.ID + "/reboot")
	b.WaitForText("Reboot 5 nodes", "default/shop-")
	takeScreenshots(b, "rollout-plan")
	b.ClickText("Reboot 5 nodes")
	b.WaitForText("Stop after current nodes")
	b.ClickText("Pause")
	b.WaitForText("No more nodes start")
	takeScreenshots(b, "rollout-paused")
	b.ClickText("Resume")
	b.WaitUntil("it is resumed", `!document.body.innerText.includes("No more nodes start")`)

	const (
		asker = `(document.querySelector(".asks form")?.getAttribute("action") ?? "")`
		over  = `document.body.innerText.includes("5 of 5 done")`
	)
	b.WaitForText("1 pod cannot be evicted from node", "kubectl -n default edit pdb shop")
	for !webtest.Eval[bool](b, over) { // the pod may start on the next node
		answered := webtest.Eval[string](b, asker)
		b.ClickText("Continue anyway")
		b.WaitUntil("another node asks, or all are back", fmt.Sprintf(`!["", %q].includes(%s) || %s`, answered, asker, over))
	}
	takeScreenshots(b, "rollout")
	l.waitForAllReady(t.Context(), t, c)
}

// startUnevictablePod starts a pod whose disruption budget forbids eviction.
func (l *lab) startUnevictablePod(t *testing.T, c *client.Client) {
	t.Helper()
	text, err := c.Kubeconfig(t.Context(), clusterName)
	if err != nil {
		t.Fatal(err)
	}
	config, err := clientcmd.RESTConfigFromKubeConfig(text)
	if err != nil {
		t.Fatal(err)
	}
	k, err := kubernetes.NewForConfig(config)
	if err != nil {
		t.Fatal(err)
	}
	own, one := map[string]string{"app": "shop"}, intstr.FromInt32(1)
	selector := &metav1.LabelSelector{MatchLabels: own}
	if _, err := k.AppsV1().Deployments("default").Create(t.Context(), &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: "shop"}, Spec: appsv1.DeploymentSpec{
		Selector: selector, Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: own}, Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "shop", Image: "nginx"}}}},
	}}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	if _, err := k.PolicyV1().PodDisruptionBudgets("default").Create(t.Context(), &policyv1.PodDisruptionBudget{
		ObjectMeta: metav1.ObjectMeta{Name: "shop"}, Spec: policyv1.PodDisruptionBudgetSpec{MinAvailable: &one, Selector: selector},
	}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the pod runs, and its budget knows it", func() bool {
		budget, err := k.PolicyV1().PodDisruptionBudgets("default").Get(t.Context(), "shop", metav1.GetOptions{})
		return err == nil && budget.Status.CurrentHealthy == 1
	})
}
