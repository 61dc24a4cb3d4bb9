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
		return "leave it out, or give it a value"
	case has(parse.ErrNotJSON.Error()):
		return "write it in quotes"
	case has("can't be overridden"):
		return "leave it out: Talos sets it itself"
	case has("Syntax error") && has("disk.size"):
		return "sizes in an expression are written as disk.size > 100u * GB"
	case has("Syntax error", "undeclared reference"):
		return "the expression is CEL, as in disk.transport == \"nvme\" && !system_disk"
	case has("static hostname is already set", "'auto' and 'hostname'", "stable hostname"):
		return "since Talos 1.12 the hostname is a document: kind: HostnameConfig with auto: \"off\" and hostname; or leave it out, the server's name is set for you"
	case !hasKubeDocuments && has("already set in v1alpha1", "already set in the v1alpha1", "of the v1alpha1 config", "can't be used with ", "image cannot be empty") && !has(".machine.network", "hostDNS"):
		return fleet.Messagef("the machine configs have the form of Talos %s, in which this belongs into machine: or cluster:. ", contract.String()) +
			"When all nodes of the cluster run a later Talos, it can have that form: talos-manager cluster update CLUSTER --config-version VERSION"
	case has("UnattendedInstallConfig", ".machine.install") || contract.UnattendedInstallConfig() && has("install disk"):
		return "since Talos 1.14 machine.install is the document UnattendedInstallConfig, which the manager needs none of; kernel arguments belong into the schematic (customization.extraKernelArgs)"
	case has("extraKernelArgs", "grubUseUKICmdline"):
		return "put kernel arguments into the schematic (customization.extraKernelArgs)"
	case has("system disk encryption"):
		return "keep one of the two: since Talos 1.11 the encryption of a volume is in its VolumeConfig"
	case hasKubeDocuments && has("nodeLabels", "nodeTaints", "nodeAnnotations"):
		return "since Talos 1.14 write the document KubeNodeConfig with labels, annotations and taints; on control planes keep the labels and the taint that Talos generates"
	case hasKubeDocuments && has("kubelet"):
		return "since Talos 1.14 write the document KubeletConfig"
	case hasKubeDocuments && has("cni", "CNI", "Flannel", "flannel", "cluster network config"):
		return "since Talos 1.14 write the document KubeNetworkConfig; remove Flannel with the document kind: KubeFlannelCNIConfig and $patch: delete"
	case hasKubeDocuments && has("proxy"):
		return "since Talos 1.14 switch kube-proxy off with the document kind: KubeProxyConfig and enabled: false"
	case has("control plane machines", "non-controlplane nodes"):
		return "limit the patch to the role controlplane"
	case has("lookup failed"):
		return "leave it out, or compare the name with the config before the patch"
	}

	return ""
}

// fallbackHint returns the hint for errors that neither hintForError nor the schema recognizes.
func fallbackHint(text string) fleet.Message {
	if strings.Contains(text, "already set") || strings.Contains(text, "conflict") || strings.Contains(text, "already configured") {
		return "a field of the old config and a document say the same thing: keep the document"
	}
	return genericHint
}
