package machineconfig

//lint:file-ignore SA1019 fields that are deprecated for the newest Talos are all that older ones have

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/cel"
	"github.com/siderolabs/talos/pkg/machinery/cel/celenv"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/types/network"
	"github.com/siderolabs/talos/pkg/machinery/config/types/runtime"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// BuiltinPatchPrefix starts the name of every patch that the manager adds itself.
const BuiltinPatchPrefix = "talos-manager: "

// step is one patch, ready to apply.
type step struct {
	name  string
	apply func(*documents) error
	user  *userPatch // nil for a built-in step
}

func newBuiltinStep(name string, apply func(*documents)) step {
	return step{name: BuiltinPatchPrefix + name, apply: func(d *documents) error { apply(d); return nil }}
}

// prePatchSteps returns the built-in steps that run before the user's patches.
func (in *Input) prePatchSteps(contract *config.VersionContract) []step {
	var out []step
	if name := in.Variables["hostname"]; name != "" {
		out = append(out, newBuiltinStep("hostname", func(d *documents) { setHostname(d, contract, name) }))
	}
	switch {
	case in.InstallDisk == "":
	case !contract.UnattendedInstallConfig():
		out = append(out, newBuiltinStep("install disk", func(d *documents) { setInstallDisk(d, in.installTarget()) }))
	case in.SelfInstall:
		out = append(out, newBuiltinStep("install disk", func(d *documents) { d.list = append(d.list, document{Document: newUnattendedInstall(in)}) }))
	}
	if in.KubeSpan {
		out = append(out, newBuiltinStep("KubeSpan", func(d *documents) { setKubeSpan(d, contract) }))
	}
	return out
}

// postPatchSteps returns the built-in steps that run after the user's patches. If a patch uses a legacy field for something that
// a built-in step set in a document, Talos would reject the combination, so these steps remove the built-in setting.
func (in *Input) postPatchSteps(contract *config.VersionContract) []step {
	out := []step{newBuiltinStep("role", replaceInitType)}
	if name := in.Variables["hostname"]; name != "" && contract.MultidocNetworkConfigSupported() {
		out = append(out, newBuiltinStep("hostname", func(d *documents) { resolveHostnameConflict(d, name) }))
	}
	if isDevicePath(in.InstallSelector) && !contract.UnattendedInstallConfig() {
		// The assigned disk wins over machine.install.disk in a patch, as it does when it has a selector.
		out = append(out, newBuiltinStep("install disk", func(d *documents) { setInstallDisk(d, in.InstallSelector) }))
	}
	if in.KubeSpan && contract.KubeSpanMultidocConfig() {
		out = append(out, newBuiltinStep("KubeSpan", resolveKubeSpanConflict))
	}
	if running, err := parseContract(in.TalosVersion); err == nil && !usesContainerd1(running) {
		out = append(out, newBuiltinStep("settings of containerd", convertContainerdSettings))
	}
	if contract.GrubUseUKICmdlineDefault() && !contract.UnattendedInstallConfig() {
		out = append(out, newBuiltinStep("kernel arguments", resolveKernelArgsConflict))
	}
	if in.DropRuleCopies {
		out = append(out, newBuiltinStep("firewall", dropRuleCopies))
	}
	if len(in.AcceptedCAs) > 0 {
		out = append(out, step{name: BuiltinPatchPrefix + "certificate authorities", apply: in.setAcceptedCAs})
	}
	if in.Ahead.Version != "" && in.Role == fleet.ControlPlane {
		out = append(out, newBuiltinStep("upgrade of Kubernetes", in.applyPartialUpgrade))
	}
	return out
}

// setHostname sets the node's name, in a document since Talos 1.12 and in a v1alpha1 field before that.
func setHostname(d *documents, contract *config.VersionContract, name string) {
	if !contract.MultidocNetworkConfigSupported() {
		ensureMachineNetwork(d).NetworkHostname = name
		return
	}
	doc := mutableDocument[*network.HostnameConfigV1Alpha1](d)
	if doc == nil {
		doc = network.NewHostnameConfigV1Alpha1()
		d.list = append(d.list, document{Document: doc})
	}
	doc.ConfigAuto, doc.ConfigHostname = new(nethelpers.AutoHostnameKindOff), name
}

// ensureMachineNetwork returns machine.network for writing, and creates it if necessary.
func ensureMachineNetwork(d *documents) *v1alpha1.NetworkConfig {
	m := mutableDocument[*v1alpha1.Config](d).MachineConfig
	if m.MachineNetwork == nil {
		m.MachineNetwork = &v1alpha1.NetworkConfig{}
	}
	return m.MachineNetwork
}

func resolveHostnameConflict(d *documents, name string) {
	i := d.indexOf(network.NewHostnameConfigV1Alpha1())
	if i < 0 {
		return
	}
	doc := d.list[i].Document.(*network.HostnameConfigV1Alpha1)
	hasManagerName := doc.ConfigHostname == name
	autoOff := doc.ConfigAuto != nil && *doc.ConfigAuto == nethelpers.AutoHostnameKindOff
	switch legacy := readLegacySettings(d); {
	case legacy.hostname != "" && hasManagerName && autoOff:
		d.remove(i)
	case hasManagerName && !autoOff: // a patch asks Talos to generate the name
		d.mutableAt(i).(*network.HostnameConfigV1Alpha1).ConfigHostname = ""
	}
}

