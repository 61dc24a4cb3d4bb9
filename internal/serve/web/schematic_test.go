package web_test

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"golang.org/x/net/html"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
)

func (l *lab) schematicParts(t *testing.T, name string) fleet.Customization {
	t.Helper()
	v, err := l.store.Schematic(t.Context(), name)
	must(t, err)
	c, err := l.app.Manager.ParseCustomization(v)
	must(t, err)
	return c
}

// visibleExtensions returns the visible extensions and the checked ones among them.
func visibleExtensions(p *parsedPage) (shown, ticked []string) {
	for _, n := range p.findAll(func(n *html.Node) bool { return attr(n, "name") == "extension" }) {
		li := n
		for li.Data != "li" {
			li = li.Parent
		}
		if hasAttr(li, "hidden") {
			continue
		}
		shown = append(shown, attr(n, "value"))
		if hasAttr(n, "checked") {
			ticked = append(ticked, attr(n, "value"))
		}
	}
	return shown, ticked
}

func TestExtensionsAreFilteredAndPickedWithoutJavaScript(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.get(t, "/schematics", http.StatusOK).assertText(t, "No schematics yet", "Create a schematic")
	p := l.get(t, "/schematics/new", http.StatusOK)
	all, _ := visibleExtensions(p)
	if len(all) < 20 {
		t.Fatalf("the factory's list has %v", all)
	}

	fill := url.Values{"name": {"storage"}, "extension": {"siderolabs/zfs"}, "search": {"NVIDIA"}, "kernelArgs": {"quiet\r\n-console\r\n"}, "do": {"filter"}}
	p = l.submit(t, p, "/schematics", fill, http.StatusOK)
	shown, ticked := visibleExtensions(p)
	if !slices.Equal(ticked, []string{"siderolabs/zfs"}) || len(shown) < 2 || len(shown) > 30 || !strings.Contains(strings.Join(shown[1:], " "), "nvidia") {
		t.Errorf("after a search %v are shown, %v ticked", shown, ticked)
	}

	fill.Set("do", "save")
	fill["extension"] = []string{"siderolabs/zfs", "siderolabs/iscsi-tools"}
	p = l.submit(t, p, "/schematics", fill, http.StatusOK)
	p.assertText(t, "Created schematic storage", "siderolabs/iscsi-tools", "-console", "Compatible", "metal-installer/", "No cluster or server uses it")
	if c := l.schematicParts(t, "storage"); !slices.Equal(c.Extensions, []string{"siderolabs/iscsi-tools", "siderolabs/zfs"}) || !slices.Equal(c.KernelArgs, []string{"quiet", "-console"}) {
		t.Errorf("it is %+v", c)
	}

	l.get(t, p.path+"?version=v1.6.0", http.StatusOK).assertText(t, "Talos v1.6.0")
	fill.Set("kernelArgs", "talos.config=https://user:secret-4711@example.com/")
	fill.Set("name", "secret")
	p = l.submit(t, l.get(t, "/schematics/new", http.StatusOK), "/schematics", fill, http.StatusPreconditionFailed)
	if p.assertText(t, "anyone with the schematic ID can read it"); l.hasSchematic(t, "secret") {
		t.Error("a schematic with a secret is kept")
	}
}

func (l *lab) hasSchematic(t *testing.T, name string) bool {
	t.Helper()
	_, err := l.store.Schematic(t.Context(), name)
	return err == nil
}

func TestASchematicIsChangedAndWhatTheFormDoesNotShowStays(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	const yaml = "customization:\n  meta: [{key: 12, value: x}]\n  systemExtensions: {officialExtensions: [siderolabs/gvisor]}\n"
	v, err := l.app.Manager.CreateSchematic(t.Context(), "admin", manage.SchematicEdit{Name: "storage", YAML: ptr(yaml)})
	must(t, err)
	at := "/schematics/" + v.ID
	first := l.get(t, at+"/edit", http.StatusOK)
	p := l.submit(t, first, at, url.Values{"extension": {"siderolabs/zfs"}, "bootloader": {"grub"}, "do": {"save"}}, http.StatusOK)
	p.assertText(t, "Updated schematic storage", "siderolabs/zfs", "META key 12", "grub")
	c := l.schematicParts(t, "storage")
	if !slices.Equal(c.Extensions, []string{"siderolabs/zfs"}) || len(c.Meta) != 1 || c.Bootloader != "grub" {
		t.Errorf("it is %+v", c)
	}

	// Another user changed it after the page was loaded.
	l.submit(t, first, at, url.Values{"extension": {"siderolabs/drbd"}, "do": {"save"}}, http.StatusConflict).assertText(t, "was modified concurrently")
	p = l.submit(t, l.get(t, at+"/edit?as=yaml", http.StatusOK), at, url.Values{"yaml": {"customization: {extraKernelArgs: [quiet]}"}, "do": {"save"}}, http.StatusOK)
	p.assertText(t, "quiet")
	p.assertNoText(t, "siderolabs/zfs")
	p = l.submit(t, l.get(t, at+"/edit?as=yaml", http.StatusOK), at, url.Values{"yaml": {"customisation: {}"}, "do": {"save"}}, http.StatusUnprocessableEntity)
	p.assertText(t, "unknown field customisation", "customization")

	if typed := defaultFormValues(p.form(t, at)).Get("yaml"); typed != "customisation: {}" {
		t.Errorf("what was typed is %q now", typed)
	}
}

func TestASchematicInUseIsNotDeleted(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c := l.addProdWithServers(t, "control-plane-1", "worker-1")
	v, err := l.app.Manager.CreateSchematic(t.Context(), "admin", manage.SchematicEdit{Name: "storage", Parts: &fleet.Customization{Extensions: []string{"zfs"}}})
	must(t, err)
	_, err = l.app.Manager.UpdateCluster(t.Context(), "admin", c.ID, client.ClusterChange{Schematic: &v.ID})
	must(t, err)
	p := l.get(t, "/schematics/"+v.ID, http.StatusOK)
	p.assertText(t, "prod", "worker-1", "assigned to its cluster", "Used by prod, 2 servers")
	if p.hasForm("/schematics/" + v.ID + "/delete") {
		t.Error("what is in use can be deleted")
	}
	l.get(t, "/schematics", http.StatusOK).assertText(t, "prod, 2 servers")
	_, err = l.app.Manager.UpdateCluster(t.Context(), "admin", c.ID, client.ClusterChange{Schematic: ptr("")})
	must(t, err)
	p = l.get(t, "/schematics/"+v.ID, http.StatusOK)
	l.submit(t, p, "/schematics/"+v.ID+"/delete", oneValue("confirm", "storag"), http.StatusUnprocessableEntity).assertText(t, "confirmation required")
	l.submit(t, p, "/schematics/"+v.ID+"/delete", oneValue("confirm", "storage"), http.StatusOK).assertText(t, "Deleted schematic storage")
	if l.hasSchematic(t, "storage") {
		t.Error("it is still there")
	}
}
