package fleet

import "slices"

// KubernetesPrefix begins the users, groups, roles and bindings that the manager defines in Kubernetes. So a name that somebody
// chooses for a person or token never matches a binding that was made for somebody else.
const KubernetesPrefix = "talos-manager:"

// The Kubernetes groups of the manager's roles.
const (
	ReaderGroup        = KubernetesPrefix + "reader"
	OperatorGroup      = KubernetesPrefix + "operator"
	AdministratorGroup = KubernetesPrefix + "administrator"
)

// KubernetesRights are the rights that were chosen for a kubeconfig.
type KubernetesRights struct {
	Role      string // Kubernetes' ClusterRole view, edit or admin
	Namespace string // "" means the whole cluster
}

// KubernetesRoles returns the values of KubernetesRights.Role, the lowest first.
func KubernetesRoles() []string { return []string{"view", "edit", "admin"} }

// Check returns an Invalid error if the rights cannot be given.
func (r KubernetesRights) Check() error {
	switch {
	case r.Role == "":
		return Errorf(Invalid, "a namespace requires a role").WithHint("choose view, edit or admin")
	case !slices.Contains(KubernetesRoles(), r.Role):
		return Errorf(Invalid, "invalid kubeconfig role %q", r.Role).WithHint("choose view, edit or admin")
	case r.Namespace != "":
		return CheckName("namespace", r.Namespace)
	case r.Role == "edit": // Talos exempts kube-system from pod security
		return Errorf(Invalid, "the role \"edit\" requires a namespace: cluster-wide, it allows root access to the control planes").
			WithHint("specify a namespace, or choose admin")
	}
	return nil
}

// Group returns the group that has the rights.
func (r KubernetesRights) Group() string {
	switch {
	case r.Namespace != "":
		return KubernetesPrefix + r.Role + ":" + r.Namespace
	case r.Role == "admin":
		return AdministratorGroup
	}
	return ReaderGroup
}
