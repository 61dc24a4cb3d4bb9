package talosnode

import (
	"errors"
	"fmt"
	"reflect"
	"regexp"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/compatibility"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configdiff"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
)

// validationMode is the runtime mode for validating configs on a metal or Cloud server.
type validationMode struct {
	name            string
	requiresInstall bool
}

func (m validationMode) String() string        { return m.name }
func (m validationMode) RequiresInstall() bool { return m.requiresInstall }
func (validationMode) InContainer() bool       { return false }

// parseConfig decodes a config as this Talos version would: documents from newer versions are an error.
func (n *node) parseConfig(data []byte) (config.Provider, error) {
	cfg, err := configloader.NewFromBytes(data)
	if err != nil {
		return nil, err
	}
	for _, d := range cfg.Documents() {
		if since, ok := documentSince[d.Kind()]; ok && minorVersion(n.bootInfo.Version) < since {
			return nil, fmt.Errorf("error decoding document v1alpha1/%s/ (line %d): %q %q: not registered",
				d.Kind(), documentLine(data, d.Kind()), d.Kind(), d.APIVersion())
		}
	}
	return cfg, nil
}

func (n *node) validateConfig(cfg config.Provider, checkInstall bool) ([]string, error) {
	mode := validationMode{n.bootInfo.Platform, checkInstall && n.bootInfo.Platform == "metal"}
	warnings, err := cfg.ValidateAtRuntime(n.ctx, n.cosiState(), mode)
	if err != nil && isOnlyKubeTooOld(err) && n.acceptsOldKubernetes(err) {
		return warnings, nil
	}
	return warnings, err
}

var kubeTooOldPattern = regexp.MustCompile(`Kubernetes (\S+) is too old to be used with Talos`)

// acceptsOldKubernetes reports whether the simulated Talos supports the Kubernetes version that the newer library rejected as
// too old. Talos does not check this before 1.11.
func (n *node) acceptsOldKubernetes(tooOldErr error) bool {
	version := kubeTooOldPattern.FindStringSubmatch(tooOldErr.Error())
	if minorVersion(n.bootInfo.Version) < 11 || version == nil {
		return minorVersion(n.bootInfo.Version) < 11
	}
	talos, err := compatibility.ParseTalosVersion(&machine.VersionInfo{Tag: n.bootInfo.Version})
	if err != nil {
		return false
	}
	kubernetes, err := compatibility.ParseKubernetesVersion(version[1])
	return err == nil && kubernetes.SupportedWith(talos) == nil
}

// isOnlyKubeTooOld reports whether the library's only complaint is that the config's Kubernetes version is too old for it.
func isOnlyKubeTooOld(err error) bool {
	for line := range strings.Lines(err.Error()) {
		if strings.TrimSpace(line) != "" && !strings.Contains(line, "occurred:") && !strings.Contains(line, "too old to be used with Talos") {
			return false
		}
	}
	return true
}

// documentSince maps a document kind to the Talos 1.x minor that introduced it (release notes). Every simulated version knows
// the unlisted kinds.
var documentSince = map[string]int{
	"UserVolumeConfig": 11, "RawVolumeConfig": 11, "SwapVolumeConfig": 11, "ZswapConfig": 11, "ExistingVolumeConfig": 11,
	"HostnameConfig": 12, "LinkConfig": 12, "LinkAliasConfig": 12, "VLANConfig": 12, "BondConfig": 12, "BridgeConfig": 12,
	"DHCPv4Config": 12, "DHCPv6Config": 12, "Layer2VIPConfig": 12, "HCloudVIPConfig": 12, "ResolverConfig": 12,
	"StaticHostConfig": 12, "TimeSyncConfig": 12, "WireguardConfig": 12, "EthernetConfig": 10, "OOMConfig": 12,
	"RegistryMirrorConfig": 12, "RegistryAuthConfig": 12, "RegistryTLSConfig": 12,
	"KubeSpanConfig": 13, "EnvironmentConfig": 13, "ImageVerificationConfig": 13,
	"UnattendedInstallConfig": 14, "KubeNodeConfig": 14, "KubeletConfig": 14, "KubeAPIServerConfig": 14,
	"KubeClusterConfig": 14, "KubeNetworkConfig": 14, "KubeFlannelCNIConfig": 14, "KubeProxyConfig": 14,
	"KubePrismConfig": 14, "KubeAPIServerCAConfig": 14, "SysctlConfig": 14, "SysfsConfig": 14, "KernelModuleConfig": 14,
	"UdevRulesConfig": 14, "EtcFileConfig": 14, "DiscoveryServiceConfig": 14, "DiscoveryIdentityConfig": 14,
	"SecurityProfileConfig": 14, "RAIDArrayConfig": 14, "BGPInstanceConfig": 14, "FilesystemTrimConfig": 14,
}

func documentLine(data []byte, kind string) int {
	first := 1
	for i, line := range strings.Split(string(data), "\n") {
		switch strings.TrimSpace(line) {
		case "---":
			first = i + 2
		case "kind: " + kind:
			return first
		}
	}
	return first
}

