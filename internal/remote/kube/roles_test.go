package kube_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// allowed returns the requests that a member of group may make. Each is "VERB GROUP:RESOURCE[/SUBRESOURCE] [NAMESPACE]".
func (l *lab) allowed(group string, requests []string) (all []string) {
	l.Helper()
	reviews := l.clientset("anna", group).AuthorizationV1().SelfSubjectAccessReviews()
	for _, request := range requests {
		words := append(strings.Fields(request), "")
		a := &authorizationv1.ResourceAttributes{Verb: words[0], Namespace: words[2]}
		a.Group, a.Resource, _ = strings.Cut(words[1], ":")
		a.Resource, a.Subresource, _ = strings.Cut(a.Resource, "/")
		review, err := reviews.Create(l.Context(), &authorizationv1.SelfSubjectAccessReview{Spec: authorizationv1.SelfSubjectAccessReviewSpec{ResourceAttributes: a}}, metav1.CreateOptions{})
		if err != nil {
			l.Fatal(err)
		}
		if review.Status.Allowed {
			all = append(all, request)
		}
	}
	return all
}

func TestEachGroupMayDoWhatItsRoleSaysAndNoMore(t *testing.T) {
	viewShop := []string{"list :pods shop", "get :pods/log shop", "list apps:deployments shop"}
	editShop := []string{"get :secrets shop", "create :pods shop", "create :pods/exec shop", "create :serviceaccounts/token shop", "patch apps:deployments shop"}
	adminShop := []string{"create rbac.authorization.k8s.io:rolebindings shop"}
	read := []string{"list :pods kube-system", "list :nodes", "list :persistentvolumes", "list storage.k8s.io:storageclasses"}
	operate := []string{"patch :nodes", "create :pods/eviction kube-system"}
	administer := []string{
		"list :secrets kube-system", "create :pods kube-system", "get :nodes/proxy", "delete :nodes", "impersonate :users",
		"update certificates.k8s.io:certificatesigningrequests/approval", "create rbac.authorization.k8s.io:clusterrolebindings",
	}
	all := slices.Concat(viewShop, editShop, adminShop, read, operate, administer)

	onSimulatorAndReal(t, func(l *lab) {
		if l.real != nil {
			l.real.AggregateRoles(l.T)
		}
		if _, err := l.admin.CoreV1().Namespaces().Create(l.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: "shop"}}, metav1.CreateOptions{}); err != nil {
			l.Fatal(err)
		}
		if got := l.allowed(fleet.AdministratorGroup, all); len(got) > 0 {
			l.Errorf("without bindings, an administrator may %q", got)
		}
		for _, r := range []fleet.KubernetesRights{{Role: "view"}, {Role: "view", Namespace: "shop"}, {Role: "edit", Namespace: "shop"}, {Role: "admin", Namespace: "shop"}} {
			if err := l.BindRights(l.Context(), r); err != nil {
				l.Fatal(err)
			}
		}
		l.waitFor("the last binding counts", func() bool { return len(l.allowed("talos-manager:admin:shop", adminShop)) > 0 })

		for group, want := range map[string][]string{
			fleet.ReaderGroup:          slices.Concat(viewShop, read),
			fleet.OperatorGroup:        slices.Concat(viewShop, read, operate),
			fleet.AdministratorGroup:   all,
			"talos-manager:view:shop":  viewShop,
			"talos-manager:edit:shop":  slices.Concat(viewShop, editShop),
			"talos-manager:admin:shop": slices.Concat(viewShop, editShop, adminShop),
			"reader":                   nil,
		} {
			if got := l.allowed(group, all); !slices.Equal(got, want) {
				l.Errorf("%s may\n%q, want\n%q", group, got, want)
			}
		}

		err := l.BindRights(l.Context(), fleet.KubernetesRights{Role: "edit", Namespace: "shpo"})
		if fleet.KindOf(err) != fleet.NotFound || !strings.Contains(err.Error(), `no namespace "shpo"`) {
			l.Errorf("a namespace that does not exist: %v", err)
		}
		l.checkRolesAreRepaired()
	})
}

func (l *lab) checkRolesAreRepaired() {
	roles := l.admin.RbacV1().ClusterRoles()
	role, err := roles.Get(l.Context(), fleet.OperatorGroup, metav1.GetOptions{})
	if err != nil {
		l.Fatal(err)
	}
	want := len(role.Rules)
	role.Rules = append(role.Rules, rbacv1.PolicyRule{APIGroups: []string{""}, Resources: []string{"secrets"}, Verbs: []string{"get"}})
	if _, err := roles.Update(l.Context(), role, metav1.UpdateOptions{}); err != nil {
		l.Fatal(err)
	}

	var versions []string
	for range 2 {
		if err := l.ApplyRoles(l.Context()); err != nil {
			l.Fatal(err)
		}
		if role, err = roles.Get(l.Context(), fleet.OperatorGroup, metav1.GetOptions{}); err != nil || len(role.Rules) != want {
			l.Fatalf("the role has %+v: %v", role.Rules, err)
		}
		versions = append(versions, role.ResourceVersion)
	}
	if versions[0] != versions[1] {
		l.Errorf("applying the same roles again wrote them: %v", versions)
	}
}

func TestTheClockOfAnAPIServerIsRead(t *testing.T) {
	onSimulatorAndReal(t, func(l *lab) {
		var want time.Duration
		if l.real == nil {
			want = -7 * time.Minute
			l.sim.SetClockOffset("cp-1", want)
		}
		if got, err := l.ClockOffset(l.Context()); err != nil || (got-want).Abs() > 30*time.Second {
			l.Errorf("it is %s ahead, want %s: %v", got, want, err)
		}
	})
}
