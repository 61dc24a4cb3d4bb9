package kube_test

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const cniNamespace = "some-cni"

// create posts an object, and deletes it when the test ends.
func (l *lab) create(t *testing.T, collection, name, body string) {
	t.Helper()
	api := l.admin.CoreV1().RESTClient()
	if _, err := api.Post().AbsPath(collection).SetHeader("Content-Type", "application/yaml").Body([]byte(body)).DoRaw(t.Context()); err != nil {
		t.Fatalf("create %s/%s: %v", collection, name, err)
	}
	t.Cleanup(func() { api.Delete().AbsPath(collection, name).Do(context.Background()) })
}

// defineKind adds a kind as Calico and Cilium do, without its schema.
func (l *lab) defineKind(group, version, kind string) {
	l.Helper()
	plural := strings.ToLower(kind) + "s"
	l.create(l.T, "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", plural+"."+group, fmt.Sprintf(`{apiVersion: apiextensions.k8s.io/v1, kind: CustomResourceDefinition,
metadata: {name: %[1]s.%[2]s}, spec: {group: %[2]s, scope: Cluster, names: {plural: %[1]s, kind: %[3]s},
versions: [{name: %[4]s, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]}}`, plural, group, kind, version))
	l.waitFor(kind+" is served", func() bool {
		return l.admin.CoreV1().RESTClient().Get().AbsPath("/apis", group, version, plural).Do(l.Context()).Error() == nil
	})
}

func (l *lab) runAgent(t *testing.T, hostNetwork bool, configMap string, containers ...string) {
	t.Helper()
	labels := map[string]string{"k8s-app": "agent"}
	pod := corev1.PodSpec{HostNetwork: hostNetwork, Volumes: []corev1.Volume{{
		Name: "flannel-cfg", VolumeSource: corev1.VolumeSource{ConfigMap: &corev1.ConfigMapVolumeSource{LocalObjectReference: corev1.LocalObjectReference{Name: configMap}}},
	}}}
	for _, name := range containers {
		pod.Containers = append(pod.Containers, corev1.Container{Name: name, Image: "mirror.example/" + name})
	}
	sets := l.admin.AppsV1().DaemonSets(cniNamespace)
	spec := appsv1.DaemonSetSpec{Selector: &metav1.LabelSelector{MatchLabels: labels}, Template: corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Labels: labels}, Spec: pod}}
	if _, err := sets.Create(t.Context(), &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Name: "agent"}, Spec: spec}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = sets.Delete(context.Background(), "agent", metav1.DeleteOptions{}) })
}

func describeCNIs(cnis []fleet.CNI) string {
	var all []string
	for _, c := range cnis {
		text := fmt.Sprintf("%s %d %s %s %s", c.Name, c.TunnelPort, map[bool]string{true: "wireguard"}[c.WireGuard], map[bool]string{true: "proxy"}[c.ReplacesProxy], c.Unsupported)
		all = append(all, strings.Join(strings.Fields(text), " "))
	}
	return strings.Join(all, ", ")
}

