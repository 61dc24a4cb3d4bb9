package imagefactory

import (
	"encoding/base64"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/meta"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// secretPattern recognizes one kind of secret.
type secretPattern struct {
	description string
	pattern     *regexp.Regexp
}

// secretPatterns do not match values that start with $, because these are variables that each server fills in.
var secretPatterns = []secretPattern{
	{"a private key", regexp.MustCompile(`-----BEGIN [A-Z ]*PRIVATE KEY|\bAGE-SECRET-KEY-1`)},
	{"an access token", regexp.MustCompile(`\b(tskey-|gh[opsu]_|github_pat_|glpat-|xox[abprs]-|hvs\.[A-Za-z0-9_-]{24}|npm_[A-Za-z0-9]{30}|dckr_pat_|AKIA[0-9A-Z]{16}|AIza[0-9A-Za-z_-]{35}|sk-[A-Za-z0-9_-]{20})`)},
	{"a signed token (JWT)", regexp.MustCompile(`\beyJ[A-Za-z0-9_-]{8,}\.eyJ[A-Za-z0-9_-]{8,}\.`)},
	{"a password in a URL", regexp.MustCompile(`://[^/\s:@]*:[^/\s@$][^/\s@]*@`)},
	{"a token in a URL", regexp.MustCompile(`://[^/\s:@$]{20,}@`)},
	{"a SideroLink join token", regexp.MustCompile(`(?i)\bjoin_?token["']?\s*[=:]\s*["']?[^\s"'$]`)},
	{"a whole machine config", regexp.MustCompile(`^` + regexp.QuoteMeta(constants.KernelParamConfig) + `\.(inline|early)=`)},
	{"a password, token or key", regexp.MustCompile(`(?i)(passw(or)?d|passphrase|secret|token|credentials?|(auth|private|preshared|api|access)[_-]?key|\bpsk|\bkeydata)["']?\s*[=:]\s*["']?[^\s"'$]`)},
}

// joinTokenPattern matches Talos and Kubernetes join tokens. A host name can match too, but has no digits in its last label.
var joinTokenPattern = regexp.MustCompile(`(?:^|[^a-z0-9.])[a-z0-9]{6}\.([a-z0-9]{16})(?:$|[^a-z0-9.])`)

// base64PEM matches PEM blocks in base64, the form in which Talos configs hold keys.
var base64PEM = regexp.MustCompile(`LS0tLS1CRUdJTi[A-Za-z0-9+/]+`)

// detectSecret describes the kind of secret that text contains, or returns "".
func detectSecret(text string) string {
	for _, f := range secretPatterns {
		if f.pattern.MatchString(text) {
			return f.description
		}
	}
	if found := joinTokenPattern.FindStringSubmatch(text); found != nil && strings.ContainsAny(found[1], "0123456789") {
		return "a Talos or Kubernetes join token"
	}
	for _, encoded := range base64PEM.FindAllString(text, -1) {
		head := encoded[:min(len(encoded), 80)/4*4]
		if plain, err := base64.StdEncoding.DecodeString(head); err == nil && strings.Contains(string(plain), "PRIVATE KEY") {
			return "a private key"
		}
	}
	return ""
}

func (d *document) checkNoSecrets() error {
	for i, arg := range d.Customization.ExtraKernelArgs {
		name, value, _ := strings.Cut(arg, "=")
		kind := detectSecret(arg)
		if name == constants.KernelParamConfig && kind == "" {
			kind = detectSecretInURL(value)
		}
		if kind == "" {
			continue
		}
		hint := "put secrets into the machine config instead"
		switch {
		case strings.HasPrefix(kind, "a SideroLink join token"):
			hint = "set the URL in a SideroLinkConfig document of the machine config instead"
		case strings.HasPrefix(name, constants.KernelParamConfig):
			hint = "remove " + name + ": talos-manager sets it during the install, with a code for each machine"
		}
		location := fmt.Sprintf("extraKernelArgs[%d]", i)
		if end := strings.IndexAny(arg, "=:"); end >= 0 { // otherwise the whole argument may be the secret
			location += ", " + arg[:end] + ","
		}
		return exposedSecretError(location, kind, hint)
	}

	for i, m := range d.Customization.Meta {
		if kind := detectSecretInMeta(m); kind != "" {
			return exposedSecretError(fmt.Sprintf("meta[%d], key %#x,", i, m.Key), kind, "set it in each machine's META or machine config")
		}
	}

	if optionPath, kind := detectSecretInOption("options", d.Overlay.Options); kind != "" {
		return exposedSecretError("overlay."+optionPath, kind, "boards need no secrets to boot: put them into the machine config")
	}
	if kind := detectSecret(d.Customization.EmbeddedMachineConfiguration); kind != "" {
		return exposedSecretError("embeddedMachineConfiguration", kind, "embed only documents without secrets, such as HostnameConfig or KmsgLogConfig; talos-manager sends the rest directly to the machine")
	}
	return nil
}

func exposedSecretError(location, kind, hint string) error {
	return fleet.Errorf(fleet.Refused, "schematic: %s appears to contain %s, and anyone with the schematic ID can read it from the factory", location, kind).WithHint("%s", hint)
}

// detectSecretInURL describes a credential in the query of a config URL, or returns "".
func detectSecretInURL(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return ""
	}
	for name, values := range u.Query() {
		switch strings.ToLower(name) {
		case "code", "key", "auth", "sig", "signature", "x-amz-signature", "x-goog-signature", "jwt", "otp", "pin":
			if slices.ContainsFunc(values, func(v string) bool { return v != "" && !strings.HasPrefix(v, "$") }) {
				return "a code in a URL (" + name + ")"
			}
		}
	}
	return ""
}

// detectSecretInMeta recognizes the META keys that hold secrets (machinery meta/constants.go), and scans the values of the others.
func detectSecretInMeta(m metaValue) string {
	switch {
	case m.Key == meta.DownloadURLCode:
		return "a machine config download code"
	case m.Key == meta.UniqueMachineToken:
		return "a machine token"
	case m.Key == meta.StateEncryptionConfig && regexp.MustCompile(`(?i)static|passphrase`).MatchString(m.Value):
		return "a disk passphrase"
	}
	return detectSecret(m.Value)
}

// detectSecretInOption recursively scans an overlay's free-form options. It returns the path and the kind of the first secret.
func detectSecretInOption(fieldPath string, value any) (location, kind string) {
	switch v := value.(type) {
	case map[string]any:
		for _, name := range slices.Sorted(maps.Keys(v)) {
			if text, ok := v[name].(string); ok {
				if kind := detectSecret(name + "=" + text); kind != "" {
					return fieldPath + "." + name, kind
				}
			}
			if location, kind := detectSecretInOption(fieldPath+"."+name, v[name]); kind != "" {
				return location, kind
			}
		}
	case []any:
		for i, item := range v {
			if location, kind := detectSecretInOption(fmt.Sprintf("%s[%d]", fieldPath, i), item); kind != "" {
				return location, kind
			}
		}
	case string:
		return fieldPath, detectSecret(v)
	}
	return "", ""
}
