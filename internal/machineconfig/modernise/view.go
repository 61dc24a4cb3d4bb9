package modernise

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	conf "github.com/siderolabs/talos/pkg/machinery/config/config"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// viewer reads a config as a node does: through the library's interfaces, which hide whether a value came from v1alpha1 or a
// newer document. Where a node reads both forms itself (links, install, files, environment, disk encryption), the view combines
// them the same way.
type viewer struct {
	role  fleet.Role
	minor int // Talos minor version of the nodes
}

// speciallyHandledGetters returns the config methods whose results the view does not copy directly.
func speciallyHandledGetters() []string {
	return []string{
		"Machine", "Cluster", "NetworkCommonLinkConfigs", "NetworkLinkAliasConfigs", "NetworkDHCPConfigs",
		"NetworkDHCPv4Configs", "NetworkDHCPv6Configs", "NetworkVirtualIPConfigs", "RunDefaultDHCPOperators",
		"Volumes", "UnattendedInstallConfig", "Runtime", "Environment", "TrustedRoots", "EtcFileConfigs",
		"CRICustomizationConfigs", "DiscoveryServiceConfigs", "K8sExternalManifestConfigs", "K8sProxyConfig",
		"NetworkHostnameConfig", "NetworkResolverConfig", "NetworkKubeSpanConfig", "OOMConfig",
		"K8sAuthenticationConfig",
	}
}

// controlPlaneGetters returns the config methods whose results a worker never uses.
func controlPlaneGetters() []string {
	return []string{
		"K8sAPIServerConfig", "K8sAPIServerCAConfig", "K8sAggregatorCAConfig", "K8sAdmissionControlPluginConfigs",
		"K8sAuditPolicyConfig", "K8sAuthenticationConfig", "K8sAuthorizerConfigs", "K8sEtcdEncryptionConfig",
		"K8sControllerManagerConfig", "K8sSchedulerConfig", "K8sProxyConfig", "K8sFlannelCNIConfig", "K8sCoreDNSConfig",
		"K8sServiceAccountConfig", "K8sInlineManifestConfigs", "K8sExternalManifestConfigs", "K8sTalosAPIAccessConfig",
	}
}

func (v viewer) view(p config.Provider) map[string]any {
	worker := v.role == fleet.Worker
	var c conf.Config = p
	out := map[string]any{}
	val := reflect.ValueOf(&c).Elem()
	for name, e := range callGetters(val, func(name string) bool {
		return !slices.Contains(speciallyHandledGetters(), name) && (!worker || !slices.Contains(controlPlaneGetters(), name))
	}) {
		out[name] = e
	}
	if o := p.OOMConfig(); o != (conf.DefaultOOMConfig{}) { // the default is the same everywhere and slow to parse
		out["OOMConfig"] = callGetters(reflect.ValueOf(&o).Elem(), nil)
	}
	if p.K8sTalosAPIAccessConfig() != nil && !worker {
		out["K8sTalosAPIAccess"] = "true" // the document's presence enables it
	}
	v.addMachine(out, p)
	v.addCluster(out, p, worker)
	maps.Copy(out, map[string]any{"network": viewLinks(p), "Volumes": v.viewVolumes(p)})
	return out
}

func setIfNotNil(m map[string]any, key string, v any) {
	if v != nil {
		m[key] = v
	}
}

// addMachine combines the machine section with the documents that replace parts of it.
func (v viewer) addMachine(out map[string]any, p config.Provider) {
	m := p.Machine()
	machine := map[string]any{}
	for _, name := range []string{"Security", "Disks", "Type", "Features", "Logging", "SeccompProfiles"} {
		var i conf.MachineConfig = m
		setIfNotNil(machine, name, callGetters(reflect.ValueOf(&i).Elem(), func(n string) bool { return n == name })[name])
	}
	out["Machine"] = machine
	env := maps.Clone(m.Env())
	if env == nil {
		env = map[string]string{}
	}
	maps.Copy(env, p.Environment().Variables())
	setIfNotNil(out, "Environment", toViewValue(reflect.ValueOf(env)))
	setIfNotNil(out, "Install", viewInstall(p))
	v.addFiles(out, p)
	setIfNotNil(out, "Runtime", v.viewRuntime(p))
	v.addNetwork(out, p)
}

