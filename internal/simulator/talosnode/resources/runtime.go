package resources

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/cri"
	"github.com/siderolabs/talos/pkg/machinery/resources/files"
	"github.com/siderolabs/talos/pkg/machinery/resources/hardware"
	"github.com/siderolabs/talos/pkg/machinery/resources/perf"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	timesync "github.com/siderolabs/talos/pkg/machinery/resources/time"
	"github.com/siderolabs/talos/pkg/machinery/resources/v1alpha1"
)

// isConfigured reports whether the node runs a config that is complete enough to boot.
func (v View) isConfigured() bool { return v.Running != nil && !v.Maintenance }

func (v View) buildResources() *desiredResources {
	desired := &desiredResources{}
	if v.Discovered == nil && v.Machine != nil {
		v.Discovered = v.discoverVolumes()
	}
	if v.Volumes == nil {
		v.Volumes = v.allVolumes()
	}
	v.addRuntime(desired)
	v.addMachineConfigs(desired)
	v.addHardware(desired)
	v.addNetwork(desired)
	v.addNetworkSpecs(desired)
	v.addBlock(desired)
	v.addServices(desired)
	v.addCluster(desired)
	v.addKubernetes(desired)
	return desired
}

func (v View) addRuntime(desired *desiredResources) {
	unmet := []runtime.UnmetCondition{}
	for _, u := range v.Unmet {
		unmet = append(unmet, runtime.UnmetCondition{Name: u.Name, Reason: u.Reason})
	}
	desired.add("runtime.MachineStatusController", withSpec(runtime.NewMachineStatus(), runtime.MachineStatusSpec{
		Stage: v.Stage, Status: runtime.MachineStatusStatus{Ready: v.Ready, UnmetConditions: unmet},
	}))
	desired.add("runtime.VersionController", withSpec(runtime.NewVersion(), runtime.VersionSpec{Name: "Talos", Version: v.Version}))
	desired.add("runtime.DevicesStatusController",
		withSpec(runtime.NewDevicesStatus(runtime.NamespaceName, runtime.DevicesID), runtime.DevicesStatusSpec{Ready: true}))
	desired.add("runtime.SecurityStateController",
		withSpec(runtime.NewSecurityStateSpec(runtime.NamespaceName), v.securityState()))
	if v.BootedEntry != "" {
		desired.add("runtime.BootedEntryController", withSpec(runtime.NewBootedEntrySpec(), runtime.BootedEntrySpec{BootedEntry: v.BootedEntry}))
	}

	if v.Cmdline != "" {
		desired.add("runtime.KernelCmdlineController", withSpec(runtime.NewKernelCmdline(), runtime.KernelCmdlineSpec{Cmdline: v.Cmdline}))
	}
	desired.add("runtime.EnvironmentController", withSpec(runtime.NewEnvironment("machined"), runtime.EnvironmentSpec{Variables: []string{
		"HOME=/", "PATH=/usr/bin:/usr/local/sbin:/usr/local/bin:/opt/cni/bin", "PLATFORM=" + v.Platform.Name, "TERM=linux",
	}}))

	if v.TimeSynced {
		desired.add("time.SyncController", withSpec(timesync.NewStatus(), timesync.StatusSpec{Synced: true}))
	}
	desired.add("cri.ImageCacheConfigController", withSpec(cri.NewImageCacheConfig(), cri.ImageCacheConfigSpec{
		Status: cri.ImageCacheStatusDisabled, CopyStatus: cri.ImageCacheCopyStatusSkipped, Roots: []string{},
	}))

	etc := []string{"cri/conf.d/01-registries.part", "cri/conf.d/cri.toml", "hosts", "machine-id", "resolv.conf"}
	if v.isConfigured() {
		etc = append(etc, "cri/conf.d/base-spec.json")
	}
	for _, id := range etc {
		desired.add("files.EtcFileController", withSpec(files.NewEtcFileStatus(files.NamespaceName, id), files.EtcFileStatusSpec{SpecVersion: "2"}))
	}

	v.addMeta(desired)
	addKernelParams(desired)
	desired.add("runtime.BootIDController", withSpec(runtime.NewBootID(), runtime.BootIDSpec{BootID: v.BootID}))
	for _, layer := range v.Extensions {
		e := layer.Metadata
		desired.add("runtime.ExtensionStatusController",
			withSpec(runtime.NewExtensionStatus(runtime.NamespaceName, strings.TrimSuffix(layer.Image, ".sqsh")), layer))
		if flavor, url, _ := strings.Cut(e.Author, " ("); e.Name == constants.ImageFactorySchematicExtensionName {
			desired.add("runtime.ImageFactorySchematicController", withSpec(runtime.NewImageFactorySchematic(runtime.NamespaceName, runtime.ImageFactorySchematicID),
				runtime.ImageFactorySchematicSpec{SchematicID: e.Version, Flavor: flavor, APIURL: strings.TrimSuffix(url, ")")}))
		}
	}
}

