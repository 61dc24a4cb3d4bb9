package web_test

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/webtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// newWizardLab returns a lab with four free servers. Two of them have known disks, one full and one blank.
func newWizardLab(t testing.TB) (l *lab, controlPlane, worker fleet.Server) {
	t.Helper()
	l = newLab(t)
	l.addAccounts(t)
	l.rentServers(t, "control-plane-1", "worker-1", "control-plane-2", "worker-2")
	for _, name := range []string{"control-plane-1", "worker-1"} {
		must(t, l.store.SetFacts(t.Context(), l.serverNamed(t, name).ID, diskFacts(name)))
	}
	return l, l.serverNamed(t, "control-plane-1"), l.serverNamed(t, "worker-1")
}

// diskFacts describes a server with one disk full of data and one blank disk.
func diskFacts(name string) fleet.Facts {
	f := sampleFacts(len(name))
	f.Serial = name
	f.Disks[0].Serial, f.Disks[1].Serial = "DATA-"+name, "BLANK-"+name
	f.Disks[0].Partitions = []fleet.Partition{
		{Number: 1, Name: "nvme0n1p1", Label: "boot", Type: fleet.PartitionTypeEFI, FSType: "vfat", SizeBytes: 1e9},
		{Number: 2, Name: "nvme0n1p2", Label: "accounts", FSType: "ext4", SizeBytes: 400e9},
	}
	return f
}

func withServerQuery(path string, all ...fleet.Server) string {
	q := url.Values{}
	for _, s := range all {
		q.Add("server", s.ID)
	}
	return path + "?" + q.Encode()
}

// The whole wizard without JavaScript: servers, a new cluster, roles, disks, boot, plan, installs.
func TestTheWizardLeadsFromFreeServersToInstalls(t *testing.T) {
	t.Parallel()
	l, plane, worker := newWizardLab(t)
	p := l.get(t, "/install", http.StatusOK)
	p.assertText(t, "Choose the servers to install Talos on.", "control-plane-1", "worker-2")
	p = l.get(t, withServerQuery("/install", plane, worker), http.StatusOK)
	p.assertText(t, "Install Talos on 2 servers", "Create a cluster here")

	if f := defaultFormValues(p.form(t, "/install/cluster")); f.Get("endpoint") != "https://"+plane.IPv4+":6443" {
		t.Errorf("the endpoint that is proposed: %q", f.Get("endpoint"))
	}
	refused := l.submit(t, p, "/install/cluster", url.Values{"name": {"Not a name"}, "privateNetwork": {"10.0.0.0/24"}}, http.StatusUnprocessableEntity)
	if f := defaultFormValues(refused.form(t, "/install/cluster")); f.Get("name") != "Not a name" || len(f["server"]) != 2 {
		t.Errorf("what was typed is gone: %v", f)
	}

	p = l.submit(t, refused, "/install/cluster", url.Values{"name": {"prod"}}, http.StatusOK)
	p.assertText(t, "Created prod", "10.0.0.0/24", "not bootstrapped")
	proposed := defaultFormValues(p.form(t, "/install/roles"))
	if proposed.Get("role-"+plane.ID) != "controlplane" || proposed.Get("role-"+worker.ID) != "worker" || proposed.Get("privateIP-"+worker.ID) != "10.0.0.3" || proposed.Get("hostname-"+worker.ID) != "worker-1" {
		t.Errorf("proposed: %v", proposed)
	}

	bad := url.Values{"privateIP-" + worker.ID: {"192.0.2.1"}, "hostname-" + worker.ID: {"w-1"}}
	p = l.submit(t, p, "/install/roles", bad, http.StatusUnprocessableEntity)
	p.assertText(t, "1 of 2 servers accepted; worker-1 refused", "is not in the private network 10.0.0.0/24")
	if again := defaultFormValues(p.form(t, "/install/roles")); again.Get("privateIP-"+worker.ID) != "192.0.2.1" || again.Get("hostname-"+worker.ID) != "w-1" {
		t.Errorf("what was typed is gone: %v", again)
	}

	p = l.submit(t, p, "/install/roles", oneValue("privateIP-"+worker.ID, "10.0.0.9"), http.StatusOK)
	if a := l.serverNamed(t, "worker-1").Assignment; a.PrivateIP != "10.0.0.9" || a.Hostname != "w-1" || a.Role != fleet.Worker {
		t.Errorf("assigned: %+v", a)
	}
	p.assertText(t, "No machine was touched", "What may be overwritten", "accounts 400 GB ext4", "serial BLANK-worker-1")
	disks := l.serverNamed(t, "worker-1").Facts.Disks
	p = l.submit(t, p, "/install/disks", url.Values{"disk-" + worker.ID: {disks[1].ID()}, "disk-" + plane.ID: {disks[0].ID()}}, http.StatusUnprocessableEntity)
	p.assertText(t, "control-plane-1 had no disk")
	own := l.serverNamed(t, "control-plane-1").Facts.Disks
	p = l.submit(t, p, "/install/disks", oneValue("disk-"+plane.ID, own[0].ID()), http.StatusOK)
	p.assertText(t, "How the config gets there", "Keep the addresses of the rescue system")
	p = l.submit(t, p, "/install/plan", url.Values{"delivery": {"push"}, "viaManager": {"true"}}, http.StatusOK)
	p.assertText(t, "2 servers done in", "Boot the rescue system", "robot POST /reset of robot: 1 call needed", "It stops and asks before it touches DATA-control-plane-1", "Nothing is lost", "write-image.sh")

	if f := defaultFormValues(p.form(t, "/install/start")); f.Get("delivery") != "push" || f.Get("viaManager") != "true" || f.Get("policy") != "clean-only" {
		t.Errorf("what was chosen on the way is not sent: %v", f)
	}
	p = l.submit(t, p, "/install/start", nil, http.StatusOK)
	p.assertText(t, "Installing Talos on 2 servers", "2 under way", "control-plane-1", "worker-1", "Etcd of prod")

	if !strings.HasPrefix(p.path, "/installs?operation=") || len(l.operationsOf(t, "worker-1")) != 1 {
		t.Errorf("led to %s", p.path)
	}
}

