package patches_test

import (
	"errors"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

func TestLaterLayersWinAndFiltersApply(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "control-plane-1", "worker-1")
	l.AddCluster(t, "prod", "control-plane-1", "worker-1")
	config := ok(l.SaveConfig(t.Context(), "test", fleet.Config{Name: "base", Contents: patchForAll(sysctl("vm.a", "config"))}))(t)
	ok(l.Assign(t.Context(), "test", "worker-1", client.AssignmentChange{Config: &config.Name}))(t)
	l.setPatches(t, onCluster("prod"), fleet.Patch{Name: "a", Text: sysctl("vm.a", "cluster")}, fleet.Patch{Name: "b", Text: sysctl("vm.b", "first")}, fleet.Patch{Name: "c", Text: sysctl("vm.b", "second")})
	l.setPatches(t, onRole("prod", fleet.Worker), fleet.Patch{Name: "a", Text: sysctl("vm.a", "role")}, fleet.Patch{Name: "only", Text: sysctl("vm.r", "worker")})
	l.setPatches(t, onServer("worker-1"),
		fleet.Patch{Name: "arm", Architecture: fleet.ARM64, Text: sysctl("vm.arm", "1")},
		fleet.Patch{Name: "cloud", Provider: fleet.HetznerCloud, Text: sysctl("vm.cloud", "1")},
		fleet.Patch{Name: "plane", Role: fleet.ControlPlane, Text: sysctl("vm.plane", "1")},
		fleet.Patch{Name: "off", Off: true, Text: sysctl("vm.off", "1")},
		fleet.Patch{Name: "robot", Provider: fleet.HetznerRobot, Architecture: fleet.AMD64, Role: fleet.Worker, Text: sysctl("vm.robot", "1")})
	worker, plane := l.MachineConfigYAML(t, "worker-1"), l.MachineConfigYAML(t, "control-plane-1")
	for _, tc := range []struct {
		why, config, text string
		there             bool
	}{
		{"the config comes after cluster and role", worker, "vm.a: config", true},
		{"the later patch of a layer wins", worker, "vm.b: second", true},
		{"a role's layer is for its servers", worker, "vm.r: worker", true},
		{"and for no others", plane, "vm.r", false},
		{"without a config the cluster's layer stays", plane, "vm.a: cluster", true},
		{"all limits are met", worker, "vm.robot", true},
		{"another architecture", worker, "vm.arm", false},
		{"another provider", worker, "vm.cloud", false},
		{"another role", worker, "vm.plane", false},
		{"switched off", worker, "vm.off", false},
	} {
		if got := strings.Contains(strings.ReplaceAll(tc.config, `"`, ""), tc.text); got != tc.there {
			t.Errorf("%s: %q is there: %t", tc.why, tc.text, got)
		}
	}

	if _, err := l.MovePatch(t.Context(), "test", onCluster("prod"), "c", 0, patches.SaveOptions{}); err != nil || !strings.Contains(l.MachineConfigYAML(t, "control-plane-1"), "first") {
		t.Errorf("moved to the front, it is not overridden: %v", err)
	}
}

