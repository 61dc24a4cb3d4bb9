package gitops_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/store"
)

// numberedText repeats a format, in which # stands for the number.
func numberedText(format string, count int) string {
	var text strings.Builder
	for i := range count {
		text.WriteString(strings.ReplaceAll(format, "#", strconv.Itoa(i)))
	}
	return text.String()
}

func manifestPatch(manifest string) string {
	return "cluster:\n  inlineManifests:\n    - name: a\n      contents: |" + strings.ReplaceAll("\n"+manifest, "\n", "\n        ") + "\n"
}

func sysctlsPatch(count int) string {
	return "machine:\n  sysctls:\n" + numberedText("    k#: v\n", count)
}

func doublingPatch(copies int) string {
	const path = "/machine/pods/0/spec/a"
	pods := strings.TrimPrefix(managetest.PodPatch("{a: "+strings.Repeat("x", 2000)+"}"), "machine: {pods: ")
	return "- {op: add, path: /machine/pods, value: " + pods +
		numberedText("- {op: copy, from: "+path+", path: "+path+"/k#}\n", copies)
}

// chartPatch resembles a rendered Helm chart. Cilium's has about 30 objects in 70 kB.
func chartPatch(objects int) string {
	env := numberedText("    - name: V#\n      valueFrom:\n        configMapKeyRef:\n          name: config\n          key: option-#\n", 25)
	return manifestPatch(numberedText("---\napiVersion: v1\nkind: Pod\nmetadata:\n  name: p#\nspec:\n  containers:\n  - env:\n"+env, objects))
}

type oversizedPatch struct{ name, text, want string }

func oversizedPatches() []oversizedPatch {
	return []oversizedPatch{
		{"aliases", managetest.PodPatch(managetest.NestedAliases(10)), "aliases expand"},
		{"depth", managetest.PodPatch(managetest.NestedMappings(5000)), "levels deep"},
		{"keys", sysctlsPatch(5001), "more than 5000 keys"},
		{"documents", numberedText("--- {apiVersion: v1alpha1, kind: DummyLinkConfig, name: d#}\n", 1001), "more than 1000 documents"},
		{"manifest", manifestPatch("kind: Secret\ndata: " + managetest.NestedAliases(10)), "of the manifest, aliases expand"},
		{"operations", strings.Repeat("- {op: add, path: /debug, value: true}\n", 1001), "more than 1000 JSON patch operations"},
		{"copies", doublingPatch(40), "copy and move operations add"},
		{"moves", strings.Repeat("- {op: move, from: /machine, path: /machine}\n", 51), "more than 50 copy and move"},
		{"variables", managetest.PodPatch(strings.Repeat("${long}", 1000)), "variables expand"},
		{"variables in aliases", managetest.PodPatch("[&a '${long}'" + strings.Repeat(", *a", 1000) + "]"), "variables expand"},
	}
}

var longValue = strings.Repeat("x", 10_000)

func contentsWithPatch(text string) fleet.Contents {
	return fleet.Contents{Patches: []fleet.Patch{{Name: "p", Text: text}}, Variables: map[string]string{"long": longValue}}
}

func filesWithPatch(text string) client.FleetFiles {
	return files(prodAnd(fmt.Sprintf("variables: {long: %s}\npatches: [{name: p, patch: %q}]", longValue, text)))
}

func TestOversizedPatchesAreRefusedOnEveryPath(t *testing.T) {
	t.Parallel()
	l, ctx, layer := newFilesLab(t), t.Context(), managetest.ClusterLayer("prod")
	for _, c := range oversizedPatches() {
		check := func(path string, got ...any) {
			if text := fmt.Sprint(got...); !strings.Contains(text, c.want) {
				t.Errorf("%s, %s: got %.300s, want %q", c.name, path, text, c.want)
			}
		}
		contents := contentsWithPatch(c.text)
		_, err := l.SetLayer(ctx, "test", layer, contents, patches.SaveOptions{Modernise: true})
		check("save", err)
		_, err = l.SaveConfig(ctx, "test", fleet.Config{Name: "new", Contents: contents})
		check("config", err)
		plan, err := l.Layers.Plan(ctx, patches.Change{Layers: []patches.LayerChange{{LayerRef: layer, Contents: contents}}}, patches.PlanOptions{})
		check("dry run", plan.Refusal, err)
		check("files", summarize(l.plan(filesWithPatch(c.text))))
		if strings.HasPrefix(c.name, "variables") {
			continue
		}
		_, err = l.Assign(ctx, "test", "db-1", client.AssignmentChange{Patch: &c.text})
		check("assign", err)
		check("lint", ok(patches.Lint(c.text, "v1.13", "", ""))(t))
		_, err = machineconfig.PatchFile([]byte("machine: {kubelet: {}}"), []machineconfig.Patch{{Name: "p", Text: c.text}})
		check("patch a file", err)
	}

	_, err := l.SetLayer(ctx, "test", layer, contentsWithPatch(sysctlsPatch(5001)), patches.SaveOptions{Draft: true})
	managetest.AssertRefused(t, "a draft", err, fleet.Invalid, "more than 5000 keys", "split it up")
	must(t, machineconfig.CheckLimits(chartPatch(300)))
}

