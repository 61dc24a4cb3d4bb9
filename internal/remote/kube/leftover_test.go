package kube_test

import (
	"slices"
	"testing"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// Talos' inventory reveals objects that are no longer in its manifests. They can be deleted unless another tool manages them.
func TestLeftoversOfTalosAreDeleted(t *testing.T) {
	l := newRealLab(t)
	const inventory = "talos-bootstrap-manifests-inventory"
	meta := func(name string, labels map[string]string) metav1.ObjectMeta {
		return metav1.ObjectMeta{Name: name, Labels: labels, Annotations: map[string]string{"config.k8s.io/owning-inventory": inventory}}
	}
	maps := l.admin.CoreV1().ConfigMaps("kube-system")
	for _, o := range []metav1.ObjectMeta{meta("left-now", nil), meta("left-wanted", nil), meta("left-to-helm", map[string]string{"app.kubernetes.io/managed-by": "Helm"}), {Name: "left-to-others"}} {
		if _, err := maps.Create(l.Context(), &corev1.ConfigMap{ObjectMeta: o, Data: map[string]string{"key": "value"}}, metav1.CreateOptions{}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := l.admin.RbacV1().ClusterRoles().Create(l.Context(), &rbacv1.ClusterRole{ObjectMeta: meta("system:left", nil)}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	known := map[string]string{
		"kube-system_left-now__ConfigMap": "", "default_left-unplaced__ConfigMap": "", "kube-system_left-wanted__ConfigMap": "", "kube-system_left-to-helm__ConfigMap": "", "kube-system_left-to-others__ConfigMap": "",
		"kube-system_left-long-ago__ConfigMap": "", "_system__left_rbac.authorization.k8s.io_ClusterRole": "", "_left_gone.example_Thing": "", "kube-system__Namespace": "", "__Namespace": "",
		"_kube-system__Namespace": "",
	}
	if _, err := maps.Create(l.Context(), &corev1.ConfigMap{ObjectMeta: metav1.ObjectMeta{Name: inventory}, Data: known}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}

	if _, err := l.admin.CoreV1().ConfigMaps("default").Create(l.Context(), &corev1.ConfigMap{ObjectMeta: meta("left-unplaced", nil)}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	if left, err := l.Leftovers(l.Context(), nil); err != nil || len(left) > 0 {
		t.Errorf("of a control plane that has no manifests yet, left are %v, %v", left, err)
	}

	wanted := []map[string]any{
		{"apiVersion": "v1", "kind": "ConfigMap", "metadata": map[string]any{"namespace": "kube-system", "name": "left-wanted"}},
		{"apiVersion": "v1", "kind": "ConfigMap", "metadata": map[string]any{"name": "left-unplaced"}}, // in the default namespace
	}
	found := func() (all []string) {
		left, err := l.Leftovers(l.Context(), wanted)
		if err != nil {
			t.Fatal(err)
		}
		for _, o := range left {
			all = append(all, o.Object+": "+o.KeepReason)
			if o.KeepReason != "" {
				continue
			}
			if err := l.DeleteLeftover(l.Context(), o); err != nil {
				t.Error(err)
			}
		}
		return all
	}
	if got, want := found(), []string{"ClusterRole system:left: ", "ConfigMap kube-system/left-now: ", "ConfigMap kube-system/left-to-helm: Helm now manages it"}; !slices.Equal(got, want) {
		t.Errorf("left are %q", got)
	}
	if got, want := found(), []string{"ConfigMap kube-system/left-to-helm: Helm now manages it"}; !slices.Equal(got, want) {
		t.Errorf("afterwards, left are %q", got)
	}
	is, err := maps.Get(l.Context(), inventory, metav1.GetOptions{})
	if _, exists := is.Data["kube-system_left-now__ConfigMap"]; err != nil || exists || len(is.Data) != len(known)-2 {
		t.Errorf("Talos still knows %v, %v", is.Data, err)
	}
}
