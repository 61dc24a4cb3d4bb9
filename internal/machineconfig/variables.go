package machineconfig

import (
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Variables holds the values of `${name}` references in patches. An empty value means that the variable exists but this server
// has no value for it.
type Variables map[string]string

// VariableInfo describes a built-in variable, for pages and completion.
type VariableInfo struct{ Name, Description string }

// BuiltInVariables lists the variables that every server has, provided the value is known. The first five come from the
// reference application.
func BuiltInVariables() []VariableInfo {
	return []VariableInfo{
		{"hostname", "node name"},
		{"private_ip", "address in the private network, without prefix length"},
		{"public_ip", "public IPv4 address, or IPv6 if the server has no IPv4"},
		{"vlan", "VLAN of the cluster's vSwitch; dedicated servers only"},
		{"bootstrap_disk_wwid", "WWID of the install disk"},
		{"public_ipv6", "public IPv6 address"},
		{"gateway", "IPv4 default gateway"},
		{"mac", "MAC address of the public network interface"},
		{"private_prefix", "prefix length of the private network"},
		{"private_mtu", "MTU of the private network: 1400 on a vSwitch, 1450 in a Cloud network"},
		{"server_name", "server name at the provider"},
		{"server_id", "server number or ID at the provider"},
		{"product", "server product: AX41-NVMe, cx23"},
		{"location", "server location: FSN1-DC8, fsn1"},
		{"uuid", "SMBIOS UUID of the machine"},
		{"architecture", "amd64 or arm64"},
		{"provider", "hetzner_robot or hetzner_cloud"},
		{"role", "controlplane or worker"},
		{"cluster_name", "cluster name"},
		{"endpoint", "https://host:port of the cluster's Kubernetes API"},
		{"talos_version", "Talos version, v1.14.1"},
		{"kubernetes_version", "Kubernetes version, v1.36.3"},
	}
}

func isBuiltInVariable(name string) bool {
	return slices.ContainsFunc(BuiltInVariables(), func(v VariableInfo) bool { return v.Name == name })
}

var variableName = regexp.MustCompile(`^` + fleet.VariableNamePattern + `$`)

// CheckVariables rejects user-defined variables with an invalid or built-in name.
func CheckVariables(custom map[string]string) error {
	for _, name := range slices.Sorted(maps.Keys(custom)) {
		if !variableName.MatchString(name) {
			return fleet.Errorf(fleet.Invalid, "invalid variable name %q", name).
				WithHint("start with a-z, then use a-z, 0-9, '_', '.' and '-', up to 63 characters")
		}
		if isBuiltInVariable(name) {
			return fleet.Errorf(fleet.Invalid, "variable %q is built in", name).WithHint("choose another name")
		}
	}
	return nil
}

// VariableSource holds the records from which a server's variables are derived.
type VariableSource struct {
	Server        *fleet.Server
	Cluster       *fleet.Cluster // nil if unknown
	VLAN          int            // 0 without a vSwitch
	PrivatePrefix int            // prefix length of the private network; 0 if unknown
	PrivateMTU    int            // 0 selects the provider's default
	// Custom holds user-defined variables, first the cluster's and then the server's. Later maps win.
	Custom []map[string]string
}

// VariablesFor returns the built-in and user-defined variables of a server.
func VariablesFor(src VariableSource) (Variables, error) {
	s := src.Server
	v := Variables{
		"hostname":            s.Hostname(),
		"private_ip":          s.Assignment.PrivateIP,
		"public_ip":           s.Address(),
		"vlan":                formatNonZero(src.VLAN),
		"bootstrap_disk_wwid": "",
		"public_ipv6":         s.IPv6,
		"gateway":             serverGateway(s),
		"mac":                 primaryMAC(s),
		"private_prefix":      formatNonZero(src.PrivatePrefix),
		"private_mtu":         formatNonZero(privateMTU(src)),
		"server_name":         s.Name,
		"server_id":           s.ProviderID,
		"product":             s.Product,
		"location":            s.Location,
		"uuid":                s.Facts.UUID,
		"architecture":        string(s.Architecture),
		"provider":            string(s.Provider),
		"role":                string(s.Assignment.Role),
	}

	if disk := s.InstallDisk(); !strings.HasPrefix(disk, "serial:") {
		v["bootstrap_disk_wwid"] = disk
	}
	if c := src.Cluster; c != nil {
		v["cluster_name"], v["endpoint"] = c.Name, c.Endpoint
		v["talos_version"], v["kubernetes_version"] = c.TalosVersion, c.KubernetesVersion
	}

	for _, custom := range src.Custom {
		if err := CheckVariables(custom); err != nil {
			return nil, err
		}
		maps.Copy(v, custom)
	}
	return v, nil
}

func formatNonZero(n int) string {
	if n == 0 {
		return ""
	}
	return strconv.Itoa(n)
}

// serverGateway returns the gateway seen in the rescue system. All Cloud servers have the same gateway.
func serverGateway(s *fleet.Server) string {
	if s.Facts.Gateway == "" && s.Provider == fleet.HetznerCloud && s.IPv4 != "" {
		return "172.31.1.1"
	}
	return s.Facts.Gateway
}

// primaryMAC returns the MAC address of the interface with the public address, or else of the only interface that is up.
func primaryMAC(s *fleet.Server) string {
	var up []string
	for _, nic := range s.Facts.NICs {
		for _, address := range nic.Addresses {
			p, err := netip.ParsePrefix(address)
			if err == nil && (p.Addr().String() == s.IPv4 || p.Addr().String() == s.IPv6) {
				return strings.ToLower(nic.MAC)
			}
		}
		if nic.Up && nic.MAC != "" {
			up = append(up, strings.ToLower(nic.MAC))
		}
	}
	if len(up) == 1 {
		return up[0]
	}
	return ""
}

func privateMTU(src VariableSource) int {
	switch {
	case src.PrivateMTU != 0:
		return src.PrivateMTU
	case src.Server.Provider == fleet.HetznerCloud:
		return 1450
	case src.VLAN != 0:
		return 1400
	}
	return 0
}

// withInput returns a copy of v with the variables that in defines. The versions being rendered override the versions in the records.
func (v Variables) withInput(in *Input) Variables {
	out := maps.Clone(v)
	if out == nil {
		out = Variables{}
	}
	for name, value := range map[string]string{
		"cluster_name": in.ClusterName, "endpoint": in.Endpoint, "role": string(in.Role),
		"talos_version": in.TalosVersion, "kubernetes_version": in.KubernetesVersion,
	} {
		out[name] = value
	}
	return out
}
