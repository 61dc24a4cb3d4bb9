package patches_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
)

// The preview covers the new contents, whether a save would be rejected, and a server's config with the origin of each line.
func TestALayerChangeIsPreviewedWithoutBeingWritten(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1")
	l.AddCluster(t, "prod", "worker-1")
	ref := onCluster("prod")
	l.setPatches(t, ref, fleet.Patch{Name: "a", Text: sysctl("vm.a", "1")})
	c := ok(l.PreviewEdit(t.Context(), ref, false, patches.AddPatchEdit(fleet.Patch{Name: "b", Text: sysctl("vm.b", "2")}, 0)))(t)
	must(t, l.CheckLayer(t.Context(), ref, c))
	p := ok(l.Preview(t.Context(), patches.Change{Layers: []patches.LayerChange{{LayerRef: ref, Contents: c}}}, "worker-1"))(t)
	at := slices.IndexFunc(strings.Split(p.YAML, "\n"), func(line string) bool { return strings.Contains(line, "vm.b:") })
	if at < 0 || p.LineOrigins[at] != `cluster prod, patch "b"` {
		t.Errorf("line %d, by %v:\n%s", at, p.LineOrigins, p.YAML)
	}
	if strings.Contains(l.MachineConfigYAML(t, "worker-1"), "vm.b") {
		t.Error("it was written")
	}
	c.Patches[0].Text = "machine:\n  sysctls: [1]\n"
	refused(t, "a list for a map", l.CheckLayer(t.Context(), ref, c), fleet.Invalid, `patch "b": line 2`, "draft")
	_, err := l.PreviewEdit(t.Context(), ref, false, patches.RemovePatchEdit(ref, "gone"))
	refused(t, "a patch that is not there", err, fleet.NotFound, "no patch", "it has a")
}

// Values that are used in secret fields stay hidden.
func TestVariablesOfAServerNameTheirLayer(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1")
	l.AddCluster(t, "prod", "worker-1")
	for layer, value := range map[patches.LayerRef]string{onCluster("prod"): "of-cluster", onServer("worker-1"): "of-server"} {
		ok(l.SetVariable(t.Context(), "test", layer, "registry", value, patches.SaveOptions{}))(t)
	}
	ok(l.SetVariable(t.Context(), "test", onCluster("prod"), "pass", "hidden-one", patches.SaveOptions{}))(t)
	ok(l.AddPatch(t.Context(), "test", onCluster("prod"), fleet.Patch{Name: "env", Text: "machine:\n  env:\n    PASSWORD: ${pass}\n"}, -1, patches.SaveOptions{}))(t)
	got := map[string]patches.VariableValue{}
	for _, v := range ok(l.Variables(t.Context(), "worker-1"))(t) {
		got[v.Name] = v
	}
	if v := got["registry"]; v.Value != "of-server" || v.SetBy != "server worker-1" {
		t.Errorf("the later layer wins: %+v", v)
	}
	if v := got["pass"]; v.Value != diff.Secret || v.SetBy != "cluster prod" {
		t.Errorf("a secret: %+v", v)
	}
	if v := got["server_name"]; v.Value != "worker-1" || v.SetBy != "" || v.Description == "" {
		t.Errorf("a built-in one: %+v", v)
	}
}

func TestLayersAreListedWithWhoUsesThem(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "control-plane-1", "worker-1", "worker-2")
	l.AddCluster(t, "prod", "control-plane-1", "worker-1", "worker-2")
	config := ok(l.SaveConfig(t.Context(), "test", fleet.Config{Name: "base", Contents: patchForAll(sysctl("vm.a", "1"))}))(t)
	ok(l.Assign(t.Context(), "test", "worker-1", client.AssignmentChange{Config: &config.Name}))(t)
	ok(l.AddPatch(t.Context(), "test", onServer("worker-2"), fleet.Patch{Name: "own", Text: sysctl("vm.b", "1")}, -1, patches.SaveOptions{Draft: true}))(t)
	var got []string
	for _, s := range ok(l.ListLayers(t.Context()))(t) {
		line := s.Title + ":" + strings.Repeat(" server", s.Servers) + " " + strings.Join(s.Patches, ",")
		if s.Draft != "" {
			line += "draft"
		}
		got = append(got, line)
	}

	want := []string{
		"config base: server all", "cluster prod: server server server ", "role controlplane of prod: server ", "role worker of prod: server server ",
		"server worker-2: server draft",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}

	u := ok(l.Usage(t.Context(), onConfig("base"), 2))(t)
	if u.Count != 1 || len(u.First) != 1 || u.First[0].Name != "worker-1" || !slices.Equal(u.Versions, ok(l.FormVersions(t.Context(), onConfig("base")))(t)) {
		t.Errorf("the config is used by %+v", u)
	}
	if u := ok(l.Usage(t.Context(), onCluster("prod"), 2))(t); u.Count != 3 || len(u.First) != 2 {
		t.Errorf("the cluster is used by %d servers with %d read, want 3 with 2", u.Count, len(u.First))
	}
}
