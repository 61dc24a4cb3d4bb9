package kube_test

import (
	"slices"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// A manifest takes over its own fields and leaves the rest. A dry run changes nothing.
func TestAManifestIsAppliedAsTalosDoes(t *testing.T) {
	l := newRealLab(t)
	manifest := func(value string) map[string]any {
		return map[string]any{
			"apiVersion": "v1", "kind": "ConfigMap", "metadata": map[string]any{"namespace": "kube-system", "name": "of-talos"},
			"data": map[string]any{"Corefile": value},
		}
	}
	d, err := l.ApplyManifest(l.Context(), manifest("one"), true)
	if err != nil || !d.New || d.Object != "ConfigMap kube-system/of-talos" {
		t.Fatalf("%+v, %v", d, err)
	}
	if d, err = l.ApplyManifest(l.Context(), manifest("one"), false); err != nil || !d.New {
		t.Fatalf("a look has made it: %+v, %v", d, err)
	}
	if d, err = l.ApplyManifest(l.Context(), manifest("one"), false); err != nil || !d.Empty() {
		t.Errorf("it differs from itself: %+v, %v", d, err)
	}

	owned := manifest("one") // as Talos itself applies it
	owned["metadata"].(map[string]any)["annotations"] = map[string]any{"config.k8s.io/owning-inventory": "talos-bootstrap-manifests-inventory"}
	if _, err := l.ApplyManifest(l.Context(), owned, false); err != nil {
		t.Fatal(err)
	}

	maps := l.admin.CoreV1().ConfigMaps("kube-system")
	is, err := maps.Get(l.Context(), "of-talos", metav1.GetOptions{})
	if err != nil {
		t.Fatal(err)
	}
	is.Data["Corefile"], is.Data["own"] = "by hand", "kept"
	if _, err := maps.Update(l.Context(), is, metav1.UpdateOptions{}); err != nil {
		t.Fatal(err)
	}
	d, err = l.ApplyManifest(l.Context(), manifest("two"), false)
	if err != nil || d.New || !slices.Equal(d.Before, []string{"data.Corefile: by hand"}) || !slices.Equal(d.After, []string{"data.Corefile: two"}) {
		t.Errorf("it differs in %+v, %v", d, err)
	}
	if is, err = maps.Get(l.Context(), "of-talos", metav1.GetOptions{}); err != nil || is.Data["own"] != "kept" || is.Data["Corefile"] != "two" || len(is.Annotations) != 1 {
		t.Errorf("it has %v, %v, %v", is.Data, is.Annotations, err)
	}
}

func TestAChangedSecretIsReportedWithoutItsValues(t *testing.T) {
	l := newRealLab(t)
	for _, c := range []struct {
		value   string
		changed bool
	}{{"one", true}, {"one", false}, {"two", true}} {
		d, err := l.ApplyManifest(l.Context(), map[string]any{
			"apiVersion": "v1", "kind": "Secret", "metadata": map[string]any{"name": "of-talos"}, "stringData": map[string]any{"token": c.value},
		}, false)
		if err != nil || slices.Contains(d.After, "data: (new values)") != c.changed || len(d.Before) > 0 {
			t.Errorf("%+v: from %q to %q, %v", c, d.Before, d.After, err)
		}
	}
}