func TestPatchesAreAddedChangedMovedSwitchedAndRemoved(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.AddCluster(t, "prod")
	ctx, ref := t.Context(), onCluster("prod")
	names := func(layer fleet.Layer, err error) func(want ...string) {
		return func(want ...string) {
			t.Helper()
			must(t, err)
			got := []string{}
			for _, p := range layer.Patches {
				name := p.Name
				if p.Off {
					name += " off"
				}
				got = append(got, name)
			}
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("patches (-want +got):\n%s", diff)
			}
		}
	}
	patch := func(name string) fleet.Patch { return fleet.Patch{Name: name, Text: sysctl("vm."+name, "1")} }
	names(l.AddPatch(ctx, "ada", ref, patch("b"), -1, patches.SaveOptions{}))("b")
	names(l.AddPatch(ctx, "ada", ref, patch("a"), 0, patches.SaveOptions{Reason: "first things first"}))("a", "b")
	if got := l.LastEvent(t, "cluster.patches.save"); !strings.HasPrefix(got, "ada: cluster prod, revision ") || !strings.HasSuffix(got, ": patch a added (first things first)") {
		t.Error(got)
	}
	names(l.AddPatch(ctx, "ada", ref, patch("c"), 99, patches.SaveOptions{}))("a", "b", "c")
	names(l.MovePatch(ctx, "ada", ref, "a", 99, patches.SaveOptions{}))("b", "c", "a")
	names(l.EditLayer(ctx, "ada", ref, patches.SaveOptions{}, turnOff(ref, "c")))("b", "c off", "a")
	names(l.UpdatePatch(ctx, "ada", ref, "b", func(p *fleet.Patch) { p.Name, p.Role = "b2", fleet.Worker }, patches.SaveOptions{}))("b2", "c off", "a")
	names(l.RemovePatch(ctx, "ada", ref, "a", patches.SaveOptions{}))("b2", "c off")

	_, err := l.AddPatch(ctx, "test", ref, patch("b2"), -1, patches.SaveOptions{})
	refused(t, "the name is taken", err, fleet.Conflict, "b2", "another name")
	_, err = l.RemovePatch(ctx, "test", ref, "nope", patches.SaveOptions{})
	refused(t, "no such patch", err, fleet.NotFound, `no patch "nope"`, "it has b2, c")
	_, err = l.AddPatch(ctx, "test", patches.LayerRef{Scope: "planet", Owner: "prod"}, patch("x"), -1, patches.SaveOptions{})
	refused(t, "no such scope", err, fleet.Invalid, "planet", "use cluster, role, config or server")
	_, err = l.AddPatch(ctx, "test", onRole("prod", "boss"), patch("x"), -1, patches.SaveOptions{})
	refused(t, "no such role", err, fleet.Invalid, "boss", "controlplane")
	_, err = l.AddPatch(ctx, "test", onCluster("nope"), patch("x"), -1, patches.SaveOptions{})
	refused(t, "no such cluster", err, fleet.NotFound, "nope", "")
	for _, tc := range []struct {
		why  string
		p    fleet.Patch
		text string
	}{
		{"no name", fleet.Patch{Text: "a: 1"}, "DNS label"},
		{"an unknown role", fleet.Patch{Name: "x", Text: "a: 1", Role: "boss"}, "unknown role"},
		{"an unknown architecture", fleet.Patch{Name: "x", Text: "a: 1", Architecture: "mips"}, "unknown architecture"},
		{"an unknown provider", fleet.Patch{Name: "x", Text: "a: 1", Provider: "aws"}, "unknown provider"},
		{"a zero byte", fleet.Patch{Name: "x", Text: "a: \x00"}, "NUL byte"},
		{"not YAML", fleet.Patch{Name: "x", Text: "machine: [\n"}, `patch "x"`},
		{"nothing that Talos knows, though for servers that nobody has", fleet.Patch{Name: "x", Text: "machine: {nonsense: 1}", Architecture: fleet.ARM64}, "nonsense"},
	} {
		_, err := l.AddPatch(ctx, "test", ref, tc.p, -1, patches.SaveOptions{})
		refused(t, tc.why, err, fleet.Invalid, tc.text, itself)
	}
}

func TestOwnVariablesOfLaterScopesWin(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1", "worker-2")
	l.AddCluster(t, "prod", "worker-1", "worker-2")
	ctx := t.Context()
	_, err := l.SetVariable(ctx, "test", onCluster("prod"), "hostname", "x", patches.SaveOptions{})
	refused(t, "a built in name", err, fleet.Invalid, "built in", "another name")
	_, err = l.SetVariable(ctx, "test", onCluster("prod"), "Not-A-Name", "x", patches.SaveOptions{})
	refused(t, "no name", err, fleet.Invalid, "Not-A-Name", "a-z")
	ok(l.SetVariable(ctx, "test", onCluster("prod"), "pool", "blue", patches.SaveOptions{}))(t)

	if got := l.LastEvent(t, "cluster.patches.save"); strings.Contains(got, "blue") || !strings.HasSuffix(got, ": variable pool set") {
		t.Errorf("the event says %q", got)
	}
	ok(l.UpdateCluster(ctx, "test", "prod", client.ClusterChange{PrivateNetwork: ptr("10.0.0.0/22")}))(t)
	l.setPatches(t, onRole("prod", fleet.Worker), fleet.Patch{Name: "pool", Text: sysctl("vm.pool", "${pool}-${private_prefix}")})
	ok(l.SetVariable(ctx, "test", onServer("worker-2"), "pool", "green", patches.SaveOptions{}))(t)

	for name, want := range map[string]string{"worker-1": "vm.pool: blue-22", "worker-2": "vm.pool: green-22"} {
		if got := l.MachineConfigYAML(t, name); !strings.Contains(got, want) {
			t.Errorf("%s lacks %q", name, want)
		}
	}

	_, err = l.UnsetVariable(ctx, "test", onCluster("prod"), "pool", patches.SaveOptions{})
	refused(t, "worker-1 needs it", err, fleet.Invalid, "cluster prod would break server worker-1: role worker of prod, patch \"pool\"", "draft")
	_, err = l.UnsetVariable(ctx, "test", onCluster("prod"), "nope", patches.SaveOptions{})
	refused(t, "there is none", err, fleet.NotFound, "nope", itself)
}

