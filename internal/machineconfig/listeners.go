package machineconfig

//lint:file-ignore SA1019 fields that are deprecated for the newest Talos are all that older ones have

import (
	"cmp"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	talos "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/constants"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	dhcpv6ClientPort = 546  // RFC 8415. Connection tracking does not match the reply to a multicast request.
	bfdPort          = 3784 // RFC 5881

	kubeProxyMetricsPort  = "10249"
	controllerManagerPort = "10257"
	schedulerPort         = "10259"
)

type listeners []fleet.Listener

// listenersOf returns the ports on which the optional features of a config expect traffic from outside the node.
func listenersOf(c config.Provider) []fleet.Listener {
	var l listeners
	l.addLinks(c)
	l.addBGP(c)
	l.addContainerd(c)
	if c.Machine().Type().IsControlPlane() {
		l.addControlPlane(c)
	}
	return l
}

func (l *listeners) add(feature string, protocol fleet.Protocol, port int, from ...netip.Prefix) {
	if port != 0 {
		*l = append(*l, fleet.Listener{Feature: feature, Protocol: protocol, Port: uint16(port), From: from})
	}
}

func linkLocal() netip.Prefix { return netip.MustParsePrefix("fe80::/10") }

func (l *listeners) addLinks(c config.Provider) {
	addWireGuard := func(port int) { // peers may roam, and WireGuard does not answer anyone else
		l.add("WireGuard", fleet.UDP, port, netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0"))
	}
	for _, link := range c.NetworkCommonLinkConfigs() {
		if wg, ok := link.(talos.NetworkWireguardConfig); ok {
			addWireGuard(wg.ListenPort().ValueOrZero())
		}
	}

	usesDHCPv6 := len(c.NetworkDHCPv6Configs()) > 0
	for _, device := range c.Machine().Network().Devices() {
		if wg := device.WireguardConfig(); wg != nil {
			addWireGuard(wg.ListenPort())
		}
		usesDHCPv6 = usesDHCPv6 || device.DHCP() && device.DHCPOptions().IPv6()
		for _, vlan := range device.Vlans() {
			usesDHCPv6 = usesDHCPv6 || vlan.DHCP() && vlan.DHCPOptions().IPv6()
		}
	}
	if usesDHCPv6 {
		l.add("DHCPv6", fleet.UDP, dhcpv6ClientPort, linkLocal())
	}
}

func (l *listeners) addBGP(c config.Provider) {
	for _, instance := range c.NetworkBGPInstanceConfigs() {
		for _, neighbor := range instance.Neighbors() {
			from := linkLocal() // an unnumbered session
			if a := neighbor.Address(); a.IsValid() {
				from = netip.PrefixFrom(a, a.BitLen())
			}
			l.add("BGP", fleet.TCP, constants.BGPDefaultPort, from)
			if neighbor.BFD() != nil {
				l.add("BFD", fleet.UDP, bfdPort, from)
			}
		}
	}
}

// containerdMetrics matches the address in the TOML table [metrics] or [plugins."io.containerd.server.v1.metrics"].
var containerdMetrics = regexp.MustCompile(`(?m)^\s*\[(?:.*\.v1\.)?metrics["']?\][^\[]*?^\s*address\s*=\s*["']([^"']*)`)

func (l *listeners) addContainerd(c config.Provider) {
	read := func(toml string) {
		if m := containerdMetrics.FindStringSubmatch(toml); m != nil {
			l.add("containerd metrics", fleet.TCP, exposedPort(m[1], ""))
		}
	}
	for _, doc := range c.CRICustomizationConfigs() {
		read(doc.Content())
	}
	files, _ := c.Machine().Files() // never fails
	for _, f := range files {
		if strings.Contains(f.Path(), "/cri/conf.d/") {
			read(f.Content())
		}
	}
}

func (l *listeners) addControlPlane(c config.Provider) {
	if c.K8sTalosAPIAccessConfig() != nil {
		l.add("Talos API access", fleet.TCP, constants.ApidPort)
	}
	if c.Cluster() != nil && c.Cluster().Etcd() != nil {
		for url := range strings.SplitSeq(strings.Join(c.Cluster().Etcd().ExtraArgs()["listen-metrics-urls"], ","), ",") {
			_, address, _ := strings.Cut(url, "://")
			l.add("etcd metrics", fleet.TCP, exposedPort(address, ""))
		}
	}

	addComponent := func(feature string, args map[string][]string, defaultPort string) {
		port := cmp.Or(lastValue(args["secure-port"]), defaultPort)
		l.add(feature, fleet.TCP, exposedPort(lastValue(args["bind-address"]), port))
	}
	if manager := c.K8sControllerManagerConfig(); manager != nil {
		addComponent("controller manager", manager.ExtraArgs(), controllerManagerPort)
	}
	if scheduler := c.K8sSchedulerConfig(); scheduler != nil {
		addComponent("scheduler", scheduler.ExtraArgs(), schedulerPort)
	}

	if proxy := c.K8sProxyConfig(); proxy != nil && proxy.Enabled() {
		address, _ := proxy.Config()["metricsBindAddress"].(string)
		address = cmp.Or(address, lastValue(proxy.ExtraArgs()["metrics-bind-address"]))
		if port := exposedPort(address, kubeProxyMetricsPort); port != 0 {
			*l = append(*l, fleet.Listener{Feature: "kube-proxy metrics", Protocol: fleet.TCP, Port: uint16(port), AllNodes: true})
		}
	}
}

func lastValue(values []string) string {
	if len(values) == 0 {
		return ""
	}
	return values[len(values)-1]
}

// exposedPort returns the port of a listen address, HOST or HOST:PORT. It returns 0 for an empty or loopback address.
func exposedPort(address, defaultPort string) int {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		host, port = address, defaultPort
	}
	number, err := strconv.ParseUint(port, 10, 16)
	if err != nil || address == "" || host == "localhost" || net.ParseIP(host).IsLoopback() {
		return 0
	}
	return int(number)
}