// addNetwork adds the hostname, resolver and KubeSpan settings. Some of these override others.
func (viewer) addNetwork(out map[string]any, p config.Provider) {
	host := map[string]any{}
	if h := p.NetworkHostnameConfig(); h != nil {
		setIfNotNil(host, "Hostname", toViewValue(reflect.ValueOf(h.Hostname())))
		if h.Hostname() == "" { // an explicit name overrides a generated name
			setIfNotNil(host, "AutoHostname", h.AutoHostname().String())
		}
	}

	out["NetworkHostnameConfig"] = host
	if r := p.NetworkResolverConfig(); r != nil {
		resolver := map[string]any{}
		var servers []any
		for _, s := range r.Resolvers() {
			servers = append(servers, strings.TrimSpace(fmt.Sprintf("%s %s", s.Addr, s.TLSServerName)))
		}
		if servers != nil {
			resolver["Resolvers"] = servers
		}
		if domains, ok := r.SearchDomains().Get(); ok {
			resolver["SearchDomains"] = append([]any{"(set)"}, toAnySlice(domains)...)
		}
		setIfNotNil(resolver, "DisableSearchDomain", toViewValue(reflect.ValueOf(r.DisableSearchDomain())))
		out["NetworkResolverConfig"] = resolver
	}

	if k := p.NetworkKubeSpanConfig(); k != nil && k.Enabled() { // its other settings do not matter while it is off
		var i conf.NetworkKubeSpanConfig = k
		out["NetworkKubeSpanConfig"] = callGetters(reflect.ValueOf(&i).Elem(), nil)
	}
}

func toAnySlice(list []string) []any {
	var out []any
	for _, s := range list {
		out = append(out, s)
	}
	return out
}

func (viewer) viewRuntime(p config.Provider) any {
	r := p.Runtime()
	out := map[string]any{}
	var urls []any
	for _, arg := range p.Machine().Install().ExtraKernelArgs() {
		if url, ok := strings.CutPrefix(arg, kernelLogArg); ok {
			urls = append(urls, url)
		}
	}
	for _, u := range r.KmsgLogURLs() {
		urls = append(urls, u.String())
	}
	if urls != nil {
		out["KmsgLogURLs"] = urls
	}
	if e := r.EventsEndpoint(); e != nil {
		out["EventsEndpoint"] = *e
	}
	if w := r.WatchdogTimer(); w != nil {
		out["WatchdogTimer"] = callGetters(reflect.ValueOf(&w).Elem(), nil)
	}
	return out
}

// addFiles combines machine.files with the documents that replace its entries.
func (viewer) addFiles(out map[string]any, p config.Provider) {
	var roots, customizations []any
	files := map[string]any{}
	old, _ := p.Machine().Files()
	counts := map[string]int{}
	for _, f := range old {
		switch {
		case strings.HasPrefix(f.Path(), trustedRootsPrefix):
			roots = append(roots, certificateBodies(f.Content())...)
		case f.Path() == criCustomizationPath:
		default:
			files[fileKey(f, counts[f.Path()])] = formatFile(f)
			counts[f.Path()]++
		}
	}

	for _, r := range p.TrustedRoots().ExtraTrustedRootCertificates() {
		roots = append(roots, certificateBodies(r)...)
	}
	for _, c := range p.CRICustomizationConfigs() {
		toml, _ := machineconfig.ConvertToContainerd2(c.Content()) // compare the old patch's intent, although nodes now ignore it
		customizations = append(customizations, trimLineEnds(toml))
	}

	for _, f := range p.EtcFileConfigs() {
		files["/etc/"+f.Name()] = fmt.Sprintf("%o %s", f.Mode(), f.Content())
	}
	out["Files"] = files
	if roots != nil {
		out["TrustedRoots"] = roots
	}

	if customizations != nil {
		out["CRICustomizationConfigs"] = customizations
	}
}