func TestASaveThatWouldBreakServersNamesThem(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	names := []string{"worker-1", "worker-2", "worker-3", "worker-4", "worker-5", "worker-6", "worker-7", "worker-8", "control-plane-1"}
	l.RentServers(t, names...)
	c := l.AddCluster(t, "prod", names...)
	l.AddCluster(t, "other")
	ctx := t.Context()
	ok(l.SetVariable(ctx, "test", onServer("worker-8"), "pool", "blue", patches.SaveOptions{}))(t)
	_, err := l.AddPatch(ctx, "test", onCluster("prod"), fleet.Patch{Name: "pool", Text: "machine:\n  sysctls:\n    vm.pool: ${pool}\n", Role: fleet.Worker}, -1, patches.SaveOptions{})
	refused(t, "seven of nine", err, fleet.Invalid, "cluster prod would break 7 of 9 servers: worker-1, worker-2, worker-3, worker-4, worker-5 and 2 more: cluster prod, patch \"pool\": line 3", "draft")
	breaks, yes := errors.AsType[*patches.BrokenServersError](err)
	if !yes || len(breaks.Groups) != 1 || len(breaks.Groups[0].Servers) != 7 || breaks.Total != 9 {
		t.Fatalf("breaks %+v", breaks)
	}

	if layer, _, err := l.Layer(ctx, onCluster("prod")); err != nil || !layer.Empty() {
		t.Errorf("it was saved: %+v, %v", layer, err)
	}
	_, err = l.UpdateCluster(ctx, "test", "prod", client.ClusterChange{KubernetesVersion: ptr("v1.20.0")})
	refused(t, "a version that Talos does not run", err, fleet.Invalid, "1.20.0", itself)
	ok(l.AddPatch(ctx, "test", onCluster("prod"), fleet.Patch{Name: "trim", Text: "apiVersion: v1alpha1\nkind: TrimConfig\nname: all\nschedule: weekly\n"}, -1, patches.SaveOptions{Draft: true}))(t)
	_, err = l.SetLayer(ctx, "test", onCluster("prod"), fleet.Contents{Patches: []fleet.Patch{{Name: "host", Text: "apiVersion: v1alpha1\nkind: HostnameConfig\nauto: \"off\"\nhostname: ${hostname}\n"}}}, patches.SaveOptions{})
	must(t, err)
	_, err = l.UpdateCluster(ctx, "test", c.ID, client.ClusterChange{TalosVersion: ptr("v1.11.0"), KubernetesVersion: ptr("v1.33.0")})
	refused(t, "a document that is too new for the version", err, fleet.Invalid, "this change of cluster prod would break all 9 servers", "")
	if strings.Contains(fleet.HintOf(err), "draft") {
		t.Errorf("hint %q: a cluster's record has no draft", fleet.HintOf(err))
	}
	_, err = l.AddPatch(ctx, "test", onCluster("other"), fleet.Patch{Name: "x", Text: "machine: {nonsense: 1}"}, -1, patches.SaveOptions{})
	refused(t, "a cluster without servers", err, fleet.Invalid, "cluster other", "draft")
}