func TestNetworkFindsTheCNIAndHowItSendsPackets(t *testing.T) {
	l := newRealLab(t)
	l.create(t, "/api/v1/namespaces", cniNamespace, "{apiVersion: v1, kind: Namespace, metadata: {name: "+cniNamespace+"}}")
	l.defineKind("crd.projectcalico.org", "v1", "IPPool")
	l.defineKind("crd.projectcalico.org", "v1", "FelixConfiguration")
	l.addNode("network-1", func(n *corev1.Node) {
		n.Annotations = map[string]string{"flannel.alpha.coreos.com/public-ip": "203.0.113.7", "projectcalico.org/IPv4Address": "10.0.1.7/24"}
	})
	t.Cleanup(func() { _ = l.admin.CoreV1().Nodes().Delete(context.Background(), "network-1", metav1.DeleteOptions{}) })

	flannel := func(backend string) string {
		return `net-conf.json: '{"Network": "10.244.0.0/16", "Backend": {` + backend + `}}'`
	}
	const (
		flannelRest = "; [10.244.0.0/16]; [10.0.0.7 203.0.113.7]"
		ciliumRest  = "; []; [10.0.0.7]"
		calicoRest  = "; [192.168.0.0/16]; [10.0.0.7 10.0.1.7]"
	)
	for _, c := range []struct {
		name, containers, configMap, data, pool, felix string
		unprivileged                                   bool
		want                                           string // CNIs; pod networks; addresses in use
	}{
		{name: "Talos' Flannel", containers: "kube-flannel", configMap: "kube-flannel-cfg", data: flannel(`"Type": "vxlan", "Port": 4789`), want: "flannel 4789" + flannelRest},
		{name: "Flannel's chart", containers: "kube-flannel", configMap: "kube-flannel-cfg", data: flannel(`"Type": "vxlan", "DirectRouting": true`), want: "flannel 8472, flannel 0" + flannelRest},
		{name: "Flannel with routes", containers: "kube-flannel", configMap: "kube-flannel-cfg", data: flannel(`"Type": "host-gw"`), want: "flannel 0" + flannelRest},
		{name: "Flannel with WireGuard", containers: "kube-flannel", configMap: "kube-flannel-cfg", data: flannel(`"Type": "wireguard"`), want: "flannel 51820 wireguard" + flannelRest},
		{name: "Flannel with IP-in-IP", containers: "kube-flannel", configMap: "kube-flannel-cfg", data: flannel(`"Type": "ipip"`), want: "flannel 0 IP-in-IP" + flannelRest},
		{
			name: "Canal", containers: "calico-node kube-flannel", configMap: "canal-config", data: flannel(`"Type": "vxlan"`), pool: "ipipMode: Never, vxlanMode: Never",
			want: "calico 8472, flannel 8472; [10.244.0.0/16]; [10.0.0.7 10.0.1.7 203.0.113.7]",
		},
		{
			name: "Cilium's defaults", containers: "cilium-agent", configMap: "cilium-config", want: "cilium 8472; [10.0.0.0/8]; [10.0.0.7]",
			data: `routing-mode: tunnel, tunnel-protocol: vxlan, ipam: cluster-pool, cluster-pool-ipv4-cidr: 10.0.0.0/8, kube-proxy-replacement: "false"`,
		},
		{
			name: "Cilium with Geneve and WireGuard", containers: "cilium-agent", configMap: "cilium-config", want: "cilium 6081 wireguard proxy" + ciliumRest,
			data: `routing-mode: tunnel, tunnel-protocol: geneve, ipam: kubernetes, enable-wireguard: "true", kube-proxy-replacement: "true"`,
		},
		{name: "Cilium on another port", containers: "cilium-agent", configMap: "cilium-config", data: `tunnel-port: "8473"`, want: "cilium 8473" + ciliumRest},
		{name: "Cilium with native routing", containers: "cilium-agent", configMap: "cilium-config", data: `routing-mode: native, tunnel-protocol: vxlan`, want: "cilium 0" + ciliumRest},
		{name: "Cilium before 1.14", containers: "cilium-agent", configMap: "cilium-config", data: `tunnel: disabled, kube-proxy-replacement: strict`, want: "cilium 0 proxy" + ciliumRest},
		{name: "Cilium with IPsec", containers: "cilium-agent", configMap: "cilium-config", data: `enable-ipsec: "true"`, want: "cilium 8472 IPsec" + ciliumRest},
		{name: "a pool of the whole internet", containers: "cilium-agent", configMap: "cilium-config", data: `cluster-pool-ipv4-cidr: 0.0.0.0/0`, want: "cilium 8472" + ciliumRest},
		{name: "a look-alike", containers: "cilium-agent", unprivileged: true, configMap: "cilium-config", data: `tunnel-port: "53"`, want: ciliumRest},
		{name: "settings that stayed behind", containers: "other", configMap: "cilium-config", data: `enable-ipsec: "true"`, want: ciliumRest},
		{name: "Calico's defaults", containers: "calico-node", pool: "ipipMode: Always, vxlanMode: Never", want: "calico 0 IP-in-IP" + calicoRest},
		{name: "Calico with VXLAN", containers: "calico-node", pool: "ipipMode: Never, vxlanMode: Always", felix: "vxlanPort: 4790, bpfEnabled: true", want: "calico 4790 proxy" + calicoRest},
		{name: "Calico across subnets", containers: "calico-node", pool: "vxlanMode: CrossSubnet", felix: "wireguardEnabled: true", want: "calico 4789 wireguard, calico 0" + calicoRest},
		{name: "Calico's WireGuard on another port", containers: "calico-node", pool: "vxlanMode: Always", felix: "wireguardEnabled: true, wireguardListeningPort: 51830", want: "calico 51830, calico 4789" + calicoRest},
	} {
		t.Run(c.name, func(t *testing.T) {
			if c.configMap != "" {
				l.create(t, "/api/v1/namespaces/"+cniNamespace+"/configmaps", c.configMap, "{apiVersion: v1, kind: ConfigMap, metadata: {name: "+c.configMap+"}, data: {"+c.data+"}}")
			}
			if c.pool != "" {
				const api, head = "/apis/crd.projectcalico.org/v1/", "{apiVersion: crd.projectcalico.org/v1, metadata: {name: default}, "
				l.create(t, api+"ippools", "default", head+"kind: IPPool, spec: {cidr: 192.168.0.0/16, "+c.pool+"}}")
				l.create(t, api+"felixconfigurations", "default", head+"kind: FelixConfiguration, spec: {"+c.felix+"}}")
			}
			l.runAgent(t, !c.unprivileged, cmp.Or(c.configMap, "none"), strings.Fields(c.containers)...)

			n, err := l.Network(t.Context())
			i := slices.IndexFunc(n.Nodes, func(n fleet.KubernetesNode) bool { return n.Name == "network-1" })
			if err != nil || i < 0 {
				t.Fatal(n, err)
			}
			if got := fmt.Sprintf("%s; %v; %v", describeCNIs(n.CNIs), n.Pods, n.Nodes[i].InUse); got != c.want {
				t.Errorf("got  %s\nwant %s", got, c.want)
			}
		})
	}
}

