package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// The names of the CNIs' containers are the same in their manifests, charts and operators. Namespaces and images are not.
const (
	flannelContainer = "kube-flannel"
	ciliumContainer  = "cilium-agent"
	calicoContainer  = "calico-node"
)

const (
	linuxVXLANPort = 8472 // the kernel's default, which Flannel and Cilium keep
	ianaVXLANPort  = 4789
	genevePort     = 6081
	wireGuardPort  = 51820

	ipInIP = "IP-in-IP"
	ipsec  = "IPsec"

	maxCNIs        = 8
	maxPodNetworks = 64
)

// cniAgent is a DaemonSet that may run a CNI.
type cniAgent struct {
	Metadata metav1.ObjectMeta `json:"metadata"`
	Spec     struct {
		Template corev1.PodTemplateSpec `json:"template"`
	} `json:"spec"`
	Status struct {
		Desired int `json:"desiredNumberScheduled"`
		Ready   int `json:"numberReady"`
	} `json:"status"`
}

func hasContainer(pod *corev1.PodSpec, name string) bool {
	return slices.ContainsFunc(pod.Containers, func(c corev1.Container) bool { return c.Name == name })
}

// readCNIs starts from the DaemonSets, because a CNI's settings often stay behind when it is removed.
func (c *Cluster) readCNIs(ctx context.Context, n *Network) error {
	agents, err := listAll[cniAgent](ctx, c, "/apis/apps/v1/daemonsets")
	if err != nil {
		return err
	}
	readers := map[string]func(context.Context, *cniAgent, *Network) error{flannelContainer: c.readFlannel, ciliumContainer: c.readCilium, calicoContainer: c.readCalico}
	for i := range agents {
		pod := &agents[i].Spec.Template.Spec
		for _, name := range []string{flannelContainer, ciliumContainer, calicoContainer} { // Canal has the first and the last
			if !pod.HostNetwork || !hasContainer(pod, name) { // without privileges, a look-alike must not open ports
				continue
			}
			if err := readers[name](ctx, &agents[i], n); err != nil {
				return err
			}
		}
	}

	slices.SortFunc(n.CNIs, func(a, b fleet.CNI) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), cmp.Compare(b.TunnelPort, a.TunnelPort), strings.Compare(fmt.Sprint(a), fmt.Sprint(b)))
	})
	slices.SortFunc(n.Pods, netip.Prefix.Compare)
	n.CNIs, n.Pods = slices.Compact(n.CNIs), slices.Compact(n.Pods)
	if len(n.CNIs) > maxCNIs || len(n.Pods) > maxPodNetworks { // to leave some out would cut their pods off
		return fleet.Errorf(fleet.Refused, "the cluster has %d CNIs with %d pod networks, and the limits are %d and %d", len(n.CNIs), len(n.Pods), maxCNIs, maxPodNetworks)
	}
	return nil
}

// listAll returns all objects at a path, and none if the cluster does not know their kind.
func listAll[T any](ctx context.Context, c *Cluster, urlPath string) (all []T, err error) {
	for next := ""; ; {
		var l struct {
			Metadata metav1.ListMeta `json:"metadata"`
			Items    []T             `json:"items"`
		}
		if err := c.getJSONPage(ctx, urlPath, "", next, &l); fleet.KindOf(err) == fleet.NotFound {
			return nil, nil
		} else if err != nil {
			return nil, err
		}
		if all, next = append(all, l.Items...), l.Metadata.Continue; next == "" {
			return all, nil
		}
	}
}

// configMapData returns nil if the ConfigMap does not exist.
func (c *Cluster) configMapData(ctx context.Context, namespace, name string) (map[string]string, error) {
	m, err := c.core.ConfigMaps(namespace).Get(ctx, name, metav1.GetOptions{})
	if err == nil {
		return m.Data, nil
	}
	if err = c.wrapError(ctx, err, "read ConfigMap %s/%s", namespace, name); fleet.KindOf(err) == fleet.NotFound {
		return nil, nil
	}
	return nil, err
}

// addPodNetworks skips networks that are so large that they would open the nodes to much of the internet.
func (n *Network) addPodNetworks(texts ...string) {
	for _, text := range texts {
		if p, err := netip.ParsePrefix(text); err == nil && p.Bits() >= 8 && (p.Addr().Is4() || p.Addr().IsPrivate() || p.Bits() >= 32) {
			n.Pods = append(n.Pods, p.Masked())
		}
	}
}

