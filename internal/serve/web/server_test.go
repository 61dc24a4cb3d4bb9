package web_test

import (
	"encoding/csv"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/net/html"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func descendantsByTag(n *html.Node, tag string) (all []*html.Node) {
	for d := range n.Descendants() {
		if d.Type == html.ElementNode && d.Data == tag {
			all = append(all, d)
		}
	}
	return all
}

func TestDisksAreDrawnWithWhatIsOnThem(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.seedServerPages(t)
	p := l.get(t, "/servers/"+l.serverNamed(t, "used-1").ID+"/disks", http.StatusOK)
	for disk, c := range map[string]struct {
		stretches int
		says      []string
	}{
		"nvme0n1": {4, []string{"install disk", "RAID md1", "EFI", "member of RAID md0", "boot loaders EFI/BOOT EFI/debian", "S64GNX0T", "Deleted by an install", "RAID array md1 raid1, 1 of its members missing already"}},
		"nvme1n1": {4, []string{"Changed by an install", "RAID array md0 raid1 loses a member: it is degraded", "its data is lost"}},
		"sda":     {4, []string{"EPHEMERAL", "Talos of node node-of-somebody in cluster elsewhere (https://10.9.8.7:6443)", "has a boot sector", "META on partition 2", "are hidden; nothing of it is lost"}},
		"sdb":     {4, []string{"LVM vg0", "LUKS 7d1f", "ZFS tank", "Ceph osd.3", "ceph_bluestore on sdb4"}},
		"sdc":     {1, []string{"blank", "EPHEMERAL disk", "Contents: Blank"}},
	} {
		drawn := p.byID("disk-" + disk)
		if drawn == nil {
			t.Fatalf("disk %s is not drawn", disk)
		}
		width, stretches := 0.0, 0
		for _, s := range descendantsByTag(descendantsByTag(drawn, "svg")[0], "svg") {
			w, err := strconv.ParseFloat(strings.TrimSuffix(attr(s, "width"), "%"), 64)
			must(t, err)
			if w < 2 {
				t.Errorf("disk %s: a stretch of %g %% cannot be seen", disk, w)
			}
			width, stretches = width+w, stretches+1
		}
		if stretches != c.stretches || width < 99.9 || width > 100.1 {
			t.Errorf("disk %s has %d stretches, %g %% wide together; want %d", disk, stretches, width, c.stretches)
		}
		for _, words := range c.says {
			if !strings.Contains(textOf(drawn), words) {
				t.Errorf("disk %s does not say %q: %s", disk, words, textOf(drawn))
			}
		}
	}

	p.assertText(t, "An install writes Talos to nvme0n1", "does not allow this: needs confirmation", "The rescue system of server used-1 lacks mdadm. To continue, log in to it (talos-manager server ssh used-1) and install the missing tools", "Arrays, volumes and pools")
	overview := l.get(t, "/servers/used-1", http.StatusOK)
	overview.assertText(t, "Detected changes", "was replaced by naa.02", "Talos last ran with UUID 4c4c4544-0051-3610-8052-b4c04f4a9999", "current boot", "off by 1 min 35 s")
	overview.assertNoText(t, "perl")
	if strings.Contains(textOf(p.byID("disk-sdc")), "by an install") {
		t.Error("a disk that an install leaves alone has a fate")
	}

	rows, err := csv.NewReader(strings.NewReader(l.get(t, p.path+"?export=csv", http.StatusOK).source)).ReadAll()
	must(t, err)
	if len(rows) != 1+5+14 {
		t.Errorf("%d rows are exported", len(rows))
	}
}