func TestPublishedPortsNameTheirOwners(t *testing.T) {
	l := newRealLab(t)
	const in = "/api/v1/namespaces/published"
	l.create(t, "/api/v1/namespaces", "published", "{apiVersion: v1, kind: Namespace, metadata: {name: published}}")
	_, _ = l.admin.CoreV1().ServiceAccounts("published").Create(t.Context(), &corev1.ServiceAccount{ObjectMeta: metav1.ObjectMeta{Name: "default"}}, metav1.CreateOptions{}) // a controller may be faster
	l.create(t, in+"/services", "dns", "{apiVersion: v1, kind: Service, metadata: {name: dns}, spec: {type: NodePort, ports: [{port: 53, protocol: UDP, nodePort: 30053}]}}")
	l.create(t, in+"/services", "inner", "{apiVersion: v1, kind: Service, metadata: {name: inner}, spec: {ports: [{port: 80}]}}")
	for name, spec := range map[string]string{
		"exporter": "hostNetwork: true, containers: [{name: a, image: a, ports: [{containerPort: 9100}]}]",
		"web":      "containers: [{name: a, image: a, ports: [{containerPort: 8443, hostPort: 443}, {containerPort: 8080}, {containerPort: 81, hostPort: 81, hostIP: 127.0.0.1}]}]",
		"cilium":   "hostNetwork: true, containers: [{name: cilium-agent, image: a, ports: [{containerPort: 9879}]}]",
	} {
		l.create(t, in+"/pods", name, "{apiVersion: v1, kind: Pod, metadata: {name: "+name+"}, spec: {"+spec+"}}")
	}

	all, err := l.PublishedPorts(t.Context())
	all = slices.DeleteFunc(all, func(p fleet.PublishedPort) bool { return !strings.Contains(p.Owner, " published/") })
	if got, want := fmt.Sprint(all), "[{pod published/web tcp 443} {pod published/exporter tcp 9100} {service published/dns udp 30053}]"; got != want || err != nil {
		t.Errorf("got  %s, %v\nwant %s", got, err, want)
	}
}
