package machineconfig

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestNamesThatAVersionLacksAreRefused(t *testing.T) {
	api := func(args string) string { return "cluster: {apiServer: {extraArgs: {" + args + "}}}\n" }
	kubelet := func(fields string) string { return "machine: {kubelet: {" + fields + "}}\n" }
	document := func(kind, fields string) string { return "apiVersion: v1alpha1\nkind: " + kind + "\n" + fields + "\n" }
	talosFor := map[string]string{"v1.24.0": "v1.6.8", "v1.29.7": "v1.6.8", "v1.33.6": "v1.10.9", "v1.35.4": "v1.13.9", "v1.36.3": "v1.13.9", "v1.37.0": "v1.14.1"}
	for _, tc := range []struct{ why, kubernetes, patch, want, instead string }{
		{"a flag in its last minor", "v1.36.3", kubelet("extraArgs: {global-housekeeping-interval: 1m}"), "", ""},
		{"a removed flag", "v1.37.0", document("KubeletConfig", "extraArgs: {global-housekeeping-interval: 1m}"), "argument global-housekeeping-interval of kubelet: removed in Kubernetes v1.37", "remove it"},
		{"its neighbour stays", "v1.37.0", document("KubeletConfig", "extraArgs: {housekeeping-interval: 1m}"), "", ""},
		{"a flag of a later minor", "v1.29.7", api("emulated-version: '1.29'"), "requires Kubernetes v1.31", "until you upgrade"},
		{"a misspelt flag", "v1.36.3", kubelet("extraArgs: {max-podz: '200'}"), "unknown to Kubernetes", "use max-pods"},
		{"a flag of another program", "v1.36.3", api("node-cidr-mask-size: '24'"), "another component", "move it to the extraArgs of kube-controller-manager"},
		{"a duration without a unit", "v1.36.3", api("request-timeout: '60'"), `argument request-timeout of kube-apiserver: "60" is not a duration`, "1h30m"},
		{"a word for a number", "v1.36.3", kubelet("extraArgs: {max-pods: many}"), `"many" is not an integer`, "digits only"},
		{"yes for a boolean", "v1.36.3", kubelet("extraArgs: {rotate-server-certificates: 'yes'}"), `"yes" is not a boolean`, `"true"`},
		{"a size with a unit", "v1.36.3", "cluster: {etcd: {extraArgs: {quota-backend-bytes: 8GB}}}", `of etcd: "8GB" is not an integer`, "without a unit"},
		{"values that are read", "v1.36.3", api("request-timeout: 1m, profiling: 'False', max-requests-inflight: '800', goaway-chance: '.001'"), "", ""},
		{"dashes", "v1.36.3", api("--event-ttl: 1h"), "argument --event-ttl of kube-apiserver: Talos adds the dashes", "use event-ttl"},
		{"underscores, hidden flags and those of klog", "v1.36.3", api("event_ttl: 1h, v: '2', vmodule: a=1, audit-webhook-batch-max-size: '1', target-ram-mb: []"), "", ""},
		{"klog's old flags", "v1.24.0", api("logtostderr: 'true'"), "", ""},
		{"klog's old flags later", "v1.29.7", api("logtostderr: 'true'"), "removed in Kubernetes v1.26", "remove it"},
		{"the controller manager", "v1.33.6", "cluster: {controllerManager: {extraArgs: {pod-eviction-timeout: 1m}}}", "of kube-controller-manager: removed in Kubernetes v1.27", ""},
		{"the scheduler", "v1.37.0", document("KubeSchedulerConfig", "extraArgs: {address: 0.0.0.0}"), "argument address of kube-scheduler", "bind-address"},
		{"kube-proxy", "v1.36.3", "cluster: {proxy: {extraArgs: {feature-gates: NFTablesProxyMod=true}}}", "of kube-proxy", "use NFTablesProxyMode"},
		{"a part that is off", "v1.36.3", "cluster: {proxy: {disabled: true, extraArgs: {nothing: x}}}", "", ""},
		{"the tag decides", "v1.36.3", kubelet("image: 'ghcr.io/siderolabs/kubelet:v1.34.1-fat', extraArgs: {pod-infra-container-image: x}"), "", ""},
		{"a tag that is no version of Kubernetes", "v1.33.6", "cluster: {scheduler: {image: 'example.com/scheduler:v0.30.6', extraArgs: {mine: x}}}", "", ""},

		{"a removed gate", "v1.37.0", document("KubeAPIServerConfig", "extraArgs: {feature-gates: 'WatchList=true,AnyVolumeDataSource=true'}"), "feature gate AnyVolumeDataSource of kube-apiserver: removed in Kubernetes v1.37", "already enabled"},
		{"a gate in the second value", "v1.36.3", api("feature-gates: [WatchList=true, CSIMigration=true]"), "feature gate CSIMigration", ""},
		{"a gate of a later minor", "v1.33.6", api("feature_gates: GenericWorkload=true"), "requires Kubernetes v1.35", "until you upgrade to Kubernetes v1.35"},
		{"a gate in lower case", "v1.36.3", api("feature-gates: watchlist=true"), "unknown to", "use WatchList"},
		{"a locked gate", "v1.36.3", api("feature-gates: AnyVolumeDataSource=false"), "locked to true in Kubernetes v1.33 and later", "remove it"},
		{"the last value wins", "v1.36.3", api("feature-gates: 'AnyVolumeDataSource=false, AnyVolumeDataSource = 1,'"), "", ""},
		{"gates of libraries", "v1.36.3", kubelet("extraArgs: {feature-gates: 'AllBeta=true,WatchListClient=true,ContextualLogging=false,ComponentFlagz=true'}"), "", ""},
		{"no value", "v1.36.3", api("feature-gates: WatchList"), "neither true nor false", "NAME=true"},
		{"a value of YAML 1.1", "v1.36.3", api("feature-gates: WatchList=yes"), "neither true nor false", "NAME=true"},
		{"a component", "v1.36.3", api("feature-gates: 'kube:WatchList=true'"), "", ""},
		{"a component and a removed gate", "v1.36.3", api("feature-gates: 'kube:CSIMigration=true'"), "feature gate CSIMigration", ""},
		{"a component here and there", "v1.36.3", api("feature-gates: 'kube:WatchList=true,AllBeta=true'"), "only some", "remove all kube:"},
		{"another component", "v1.36.3", api("feature-gates: 'wardle:WatchList=true'"), "the only component is kube", ""},
		{"a component for the kubelet", "v1.36.3", kubelet("extraArgs: {feature-gates: 'kube:WatchList=true'}"), "component prefixes are not supported here", "use WatchList"},
		{"the kubelet's config", "v1.36.3", kubelet("extraConfig: {featureGates: {DynamicKubeletConfig: true}}"), "featureGates.DynamicKubeletConfig: feature gate DynamicKubeletConfig of kubelet", ""},
		{"the flag wins over the config", "v1.36.3", kubelet("extraConfig: {featureGates: {AnyVolumeDataSource: false}}, extraArgs: {feature-gates: AnyVolumeDataSource=true}"), "", ""},
		{"kube-proxy's config", "v1.37.0", document("KubeProxyConfig", "config: {featureGates: {AnyVolumeDataSource: true}}"), "of kube-proxy", ""},
		{"kube-proxy drops the flag beside its config", "v1.37.0", document("KubeProxyConfig", "extraArgs: {feature-gates: AnyVolumeDataSource=true}"), "", ""},
		{"a gate without the gate that it needs", "v1.36.3", api("feature-gates: GangScheduling=true"), "requires GenericWorkload", "set GenericWorkload to true"},
		{"a gate with it", "v1.36.3", api("feature-gates: 'GangScheduling=true,GenericWorkload=true'"), "", ""},
		{"an emulated version unlocks", "v1.36.3", api("emulated-version: '1.35', feature-gates: ProcMountType=false"), "", ""},
		{"an emulated version lacks later gates", "v1.36.3", api("emulated-version: kube=1.34, feature-gates: GenericWorkload=true"), "later than emulated-version", ""},
		{"an emulated version that is too old", "v1.36.3", api("emulated-version: '1.32'"), "from 1.33 to 1.36", ""},

		{"etcd", "v1.36.3", "cluster: {etcd: {extraArgs: {quota-backend-bytes: '1', listen-metrics-urls: 'http://0.0.0.0:2381', experimental-compaction-batch-limit: '9'}}}", "", ""},
		{"a flag that Talos' etcd has no more", "v1.37.0", "cluster: {etcd: {extraArgs: {experimental-compaction-batch-limit: '9'}}}", "of etcd: removed in etcd v3.7", "use compaction-batch-limit"},
		{"an older etcd by its image", "v1.37.0", "cluster: {etcd: {image: 'registry.k8s.io/etcd:3.6.8-0', extraArgs: {experimental-compaction-batch-limit: '9'}}}", "", ""},
		{"etcd takes no underscores", "v1.36.3", "cluster: {etcd: {extraArgs: {election_timeout: '5000'}}}", "unknown to etcd", "use election-timeout"},

		{"plugins", "v1.36.3", api("enable-admission-plugins: 'AlwaysPullImages, NodeRestriction', disable-admission-plugins: 'Priority,LimitRanger'"), "", ""},
		{"a removed plugin", "v1.36.3", api("enable-admission-plugins: 'NodeRestriction,PodSecurityPolicy'"), "admission plugin PodSecurityPolicy of kube-apiserver: removed in Kubernetes v1.25", ""},
		{"a misspelt plugin that is disabled", "v1.36.3", api("disable-admission-plugins: PodSecurty"), "unknown to", "use PodSecurity"},
		{"a space among disabled plugins", "v1.36.3", api("disable-admission-plugins: 'Priority, LimitRanger'"), "a space", "separate the names with commas only"},
		{"Talos' own plugin is disabled", "v1.36.3", api("disable-admission-plugins: NodeRestriction"), "both enabled and disabled", "Talos always"},
		{"the old flag for plugins", "v1.36.3", api("admission-control: Priority"), "conflicts with enable-admission-plugins", ""},
		{"settings of an unknown plugin are only ignored", "v1.36.3", "cluster: {apiServer: {admissionControl: [{name: Nothing, configuration: {a: b}}]}}", "", ""},
	} {
		in := newInput(t, talosFor[tc.kubernetes], tc.kubernetes, fleet.ControlPlane, Patch{`config prod, patch "all"`, tc.patch})
		expectError(t, tc.why, in, tc.want, tc.instead)
	}
}