func (v View) securityState() runtime.SecurityStateSpec {
	s := runtime.SecurityStateSpec{SecureBoot: v.SecureBoot, BootedWithUKI: v.BootedEntry != ""}
	if v.SecureBoot { // only signed images have a key for PCR policies
		s.PCRSigningKeyFingerprint = strings.Repeat("5E:", 31) + "5E"
	}
	return s
}

// addMeta adds the META keys. Their IDs are as talosctl meta writes them, such as 0x0a for key 10.
func (v View) addMeta(desired *desiredResources) {
	desired.add("runtime.MetaController", withSpec(runtime.NewMetaLoaded(), runtime.MetaLoadedSpec{Done: true}))
	for _, k := range slices.Sorted(maps.Keys(v.Meta)) {
		desired.add("", withSpec(runtime.NewMetaKey(runtime.NamespaceName, runtime.MetaKeyTagToID(k)), runtime.MetaKeySpec{Value: v.Meta[k]}))
	}
}

// addKernelParams adds Talos' own kernel parameters.
func addKernelParams(desired *desiredResources) {
	defaults := kernelDefaults()
	for _, k := range slices.Sorted(maps.Keys(defaults)) {
		d := defaults[k]
		desired.add("runtime.KernelParamDefaultsController", withSpec(runtime.NewKernelParamDefaultSpec(runtime.NamespaceName, k),
			runtime.KernelParamDefaultSpecSpec{Value: d.talos}))
		desired.add("runtime.KernelParamSpecController", withSpec(runtime.NewKernelParamStatus(runtime.NamespaceName, k),
			runtime.KernelParamStatusSpec{Current: d.talos, Default: d.kernel}))
	}
}

type kernelDefault struct{ talos, kernel string }

// kernelDefaults returns Talos' own kernel parameters, including kernel self-protection, with the kernel's default for each
// (internal/app/machined/pkg/controllers/runtime).
func kernelDefaults() map[string]kernelDefault {
	return map[string]kernelDefault{
		"proc.sys.fs.aio-max-nr":                              {"1048576", "65536"},
		"proc.sys.fs.inotify.max_user_instances":              {"8192", "128"},
		"proc.sys.kernel.panic":                               {"10", "1"},
		"proc.sys.kernel.pid_max":                             {"262144", "4194304"},
		"proc.sys.kernel.panic_on_oops":                       {"1", "0"},
		"proc.sys.net.core.bpf_jit_harden":                    {"1", "0"},
		"proc.sys.net.ipv4.icmp_echo_ignore_broadcasts":       {"1", "1"},
		"proc.sys.net.ipv4.icmp_ignore_bogus_error_responses": {"1", "1"},
		"proc.sys.net.ipv4.ip_forward":                        {"1", "0"},
		"proc.sys.net.ipv4.tcp_keepalive_intvl":               {"60", "75"},
		"proc.sys.net.ipv4.tcp_keepalive_time":                {"600", "7200"},
		"proc.sys.net.ipv6.conf.default.accept_ra":            {"2", "1"},
		"proc.sys.net.ipv6.conf.default.forwarding":           {"1", "0"},
		"proc.sys.vm.overcommit_memory":                       {"1", "0"},
	}
}

