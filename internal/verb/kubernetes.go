package verb

// Kubernetes has a cluster run a later Kubernetes: at most one minor later.
var Kubernetes = Verb{
	Kind: "cluster.kubernetes", Title: "Upgrade Kubernetes", Doing: "Upgrading Kubernetes", Noun: "upgrade of Kubernetes", Part: "Kubernetes",
	Short:   "Upgrade Kubernetes of clusters by one minor at most",
	Options: KubernetesOptions{},
	Does: []string{
		"All nodes fetch the new images first. Then the API servers are upgraded one after the other, the controller managers, the schedulers, kube-proxy, and the kubelets of all nodes.",
		"The next one begins when the one before really runs the new version. No node reboots, and pods stay where they are.",
		"At the end, CoreDNS, flannel and the other objects that Talos makes are brought up to date. Those that the machine configs do not have any more stay, unless you want them deleted.",
	},
	Takes: "the version before: Kubernetes cannot go back to an older minor. And what somebody has changed by hand in the objects of Talos.",
	Guards: []string{
		"It begins only if all nodes are ready, etcd is whole, and the Talos of all nodes runs that Kubernetes.",
		"If a node fails, no other is begun before you have said how to go on.",
		"You can pause it, stop it after the node that is under way, and leave out workers.",
	},
	Cancelled: []Leaves{{nil, "what was upgraded keeps the new version. The others run the one before: both work together. The settings keep what it has begun: the next apply gives that to the other nodes. To give it up within a minor, upgrade to the version before."}},
	Resumes:   "What runs the new version by now is left alone. It is refused if the cluster is to run another version by now.",
}

// KubernetesOptions are what Kubernetes is upgraded to, and how.
type KubernetesOptions struct {
	Sure
	To     string `json:"to,omitempty" doc:"Kubernetes version to upgrade to, as v1.37.0; within a minor, also an earlier one. By default the one that the cluster is to run, or else the newest that its Talos brings"`
	Prune  bool   `json:"prune,omitempty" doc:"delete the objects that Talos has made for an earlier machine config, and that it does not have any more"`
	AtOnce string `json:"atOnce,omitempty" default:"1" doc:"how many workers may restart their kubelet at the same time: a number, or a share of the nodes as 20%. They are in one location"`
}

// Together says how many workers may restart their kubelet at the same time.
func (o KubernetesOptions) Together() string { return o.AtOnce }

// Each is how one node gets the machine config with the new version: it never reboots for that.
func (o KubernetesOptions) Each() ApplyOptions {
	return ApplyOptions{Sure: Sure{Yes: true}, Mode: ApplyNoReboot}
}
