package diff

// oldestMinor is the oldest Talos 1.x version that the tables cover.
const oldestMinor = 6

// immediateSince maps the fields of the v1alpha1 document that a node applies without a reboot to the first minor version that does so.
//
// Source: Runtime.CanApplyImmediate in internal/app/machined/pkg/runtime/v1alpha1/v1alpha1_runtime.go of siderolabs/talos,
// identical in all patch releases of a minor from v1.6.0 to v1.13.9. It copies these fields from the running config into the new
// one and compares both with reflect.DeepEqual. It ignores other documents. v1.14 (commit 995bc30d5) removed the check and
// accepts every change without a reboot. testdata/immediate.txt lists the field names of each version.
var immediateSince = map[string]int{
	"debug": 6, "cluster": 6,
	"machine.time": 6, "machine.certSANs": 6, "machine.install": 6, "machine.network": 6, "machine.sysfs": 6,
	"machine.sysctls": 6, "machine.logging": 6, "machine.controlPlane": 6, "machine.kubelet": 6, "machine.kernel": 6,
	"machine.registries": 6, "machine.pods": 6, "machine.seccompProfiles": 6, "machine.nodeLabels": 6,
	"machine.nodeTaints": 6, "machine.features.kubernetesTalosAPIAccess": 6, "machine.features.kubePrism": 6,
	"machine.ca": 7, "machine.acceptedCAs": 7, "machine.features.hostDNS": 7,
	"machine.nodeAnnotations":     8,
	"machine.features.imageCache": 9, "machine.features.nodeAddressSortAlgorithm": 9,
}

// noRebootCheckSince is the first minor version that accepts every change without a reboot.
const noRebootCheckSince = 14

func appliesWithoutReboot(unit string, minor int) bool {
	since, known := immediateSince[unit]
	return minor >= noRebootCheckSince || known && minor >= since
}

// effectRule describes when an accepted change of a field takes effect.
type effectRule struct {
	kind, field      string
	op               Op // if set, the rule applies only to this Op
	since, until     int
	effect           Effect
	services         []string
	reason           string
	controlPlaneOnly bool
	existingOnly     bool // not for added or removed documents, which Talos applies at once
}

// Reasons shared by several rules.
const (
	reasonReadAtBoot  = "read at boot"
	reasonInstallOnly = "used only when Talos is installed or upgraded"
	reasonCreateOnly  = "used when the volume is created; an existing volume is unchanged"
	reasonGrowOnly    = "used when the volume is created; an existing volume can only grow, at boot"
	reasonNotUpdated  = "Talos creates missing objects but does not update existing ones; " +
		"`cluster upgrade-k8s` at the running version updates them, and deletes with --prune"
	reasonEtcdStart     = "etcd reads it at startup, and Talos does not restart etcd for a change"
	reasonStaysMounted  = "a mounted disk stays mounted until the next boot"
	reasonReadAtUnlock  = "applied when the volume is unlocked"
	reasonReadAtMount   = "read when the volume is mounted"
	reasonEnvAtStart    = "running services keep their environment, and removed variables stay set"
	reasonNeverUnloaded = "Talos never unloads a module, and sets parameters only when it loads one"
	reasonKeepsAddress  = "a running cluster can only widen its CIDRs: nodes and Services keep their addresses, so an apply refuses others"
	reasonAuthAtStart   = "containerd reads registry credentials when it starts"
)

