package web_test

import (
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
)

// submitServerAction opens the page of a server's action and submits its form.
func (l *lab) submitServerAction(t *testing.T, server, action string, fill url.Values, want int) *parsedPage {
	t.Helper()
	address := "/servers/" + l.serverNamed(t, server).ID + "/" + action
	return l.submit(t, l.get(t, address, http.StatusOK), address, fill, want)
}

func TestABadUUIDOffersASupportMailOrAnOverride(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.seedServerPages(t)
	override := func(uuid string, want int) *parsedPage {
		return l.submitServerAction(t, "board-1", "override-uuid", oneValue("uuid", uuid), want)
	}
	l.get(t, "/servers/board-1", http.StatusOK).assertText(t, "Request a valid one from Hetzner", "We need to have a proper UUID")
	override("11111111-1111-1111-1111-111111111111", http.StatusPreconditionFailed).assertText(t, "is mostly one character")

	const uuid = "5d3c1d7c-3a0f-4b5e-9c1e-0f6a2f2f8a11"
	p := override(uuid, http.StatusOK)
	p.assertText(t, "The next install uses UUID "+uuid, "replaces the mainboard’s")
	p.assertNoText(t, "Request a valid one from Hetzner")
	override("", http.StatusOK).assertText(t, "uses the mainboard’s UUID")
}

func TestAServerActionThatStartsAnOperationLeadsToItsRun(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.seedServerPages(t)
	vswitches, err := l.store.VSwitches(t.Context(), l.serverNamed(t, "board-1").AccountID)
	must(t, err)
	for _, c := range []struct {
		server, action string
		fill           url.Values
	}{
		{"used-1", "recover-uuid", nil}, // the form offers the UUID that Talos had
		{"board-1", "vswitch", oneValue("vswitch", vswitches[1].ID)},
		{"rack-70", "rescue", nil},
	} {
		p := l.submitServerAction(t, c.server, c.action, c.fill, http.StatusOK)
		if ops := l.operationsOf(t, c.server); len(ops) != 1 || ops[0].Kind != "server."+c.action || p.path != "/operations/"+ops[0].ID {
			t.Errorf("%s leads to %s, with the operations %+v", c.action, p.path, ops)
		}
	}
}

func TestAnAssignmentHasADiskRuleAndAPolicy(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.seedServerPages(t)
	s := l.serverNamed(t, "used-1")
	action := "/servers/" + s.ID + "/assign"
	fill := url.Values{"installDisk": {"rule"}, "diskRule": {"smallest,type=hdd,serial=BLANK*"}, "ephemeralDisk": {""}, "diskPolicy": {"clean-only"}, "hostname": {"db"}}
	l.submitServerAction(t, "used-1", "assign", fill, http.StatusOK).assertText(t, "is assigned as a worker, node name db")
	want := fleet.Assignment{ClusterID: s.Assignment.ClusterID, Role: fleet.Worker, Hostname: "db", InstallDisk: "rule:smallest,type=hdd,serial=BLANK*", DiskPolicy: fleet.CleanOnly}
	if got := l.serverNamed(t, "used-1").Assignment; got != want {
		t.Errorf("assignment %+v, want %+v", got, want)
	}
	l.get(t, "/servers/used-1/disks", http.StatusOK).assertText(t, "An install writes Talos to sdc")

	p := l.get(t, action+"?role=controlplane", http.StatusOK)
	form := defaultFormValues(p.form(t, action))
	if form.Get("installDisk") != "rule" || form.Get("diskRule") != "smallest,type=hdd,serial=BLANK*" || form.Get("role") != "controlplane" {
		t.Errorf("the form lacks the saved rule, or the role of its address: %v", form)
	}
	l.submit(t, p, action, oneValue("diskRule", "type=hdd"), http.StatusUnprocessableEntity).assertText(t, "disks of server ")
}

func TestANodeGetsASchematicAndConfigOfItsOwn(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.seedServerPages(t)
	before := l.serverNamed(t, "tab-node-1")
	must(t, l.store.SetNodeImage(t.Context(), before.ID, fleet.NodeImage{Schematic: fleet.VanillaSchematic, PlainSchematic: fleet.VanillaSchematic}))
	gpu, err := l.store.CreateSchematic(t.Context(), fleet.Schematic{Name: "gpu", YAML: "customization: {systemExtensions: {officialExtensions: [siderolabs/i915]}}"})
	must(t, err)

	l.submitServerAction(t, "tab-node-1", "assign", oneValue("schematic", gpu.ID), http.StatusOK).assertText(t, "lacks schematic gpu (i915)")
	want := before.Assignment
	if want.SchematicID = gpu.ID; l.serverNamed(t, "tab-node-1").Assignment != want {
		t.Errorf("assignment %+v, want %+v", l.serverNamed(t, "tab-node-1").Assignment, want)
	}
	must(t, l.store.SetState(t.Context(), before.ID, fleet.Unhealthy, fleet.Ready))
	for _, path := range []string{"/servers/" + before.ID, "/clusters/" + want.ClusterID, "/schematics/" + gpu.ID} {
		l.get(t, path, http.StatusOK).assertText(t, "lacks schematic gpu (i915)")
	}

	rendered, err := l.app.Operations.Renderer.MachineConfig(t.Context(), l.serverNamed(t, "tab-node-1"))
	must(t, err)
	must(t, l.store.SetConfigDrift(t.Context(), before.ID, 0, rendered.Hash(), rendered.HashWithoutImage()))
	contents := fleet.Contents{Patches: []fleet.Patch{{Name: "all", Text: "machine: {certSANs: [db.example.com]}"}}}
	config, err := l.store.CreateConfig(t.Context(), fleet.Config{Name: "db", Contents: contents}, "admin")
	must(t, err)
	l.submitServerAction(t, "tab-node-1", "assign", oneValue("config", config.ID), http.StatusOK).assertText(t, "does not run the saved machine config")
}

