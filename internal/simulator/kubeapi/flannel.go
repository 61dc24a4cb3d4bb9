package kubeapi

import (
	"encoding/json"
	"net/netip"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

const flannelName = "kube-flannel"

// createFlannel creates the objects of Talos' Flannel manifest that tell how it sends packets.
func (c *cluster) createFlannel(conf world.Flannel) {
	backend := map[string]any{"Type": "vxlan", "Port": 4789}
	if conf.Backend != "" {
		backend["Type"] = conf.Backend
	}
	if conf.Port != 0 {
		backend["Port"] = conf.Port
	}
	if conf.MTU != 0 {
		backend["MTU"] = conf.MTU
	}
	netConf, _ := json.MarshalIndent(map[string]any{"Network": "10.244.0.0/16", "Backend": backend}, "", "  ") // plain values
	meta, _, _ := systemWorkloadMeta(flannelName)
	meta.Name += "-cfg"
	c.create(configmaps, &corev1.ConfigMap{ObjectMeta: meta, Data: map[string]string{
		"net-conf.json": string(netConf),
		"cni-conf.json": `{"name": "cbr0", "cniVersion": "1.0.0", "plugins": [{"type": "flannel"}, {"type": "portmap"}]}`,
	}})
	ds := newSystemDaemonSet(flannelName, "ghcr.io/siderolabs/flannel:v0.28.4")
	ds.Spec.Template.Spec.Containers[0].Args = append([]string{"--ip-masq", "--kube-subnet-mgr"}, conf.ExtraArgs...)
	c.create(daemonsets, ds)
}

// annotateForFlannel does what flanneld does when it starts: it tells the other nodes where its tunnel ends.
func annotateForFlannel(n *corev1.Node, address netip.Addr) {
	metav1.SetMetaDataAnnotation(&n.ObjectMeta, "flannel.alpha.coreos.com/public-ip", address.String())
	metav1.SetMetaDataAnnotation(&n.ObjectMeta, "flannel.alpha.coreos.com/backend-type", "vxlan")
	metav1.SetMetaDataAnnotation(&n.ObjectMeta, "flannel.alpha.coreos.com/kube-subnet-manager", "true")
}

func (c *cluster) runsFlannel() bool {
	_, ok := getTyped[*appsv1.DaemonSet](c, daemonsets, metav1.NamespaceSystem, flannelName)
	return ok
}