// fileKey returns the path of a file, numbered if it is written more than once.
func fileKey(f conf.File, i int) string {
	if i == 0 || isUserEtcFile(f.Path()) {
		return f.Path()
	}
	return fmt.Sprintf("%s#%d", f.Path(), i)
}

func formatFile(f conf.File) string {
	mode, prefix := f.Permissions(), ""
	if mode == 0 {
		mode = 0o644
	}
	if f.Op() == "append" {
		prefix = "appended "
	}
	return fmt.Sprintf("%o %s%s", mode, prefix, f.Content())
}

// certificateBodies returns the base64 body of each certificate in a bundle. It skips other text, because documents prepend their name.
func certificateBodies(text string) []any {
	var out []any
	for part := range strings.SplitSeq(text, "-----BEGIN ") {
		if body, _, ok := strings.Cut(part, "-----END "); ok {
			out = append(out, strings.Join(strings.Fields(body), " "))
		}
	}
	return out
}

func trimLineEnds(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		b.WriteString(strings.TrimRight(line, " \t\n"))
		b.WriteByte('\n')
	}
	return b.String()
}

// viewInstall combines the install section with its document.
func viewInstall(p config.Provider) any {
	out := map[string]any{}
	if u := p.UnattendedInstallConfig(); u != nil {
		setIfNotNil(out, "Image", toViewValue(reflect.ValueOf(u.InstallerImage())))
		setIfNotNil(out, "Disk", normalizeCEL(u.VolumeSelector().String()))
		setIfNotNil(out, "Wipe", toViewValue(reflect.ValueOf(u.VolumeWipe())))
	}

	i := p.Machine().Install()
	if i.Image() == "" && i.Disk() == "" && len(out) > 0 {
		return out
	}
	setIfNotNil(out, "Image", toViewValue(reflect.ValueOf(i.Image())))

	if i.Disk() != "" {
		out["Disk"] = normalizeCEL(fmt.Sprintf("disk.dev_path == %q", i.Disk()))
	}
	if match, err := i.DiskMatchExpression(); err == nil && match != nil {
		out["Disk"] = normalizeCEL(match.String())
	}

	setIfNotNil(out, "Wipe", toViewValue(reflect.ValueOf(i.Zero())))
	setIfNotNil(out, "LegacyBIOSSupport", toViewValue(reflect.ValueOf(i.LegacyBIOSSupport())))
	var args, extensions []any
	for _, a := range i.ExtraKernelArgs() {
		if !strings.HasPrefix(a, kernelLogArg) {
			args = append(args, a)
		}
	}

	for _, e := range i.Extensions() {
		extensions = append(extensions, extensionImage.FindStringSubmatch(e.Image())[1])
	}
	if args != nil {
		out["KernelArguments"] = args
	}

	if extensions != nil {
		out["Extensions"] = extensions
	}
	return out
}

// normalizeCEL strips whitespace, parentheses and other spelling differences from an expression.
func normalizeCEL(cel string) string {
	return strings.NewReplacer(" ", "", "\n", "", "(", "", ")", "", "'", `"`, "u&&", "&&").Replace(cel)
}

// addSchematicToView adds the kernel arguments and extensions that moved to the schematic.
func addSchematicToView(view map[string]any, s Schematic) {
	i, ok := view["Install"].(map[string]any)
	if !ok {
		return
	}
	for key, list := range map[string][]string{"KernelArguments": s.KernelArguments, "Extensions": s.Extensions} {
		if len(list) > 0 {
			existing, _ := i[key].([]any)
			i[key] = append(existing, toAnySlice(list)...)
		}
	}
}

