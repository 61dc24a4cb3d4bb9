package recipe

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

type recipeUse struct {
	recipe string
	params Params
}

// Recipes reproduce the examples of the reference README and guides in testdata/reference.
func TestTheReferencesExamplesAreReproduced(t *testing.T) {
	used := map[string]bool{}
	for _, tc := range []struct {
		files string // applied in order
		talos string // the newest version with the old syntax
		uses  []recipeUse
	}{
		{"basic", "v1.11.6", []recipeUse{{"cpu-governor", Params{"method": "install"}}, {"hostname", nil}, {"sysctls", Params{"sysctls": Params{"vm.max_map_count": 262144}}}}},
		{"kubespan", "v1.12.4", []recipeUse{{"kubespan", nil}}},
		{"disk-encryption", "v1.10.9", []recipeUse{{"disk-encryption", nil}}},
		{"openebs", "v1.13.9", []recipeUse{{"openebs-localpv", nil}}},
		{"registry", "v1.11.6", []recipeUse{{"registry-auth", Params{"registry": "registry.example.com", "username": "robot", "password": "secret"}}}},
		{"vswitch", "v1.11.6", []recipeUse{{"hostname", nil}, {"vswitch-vlan", Params{"interface": "eth0"}}}},
		{"containerd-metrics", "v1.13.9", []recipeUse{{"containerd-metrics", nil}}},
		{"containerd-metrics", "v1.13.9", []recipeUse{{"containerd", Params{"metrics": "0.0.0.0:11234"}}}},
		{"pause-image", "v1.7.7", []recipeUse{{"pause-image", Params{"image": "registry.k8s.io/pause:3.8"}}}},
		{"custom-ca", "v1.7.7", []recipeUse{{"custom-ca", Params{"certificates": testCAPEM()}}}},
		{"rotation-add", "v1.10.9", []recipeUse{{"disk-encryption-rotation", rotationParams("add")}}},
		{"rotation-remove", "v1.10.9", []recipeUse{{"disk-encryption-rotation", rotationParams("remove")}}},
		{"key-kinds", "v1.10.9", []recipeUse{{"disk-encryption", Params{"state": "nodeID", "state_slot": 1, "ephemeral": "static", "passphrase": "supersecret"}}}},
		{"service-logs", "v1.14.1", []recipeUse{{"service-logs", Params{"destinations": "udp://127.0.0.1:12345/,tcp://host:5044/"}}}},
		{"service-logs-fluentbit", "v1.14.1", []recipeUse{{"service-logs", Params{"destinations": "tcp://10.200.0.138:5170"}}}},
		{"kernel-logs", "v1.14.1", []recipeUse{{"kernel-logs", Params{"destination": "tcp://host:5044/"}}}},
		{"nvidia", "v1.13.9", []recipeUse{{"nvidia-open", nil}}},
		{"nvidia", "v1.13.9", []recipeUse{{"nvidia-proprietary", nil}}},
		{"nvidia", "v1.13.9", []recipeUse{{"nvidia-fabric-manager", nil}}},
		{"nvidia-default-runtime", "v1.7.7", []recipeUse{{"nvidia-default-runtime", nil}}},
		{"mirrors", "v1.11.6", []recipeUse{{"registry-mirrors", Params{"mirrors": map[string]string{
			"docker.io": "http://10.5.0.1:5000", "gcr.io": "http://10.5.0.1:5003", "ghcr.io": "http://10.5.0.1:5004", "registry.k8s.io": "http://10.5.0.1:5001",
		}}}}},
		{"harbor", "v1.11.6", []recipeUse{{"harbor-mirror", Params{"url": "http://harbor"}}}},
		{"harbor harbor-auth", "v1.11.6", []recipeUse{{"harbor-mirror", Params{"url": "http://harbor", "username": "admin", "password": "password"}}}},
		{"rbac", "v1.11.6", []recipeUse{{"rbac", nil}}},
		{"cni-none", "v1.13.9", []recipeUse{{"cni-none", nil}}},
	} {
		var theirs []machineconfig.Patch
		for file := range strings.FieldsSeq(tc.files) {
			used[file] = true
			theirs = append(theirs, machineconfig.Patch{Name: file, Text: loadReference(t, file)})
		}
		// The oldest version uses the same syntax as tc.talos.
		for _, talos := range []string{"v1.6.8", tc.talos} {
			var ours []Result
			for _, u := range tc.uses {
				ours = append(ours, mustApply(t, u.recipe, talos, u.params))
			}
			for _, role := range roles {
				want, err := render(t, talos, role, theirs...)
				if err != nil {
					t.Fatalf("%s on %s: the reference itself: %v", tc.files, talos, err)
				}
				got, err := render(t, talos, role, patchesForRole(role, ours...)...)
				if err != nil || got.text != want.text {
					t.Errorf("%s on %s for a %s: %v\n%s\nwant\n%s", tc.files, talos, role, err, got.text, want.text)
				}
			}
		}
	}

	apart := []string{"kernel-logs-argument"} // tested separately below
	all, _ := filepath.Glob("testdata/reference/*.yaml")
	for _, path := range all {
		if name := strings.TrimSuffix(filepath.Base(path), ".yaml"); !used[name] && !slices.Contains(apart, name) {
			t.Errorf("nothing reproduces %s", name)
		}
	}
}

func loadReference(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile("testdata/reference/" + name + ".yaml")
	if err != nil {
		t.Fatal(err)
	}
	return strings.ReplaceAll(string(text), `"CERTIFICATES"`, quote(testCAPEM()))
}

func rotationParams(step string) Params {
	return Params{
		"volume": "EPHEMERAL", "step": step, "old_key": "static", "old_passphrase": "oldkey",
		"new_key": "static", "new_slot": 1, "new_passphrase": "newkey",
	}
}

// The reference puts the kernel argument in the config, and the recipe in the schematic. Both reach the kernel at the next upgrade.
func TestTheReferencesKernelArgumentIsInTheSchematic(t *testing.T) {
	c, err := render(t, "v1.11.6", roles[0], machineconfig.Patch{Name: "reference", Text: loadReference(t, "kernel-logs-argument")})
	if err != nil {
		t.Fatal(err)
	}
	got := mustApply(t, "kernel-logs", "v1.11.6", Params{"destination": "tcp://host:5044/", "early": true}).Schematic.KernelArgs
	if !slices.Equal(got, c.Machine().Install().ExtraKernelArgs()) {
		t.Errorf("got %q, want %q", got, c.Machine().Install().ExtraKernelArgs())
	}
}