func TestAServerThatIsBrokenAlreadyDoesNotKeepOthersFromBeingChanged(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1", "worker-2")
	l.AddCluster(t, "prod", "worker-1", "worker-2")
	ctx := t.Context()
	l.setPatches(t, onCluster("prod"), fleet.Patch{Name: "mac", Text: sysctl("vm.product", "${product}")})
	worker := ok(l.Store.Server(ctx, "worker-1"))(t)
	worker.Product = "" // the provider no longer reports it
	two := ok(l.Store.Server(ctx, "worker-2"))(t)
	ok(l.Store.SyncServers(ctx, worker.AccountID, []fleet.Server{worker, two}, nil, time.Now()))(t)
	if _, err := l.Renderer.MachineConfig(ctx, ok(l.Store.Server(ctx, "worker-1"))(t)); err == nil {
		t.Fatal("worker-1 is not broken")
	}
	ok(l.AddPatch(ctx, "test", onCluster("prod"), fleet.Patch{Name: "other", Text: sysctl("vm.x", "1")}, -1, patches.SaveOptions{}))(t)
	_, err := l.UpdatePatch(ctx, "test", onCluster("prod"), "mac", func(p *fleet.Patch) { p.Text = sysctl("vm.product", "${nobody}") }, patches.SaveOptions{})
	refused(t, "the patch at fault becomes no better", err, fleet.Invalid, "would break all 2 servers", "")
	ok(l.UpdatePatch(ctx, "test", onCluster("prod"), "mac", func(p *fleet.Patch) { p.Text = sysctl("vm.product", "x") }, patches.SaveOptions{}))(t)
}

func TestADraftIsInEffectNowhereUntilItIsPublished(t *testing.T) {
	tier.Race(t)
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1")
	l.AddCluster(t, "prod", "worker-1")
	ctx, ref := t.Context(), onCluster("prod")
	ok(l.AddPatch(ctx, "ada", ref, fleet.Patch{Name: "a", Text: sysctl("vm.a", "1")}, -1, patches.SaveOptions{}))(t)
	broken := fleet.Patch{Name: "b", Text: "machine: {nonsense: 1}\n"}
	layer := ok(l.AddPatch(ctx, "ada", ref, broken, -1, patches.SaveOptions{Draft: true}))(t)
	if layer.Draft == "" || layer.Draft == layer.Revision || strings.Contains(l.MachineConfigYAML(t, "worker-1"), "nonsense") {
		t.Fatalf("layer %+v", layer)
	}

	_, draft, err := l.Layer(ctx, ref)
	if err != nil || len(draft.Patches) != 2 {
		t.Errorf("the draft has %d patches, %v", len(draft.Patches), err)
	}
	_, err = l.Publish(ctx, "ada", ref, patches.SaveOptions{})
	refused(t, "it is broken", err, fleet.Invalid, "nonsense", "")
	ok(l.UpdatePatch(ctx, "bob", ref, "b", func(p *fleet.Patch) { p.Text = sysctl("vm.b", "1") }, patches.SaveOptions{Draft: true}))(t)

	if all := ok(l.Drafts(ctx))(t); len(all) != 1 || all[0].Title != "cluster prod" || all[0].LayerRef != ref || all[0].Stale {
		t.Errorf("drafts %+v", all)
	}
	ok(l.AddPatch(ctx, "eve", ref, fleet.Patch{Name: "c", Text: sysctl("vm.c", "1")}, -1, patches.SaveOptions{}))(t)
	if all := ok(l.Drafts(ctx))(t); len(all) != 1 || !all[0].Stale {
		t.Errorf("drafts %+v", all)
	}

	_, err = l.Publish(ctx, "ada", ref, patches.SaveOptions{})
	refused(t, "eve's change would be lost", err, fleet.Conflict, "changed since its draft", "or discard it")
	_, err = l.EditLayer(ctx, "bob", ref, patches.SaveOptions{Draft: true}, turnOff(ref, "a"))
	refused(t, "nor does bob take it back by the way", err, fleet.Conflict, "changed since its draft", "compare draft with current")
	current, _, _ := l.Layer(ctx, ref)
	ok(l.AddPatch(ctx, "bob", ref, fleet.Patch{Name: "c", Text: sysctl("vm.c", "1")}, -1, patches.SaveOptions{Draft: true, Base: current.Revision}))(t)
	published := ok(l.Publish(ctx, "ada", ref, patches.SaveOptions{Reason: "tested"}))(t)
	if published.Draft != "" || len(published.Patches) != 3 || !strings.Contains(l.MachineConfigYAML(t, "worker-1"), "vm.b") {
		t.Errorf("published %+v", published)
	}

	if got := l.LastEvent(t, "cluster.patches.publish"); !strings.HasPrefix(got, "ada: cluster prod, draft published, revision ") || !strings.HasSuffix(got, "(tested)") {
		t.Error(got)
	}
	_, err = l.Publish(ctx, "ada", ref, patches.SaveOptions{})
	refused(t, "there is none any more", err, fleet.NotFound, "no draft", itself)
	ok(l.RemovePatch(ctx, "ada", ref, "a", patches.SaveOptions{Draft: true}))(t)

	if layer = ok(l.Discard(ctx, "ada", ref, patches.SaveOptions{}))(t); layer.Draft != "" || len(layer.Patches) != 3 {
		t.Errorf("discarded %+v", layer)
	}
	var verbs []string
	for _, r := range ok(l.Revisions(ctx, ref))(t) {
		verbs = append(verbs, r.Actor+" "+r.Verb)
	}

	if diff := cmp.Diff([]string{"ada discard", "ada draft", "ada publish", "bob draft", "eve save", "bob draft", "ada draft", "ada save"}, verbs); diff != "" {
		t.Errorf("history (-want +got):\n%s", diff)
	}
}

