package patches_test

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
)

// A service that would wait forever is reported before the install, and following the hint clears the report.
func TestStalledExtensionServicesAreReported(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1")
	l.AddCluster(t, "prod", "worker-1")
	schematic := func(name, extension string) {
		yaml := "customization:\n  systemExtensions:\n    officialExtensions: [" + extension + "]\n"
		ok(l.CreateSchematic(t.Context(), "test", manage.SchematicEdit{Name: name, YAML: &yaml}))(t)
		ok(l.Assign(t.Context(), "test", "worker-1", client.AssignmentChange{Schematic: &name}))(t)
	}
	waits := func() (texts []string) {
		for _, w := range l.Renderer.FindStalledServices(t.Context(), ok(l.Store.Server(t.Context(), "worker-1"))(t)) {
			texts = append(texts, w.Text+"; "+w.Hint)
		}
		return texts
	}
	if found := waits(); len(found) != 0 {
		t.Errorf("without extensions: %v", found)
	}

	schematic("qga", "siderolabs/qemu-guest-agent")
	if found := waits(); len(found) != 1 || !strings.Contains(found[0], "only virtual machines have") {
		t.Errorf("a guest agent on a dedicated server: %v", found)
	}
	l.setPatches(t, onServer("worker-1"))
	schematic("driven", "siderolabs/zfs, siderolabs/nvidia-container-toolkit-lts")

	if found := waits(); len(found) != 2 || !strings.Contains(found[0], "modules: [{name: zfs}]") || !strings.Contains(found[1], "kernel module nvidia") {
		t.Errorf("modules that nothing loads: %q", found)
	}
	l.setPatches(t, onServer("worker-1"), fleet.Patch{Name: "modules", Text: "machine: {kernel: {modules: [{name: zfs}, {name: nvidia}]}}"})
	if found := waits(); len(found) != 0 {
		t.Errorf("with them: %v", found)
	}

	schematic("tail", "siderolabs/tailscale")
	if found := waits(); len(found) != 1 || !strings.Contains(found[0], "kind: ExtensionServiceConfig, name: tailscale") {
		t.Errorf("a service without its configuration: %v", found)
	}
	l.setPatches(t, onServer("worker-1"), fleet.Patch{Name: "tail", Text: "apiVersion: v1alpha1\nkind: ExtensionServiceConfig\nname: tailscale\nenvironment: [TS_AUTHKEY=x]\n"})

	if found := waits(); len(found) != 0 {
		t.Errorf("with it: %v", found)
	}
}
