package machineconfig

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"
	talos "github.com/siderolabs/talos/pkg/machinery/config/config"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Talos accepts a config with any arguments for etcd and the Kubernetes components. If the config overrides an argument that
// Talos sets itself, the component never starts, and only the Talos log shows why.

// reservedArgs lists the arguments that Talos sets itself, with the first minor version that does so. Source: MergeDenied in
// kubelet_spec.go and control_plane*.go of its controllers, and the deny list in etcd.go of its services, v1.6 to v1.14.
var reservedArgs = []struct {
	of    string
	since int
	names []string
}{
	{"kubelet", 6, []string{"bootstrap-kubeconfig", "kubeconfig", "container-runtime", "container-runtime-endpoint", "config", "cert-dir"}},
	{"kube-apiserver", 6, []string{
		"etcd-servers", "etcd-cafile", "etcd-certfile", "etcd-keyfile", "client-ca-file", "requestheader-client-ca-file", "proxy-client-cert-file",
		"proxy-client-key-file", "encryption-provider-config", "kubelet-client-certificate", "kubelet-client-key", "service-account-key-file",
		"service-account-signing-key-file", "tls-cert-file", "tls-private-key-file",
	}},
	{"kube-apiserver", 9, []string{"authorization-config"}},
	{"kube-apiserver", 14, []string{"tls-min-version"}},
	{"kube-controller-manager", 6, []string{
		"cluster-signing-cert-file", "cluster-signing-key-file", "authentication-kubeconfig", "authorization-kubeconfig", "root-ca-file",
		"service-account-private-key-file",
	}},
	{"kube-scheduler", 6, []string{"kubeconfig", "authentication-kubeconfig", "authorization-kubeconfig", "config"}},
	{"kube-proxy", 6, []string{"kubeconfig"}},
	{"etcd", 6, []string{
		"name", "auto-tls", "peer-auto-tls", "data-dir", "listen-peer-urls", "listen-client-urls", "client-cert-auth", "cert-file", "key-file",
		"trusted-ca-file", "peer-client-cert-auth", "peer-cert-file", "peer-key-file", "peer-trusted-ca-file",
	}},
	{"etcd", 14, []string{"listen-client-http-urls", "feature-gates", "watch-progress-notify-interval", "tls-min-version"}},
}

// reservedArgHints maps "component argument" to the config setting to use instead.
var reservedArgHints = map[string]fleet.Message{
	"kubelet config":                            "set kubelet options in machine.kubelet.extraConfig, or in config of KubeletConfig since Talos 1.14",
	"kubelet container-runtime-endpoint":        "remove it: Talos uses its own containerd",
	"kube-scheduler config":                     "set scheduler options in cluster.scheduler.config, or in config of KubeSchedulerConfig since Talos 1.14",
	"kube-apiserver authorization-config":       "set authorizers in cluster.apiServer.authorizationConfig, or in KubeAuthorizerConfig since Talos 1.14",
	"kube-apiserver encryption-provider-config": "remove it: Talos encrypts secrets in etcd with the cluster's key",
	"etcd listen-client-urls":                   "set etcd's listen subnets in cluster.etcd.listenSubnets",
	"etcd listen-peer-urls":                     "set etcd's listen subnets in cluster.etcd.listenSubnets",
}

// argumentProblems reports the arguments that prevent etcd or a Kubernetes component from starting.
func argumentProblems(c config.Provider, version string) (out []problem) {
	contract, err := parseContract(version)
	if err != nil || c.Machine() == nil {
		return nil
	}
	for _, a := range listComponentArgs(c) {
		for _, name := range slices.Sorted(maps.Keys(a.args)) {
			for _, r := range reservedArgs {
				if r.of != a.component || contract.Minor < r.since || !slices.Contains(r.names, name) {
					continue
				}
				hint := cmp.Or(reservedArgHints[a.component+" "+name], "remove it")
				out = append(out, problem{
					fleet.Messagef("argument %s of %s: managed by Talos: with another value %s would fail to start", name, a.component, a.component), hint,
				})
			}
		}
		if a.component == "kubelet" {
			out = append(out, nodeLabelArgProblems(a.args["node-labels"])...)
		}
	}
	slices.SortStableFunc(out, func(a, b problem) int { return strings.Compare(a.text.String(), b.text.String()) })
	return slices.Compact(out)
}

// ArgReservedSince returns the Talos minor version that first reserved an argument of etcd or a Kubernetes component. It returns
// 0 if talosVersion lets users set the argument.
func ArgReservedSince(component, name, talosVersion string) int {
	contract, err := parseContract(talosVersion)
	if err != nil {
		return 0
	}
	for _, r := range reservedArgs {
		if r.of == component && contract.Minor >= r.since && slices.Contains(r.names, name) {
			return r.since
		}
	}
	return 0
}

// componentArgs holds the extra arguments of etcd or one Kubernetes component.
type componentArgs struct {
	component string
	args      map[string][]string
}