// setInstallDisk selects the disk for upgrades and reinstalls by an ID that is stable across boots. Since Talos 1.14 the install
// section is a separate document, which is omitted if the image is already on the disk.
func setInstallDisk(d *documents, disk string) {
	if c := findDocument[*v1alpha1.Config](d); c == nil || c.MachineConfig == nil || c.MachineConfig.MachineInstall == nil {
		return
	}
	install := mutableDocument[*v1alpha1.Config](d).MachineConfig.MachineInstall
	if isDevicePath(disk) {
		install.InstallDisk = disk
		return
	}
	install.InstallDiskSelector = installDiskSelector(disk)
}

// newUnattendedInstall returns the document that makes a Talos running in memory install itself and reboot from the disk. It
// changes nothing on an installed node.
func newUnattendedInstall(in *Input) *runtime.UnattendedInstallConfigV1Alpha1 {
	doc := runtime.NewUnattendedInstallConfigV1Alpha1()
	doc.Reboot = new(true)
	doc.Installer.Image = in.InstallImage
	doc.ProvisioningSpec.DiskSelector.Match = cel.MustExpression(cel.ParseBooleanExpression(diskExpression(in.installTarget()), celenv.DiskLocator()))
	doc.ProvisioningSpec.Wipe = new(true)
	return doc
}

func installDiskSelector(disk string) *v1alpha1.InstallDiskSelector {
	if serial, ok := strings.CutPrefix(disk, "serial:"); ok {
		return &v1alpha1.InstallDiskSelector{Serial: serial}
	}
	return &v1alpha1.InstallDiskSelector{WWID: disk}
}

// setKubeSpan enables KubeSpan, in a document since Talos 1.13 and in a v1alpha1 field before that.
func setKubeSpan(d *documents, contract *config.VersionContract) {
	if !contract.KubeSpanMultidocConfig() {
		ensureMachineNetwork(d).NetworkKubeSpan = &v1alpha1.NetworkKubeSpan{KubeSpanEnabled: new(true)}
		return
	}
	d.list = append(d.list, document{Document: newKubeSpanDocument()})
}

func newKubeSpanDocument() *network.KubeSpanConfigV1Alpha1 {
	doc := network.NewKubeSpanV1Alpha1()
	doc.ConfigEnabled = new(true)
	return doc
}

func resolveKubeSpanConflict(d *documents) {
	i := d.indexOf(network.NewKubeSpanV1Alpha1())
	if i < 0 || readLegacySettings(d).kubeSpan == nil || !reflect.DeepEqual(d.list[i].Document, newKubeSpanDocument()) {
		return
	}
	d.remove(i)
	if span := ensureMachineNetwork(d).NetworkKubeSpan; span.KubeSpanEnabled == nil {
		span.KubeSpanEnabled = new(true)
	}
}

// replaceInitType changes the legacy machine type init to controlplane. On an empty disk, an init node would start its own etcd
// instead of joining, and only the manager may bootstrap a cluster. Patches taken over from running nodes may still set this
// type.
func replaceInitType(d *documents) {
	if old := findDocument[*v1alpha1.Config](d); old != nil && old.MachineConfig != nil && old.MachineConfig.MachineType == "init" {
		mutableDocument[*v1alpha1.Config](d).MachineConfig.MachineType = "controlplane"
	}
}

// resolveKernelArgsConflict turns off grubUseUKICmdline if the config has extra kernel arguments. Talos 1.12 generates that
// setting and rejects the combination.
func resolveKernelArgsConflict(d *documents) {
	if legacy := readLegacySettings(d); len(legacy.kernelArgs) > 0 && legacy.useUKICmdline {
		mutableDocument[*v1alpha1.Config](d).MachineConfig.MachineInstall.InstallGrubUseUKICmdline = new(false)
	}
}

// legacySettings holds the values of v1alpha1 fields that later Talos versions replace.
type legacySettings struct {
	hostname      string
	kernelArgs    []string
	useUKICmdline bool
	kubeSpan      *v1alpha1.NetworkKubeSpan
}

func readLegacySettings(d *documents) (found legacySettings) {
	old := findDocument[*v1alpha1.Config](d)
	if old == nil || old.MachineConfig == nil {
		return found
	}
	if n := old.MachineConfig.MachineNetwork; n != nil {
		found.hostname, found.kubeSpan = n.NetworkHostname, n.NetworkKubeSpan
	}
	if i := old.MachineConfig.MachineInstall; i != nil {
		found.kernelArgs = i.InstallExtraKernelArgs
		found.useUKICmdline = i.InstallGrubUseUKICmdline != nil && *i.InstallGrubUseUKICmdline
	}
	return found
}

// ephemeralVolumePatch returns a patch that moves the EPHEMERAL volume to its own disk, or to an md array selected by its udev
// symlink. It returns "" if no such disk is assigned.
func (in *Input) ephemeralVolumePatch() string {
	kind, id, ok := strings.Cut(in.EphemeralDisk, ":")
	if !ok {
		return ""
	}
	match := fmt.Sprintf("disk.wwid == '%s'", id)
	if kind == "uuid" {
		match = fmt.Sprintf("'/dev/disk/by-id/md-uuid-%s' in disk.symlinks", formatMDUUID(id))
	}
	return fmt.Sprintf(`apiVersion: v1alpha1
kind: VolumeConfig
name: EPHEMERAL
provisioning:
  diskSelector:
    match: %q
  minSize: 10GB
  grow: true
`, match)
}

// formatMDUUID formats an md array's UUID as udev does: four groups of eight digits.
func formatMDUUID(id string) string {
	hex := strings.ReplaceAll(strings.ReplaceAll(id, "-", ""), ":", "")
	if len(hex) != 32 {
		return id
	}
	return hex[:8] + ":" + hex[8:16] + ":" + hex[16:24] + ":" + hex[24:]
}