func TestAMachineConfigSaysWhoSetEachLineAndHoldsNoSecret(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.seedServerPages(t)
	s := l.serverNamed(t, "tab-node-1")
	page := "/servers/" + s.ID + "/config"
	p := l.get(t, page, http.StatusOK)
	p.assertText(t, "Talos and the cluster", `cluster tabs, patch "sysctls"`, `server tab-node-1, patch "own"`, "talos-manager: hostname", "262144", "net.core.somaxconn", "username: me",
		"ada", "it is the loader", "There is an unpublished draft", "built in", "server tab-node-1", "machine-config explain tab-node-1")
	if strings.Contains(p.source, "hunter2hunter2") {
		t.Error("the password of a patch is shown")
	}
	secrets, err := realSecrets()
	must(t, err)
	for line := range strings.Lines(string(secrets)) {
		if name, value, _ := strings.Cut(strings.TrimSpace(line), ": "); name != "crt" && name != "id" && len(value) > 20 && strings.Contains(p.source, value) {
			t.Errorf("a secret of the cluster is shown: %.16s…", line)
		}
	}
	only := l.get(t, page+"?by="+url.QueryEscape(`cluster tabs, patch "sysctls"`), http.StatusOK)
	lines := textOf(only.findAll(func(n *html.Node) bool { return attr(n, "class") == "config-yaml" })[0])
	if !strings.Contains(lines, "vm.max_map_count") || strings.Contains(lines, "somaxconn") {
		t.Errorf("lines of the patch: %s", lines)
	}
	rows, err := csv.NewReader(strings.NewReader(l.get(t, page+"?export=csv", http.StatusOK).source)).ReadAll()
	must(t, err)
	if !slices.ContainsFunc(rows, func(r []string) bool {
		return strings.Contains(r[1], "somaxconn") && r[2] == `server tab-node-1, patch "own"`
	}) {
		t.Error("the export lacks who set a line")
	}
	silent := l.get(t, page+"?running=true", http.StatusOK)
	silent.assertText(t, "Cannot read the running config", "Below is the saved config", "net.core.somaxconn")

	r, err := l.browser.PostForm(l.server.URL+"/servers/"+s.ID+"/machine-config", nil)
	file := l.readPage(t, r, err, http.StatusOK)
	if !strings.Contains(file.source, "hunter2hunter2") || !strings.HasPrefix(file.header.Get("Content-Disposition"), "attachment") {
		t.Errorf("the download: %v", file.header)
	}
	l.get(t, "/servers/"+s.ID+"/events", http.StatusOK).assertText(t, "shown with secrets")
}

func TestAConfigThatCannotBeMadeSaysWhyAndWhatToDo(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	l.get(t, "/servers/server-1/config", http.StatusOK).assertText(t, "Invalid machine config", "cannot install the server until you fix this")
	l.get(t, "/servers/server-0/config", http.StatusOK).assertText(t, "No machine config yet")
}

func TestAServersOwnPatchAndVariablesAreChangedOnItsPage(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.seedServerPages(t)
	s := l.serverNamed(t, "used-1")
	at := "/servers/" + s.ID + "/config"
	const patch = "machine:\n  sysctls:\n    vm.swappiness: \"1\"\n"
	get := func() *parsedPage { return l.get(t, at, http.StatusOK) }
	p := l.submit(t, get(), at+"/patch", url.Values{"patch": {patch}, "why": {"it swaps"}}, http.StatusOK)
	p.assertText(t, "Saved the patch", "vm.swappiness", "it swaps", `server used-1, patch "own"`)
	p = l.submit(t, p, at+"/patch", oneValue("patch", "machine:\n  nonsense: true\n"), http.StatusUnprocessableEntity)
	if p.assertText(t, "nonsense"); !strings.Contains(defaultFormValues(p.form(t, at+"/patch")).Get("patch"), "nonsense: true") {
		t.Error("what was typed is gone")
	}
	stale := get()
	l.submit(t, get(), at+"/patch", oneValue("patch", patch+"    vm.dirty_ratio: \"5\"\n"), http.StatusOK)
	l.submit(t, stale, at+"/patch", oneValue("patch", patch), http.StatusConflict)

	l.submit(t, get(), at+"/patch", url.Values{"patch": {"machine:\n  sysctls:\n    vm.swappiness: \"60\"\n"}, "draft": {"true"}}, http.StatusOK).assertText(t, "Saved the patch as a draft", "There is an unpublished draft")
	l.submit(t, get(), at+"/publish", nil, http.StatusOK).assertText(t, "Published the draft", `vm.swappiness: "60"`)
	l.submit(t, get(), at+"/patch", url.Values{"patch": {""}, "draft": {"true"}}, http.StatusOK)
	l.submit(t, get(), at+"/discard", nil, http.StatusOK).assertText(t, "Deleted the draft", `vm.swappiness: "60"`)

	p = l.submit(t, get(), at+"/variable", url.Values{"name": {"zone"}, "value": {"b"}}, http.StatusOK)
	p.assertText(t, "Set variable zone", "Remove zone")
	l.submit(t, p, at+"/variable/remove", nil, http.StatusOK).assertText(t, "Removed variable zone")
	l.submit(t, get(), at+"/variable", url.Values{"name": {"hostname"}, "value": {"b"}}, http.StatusUnprocessableEntity).assertText(t, "is built in")
}