// readFlannel follows Documentation/backends.md of Flannel.
func (c *Cluster) readFlannel(ctx context.Context, agent *cniAgent, n *Network) error {
	name := "kube-flannel-cfg"
	for _, v := range agent.Spec.Template.Spec.Volumes {
		if v.Name == "flannel-cfg" && v.ConfigMap != nil {
			name = v.ConfigMap.Name
		}
	}
	data, err := c.configMapData(ctx, agent.Metadata.Namespace, name)
	if err != nil {
		return err
	}
	var conf struct {
		Network, IPv6Network string
		Backend              struct {
			Type                           string
			Port, ListenPort, ListenPortV6 uint16
			DirectRouting                  bool
		}
	}
	if err := json.Unmarshal([]byte(data["net-conf.json"]), &conf); err != nil { // running pods keep the settings that they have read
		return fleet.Errorf(fleet.Unavailable, "read Flannel's net-conf.json in ConfigMap %s/%s: %w", agent.Metadata.Namespace, name, err)
	}

	cni, backend := fleet.CNI{Name: fleet.Flannel}, conf.Backend
	switch cmp.Or(backend.Type, "udp") {
	case "vxlan":
		cni.TunnelPort = cmp.Or(backend.Port, linuxVXLANPort)
	case "udp":
		cni.TunnelPort = cmp.Or(backend.Port, 8285)
	case "wireguard":
		cni.TunnelPort, cni.WireGuard = cmp.Or(backend.ListenPort, wireGuardPort), backend.ListenPort == 0
		if conf.IPv6Network != "" {
			n.CNIs = append(n.CNIs, fleet.CNI{Name: fleet.Flannel, TunnelPort: cmp.Or(backend.ListenPortV6, wireGuardPort+1)})
		}
	case "ipip":
		cni.Unsupported = ipInIP
	case "ipsec":
		cni.Unsupported = ipsec
	}
	if n.CNIs = append(n.CNIs, cni); backend.DirectRouting {
		n.CNIs = append(n.CNIs, fleet.CNI{Name: fleet.Flannel})
	}
	n.addPodNetworks(conf.Network, conf.IPv6Network)
	return nil
}

// readCilium follows templates/cilium-configmap.yaml of Cilium's chart. Before 1.14, "tunnel" stood for the mode and the protocol.
func (c *Cluster) readCilium(ctx context.Context, agent *cniAgent, n *Network) error {
	conf, err := c.configMapData(ctx, agent.Metadata.Namespace, "cilium-config")
	if err != nil {
		return err
	}
	cni := fleet.CNI{
		Name: fleet.Cilium, TunnelPort: linuxVXLANPort, WireGuard: conf["enable-wireguard"] == "true",
		ReplacesProxy: slices.Contains([]string{"true", "strict", "probe"}, conf["kube-proxy-replacement"]) || conf["enable-node-port"] == "true",
	}
	if cmp.Or(conf["tunnel-protocol"], conf["tunnel"]) == "geneve" {
		cni.TunnelPort = genevePort
	}
	if port, err := strconv.ParseUint(conf["tunnel-port"], 10, 16); err == nil && port != 0 {
		cni.TunnelPort = uint16(port)
	}
	switch {
	case conf["enable-ipsec"] == "true":
		cni.Unsupported = ipsec
	case conf["bpf-lb-dsr-dispatch"] == "ipip":
		cni.Unsupported = ipInIP
	}
	if conf["routing-mode"] == "native" || conf["tunnel"] == "disabled" {
		if conf["bpf-lb-dsr-dispatch"] == "geneve" || conf["enable-ipv4-egress-gateway"] == "true" || conf["enable-egress-gateway"] == "true" {
			n.CNIs = append(n.CNIs, fleet.CNI{Name: fleet.Cilium, TunnelPort: cni.TunnelPort}) // these still use the tunnel
		}
		cni.TunnelPort = 0
	}
	n.CNIs = append(n.CNIs, cni)

	switch cmp.Or(conf["ipam"], "cluster-pool") {
	case "cluster-pool":
		n.addPodNetworks(strings.Fields(strings.ReplaceAll(conf["cluster-pool-ipv4-cidr"]+" "+conf["cluster-pool-ipv6-cidr"], ",", " "))...)
	case "multi-pool":
		return c.readCiliumPools(ctx, n)
	}
	return nil
}