// assignToNewCluster assigns the servers to a new cluster, each with its first disk.
func (l *lab) assignToNewCluster(t testing.TB, all ...fleet.Server) {
	t.Helper()
	_, err := l.browser.PostForm(l.server.URL+"/install/cluster", url.Values{"name": {"prod"}, "endpoint": {"https://198.51.100.7:6443"}, "server": {all[0].ID}})
	must(t, err)
	c, err := l.store.Cluster(t.Context(), "prod")
	must(t, err)
	for i, s := range all {
		role := fleet.Worker
		if i == 0 {
			role = fleet.ControlPlane
		}
		a := fleet.Assignment{ClusterID: c.ID, Role: role}
		if s = l.serverNamed(t, s.Name); len(s.Facts.Disks) > 0 {
			a.InstallDisk = s.Facts.Disks[0].ID()
		}
		_, err := l.store.Assign(t.Context(), s.ID, a)
		must(t, err)
	}
}

func TestThreeOfFiveInstallsAreAccepted(t *testing.T) {
	t.Parallel()
	l, plane, worker := newWizardLab(t)
	l.assignToNewCluster(t, plane, worker)
	free := l.serverNamed(t, "worker-2")
	p := l.get(t, withServerQuery("/install/plan", plane, worker, free), http.StatusOK)
	p.assertText(t, "Install Talos on 2 servers", "Left out", "server worker-2 belongs to no cluster", "1 server left out")
	form := defaultFormValues(p.form(t, "/install/start"))
	form["server"] = append(form["server"], free.ID)
	form.Set("sha256", strings.Repeat("a", 64))
	r, err := l.browser.PostForm(l.server.URL+"/install/start", form)
	p = l.readPage(t, r, err, http.StatusUnprocessableEntity)
	p.assertText(t, "2 of 3 servers accepted; worker-2 refused: server worker-2 belongs to no cluster", "2 installs began", "Look at it")
	p.assertNoText(t, "worker-1 belongs")

	for name, want := range map[string]int{"control-plane-1": 1, "worker-1": 1, "worker-2": 0, "control-plane-2": 0} {
		if n := len(l.operationsOf(t, name)); n != want {
			t.Errorf("%s has %d operations, want %d", name, n, want)
		}
	}

	// The input is preserved, and the next submission leads to all of the installs.
	if !strings.Contains(p.source, "sha256="+strings.Repeat("a", 64)) {
		t.Error("the checksum is gone")
	}
	c, err := l.store.Cluster(t.Context(), "prod")
	must(t, err)
	_, err = l.store.Assign(t.Context(), free.ID, fleet.Assignment{ClusterID: c.ID, Role: fleet.Worker})
	must(t, err)
	form["server"], form["started"] = []string{free.ID}, []string{l.operationsOf(t, "worker-1")[0].ID}
	r, err = l.browser.PostForm(l.server.URL+"/install/start", form)
	l.readPage(t, r, err, http.StatusOK).assertText(t, "2 under way", "worker-1", "worker-2")
}

