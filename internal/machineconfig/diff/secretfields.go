package diff

import (
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/types/meta"
)

// hasPrivateKeyField reports whether the field "key" of type t is a private key.
func hasPrivateKeyField(t reflect.Type) bool { return t == reflect.TypeFor[meta.CertificateAndKey]() }

// secretFields lists secret fields by kind and path, or by path alone if several kinds share it. Certificate keys are recognized
// by their type, and other secrets by the names and patterns below.
var secretFields = map[string]bool{
	// the fields that the library's RedactSecrets covers
	"v1alpha1 machine.token":                                                   true,
	"v1alpha1 machine.registries.config.*.auth.password":                       true,
	"v1alpha1 machine.registries.config.*.auth.auth":                           true,
	"v1alpha1 machine.registries.config.*.auth.identityToken":                  true,
	"v1alpha1 machine.network.interfaces[].wireguard.privateKey":               true,
	"v1alpha1 machine.network.interfaces[].vip.equinixMetal.apiToken":          true,
	"v1alpha1 machine.network.interfaces[].vip.hcloud.apiToken":                true,
	"v1alpha1 machine.network.interfaces[].vlans[].vip.equinixMetal.apiToken":  true,
	"v1alpha1 machine.network.interfaces[].vlans[].vip.hcloud.apiToken":        true,
	"v1alpha1 machine.systemDiskEncryption.state.keys[].static.passphrase":     true,
	"v1alpha1 machine.systemDiskEncryption.ephemeral.keys[].static.passphrase": true,
	"v1alpha1 cluster.secret":                                                  true,
	"v1alpha1 cluster.token":                                                   true,
	"v1alpha1 cluster.aescbcEncryptionSecret":                                  true,
	"v1alpha1 cluster.secretboxEncryptionSecret":                               true,
	"DiscoveryIdentityConfig clusterSecret":                                    true,
	"HCloudVIPConfig apiToken":                                                 true,
	"KubeServiceAccountConfig issuer.privateKey":                               true,
	"RegistryAuthConfig auth":                                                  true,
	"RegistryAuthConfig identityToken":                                         true,
	"RegistryAuthConfig password":                                              true,
	"SideroLinkConfig uniqueToken":                                             true,
	"WireguardConfig privateKey":                                               true,
	"WireguardConfig peers[].presharedKey":                                     true,
	"encryption.keys[].static.passphrase":                                      true,

	// the cluster ID is enough to disrupt the cluster at the discovery service
	"v1alpha1 cluster.id":               true,
	"DiscoveryIdentityConfig clusterID": true,

	// headers for fetching manifests
	"v1alpha1 cluster.extraManifestHeaders.*": true,
	"KubeExternalManifestConfig headers.*":    true,
}

func isSecretField(kind, path string) bool { return secretFields[kind+" "+path] || secretFields[path] }

// secretName matches the names of environment variables, arguments and plain YAML fields that hold secrets. nonSecretSuffix
// matches names that only refer to a secret (tokenFile, secretName).
var (
	secretName      = regexp.MustCompile(`(?i)pass(word|wd|phrase)?$|password|passwd|passphrase|secret|token|credential|private[-_.]?key|pre[-_.]?shared|psk|api[-_.]?key|access[-_.]?key|auth[-_.]?key|authorization|(^|[-_.]|[a-z])key([-_.]?data)?$`)
	nonSecretSuffix = regexp.MustCompile(`(?i)(file|path|dir|name|namespace|ref|refs|ttl|type|size|mode|version|provider|providers|` +
		`algorithm|enabled|disabled|id|url|uri|image|kind|audience|audiences|expiry|expiration|duration|` +
		`(public|topology|label|annotation|taint|toleration)[-_.]?key)$`)
)

// secretKeywords is a fast prefilter: every match of secretName contains one of them.
var secretKeywords = []string{"pass", "secret", "token", "credential", "shared", "psk", "key", "authorization"}

func hasSecretKeyword(text string) bool {
	return slices.ContainsFunc(secretKeywords, func(word string) bool { return containsFold(text, word) })
}

// isSecretName reports whether a name suggests that its value is a secret.
func isSecretName(name string) bool {
	if !hasSecretKeyword(name) {
		return false
	}
	if i := strings.LastIndexByte(name, '/'); i >= 0 {
		name = name[i+1:]
	}
	return secretName.MatchString(name) && !nonSecretSuffix.MatchString(name)
}