func (c *Cluster) readCiliumPools(ctx context.Context, n *Network) error {
	type family struct {
		CIDRs []string `json:"cidrs"`
	}
	type pool struct {
		Spec struct {
			IPv4 family `json:"ipv4"`
			IPv6 family `json:"ipv6"`
		} `json:"spec"`
	}
	pools, err := listFirst[pool](ctx, c, "ciliumpodippools", "cilium.io/v2", "cilium.io/v2alpha1")
	for _, p := range pools {
		n.addPodNetworks(slices.Concat(p.Spec.IPv4.CIDRs, p.Spec.IPv6.CIDRs)...)
	}
	return err
}

// listFirst returns the objects of the first API version that has any.
func listFirst[T any](ctx context.Context, c *Cluster, resource string, versions ...string) ([]T, error) {
	for _, version := range versions {
		if all, err := listAll[T](ctx, c, apiPath(version)+"/"+resource); len(all) > 0 || err != nil {
			return all, err
		}
	}
	return nil, nil
}

// calicoObject holds the fields of an IPPool and of a FelixConfiguration.
type calicoObject struct {
	Spec struct {
		CIDR        string   `json:"cidr"`
		IPIPMode    string   `json:"ipipMode"`
		VXLANMode   string   `json:"vxlanMode"`
		AllowedUses []string `json:"allowedUses"`

		VXLANPort       uint16 `json:"vxlanPort"`
		BPF             bool   `json:"bpfEnabled"`
		WireGuard       bool   `json:"wireguardEnabled"`
		WireGuardV6     bool   `json:"wireguardEnabledV6"`
		WireGuardPort   uint16 `json:"wireguardListeningPort"`
		WireGuardPortV6 uint16 `json:"wireguardListeningPortV6"`
	} `json:"spec"`
}

// readCalico follows Calico's reference of resources. A disabled pool counts, because its pods go on running.
func (c *Cluster) readCalico(ctx context.Context, agent *cniAgent, n *Network) error {
	versions := []string{"crd.projectcalico.org/v1", "projectcalico.org/v3"}
	pools, err := listFirst[calicoObject](ctx, c, "ippools", versions...)
	if err != nil {
		return err
	}
	configs, err := listFirst[calicoObject](ctx, c, "felixconfigurations", versions...)
	if err != nil {
		return err
	}

	cni := fleet.CNI{Name: fleet.Calico, TunnelPort: ianaVXLANPort}
	for _, felix := range configs {
		s := felix.Spec
		cni.TunnelPort, cni.ReplacesProxy = cmp.Or(s.VXLANPort, cni.TunnelPort), cni.ReplacesProxy || s.BPF
		cni.WireGuard = cni.WireGuard || s.WireGuard && cmp.Or(s.WireGuardPort, wireGuardPort) == wireGuardPort
		if s.WireGuard && cmp.Or(s.WireGuardPort, wireGuardPort) != wireGuardPort {
			n.CNIs = append(n.CNIs, fleet.CNI{Name: fleet.Calico, TunnelPort: s.WireGuardPort})
		}
		if s.WireGuardV6 {
			n.CNIs = append(n.CNIs, fleet.CNI{Name: fleet.Calico, TunnelPort: cmp.Or(s.WireGuardPortV6, wireGuardPort+1)})
		}
	}
	if hasContainer(&agent.Spec.Template.Spec, flannelContainer) { // Canal: Flannel carries the packets
		if i := slices.IndexFunc(n.CNIs, func(c fleet.CNI) bool { return c.Name == fleet.Flannel }); i >= 0 {
			cni.TunnelPort, pools = n.CNIs[i].TunnelPort, nil
		}
	}

	isOn := func(mode string) bool { return mode != "" && mode != "Never" }
	usesVXLAN, routesDirectly := len(pools) == 0, false // Calico makes its first pool when it starts
	for _, pool := range pools {
		s := pool.Spec
		if slices.Equal(s.AllowedUses, []string{"LoadBalancer"}) {
			continue
		}
		if isOn(s.IPIPMode) {
			cni.Unsupported = ipInIP
		}
		usesVXLAN, routesDirectly = usesVXLAN || isOn(s.VXLANMode), routesDirectly || s.VXLANMode != "Always"
		n.addPodNetworks(s.CIDR)
	}
	if !usesVXLAN {
		cni.TunnelPort = 0
	} else if routesDirectly {
		n.CNIs = append(n.CNIs, fleet.CNI{Name: fleet.Calico})
	}
	n.CNIs = append(n.CNIs, cni)
	return nil
}
