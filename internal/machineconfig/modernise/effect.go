package modernise

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// patchEffect maps each path that differs between two views to its new value. The base configs of two versions differ, so only
// the effects of patches are comparable, not the results.
func patchEffect(from, to map[string]any) map[string]any {
	out := map[string]any{}
	collectChanges("", from, to, out)
	return out
}

func collectChanges(path string, from, to any, out map[string]any) {
	a, aMap := from.(map[string]any)
	b, bMap := to.(map[string]any)
	if aMap && bMap || aMap && to == nil || bMap && from == nil {
		for _, k := range sortedKeysOfBoth(a, b) {
			collectChanges(fleet.JoinFieldPath(path, k), a[k], b[k], out)
		}
		return
	}

	x, xList := from.([]any)
	y, yList := to.([]any)
	if xList && yList || xList && to == nil || yList && from == nil {
		added, gone := subtract(y, x), subtract(x, y)
		if len(added) > 0 {
			out[path+"[]"] = added
		}
		if len(gone) > 0 {
			out[path+"[-]"] = gone
		}
		return
	}

	if stringify(from) != stringify(to) {
		out[path] = to
	}
}

// subtract returns the elements of a that are not in b, in order.
func subtract(a, b []any) []any {
	counts := map[string]int{}
	for _, e := range b {
		counts[stringify(e)]++
	}
	var out []any
	for _, e := range a {
		if counts[stringify(e)] > 0 {
			counts[stringify(e)]--
			continue
		}
		out = append(out, e)
	}
	return out
}

func stringify(v any) string {
	if v == nil {
		return ""
	}
	if s, ok := v.(string); ok {
		return s
	}
	b, err := json.Marshal(v)
	if err != nil {
		return fmt.Sprint(v)
	}
	return string(b)
}

// compareEffects returns the differences between two effects. A value that only one patch sets is no difference if the other's
// base config already has it.
func compareEffects(old, new map[string]any, oldView, newView map[string]any) []Difference {
	var out []Difference
	for _, k := range sortedKeysOfBoth(old, new) {
		a, inOld := old[k]
		b, inNew := new[k]
		if inOld && inNew && stringify(a) == stringify(b) {
			continue
		}
		if inOld != inNew && hasSameFinalValue(k, a, b, inOld, oldView, newView) {
			continue
		}
		if inOld != inNew { // report the final values, not the changes
			a, b = finalValue(oldView, k, a), finalValue(newView, k, b)
		}
		out = append(out, Difference{Path: k, Old: displayValue(k, a), New: displayValue(k, b), Reason: knownDifferenceReason(k)})
	}

	return out
}

// hasSameFinalValue reports whether a path that only one patch changed has the same final value in both results.
func hasSameFinalValue(path string, a, b any, inOld bool, oldView, newView map[string]any) bool {
	elements, other := b, oldView
	if inOld {
		elements, other = a, newView
	}
	if listPath, ok := strings.CutSuffix(path, "[]"); ok {
		have, _ := lookupPath(other, listPath).([]any)
		return len(subtract(elements.([]any), have)) == 0
	}
	if listPath, ok := strings.CutSuffix(path, "[-]"); ok {
		have, _ := lookupPath(other, listPath).([]any)
		return len(subtract(elements.([]any), have)) == len(elements.([]any))
	}
	return stringify(lookupPath(other, path)) == stringify(elements)
}

func finalValue(view map[string]any, path string, v any) any {
	if strings.HasSuffix(path, "]") {
		return v
	}
	return lookupPath(view, path)
}

// lookupPath returns the value at a dotted path. Keys may contain dots, so the longest matching key wins.
func lookupPath(v any, path string) any {
	m, ok := v.(map[string]any)
	if !ok {
		return nil
	}
	if e, ok := m[path]; ok {
		return e
	}
	for i := len(path) - 1; i > 0; i-- {
		if path[i] != '.' {
			continue
		}
		if e, ok := m[path[:i]]; ok {
			return lookupPath(e, path[i+1:])
		}
	}
	return nil
}

var secretPath = regexp.MustCompile(`(?i)(password|passphrase|secret|token|privatekey|presharedkey|issuingkey|\.auth$|RegistryAuth|Encryption\.Keys|IssuingCA|ClientIdentity|` +
	`^Files|^Environment|ManifestConfigs|^K8sStaticPod|^CRICustomization|ExtensionService|wireguard)`)

// displayValue formats a value for display, and hides possible secrets.
func displayValue(path string, v any) string {
	s := stringify(v)
	if s != "" && secretPath.MatchString(path) || strings.Contains(s, "PRIVATE KEY") {
		return "(not shown)"
	}
	return s
}

// knownDifferenceReason returns the explanation of a known difference, or "".
func knownDifferenceReason(path string) string {
	for prefix, reason := range map[string]string{
		"network.defaultDHCP":                         "with link documents, interfaces without a document no longer use DHCP",
		"Cluster.SecretboxEncryptionSecret":           "it comes from the cluster's secrets bundle",
		"Cluster.AESCBCEncryptionSecret":              "it comes from the cluster's secrets bundle",
		"K8sAggregatorCAConfig":                       "it comes from the cluster's secrets bundle",
		"K8sAPIServerCAConfig":                        "it comes from the cluster's secrets bundle",
		"K8sServiceAccountConfig.IssuingKey":          "it comes from the cluster's secrets bundle",
		"K8sServiceAccountConfig.AcceptedKeys":        "it comes from the cluster's secrets bundle",
		"Files./etc/":                                 "the document is the whole file, and nothing is appended",
		"Install.Disk":                                "the legacy selector also skips disks without a transport, read-only ones and CD-ROMs",
		"Install.LegacyBIOSSupport":                   "the installer no longer marks the disk bootable for legacy BIOS",
		"K8sAPIServerConfig.UseAuthenticationConfig":  "the legacy API server section does not use a KubeAuthenticationConfig",
		"K8sAPIServerConfig.StartupProbesEnabled":     "the legacy API server section has no startup probes",
		"K8sAPIServerConfig.InjectDefaultAuthorizers": "the legacy API server section adds its own authorizers",
		"K8sAPIServerConfig.ExtraVolumes":             "the generated API server mounts the CAs automatically",
		"K8sControllerManagerConfig.ExtraVolumes":     "the generated document has its own mounts",
		"K8sProxyConfig.ExtraArgs":                    "kube-proxy is configured by a file",
		"K8sKubeletConfig.DisableManifestsDirectory":  "the manifests directory is always disabled",
	} {
		if strings.HasPrefix(path, prefix) {
			return reason
		}
	}

	return ""
}

func sortedKeysOfBoth(a, b map[string]any) []string {
	keys := slices.AppendSeq(slices.Collect(maps.Keys(a)), maps.Keys(b))
	slices.Sort(keys)
	return slices.Compact(keys)
}
