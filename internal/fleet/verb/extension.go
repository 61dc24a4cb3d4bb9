package verb

import "slices"

// InstallClusterExtension gives all nodes of a cluster an extension of the user's own.
var InstallClusterExtension = Verb{
	Kind: "cluster.extension.install", Title: "Install extension", ProgressTitle: "Installing an extension", Noun: "extension install", Part: "extensions",
	Short:   "Install a custom extension on a cluster's nodes",
	Options: InstallClusterExtensionOptions{}, TargetFlag: true, RollsOutImages: true,
	Does: []string{
		"Saves the extension for the cluster, replacing any other version, and adds it to each node's installer image.",
		"Nodes then install the image and reboot, one at a time. The Talos version is unchanged. Upgrades and new nodes include the extension.",
	},
	Loses:         extensionLoses,
	Guards:        slices.Concat(extensionGuards, []string{firstNodeGuard}, rolloutGuards),
	CancelEffects: clusterExtensionCancelEffects,
	RetryHelp:     "Saves the extension again. Nodes that already run it are skipped.",
	Duration:      Upgrade.Duration,
	Page: Page{
		Heading: "Install an extension on %s", Button: "Install on %s", Keywords: "custom own system service add rollout roll-out",
		Summary: "Updates one canary node, then the others. Each node is drained before it reboots, and no data is lost.",
	},
}

// RemoveClusterExtension takes an extension of the user's own off the nodes of a cluster.
var RemoveClusterExtension = Verb{
	Kind: "cluster.extension.remove", Title: "Remove extension", ProgressTitle: "Removing an extension", Noun: "extension removal", Part: "extensions",
	Short:   "Remove a custom extension from a cluster's nodes",
	Options: RemoveClusterExtensionOptions{}, TargetFlag: true, RollsOutImages: true,
	Does: []string{
		"Removes the extension from the cluster's settings. Nodes then install an image without it and reboot, one at a time.",
		"A server that has its own extension of this name keeps it.",
	},
	Loses:         extensionLoses,
	Guards:        append([]string{removalGuard}, rolloutGuards...),
	CancelEffects: []CancelEffect{{nil, "the extension stays removed from the settings, and the remaining nodes lose it at their next upgrade."}},
	RetryHelp:     "Removes the extension from the settings again. Nodes that no longer run it are skipped.",
	Duration:      Upgrade.Duration,
	Page: Page{
		Heading: "Remove an extension from %s", Button: "Remove from %s", Keywords: "custom own system service uninstall rollout roll-out",
		Summary: "Workers go first, then control planes. Each node is drained before it reboots, and no data is lost.",
	},
}

// InstallServerExtension gives one server an extension of the user's own.
var InstallServerExtension = Verb{
	Kind: "server.extension.install", Title: "Install extension", ProgressTitle: "Installing an extension", Noun: "extension install", Part: "extensions",
	Short:   "Install a custom extension on a server",
	Options: InstallExtensionOptions{}, TargetFlag: true, StopsNode: true, NodesOnly: true,
	Does: []string{
		"Saves the extension for the server, overriding a cluster extension of the same name, and adds it to the node's installer image.",
		"The node then installs the image and reboots. The Talos version is unchanged. A server that is not a node yet gets the extension at install.",
	},
	Loses:         extensionLoses,
	Guards:        slices.Concat(extensionGuards, downtimeGuards),
	CancelEffects: serverExtensionCancelEffects,
	RetryHelp:     "Saves the extension again. Waits for the node if it already runs it. Otherwise starts over.",
	Duration:      Upgrade.Duration,
	Page: Page{
		Heading: "Install an extension on %s", Keywords: "custom own system service add",
		Summary: "Drains the node and reboots it with the extension. No data is lost.",
	},
}

// RemoveServerExtension takes a server's own extension off it.
var RemoveServerExtension = Verb{
	Kind: "server.extension.remove", Title: "Remove extension", ProgressTitle: "Removing an extension", Noun: "extension removal", Part: "extensions",
	Short:   "Remove a custom extension from a server",
	Options: RemoveExtensionOptions{}, TargetFlag: true, StopsNode: true, NodesOnly: true,
	Does: []string{
		"Removes the extension from the server's settings. The node then installs an image without it and reboots.",
		"If its cluster has an extension of this name, the node gets that instead.",
	},
	Loses:  extensionLoses,
	Guards: append([]string{removalGuard}, downtimeGuards...),
	CancelEffects: []CancelEffect{
		{nil, "the extension stays removed from the settings, and the node loses it at its next upgrade."},
		{[]string{"install Talos"}, "the extension stays removed from the settings. If the new image is already installed, it takes effect at the next reboot."},
	},
	RetryHelp: "Removes the extension from the settings again. Waits for the node if it no longer runs it. Otherwise starts over.",
	Duration:  Upgrade.Duration,
	Page: Page{
		Heading: "Remove an extension from %s", Keywords: "custom own system service uninstall",
		Summary: "Drains the node and reboots it without the extension. No data is lost.",
	},
}

const (
	extensionLoses = "nothing on the disks except the Talos rollback image. Evicted pods lose any data outside volumes."
	firstNodeGuard = "Each new image goes to one canary node first. If that node fails, no other node gets the image."
	restoreGuard   = "If it fails or is cancelled before any node is updated, the previous setting is restored."
	removalGuard   = "A node that is unreachable, or cannot get its other extensions, keeps its image until its next upgrade. The setting changes anyway."
)

var (
	extensionGuards = []string{
		"The extension must support the Talos version, architecture and memory of each server. Nodes with Secure Boot are refused.",
		restoreGuard,
	}
	clusterExtensionCancelEffects = []CancelEffect{
		{nil, "if no node was updated, the previous setting is restored. Otherwise the setting stays, and the remaining nodes apply it at their next upgrade."},
	}
	serverExtensionCancelEffects = []CancelEffect{
		{nil, "nothing: the previous setting is restored."},
		{[]string{"install Talos"}, "the previous setting is restored. If the new image is already installed, it takes effect at the next reboot."},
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