// addMachineConfigs adds the machine configs and the resources for acquiring them.
func (v View) addMachineConfigs(desired *desiredResources) {
	kind := config.NewMachineType()
	kind.SetMachineType(v.Type)
	desired.add("config.MachineTypeController", kind)
	if v.Persistent != nil {
		desired.all = append(desired.all, ownedResource{Resource: config.NewMachineConfigWithID(v.Persistent, config.PersistentID), provider: v.Persistent})
	}

	if v.Running != nil {
		desired.all = append(desired.all, ownedResource{Resource: config.NewMachineConfigWithID(v.Running, config.ActiveID), provider: v.Running})
	}
	if v.Maintenance {
		desired.add("", v1alpha1.NewAcquireConfigSpec())
		desired.add("config.AcquireController", runtime.NewMaintenanceServiceRequest())
	} else if v.Running != nil {
		desired.add("config.AcquireController", v1alpha1.NewAcquireConfigStatus())
	}

	desired.add("runtime.MaintenanceConfigController", withSpec(runtime.NewMaintenanceServiceConfig(), runtime.MaintenanceServiceConfigSpec{
		ListenAddress: ":50000", ReachableAddresses: v.globalAddrs(),
	}))
	if v.Maintenance || v.Running != nil {
		desired.add("runtime.APIServiceConfigController", withSpec(runtime.NewAPIServiceConfig(), runtime.APIServiceConfigSpec{
			ListenAddress: ":50000", NodeRoutingDisabled: v.Maintenance, ReadonlyRoleMode: v.Maintenance,
			SkipVerifyingClientCert: v.Maintenance,
		}))
	}
}

func (v View) addHardware(desired *desiredResources) {
	desired.add("hardware.PCRStatusController", hardware.NewPCCRStatus(constants.UKIPCR))
	m := v.Machine
	if m == nil {
		return
	}
	desired.add("hardware.SystemInfoController", withSpec(hardware.NewSystemInformation(hardware.SystemInformationID), hardware.SystemInformationSpec{
		Manufacturer: m.Manufacturer, ProductName: m.Product, Version: "1.0", SerialNumber: m.Serial, UUID: cmp.Or(v.UUID, m.UUID),
		WakeUpType: "Power Switch",
	}))
	desired.add("hardware.SystemInfoController", withSpec(hardware.NewProcessorInfo("CPU-0"), hardware.ProcessorSpec{
		Socket: "CPU 0", Manufacturer: m.CPU, ProductName: m.CPU, MaxSpeed: 3600, BootSpeed: 3600, Status: 65,
		CoreCount: uint32(m.Cores), CoreEnabled: uint32(m.Cores), ThreadCount: uint32(m.Cores),
	}))
	desired.add("hardware.SystemInfoController", withSpec(hardware.NewMemoryModuleInfo("DIMM-0"), hardware.MemoryModuleSpec{
		Size: uint32(m.MemoryBytes >> 20), DeviceLocator: "DIMM 0", BankLocator: "BANK 0", Speed: 3200, Manufacturer: m.Manufacturer,
	}))
	kib := uint64(m.MemoryBytes >> 10)
	desired.add("perf.StatsController", withSpec(perf.NewMemory(), perf.MemorySpec{
		MemTotal: kib, MemUsed: kib / 8, MemAvailable: kib - kib/8, Cached: kib / 16, Hugepagesize: 2048, VmallocTotal: 34359738367,
	}))
	stats := perf.CPUSpec{CPU: make([]perf.CPUStat, m.Cores), ProcessRunning: 1}
	desired.add("perf.StatsController", withSpec(perf.NewCPU(), stats))
}

func (v View) addServices(desired *desiredResources) {
	for _, s := range v.Services {
		desired.add("v1alpha1.ServiceController", withSpec(v1alpha1.NewService(s.ID),
			v1alpha1.ServiceSpec{Running: true, Healthy: s.Healthy, Unknown: s.HealthUnknown}))
		if s.PID != 0 {
			desired.add("", withSpec(runtime.NewServicePID(s.ID), runtime.ServicePIDSpec{PID: s.PID, MountNamespace: "mnt:[4026532473]"}))
		}
	}
}
