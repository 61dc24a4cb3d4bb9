package kubetest

import (
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// AggregateRoles fills the ClusterRoles view, edit and admin with the rules that Kubernetes ships for them. They are empty without
// kube-controller-manager.
func (s *Server) AggregateRoles(t *testing.T) {
	t.Helper()
	roles := s.Admin(t).RbacV1().ClusterRoles()
	for _, name := range []string{"view", "edit", "admin"} { // each includes the one before
		role, err := roles.Get(t.Context(), name, metav1.GetOptions{})
		if err != nil {
			t.Fatal(err)
		}
		parts, err := roles.List(t.Context(), metav1.ListOptions{LabelSelector: metav1.FormatLabelSelector(&role.AggregationRule.ClusterRoleSelectors[0])})
		if err != nil {
			t.Fatal(err)
		}

		role.Rules = nil
		for _, part := range parts.Items {
			role.Rules = append(role.Rules, part.Rules...)
		}
		if _, err := roles.Update(t.Context(), role, metav1.UpdateOptions{}); err != nil {
			t.Fatal(err)
		}
	}
}
