package kubeapi

import (
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/apimachinery/pkg/util/rand"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// createDefaultObjects creates the relevant objects that a Talos cluster starts with (09-objects-default-config.txt). It does
// nothing if the cluster is already initialized.
func (c *cluster) createDefaultObjects(conf world.APIServer) {
	if c.getStored(namespaces, "", metav1.NamespaceDefault) != nil {
		return
	}
	for _, name := range []string{metav1.NamespaceDefault, corev1.NamespaceNodeLease, metav1.NamespacePublic, metav1.NamespaceSystem} {
		c.create(namespaces, &corev1.Namespace{
			ObjectMeta: metav1.ObjectMeta{Name: name, Labels: map[string]string{corev1.LabelMetadataName: name}},
			Status:     corev1.NamespaceStatus{Phase: corev1.NamespaceActive},
		})
		c.create(serviceAccounts, &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Namespace: name, Name: "default"}})
	}

	c.create(services, &corev1.Service{
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceDefault, Name: "kubernetes", Labels: map[string]string{"component": "apiserver", "provider": "kubernetes"}},
		Spec: corev1.ServiceSpec{
			Type: corev1.ServiceTypeClusterIP, ClusterIP: "10.96.0.1", ClusterIPs: []string{"10.96.0.1"},
			Ports: []corev1.ServicePort{{Name: "https", Protocol: corev1.ProtocolTCP, Port: 443, TargetPort: intstr.FromInt32(6443)}},
		},
	})
	c.createTalosObjects(conf)
}

// createTalosObjects creates the objects of Talos' built-in manifests, and last their inventory.
func (c *cluster) createTalosObjects(conf world.APIServer) {
	c.create(secrets, &corev1.Secret{
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: "bootstrap-token-" + rand.String(6)},
		Type:       corev1.SecretTypeBootstrapToken,
	})
	inventory := map[string]string{"kube-system_coredns_apps_Deployment": ""}
	if !conf.Flannel.Disabled {
		c.createFlannel(conf.Flannel)
		inventory["kube-system_kube-flannel_apps_DaemonSet"] = ""
	}
	if !conf.NoKubeProxy {
		c.create(daemonsets, newSystemDaemonSet("kube-proxy", "registry.k8s.io/kube-proxy:"+conf.Version))
		inventory["kube-system_kube-proxy_apps_DaemonSet"] = ""
	}
	c.create(deployments, newCoreDNSDeployment())
	c.create(configmaps, &corev1.ConfigMap{
		ObjectMeta: metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: inventoryName},
		Data:       inventory,
	})
}

// createBootstrapBindings lets kubelets get their client certificates from a real API, as Talos' 01-csr manifests do.
func (c *cluster) createBootstrapBindings() {
	for name, role := range map[string]string{
		"system-bootstrap-node-bootstrapper":       "system:node-bootstrapper",
		"system-bootstrap-approve-node-client-csr": "system:certificates.k8s.io:certificatesigningrequests:nodeclient",
	} {
		c.create(clusterRoleBindings, &rbacv1.ClusterRoleBinding{
			ObjectMeta: metav1.ObjectMeta{Name: name},
			Subjects:   []rbacv1.Subject{{Kind: rbacv1.GroupKind, Name: "system:bootstrappers:nodes"}},
			RoleRef:    rbacv1.RoleRef{Kind: clusterRoles.kind, Name: role},
		})
	}
}

// publishRootCAs writes the kube-root-ca.crt ConfigMap to every namespace. The controller manager that started last wins.
func (c *cluster) publishRootCAs(roots []byte) {
	if len(roots) == 0 {
		return
	}
	for _, ns := range listTyped[*corev1.Namespace](c, namespaces, "") {
		m := &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Namespace: ns.Name, Name: "kube-root-ca.crt"}, Data: map[string]string{"ca.crt": string(roots)}}
		if old, ok := getTyped[*corev1.ConfigMap](c, configmaps, ns.Name, m.Name); ok {
			updateTyped(c, configmaps, old, func(old *corev1.ConfigMap) { old.Data = m.Data })
			continue
		}
		c.create(configmaps, m)
	}
}

// inventoryName is the ConfigMap in which Talos records the objects that it created from manifests.
const inventoryName = "talos-bootstrap-manifests-inventory"

func systemWorkloadMeta(name string) (metav1.ObjectMeta, *metav1.LabelSelector, map[string]string) {
	podLabels := map[string]string{"k8s-app": strings.TrimPrefix(name, "kube-")}
	annotations := map[string]string{"config.k8s.io/owning-inventory": inventoryName}
	return metav1.ObjectMeta{Namespace: metav1.NamespaceSystem, Name: name, Labels: podLabels, Annotations: annotations}, &metav1.LabelSelector{MatchLabels: podLabels}, podLabels
}

// newSystemDaemonSet returns a DaemonSet that runs on every node, regardless of taints.
func newSystemDaemonSet(name, image string) *appsv1.DaemonSet {
	meta, selector, podLabels := systemWorkloadMeta(name)
	return &appsv1.DaemonSet{ObjectMeta: meta, Spec: appsv1.DaemonSetSpec{Selector: selector, Template: corev1.PodTemplateSpec{
		ObjectMeta: metav1.ObjectMeta{Labels: podLabels},
		Spec: corev1.PodSpec{
			HostNetwork: true, PriorityClassName: "system-node-critical",
			Containers:  []corev1.Container{{Name: name, Image: image, Resources: systemResources(name)}},
			Tolerations: []corev1.Toleration{{Operator: corev1.TolerationOpExists}},
		},
	}}}
}

func newCoreDNSDeployment() *appsv1.Deployment {
	meta, selector, podLabels := systemWorkloadMeta("coredns")
	replicas := int32(2)
	return &appsv1.Deployment{ObjectMeta: meta, Spec: appsv1.DeploymentSpec{Replicas: &replicas, Selector: selector, Template: corev1.PodTemplateSpec{
		ObjectMeta: metav1.ObjectMeta{Labels: podLabels},
		Spec: corev1.PodSpec{
			PriorityClassName: "system-cluster-critical",
			Containers: []corev1.Container{{
				Name: "coredns", Image: "registry.k8s.io/coredns/coredns:v1.14.2", Resources: systemResources("coredns"),
			}},
			Tolerations: []corev1.Toleration{
				{Key: labelControlPlane, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule},
				{Key: taintUninitialized, Operator: corev1.TolerationOpExists, Effect: corev1.TaintEffectNoSchedule},
			},
		},
	}}}
}
