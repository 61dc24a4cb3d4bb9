package kubeschema

import (
	"cmp"
	"strconv"
	"strings"
)

// flagFields maps kubelet flags to fields with a different name (AddKubeletConfigFlags in cmd/kubelet/app/options). Other flags
// differ from their fields only in dashes and case.
var flagFields = map[string]string{
	"event-qps":                  "eventRecordQPS",
	"image-gc-high-threshold":    "imageGCHighThresholdPercent",
	"image-gc-low-threshold":     "imageGCLowThresholdPercent",
	"minimum-image-ttl-duration": "imageMinimumGCAge",
	"pod-max-pids":               "podPidsLimit",
	"registry-qps":               "registryPullQPS",
	"reserved-cpus":              "reservedSystemCPUs",
	"rotate-server-certificates": "serverTLSBootstrap",
}

// kubeletSettings holds a kubelet's effective settings: its config file, overridden by its flags.
type kubeletSettings struct {
	root  value
	args  map[string][]string
	flags map[string]string // flag names by the normalized name of their field
	minor int
}

func newKubeletSettings(root value, args map[string][]string, minor int) kubeletSettings {
	s := kubeletSettings{root: root, args: args, flags: map[string]string{}, minor: minor}
	for flag := range args {
		s.flags[normalizeName(cmp.Or(flagFields[flag], flag))] = flag
	}
	return s
}

// get returns a setting. It is empty if this kubelet version lacks the setting.
func (s kubeletSettings) get(name string) value {
	v, typ := s.root.get(name), loadFieldTable().typeOf(kubeletType, name, s.minor)
	if typ == "" {
		v.raw = nil
		return v
	}
	if len(s.flags) == 0 {
		return v
	}
	if flag := s.flags[normalizeName(name)]; len(s.args[flag]) > 0 {
		v.path, v.raw = "--"+flag, parseFlag(s.args[flag], typ)
	}
	return v
}

// gateMayBeEnabled reports whether a feature gate may be on. It is on by default from minor version onSince.
func (s kubeletSettings) gateMayBeEnabled(gate string, onSince int) bool {
	state := func(name string) value {
		return s.get("featureGates").get(name).orDefault(s.root.get("featureGates", name).raw)
	}
	if v := state(gate); !v.isEmpty() {
		return !v.equals(false)
	}
	return s.minor >= onSince || state("AllAlpha").equals(true) || state("AllBeta").equals(true)
}

// parseFlag converts the values of a flag to the YAML value of a field of type typ. It returns Unknown if it cannot.
func parseFlag(values []string, typ string) any {
	last, all := values[len(values)-1], strings.Join(values, ",")
	if containsUnknown(all) {
		return Unknown
	}

	switch typ {
	case "string", "duration":
		return last
	case "int":
		if n, err := strconv.ParseInt(last, 0, 64); err == nil {
			return n
		}
	case "bool":
		if b, err := strconv.ParseBool(last); err == nil {
			return b
		}
	case "[]string":
		var list []any
		for item := range strings.FieldsFuncSeq(all, func(r rune) bool { return r == ',' }) {
			list = append(list, strings.Trim(item, `"`))
		}
		return list
	case "{}string", "{}bool":
		return parsePairs(all, strings.TrimPrefix(typ, "{}"))
	}
	return Unknown
}

// parsePairs parses cpu=1,memory=1Gi, and eviction thresholds such as memory.available<1Gi.
func parsePairs(text, typ string) any {
	pairs := map[string]any{}
	for pair := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' }) {
		i := strings.IndexAny(pair, "=<")
		if i < 0 {
			return Unknown
		}
		pairs[strings.TrimSpace(pair[:i])] = parseFlag([]string{strings.TrimSpace(pair[i+1:])}, typ)
	}
	return pairs
}
