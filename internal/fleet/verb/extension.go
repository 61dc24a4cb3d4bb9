package verb

import "slices"

// InstallClusterExtension gives all nodes of a cluster an extension of the user's own.
var InstallClusterExtension = Verb{
	Kind: "cluster.extension.install", Title: "Install an extension", ProgressTitle: "Installing an extension", Noun: "extension install", Part: "extensions",
	Short:   "Install your own extension on the nodes of a cluster",
	Options: InstallClusterExtensionOptions{}, TargetFlag: true, RollsOutImages: true,
	Does: []string{
		"The extension is saved for the cluster, in place of another version of it. The manager adds it to the installer that each node would get anyway.",
		"Then one node after the other installs that, and reboots. Talos keeps its version. Upgrades and new nodes get the extension, too.",
	},
	Loses:         extensionLoses,
	Guards:        slices.Concat(extensionGuards, []string{firstNodeGuard}, rolloutGuards),
	CancelEffects: clusterExtensionCancelEffects,
	RetryHelp:     "The extension is saved again. Nodes that run it by now are left alone.",
	Duration:      Upgrade.Duration,
	Page: Page{
		Heading: "Install an extension on %s", Button: "Install it on %s", Keywords: "own system service add roll-out",
		Summary: "One node goes first, then the others. Pods move to other nodes before each reboot, and no data is lost.",
	},
}

// RemoveClusterExtension takes an extension of the user's own off the nodes of a cluster.
var RemoveClusterExtension = Verb{
	Kind: "cluster.extension.remove", Title: "Remove an extension", ProgressTitle: "Removing an extension", Noun: "extension removal", Part: "extensions",
	Short:   "Remove your own extension from the nodes of a cluster",
	Options: RemoveClusterExtensionOptions{}, TargetFlag: true, RollsOutImages: true,
	Does: []string{
		"The extension is removed from the cluster's settings. Then one node after the other installs its Talos without it, and reboots.",
		"A server that has its own extension of this name keeps it.",
	},
	Loses:         extensionLoses,
	Guards:        append([]string{removalGuard}, rolloutGuards...),
	CancelEffects: []CancelEffect{{nil, "the extension stays out of the settings, and the remaining nodes lose it at their next upgrade."}},
	RetryHelp:     "The extension is removed from the settings again. Nodes that no longer run it are left alone.",
	Duration:      Upgrade.Duration,
	Page: Page{
		Heading: "Remove an extension from %s", Button: "Remove it from %s", Keywords: "own system service uninstall roll-out",
		Summary: "Workers go first, then control planes. Pods move to other nodes before each reboot, and no data is lost.",
	},
}

// InstallServerExtension gives one server an extension of the user's own.
var InstallServerExtension = Verb{
	Kind: "server.extension.install", Title: "Install an extension", ProgressTitle: "Installing an extension", Noun: "extension install", Part: "extensions",
	Short:   "Install your own extension on a server",
	Options: InstallExtensionOptions{}, TargetFlag: true, StopsNode: true, NodesOnly: true,
	Does: []string{
		"The extension is saved for the server, where it wins over its cluster's extension of the same name. The manager adds it to the installer that the node would get anyway.",
		"Then the node installs that, and reboots. Talos keeps its version. A server that is no node yet gets the extension with its install.",
	},
	Loses:         extensionLoses,
	Guards:        slices.Concat(extensionGuards, downtimeGuards),
	CancelEffects: serverExtensionCancelEffects,
	RetryHelp:     "The extension is saved again. If the node runs it by now, it is only waited for. Otherwise it starts over.",
	Duration:      Upgrade.Duration,
	Page: Page{
		Heading: "Install an extension on %s", Keywords: "own system service add",
		Summary: "Its pods move to other nodes, and it reboots with the extension. No data is lost.",
	},
}

