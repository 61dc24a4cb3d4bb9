package verb

import (
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// RotateCA replaces a cluster's certificate authorities.
var RotateCA = Verb{
	Kind: "cluster.rotate-ca", Title: "Rotate CA", ProgressTitle: "Rotating the certificate authorities", Noun: "CA rotation", ReleasedNoun: "exchange of authorities", Part: "authorities", Reconfigures: true,
	Short:   "Rotate the CA of the Talos and Kubernetes APIs",
	Options: RotateCAOptions{},
	Does: []string{
		"All nodes first trust the new CAs, then get certificates from them, and then drop the old ones, workers first. No node reboots.",
		"The Kubernetes API servers and all kubelets restart three times, one at a time. No pods are evicted.",
		"Pods keep the CA that they started with, and cannot use the Kubernetes API until they restart. Pods in kube-system are restarted immediately, as with kubectl rollout restart.",
	},
	Loses: "access: existing talosconfigs and kubeconfigs stop working halfway, when the new CAs begin to issue certificates. Download new ones then: they work immediately. Nodes accept the old keys until the end. This is how you revoke access.",
	Guards: []string{
		"It starts only if all nodes are reachable, and waits for a node that goes down, to avoid locking it out.",
		"The new CAs are stored before the first node gets them, and the old ones are kept until no node needs them.",
		"No control plane is taken down during the operation.",
	},
	CancelEffects: []CancelEffect{
		{nil, "nothing: the cluster is unchanged."},
		{[]string{"have all nodes believe them"}, "nodes trust both the old and the new CAs. All access still works. To finish, rotate again: it continues with the same new CAs."},
		{[]string{"issue certificates by them"}, "nodes have certificates from the new CAs. Existing talosconfigs and kubeconfigs no longer work: download new ones. Nodes still accept the old keys. To finish, rotate again: it continues with the same new CAs."},
		{[]string{"forget the old ones"}, "nodes may still accept old credentials. Retry to finish."},
	},
	RetryHelp: "Continues with the same new CAs. Nodes that already have them are skipped.",
	Duration:  2 * time.Minute,
	Page: Page{
		Heading: "Rotate the CA of %s", Keywords: "renew the certificates certificate CA rotation rotate authorities revoke", Dangerous: true,
		Summary: "Every kubeconfig and talosconfig stops working, and users must download new ones. No node reboots, and no data is lost.",
	},
}

// RotateCAOptions selects the CAs to replace and the pods to restart.
type RotateCAOptions struct {
	Confirmation
	API     string `json:"api,omitempty" enum:"both,talos,kubernetes" default:"both" doc:"API whose CA is rotated" label:"CA to rotate" page:"main"`
	Restart string `json:"restart,omitempty" enum:"system,all,none" default:"system" doc:"pods to restart after a Kubernetes CA rotation: those in kube-system, all, or none" label:"Pods to restart" hint:"A pod cannot use the Kubernetes API until it restarts."`
}

// APIs returns the APIs whose CA is replaced.
func (o RotateCAOptions) APIs() []fleet.API {
	if o.API == "" || o.API == "both" {
		return []fleet.API{fleet.KubernetesAPI, fleet.TalosAPI}
	}
	return []fleet.API{fleet.API(o.API)}
}
