package machineconfig

import (
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/parse"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// Servers share the generated base config. One server's patch must not leak into another's config, in any order.
func TestAPatchChangesNoOtherServer(t *testing.T) {
	t.Parallel()
	for _, patch := range []Patch{
		{"own", "cluster: {controlPlane: {endpoint: https://10.0.0.99:6443}}"},
		{"own", "machine: {install: {grubUseUKICmdline: false}}"},
	} {
		plain, patched := newInput(t, "v1.13.9", "v1.36.3", fleet.Worker), newInput(t, "v1.13.9", "v1.36.3", fleet.Worker, patch)
		for _, order := range [][]Input{{plain, patched, plain}, {patched, plain, patched}} {
			c := NewCache(0)
			for i, in := range order {
				in.Variables = Variables{"hostname": []string{"a", "b", "c"}[i]}
				got, err := c.Render(in)
				if err != nil {
					t.Fatal(err)
				}
				if want, err := Render(in); err != nil || string(got) != string(want) {
					t.Errorf("%s, rendered as number %d: %v\n%s", patch.Text, i+1, err, got)
				}
			}
		}
	}
}

func TestACopyOfADocumentSharesNothing(t *testing.T) {
	t.Parallel()
	all := []config.Document{&v1alpha1.Config{}}
	for _, kind := range schema.Kinds(NewestTalos())[1:] {
		c, err := configloader.NewFromBytes([]byte("apiVersion: v1alpha1\nkind: " + kind.Kind + "\n"))
		if err == nil { // VethConfig is invalid without names
			all = append(all, c.Documents()...)
		}
	}
	for _, d := range all {
		populate(reflect.ValueOf(d))
		for _, path := range sharedPaths(reflect.ValueOf(d), reflect.ValueOf(parse.Clone(d)), d.Kind()) {
			t.Error(path)
		}
	}
}

func TestTwoLoadsOfAConfigShareNothing(t *testing.T) {
	t.Parallel()
	for _, talos := range []string{"v1.13.9", "v1.14.1"} {
		text, err := Render(newInput(t, talos, "v1.36.3", fleet.ControlPlane, Patch{"pod", "machine: {pods: [{metadata: {name: a}, spec: {containers: [{name: a, image: a}]}}]}"}))
		if err != nil {
			t.Fatal(err)
		}
		var earlier []config.Document
		for range 3 {
			c, err := loadConfig(text)
			if err != nil {
				t.Fatal(err)
			}
			for i, d := range earlier {
				for _, path := range sharedPaths(reflect.ValueOf(d), reflect.ValueOf(c.Documents()[i]), d.Kind()) {
					t.Error(talos, path)
				}
			}
			earlier = c.Documents()
			if _, same, err := WithEndpoint(text, "https://other.example.com"); err != nil || same {
				t.Errorf("%s: the config has the other endpoint already: %t, %v", talos, same, err)
			}
		}
	}
}

func TestAValueThatTalosCannotCopyIsRefused(t *testing.T) {
	t.Parallel()
	for _, value := range []string{"{since: 2026-01-01}", "{80: http}"} {
		patch := "machine:\n  pods:\n    - metadata:\n        annotations: " + value + "\n"
		in := newInput(t, "v1.13.9", "v1.36.3", fleet.Worker, Patch{"pod", patch})
		if _, err := Render(in); fleet.KindOf(err) != fleet.Invalid || !strings.Contains(err.Error(), "line 4") {
			t.Errorf("a patch with %s: %v", value, err)
		}
		in.SkipValidation = true
		if _, err := Render(in); err != nil {
			t.Errorf("a backup of a saved patch with %s: %v", value, err)
		}
		if _, err := Redact([]byte("version: v1alpha1\n" + patch)); fleet.KindOf(err) != fleet.Invalid {
			t.Errorf("a node's config with %s: %v", value, err)
		}
	}
}

// populate sets every pointer, slice and map reachable from v to a non-empty value.
func populate(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		populate(v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			if f := v.Field(i); f.CanSet() {
				populate(f)
			}
		}
	case reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		populate(v.Index(0))
	case reflect.Map:
		value := reflect.New(v.Type().Elem()).Elem()
		populate(value)
		v.Set(reflect.MakeMap(v.Type()))
		v.SetMapIndex(reflect.New(v.Type().Key()).Elem(), value)
	}
}

// sharedPaths returns the paths at which a and b refer to the same memory.
func sharedPaths(a, b reflect.Value, path string) (all []string) {
	if a.Kind() == reflect.Slice && a.Cap() == 0 || a.Type() == reflect.TypeFor[netip.Addr]() { // neither can be written to
		return nil
	}
	switch a.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Map:
		if !a.IsNil() && a.Pointer() == b.Pointer() && a.Type().Elem().Size() > 0 {
			return []string{path}
		}
	}
	switch a.Kind() {
	case reflect.Pointer, reflect.Interface:
		if !a.IsNil() {
			return sharedPaths(a.Elem(), b.Elem(), path)
		}
	case reflect.Struct:
		for i := range a.NumField() {
			all = append(all, sharedPaths(a.Field(i), b.Field(i), path+"."+a.Type().Field(i).Name)...)
		}
	case reflect.Slice:
		for i := range a.Len() {
			all = append(all, sharedPaths(a.Index(i), b.Index(i), path+"[]")...)
		}
	case reflect.Map:
		for _, key := range a.MapKeys() {
			all = append(all, sharedPaths(a.MapIndex(key), b.MapIndex(key), path+"{}")...)
		}
	}
	return all
}