// An invalid checksum returns to its step and starts nothing.
func TestAChecksumIsValidatedBeforeAnInstall(t *testing.T) {
	t.Parallel()
	l, plane, _ := newWizardLab(t)
	l.assignToNewCluster(t, plane)
	p := l.submit(t, l.get(t, withServerQuery("/install/boot", plane), http.StatusOK), "/install/plan", oneValue("sha256", "abc123"), http.StatusOK)
	p.assertText(t, `SHA-256 of the image "abc123" is not 64 hex digits`, "sha256sum FILE", "How the config gets there")
	if got := defaultFormValues(p.form(t, "/install/plan")).Get("sha256"); got != "abc123" {
		t.Errorf("what was typed is gone: %q", got)
	}
	plan := l.submit(t, p, "/install/plan", oneValue("sha256", strings.Repeat("A", 64)), http.StatusOK)
	plan.assertText(t, "Install Talos on 1 server")
	l.submit(t, plan, "/install/start", oneValue("sha256", "abc123"), http.StatusUnprocessableEntity).assertText(t, "is not 64 hex digits")
	if n := len(l.operationsOf(t, plane.Name)); n != 0 {
		t.Errorf("%d operations began", n)
	}
}

// Too many servers are rejected before the plan is computed.
func TestAPlanForTooManyServersIsRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	var refs []string
	for i := range 201 {
		refs = append(refs, "server-"+strconv.Itoa(i))
	}
	r, err := l.browser.Get(l.server.URL + "/install/plan?" + url.Values{"server": refs}.Encode())
	l.readPage(t, r, err, http.StatusUnprocessableEntity).assertText(t, "nstall Talos on 201 servers", "200 that are planned at once", "hoose fewer of them")
}

// Submitting the wizard from two tabs starts each install once.
func TestAWizardThatIsSentTwiceInstallsOnce(t *testing.T) {
	t.Parallel()
	l, plane, worker := newWizardLab(t)
	l.assignToNewCluster(t, plane, worker)
	first := l.get(t, withServerQuery("/install/plan", plane, worker), http.StatusOK)
	second := l.get(t, withServerQuery("/install/plan", plane, worker), http.StatusOK)
	l.submit(t, first, "/install/start", nil, http.StatusOK)
	p := l.submit(t, second, "/install/start", nil, http.StatusConflict)
	p.assertText(t, "Talos is being installed on control-plane-1 already: admin asked for it just now", "it is not begun a second time", "Left out: 2 servers", "look at it")
	if n := len(l.operationsOf(t, "worker-1")); n != 1 {
		t.Errorf("worker-1 has %d installs", n)
	}
	r, err := l.browser.PostForm(l.server.URL+"/install/start", nil)
	l.readPage(t, r, err, http.StatusUnprocessableEntity).assertText(t, "No server was chosen")
}

