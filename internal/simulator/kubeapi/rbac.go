package kubeapi

import (
	"slices"
	"strings"

	authorizationv1 "k8s.io/api/authorization/v1"
	rbacv1 "k8s.io/api/rbac/v1"
)

// isBound reports whether a ClusterRoleBinding, or a RoleBinding in the request's namespace, allows the request.
func (c *cluster) isBound(id identity, a authorizationv1.ResourceAttributes) bool {
	allows := func(subjects []rbacv1.Subject, role rbacv1.RoleRef) bool {
		return slices.ContainsFunc(subjects, id.isSubject) &&
			slices.ContainsFunc(c.rulesOf(role, a.Namespace), func(r rbacv1.PolicyRule) bool { return ruleAllows(r, a) })
	}
	for _, b := range listTyped[*rbacv1.ClusterRoleBinding](c, clusterRoleBindings, "") {
		if allows(b.Subjects, b.RoleRef) {
			return true
		}
	}
	return a.Namespace != "" && slices.ContainsFunc(listTyped[*rbacv1.RoleBinding](c, roleBindings, a.Namespace), func(b *rbacv1.RoleBinding) bool {
		return allows(b.Subjects, b.RoleRef)
	})
}

func (id identity) isSubject(s rbacv1.Subject) bool {
	return s.Kind == rbacv1.UserKind && s.Name == id.name || s.Kind == rbacv1.GroupKind && slices.Contains(id.groups, s.Name)
}

func (c *cluster) rulesOf(ref rbacv1.RoleRef, namespace string) []rbacv1.PolicyRule {
	if ref.Kind == "Role" {
		if role, ok := getTyped[*rbacv1.Role](c, roles, namespace, ref.Name); ok {
			return role.Rules
		}
		return nil
	}
	if role, ok := getTyped[*rbacv1.ClusterRole](c, clusterRoles, "", ref.Name); ok {
		return role.Rules
	}
	return builtInRules(ref.Name)
}

func ruleAllows(r rbacv1.PolicyRule, a authorizationv1.ResourceAttributes) bool {
	has := func(list []string, word string) bool {
		return slices.Contains(list, word) || slices.Contains(list, "*")
	}
	return has(r.Verbs, a.Verb) && has(r.APIGroups, a.Group) && has(r.Resources, strings.TrimSuffix(a.Resource+"/"+a.Subresource, "/")) &&
		(len(r.ResourceNames) == 0 || slices.Contains(r.ResourceNames, a.Name))
}

// builtInRules returns the rules of the ClusterRoles that Kubernetes ships for people, as far as the simulator has their resources.
func builtInRules(role string) []rbacv1.PolicyRule {
	rule := func(verbs, resources string) rbacv1.PolicyRule {
		return rbacv1.PolicyRule{APIGroups: []string{"*"}, Verbs: strings.Fields(verbs), Resources: strings.Fields(resources)}
	}
	const workloads = "configmaps daemonsets deployments events persistentvolumeclaims poddisruptionbudgets pods replicasets serviceaccounts services statefulsets"
	switch role {
	case "view":
		return []rbacv1.PolicyRule{rule("get list watch", workloads+" endpoints endpointslices namespaces pods/log")}
	case "edit":
		return append(builtInRules("view"), rule("*", workloads+" leases secrets pods/eviction pods/exec serviceaccounts/token"))
	case "admin":
		return append(builtInRules("edit"), rule("*", "roles rolebindings"))
	case "cluster-admin":
		return []rbacv1.PolicyRule{rule("*", "*")}
	}
	return nil
}
