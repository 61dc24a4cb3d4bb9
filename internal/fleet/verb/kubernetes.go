package verb

import "time"

// Kubernetes upgrades a cluster's Kubernetes by at most one minor version.
var Kubernetes = Verb{
	Kind: "cluster.kubernetes", Title: "Upgrade Kubernetes", ProgressTitle: "Upgrading Kubernetes", Noun: "Kubernetes upgrade", ReleasedNoun: "upgrade of Kubernetes", Routine: true, Part: "Kubernetes", Reconfigures: true,
	Short:   "Upgrade Kubernetes by at most one minor version",
	Options: KubernetesOptions{},
	Does: []string{
		"Pre-pulls the new images on all nodes. Then upgrades the API servers, controller managers, schedulers, kube-proxy and kubelets, in that order.",
		"Each starts when the previous one runs the new version. No node reboots, and no pods are evicted.",
		"Finally, syncs CoreDNS, Flannel and the other Talos manifests. Objects that are no longer in the machine configs are kept unless you prune them.",
		"Objects that Helm, Flux or kubectl changed are skipped. At the running version, it only syncs the manifests.",
	},
	Loses: "the previous version: Kubernetes cannot be downgraded to an older minor.",
	Guards: []string{
		"It starts only if all nodes are Ready, etcd is healthy, and each node's Talos supports the target version.",
		"If a node fails, the rollout pauses until you decide how to continue.",
		"You can pause it, stop it after the current node, and skip workers.",
	},
	CancelEffects: []CancelEffect{{nil, "upgraded components keep the new version, which is compatible with the rest. The new version stays saved, so the next apply rolls it out to the other nodes. To revert within a minor, upgrade to the previous version."}},
	RetryHelp:     "Skips components that are already upgraded. It is refused if the cluster's target version has changed.",
	Duration:      2 * time.Minute,
	Page: Page{
		ChartMark: "Kubernetes upgrade",

		Common: true, Keywords: "update k8s kubelet version",
		Summary: "The cluster keeps running. You cannot downgrade to an older minor version.",
	},
	Upgrades: true,
}

type KubernetesOptions struct {
	Confirmation
	To     string `json:"to,omitempty" flag:"kubernetes-version" doc:"target Kubernetes version, such as v1.37.0 or v1.37; can be an earlier patch release. Defaults to the cluster's target version, or else the newest that its Talos ships" label:"Version" page:"main" of:"Kubernetes version"`
	Prune  bool   `json:"prune,omitempty" needs:"administrator" doc:"delete objects that Talos created for an earlier machine config and no longer needs" label:"Prune obsolete objects" loses:"Objects that Talos created for an earlier config are deleted."`
	AtOnce string `json:"atOnce,omitempty" flag:"max-unavailable" default:"1" doc:"maximum workers that restart their kubelet concurrently: a number, or a percentage of nodes such as 20%. A batch stays within one location" label:"Max unavailable" of:"worker count"`

	ForceConflicts bool `json:"forceConflicts,omitempty" doc:"overwrite Talos manifest objects that Helm, Flux, kubectl or another tool changed" label:"Force conflicts" loses:"Changes that other tools made to Talos manifest objects are reverted."`
}

// MaxParallel returns how many workers may restart their kubelet at once, as a number or a percentage.
func (o KubernetesOptions) MaxParallel() string { return o.AtOnce }

// NodeOptions returns the options that apply the new version's config to one node, always without a reboot.
func (o KubernetesOptions) NodeOptions() ApplyOptions {
	return ApplyOptions{Confirmation: Confirmation{Yes: true}, Mode: ApplyNoReboot}
}

// KubernetesUpgradeVerb returns the roll-out that goes through the nodes once for each component of Kubernetes.
func KubernetesUpgradeVerb() Verb { return Kubernetes }