func TestAServersHistoryIsPaginated(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.seedServerPages(t)
	s, other := l.serverNamed(t, "board-1"), l.serverNamed(t, "used-1")
	over := workflow.Change{State: fleet.Succeeded, Finished: ptr(time.Now()), Release: true}
	for range 55 {
		l.addOperation(t, fleet.Operation{Kind: "server.rescue", ServerID: s.ID}, over)
	}

	l.addOperation(t, fleet.Operation{Kind: "server.vswitch", ServerID: other.ID}, over)
	for i := range 55 {
		_, err := l.store.AddEvent(t.Context(), fleet.Event{Actor: "ada", Verb: "server.rename", Subject: "server", TargetID: s.ID, Text: fmt.Sprintf("rename %d of it", i)})
		must(t, err)
	}

	page := "/servers/" + s.ID
	for path, rows := range map[string]int{"/history": 55, "/events": 55} {
		p := l.get(t, page+path, http.StatusOK)
		if got := len(p.byTag("tr")) - 1; got != 50 {
			t.Errorf("%s: %d rows on the first page", path, got)
		}
		if strings.Contains(textOf(p.byTag("table")[0]), "vSwitch") {
			t.Errorf("%s lists the operation of another server", path)
		}
		next := ""
		for _, a := range p.byTag("a") {
			if attr(a, "rel") == "next" {
				next = attr(a, "href")
			}
		}
		if got := len(l.get(t, next, http.StatusOK).byTag("tr")) - 1; got != rows-50 {
			t.Errorf("%s: %d rows on the second page", next, got)
		}
		all, err := csv.NewReader(strings.NewReader(l.get(t, page+path+"?export=csv", http.StatusOK).source)).ReadAll()
		if err != nil || len(all) != rows+1 {
			t.Errorf("%s: %d rows exported, %v", path, len(all), err)
		}
	}
	l.get(t, page+"/events?search=rename+7+of", http.StatusOK).assertText(t, "rename 7 of it")
	l.get(t, page+"/events?search=nothing", http.StatusOK).assertText(t, "No matching events", "Clear filter")
}

func TestAChangeReachesTheTabsOfAServer(t *testing.T) {
	tier.Race(t)
	t.Parallel()
	l := newLab(t)
	l.seedServerPages(t)
	s := l.serverNamed(t, "board-1")
	page := "/servers/" + s.ID
	events := l.openStream(t, l.get(t, page+"/history", http.StatusOK))
	l.addOperation(t, fleet.Operation{Kind: "server.rescue", ServerID: s.ID}, workflow.Change{State: fleet.Running})

	if e, _ := waitForEvent(t, events, "patch", "Boot rescue system</a>"); rootID(t, e) != "server-history" {
		t.Errorf("patched %s", rootID(t, e))
	}
	events = l.openStream(t, l.get(t, page+"/events", http.StatusOK))
	_, err := l.store.AddEvent(t.Context(), fleet.Event{Actor: "ada", Verb: "server.rename", Subject: "server", TargetID: s.ID, Text: "renamed just now"})
	must(t, err)
	waitForEvent(t, events, "patch", "renamed just now")

	for _, tab := range []string{"", "/config", "/disks", "/history", "/events"} {
		for _, name := range []string{"used-1", "tab-node-1"} {
			p := l.get(t, "/servers/"+l.serverNamed(t, name).ID+tab, http.StatusOK)
			select {
			case e := <-l.openStream(t, p):
				t.Errorf("%s of %s: %v", tab, name, e)
			case <-time.After(50 * time.Millisecond):
			}
		}
	}
}

// The commands in a page's footer work exactly as shown.
func TestServerCommandsAvoidNamesThatAShellWouldChange(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addRobotAccount(t, "odd", "it's a box")
	s := l.serverNamed(t, "it's a box")
	l.get(t, "/servers/"+s.ID, http.StatusOK).assertText(t, "talos-manager server show "+s.ID, "GET /api/v1/servers/"+s.ID)
}

func TestACauseStandsAboveTheTabsOfItsServer(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	c, nodes := l.addRunningCluster(t, robot, "prod", 1, 2)
	cordoned := nodes[2]
	fault := fleet.Fault{ServerID: cordoned.ID, Node: cordoned.Name, Check: fleet.FaultCordon, Since: time.Now().Add(-48 * time.Hour)}
	must(t, l.store.UpdateFaults(t.Context(), c.ID, []fleet.Fault{fault}, nil, nil))

	for _, tab := range []string{"", "/config", "/disks", "/services", "/history", "/events", "/logs"} {
		p := l.get(t, "/servers/"+cordoned.ID+tab, http.StatusOK)
		if !strings.Contains(textOf(p.byID("causes")), cordoned.Name) || strings.Index(p.source, `id="causes"`) > strings.Index(p.source, "server-tabs") {
			t.Errorf("%s has no cause above its tabs", p.path)
		}
	}
	if text := textOf(l.get(t, "/servers/"+nodes[1].ID, http.StatusOK).byID("causes")); text != "" {
		t.Errorf("a healthy node has the cause %q", text)
	}
}

// The page of a control plane's reboot says what happens to etcd, so it is not skipped.
