package web_test

import (
	"bytes"
	"encoding/csv"
	"mime/multipart"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/webtest"
)

// The diagram shows every control plane, counts the nodes that do not fit, and has the same links as the table.
func TestAClusterIsDrawnWithItsSites(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	big := l.addBigCluster(t)
	p := l.get(t, "/clusters/"+big.ID, http.StatusOK)
	p.assertText(t, "What is lost then: the secrets of big, its own patches (1) with their history")
	drawing := textOf(p.byID("cluster-topology"))
	for _, words := range []string{"FSN1 · 14 servers", "NBG1 · 1 server", "HEL1 · 3 servers", "Elsewhere · 1 server", "Endpoint: name in DNS", "Ready, control plane", "more workers"} {
		if !strings.Contains(drawing, words) {
			t.Errorf("the drawing does not say %q: %s", words, drawing)
		}
	}

	if !strings.Contains(drawing, "Not Ready") && !strings.Contains(drawing, "Not installed") {
		t.Error("what is not well is not drawn, though what is has room")
	}
	for _, a := range p.byTag("a") {
		if hasAncestor(a, "svg") && attr(a, "tabindex") != "-1" {
			t.Error("a link of the drawing, which screen readers do not see, is reached by keyboard")
		}
	}

	rows, err := csv.NewReader(strings.NewReader(l.get(t, "/clusters/"+big.ID+"?export=csv", http.StatusOK).source)).ReadAll()
	if err != nil || len(rows) != 20 {
		t.Errorf("%d rows are exported, %v", len(rows), err)
	}
}

// The diagram updates live, and its tiles link to the servers.
func TestTheDrawingOfAClusterIsLive(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	big := l.addBigCluster(t)
	b := l.openTab(t, webtest.Options{}, "/clusters/"+big.ID)
	b.WaitForText("FSN1 · 14 servers", "5 more workers")
	plane := l.serverNamed(t, "big-2")
	must(t, l.store.SetState(t.Context(), plane.ID, fleet.Ready, fleet.Unhealthy))
	b.WaitUntil("the drawing says it", `[...document.querySelectorAll("svg.topology a")].some((a) => a.textContent.includes("node-2-") && a.textContent.includes("Not Ready"))`)
	b.Click(`svg.topology a[href="/servers/` + plane.ID + `"] rect`)
	b.WaitUntil("the tile leads to the server", `location.pathname === "/servers/`+plane.ID+`"`)
	b.Navigate("/clusters/" + big.ID + "/settings")
	b.Type("#network-network", "10.0.0.0/33")
	b.ClickText("Show what would change")
	b.WaitForText("What it would change", "10.0.0.0/33")
	b.WaitUntil("the form has what was asked about", `document.querySelector("#network-network").value === "10.0.0.0/33"`)
	b.AssertNoErrors()
}

// Unreachable nodes are listed with the reason.
func TestNodesAreQueriedOnRequestOnly(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	big := l.addBigCluster(t)
	at := "/clusters/" + big.ID + "/nodes"
	p := l.get(t, at, http.StatusOK)
	p.assertText(t, "This is the last known state", "node-3-of-the-big-cluster", "Not Ready")
	p.assertNoText(t, "Talos says", "No answer")
	p = l.submit(t, p, at, nil, http.StatusOK)
	p.assertText(t, "0 of 18 nodes answered, the Kubernetes API did not", "Talos says", "No answer", "connection refused", "Not asked: it is no node yet", "No control plane told of members")
	// A stream reloads its page repeatedly, and must not query the nodes each time.
	if p.byID("stream") == nil || hasAttr(p.byID("stream"), "data-live") {
		t.Error("a page with answers of one moment follows changes")
	}
}

