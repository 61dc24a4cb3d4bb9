package machineconfig

//lint:file-ignore SA1019 fields that are deprecated for the newest Talos are all that older ones have

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Talos passes any argument on to the programs of Kubernetes. They end at once over a flag, a feature gate or an admission plugin that
// their version lacks.

// kubeProgram is a part of Kubernetes with the settings that a config gives it.
type kubeProgram struct {
	name       string
	minor      int
	extraArgs  map[string][]string
	configured map[string]any // featureGates of its config file
	// fileOnly is set for a kube-proxy with a config file. It parses --feature-gates, and then drops them (Options.Complete in its app).
	fileOnly bool
}

// kubePrograms lists the parts of Kubernetes that a config runs with arguments or gates, if the tables cover their versions.
func kubePrograms(c config.Provider, talos string) (all []kubeProgram) {
	add := func(p kubeProgram, file map[string]any) {
		p.configured, _ = file["featureGates"].(map[string]any)
		if len(p.extraArgs)+len(p.configured) == 0 {
			return
		}
		if p.minor = minorOf(c, p.name, talos); knownMinor(p.minor) {
			all = append(all, p)
		}
	}

	planes := c.Machine() != nil && c.Machine().Type().IsControlPlane() && c.Cluster() != nil
	for _, k := range kubernetesIn(c) {
		if l := k.K8sKubeletConfig(); l != nil {
			add(kubeProgram{name: fleet.Kubelet, extraArgs: l.ExtraArgs()}, l.ExtraConfig())
		}
		if !planes {
			continue
		}
		if a := k.K8sAPIServerConfig(); a != nil {
			add(kubeProgram{name: fleet.APIServer, extraArgs: a.ExtraArgs()}, nil)
		}
		if m := k.K8sControllerManagerConfig(); m != nil && m.Enabled() {
			add(kubeProgram{name: fleet.ControllerManager, extraArgs: m.ExtraArgs()}, nil)
		}
		if s := k.K8sSchedulerConfig(); s != nil && s.Enabled() {
			add(kubeProgram{name: fleet.Scheduler, extraArgs: s.ExtraArgs()}, nil)
		}
		if p := k.K8sProxyConfig(); p != nil && p.Enabled() {
			add(kubeProgram{name: fleet.Proxy, extraArgs: p.ExtraArgs(), fileOnly: p.UseConfigFile() || p.ExtraArgs()["config"] != nil}, p.Config())
		}
	}
	return all
}

// minorOf returns the minor of Kubernetes in the tag of a part's image, 0 if there is none. Without an image, Talos takes its own.
func minorOf(c config.Provider, part, talos string) int {
	ref := ""
	if old := c.RawV1Alpha1(); part == fleet.Proxy && old != nil && old.ClusterConfig != nil && old.ClusterConfig.ProxyConfig != nil {
		ref = old.ClusterConfig.ProxyConfig.ContainerImage
	}
	for _, i := range images(c) {
		if i.of == part {
			ref = cmp.Or(i.ref, ref)
		}
	}
	if ref == "" {
		return Minor(KubernetesOf(talos))
	}
	if version := Tag(ImageVersion(ref)); strings.HasPrefix(version, "v1.") {
		return Minor(version)
	}
	return 0
}

// kubeArgumentProblems lists the flags, feature gates and admission plugins that keep a part of Kubernetes from starting.
func kubeArgumentProblems(c config.Provider, talos string) []problem {
	return programProblems(kubePrograms(c, talos), talos)
}

// upgradeProblems lists what would keep the parts that follow the cluster's version from starting with NextKubernetes.
func (in *Input) upgradeProblems(c config.Provider) []problem {
	if in.NextKubernetes == "" || !knownMinor(Minor(in.NextKubernetes)) {
		return nil
	}
	var upgraded []kubeProgram
	for _, p := range kubePrograms(c, in.TalosVersion) {
		if p.minor == Minor(in.KubernetesVersion) || p.minor == Minor(in.Ahead.Version) {
			p.minor = Minor(in.NextKubernetes)
			upgraded = append(upgraded, p)
		}
	}
	return programProblems(upgraded, in.TalosVersion)
}

// MayHaveArguments reports whether a patch may give a part of Kubernetes flags or gates. Only then does NextKubernetes matter.
func (in *Input) MayHaveArguments() bool {
	return slices.ContainsFunc(in.Patches, func(p Patch) bool {
		return strings.Contains(p.Text, "extraArgs") || strings.Contains(p.Text, "featureGates")
	})
}

func programProblems(programs []kubeProgram, talos string) (out []problem) {
	for _, p := range programs {
		out = append(out, p.problems(talos)...)
	}
	slices.SortStableFunc(out, func(a, b problem) int { return strings.Compare(a.text, b.text) })
	return slices.Compact(out)
}