func TestANewConfigMayBeADraft(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.AddCluster(t, "prod")
	ctx := t.Context()
	c := ok(l.SaveConfigWithOptions(ctx, "ada", fleet.Config{Name: "base", Contents: patchForAll("machine: {nonsense: 1}")}, patches.SaveOptions{Draft: true}))(t)
	if c.Draft == "" || c.Revision != "" || !c.Empty() {
		t.Errorf("config %+v", c)
	}
	c = ok(l.Store.Config(ctx, "base"))(t)
	if c.Draft == "" || !c.Empty() || c.UpdatedAt.IsZero() {
		t.Errorf("config %+v", c)
	}
	ok(l.UpdatePatch(ctx, "ada", onConfig("base"), "all", func(p *fleet.Patch) { p.Text = sysctl("vm.a", "1") }, patches.SaveOptions{Draft: true}))(t)
	ok(l.Publish(ctx, "ada", onConfig("base"), patches.SaveOptions{}))(t)
	if c = ok(l.Store.Config(ctx, "base"))(t); c.PatchText("all") == "" || c.Draft != "" {
		t.Errorf("config %+v", c)
	}
}

func TestASaveOnAnOldRevisionIsAConflict(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.AddCluster(t, "prod")
	ctx, ref := t.Context(), onCluster("prod")
	first := l.setPatches(t, ref, fleet.Patch{Name: "a", Text: sysctl("vm.a", "1")})
	second := l.setPatches(t, ref, fleet.Patch{Name: "a", Text: sysctl("vm.a", "2")})
	_, err := l.RemovePatch(ctx, "test", ref, "a", patches.SaveOptions{Base: first.Revision})
	refused(t, "on the first", err, fleet.Conflict, "concurrently", "save again")
	ok(l.EditLayer(ctx, "test", ref, patches.SaveOptions{Base: second.Revision}, turnOff(ref, "a")))(t)
	third, _, _ := l.Layer(ctx, ref)
	ok(l.RemovePatch(ctx, "test", ref, "a", patches.SaveOptions{Base: third.Revision[:12]}))(t) // abbreviated, as displayed
}

func TestTwoSavesAtOnceLoseNothing(t *testing.T) {
	tier.Race(t)
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1")
	l.AddCluster(t, "prod", "worker-1")

	// A second process on the same database, which the first one's lock does not cover.
	other := patches.New(patches.NewRenderer(l.Store, l.Factory, 1<<20))
	var wg sync.WaitGroup
	for i, all := range []*patches.Layers{l.Layers, other, l.Layers, other, l.Layers, other} {
		wg.Go(func() {
			name := string(rune('a' + i))
			ref := []patches.LayerRef{onCluster("prod"), onServer("worker-1")}[i%2]
			if _, err := all.AddPatch(t.Context(), "test", ref, fleet.Patch{Name: name, Text: sysctl("vm."+name, "1")}, -1, patches.SaveOptions{}); err != nil {
				t.Error(err)
			}
		})
	}

	wg.Wait()
	text := l.MachineConfigYAML(t, "worker-1")
	for _, name := range []string{"a", "b", "c", "d", "e", "f"} {
		if !strings.Contains(text, "vm."+name) {
			t.Errorf("the patch %s is lost", name)
		}
	}
}

// Each change works alone, but together they would break a server, so one is rejected.
func TestTwoChangesThatDoNotGoTogetherAreNotBothSaved(t *testing.T) {
	tier.Race(t)
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1")
	l.AddCluster(t, "prod", "worker-1")
	ctx := t.Context()
	ok(l.SetVariable(ctx, "test", onCluster("prod"), "pool", "blue", patches.SaveOptions{}))(t)
	other := patches.New(patches.NewRenderer(l.Store, l.Factory, 1<<20))
	refused := 0
	_, err := other.EditLayer(ctx, "test", onServer("worker-1"), patches.SaveOptions{}, func(c *fleet.Contents) error {
		// The variable is removed between the check and the write.
		if refused++; refused == 1 {
			if _, err := l.UnsetVariable(ctx, "test", onCluster("prod"), "pool", patches.SaveOptions{}); err != nil {
				return err
			}
		}
		c.Patches = []fleet.Patch{{Name: "pool", Text: sysctl("vm.pool", "${pool}")}}
		return nil
	})
	if fleet.KindOf(err) != fleet.Invalid || refused != 2 {
		t.Errorf("after %d checks: %v", refused, err)
	}
}