func TestAClustersRecordIsChangedAfterAPreview(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c, err := l.app.Manager.CreateCluster(t.Context(), "test", client.NewCluster{Name: "prod", Endpoint: "https://api.example.com:6443"})
	must(t, err)
	at := "/clusters/" + c.ID
	p := l.get(t, at+"/settings?plan=yes&network=10.0.0.1%2F16", http.StatusOK)
	p.assertText(t, "What it would change", `private network "10.0.0.1/16"`, "Write it as 10.0.0.0/16")

	if got := defaultFormValues(p.form(t, at+"/change")).Get("network"); got != "10.0.0.1/16" {
		t.Errorf("what was asked about is gone from the form: %q", got)
	}
	p = l.submit(t, l.get(t, at+"/settings", http.StatusOK), at+"/change", url.Values{"network": {"10.0.0.0/16"}, "mtu": {"many"}}, http.StatusUnprocessableEntity)
	p.assertText(t, `MTU: "many" is no number`)
	p = l.submit(t, p, at+"/change", url.Values{"mtu": {"1400"}}, http.StatusOK)
	p.assertText(t, "Saved prod")
	p = l.get(t, at+"/versions", http.StatusOK)
	p = l.submit(t, p, at+"/change", url.Values{"talos": {"v1.2"}}, http.StatusUnprocessableEntity)
	p.assertText(t, "v1.2")
	older := "v1.13.0"
	p = l.submit(t, p, at+"/change", url.Values{"talos": {older}, "kubernetes": {machineconfig.DefaultKubernetesFor(older)}, "why": {"as the others"}}, http.StatusOK)
	if p.assertText(t, "Saved prod", older); p.path != at+"/versions" {
		t.Errorf("led to %s", p.path)
	}

	now, err := l.store.Cluster(t.Context(), c.ID)
	if err != nil || now.PrivateNetwork != "10.0.0.0/16" || now.PrivateMTU != 1400 || now.TalosVersion != older {
		t.Errorf("recorded is %s %d %s, %v", now.PrivateNetwork, now.PrivateMTU, now.TalosVersion, err)
	}
	must(t, l.store.MarkBootstrapped(t.Context(), c.ID, time.Now()))
	p = l.get(t, at+"/versions", http.StatusOK)
	p.assertText(t, "Nodes keep the versions that they run", "on the page of its settings")
	p = l.submit(t, p, at+"/change", url.Values{"talos": {"v1.14.1"}}, http.StatusOK)
	p.assertText(t, "Saved prod", older+", v1.14.1 wanted")
	l.get(t, at, http.StatusOK).assertText(t, older+", v1.14.1 wanted")
}

func TestPatchesAreCheckedForAVersion(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	big := l.addBigCluster(t)
	at := "/clusters/" + big.ID + "/versions"
	p := l.get(t, at, http.StatusOK)
	p.assertText(t, "Drafts", "Cluster big", "Server big-4")
	p.assertNoText(t, "patch old")
	l.submit(t, p, at, url.Values{"lint": {big.TalosVersion}}, http.StatusOK).assertText(t, "Cluster big, patch old", "In effect for", "Line ")
	l.submit(t, p, at, url.Values{"lint": {"v1.2"}}, http.StatusOK).assertText(t, "v1.2")
}

// Secrets can be uploaded or pasted, as a bundle or as a control plane's config. They are never shown again.
func TestSecretsAreImportedByForms(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c, err := l.app.Manager.CreateCluster(t.Context(), "test", client.NewCluster{Name: "prod", Endpoint: "https://api.example.com:6443"})
	must(t, err)
	bundle, err := machineconfig.QuickSecrets(c.TalosVersion, time.Now())
	must(t, err)
	at := "/clusters/" + c.ID + "/secrets"
	p := l.get(t, at, http.StatusOK)
	p = l.submit(t, p, at, url.Values{"secrets": {string(bundle)}, "confirm": {"another"}}, http.StatusUnprocessableEntity)
	if p.assertText(t, "its name was not typed"); strings.Contains(p.source, "BEGIN") || strings.Contains(p.source, "bootstraptoken") {
		t.Error("the secrets are written into the page")
	}

	l.submit(t, p, at, url.Values{"confirm": {"prod"}}, http.StatusUnprocessableEntity).assertText(t, "No secrets were given")
	p = l.upload(t, at, bundle, url.Values{"form": {"secrets"}, "confirm": {"prod"}}, http.StatusOK)
	p.assertText(t, "Replaced the secrets of prod")
	if now, err := l.store.Cluster(t.Context(), c.ID); err != nil || !bytes.Equal(now.Secrets, bundle) {
		t.Errorf("the cluster has others, %v", err)
	}

	p = l.upload(t, "/clusters", bundle, url.Values{"form": {"cluster"}, "name": {"taken"}, "endpoint": {"https://old.example.com:6443"}, "disks": {"wipe-ours"}}, http.StatusOK)
	p.assertText(t, "Created taken")
	taken, err := l.store.Cluster(t.Context(), "taken")
	if err != nil || !bytes.Equal(taken.Secrets, bundle) || taken.DiskPolicy != fleet.WipeOurs {
		t.Errorf("the cluster that was taken over has others, or another policy: %v", err)
	}

	l.upload(t, "/clusters", []byte("no: bundle\n"), url.Values{"form": {"cluster"}, "name": {"other"}, "endpoint": {"https://old.example.com:6443"}}, http.StatusUnprocessableEntity).
		assertText(t, "Secrets bundle: it lacks")
	must(t, l.store.MarkBootstrapped(t.Context(), c.ID, time.Now()))
	if p := l.get(t, at, http.StatusOK); p.hasForm(at) {
		t.Error("the secrets of a cluster that runs can be replaced")
	}
}

