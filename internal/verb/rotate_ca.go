package verb

import "github.com/talos-manager/talos-manager/internal/fleet"

// RotateCA gives a cluster new certificate authorities.
var RotateCA = Verb{
	Kind: "cluster.rotate-ca", Title: "Exchange the certificate authorities", Doing: "Exchanging the certificate authorities", Noun: "exchange of authorities", Part: "authorities",
	Short:   "Exchange the certificate authorities of Talos and Kubernetes",
	Options: RotateCAOptions{},
	Does: []string{
		"All nodes first learn to believe the new authorities, then get certificates of them, and then forget the old ones, workers first. No node reboots.",
		"The Kubernetes API servers restart three times, one after the other. So do all kubelets; pods stay where they are.",
		"Pods remember the authority that they started with, and cannot use the Kubernetes API until they restart. Those of kube-system are restarted at once, as by kubectl rollout restart.",
	},
	Takes: "access: talosconfigs and kubeconfigs that people have stop working in the middle, when the new authorities begin to issue certificates. Fetch new ones then: they work at once. Nodes accept the keys of the old ones until the end. That is how access is taken back from somebody.",
	Guards: []string{
		"It begins only if all nodes answer, and waits for a node that is away: it would be locked out.",
		"The new authorities are stored before the first node hears of them, and the old ones are kept until no node needs them.",
		"No control plane is taken away meanwhile.",
	},
	Cancelled: []Leaves{
		{nil, "nothing: all is as it was."},
		{[]string{"have all nodes believe them"}, "nodes that believe the old and the new authorities. All access goes on. To finish it, exchange them again: it goes on with the same new ones."},
		{[]string{"issue certificates by them"}, "nodes with certificates of the new authorities. Files that people have do not work any more: fetch new ones. Nodes still accept the old keys. To finish it, exchange them again: it goes on with the same new ones."},
		{[]string{"forget the old ones"}, "nodes that may still accept the keys of old files. To finish it, try it again."},
	},
	Resumes: "It goes on with the same new authorities. Nodes that have them already are left alone.",
}

// RotateCAOptions are which authorities are exchanged, and which pods restart for it.
type RotateCAOptions struct {
	Sure
	API     string `json:"api,omitempty" enum:"both,talos,kubernetes" default:"both" doc:"whose authority is exchanged"`
	Restart string `json:"restart,omitempty" enum:"system,all,none" default:"system" doc:"which pods are restarted for a new authority of Kubernetes: those of kube-system, all, or none"`
}

// Of are the APIs that get another authority.
func (o RotateCAOptions) Of() []fleet.API {
	if o.API == "" || o.API == "both" {
		return []fleet.API{fleet.KubernetesAPI, fleet.TalosAPI}
	}
	return []fleet.API{fleet.API(o.API)}
}
