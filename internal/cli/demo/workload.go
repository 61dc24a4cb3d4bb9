package demo

import (
	"context"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	apps "k8s.io/client-go/kubernetes/typed/apps/v1"
	"k8s.io/client-go/tools/clientcmd"
)

// deployWorkload puts load on the nodes. Its pods tolerate the demo's taints, so that they fit a cluster of any size.
func (r *runner) deployWorkload(ctx context.Context, kubeconfig []byte) error {
	config, err := clientcmd.RESTConfigFromKubeConfig(kubeconfig)
	if err != nil {
		return err
	}
	config.Dial = r.sim.World.Net.DialContext
	api, err := apps.NewForConfig(config)
	if err != nil {
		return err
	}

	meta := metav1.ObjectMeta{Name: "storefront", Labels: map[string]string{"app": "storefront"}}
	pod := corev1.PodSpec{
		Containers: []corev1.Container{{Name: meta.Name, Image: "nginx", Resources: corev1.ResourceRequirements{
			Requests: corev1.ResourceList{"cpu": resource.MustParse("500m"), "memory": resource.MustParse("1Gi")},
		}}},
		Tolerations: []corev1.Toleration{{Key: "role", Value: "database"}, {Key: "node-role.kubernetes.io/control-plane"}},
	}
	deployment := &appsv1.Deployment{ObjectMeta: meta, Spec: appsv1.DeploymentSpec{
		Replicas: new(int32(min(r.opts.Servers+1, 100))), Selector: &metav1.LabelSelector{MatchLabels: meta.Labels},
		Template: corev1.PodTemplateSpec{ObjectMeta: meta, Spec: pod},
	}}
	_, err = api.Deployments(metav1.NamespaceDefault).Create(ctx, deployment, metav1.CreateOptions{})
	return err
}
