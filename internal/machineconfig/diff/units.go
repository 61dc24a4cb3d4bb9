package diff

import (
	"reflect"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// differingUnits computes Diff.V1Alpha1Units. If the library cannot decode one of the documents, it returns the units that have
// a change in d.
func differingUnits(a, b []document, d *Diff) []string {
	x, okX := decodeV1Alpha1(a)
	y, okY := decodeV1Alpha1(b)
	if okX && okY {
		return compareUnits(x, y)
	}
	var out []string
	for _, doc := range d.Documents {
		if doc.Kind != v1alpha1Kind {
			continue
		}
		for _, c := range doc.Changes {
			out = append(out, rebootCheckUnit(c.Field))
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// rebootCheckUnit returns the enclosing field that Talos' reboot check compares as a whole: machine.network for
// machine.network.interfaces[].mtu.
func rebootCheckUnit(field string) string {
	steps := strings.Split(strings.ReplaceAll(field, "[]", ""), ".")
	depth := 1
	if steps[0] == "machine" {
		depth = 2
		if len(steps) > 1 && steps[1] == "features" {
			depth = 3
		}
	}
	return strings.Join(steps[:min(depth, len(steps))], ".")
}

// decodeV1Alpha1 returns nil and true if there is no v1alpha1 document.
func decodeV1Alpha1(docs []document) (out *v1alpha1.Config, ok bool) {
	for _, d := range docs {
		if d.kind == v1alpha1Kind {
			out = &v1alpha1.Config{}
			return out, safeDecode(d.root, reflect.ValueOf(out)) == nil
		}
	}
	return nil, true
}

// compareUnits returns the units that differ by reflect.DeepEqual, as in Talos.
func compareUnits(a, b *v1alpha1.Config) []string {
	if a == nil || b == nil {
		return nil // no check runs without an old config, and a missing new one is rejected
	}
	return differingFields(reflect.ValueOf(a), reflect.ValueOf(b), "")
}

// differingFields returns the fields of two struct pointers that differ. It descends into machine and machine.features.
func differingFields(a, b reflect.Value, path string) []string {
	if a.IsNil() || b.IsNil() {
		if a.IsNil() == b.IsNil() {
			return nil
		}
		return []string{path}
	}
	var out []string
	for i := range a.Elem().NumField() {
		name, _, _ := strings.Cut(a.Elem().Type().Field(i).Tag.Get("yaml"), ",")
		x, y, fieldPath := a.Elem().Field(i), b.Elem().Field(i), fleet.JoinFieldPath(path, name)
		switch {
		case fieldPath == "machine" || fieldPath == "machine.features":
			out = append(out, differingFields(x, y, fieldPath)...)
		case !reflect.DeepEqual(x.Interface(), y.Interface()):
			out = append(out, fieldPath)
		}
	}
	return out
}