// addCluster adds the cluster settings, from the legacy section or from documents. It identifies documents by endpoint rather
// than by name.
func (viewer) addCluster(out map[string]any, p config.Provider, worker bool) {
	c := p.Cluster()
	names := []string{"Token", "ExternalCloudProvider"}
	if !worker {
		names = append(names, "AESCBCEncryptionSecret", "SecretboxEncryptionSecret", "Etcd", "AdminKubeconfig")
	}

	cluster := callGetters(reflect.ValueOf(&c).Elem(), func(n string) bool { return slices.Contains(names, n) })
	if d := c.Discovery(); d.Enabled() && d.Registries().Kubernetes().Enabled() {
		cluster["KubernetesDiscovery"] = "true"
	}
	out["Cluster"] = cluster
	var endpoints []any
	for _, d := range p.DiscoveryServiceConfigs() {
		endpoints = append(endpoints, d.Endpoint().String())
	}

	if endpoints != nil {
		out["DiscoveryServiceConfigs"] = endpoints
	}
	if worker {
		return
	}

	manifests := map[string]any{}
	for _, m := range p.K8sExternalManifestConfigs() {
		manifests[m.URL()] = append([]any{"(fetched)"}, formatSortedPairs(m.Headers())...)
	}
	out["K8sExternalManifestConfigs"] = manifests
	out["K8sProxyConfig"] = viewProxy(p)
	out["Authentication"] = viewAuthentication(p)
	maps.DeleteFunc(asMap(asMap(out["K8sAPIServerConfig"])["ExtraArgs"]), func(flag string, _ any) bool { return isAuthenticationFlag(flag) })
}

func formatSortedPairs(m map[string]string) []any {
	var out []any
	for _, k := range slices.Sorted(maps.Keys(m)) {
		out = append(out, k+": "+m[k])
	}
	return out
}

// viewProxy converts kube-proxy's arguments to the equivalent config fields.
func viewProxy(p config.Provider) any {
	k := p.K8sProxyConfig()
	if k == nil || !k.Enabled() {
		return map[string]any{} // its settings do not matter
	}
	out := callGetters(reflect.ValueOf(&k).Elem(), func(n string) bool {
		return slices.Contains([]string{"Enabled", "Image", "Resources", "Mode"}, n)
	})
	settings, rest := map[string]any{}, map[string]any{}
	known := proxyFlagFields()
	for name, values := range k.ExtraArgs() {
		switch name {
		case "nodeport-addresses":
			settings["nodePortAddresses"] = strings.Join(values, " ")
			continue
		case "feature-gates":
			for part := range strings.SplitSeq(strings.Join(values, ","), ",") {
				gate, value, _ := strings.Cut(part, "=")
				settings["featureGates."+gate] = value
			}
			continue
		}
		path, ok := known[name]
		if !ok {
			rest[name] = toAnySlice(values)
			continue
		}
		settings[strings.Join(path, ".")] = strings.Join(values, ",")
	}

	flatten("", k.Config(), settings)
	out["Config"] = settings
	out["ExtraArgs"] = rest
	return out
}

func flatten(path string, m map[string]any, out map[string]any) {
	for k, e := range m {
		if sub, ok := e.(map[string]any); ok {
			flatten(fleet.JoinFieldPath(path, k), sub, out)
			continue
		}
		out[fleet.JoinFieldPath(path, k)] = strings.NewReplacer("[", "", "]", "").Replace(fmt.Sprint(e))
	}
}

// viewVolumes combines the legacy encryption settings of system volumes with their documents. Like a node, it prefers the document.
func (v viewer) viewVolumes(p config.Provider) any {
	out := map[string]any{}
	for _, name := range []string{"STATE", "EPHEMERAL", "ETCD", "CRI", "KUBELET", "LOG", "IMAGECACHE"} {
		doc, _ := p.Volumes().ByName(name)
		m := callGetters(reflect.ValueOf(&doc).Elem(), func(n string) bool {
			// older nodes know only these
			return n == "Encryption" || n == "Provisioning" || n != "Name" && v.minor >= minorKubernetesDocs
		})
		if m["Encryption"] == nil {
			old := p.Machine().SystemDiskEncryption().Get(name)
			if old != nil {
				m["Encryption"] = callGetters(reflect.ValueOf(&old).Elem(), nil)
			}
		}
		out[name] = m
	}
	return out
}
