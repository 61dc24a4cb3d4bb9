package machineconfig

//lint:file-ignore SA1019 fields that are deprecated for the newest Talos are all that older ones have

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Talos passes any argument on to the Kubernetes components. A component exits at once if its version lacks a flag, feature gate
// or admission plugin.

// kubeComponent is a Kubernetes component with its settings from a config.
type kubeComponent struct {
	name      string
	minor     int
	extraArgs map[string][]string
	fileGates map[string]any // featureGates in its config file
	// ignoresGateFlag is set for a kube-proxy with a config file. It parses --feature-gates and then discards them
	// (Options.Complete in its app package).
	ignoresGateFlag bool
}

// listKubeComponents returns the components that have extra arguments or feature gates. It skips versions that kubenames.txt
// does not cover.
func listKubeComponents(c config.Provider, talos string) (all []kubeComponent) {
	add := func(p kubeComponent, file map[string]any) {
		p.fileGates, _ = file["featureGates"].(map[string]any)
		if len(p.extraArgs)+len(p.fileGates) == 0 {
			return
		}
		if p.minor = componentMinor(c, p.name, talos); isKnownMinor(p.minor) {
			all = append(all, p)
		}
	}

	isControlPlane := c.Machine() != nil && c.Machine().Type().IsControlPlane() && c.Cluster() != nil
	for _, k := range kubeSettingsSources(c) {
		if l := k.K8sKubeletConfig(); l != nil {
			add(kubeComponent{name: fleet.Kubelet, extraArgs: l.ExtraArgs()}, l.ExtraConfig())
		}
		if !isControlPlane {
			continue
		}
		if a := k.K8sAPIServerConfig(); a != nil {
			add(kubeComponent{name: fleet.APIServer, extraArgs: a.ExtraArgs()}, nil)
		}
		if m := k.K8sControllerManagerConfig(); m != nil && m.Enabled() {
			add(kubeComponent{name: fleet.ControllerManager, extraArgs: m.ExtraArgs()}, nil)
		}
		if s := k.K8sSchedulerConfig(); s != nil && s.Enabled() {
			add(kubeComponent{name: fleet.Scheduler, extraArgs: s.ExtraArgs()}, nil)
		}
		if p := k.K8sProxyConfig(); p != nil && p.Enabled() {
			add(kubeComponent{name: fleet.Proxy, extraArgs: p.ExtraArgs(), ignoresGateFlag: p.UseConfigFile() || p.ExtraArgs()["config"] != nil}, p.Config())
		}
	}
	return all
}

// componentMinor returns the Kubernetes minor version in a component's image tag, or 0 if the tag has none. Without an image, it
// returns the default of the Talos version.
func componentMinor(c config.Provider, component, talos string) int {
	ref := ""
	if old := c.RawV1Alpha1(); component == fleet.Proxy && old != nil && old.ClusterConfig != nil && old.ClusterConfig.ProxyConfig != nil {
		ref = old.ClusterConfig.ProxyConfig.ContainerImage
	}
	for _, i := range listComponentImages(c) {
		if i.component == component {
			ref = cmp.Or(i.ref, ref)
		}
	}
	if ref == "" {
		return fleet.Minor(DefaultKubernetesFor(talos))
	}
	if version := fleet.NormalizeVersion(ImageVersion(ref)); strings.HasPrefix(version, "v1.") {
		return fleet.Minor(version)
	}
	return 0
}

// kubeArgumentProblems reports the flags, feature gates and admission plugins that prevent a Kubernetes component from starting.
func kubeArgumentProblems(c config.Provider, talos string) []problem {
	return componentProblems(listKubeComponents(c, talos), talos)
}

// upgradeProblems reports settings that would prevent a component from starting with in.NextKubernetes. It skips components that
// are pinned to another version than the cluster's.
func (in *Input) upgradeProblems(c config.Provider) []problem {
	if in.NextKubernetes == "" || !isKnownMinor(fleet.Minor(in.NextKubernetes)) {
		return nil
	}
	var upgraded []kubeComponent
	for _, p := range listKubeComponents(c, in.TalosVersion) {
		if p.minor == fleet.Minor(in.KubernetesVersion) || p.minor == fleet.Minor(in.Ahead.Version) {
			p.minor = fleet.Minor(in.NextKubernetes)
			upgraded = append(upgraded, p)
		}
	}
	return componentProblems(upgraded, in.TalosVersion)
}

// MayHaveKubeArgs reports whether a patch may set flags or feature gates of a Kubernetes component. Otherwise NextKubernetes has
// no effect.
func (in *Input) MayHaveKubeArgs() bool {
	return slices.ContainsFunc(in.Patches, func(p Patch) bool {
		return strings.Contains(p.Text, "extraArgs") || strings.Contains(p.Text, "featureGates")
	})
}

func componentProblems(components []kubeComponent, talos string) (out []problem) {
	for _, p := range components {
		out = append(out, p.problems(talos)...)
	}
	slices.SortStableFunc(out, func(a, b problem) int { return strings.Compare(a.text.String(), b.text.String()) })
	return slices.Compact(out)
}

