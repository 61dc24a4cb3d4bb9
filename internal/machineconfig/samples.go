package machineconfig

import (
	"regexp"
	"strings"

	"github.com/talos-manager/talos-manager/internal/machineconfig/parse"
)

// A patch without a server is checked with sample values for its variables.

// builtinSamples returns plausible values for the built-in variables, so that the library can load a patch.
func builtinSamples() map[string]string {
	return map[string]string{
		"hostname": "node-1", "private_ip": "10.0.1.5", "public_ip": "203.0.113.7", "vlan": "4000",
		"bootstrap_disk_wwid": "naa.5002538e40000001", "public_ipv6": "2001:db8::2", "gateway": "203.0.113.1",
		"mac": "02:00:5e:10:00:01", "private_prefix": "21", "private_mtu": "1400", "server_name": "node-1",
		"server_id": "1234567", "product": "AX41-NVMe", "location": "FSN1-DC8",
		"uuid": "4c4c4544-0039-5a10-8054-b7c04f503032", "architecture": "amd64", "provider": "hetzner_robot",
		"role": "worker", "cluster_name": "prod", "endpoint": "https://10.0.0.10:6443",
		"talos_version": "v1.14.1", "kubernetes_version": DefaultKubernetes(),
	}
}

// fallbackSamples returns the values to try for variables of unknown meaning.
func fallbackSamples() []string {
	return []string{"example", "10.0.9.9", "1500", "10.9.0.0/16", "true", "https://example.com/", "02:00:5e:10:00:09", "1h0m0s", "aGVsbG8="}
}

var samplesByName = []struct {
	name  *regexp.Regexp
	value string
}{
	{regexp.MustCompile(`cidr|subnet|prefix|range|net$|network$`), "10.9.0.0/16"},
	{regexp.MustCompile(`mac$|hwaddr|hardware`), "02:00:5e:10:00:09"},
	{regexp.MustCompile(`url|endpoint`), "https://example.com/"},
	{regexp.MustCompile(`(^|[_.-])(ip|ips|ipv4|addr|address|gateway|gw|vip|dns|server|nameserver)([_.-]|\d*$)`), "10.0.9.9"},
	{regexp.MustCompile(`mtu|port|vlan|size|count|max|min|metric|num`), "1500"},
	{regexp.MustCompile(`enable|disable`), "true"},
}

var prefixLengthName = regexp.MustCompile(`bits|prefix_?len|netmask|^mask`)

// placeholder matches a variable reference or the escape $${.
var placeholder = regexp.MustCompile(`\$\$\{|\$\{[^}\n]*\}`)

// SampleValues assigns each variable in text a value with which the library can load the patch, if it finds one. guessed lists
// the variables that are neither given nor built in.
func SampleValues(text string, given map[string]string, kubernetesVersion string) (vars map[string]string, guessed []string) {
	vars = map[string]string{}
	for _, s := range placeholder.FindAllString(text, -1) {
		name := strings.TrimSuffix(strings.TrimPrefix(s, "${"), "}")
		if _, done := vars[name]; done || s == "$${" {
			continue
		}
		if v, ok := knownSample(name, given); ok {
			vars[name] = v
			continue
		}
		vars[name] = guessSample(name)
		if strings.Contains(text, "}/"+s) || prefixLengthName.MatchString(name) {
			vars[name] = "24" // a prefix length
		}
		guessed = append(guessed, name)
	}

	vars["kubernetes_version"] = kubernetesVersion
	readable := func() bool {
		_, err := parse.Patch(SubstituteText(text, vars))
		return err == nil
	}
	for range 2 {
		for _, name := range worthGuessing(guessed, len(text)) {
			previous := vars[name]
			for _, sample := range fallbackSamples() {
				if readable() {
					return vars, guessed
				}
				vars[name] = sample
			}
			if !readable() {
				vars[name] = previous
			}
		}
	}

	return vars, guessed
}

func knownSample(name string, given map[string]string) (string, bool) {
	if v := given[name]; v != "" {
		return v, true
	}
	v, ok := builtinSamples()[name]
	return v, ok
}

func guessSample(name string) string {
	for _, sample := range samplesByName {
		if sample.name.MatchString(strings.ToLower(name)) {
			return sample.value
		}
	}
	return "example"
}

// SubstituteText replaces variables by plain text substitution, without regard to YAML structure.
func SubstituteText(text string, vars map[string]string) string {
	return placeholder.ReplaceAllStringFunc(text, func(s string) string {
		if s == "$${" {
			return "${"
		}
		return vars[strings.TrimSuffix(strings.TrimPrefix(s, "${"), "}")]
	})
}
