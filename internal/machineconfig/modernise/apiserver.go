package modernise

import (
	"cmp"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// moveAPIServer splits the API server's section into the five documents that replace it.
func moveAPIServer(w *rewriter, f legacyField) {
	if isDelete(f.val) {
		return // restores the generated default
	}
	w.moveAdmission(f)
	if key, policy := yamlnode.Delete(f.val, "auditPolicy"); policy != nil {
		if isDelete(policy) {
			w.deleteGenerated("KubeAuditPolicyConfig", "", controlPlanes, key)
		} else {
			w.ensureDocument("KubeAuditPolicyConfig", "", controlPlanes).set(key, policy, "configuration")
		}
	}

	w.moveAuthorizers(f)
	yamlnode.Delete(f.val, "disablePodSecurityPolicy") // always disabled since Talos 1.12
	if n := yamlnode.Get(f.val, "extraVolumes"); n != nil && len(n.Content) > 0 {
		w.keepLegacySection(f, "KubeAPIServerConfig", "registry.k8s.io/kube-apiserver")
		return
	}

	yamlnode.Delete(f.val, "extraVolumes")
	if args := yamlnode.Get(f.val, "extraArgs"); args != nil {
		w.moveAuthentication(f, args)
		if len(args.Content) == 0 {
			yamlnode.Delete(f.val, "extraArgs")
		}
	}

	if i := yamlnode.KeyIndex(f.val, "certSANs"); i >= 0 {
		f.val.Content[i] = renamedKey(f.val.Content[i], "certExtraSANs")
	}
	if len(f.val.Content) > 0 {
		w.copyToRoot(w.ensureDocument("KubeAPIServerConfig", "", controlPlanes), f)
	}
}

func (w *rewriter) moveAdmission(f legacyField) {
	key, plugins := yamlnode.Delete(f.val, "admissionControl")
	if isDelete(plugins) {
		w.deleteGenerated("KubeAdmissionControlConfig", "PodSecurity", controlPlanes, key)
		return
	}
	for _, p := range yamlnode.Items(plugins) {
		name := yamlnode.Text(p, "name")
		if isDelete(p) {
			w.deleteGenerated("KubeAdmissionControlConfig", name, controlPlanes, key)
			continue
		}
		d := w.ensureDocument("KubeAdmissionControlConfig", name, controlPlanes)
		d.adoptComments(p, legacyField{key: key, val: plugins})
		if k, c := yamlnode.Delete(p, "configuration"); c != nil {
			d.set(k, c, "configuration")
		}
	}
}

func (w *rewriter) moveAuthorizers(f legacyField) {
	key, list := yamlnode.Delete(f.val, "authorizationConfig")
	for _, p := range yamlnode.Items(list) {
		d := w.ensureDocument("KubeAuthorizerConfig", yamlnode.Text(p, "name"), controlPlanes)
		d.adoptComments(p, legacyField{key: key, val: list})
		for _, name := range []string{"type", "webhook"} {
			if k, v := yamlnode.Delete(p, name); v != nil {
				d.set(k, v, name)
			}
		}
	}
}

// moveAuthentication converts the flags that KubeAPIServerConfig rejects into a KubeAuthenticationConfig, which replaces the
// generated one. The meaning of the flags comes from the kube-apiserver reference.
func (w *rewriter) moveAuthentication(f legacyField, args *yaml.Node) {
	flags := map[string]string{}
	for _, p := range keyValuePairs(args) {
		switch name := p[0].Value; {
		case strings.HasPrefix(name, "oidc-"), name == "anonymous-auth":
			flags[name] = firstScalar(p[1])
		case name == "authentication-config", name == "authorization-config", name == "authorization-mode",
			strings.HasPrefix(name, "authorization-webhook-"):
			w.addNote(ByHand, f, "the argument %s is rejected: use a KubeAuthenticationConfig or KubeAuthorizerConfig", name)
		default:
			continue
		}
		yamlnode.Delete(args, p[0].Value)
	}

	if len(flags) == 0 {
		return
	}
	d := w.ensureDocument("KubeAuthenticationConfig", "", controlPlanes)
	d.set(nil, anonymousAuthNode(flags["anonymous-auth"]), "configuration", "anonymous")

	jwt := yamlnode.List()
	if flags["oidc-issuer-url"] != "" {
		jwt.Content = append(jwt.Content, w.oidcIssuerNode(f, flags))
	}
	d.set(nil, jwt, "configuration", "jwt")
	w.addNote(Hint, f, "the authentication flags became a KubeAuthenticationConfig, which replaces the generated one: review it")
}

func firstScalar(n *yaml.Node) string {
	if l := yamlnode.Items(n); len(l) > 0 {
		return l[0].Value
	}
	return n.Value
}

// anonymousAuthNode returns the generated default unless the patch sets the flag.
func anonymousAuthNode(flag string) *yaml.Node {
	if flag != "" {
		enabled, _ := parseBool(yamlnode.String(flag))
		return yamlnode.Mapping(yamlnode.String("enabled"), boolNode(enabled))
	}
	paths := yamlnode.List()
	for _, path := range []string{"/livez", "/readyz", "/healthz"} {
		paths.Content = append(paths.Content, yamlnode.Mapping(yamlnode.String("path"), yamlnode.String(path)))
	}
	return yamlnode.Mapping(yamlnode.String("enabled"), boolNode(true), yamlnode.String("conditions"), paths)
}

func (w *rewriter) oidcIssuerNode(f legacyField, flags map[string]string) *yaml.Node {
	url := flags["oidc-issuer-url"]
	claim := cmp.Or(flags["oidc-username-claim"], "sub")

	prefix, given := flags["oidc-username-prefix"]
	switch {
	case prefix == "-", !given && claim == "email":
		prefix = ""
	case !given:
		prefix = url + "#"
	}

	mappings := yamlnode.Mapping(yamlnode.String("username"),
		yamlnode.Mapping(yamlnode.String("claim"), yamlnode.String(claim), yamlnode.String("prefix"), yamlnode.String(prefix)))
	if groups := flags["oidc-groups-claim"]; groups != "" {
		mergeKey(mappings, yamlnode.String("groups"), yamlnode.Mapping(
			yamlnode.String("claim"), yamlnode.String(groups), yamlnode.String("prefix"), yamlnode.String(flags["oidc-groups-prefix"])))
	}
	out := yamlnode.Mapping(
		yamlnode.String("issuer"), yamlnode.Mapping(yamlnode.String("url"), yamlnode.String(url),
			yamlnode.String("audiences"), yamlnode.List(yamlnode.String(flags["oidc-client-id"]))),
		yamlnode.String("claimMappings"), mappings,
	)

	if claim, want, ok := strings.Cut(flags["oidc-required-claim"], "="); ok {
		mergeKey(out, yamlnode.String("claimValidationRules"), yamlnode.List(yamlnode.Mapping(
			yamlnode.String("claim"), yamlnode.String(claim), yamlnode.String("requiredValue"), yamlnode.String(want))))
	}
	if file := flags["oidc-ca-file"]; file != "" {
		w.addNote(ByHand, f, "copy the certificate from %s into issuer.certificateAuthority of the KubeAuthenticationConfig", file)
	}

	if flags["oidc-signing-algs"] != "" {
		w.addNote(Hint, f, "oidc-signing-algs has no equivalent: all asymmetric algorithms are accepted")
	}
	return out
}

// proxyFlagFields maps kube-proxy flags to the equivalent fields of its config file. Talos 1.14 gives kube-proxy a config file,
// which makes it ignore the flags. Source: the kube-proxy reference.
func proxyFlagFields() map[string][]string {
	return map[string][]string{
		"bind-address":                    {"bindAddress"},
		"cluster-cidr":                    {"clusterCIDR"},
		"conntrack-max-per-core":          {"conntrack", "maxPerCore"},
		"conntrack-min":                   {"conntrack", "min"},
		"detect-local-mode":               {"detectLocalMode"},
		"healthz-bind-address":            {"healthzBindAddress"},
		"iptables-masquerade-bit":         {"iptables", "masqueradeBit"},
		"iptables-min-sync-period":        {"iptables", "minSyncPeriod"},
		"iptables-sync-period":            {"iptables", "syncPeriod"},
		"ipvs-min-sync-period":            {"ipvs", "minSyncPeriod"},
		"ipvs-scheduler":                  {"ipvs", "scheduler"},
		"ipvs-strict-arp":                 {"ipvs", "strictARP"},
		"ipvs-sync-period":                {"ipvs", "syncPeriod"},
		"masquerade-all":                  {"iptables", "masqueradeAll"},
		"metrics-bind-address":            {"metricsBindAddress"},
		"oom-score-adj":                   {"oomScoreAdj"},
		"profiling":                       {"enableProfiling"},
		"proxy-mode":                      {"mode"},
		"show-hidden-metrics-for-version": {"showHiddenMetricsForVersion"},
	}
}

func moveProxy(w *rewriter, f legacyField) {
	if isDelete(f.val) {
		return // restores the generated default
	}
	d := w.ensureDocument("KubeProxyConfig", "", controlPlanes)
	for i, p := range keyValuePairs(f.val) {
		if i == 0 {
			p[0].HeadComment = joinComments(f.key.HeadComment, p[0].HeadComment)
		}
		switch p[0].Value {
		case "disabled":
			w.writeInverted(d, f, p, "enabled")
		case "extraArgs":
			w.moveProxyArgs(d, f, p[1])
		default:
			d.set(p[0], p[1], p[0].Value)
		}
	}
}

func (w *rewriter) moveProxyArgs(d *document, f legacyField, args *yaml.Node) {
	known := proxyFlagFields()
	for _, p := range keyValuePairs(args) {
		if name := p[0].Value; name == "nodeport-addresses" || name == "feature-gates" {
			d.set(p[0], proxyListFlagNode(name, firstScalar(p[1])), "config", map[string]string{"nodeport-addresses": "nodePortAddresses", "feature-gates": "featureGates"}[name])
			continue
		}
		path, ok := known[p[0].Value]
		if !ok {
			d.set(p[0], p[1], "extraArgs", p[0].Value)
			w.addNote(ByHand, f, "kube-proxy now uses a config file and may ignore the argument %s: set the matching field under config", p[0].Value)
			continue
		}
		d.set(p[0], inferScalarType(p[1]), append([]string{"config"}, path...)...)
	}
}

// proxyListFlagNode converts the value of nodeport-addresses to a list, and of feature-gates to a map.
func proxyListFlagNode(name, text string) *yaml.Node {
	list, gates := yamlnode.List(), yamlnode.Mapping()
	for part := range strings.SplitSeq(text, ",") {
		list.Content = append(list.Content, yamlnode.String(part))
		gate, value, _ := strings.Cut(part, "=")
		mergeKey(gates, yamlnode.String(gate), inferScalarType(yamlnode.String(value)))
	}
	if name == "feature-gates" {
		return gates
	}
	return list
}

// inferScalarType clears the tag and style of a flag value, so that YAML infers its type.
func inferScalarType(n *yaml.Node) *yaml.Node {
	c := *n
	if c.Kind == yaml.ScalarNode {
		c.Style, c.Tag = 0, ""
	}
	return &c
}
