package schema

import (
	_ "embed"
	"strings"
)

//go:embed advice.txt
var replacementsText string

// replacement names the documents that replace a V1Alpha1 field. For the other direction, see legacy.go.
type replacement struct {
	path         string   // the legacy field; [] stands for list elements and map values
	kinds        []string // replacing kinds, most common first
	conflictWhen string   // when Talos rejects the field next to the first kind: never, set or true
	hint         string   // what to write instead
}

func parseReplacements(text string) []replacement {
	var out []replacement
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		columns := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		repl := replacement{path: columns[0], conflictWhen: columns[2], hint: columns[3]}
		if columns[1] != "-" {
			repl.kinds = strings.Split(columns[1], ",")
		}
		out = append(out, repl)
	}
	return out
}

// generatedSince returns the first minor version whose generator emits a document of this kind, or 0. Patches are merged into
// the generated config, so a legacy field can conflict with that document.
func generatedSince(kind string) (minor int, controlPlane bool) {
	switch kind {
	case "HostnameConfig":
		return 12, false
	case "DiscoveryServiceConfig", "DiscoveryIdentityConfig", "UnattendedInstallConfig", "ResolverConfig", "KubeClusterConfig",
		"KubeNodeConfig", "KubeletConfig", "KubeNetworkConfig", "KubeAPIServerCAConfig", "KubePrismConfig":
		return 14, false
	case "KubeAggregatorCAConfig", "KubeAdmissionControlConfig", "KubeAuditPolicyConfig", "KubeAuthorizerConfig",
		"KubeEtcdEncryptionConfig", "KubeServiceAccountConfig", "KubeAPIServerConfig", "KubeControllerManagerConfig",
		"KubeSchedulerConfig", "KubeProxyConfig", "KubeFlannelCNIConfig", "KubeCoreDNSConfig":
		return 14, true
	}
	return 0, false
}