func TestOverwritingRequiresTheServerNames(t *testing.T) {
	t.Parallel()
	l, plane, worker := newWizardLab(t)
	unread := l.serverNamed(t, "worker-2")
	l.assignToNewCluster(t, plane, worker, unread)
	path := withServerQuery("/install/plan", plane, worker, unread) + "&policy=wipe-all"
	p := l.get(t, path, http.StatusOK)
	p.assertText(t, "Everything on DATA-worker-1 is lost without a question", "Its disks are not known yet. Whatever is on the one that is chosen is lost", "Type control-plane-1 worker-1 worker-2 to go on")
	p = l.submit(t, p, "/install/start", oneValue("confirm", "control-plane-1 worker-1"), http.StatusUnprocessableEntity)
	p.assertText(t, "Overwrite the disk of server worker-2: its name was not typed")

	if f := defaultFormValues(p.form(t, "/install/start")); f.Get("confirm") != "control-plane-1 worker-1" || f.Get("policy") != "wipe-all" || len(f["server"]) != 3 {
		t.Errorf("what was typed is gone: %v", f)
	}
	if n := len(l.operationsOf(t, "worker-1")); n != 0 {
		t.Fatalf("%d installs began all the same", n)
	}

	l.submit(t, p, "/install/start", oneValue("confirm", "worker-2, worker-1 control-plane-1"), http.StatusOK).assertText(t, "Installing Talos on 3 servers")
	// A blank disk needs no confirmation.
	l2, plane, worker := newWizardLab(t)
	l2.assignToNewCluster(t, plane, worker)
	c, err := l2.store.Cluster(t.Context(), "prod")
	must(t, err)
	for _, s := range []fleet.Server{plane, worker} {
		_, err := l2.store.Assign(t.Context(), s.ID, fleet.Assignment{ClusterID: c.ID, Role: fleet.ControlPlane, InstallDisk: l2.serverNamed(t, s.Name).Facts.Disks[1].ID()})
		must(t, err)
	}
	l2.get(t, withServerQuery("/install/plan", plane, worker)+"&policy=clean-only", http.StatusOK).assertNoText(t, "to go on")
}

// The time a person takes to choose a disk is unknown, so the plan gives no estimate for such a server.
func TestAPlanPromisesNoTimeWhileADiskIsToBeChosen(t *testing.T) {
	t.Parallel()
	l, plane, worker := newWizardLab(t)
	l.assignToNewCluster(t, plane, worker)
	for _, s := range []fleet.Server{plane, worker} {
		a := l.serverNamed(t, s.Name).Assignment
		a.InstallDisk = ""
		_, err := l.store.Assign(t.Context(), s.ID, a)
		must(t, err)
	}
	p := l.get(t, withServerQuery("/install/plan", plane, worker), http.StatusOK)
	p.assertText(t, "The time is not known", "2 servers ask on which disk to install", "Choose the disks", "after your choice", "Install Talos on 2 servers")
	p.assertNoText(t, "done in")
	a := l.serverNamed(t, plane.Name).Assignment
	a.InstallDisk = "serial:BLANK-control-plane-1"
	_, err := l.store.Assign(t.Context(), plane.ID, a)
	must(t, err)
	l.get(t, withServerQuery("/install/plan", plane, worker), http.StatusOK).assertText(t, "1 server done in", "1 server asks on which disk to install")
}

func TestServersThatCannotBeInstalledOnAreLeftOut(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	var all []fleet.Server
	for _, name := range []string{"server-3", "server-2", "server-6", "server-0"} {
		all = append(all, l.serverNamed(t, name))
	}
	missing, err := l.store.Servers(t.Context(), store.ServerFilter{IncludeMissing: true, Search: "server-7"})
	must(t, err)
	p := l.get(t, withServerQuery("/install", append(all, missing...)...), http.StatusOK)
	p.assertText(t, "Install Talos on 2 servers", "Left out: 3 servers", "server-3 : It runs as a node", "server-2 : Talos is being installed on it already, asked for by admin", "server-7 : Its account does not list it any more")
	l.get(t, "/install/disks?server="+all[2].ID, http.StatusOK).assertText(t, "1 server without a cluster", "Choose the cluster and roles")
}