// RemoveServerExtension takes a server's own extension off it.
var RemoveServerExtension = Verb{
	Kind: "server.extension.remove", Title: "Remove an extension", ProgressTitle: "Removing an extension", Noun: "extension removal", Part: "extensions",
	Short:   "Remove your own extension from a server",
	Options: RemoveExtensionOptions{}, TargetFlag: true, StopsNode: true, NodesOnly: true,
	Does: []string{
		"The extension is removed from the server's settings. Then the node installs its Talos without it, and reboots.",
		"If its cluster has an extension of this name, the node gets that instead.",
	},
	Loses:  extensionLoses,
	Guards: append([]string{removalGuard}, downtimeGuards...),
	CancelEffects: []CancelEffect{
		{nil, "the extension stays out of the settings, and the node loses it at its next upgrade."},
		{[]string{"install Talos"}, "the extension stays out of the settings, and the new image may be installed. Then the node runs it from its next reboot on."},
	},
	RetryHelp: "The extension is removed from the settings again. If the node no longer runs it, it is only waited for. Otherwise it starts over.",
	Duration:  Upgrade.Duration,
	Page: Page{
		Heading: "Remove an extension from %s", Keywords: "own system service uninstall",
		Summary: "Its pods move to other nodes, and it reboots without the extension. No data is lost.",
	},
}

const (
	extensionLoses = "nothing on the disks except the Talos that a rollback would return to. Pods that move lose what they keep outside of volumes."
	firstNodeGuard = "One node gets each new image alone. If it does not come back, no other node gets that image."
	restoreGuard   = "If it fails or is cancelled before a node is done, the previous setting is restored."
	removalGuard   = "A node that does not answer, or cannot get its other extensions, keeps its image until its next upgrade. The setting changes anyway."
)

var (
	extensionGuards = []string{
		"The extension must fit the Talos version, architecture and memory of each server. Nodes with secure boot are refused.",
		restoreGuard,
	}
	clusterExtensionCancelEffects = []CancelEffect{
		{nil, "if no node is done, the previous setting is restored. Otherwise the setting stays, and the remaining nodes follow it at their next upgrade."},
	}
	serverExtensionCancelEffects = []CancelEffect{
		{nil, "nothing: the previous setting is restored."},
		{[]string{"install Talos"}, "the previous setting is restored, but the new image may be installed. Then the node runs it from its next reboot on."},
	}
)

type InstallExtensionOptions struct {
	Confirmation
	Extension string `json:"extension,omitempty" arg:"last" doc:"an uploaded extension: its ID, or its name for the newest upload" label:"Extension" page:"main" of:"uploaded extension"`
	DowntimeOptions
}

type RemoveExtensionOptions struct {
	Confirmation
	Extension string `json:"extension,omitempty" arg:"last" doc:"name of the extension" label:"Extension" page:"main" of:"installed extension"`
	DowntimeOptions
}

type InstallClusterExtensionOptions struct {
	InstallExtensionOptions
	RolloutOptions
}

type RemoveClusterExtensionOptions struct {
	RemoveExtensionOptions
	RolloutOptions
}

// ExtensionOptions is implemented by the options of the operations that install or remove an extension.
type ExtensionOptions interface {
	// Change returns the ID or name of the extension, and whether it is removed.
	Change() (ref string, remove bool)
	// NodeOptions returns the options of the upgrade that brings the change to a node.
	NodeOptions() UpgradeOptions
}

func (o InstallExtensionOptions) Change() (string, bool) { return o.Extension, false }
func (o RemoveExtensionOptions) Change() (string, bool)  { return o.Extension, true }

func (o InstallExtensionOptions) NodeOptions() UpgradeOptions { return reinstall(o.DowntimeOptions) }

func (o RemoveExtensionOptions) NodeOptions() UpgradeOptions { return reinstall(o.DowntimeOptions) }

func reinstall(downtime DowntimeOptions) UpgradeOptions {
	return UpgradeOptions{Confirmation: Confirmation{Yes: true}, To: Current, DowntimeOptions: downtime}
}