// effectRules covers the fields whose changes do not simply take effect at once. Sources: "Editing Machine Configuration" in
// each version's guide, and the controllers and boot sequence of v1.6.8, v1.13.9 and v1.14.0-rc.1: k8s/kubelet_service.go,
// k8s/manifest_apply.go, runtime/kernel_module_spec.go, runtime/environment.go, files/cri_config.go, cri/service.go,
// files/udev.go, runtime/extension_service.go and v1alpha1_sequencer_tasks.go.
var effectRules = []effectRule{
	// install and upgrade
	{kind: v1alpha1Kind, field: "machine.install", effect: AtInstall, reason: reasonInstallOnly},
	{kind: "UnattendedInstallConfig", effect: AtInstall, reason: reasonInstallOnly},

	// boot sequence; before v1.14, immediateSince covers these
	{kind: v1alpha1Kind, field: "machine.type", since: noRebootCheckSince, effect: AfterReboot, reason: reasonReadAtBoot},
	{kind: v1alpha1Kind, field: "machine.files", since: noRebootCheckSince, effect: AfterReboot, reason: reasonReadAtBoot},
	// UserDiskConfigController mounts a new disk at once. It ignores a removed disk, which stays mounted.
	{kind: v1alpha1Kind, field: "machine.disks", since: noRebootCheckSince, effect: AfterReboot, reason: reasonStaysMounted},
	{kind: v1alpha1Kind, field: "machine.disks", op: Added, since: noRebootCheckSince, effect: Immediate},
	{kind: v1alpha1Kind, field: "machine.disks[].partitions", since: noRebootCheckSince, effect: AfterReboot, reason: reasonStaysMounted},
	{kind: v1alpha1Kind, field: "machine.features.diskQuotaSupport", since: noRebootCheckSince, effect: AfterReboot, reason: reasonReadAtMount},
	{kind: "SecurityProfileConfig", since: noRebootCheckSince, effect: AfterReboot, reason: reasonReadAtBoot},

	// environment
	{kind: v1alpha1Kind, field: "machine.env", since: noRebootCheckSince, effect: AfterReboot, reason: reasonEnvAtStart},
	{kind: "EnvironmentConfig", effect: AfterReboot, reason: reasonEnvAtStart},

	// kernel modules: a new module is loaded at once
	{kind: v1alpha1Kind, field: "machine.kernel.modules", op: Changed, effect: AfterReboot, reason: reasonNeverUnloaded},
	{kind: v1alpha1Kind, field: "machine.kernel.modules", op: Removed, effect: AfterReboot, reason: reasonNeverUnloaded},
	{kind: v1alpha1Kind, field: "machine.kernel.modules[].parameters", effect: AfterReboot, reason: reasonNeverUnloaded},
	{kind: "KernelModuleConfig", field: "parameters", effect: AfterReboot, reason: reasonNeverUnloaded},
	{kind: "KernelModuleConfig", op: Removed, effect: AfterReboot, reason: reasonNeverUnloaded},

	// volumes
	{kind: v1alpha1Kind, field: "machine.systemDiskEncryption", since: noRebootCheckSince, effect: AfterReboot, reason: reasonReadAtUnlock},
	{kind: "VolumeConfig", field: "encryption", effect: AfterReboot, reason: reasonReadAtUnlock},
	{kind: "VolumeConfig", field: "provisioning", effect: AtInstall, reason: reasonGrowOnly},
	{kind: "VolumeConfig", field: "filesystem", effect: AtInstall, reason: reasonCreateOnly},
	{kind: "UserVolumeConfig", field: "encryption", effect: AfterReboot, reason: reasonReadAtUnlock, existingOnly: true},
	{kind: "UserVolumeConfig", field: "provisioning", effect: AtInstall, reason: reasonGrowOnly, existingOnly: true},
	{kind: "UserVolumeConfig", field: "filesystem", effect: AtInstall, reason: reasonCreateOnly, existingOnly: true},
	{kind: "UserVolumeConfig", field: "filesystem.projectQuotaSupport", effect: AfterReboot, reason: reasonReadAtMount, existingOnly: true},
	{kind: "RawVolumeConfig", field: "encryption", effect: AfterReboot, reason: reasonReadAtUnlock, existingOnly: true},
	{kind: "RawVolumeConfig", field: "provisioning", effect: AtInstall, reason: reasonGrowOnly, existingOnly: true},
	{kind: "SwapVolumeConfig", field: "encryption", effect: AfterReboot, reason: reasonReadAtUnlock, existingOnly: true},
	{kind: "SwapVolumeConfig", field: "provisioning", effect: AtInstall, reason: reasonGrowOnly, existingOnly: true},

	// CRI containerd
	{kind: v1alpha1Kind, field: "machine.registries.config", until: noRebootCheckSince - 1, effect: AfterReboot, reason: reasonAuthAtStart},
	{kind: v1alpha1Kind, field: "machine.registries.config", since: noRebootCheckSince, effect: Restart, services: []string{"cri"}, reason: reasonAuthAtStart},
	{kind: v1alpha1Kind, field: "machine.registries.config.*.tls", effect: Immediate},
	{kind: "RegistryAuthConfig", until: noRebootCheckSince - 1, effect: AfterReboot, reason: reasonAuthAtStart},
	{kind: "RegistryAuthConfig", since: noRebootCheckSince, effect: Restart, services: []string{"cri"}, reason: reasonAuthAtStart},
	{kind: v1alpha1Kind, field: "machine.baseRuntimeSpecOverrides", since: noRebootCheckSince, effect: Restart, services: []string{"cri"}},
	{kind: "CRIBaseRuntimeSpecConfig", effect: Restart, services: []string{"cri"}},
	{kind: "CRICustomizationConfig", effect: Restart, services: []string{"cri"}},

	// kubelet
	{kind: v1alpha1Kind, field: "machine.kubelet", effect: Restart, services: []string{"kubelet"}},
	{kind: v1alpha1Kind, field: "cluster.controlPlane", effect: Restart, services: []string{"kubelet"}},
	{kind: v1alpha1Kind, field: "cluster.externalCloudProvider.enabled", effect: Restart, services: []string{"kubelet"}},
	{kind: v1alpha1Kind, field: "cluster.network.dnsDomain", effect: Restart, services: []string{"kubelet"}},
	{kind: v1alpha1Kind, field: "machine.network.hostname", effect: Restart, services: []string{"kubelet"}, reason: "if this renames the node, it joins Kubernetes under the new name; the old Node object remains"},
	{kind: "HostnameConfig", effect: Restart, services: []string{"kubelet"}, reason: "if this renames the node, it joins Kubernetes under the new name; the old Node object remains"},
	{kind: "KubeletConfig", effect: Restart, services: []string{"kubelet"}},
	{kind: "KubeNodeConfig", field: "nodeIP", effect: Restart, services: []string{"kubelet"}},
	{kind: "KubeCredentialProviderConfig", effect: Restart, services: []string{"kubelet"}},
	{kind: "KubeClusterConfig", field: "endpoint", effect: Restart, services: []string{"kubelet"}},

	// Kubernetes networks: these services take them as arguments; assigned addresses stay
	{kind: v1alpha1Kind, field: "cluster.network.podSubnets", effect: Restart, services: []string{"kube-controller-manager"}, reason: reasonKeepsAddress, controlPlaneOnly: true},
	{kind: v1alpha1Kind, field: "cluster.network.serviceSubnets", effect: Restart, services: []string{"kubelet", "kube-apiserver", "kube-controller-manager"}, reason: reasonKeepsAddress},
	{kind: "KubeNetworkConfig", field: "dnsDomain", effect: Restart, services: []string{"kubelet"}},
	{kind: "KubeNetworkConfig", field: "podSubnets", effect: Restart, services: []string{"kube-controller-manager"}, reason: reasonKeepsAddress, controlPlaneOnly: true},
	{kind: "KubeNetworkConfig", field: "serviceSubnets", effect: Restart, services: []string{"kubelet", "kube-apiserver", "kube-controller-manager"}, reason: reasonKeepsAddress},

	// control plane: Talos rewrites the static pods, which restarts them
	{kind: v1alpha1Kind, field: "cluster.apiServer", effect: Restart, services: []string{"kube-apiserver"}, controlPlaneOnly: true},
	{kind: v1alpha1Kind, field: "cluster.controllerManager", effect: Restart, services: []string{"kube-controller-manager"}, controlPlaneOnly: true},
	{kind: v1alpha1Kind, field: "cluster.scheduler", effect: Restart, services: []string{"kube-apiserver", "kube-scheduler"}, controlPlaneOnly: true},
	{kind: v1alpha1Kind, field: "cluster.serviceAccount", effect: Restart, services: []string{"kube-apiserver", "kube-controller-manager"}, controlPlaneOnly: true},
	{kind: v1alpha1Kind, field: "cluster.etcd", effect: AfterReboot, reason: reasonEtcdStart, controlPlaneOnly: true},
	{kind: "KubeAPIServerConfig", effect: Restart, services: []string{"kube-apiserver"}, controlPlaneOnly: true},
	{kind: "KubeAdmissionControlConfig", effect: Restart, services: []string{"kube-apiserver"}, controlPlaneOnly: true},
	{kind: "KubeAuditPolicyConfig", effect: Restart, services: []string{"kube-apiserver"}, controlPlaneOnly: true},
	{kind: "KubeAuthenticationConfig", effect: Restart, services: []string{"kube-apiserver"}, controlPlaneOnly: true},
	{kind: "KubeAuthorizerConfig", effect: Restart, services: []string{"kube-apiserver"}, controlPlaneOnly: true},
	{kind: "KubeEtcdEncryptionConfig", effect: Restart, services: []string{"kube-apiserver"}, controlPlaneOnly: true},
	{kind: "KubeServiceAccountConfig", effect: Restart, services: []string{"kube-apiserver", "kube-controller-manager"}, controlPlaneOnly: true},
	{kind: "KubeControllerManagerConfig", effect: Restart, services: []string{"kube-controller-manager"}, controlPlaneOnly: true},
	{kind: "KubeSchedulerConfig", effect: Restart, services: []string{"kube-apiserver", "kube-scheduler"}, controlPlaneOnly: true},

	// manifests
	{kind: v1alpha1Kind, field: "cluster.proxy", effect: NewObjects, reason: reasonNotUpdated, controlPlaneOnly: true},
	{kind: v1alpha1Kind, field: "cluster.coreDNS", effect: NewObjects, reason: reasonNotUpdated, controlPlaneOnly: true},
	{kind: v1alpha1Kind, field: "cluster.network.cni", effect: NewObjects, reason: reasonNotUpdated, controlPlaneOnly: true},
	{kind: v1alpha1Kind, field: "cluster.inlineManifests", effect: NewObjects, reason: reasonNotUpdated, controlPlaneOnly: true},
	{kind: v1alpha1Kind, field: "cluster.extraManifests", effect: NewObjects, reason: reasonNotUpdated, controlPlaneOnly: true},
	{kind: v1alpha1Kind, field: "cluster.externalCloudProvider", effect: NewObjects, reason: reasonNotUpdated, controlPlaneOnly: true},
	{kind: "KubeProxyConfig", effect: NewObjects, reason: reasonNotUpdated, controlPlaneOnly: true},
	{kind: "KubeCoreDNSConfig", effect: NewObjects, reason: reasonNotUpdated, controlPlaneOnly: true},
	{kind: "KubeFlannelCNIConfig", effect: NewObjects, reason: reasonNotUpdated, controlPlaneOnly: true},
	{kind: "KubeInlineManifestConfig", effect: NewObjects, reason: reasonNotUpdated, controlPlaneOnly: true},
	{kind: "KubeExternalManifestConfig", effect: NewObjects, reason: reasonNotUpdated, controlPlaneOnly: true},

	// extension services: predictChange adds the service name
	{kind: "ExtensionServiceConfig", effect: Restart},
}