// Disks that were never inspected are shown as unknown, with two remedies: the rescue system or a rule.
func TestUninspectedDisksShowAsUnknown(t *testing.T) {
	t.Parallel()
	l, plane, worker := newWizardLab(t)
	unread := l.serverNamed(t, "worker-2")
	l.assignToNewCluster(t, plane, worker, unread)
	p := l.get(t, withServerQuery("/install/disks", worker, unread), http.StatusOK)
	p.assertText(t, "The disks of 1 server are not known yet", "Boot the rescue system on 1 server", "a rule")
	p = l.submit(t, p, "/install/disks", url.Values{"rule": {"rule:biggest"}}, http.StatusUnprocessableEntity)
	p.assertText(t, `"biggest" is no condition`)
	if f := defaultFormValues(p.form(t, "/install/disks")); f.Get("rule") != "rule:biggest" {
		t.Errorf("the rule is gone: %v", f)
	}
	l.submit(t, p, "/install/disks", url.Values{"rule": {"rule:largest"}, "policy": {"wipe-ours"}}, http.StatusOK)
	for _, name := range []string{"worker-1", "worker-2"} {
		if got := l.serverNamed(t, name).Assignment.InstallDisk; got != "rule:largest" {
			t.Errorf("%s: %q", name, got)
		}
	}
	p = l.get(t, withServerQuery("/install/disks", worker, unread), http.StatusOK)
	if f := defaultFormValues(p.form(t, "/install/disks")); f.Get("disk-"+worker.ID) != "rule" || f.Get("rule-"+worker.ID) != "rule:largest" || f.Get("disk-"+unread.ID) != "rule:largest" {
		t.Errorf("the choice does not show the rule: %v", f)
	}
}

func TestADryRunShowsNoSecrets(t *testing.T) {
	t.Parallel()
	l, plane, _ := newWizardLab(t)
	l.assignToNewCluster(t, plane)
	l.app.Operations.Images = map[fleet.Architecture]string{fleet.AMD64: "https://me:hunter2hunter@images.example.com/talos.raw.zst?key=sesame-sesame"}
	for _, more := range []string{"", "&viaManager=true", "&delivery=push"} {
		p := l.get(t, withServerQuery("/install/plan", plane)+more, http.StatusOK)
		p.assertText(t, "write-image.sh")
		if more != "&viaManager=true" {
			p.assertText(t, "https://images.example.com/talos.raw.zst")
		}
		for _, secret := range []string{"hunter2hunter", "sesame-sesame", "/base64/aHR0"} {
			if strings.Contains(p.source, secret) {
				t.Errorf("%s shows %s", p.path, secret)
			}
		}
	}
}

// On the installs page, a question can be answered and a failed install retried.
func TestInstallsAreAnsweredSideBySide(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	var ids []string
	for _, name := range []string{"server-1", "server-2", "server-3", "server-5"} {
		ids = append(ids, l.operationsOf(t, name)[0].ID)
	}

	path := "/installs?" + url.Values{"operation": ids}.Encode()
	p := l.get(t, path, http.StatusOK)
	p.assertText(t, "1 asking", "2 stopped", "1 under way", "Waiting for the image to be written", "500 MB of 1 GB", "To go on, answer with S123", "Etcd of prod")
	p = l.submit(t, p, "/operations/"+ids[1]+"/answer", nil, http.StatusUnprocessableEntity)
	p.assertText(t, "No answer was given", "1 asking", "server-1")

	if p = l.submit(t, p, "/operations/"+ids[1]+"/answer", url.Values{"answer": {"S123"}}, http.StatusOK); p.path != path {
		t.Errorf("answering led to %s", p.path)
	}
	if op, err := l.store.Operation(t.Context(), ids[1]); err != nil || op.Answer != "S123" {
		t.Errorf("answered %q, %v", op.Answer, err)
	}

	l.submit(t, p, "/operations/"+ids[2]+"/retry", nil, http.StatusPreconditionFailed).assertText(t, "Server server-3 is a node of its cluster already", "server-1")
	l.submit(t, p, "/operations/"+ids[3]+"/retry", nil, http.StatusOK).assertText(t, "Tried again at")
	if op, err := l.store.Operation(t.Context(), ids[3]); err != nil || op.State.IsFinal() {
		t.Errorf("it is %s, %v", op.State, err)
	}
	l.get(t, "/installs?operation=nobody", http.StatusNotFound)
	l.get(t, "/installs", http.StatusOK).assertText(t, "server-1", "server-4")
}

