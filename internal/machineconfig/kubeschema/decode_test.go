package kubeschema

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/runtime"
	scheduler "k8s.io/kube-scheduler/config/v1"
	credentials "k8s.io/kubelet/config/v1"
	kubelet "k8s.io/kubelet/config/v1beta1"
)

// linkedMinor is the minor version of the k8s.io modules in go.mod.
const linkedMinor = 36

var realTypes = map[string]reflect.Type{
	kubeletType:                                 reflect.TypeFor[kubelet.KubeletConfiguration](),
	"kubelet.CredentialProviderConfig":          reflect.TypeFor[credentials.CredentialProviderConfig](),
	"kube-scheduler.KubeSchedulerConfiguration": reflect.TypeFor[scheduler.KubeSchedulerConfiguration](),
	"kube-scheduler.NodeResourcesFitArgs":       reflect.TypeFor[scheduler.NodeResourcesFitArgs](),
	"kube-scheduler.PodTopologySpreadArgs":      reflect.TypeFor[scheduler.PodTopologySpreadArgs](),
}

// The field paths come from the real types, so a field missing from the table also fails the test.
func TestEveryFieldAcceptsTheSameValuesAsTheRealConverter(t *testing.T) {
	samples := []any{
		nil, "", "text", "250", "30s", "1d", "1Gi", " 1Gi", "1GB", "YQ==", "2026-01-31T12:00:00Z", 0, 250, -1, 250.0, 0.5, true,
		[]any{},
		[]any{"text"},
		[]any{1},
		[]any{nil},
		[]any{map[string]any{}},
		map[string]any{},
		map[string]any{"other": "1"},
		map[string]any{"other": 1},
	}
	for root, typ := range realTypes {
		places := fieldPaths(typ)
		if len(places) < 10 {
			t.Fatalf("%s has only the places %v", root, places)
		}
		for _, place := range places {
			for _, sample := range samples {
				content := nestAtPath(place, sample).(map[string]any)
				err := runtime.DefaultUnstructuredConverter.FromUnstructuredWithValidation(content, reflect.New(typ).Interface(), true)

				k := &checker{}
				decoder{minor: linkedMinor, onWrongType: "fails"}.strict().decode(k.newFile(root, content, ""), root)
				if (err == nil) != (len(k.faults) == 0) {
					t.Errorf("%s = %#v: the converter says %v, the table %v", strings.Join(place, "."), sample, err, k.faults)
				}
			}
		}
	}
}

func fieldPaths(typ reflect.Type) (paths [][]string) {
	below := func(step string, inner reflect.Type) {
		paths = append(paths, []string{step})
		for _, p := range fieldPaths(inner) {
			paths = append(paths, slices.Concat([]string{step}, p))
		}
	}
	if _, decodesItself := reflect.PointerTo(typ).MethodByName("UnmarshalJSON"); decodesItself {
		return nil
	}

	switch {
	case typ.Kind() == reflect.Pointer:
		return fieldPaths(typ.Elem())
	case typ.Kind() == reflect.Slice && typ.Elem().Kind() != reflect.Uint8:
		below("[]", typ.Elem())
	case typ.Kind() == reflect.Map:
		below("key", typ.Elem())
	case typ.Kind() == reflect.Struct:
		for f := range typ.Fields() {
			if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
				below(name, f.Type)
			} else {
				paths = append(paths, fieldPaths(f.Type)...)
			}
		}
	}
	return paths
}

func nestAtPath(path []string, sample any) any {
	switch {
	case len(path) == 0:
		return sample
	case path[0] == "[]":
		return []any{nestAtPath(path[1:], sample)}
	}
	return map[string]any{path[0]: nestAtPath(path[1:], sample)}
}
