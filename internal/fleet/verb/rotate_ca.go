package verb

import (
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// RotateCA replaces a cluster's certificate authorities.
var RotateCA = Verb{
	Kind: "cluster.rotate-ca", Title: "Rotate CA", ProgressTitle: "Rotating the certificate authorities", Noun: "CA rotation", ReleasedNoun: "exchange of authorities", Part: "authorities", Reconfigures: true,
	Short:   "Rotate the Talos and Kubernetes certificate authorities (CA rotation)",
	Options: RotateCAOptions{},
	Does: []string{
		"All nodes first trust the new certificate authorities, then get certificates from them, and then drop the old ones, workers first. No node reboots.",
		"The Kubernetes API servers restart three times, one after the other. So do all kubelets; pods stay where they are.",
		"Pods keep the CA that they started with, and cannot use the Kubernetes API until they restart. Those of kube-system are restarted at once, as by kubectl rollout restart.",
	},
	Loses: "access: existing talosconfigs and kubeconfigs stop working halfway, when the new CAs begin to issue certificates. Fetch new ones then: they work at once. Nodes accept the keys of the old ones until the end. This is how you revoke access.",
	Guards: []string{
		"It begins only if all nodes answer, and waits for a node that is down: it would be locked out.",
		"The new CAs are stored before the first node gets them, and the old ones are kept until no node needs them.",
		"No control plane is taken down meanwhile.",
	},
	CancelEffects: []CancelEffect{
		{nil, "nothing: the cluster is unchanged."},
		{[]string{"have all nodes believe them"}, "nodes that trust both the old and the new CAs. All access still works. To finish it, rotate them again: it continues with the same new CAs."},
		{[]string{"issue certificates by them"}, "nodes with certificates from the new CAs. Existing talosconfigs and kubeconfigs no longer work: fetch new ones. Nodes still accept the old keys. To finish it, rotate them again: it continues with the same new CAs."},
		{[]string{"forget the old ones"}, "nodes that may still accept the keys of old files. To finish it, try it again."},
	},
	RetryHelp: "It continues with the same new CAs. Nodes that have them already are left alone.",
	Duration:  2 * time.Minute,
	Page: Page{
		Heading: "Rotate the CA of %s", Keywords: "renew the certificates certificate CA rotation rotate authorities revoke", Dangerous: true,
		Summary: "A CA rotation: every kubeconfig and talosconfig stops working, and people must fetch new ones. No node reboots, and no data is lost.",
	},
}

// RotateCAOptions selects the CAs to replace and the pods to restart.
type RotateCAOptions struct {
	Confirmation
	API     string `json:"api,omitempty" enum:"both,talos,kubernetes" default:"both" doc:"which API gets a new certificate authority" label:"Certificates of" page:"main"`
	Restart string `json:"restart,omitempty" enum:"system,all,none" default:"system" doc:"which pods are restarted for a new Kubernetes CA: the pods of kube-system, all, or none" label:"Pods to restart" hint:"A pod cannot use the Kubernetes API until it restarts."`
}

// APIs returns the APIs whose CA is replaced.
func (o RotateCAOptions) APIs() []fleet.API {
	if o.API == "" || o.API == "both" {
		return []fleet.API{fleet.KubernetesAPI, fleet.TalosAPI}
	}
	return []fleet.API{fleet.API(o.API)}
}