func TestAServerIsAddedByHand(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	p := l.get(t, "/servers/add", http.StatusOK)
	p.assertText(t, "What it needs", "ssh-ed25519")
	p = l.submit(t, p, "/servers/add", url.Values{"name": {"rack-7"}, "address": {"rack-7.example.com"}}, http.StatusUnprocessableEntity)
	if f := defaultFormValues(p.form(t, "/servers/add")); f.Get("name") != "rack-7" || f.Get("address") != "rack-7.example.com" {
		t.Errorf("what was typed is gone: %v", f)
	}
	p = l.submit(t, p, "/servers/add", url.Values{"address": {"198.51.100.77"}, "architecture": {"arm64"}}, http.StatusOK)
	s := l.serverNamed(t, "rack-7")
	p.assertText(t, "Added rack-7", "198.51.100.77", "not known yet", "Check what answers there")
	if s.Provider != fleet.Manual || s.Architecture != fleet.ARM64 || p.path != "/servers/add?server="+s.ID {
		t.Errorf("%+v at %s", s, p.path)
	}
	l.submit(t, p, "/servers/add/probe", nil, http.StatusOK).assertText(t, "198.51.100.77")
	l.addAccounts(t)
	l.rentServers(t, "rented")
	l.get(t, "/servers/add?server="+l.serverNamed(t, "rented").ID, http.StatusUnprocessableEntity)
}

// In a browser: from two free servers to the plan, which shows the effect of the disk policy, and on to the installs.
func TestTwoServersAreInstalledByClicks(t *testing.T) {
	t.Parallel()
	l, plane, worker := newWizardLab(t)
	b := l.openTab(t, webtest.Options{}, "/install")
	b.Click(`input[name=server][value="` + plane.ID + `"]`)
	b.Click(`input[name=server][value="` + worker.ID + `"]`)
	b.ClickText("Install Talos…")
	b.WaitForText("Create a cluster here")
	b.Type("#wizard-new-name", "prod")
	b.ClickText("Create the cluster and go on")
	b.ClickText("Go on to the disks")
	b.WaitForText("What may be overwritten without asking")

	for _, s := range []fleet.Server{plane, worker} {
		b.Click(`input[name="disk-` + s.ID + `"][value="` + l.serverNamed(t, s.Name).Facts.Disks[0].ID() + `"]`)
	}
	b.WaitForText("It stops and asks before it touches DATA-worker-1")
	b.Click("input[value=wipe-all]")
	b.WaitForText("Everything on DATA-worker-1 is lost without a question")
	b.WaitUntil("what the other policies do is hidden", `!document.body.innerText.includes("It stops and asks before it touches DATA-worker-1")`)
	b.ClickText("Go on to boot and config")
	b.ClickText("Show the plan")
	b.WaitForText("2 servers done in", "Everything on DATA-worker-1 is lost without a question")
	b.Type("#wizard-start-confirm", "control-plane-1 worker-1")
	b.Click("#start button.danger")
	b.WaitForText("2 under way", "Queued")
	op := l.operationsOf(t, "worker-1")[0]
	l.updateOperation(t, op.ID, workflow.Change{
		State: fleet.Asking, Step: ptr("choose the disk"), Question: &fleet.Question{Text: "To go on, answer with S9", Title: "To go on, answer with S9", Answers: []string{"S9"}}, Release: true,
		Steps: []fleet.OperationStep{{Name: "check the records", State: fleet.Succeeded, StartedAt: time.Now(), FinishedAt: time.Now()}, {Name: "choose the disk", State: fleet.Asking, StartedAt: time.Now()}},
	})
	b.WaitForText("1 asking", "To go on, answer with S9")
	b.Type("#answer-"+op.ID, "S9")
	b.ClickText("Answer and go on")
	b.WaitForText("Answered")
}