// minorVersion returns 14 for v1.14.1, and also for an unparsable version.
func minorVersion(version string) int {
	var major, m int
	if _, err := fmt.Sscanf(strings.TrimPrefix(version, "v"), "%d.%d", &major, &m); err != nil {
		return 14
	}
	return m
}

// setConfig makes cfg the running config.
func (n *node) setConfig(cfg config.Provider) {
	n.kube.updateSpecs(cfg)
	n.mu.Lock()
	old := n.runningConfig
	n.runningConfig = cfg
	n.mu.Unlock()
	n.reconfigureNetwork(cfg)
	if err := n.saveStateEncryption(cfg); err != nil {
		n.log("machined", "failed to write META: %v", err)
	}
	n.reprovisionVolumes()
	n.kube.notifyConfigChange()
	n.env.Clusters.refreshNode(n)
	n.logSender.configure(cfg)
	n.reconfigureExtensions(old, cfg)
	n.publishNow()
}

// persistConfig writes the config for the next boot to STATE.
func (n *node) persistConfig(cfg config.Provider) error {
	data, err := cfg.Bytes()
	if err == nil {
		err = n.provisionState()
	}
	if err == nil && n.readFile(stateLabel, configFile) == nil {
		if err = n.ensureFormatted(n.ctx, cfg, stateLabel); err == nil {
			err = n.openVolume(n.ctx, stateLabel, encryptionSpecFor(cfg, stateLabel))
		}
	}
	if err == nil {
		err = n.writeFile(stateLabel, configFile, data)
	}
	if err != nil {
		return err
	}
	if minorVersion(n.bootInfo.Version) < 10 { // the resource exists since Talos 1.10; older versions have only the file
		return nil
	}
	n.mu.Lock()
	n.persistentConfig = cfg
	n.mu.Unlock()
	n.publishNow()
	return nil
}

// markConfigComplete lets the boot continue.
func (n *node) markConfigComplete() {
	n.mu.Lock()
	defer n.mu.Unlock()
	select {
	case <-n.configReady:
	default:
		close(n.configReady)
	}
}

// cancelTryRevert cancels the pending revert of a config applied in try mode.
func (n *node) cancelTryRevert() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.tryRevert != nil {
		n.tryRevert.Stop()
		n.tryRevert = nil
	}
}

// checkCanApplyImmediate returns an error if a config needs a reboot (Talos 1.13, CanApplyImmediate).
func (n *node) checkCanApplyImmediate(next config.Provider) error {
	current := n.config()
	if current == nil || current.RawV1Alpha1() == nil || next.RawV1Alpha1() == nil {
		return errors.New("no current config")
	}
	before, after := current.RawV1Alpha1(), next.RawV1Alpha1().DeepCopy()
	after.ConfigDebug, after.ClusterConfig = before.ConfigDebug, before.ClusterConfig

	if a, b := before.MachineConfig, after.MachineConfig; a != nil && b != nil {
		b.MachineCA, b.MachineAcceptedCAs, b.MachineTime = a.MachineCA, a.MachineAcceptedCAs, a.MachineTime
		b.MachineCertSANs, b.MachineInstall, b.MachineNetwork = a.MachineCertSANs, a.MachineInstall, a.MachineNetwork
		b.MachineSysfs, b.MachineSysctls, b.MachineLogging = a.MachineSysfs, a.MachineSysctls, a.MachineLogging
		b.MachineControlPlane, b.MachineKubelet, b.MachineKernel = a.MachineControlPlane, a.MachineKubelet, a.MachineKernel
		b.MachineRegistries, b.MachinePods = a.MachineRegistries, a.MachinePods
		b.MachineSeccompProfiles, b.MachineNodeAnnotations = a.MachineSeccompProfiles, a.MachineNodeAnnotations
		b.MachineNodeLabels, b.MachineNodeTaints = a.MachineNodeLabels, a.MachineNodeTaints
		if x, y := a.MachineFeatures, b.MachineFeatures; x != nil && y != nil {
			y.KubernetesTalosAPIAccessConfig, y.KubePrismSupport = x.KubernetesTalosAPIAccessConfig, x.KubePrismSupport
			y.HostDNSSupport, y.ImageCacheSupport = x.HostDNSSupport, x.ImageCacheSupport
			y.FeatureNodeAddressSortAlgorithm = x.FeatureNodeAddressSortAlgorithm
		}
	}

	if reflect.DeepEqual(before, after) {
		return nil
	}
	diff, err := configdiff.DiffConfigs(container.NewV1Alpha1(before), container.NewV1Alpha1(after))
	if err != nil {
		return err
	}
	return errors.New("this config change can't be applied in immediate mode\ndiff:\n" + diff)
}

// diffConfig compares a config with the running one, in the format of a dry run.
func (n *node) diffConfig(next config.Provider) (string, error) {
	var old config.Encoder
	if cfg := n.config(); cfg != nil {
		old = cfg
	}
	diff, err := configdiff.DiffConfigs(old, next)
	if diff == "" {
		diff = "No changes."
	}
	return "Config diff:\n\n" + diff, err
}

// rebootForConfig reboots into the persistent config.
func (n *node) rebootForConfig() {
	n.mu.Lock()
	n.rebootPending = true
	n.mu.Unlock()
	n.spawn(func() { n.sequencer.reboot(n.ctx, 0, true) })
}
