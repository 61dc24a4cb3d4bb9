package machineconfig

import (
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/parse"
)

// explainProblem replaces a message of the library that points away from the cause. contract is the form of the config.
func explainProblem(text fleet.Message, contract *config.VersionContract) fleet.Message {
	if contract.UnattendedInstallConfig() && strings.Contains(text.String(), "either install disk or diskSelector") { // a disk would not help
		return "machine configs for Talos 1.14 and later no longer have this section; kernel arguments and extensions come with the image"
	}
	return text
}

// hintForError returns a fix for the library's error text, or "" if none is known. These errors typically come from patches
// written for another Talos version. contract is the form of the config.
func hintForError(text string, contract *config.VersionContract) fleet.Message {
	has := func(parts ...string) bool {
		return slices.ContainsFunc(parts, func(p string) bool { return strings.Contains(text, p) })
	}
	hasKubeDocuments := contract.Greater(config.TalosVersion1_13) // the form has the documents of Talos 1.14
	switch {
	case has(errNull.Error()):
		return "remove it, or set a value"
	case has(parse.ErrNotJSON.Error()):
		return "quote it"
	case has("can't be overridden"):
		return "remove it: Talos manages it"
	case has("Syntax error") && has("disk.size"):
		return "specify sizes in expressions as disk.size > 100u * GB"
	case has("Syntax error", "undeclared reference"):
		return "the expression is CEL, as in disk.transport == \"nvme\" && !system_disk"
	case has("static hostname is already set", "'auto' and 'hostname'", "stable hostname"):
		return "since Talos 1.12 the hostname is a document: kind: HostnameConfig with auto: \"off\" and hostname; or omit it to use the server's name"
	case !hasKubeDocuments && has("already set in v1alpha1", "already set in the v1alpha1", "of the v1alpha1 config", "can't be used with ", "image cannot be empty") && !has(".machine.network", "hostDNS"):
		return fleet.Messagef("the config version is %s, where this belongs under machine: or cluster:. ", contract.String()) +
			"Once all nodes run a newer Talos, raise the config version: talos-manager cluster update CLUSTER --config-version VERSION"
	case has("UnattendedInstallConfig", ".machine.install") || contract.UnattendedInstallConfig() && has("install disk"):
		return "since Talos 1.14 machine.install is the document UnattendedInstallConfig, which the manager does not need; kernel arguments belong in the schematic (customization.extraKernelArgs)"
	case has("extraKernelArgs", "grubUseUKICmdline"):
		return "put kernel arguments in the schematic (customization.extraKernelArgs)"
	case has("system disk encryption"):
		return "keep only one: since Talos 1.11, volume encryption is set in VolumeConfig"
	case hasKubeDocuments && has("nodeLabels", "nodeTaints", "nodeAnnotations"):
		return "since Talos 1.14, use the document KubeNodeConfig with labels, annotations and taints; on control planes keep the labels and the taint that Talos generates"
	case hasKubeDocuments && has("kubelet"):
		return "since Talos 1.14, use the document KubeletConfig"
	case hasKubeDocuments && has("cni", "CNI", "Flannel", "flannel", "cluster network config"):
		return "since Talos 1.14, use the document KubeNetworkConfig; remove Flannel with the document kind: KubeFlannelCNIConfig and $patch: delete"
	case hasKubeDocuments && has("proxy"):
		return "since Talos 1.14, disable kube-proxy with the document kind: KubeProxyConfig and enabled: false"
	case has("control plane machines", "non-controlplane nodes"):
		return "limit the patch to the controlplane role"
	case has("lookup failed"):
		return "remove it, or check the name against the unpatched config"
	}

	return ""
}

// fallbackHint returns the hint for errors that neither hintForError nor the schema recognizes.
func fallbackHint(text string) fleet.Message {
	if strings.Contains(text, "already set") || strings.Contains(text, "conflict") || strings.Contains(text, "already configured") {
		return "a legacy field and a document set the same option: keep the document"
	}
	return genericHint
}
