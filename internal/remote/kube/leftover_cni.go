package kube

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// cniNames maps the container of each well-known CNI to the words in the names of its objects.
var cniNames = map[string][]string{
	flannelContainer: {"flannel", "canal"},
	ciliumContainer:  {"cilium", "hubble"},
	calicoContainer:  {"calico", "tigera"},
	"kube-router":    {"kube-router"},
	"antrea-agent":   {"antrea"},
}

// knownNames returns nil unless the DaemonSet runs a well-known CNI.
func (a cniAgent) knownNames() (names []string) {
	for _, c := range a.Spec.Template.Spec.Containers {
		names = append(names, cniNames[c.Name]...)
	}
	return names
}

// mayBeCNI is also true for add-ons such as Multus, which provide no pod network by themselves.
func (a cniAgent) mayBeCNI() bool {
	isCNIDirectory := func(v corev1.Volume) bool {
		return v.HostPath != nil && (strings.HasPrefix(v.HostPath.Path, "/etc/cni") || strings.HasPrefix(v.HostPath.Path, "/opt/cni"))
	}
	return a.knownNames() != nil || slices.ContainsFunc(a.Spec.Template.Spec.Volumes, isCNIDirectory)
}

// canReplace reports whether a is certainly a CNI, and is ready on as many nodes as old should run on.
func (a cniAgent) canReplace(old cniAgent) bool {
	isCNI := a.knownNames() != nil && a.Spec.Template.Spec.HostNetwork
	return isCNI && a.Metadata.DeletionTimestamp == nil && a.Status.Ready >= max(1, old.Status.Desired)
}

// keepCNIs keeps a CNI, with its configuration and permissions, until another one is ready.
func (c *Cluster) keepCNIs(ctx context.Context, all []Leftover) error {
	agents, err := listAll[cniAgent](ctx, c, "/apis/apps/v1/daemonsets")
	if err != nil {
		return err
	}
	isLeftover := func(a cniAgent) bool {
		return slices.ContainsFunc(all, func(l Leftover) bool { return l.deletes(a.Metadata) })
	}

	for _, agent := range agents {
		isSuccessor := func(other cniAgent) bool { return other.canReplace(agent) && !isLeftover(other) }
		if !agent.mayBeCNI() || isLeftover(agent) && slices.ContainsFunc(agents, isSuccessor) {
			continue
		}
		reason := "the CNI " + agent.Metadata.Name + " needs it"
		for i, l := range all {
			switch {
			case l.deletes(agent.Metadata):
				all[i].KeepReason = cmp.Or(l.KeepReason, "no other CNI is ready on all nodes, so pods would lose their network")
			case agent.uses(l, all), isLeftover(agent) && l.isNamedAfter(agent):
				all[i].KeepReason = cmp.Or(l.KeepReason, reason)
			}
		}
	}
	return nil
}

// isNamedAfter finds the parts of a CNI that its pods do not refer to, such as its operator and its custom resources. The
// inventory does not record which manifest an object came from.
func (l Leftover) isNamedAfter(a cniAgent) bool {
	return slices.ContainsFunc(append(a.knownNames(), a.Metadata.Name), func(name string) bool { return strings.Contains(l.key, name) })
}

// uses reports whether the DaemonSet's pods refer to an object, or get permissions from it.
func (a cniAgent) uses(l Leftover, all []Leftover) bool {
	bindsAccount := func(binding Leftover) bool {
		subjects := binding.object.Object["subjects"]
		return hasString(subjects, a.Metadata.Namespace) && hasString(subjects, a.Spec.Template.Spec.ServiceAccountName)
	}
	switch l.object.GetKind() {
	case "ConfigMap", "Secret", "ServiceAccount":
		return l.object.GetNamespace() == a.Metadata.Namespace && hasString(a.Spec.Template.Spec, l.object.GetName())
	case "RoleBinding", "ClusterRoleBinding":
		return bindsAccount(l)
	case "Role", "ClusterRole":
		return slices.ContainsFunc(all, func(binding Leftover) bool {
			return bindsAccount(binding) && hasString(binding.object.Object["roleRef"], l.object.GetName())
		})
	}
	return false
}

// hasString reports whether any field of a Kubernetes value is the given name.
func hasString(value any, name string) bool {
	data, _ := json.Marshal(value) // it was decoded from JSON
	return name != "" && strings.Contains(string(data), `:"`+name+`"`)
}
