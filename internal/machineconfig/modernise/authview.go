package modernise

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
)

// viewAuthentication returns the API server's authentication settings as flags, whether they come from flags or from a
// KubeAuthenticationConfig. Talos' reference of that document maps its fields to flags.
func viewAuthentication(p config.Provider) map[string]any {
	out := map[string]any{}
	if a := p.K8sAPIServerConfig(); a != nil {
		for name, values := range a.ExtraArgs() {
			if isAuthenticationFlag(name) {
				out[name] = strings.Join(values, ",")
			}
		}
	}
	if out["oidc-issuer-url"] != nil {
		addOIDCDefaults(out)
	}

	doc := p.K8sAuthenticationConfig()
	if doc == nil {
		return out
	}
	settings := doc.Configuration()
	anonymous, _ := settings["anonymous"].(map[string]any)
	if enabled, given := anonymous["enabled"].(bool); given && anonymous["conditions"] == nil { // with conditions, it covers only health checks
		out["anonymous-auth"] = fmt.Sprint(enabled)
	}
	issuers, _ := settings["jwt"].([]any)
	for i, issuer := range issuers {
		flags, rest := map[string]any{}, map[string]any{}
		flatten("", asMap(issuer), rest)
		moveIssuerSettingsToFlags(flags, rest, issuer)
		if i > 0 || len(rest) > 0 { // no flag can express this
			out[fmt.Sprintf("issuer %d", i)] = anyToView(reflect.ValueOf(issuer))
			continue
		}
		maps.Copy(out, flags)
	}
	return out
}

func isAuthenticationFlag(flag string) bool {
	return strings.HasPrefix(flag, "oidc-") || flag == "anonymous-auth"
}

// addOIDCDefaults fills in kube-apiserver's defaults for missing flags.
func addOIDCDefaults(flags map[string]any) {
	if flags["oidc-username-claim"] == nil {
		flags["oidc-username-claim"] = "sub"
	}
	switch prefix := flags["oidc-username-prefix"]; {
	case prefix == "-", prefix == nil && flags["oidc-username-claim"] == "email":
		flags["oidc-username-prefix"] = ""
	case prefix == nil:
		flags["oidc-username-prefix"] = fmt.Sprint(flags["oidc-issuer-url"], "#")
	}
	if flags["oidc-groups-claim"] != nil && flags["oidc-groups-prefix"] == nil {
		flags["oidc-groups-prefix"] = ""
	}
}

func moveIssuerSettingsToFlags(flags, settings map[string]any, issuer any) {
	for path, flag := range map[string]string{
		"issuer.url": "oidc-issuer-url", "issuer.audiences": "oidc-client-id", "issuer.certificateAuthority": "oidc-ca-file",
		"claimMappings.username.claim": "oidc-username-claim", "claimMappings.username.prefix": "oidc-username-prefix",
		"claimMappings.groups.claim": "oidc-groups-claim", "claimMappings.groups.prefix": "oidc-groups-prefix",
	} {
		if value, ok := settings[path]; ok {
			flags[flag] = value
			delete(settings, path)
		}
	}

	rules, _ := asMap(issuer)["claimValidationRules"].([]any)
	var required []string
	for _, rule := range rules {
		r := asMap(rule)
		if len(r) != 2 || r["claim"] == nil || r["requiredValue"] == nil {
			return
		}
		required = append(required, fmt.Sprintf("%v=%v", r["claim"], r["requiredValue"]))
	}

	if slices.Sort(required); len(required) > 0 {
		flags["oidc-required-claim"] = strings.Join(required, ",")
		delete(settings, "claimValidationRules")
	}
}

func asMap(v any) map[string]any {
	m, _ := v.(map[string]any)
	return m
}