func TestAManualServerIsProbedMovedAndRemoved(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.seedServerPages(t)
	page := "/servers/" + l.serverNamed(t, "rack-70").ID
	l.get(t, page+"/rescue", http.StatusOK).assertNoText(t, "hard-reset") // only a person can restart it
	l.submitServerAction(t, "rack-70", "probe", nil, http.StatusOK).assertText(t, "192.0.2.70", "rescue system")

	p := l.submitServerAction(t, "rack-70", "move", oneValue("address", "rack-70.example.com"), http.StatusUnprocessableEntity)
	if p.assertText(t, "is not an IP address"); defaultFormValues(p.form(t, page+"/move")).Get("address") != "rack-70.example.com" {
		t.Error("what was typed is gone")
	}
	l.submit(t, p, page+"/move", oneValue("address", "192.0.2.71"), http.StatusOK).assertText(t, "rack-70 now uses the address 192.0.2.71:22", "SSH at 192.0.2.71:22")

	l.submitServerAction(t, "rack-70", "remove", oneValue("confirm", "rack-7"), http.StatusUnprocessableEntity).assertText(t, "confirmation required")
	if p = l.submitServerAction(t, "rack-70", "remove", oneValue("confirm", "rack-70"), http.StatusOK); p.path != "/servers" {
		t.Errorf("led to %s", p.path)
	}
	l.get(t, page, http.StatusNotFound)
}

// Releasing a node requires its name. If etcd may still count it, the user must also confirm that it has left.
func TestOnlyANodeIsReleasedByItsName(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.seedServerPages(t)
	s := l.serverNamed(t, "tab-node-1")
	_, err := l.store.ClaimBootstrap(t.Context(), s.Assignment.ClusterID, s.ID)
	must(t, err)
	must(t, l.store.MarkBootstrapped(t.Context(), s.Assignment.ClusterID, time.Now()))

	l.submitServerAction(t, s.Name, "release", oneValue("confirm", "tab-node-2"), http.StatusUnprocessableEntity).assertText(t, "confirmation required")
	l.submitServerAction(t, s.Name, "release", oneValue("confirm", s.Name), http.StatusPreconditionFailed).assertText(t, "it remains an etcd member until it leaves")
	l.submitServerAction(t, s.Name, "release", url.Values{"confirm": {s.Name}, "force": {"true"}}, http.StatusOK).assertText(t, "tab-node-1 is now unassigned")
	l.submitServerAction(t, "used-1", "release", nil, http.StatusOK).assertText(t, "used-1 is now unassigned")
}

func TestEveryLinkOfAServersMenuOpensAPage(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.seedServerPages(t)
	for _, server := range []string{"used-1", "tab-node-1", "rack-70"} {
		opened := 0
		for _, a := range descendantsByTag(l.get(t, "/servers/"+server, http.StatusOK).byID("server-head"), "a") {
			if href := attr(a, "href"); hasAncestor(a, "details") && strings.HasPrefix(href, "/servers/") {
				l.get(t, href, http.StatusOK)
				opened++
			}
		}
		if opened < 4 {
			t.Errorf("the menu of %s has %d links", server, opened)
		}
	}
}

func TestAConfigOnTrialIsKeptFromTheServersPage(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.seedServerPages(t)
	s := l.serverNamed(t, "used-1")
	page := "/servers/" + s.ID
	if l.get(t, page, http.StatusOK).hasForm(page + "/keep") {
		t.Error("it tries nothing, and can keep that")
	}

	must(t, l.app.Operations.RecordTrial(t.Context(), s.ID, operation.Trial{Until: time.Now().Add(time.Hour), Patch: "swap", Layer: "cluster/prod"}))
	p := l.get(t, page, http.StatusOK)
	p.assertText(t, "used-1 runs patch swap of cluster/prod in try mode", "Revert now")
	l.submit(t, p, page+"/keep", nil, http.StatusOK)
	if all := l.operationsOf(t, s.Name); len(all) != 1 || all[0].Kind != "server.keep" {
		t.Errorf("operations %+v", all)
	}
}