func (c *kubeComponent) problems(talos string) (out []problem) {
	flags := map[string][]string{}
	for _, key := range slices.Sorted(maps.Keys(c.extraArgs)) {
		for _, value := range c.extraArgs[key] {
			// Talos writes --key=value, so the name ends at the first "=" of the joined string. The components treat "_" as "-".
			written, value, _ := strings.Cut(key+"="+value, "=")
			name := strings.ReplaceAll(written, "_", "-")
			if c.hasFlag(name) {
				flags[name] = append(flags[name], value)
				if reason, hint := kubeNames()[c.name].checkValue(name, value, c.minor); reason != "" {
					out = append(out, c.newProblem(fleet.Messagef("argument %s", written), reason, hint))
				}
			} else if ArgReservedSince(c.name, key, talos) == 0 { // argumentProblems reports reserved arguments
				reason, hint := c.explainUnknownFlag(name)
				out = append(out, c.newProblem(fleet.Messagef("argument %s", written), reason, hint))
			}
		}
	}
	return slices.Concat(out, c.gateProblems(flags), c.pluginProblems(flags))
}

func (c *kubeComponent) newProblem(subject, reason, hint fleet.Message) problem {
	return problem{fleet.Messagef("%s of %s: %s: %s would fail to start", subject, c.name, reason, c.name), hint}
}

func (c *kubeComponent) hasFlag(name string) bool { return kubeNames()[c.name].has(name, c.minor) }

func (c *kubeComponent) explainUnknownFlag(name string) (reason, hint fleet.Message) {
	flags := kubeNames()[c.name]
	reason, hint = flags.explainMissing(name, kubernetesV1, c.minor)
	if flags[name] != nil {
		return reason, hint
	}
	for _, other := range fleet.KubernetesComponents() {
		if kubeNames()[other].has(name, c.minor) {
			return "it belongs to another component", fleet.Messagef("%s, or move it to the extraArgs of %s", hint, other)
		}
	}
	return reason, hint
}

// pluginProblems checks the admission plugin flags like AdmissionOptions.Validate in kube-apiserver.
func (c *kubeComponent) pluginProblems(flags map[string][]string) (out []problem) {
	if flags["admission-control"] != nil {
		out = append(out, c.newProblem("argument admission-control", "it conflicts with enable-admission-plugins, which Talos sets",
			"use enable-admission-plugins and disable-admission-plugins instead"))
	}

	// Talos trims the enabled plugins and merges them with its own. It passes the disabled plugins on unchanged.
	enabled, disabled := []string{"NodeRestriction"}, splitListFlag(flags["disable-admission-plugins"])
	for _, name := range splitListFlag(flags["enable-admission-plugins"]) {
		if name = strings.TrimSpace(name); name != "" {
			enabled = append(enabled, name)
		}
	}

	plugins := kubeNames()[pluginKind]
	for _, name := range slices.Concat(enabled, disabled) {
		switch subject := fleet.Messagef("admission plugin %s", name); {
		case name == "" || name != strings.TrimSpace(name):
			out = append(out, c.newProblem("argument disable-admission-plugins", "its list has a space or an empty item", "separate the names with commas only"))
		case !plugins.has(name, c.minor):
			reason, hint := plugins.explainMissing(name, kubernetesV1, c.minor)
			out = append(out, c.newProblem(subject, reason, hint))
		case slices.Contains(enabled, name) && slices.Contains(disabled, name):
			out = append(out, c.newProblem(subject, "it is both enabled and disabled", "remove it from one list; Talos always enables NodeRestriction"))
		}
	}
	return out
}

// splitListFlag returns the items of a repeatable, comma-separated flag.
func splitListFlag(values []string) (items []string) {
	for _, value := range values {
		if value != "" {
			items = append(items, strings.Split(value, ",")...)
		}
	}
	return items
}

// kubeArgumentWarnings reports feature gates and plugin settings that have no effect.
func kubeArgumentWarnings(c config.Provider, talos string) []problem {
	out := unusedPluginSettings(c, talos)
	if p := c.K8sProxyConfig(); p != nil && p.Enabled() && p.UseConfigFile() && len(p.ExtraArgs()["feature-gates"]) > 0 {
		out = append(out, problem{"argument feature-gates of kube-proxy: ignored when a config file is used", "set the gates under config.featureGates, as NAME: true"})
	}
	return out
}

// unusedPluginSettings reports settings for admission plugins that kube-apiserver lacks. The server reads only the settings of
// the plugins it starts (ConfigFor in k8s.io/apiserver/pkg/admission).
func unusedPluginSettings(c config.Provider, talos string) (out []problem) {
	if c.Machine() == nil || !c.Machine().Type().IsControlPlane() {
		return nil
	}
	for _, plugin := range c.K8sAdmissionControlPluginConfigs() {
		if plugin.Name() == "PodSecurity" { // present in every config
			continue
		}
		plugins, minor := kubeNames()[pluginKind], componentMinor(c, fleet.APIServer, talos)
		if isKnownMinor(minor) && !plugins.has(plugin.Name(), minor) {
			reason, hint := plugins.explainMissing(plugin.Name(), kubernetesV1, minor)
			out = append(out, problem{fleet.Messagef("admission plugin %s: %s: kube-apiserver ignores its settings", plugin.Name(), reason), hint})
		}
	}
	return out
}
