package demo

import (
	"context"
	"fmt"
	"net"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	apps "k8s.io/client-go/kubernetes/typed/apps/v1"
	core "k8s.io/client-go/kubernetes/typed/core/v1"
	discovery "k8s.io/client-go/kubernetes/typed/discovery/v1"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/remote/kube/answers"
)

// The demo's cluster runs a small web service that is probed continuously.
const (
	serviceName   = "web"
	servicePods   = 2
	probeInterval = 50 * time.Millisecond
)

// startProbedService deploys the service and counts its responses until ctx is done.
func (r *runner) startProbedService(ctx context.Context, kubeconfig []byte) error {
	config, err := clientcmd.RESTConfigFromKubeConfig(kubeconfig)
	if err != nil {
		return err
	}
	config.Dial = r.dialAnyControlPlane
	config.Timeout = 2 * time.Second
	config.NextProtos = []string{"http/1.1"} // a failed request to a stopped node then closes its connection
	config.QPS = -1

	if err := deployService(ctx, config); err != nil {
		return err
	}
	pods, err := discovery.NewForConfig(config)
	if err != nil {
		return err
	}
	r.probes = answers.StartCounter(ctx, pods.EndpointSlices(metav1.NamespaceDefault), r.sim.World.Net.DialContext, serviceName, probeInterval)
	err = wait.Until(ctx, "both pods of the service to respond", probeInterval, func(context.Context) (bool, error) {
		return r.probes.CountAnsweringPods() == servicePods, nil
	})
	if err != nil {
		return err
	}
	r.logf("service %s: probing each of its %d pods %d times per second", serviceName, servicePods, time.Second/probeInterval)
	return nil
}

// dialAnyControlPlane connects to the first Kubernetes API server that responds, as a load balancer would.
func (r *runner) dialAnyControlPlane(ctx context.Context, network, _ string) (conn net.Conn, err error) {
	for _, m := range r.inventory.machines[:controlPlaneCount(len(r.inventory.machines))] {
		dialCtx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		conn, err = r.sim.World.Net.DialContext(dialCtx, network, net.JoinHostPort(m.IPv4.String(), "6443"))
		cancel()
		if err == nil {
			return conn, nil
		}
	}
	return nil, err
}

// deployService creates a zero-downtime deployment and its service. A new pod only counts once it is ready, and an old pod keeps
// serving for a while after it is told to stop.
func deployService(ctx context.Context, config *rest.Config) error {
	labels, replicas, port := map[string]string{"app": serviceName}, int32(servicePods), int32(80)
	deployment := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Name: serviceName}, Spec: appsv1.DeploymentSpec{
		Replicas: &replicas, Selector: &metav1.LabelSelector{MatchLabels: labels},
		Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels}, Spec: corev1.PodSpec{Containers: []corev1.Container{{
			Name: serviceName, Image: "nginx", Ports: []corev1.ContainerPort{{ContainerPort: port}},
			ReadinessProbe: &corev1.Probe{ProbeHandler: corev1.ProbeHandler{HTTPGet: &corev1.HTTPGetAction{Port: intstr.FromInt32(port)}}},
			Lifecycle:      &corev1.Lifecycle{PreStop: &corev1.LifecycleHandler{Sleep: &corev1.SleepAction{Seconds: 20}}},
		}}}},
	}}
	service := &corev1.Service{ObjectMeta: metav1.ObjectMeta{Name: serviceName}, Spec: corev1.ServiceSpec{Selector: labels, Ports: []corev1.ServicePort{{Port: port}}}}

	deployments, err := apps.NewForConfig(config)
	if err != nil {
		return err
	}
	if _, err := deployments.Deployments(metav1.NamespaceDefault).Create(ctx, deployment, metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("run the service: %w", err)
	}
	services, err := core.NewForConfig(config)
	if err != nil {
		return err
	}
	if _, err := services.Services(metav1.NamespaceDefault).Create(ctx, service, metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("create the service: %w", err)
	}
	return nil
}