func TestGatesAndPluginSettingsWithoutEffectAreWarnedAbout(t *testing.T) {
	plugin := func(name string) []string {
		return []string{"apiVersion: v1alpha1\nkind: KubeAdmissionControlConfig\nname: " + name + "\nconfiguration: {a: b}\n"}
	}
	proxy := []string{"apiVersion: v1alpha1\nkind: KubeProxyConfig\nextraArgs: {feature-gates: WatchList=true}\n"}
	runNodeCheckCases(t, []nodeCheckCase{
		{name: "a plugin", role: fleet.ControlPlane, patches: plugin("PodNodeSelector")},
		{name: "a misspelt plugin", role: fleet.ControlPlane, patches: plugin("PodSecurty"), want: []string{"warning: patch 1", "ignores its settings", "use PodSecurity"}},
		{name: "kube-proxy's flag", role: fleet.ControlPlane, patches: proxy, want: []string{"warning: patch 1: line 3", "config.featureGates"}},
	})
}

func TestAWorkerIgnoresTheArgumentsOfControlPlanes(t *testing.T) {
	in := newInput(t, "v1.13.9", "v1.36.3", fleet.Worker, Patch{"all", "cluster: {apiServer: {extraArgs: {nothing: x}}}"})
	expectError(t, "a worker", in, "", "")
}

func TestTheNamesOfEachSupportedKubernetesAreKnown(t *testing.T) {
	oldest, _ := KubernetesRange("v1.6.0")
	_, newest := KubernetesRange(NewestTalos())
	if !kubeNames()["etcd"].has("name", fleet.Minor(EtcdMinorFor(NewestTalos()))) {
		t.Errorf("kubenames.txt lacks etcd %s: see docs/development/how-to-add/talos-version.md", EtcdMinorFor(NewestTalos()))
	}
	for minor := fleet.Minor(oldest); minor <= fleet.Minor(newest); minor++ {
		if !isKnownMinor(minor) {
			t.Errorf("kubenames.txt lacks Kubernetes v1.%d: see docs/development/how-to-add/talos-version.md", minor)
		}
		p := kubeComponent{name: fleet.APIServer, minor: minor}
		for _, found := range p.dependencyProblems(nil) {
			t.Errorf("with the defaults: %s", found.text)
		}
	}
}