func TestStoredPatchesPastTheLimitsStillApply(t *testing.T) {
	t.Parallel()
	l, ctx, layer := newFilesLab(t), t.Context(), managetest.ServerLayer("db-1")
	stored := store.LayerEdit{Scope: fleet.ScopeServer, OwnerID: ok(l.Store.Server(ctx, "db-1"))(t).ID, Verb: store.VerbSave, Actor: "test"}
	stored.Contents.Patches = []fleet.Patch{
		{Name: "copies", Text: doublingPatch(6)}, {Name: "keys", Text: sysctlsPatch(5001)}, {Name: "depth", Text: strings.Replace(managetest.PodPatch(managetest.NestedMappings(110)), "name: x", "name: deep", 1)},
	}
	must(t, l.Store.Edit(ctx, "save as an earlier release", nil, func(e *store.Edit) error {
		_, err := e.SaveLayer(ctx, stored)
		return err
	}))

	ok(l.SetVariable(ctx, "test", layer, "other", "value", patches.SaveOptions{}))(t)
	if !strings.Contains(l.MachineConfigYAML(t, "db-1"), "k5000: v") {
		t.Error("the stored patch is not rendered")
	}
	export := l.export()
	l.assertPlan("the export", files(export))
	l.assertPlan("a patch as a mapping", files(strings.Replace(export, "name: keys\n    patch: |", "name: keys\n    patch:", 1)))
	l.apply(strings.Replace(export, "9000", "9001", 1))
	l.assertRefused("an edited patch", files(strings.Replace(export, "k5000: v", "k5000: w", 1)), "more than 5000 keys")
}

func TestExportWarnsOfPatchesThatANewManagerRefuses(t *testing.T) {
	t.Parallel()
	l, ctx := newFilesLab(t), t.Context()
	stored := store.LayerEdit{Scope: fleet.ScopeServer, OwnerID: ok(l.Store.Server(ctx, "db-1"))(t).ID, Verb: store.VerbSave, Actor: "test"}
	for _, c := range []oversizedPatch{
		{"depth", managetest.PodPatch(managetest.NestedMappings(110)), "levels deep"},
		{"copies", doublingPatch(6), "copy and move operations add"},
		{"within the limits", doublingPatch(1), ""},
	} {
		stored.Contents = contentsWithPatch(c.text)
		must(t, l.Store.Edit(ctx, "save as an earlier release", nil, func(e *store.Edit) error {
			_, err := e.SaveLayer(ctx, stored)
			return err
		}))
		notes := strings.Join(ok(l.Files.Export(ctx, "test", client.ExportRequest{}))(t).Notes, "\n")
		if warned := strings.Contains(notes, `server db-1, patch "p"`); warned != (c.want != "") || !strings.Contains(notes, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, notes, c.want)
		}
	}
}

func TestCanceledRequestsStopBetweenDocuments(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, readErr := fleetfile.Read(ctx, files(prodFile).Files)
	_, renderErr := machineconfig.NewCache(0).RenderContext(ctx, machineconfig.Input{
		ClusterName: "a", Endpoint: "https://203.0.113.1:6443", Secrets: ok(managetest.Secrets())(t), TalosVersion: "v1.13.4", KubernetesVersion: "v1.35.2",
	})
	if !errors.Is(readErr, context.Canceled) || !errors.Is(renderErr, context.Canceled) {
		t.Errorf("got %v and %v", readErr, renderErr)
	}
}
