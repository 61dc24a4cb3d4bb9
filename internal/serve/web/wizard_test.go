package web_test

import (
	"encoding/json"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/store"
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

// assignToNewCluster assigns the servers to a new cluster prod, the first as its control plane.
func (l *lab) assignToNewCluster(t testing.TB, all ...fleet.Server) fleet.Cluster {
	t.Helper()
	c, err := l.app.Manager.CreateCluster(t.Context(), "admin", client.NewCluster{Name: "prod", Endpoint: "https://198.51.100.7:6443"})
	must(t, err)
	for i, s := range all {
		a := fleet.Assignment{ClusterID: c.ID, Role: fleet.Worker}
		if i == 0 {
			a.Role = fleet.ControlPlane
		}
		_, err := l.store.Assign(t.Context(), s.ID, a)
		must(t, err)
	}
	return c
}

// tickDisk returns the form value that ticks disk i in the row of a server.
func tickDisk(p *parsedPage, s fleet.Server, i int) url.Values {
	var keys []string
	for _, input := range p.byTag("input") {
		if attr(input, "name") == "disk-"+s.ID && attr(input, "type") == "radio" {
			keys = append(keys, attr(input, "value"))
		}
	}
	return oneValue("disk-"+s.ID, keys[i])
}

// queuedInstallOptions returns the options of a server's newest operation.
func (l *lab) queuedInstallOptions(t *testing.T, s fleet.Server) (options install.Options) {
	t.Helper()
	claim, err := l.store.ClaimOperation(t.Context(), l.operationsOf(t, s.Name)[0].ID, "test", time.Now(), time.Minute)
	must(t, err)
	must(t, json.Unmarshal(claim.Input, &options))
	return options
}

func (l *lab) assertNoOperations(t testing.TB) {
	t.Helper()
	all, err := l.store.Operations(t.Context(), store.OperationFilter{})
	if err != nil || len(all) > 0 {
		t.Fatalf("operations were started: %+v, %v", all, err)
	}
}

// The whole wizard, without JavaScript.
func TestTheWizardLeadsFromFreeServersToInstalls(t *testing.T) {
	t.Parallel()
	l, plane, _ := newWizardLab(t)
	unread := l.serverNamed(t, "worker-2")
	p := l.get(t, "/install", http.StatusOK)
	p.assertText(t, "New cluster", "Disks unknown: will restart", "No restart now: disks inspected", "Restart and inspect disks")
	l.submit(t, p, "/install/prepare", nil, http.StatusUnprocessableEntity).assertText(t, "No servers selected")
	l.submit(t, p, "/install/prepare", oneValue("server", unread.ID), http.StatusUnprocessableEntity).assertText(t, "A new cluster needs a control plane")
	p = l.submit(t, p, "/install/prepare", url.Values{"server": {plane.ID, unread.ID}, "name": {"Not a name"}, "network": {"10.0.0.0/24"}}, http.StatusUnprocessableEntity)
	p.assertText(t, "control-plane-2") // still the whole list
	l.assertNoOperations(t)

	p = l.submit(t, p, "/install/prepare", oneValue("name", "prod"), http.StatusOK)
	p.assertText(t, "Install Talos on 2 servers in prod", "Inspecting disks: 1 of 2 done", "Worker · 10.0.0.3", "Waiting for the disks of 1 server")
	if c, err := l.store.Cluster(t.Context(), "prod"); err != nil || c.Endpoint != "https://"+plane.IPv4+":6443" {
		t.Errorf("the endpoint is %q, %v", c.Endpoint, err)
	}
	if n := len(l.operationsOf(t, plane.Name)); n != 0 {
		t.Errorf("a server with known disks has %d operations", n)
	}
	l.submit(t, p, "/install/start", nil, http.StatusUnprocessableEntity).assertText(t, "No disk is selected for worker-2")

	l.updateOperation(t, l.operationsOf(t, unread.Name)[0].ID, workflow.Change{State: fleet.Failed, Error: ptr("no answer from SSH"), Hint: ptr("look at its screen"), Finished: ptr(time.Now()), Release: true})
	p = l.get(t, p.path, http.StatusOK)
	p.assertText(t, "No answer from SSH", "Look at its screen", "Restart worker-2 and inspect its disks", "Skip worker-2")
	form := defaultFormValues(p.form(t, "/install/read"))
	form.Set("read", unread.ID)
	r, err := l.browser.PostForm(l.server.URL+"/install/read", form)
	p = l.readPage(t, r, err, http.StatusOK)

	must(t, l.store.SetFacts(t.Context(), unread.ID, diskFacts("worker-02")))
	l.updateOperation(t, l.operationsOf(t, unread.Name)[0].ID, workflow.Change{State: fleet.Succeeded, Finished: ptr(time.Now()), Release: true})
	p = l.get(t, p.path, http.StatusOK)
	p.assertText(t, "accounts 400 GB ext4", "serial BLANK-worker-02", "2 servers done in")
	options := url.Values{"boot": {"kexec"}, "delivery": {"push"}, "viaManager": {"true"}, "overrideUUID": {"true"}, "staticNetwork": {"true"}}
	l.submit(t, p, "/install/start", options, http.StatusOK).assertText(t, "0 of 2 done", "etcd of prod")
	got := l.queuedInstallOptions(t, plane)
	got.Confirmed = ""
	if want := (install.Options{DiskPolicy: fleet.CleanOnly, Boot: fleet.BootKexec, Delivery: fleet.Push, ViaManager: true, OverrideUUID: true, StaticNetwork: true}); got != want {
		t.Errorf("the options are %+v, want %+v", got, want)
	}
	if disk := l.serverNamed(t, plane.Name).Assignment.InstallDisk; disk != plane.Facts.Disks[1].ID() {
		t.Errorf("Talos goes on %s, not on the blank disk", disk)
	}

	l.submit(t, p, "/install/start", nil, http.StatusConflict).assertText(t, "An install is already running", "Skipped: 2 servers")
	if n := len(l.operationsOf(t, plane.Name)); n != 1 {
		t.Errorf("a form that was sent twice started %d installs", n)
	}
}

func TestDeletingDataNeedsTheNameAndTheDisksThatWereShown(t *testing.T) {
	t.Parallel()
	l, plane, worker := newWizardLab(t)
	l.assignToNewCluster(t, plane, worker)
	p := l.get(t, withServerQuery("/install/plan", plane, worker), http.StatusOK)
	l.submit(t, p, "/install/start", oneValue("policy", "wipe-all"), http.StatusUnprocessableEntity).assertText(t, "confirmation required")
	l.submit(t, p, "/install/start", oneValue("sha256", "abc123"), http.StatusUnprocessableEntity).assertText(t, "is not 64 hex digits")
	form := tickDisk(p, worker, 0)
	l.submit(t, p, "/install/start", form, http.StatusUnprocessableEntity).assertText(t, "confirmation required")

	form.Set("confirm", "prod")
	for what, change := range map[string]func(*fleet.Disk){
		"serial number": func(d *fleet.Disk) { d.Serial = "OTHER" },
		"contents":      func(d *fleet.Disk) { d.Partitions[1].Label = "invoices" },
	} {
		t.Log("changed:", what)
		facts := diskFacts(worker.Name)
		change(&facts.Disks[0])
		must(t, l.store.SetFacts(t.Context(), worker.ID, facts))
		l.submit(t, p, "/install/start", form, http.StatusConflict).assertText(t, "The disks of worker-1 changed")
	}
	l.assertNoOperations(t)

	must(t, l.store.SetFacts(t.Context(), worker.ID, diskFacts(worker.Name)))
	l.submit(t, p, "/install/start", form, http.StatusOK)
	if got := l.queuedInstallOptions(t, worker); !strings.Contains(got.Confirmed, "DATA-worker-1") || got.DiskPolicy != fleet.CleanOnly {
		t.Errorf("the install has the options %+v", got)
	}
	if got := l.queuedInstallOptions(t, plane); strings.Contains(got.Confirmed, "accounts") {
		t.Errorf("an install on a blank disk may delete %s", got.Confirmed)
	}
}

func TestARefusedInstallDoesNotStopTheOthers(t *testing.T) {
	t.Parallel()
	l, plane, worker := newWizardLab(t)
	c := l.assignToNewCluster(t, plane, worker)
	p := l.get(t, withServerQuery("/install/plan", plane, worker), http.StatusOK)
	_, err := l.store.Assign(t.Context(), worker.ID, fleet.Assignment{ClusterID: c.ID, Role: fleet.Worker, Draft: true})
	must(t, err)
	l.get(t, p.path, http.StatusOK).assertText(t, "Skipped: the assignment of server worker-1 is a draft", "Install Talos on 1 server")
	l.submit(t, p, "/install/start", nil, http.StatusPreconditionFailed).assertText(t, "1 of 2 servers accepted; worker-1 refused", "1 install started", "No install can start")
}

func TestAPlanForTooManyServersIsRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	var refs []string
	for i := range 201 {
		refs = append(refs, "server-"+strconv.Itoa(i))
	}
	l.get(t, "/install/plan?"+url.Values{"server": refs}.Encode(), http.StatusUnprocessableEntity).assertText(t, "nstall Talos on 201 servers", "the limit is 200")
}