// plainKeyParent matches the places where Kubernetes' field "key" names a label, a taint or an entry of another object.
var plainKeyParent = regexp.MustCompile(`/((?i:\w*tolerations|\w*taints)|match\w*Expressions|matchFields|\w+Ref|(configMap|secret)/items)$`)

// isSecretAt is isSecretName for the last name of a path of fields.
func isSecretAt(path []string) bool {
	last := len(path) - 1
	if last < 0 || !isSecretName(path[last]) {
		return false
	}
	return path[last] != "key" || !plainKeyParent.MatchString("/"+strings.Join(path[max(last-2, 0):last], "/"))
}

// isSecretAnywhere is isSecretAt for a caller that lacks the path, and leaves "key" to the secretCollector.
func isSecretAnywhere(name string) bool { return name != "key" && isSecretName(name) }

// Patterns that recognize secrets in any text.
var (
	privateKeyBlock = regexp.MustCompile(`(?s)-----BEGIN [A-Z0-9 ]*PRIVATE KEY[A-Z ]*-----(.*?)-----END [A-Z0-9 ]*PRIVATE KEY[A-Z ]*-----`)
	urlPassword     = regexp.MustCompile(`[A-Za-z][A-Za-z0-9+.-]*://[^\s:/?#@'"]*:([^\s/?#'"]+)@`)
	queryPassword   = regexp.MustCompile(`(?i)[?&][a-z0-9_.-]*(?:token|secret|password|passwd|apikey|api_key|signature)=([^&\s'"#]+)`)
	authHeader      = regexp.MustCompile(`(?i)\b(?:bearer|basic)\s+([A-Za-z0-9._~+/=-]{8,})`)
	// NAME=value, "name": "value" or name: value on its own line, in files, manifests and environments
	assignment     = regexp.MustCompile(`(?m)^[ \t]*(?:export[ \t]+|-[ \t]+)?["']?([A-Za-z0-9_./-]+)["']?[ \t]*[:=][ \t]*["']?([^\s"'][^"'\r\n]*?)["']?[ \t]*,?[ \t]*\r?$`)
	secretManifest = regexp.MustCompile(`(?m)^kind:\s*["']?Secret["']?\s*$`)
)

// candidatePatterns returns the secret patterns that may match text; the first group of each is the secret. Most texts match
// none, and these checks are much faster than the regular expressions.
func candidatePatterns(text string) (patterns []*regexp.Regexp) {
	if strings.Contains(text, "-----BEGIN") {
		patterns = append(patterns, privateKeyBlock)
	}
	if strings.Contains(text, "://") && strings.Contains(text, "@") {
		patterns = append(patterns, urlPassword)
	}
	if strings.ContainsAny(text, "?&") && strings.Contains(text, "=") {
		patterns = append(patterns, queryPassword)
	}
	if containsFold(text, "bearer") || containsFold(text, "basic") {
		patterns = append(patterns, authHeader)
	}
	return patterns
}

// containsFold reports whether text contains word, ignoring case. word must be in lower case.
func containsFold(text, word string) bool {
	for i := range len(text) - len(word) + 1 {
		if text[i]|0x20 == word[0] && strings.EqualFold(text[i:i+len(word)], word) {
			return true
		}
	}
	return false
}

func findSecretsByPattern(text string, report func(secret string)) {
	for _, pattern := range candidatePatterns(text) {
		for _, m := range pattern.FindAllStringSubmatch(text, -1) {
			report(m[1])
		}
	}
}

// findSecretAssignments reports the values that a file assigns to secret-looking names. The file need not be valid YAML, so the
// path of a name is taken from the indentation.
func findSecretAssignments(text string, report func(secret string)) {
	var path []string
	var columns []int
	for line := range strings.Lines(text) {
		content := strings.TrimLeft(line, " \t-")
		column := len(line) - len(content)
		if content = strings.TrimSpace(content); content == "" || content[0] == '#' {
			continue
		}
		outer, _ := slices.BinarySearch(columns, column)
		path, columns = path[:outer], columns[:outer]

		if hasSecretKeyword(line) {
			if m := assignment.FindStringSubmatch(line); m != nil && isSecretAt(append(path, m[1])) {
				report(m[2])
			}
		}
		if name, _, found := strings.Cut(content, ":"); found {
			path, columns = append(path, strings.Trim(name, `"'`)), append(columns, column)
		}
	}
}
