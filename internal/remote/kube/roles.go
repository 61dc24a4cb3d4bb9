package kube

import (
	"context"
	"encoding/json"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// readerRules add what Kubernetes' role "view" lacks: the objects outside of namespaces. They leave out Secrets, custom resources,
// which may hold secrets too, and nodes/proxy, which runs commands in pods.
func readerRules() []rbacv1.PolicyRule {
	read := func(group string, resources ...string) rbacv1.PolicyRule {
		return rbacv1.PolicyRule{APIGroups: []string{group}, Resources: resources, Verbs: []string{"get", "list", "watch"}}
	}
	return []rbacv1.PolicyRule{
		read("", "nodes", "persistentvolumes"),
		read("apiextensions.k8s.io", "customresourcedefinitions"),
		read("coordination.k8s.io", "leases"),
		read("metrics.k8s.io", "nodes", "pods"),
		read("networking.k8s.io", "ingressclasses"),
		read("node.k8s.io", "runtimeclasses"),
		read("scheduling.k8s.io", "priorityclasses"),
		read("storage.k8s.io", "csidrivers", "csinodes", "storageclasses", "volumeattachments"),
	}
}

// operatorRules allow kubectl cordon and drain. Operators create no pods: a pod can read the Secrets of its namespace.
func operatorRules() []rbacv1.PolicyRule {
	return []rbacv1.PolicyRule{
		{APIGroups: []string{""}, Resources: []string{"nodes"}, Verbs: []string{"patch"}},
		{APIGroups: []string{""}, Resources: []string{"pods/eviction"}, Verbs: []string{"create"}},
	}
}

// ApplyRoles creates or repairs the ClusterRoles and bindings of the groups of the manager's roles.
func (c *Cluster) ApplyRoles(ctx context.Context) error {
	const reader, operator = fleet.ReaderGroup, fleet.OperatorGroup
	for name, rules := range map[string][]rbacv1.PolicyRule{reader: readerRules(), operator: operatorRules()} {
		role := rbacv1.ClusterRole{TypeMeta: rbacType("ClusterRole"), ObjectMeta: ownObjectMeta(name), Rules: rules}
		if err := c.applyRBAC(ctx, "clusterroles/"+name, role); err != nil {
			return err
		}
	}

	for _, b := range []struct {
		name, role string
		groups     []string
	}{
		{fleet.KubernetesPrefix + "view", "view", []string{reader, operator}},
		{reader, reader, []string{reader, operator}},
		{operator, operator, []string{operator}},
		{fleet.AdministratorGroup, "cluster-admin", []string{fleet.AdministratorGroup}},
	} {
		binding := rbacv1.ClusterRoleBinding{
			TypeMeta: rbacType("ClusterRoleBinding"), ObjectMeta: ownObjectMeta(b.name), RoleRef: clusterRoleRef(b.role), Subjects: groupSubjects(b.groups...),
		}
		if err := c.applyRBAC(ctx, "clusterrolebindings/"+b.name, binding); err != nil {
			return err
		}
	}
	return nil
}

// BindRights gives r to the group r.Group(). The error is fleet.NotFound if its namespace does not exist.
func (c *Cluster) BindRights(ctx context.Context, r fleet.KubernetesRights) error {
	if r.Namespace == "" {
		return c.ApplyRoles(ctx)
	}
	binding := rbacv1.RoleBinding{
		TypeMeta: rbacType("RoleBinding"), ObjectMeta: ownObjectMeta(r.Group()), RoleRef: clusterRoleRef(r.Role), Subjects: groupSubjects(r.Group()),
	}
	err := c.applyRBAC(ctx, "namespaces/"+r.Namespace+"/rolebindings/"+r.Group(), binding)
	if fleet.KindOf(err) == fleet.NotFound {
		return fleet.Errorf(fleet.NotFound, "the cluster has no namespace %q", r.Namespace).
			WithHint("create it first: %s", fleet.ExternalCommand("kubectl create namespace %s", r.Namespace))
	}
	return err
}

// applyRBAC writes an object by server-side apply, which changes nothing if it is as wanted.
func (c *Cluster) applyRBAC(ctx context.Context, path string, object any) error {
	ctx, cancel := context.WithTimeout(ctx, c.timeout)
	defer cancel()
	body, err := json.Marshal(object)
	if err != nil {
		return err
	}

	err = c.core.RESTClient().Patch(types.ApplyPatchType).AbsPath(apiPath(rbacv1.SchemeGroupVersion.String()), path).
		Param("fieldManager", fieldManager).Param("force", "true").Body(body).Do(ctx).Error()
	if err != nil {
		return c.wrapError(ctx, err, "apply %s", path)
	}
	return nil
}

func rbacType(kind string) metav1.TypeMeta {
	return metav1.TypeMeta{APIVersion: rbacv1.SchemeGroupVersion.String(), Kind: kind}
}

func ownObjectMeta(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Name: name, Labels: map[string]string{"app.kubernetes.io/managed-by": fieldManager}}
}

func clusterRoleRef(name string) rbacv1.RoleRef {
	return rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: name}
}

func groupSubjects(groups ...string) (all []rbacv1.Subject) {
	for _, name := range groups {
		all = append(all, rbacv1.Subject{APIGroup: rbacv1.GroupName, Kind: rbacv1.GroupKind, Name: name})
	}
	return all
}