func TestNothingIsWrittenWhenTheDatabaseFailsInTheMiddle(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1")
	l.AddCluster(t, "prod", "worker-1")
	ctx := t.Context()
	before := l.MachineConfigYAML(t, "worker-1")
	events := len(ok(l.Store.Events(ctx, store.EventFilter{}))(t))
	if _, err := l.Store.SQLite().ExecContext(ctx, `CREATE TRIGGER broken BEFORE INSERT ON events BEGIN SELECT RAISE(ABORT, 'disk on fire'); END`); err != nil {
		t.Fatal(err)
	}
	for name, save := range map[string]func() error{
		"a layer": func() error {
			_, err := l.AddPatch(ctx, "test", onCluster("prod"), fleet.Patch{Name: "a", Text: sysctl("vm.a", "1")}, -1, patches.SaveOptions{})
			return err
		},
		"a config": func() error {
			_, err := l.SaveConfig(ctx, "test", fleet.Config{Name: "base"})
			return err
		},
		"an assignment": func() error {
			_, err := l.Assign(ctx, "test", "worker-1", client.AssignmentChange{Hostname: ptr("other"), Patch: ptr(sysctl("vm.b", "1"))})
			return err
		},
		"a cluster": func() error {
			_, err := l.UpdateCluster(ctx, "test", "prod", client.ClusterChange{PrivateNetwork: ptr("10.0.0.0/8")})
			return err
		},
	} {
		if err := save(); err == nil || !strings.Contains(err.Error(), "disk on fire") {
			t.Errorf("%s: %v", name, err)
		}
	}

	if _, err := l.Store.SQLite().ExecContext(ctx, `DROP TRIGGER broken`); err != nil {
		t.Fatal(err)
	}
	if l.MachineConfigYAML(t, "worker-1") != before || len(ok(l.Store.Configs(ctx))(t)) != 0 || len(ok(l.Revisions(ctx, onCluster("prod")))(t)) != 0 || len(ok(l.Store.Events(ctx, store.EventFilter{}))(t)) != events {
		t.Error("something was written")
	}
}

// A default config that needs something no example server has must not block changes to the cluster's patches.
func TestAnUnrelatedMistakeDoesNotBlockAChange(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1")
	l.AddCluster(t, "prod", "worker-1")
	ctx := t.Context()
	ok(l.SetVariable(ctx, "test", onServer("worker-1"), "pool", "blue", patches.SaveOptions{}))(t)
	config := ok(l.SaveConfig(ctx, "test", fleet.Config{Name: "base", Contents: patchForAll(sysctl("vm.pool", "${pool}"))}))(t)
	ok(l.UpdateCluster(ctx, "test", "prod", client.ClusterChange{Config: &config.Name}))(t)
	ok(l.Assign(ctx, "test", "worker-1", client.AssignmentChange{Cluster: ptr("")}))(t) // now no layer defines the variable
	ok(l.AddPatch(ctx, "test", onCluster("prod"), fleet.Patch{Name: "a", Text: sysctl("vm.a", "1")}, -1, patches.SaveOptions{}))(t)
	_, err := l.AddPatch(ctx, "test", onCluster("prod"), fleet.Patch{Name: "b", Text: "machine: {nonsense: 1}"}, -1, patches.SaveOptions{})
	refused(t, "its own mistakes count", err, fleet.Invalid, "nonsense", "draft")
	_, err = l.SetLayer(ctx, "test", onRole("prod", fleet.Worker), fleet.Contents{Patches: []fleet.Patch{{Name: "b", Text: "machine: {nonsense: 1}"}}}, patches.SaveOptions{})
	refused(t, "a role's too", err, fleet.Invalid, "nonsense", "draft")
}

func turnOff(ref patches.LayerRef, name string) patches.Edit {
	return patches.UpdatePatchEdit(ref, name, func(p *fleet.Patch) { p.Off = true })
}