// kubeSettings provides the settings of the Kubernetes components. Both a whole config and its v1alpha1 document implement it.
type kubeSettings interface {
	K8sKubeletConfig() talos.K8sKubeletConfig
	K8sAPIServerConfig() talos.K8sAPIServerConfig
	K8sControllerManagerConfig() talos.K8sControllerManagerConfig
	K8sSchedulerConfig() talos.K8sSchedulerConfig
	K8sProxyConfig() talos.K8sProxyConfig
}

// kubeSettingsSources returns the config and its v1alpha1 document. A v1alpha1 section next to the document that replaces it is
// rejected anyway, but checking it too lets one error list all problems.
func kubeSettingsSources(c config.Provider) []kubeSettings {
	if legacy := c.RawV1Alpha1(); legacy != nil {
		return []kubeSettings{c, legacy}
	}
	return []kubeSettings{c}
}

// listComponentArgs returns the extra arguments in a config. A worker uses only the kubelet's.
func listComponentArgs(c config.Provider) (all []componentArgs) {
	isControlPlane := c.Machine().Type().IsControlPlane() && c.Cluster() != nil
	for _, k := range kubeSettingsSources(c) {
		if l := k.K8sKubeletConfig(); l != nil {
			all = append(all, componentArgs{"kubelet", l.ExtraArgs()})
		}
		if !isControlPlane {
			continue
		}
		if a := k.K8sAPIServerConfig(); a != nil {
			all = append(all, componentArgs{"kube-apiserver", a.ExtraArgs()})
		}
		if m := k.K8sControllerManagerConfig(); m != nil {
			all = append(all, componentArgs{"kube-controller-manager", m.ExtraArgs()})
		}
		if s := k.K8sSchedulerConfig(); s != nil {
			all = append(all, componentArgs{"kube-scheduler", s.ExtraArgs()})
		}
		if p := k.K8sProxyConfig(); p != nil {
			all = append(all, componentArgs{"kube-proxy", p.ExtraArgs()})
		}
	}

	if isControlPlane && c.Cluster().Etcd() != nil {
		all = append(all, componentArgs{"etcd", c.Cluster().Etcd().ExtraArgs()})
	}
	return all
}

// nodeLabelArgProblems reports the values of --node-labels that make the kubelet exit (ValidateKubeletFlags in its options).
func nodeLabelArgProblems(values []string) (out []problem) {
	for _, value := range values {
		for label := range strings.SplitSeq(value, ",") {
			key, _, _ := strings.Cut(strings.TrimSpace(label), "=")
			if !kubeletCanSetLabel(key) {
				out = append(out, problem{
					fleet.Messagef("argument node-labels of kubelet: it cannot self-assign the label %s: kubelet would fail to start", key),
					fleet.Messagef("remove the label and set it with a rule: %s", labelRuleCommand(key)),
				})
			}
		}
	}
	return out
}

// kubeletCanSetLabel reports whether a kubelet may set the label on its own node. Only a few labels in the Kubernetes namespaces
// are allowed (IsKubeletLabel in k8s.io/kubelet).
func kubeletCanSetLabel(label string) bool {
	domain, _, named := strings.Cut(label, "/")
	under := func(others ...string) bool {
		return slices.ContainsFunc(others, func(o string) bool { return domain == o || strings.HasSuffix(domain, "."+o) })
	}
	if !named || !under("kubernetes.io", "k8s.io") || under("kubelet.kubernetes.io", "node.kubernetes.io") {
		return true
	}
	return slices.Contains([]string{
		"kubernetes.io/hostname", "kubernetes.io/os", "kubernetes.io/arch", "beta.kubernetes.io/os", "beta.kubernetes.io/arch", "beta.kubernetes.io/instance-type",
		"topology.kubernetes.io/zone", "topology.kubernetes.io/region", "failure-domain.beta.kubernetes.io/zone", "failure-domain.beta.kubernetes.io/region",
	}, label)
}

// labelRuleCommand returns the command that makes the manager set a label on behalf of the kubelet.
func labelRuleCommand(label string) string {
	return "talos-manager rule create --match NAME --label " + label + "="
}

// admissionProblems reports PodSecurity admission settings that lack apiVersion or kind. kube-apiserver needs both to decode
// them (loadFromData in k8s.io/pod-security-admission) and exits otherwise.
func admissionProblems(c config.Provider) []problem {
	if c.Machine() == nil || !c.Machine().Type().IsControlPlane() {
		return nil
	}
	for _, plugin := range c.K8sAdmissionControlPluginConfigs() {
		settings := plugin.Configuration()
		if plugin.Name() != "PodSecurity" || len(settings) == 0 || settings["apiVersion"] != nil && settings["kind"] != nil {
			continue
		}
		return []problem{{
			"settings of the admission plugin PodSecurity lack apiVersion and kind: kube-apiserver would fail to start",
			"use a strategic merge patch, which keeps the Talos defaults: cluster: {apiServer: {admissionControl: [{name: PodSecurity, configuration: {exemptions: {namespaces: [NAMESPACE]}}}]}}",
		}}
	}
	return nil
}
