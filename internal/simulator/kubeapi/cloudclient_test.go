package kubeapi_test

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/kubeapi"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

const cloudToken = "token"

// newCloudLab returns a cluster whose node w-1 is the Cloud server 7.
func newCloudLab(t *testing.T) (*lab, *hetzner.Cloud) {
	l := &lab{T: t, world: world.New(world.Options{Speed: 500, Seed: 1}), ca: newTestCA(t)}
	t.Cleanup(l.world.Close)
	l.kube = kubeapi.New(l.world)
	cloud := l.addCloud()
	l.startServer("cp-1", apiAddress)
	l.startKubelet("w-1", nil)
	l.eventually("the node registers", func() bool { return l.getNode(l.adminClient(), "w-1").Name != "" })
	return l, cloud
}

func (l *lab) addCloud() *hetzner.Cloud {
	cloud := hetzner.NewCloud(l.world, hetzner.CloudOptions{Projects: []hetzner.Project{{Token: cloudToken}}})
	l.world.AddMachine(world.Spec{
		Kind: world.Cloud, Number: 7, Name: "w-1", Project: cloudToken, Product: "cx33", Location: "fsn1",
	})
	l.kube.Cloud = cloud.Call
	return cloud
}

func (l *lab) must(_ any, err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func (l *lab) runImage(image string, env map[string]string, volumes ...corev1.Volume) {
	container := corev1.Container{Name: "main", Image: image}
	for name, value := range env {
		container.Env = append(container.Env, corev1.EnvVar{Name: name, Value: value})
	}
	pod := &corev1.Pod{Spec: corev1.PodSpec{Containers: []corev1.Container{container}, Volumes: volumes}}
	pod.Name = image
	l.must(l.adminClient().CoreV1().Pods("default").Create(l.Context(), pod, metav1.CreateOptions{}))
}

func TestAServiceAdoptsANamedLoadBalancerAndDeletesIt(t *testing.T) {
	l, cloud := newCloudLab(t)
	_, ip := cloud.AddLoadBalancer(cloudToken, "front", 0, 80, 443)
	l.runImage("hcloud-cloud-controller-manager", map[string]string{"HCLOUD_TOKEN": cloudToken})
	services := l.adminClient().CoreV1().Services("default")
	s := &corev1.Service{Spec: corev1.ServiceSpec{Type: "LoadBalancer", Ports: []corev1.ServicePort{{Port: 80}}}}
	s.Name, s.Annotations = "web", map[string]string{"load-balancer.hetzner.cloud/name": "front"}
	l.must(services.Create(t.Context(), s, metav1.CreateOptions{}))
	l.eventually("the Service has the address", func() bool {
		s, _ = services.Get(t.Context(), "web", metav1.GetOptions{})
		return len(s.Status.LoadBalancer.Ingress) > 0 && s.Status.LoadBalancer.Ingress[0].IP == ip.String()
	})

	b := cloud.LoadBalancers(cloudToken)[0]
	if len(b.Services) != 1 || b.Services[0].DestinationPort != int(s.Spec.Ports[0].NodePort) {
		t.Errorf("the services are %+v", b.Services)
	}
	if b.Labels["hcloud-ccm/service-uid"] != string(s.UID) || len(b.Targets) > 0 {
		t.Errorf("labels %v; targets without a provider ID: %v", b.Labels, b.Targets)
	}
	l.must(nil, services.Delete(t.Context(), "web", metav1.DeleteOptions{}))
	l.eventually("the load balancer is deleted", func() bool { return len(cloud.LoadBalancers(cloudToken)) == 0 })
}

func TestAClaimHasACloudVolumeUntilItIsDeleted(t *testing.T) {
	l, cloud := newCloudLab(t)
	admin, meta := l.adminClient(), metav1.ObjectMeta{Name: "data"}
	claims := admin.CoreV1().PersistentVolumeClaims("default")
	class := &storagev1.StorageClass{ObjectMeta: meta, Provisioner: "csi.hetzner.cloud"}
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: meta}
	claim.Spec.StorageClassName = &class.Name
	l.must(admin.StorageV1().StorageClasses().Create(t.Context(), class, metav1.CreateOptions{}))
	l.must(claims.Create(t.Context(), claim, metav1.CreateOptions{}))
	l.runImage("hcloud-csi-driver", map[string]string{"HCLOUD_TOKEN": cloudToken, "HCLOUD_VOLUME_EXTRA_LABELS": "a=1,b=2"})
	l.runImage("hcloud-csi-driver-node", nil)
	source := corev1.VolumeSource{PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"}}
	l.runImage("db", nil, corev1.Volume{Name: "data", VolumeSource: source})
	l.eventually("a volume is attached", func() bool {
		all := cloud.Volumes(cloudToken)
		return len(all) == 1 && all[0].Server != nil
	})

	v := cloud.Volumes(cloudToken)[0]
	pv, err := admin.CoreV1().PersistentVolumes().Get(t.Context(), v.Name, metav1.GetOptions{})
	if err != nil || pv.Spec.CSI.VolumeHandle != fmt.Sprint(v.ID) || v.Size != 10 || v.Labels["b"] != "2" {
		t.Errorf("volume %+v, PersistentVolume %v: %v", v, pv, err)
	}
	if cloud.Call(cloudToken, "DELETE", fmt.Sprint("/volumes/", v.ID), nil, nil) == nil {
		t.Error("an attached volume was deleted")
	}
	l.must(nil, admin.CoreV1().Pods("default").Delete(t.Context(), "db", metav1.DeleteOptions{}))
	l.must(nil, claims.Delete(t.Context(), "data", metav1.DeleteOptions{}))
	l.eventually("the volume is deleted", func() bool { return len(cloud.Volumes(cloudToken)) == 0 })
}