func (p *kubeProgram) problems(talos string) (out []problem) {
	flags := map[string][]string{}
	for _, key := range slices.Sorted(maps.Keys(p.extraArgs)) {
		for _, value := range p.extraArgs[key] {
			// Talos writes --key=value, so the name ends at the first "=" of both. The programs read "_" as "-".
			written, value, _ := strings.Cut(key+"="+value, "=")
			name := strings.ReplaceAll(written, "_", "-")
			if p.hasFlag(name) {
				flags[name] = append(flags[name], value)
				if why, instead := kubeNames()[p.name].checkValue(name, value, p.minor); why != "" {
					out = append(out, p.problem("argument "+written, why, instead))
				}
			} else if ReservedSince(p.name, key, talos) == 0 { // argumentProblems has the reserved ones
				why, instead := p.explainFlag(name)
				out = append(out, p.problem("argument "+written, why, instead))
			}
		}
	}
	return slices.Concat(out, p.gateProblems(flags), p.pluginProblems(flags))
}

func (p *kubeProgram) problem(what, why, instead string) problem {
	return problem{fmt.Sprintf("%s of %s: %s: with it %s would never start", what, p.name, why, p.name), instead}
}

func (p *kubeProgram) hasFlag(name string) bool { return kubeNames()[p.name].has(name, p.minor) }

func (p *kubeProgram) explainFlag(name string) (why, instead string) {
	own := kubeNames()[p.name]
	why, instead = own.explain(name, kubernetesV1, p.minor)
	if own[name] != nil {
		return why, instead
	}
	for _, other := range fleet.KubernetesComponents() {
		if kubeNames()[other].has(name, p.minor) {
			return "it belongs to another program", instead + ", or move it to the extraArgs of " + other
		}
	}
	return why, instead
}

// pluginProblems follows AdmissionOptions.Validate of kube-apiserver.
func (p *kubeProgram) pluginProblems(flags map[string][]string) (out []problem) {
	if flags["admission-control"] != nil {
		out = append(out, p.problem("argument admission-control", "it excludes enable-admission-plugins, which Talos sets",
			"write enable-admission-plugins and disable-admission-plugins instead"))
	}

	// Talos merges the enabled plugins with its own, and trims them. The disabled ones stay as they are written.
	enabled, disabled := []string{"NodeRestriction"}, listItems(flags["disable-admission-plugins"])
	for _, name := range listItems(flags["enable-admission-plugins"]) {
		if name = strings.TrimSpace(name); name != "" {
			enabled = append(enabled, name)
		}
	}

	plugins := kubeNames()[pluginKind]
	for _, name := range slices.Concat(enabled, disabled) {
		switch what := "admission plugin " + name; {
		case name == "" || name != strings.TrimSpace(name):
			out = append(out, p.problem("argument disable-admission-plugins", "its list has a space or an empty item", "write the names with only a comma between them"))
		case !plugins.has(name, p.minor):
			why, instead := plugins.explain(name, kubernetesV1, p.minor)
			out = append(out, p.problem(what, why, instead))
		case slices.Contains(enabled, name) && slices.Contains(disabled, name):
			out = append(out, p.problem(what, "it is both enabled and disabled", "take it out of one list; Talos itself always enables NodeRestriction"))
		}
	}
	return out
}

// listItems returns the items of a flag that may be repeated and takes a list with commas.
func listItems(values []string) (items []string) {
	for _, value := range values {
		if value != "" {
			items = append(items, strings.Split(value, ",")...)
		}
	}
	return items
}

// kubeArgumentWarnings lists the gates and the settings of plugins that have no effect.
func kubeArgumentWarnings(c config.Provider, talos string) []problem {
	out := unusedPluginSettings(c, talos)
	if p := c.K8sProxyConfig(); p != nil && p.Enabled() && p.UseConfigFile() && len(p.ExtraArgs()["feature-gates"]) > 0 {
		out = append(out, problem{"argument feature-gates of kube-proxy: it is ignored beside the config file", "write the gates below config.featureGates, as NAME: true"})
	}
	return out
}

// unusedPluginSettings finds settings for admission plugins that kube-apiserver lacks. It only reads the settings of the plugins that it
// starts (ConfigFor in k8s.io/apiserver/pkg/admission).
func unusedPluginSettings(c config.Provider, talos string) (out []problem) {
	if c.Machine() == nil || !c.Machine().Type().IsControlPlane() {
		return nil
	}
	for _, plugin := range c.K8sAdmissionControlPluginConfigs() {
		if plugin.Name() == "PodSecurity" { // every config has it
			continue
		}
		plugins, minor := kubeNames()[pluginKind], minorOf(c, fleet.APIServer, talos)
		if knownMinor(minor) && !plugins.has(plugin.Name(), minor) {
			why, instead := plugins.explain(plugin.Name(), kubernetesV1, minor)
			out = append(out, problem{fmt.Sprintf("admission plugin %s: %s: kube-apiserver ignores its settings", plugin.Name(), why), instead})
		}
	}
	return out
}