func TestTheWizardLeavesNodesAlone(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	p := l.get(t, "/install?server=server-3&server=server-2&server=server-6&server=server-0&server=server-7", http.StatusOK)
	p.assertText(t, "Skipped: 3 servers", "server-3 : It is a node", "server-2 : An install is already running, started by admin", "server-7 : Its account no longer lists it")
	l.get(t, "/install?cluster=prod", http.StatusOK).assertText(t, "Add nodes to prod", "server-6")

	unhealthy := l.serverNamed(t, "server-4") // the rescue system itself accepts such a node
	for _, path := range []string{"/install/prepare", "/install/read", "/install/start"} {
		r, err := l.browser.PostForm(l.server.URL+path, url.Values{"server": {unhealthy.ID}, "read": {unhealthy.ID}, "target": {"prod"}})
		l.readPage(t, r, err, http.StatusConflict).assertText(t, "It is a node")
	}
	if n := len(l.operationsOf(t, unhealthy.Name)); n != 1 {
		t.Errorf("it has %d operations, besides its install", n-1)
	}
}

func TestADryRunShowsNoSecrets(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	l, plane, _ := newWizardLab(t)
	l.assignToNewCluster(t, plane)
	l.app.Operations.Images = map[fleet.Architecture]string{fleet.AMD64: "https://me:hunter2hunter@images.example.com/talos.raw.zst?key=sesame-sesame"}
	for _, more := range []string{"", "&viaManager=true", "&delivery=push"} {
		p := l.get(t, withServerQuery("/install/plan", plane)+"&dry="+plane.ID+more, http.StatusOK)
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

func TestTheGuideAddsBothAccounts(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.sim.AddDedicated(robotUser, "control-plane-1")
	l.sim.AddCloud(cloudToken, "worker-1")
	both := url.Values{"provider": {"both"}, "user": {robotUser}, "password": {robotPassword}, "token": {hetzner.Token("wrong")}}
	p := l.submit(t, l.get(t, "/", http.StatusOK), "/guide/account", both, http.StatusUnauthorized)
	p.assertText(t, "Found 1 server in robot")
	if strings.Contains(p.source, robotPassword) || strings.Contains(p.source, both.Get("token")) {
		t.Error("a secret is shown again")
	}
	l.submit(t, p, "/guide/account", oneValue("token", cloudToken), http.StatusOK).assertText(t, "New cluster", "2 servers available")
}
