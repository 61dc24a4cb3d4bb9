package verb

import "time"

// Kubernetes upgrades a cluster's Kubernetes by at most one minor version.
var Kubernetes = Verb{
	Kind: "cluster.kubernetes", Title: "Upgrade Kubernetes", ProgressTitle: "Upgrading Kubernetes", Noun: "upgrade of Kubernetes", Routine: true, Part: "Kubernetes", Reconfigures: true,
	Short:   "Upgrade Kubernetes, by at most one minor version",
	Options: KubernetesOptions{},
	Does: []string{
		"All nodes fetch the new images first. Then the API servers are upgraded one after the other, the controller managers, the schedulers, kube-proxy, and the kubelets of all nodes.",
		"The next one starts when the previous one runs the new version. No node reboots, and pods stay where they are.",
		"At the end, CoreDNS, flannel and the other objects that Talos makes are brought up to date. Objects that are no longer in the machine configs stay, unless you want them deleted.",
		"Objects that Helm, Flux or kubectl changed are skipped. At the running version, it only syncs the manifests.",
	},
	Loses: "the version before: Kubernetes cannot go back to an older minor.",
	Guards: []string{
		"It begins only if all nodes are ready, etcd is healthy, and the Talos of every node supports that Kubernetes.",
		"If a node fails, no other starts until you decide how to continue.",
		"You can pause it, stop it after the node that is under way, and leave out workers.",
	},
	CancelEffects: []CancelEffect{{nil, "what was upgraded keeps the new version. The rest runs the previous one, and both work together. The new version stays in the settings: the next apply gives it to the other nodes. To undo it within a minor, upgrade to the previous version."}},
	RetryHelp:     "What runs the new version by now is left alone. It is refused if the cluster's target version has changed since.",
	Duration:      2 * time.Minute,
	Page: Page{
		Common: true, Keywords: "update k8s kubelet version",
		Summary: "The cluster keeps running. There is no way back to an older minor version.",
	},
	Upgrades: true,
}

type KubernetesOptions struct {
	Confirmation
	To     string `json:"to,omitempty" flag:"kubernetes-version" doc:"Kubernetes version to upgrade to, like v1.37.0 or v1.37; within a minor, also an earlier one. By default the cluster's target version, or else the newest that its Talos brings" label:"To" page:"main" of:"Kubernetes version"`
	Prune  bool   `json:"prune,omitempty" needs:"administrator" doc:"delete the objects that Talos has made for an earlier machine config, and that it does not have any more" label:"Delete Kubernetes objects that Talos no longer needs" loses:"The objects that Talos made for an earlier config are deleted."`
	AtOnce string `json:"atOnce,omitempty" flag:"max-unavailable" default:"1" doc:"how many workers may restart their kubelet at the same time: a number, or a share of the nodes like 20%. A batch stays within one location" label:"Workers at the same time" of:"worker count"`

	ForceConflicts bool `json:"forceConflicts,omitempty" doc:"also overwrite the objects of Talos' manifests that Helm, Flux, kubectl or another tool has changed" label:"Overwrite objects that other tools changed" loses:"Changes by other tools to the objects of Talos' manifests are reverted."`
}

// MaxParallel returns how many workers may restart their kubelet at once, as a number or a percentage.
func (o KubernetesOptions) MaxParallel() string { return o.AtOnce }

// NodeOptions returns the options that apply the new version's config to one node, always without a reboot.
func (o KubernetesOptions) NodeOptions() ApplyOptions {
	return ApplyOptions{Confirmation: Confirmation{Yes: true}, Mode: ApplyNoReboot}
}

// KubernetesUpgradeVerb returns the roll-out that goes through the nodes once for each component of Kubernetes.
func KubernetesUpgradeVerb() Verb { return Kubernetes }