// upload posts a multipart form with a file.
func (l *lab) upload(t *testing.T, action string, file []byte, values url.Values, want int) *parsedPage {
	t.Helper()
	var body bytes.Buffer
	w := multipart.NewWriter(&body)
	for name := range values {
		must(t, w.WriteField(name, values.Get(name)))
	}
	part, err := w.CreateFormFile("file", "secrets.yaml")
	must(t, err)
	_, err = part.Write(file)
	must(t, err)
	must(t, w.Close())
	r, err := l.browser.Post(l.server.URL+action, w.FormDataContentType(), &body)
	return l.readPage(t, r, err, want)
}

func TestGrantedAccessIsListed(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	big := l.addBigCluster(t)
	at := "/clusters/" + big.ID
	p := l.get(t, at+"/access", http.StatusOK)
	p.assertText(t, "os:admin", "a year from its download", "127.0.0.10", "Nobody downloaded one yet")
	r, err := l.browser.PostForm(l.server.URL+at+"/talosconfig", nil)
	must(t, err)
	r.Body.Close()
	if r.StatusCode != http.StatusOK || !strings.Contains(r.Header.Get("Content-Disposition"), "big-talosconfig.yaml") {
		t.Errorf("talosconfig: %s %v", r.Status, r.Header)
	}
	r, err = l.browser.PostForm(l.server.URL+at+"/talosconfig", url.Values{"role": {"os:reader"}, "for": {"the dashboard"}, "days": {"7"}})
	must(t, err)
	r.Body.Close()
	p = l.get(t, at+"/access", http.StatusOK)
	p.assertText(t, "admin: talos, os:admin, until", "the dashboard: talos, os:reader, ends on", "Downloaded by admin")
	r, err = l.browser.PostForm(l.server.URL+at+"/talosconfig", url.Values{"form": {"talosconfig"}, "days": {"soon"}})
	l.readPage(t, r, err, http.StatusUnprocessableEntity).assertText(t, "is no number of days")
	events, err := l.store.Events(t.Context(), store.EventFilter{Verb: "cluster.talosconfig"})
	if err != nil || len(events) != 2 {
		t.Errorf("%d events, %v", len(events), err)
	}
}

func TestBudgetsAreShownWithWhatIsLeft(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addBigCluster(t)
	l.drainBudgets(t)
	p := l.get(t, "/accounts", http.StatusOK)
	p.assertText(t, "Restarts", "6 of 50 left", "Running short", "0 of 10 left", "Used up", "All back in 39 min", "188")
	rows, err := csv.NewReader(strings.NewReader(l.get(t, "/accounts?export=csv", http.StatusOK).source)).ReadAll()
	if err != nil || len(rows) < 8 {
		t.Errorf("%d rows are exported, %v", len(rows), err)
	}
	for _, secret := range []string{"#ws+big"} {
		p.assertText(t, secret) // the user name is not secret
	}
}

func TestCredentialsAreRotatedByAForm(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.sim.AddDedicated(robotUser, "db-1")
	robot, _ := l.addAccounts(t)
	must(t, l.app.Reconciler.SyncAll(t.Context()))
	at := "/accounts/" + robot.ID + "/rotate"
	p := l.submit(t, l.get(t, "/accounts", http.StatusOK), at, url.Values{"user": {robotUser}, "password": {"not-the-password"}}, http.StatusUnauthorized)
	if p.assertText(t, "new credentials of account robot"); strings.Contains(p.source, "not-the-password") {
		t.Error("the password is written into the page")
	}
	p = l.submit(t, p, at, url.Values{"password": {robotPassword}}, http.StatusOK)
	p.assertText(t, "robot has its new credentials")
}

// Removing a dead etcd member requires its name, and a quorum of the other members.
func TestRemovingADeadEtcdMemberNeedsItsNameAndQuorum(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c := l.addBigCluster(t)
	must(t, l.store.SetClusterHealth(t.Context(), c.ID, fleet.ClusterHealth{Members: []fleet.EtcdMember{{ID: 1, Name: "gone-1"}, {ID: 2, Name: "gone-2"}}}))
	at, action := "/clusters/"+c.ID+"/nodes?ask=now", "/clusters/"+c.ID+"/etcd/remove?ask=now"
	p := l.get(t, at, http.StatusOK)
	p.assertText(t, "Remove gone-1 from etcd", "of the 1 that remain, 1 have to run", "Defragment…")
	p = l.submit(t, p, action, url.Values{"confirm": {"gone"}}, http.StatusUnprocessableEntity)
	p.assertText(t, "gone-1")
	p = l.submit(t, p, action, url.Values{"confirm": {"gone-1"}}, http.StatusPreconditionFailed)
	p.assertText(t, "without a quorum etcd changes no member")
}
