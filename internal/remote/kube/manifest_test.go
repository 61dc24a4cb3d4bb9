package kube_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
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
	d, err := l.ApplyManifest(l.Context(), manifest("one"), kube.ApplyOptions{DryRun: true})
	if err != nil || !d.New || d.Object != "ConfigMap kube-system/of-talos" {
		t.Fatalf("%+v, %v", d, err)
	}
	if d, err = l.ApplyManifest(l.Context(), manifest("one"), kube.ApplyOptions{}); err != nil || !d.New {
		t.Fatalf("a look has made it: %+v, %v", d, err)
	}
	if d, err = l.ApplyManifest(l.Context(), manifest("one"), kube.ApplyOptions{}); err != nil || !d.Empty() {
		t.Errorf("it differs from itself: %+v, %v", d, err)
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
	d, err = l.ApplyManifest(l.Context(), manifest("two"), kube.ApplyOptions{ForceConflicts: true})
	if err != nil || d.New || !slices.Equal(d.Before, []string{"data.Corefile: by hand"}) || !slices.Equal(d.After, []string{"data.Corefile: two"}) {
		t.Errorf("it differs in %+v, %v", d, err)
	}
	if is, err = maps.Get(l.Context(), "of-talos", metav1.GetOptions{}); err != nil || is.Data["own"] != "kept" || is.Data["Corefile"] != "two" || len(is.Annotations) != 1 {
		t.Errorf("it has %v, %v, %v", is.Data, is.Annotations, err)
	}
}

func TestChangesOfOtherToolsAreKept(t *testing.T) {
	l := newRealLab(t)
	const rotate = `{"stringData": {"word": "rotated"}}`
	for name, c := range map[string]struct {
		manager string
		how     types.PatchType
		patch   string
		kept    bool
	}{
		"patched":  {"kubectl-patch", types.MergePatchType, rotate, true},
		"applied":  {"kubectl", types.ApplyPatchType, `{"apiVersion": "v1", "kind": "Secret", "stringData": {"word": "rotated"}}`, true},
		"adopted":  {"helm", types.MergePatchType, `{"metadata": {"labels": {"chart": "2"}}}`, true},
		"labelled": {"kubectl-label", types.MergePatchType, `{"metadata": {"labels": {"team": "a"}}}`, false},
		"by-talos": {"talos", types.MergePatchType, rotate, false},
	} {
		apply := func(word string, opts kube.ApplyOptions) kube.Drift {
			d, err := l.ApplyManifest(l.Context(), map[string]any{
				"apiVersion": "v1", "kind": "Secret", "metadata": map[string]any{"name": name},
				"stringData": map[string]any{"word": word, "user": "same"},
			}, opts)
			if err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			return d
		}
		apply("first", kube.ApplyOptions{})
		opts := metav1.PatchOptions{FieldManager: c.manager}
		if c.how == types.ApplyPatchType {
			opts.Force = new(true)
		}
		if _, err := l.admin.CoreV1().Secrets("default").Patch(l.Context(), name, c.how, []byte(c.patch), opts); err != nil {
			t.Fatal(err)
		}

		d := apply("second", kube.ApplyOptions{})
		if got := fmt.Sprint(d.Before, d.After); got != "[data.word: (old value)] [data.word: (new value)]" {
			t.Errorf("%s: the drift is %s", name, got)
		}
		stillDiffers := !apply("second", kube.ApplyOptions{ForceConflicts: true}).Empty()
		if stillDiffers != c.kept || slices.Contains(d.ChangedBy, c.manager) != c.kept {
			t.Errorf("%s: kept is %t, changed by %v", name, stillDiffers, d.ChangedBy)
		}
		if !apply("second", kube.ApplyOptions{DryRun: true}).Empty() {
			t.Errorf("%s: a forced apply did not overwrite it", name)
		}
	}
}

func TestARefusedManifestHasKubernetesReason(t *testing.T) {
	l := newRealLab(t)
	for _, c := range []struct{ fields, want string }{
		{`"kind": "ConfigMap", "metadata": {"name": "a", "namespace": "nosuch"}`, `namespaces "nosuch" not found`},
		{`"kind": "ConfigMap", "metadata": {"name": "a"}, "date": {}`, ".date: field not declared"},
		{`"kind": "Service", "metadata": {"name": "a"}`, "spec.ports: Required value"},
		{`"kind": "Secret", "metadata": {"name": "a"}, "stringData": {"pin": 4711}`, "not a string"},
		{`"kind": "Secret", "metadata": {"name": "a"}, "data": {"pin": "4711!"}`, "illegal base64"},
		{`"kind": "ConfigMap", "metadata": {}`, "no metadata.name"},
	} {
		var manifest map[string]any
		if err := json.Unmarshal([]byte(`{"apiVersion": "v1", `+c.fields+`}`), &manifest); err != nil {
			t.Fatal(err)
		}
		_, err := l.ApplyManifest(l.Context(), manifest, kube.ApplyOptions{})
		if text := fmt.Sprint(err); !strings.Contains(text, c.want) || strings.Contains(text, "4711") || fleet.KindOf(err) == fleet.Unavailable {
			t.Errorf("%s: %v (%v)", c.fields, err, fleet.KindOf(err))
		}
	}
}
