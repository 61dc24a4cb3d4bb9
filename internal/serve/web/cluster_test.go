package web_test

import (
	"bytes"
	"context"
	"encoding/csv"
	"fmt"
	"io"
	"mime/multipart"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestFewNodesGetALineEachWithTroubleFirst(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	big := l.addBigCluster(t)
	p := l.get(t, "/clusters/"+big.ID, http.StatusOK)
	nodes := textOf(p.byID("cluster-nodes"))
	rest := nodes
	for _, words := range []string{"19 nodes", "node-3-", "Not Ready", "node-4-", "Not installed", "node-7-", "node-0-", "Control plane", "AX102 · FSN1-DC8", "Reboot…", "node-5-", "node-10-"} {
		var found bool
		if _, rest, found = strings.Cut(rest, words); !found {
			t.Fatalf("%q is missing or out of order: %s", words, nodes)
		}
	}

	rows, err := csv.NewReader(strings.NewReader(l.get(t, "/clusters/"+big.ID+"?export=csv", http.StatusOK).source)).ReadAll()
	if err != nil || len(rows) != 20 {
		t.Errorf("%d rows are exported, %v", len(rows), err)
	}
}

func TestHundredsOfNodesArePagedWithProblemsFirst(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	_, nodes := l.addRunningCluster(t, robot, "prod", 3, 398)
	for _, n := range nodes[110:120] {
		must(t, l.store.SetState(t.Context(), n.ID, fleet.Ready, fleet.Unhealthy))
	}
	for _, n := range nodes[200:203] { // two of them are one group
		must(t, l.store.SetState(t.Context(), n.ID, fleet.Ready, fleet.Broken))
	}
	p := l.get(t, "/clusters/prod", http.StatusOK)
	p.assertText(t, "Degraded", "388 Ready", "10 Not Ready", "1–25 of 401")
	if problems, _, _ := strings.Cut(p.nodeNames(), "cp-1"); len(strings.Fields(problems)) != 13 {
		t.Errorf("the rows are %s", p.nodeNames())
	}
	l.get(t, "/clusters", http.StatusOK).assertText(t, "3 of 3 ready", "385 of 398 ready")
}

func TestEveryTabHasTheStateAndFollowsIt(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	c, nodes := l.addRunningCluster(t, robot, "prod", 3, 2)
	for _, tab := range []string{"", "/history", "/access", "/settings"} {
		l.get(t, "/clusters/prod"+tab, http.StatusOK).assertText(t, "All 5 nodes are ready, and etcd can lose 1 of its 3 members.")
	}

	events := l.openStream(t, l.get(t, "/clusters/prod/access", http.StatusOK))
	must(t, l.store.SetNodeVersions(t.Context(), nodes[0].ID, "v1.13.10", ""))
	must(t, l.store.SetNodeVersions(t.Context(), nodes[1].ID, "v1.13.9", ""))
	waitForEvent(t, events, "patch", "v1.13.10 on 1, v1.13.9 on 1")
	must(t, l.store.UpdateFaults(t.Context(), c.ID, []fleet.Fault{{ServerID: nodes[4].ID, Node: nodes[4].Name, Check: fleet.FaultDisk + " /var", Reason: "/var is 91 % full", Since: time.Now()}}, nil, nil))
	waitForEvent(t, events, "patch", `<article id="cause-`)
}

func TestTheHeaderOffersUpgradesThatFit(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	newest := machineconfig.NewestTalos()
	for i, c := range []struct {
		reason, talos, kubernetes string
		offer                     string // the page that is linked; "" for none
		text                      string
	}{
		{"Talos goes first", "v1.13.9", "v1.36.3", "/upgrade?talos=" + newest, "v1.37 needs Talos v1.14"},
		{"Kubernetes advances by one minor", newest, "v1.35.0", "/kubernetes?to=v1.36.3", "Upgrade to v1.36.3…"},
		{"all is current", newest, machineconfig.DefaultKubernetes(), "", newest},
	} {
		cluster, err := l.store.CreateCluster(t.Context(), fleet.Cluster{Name: fmt.Sprint("c", i), Endpoint: "https://api.example.com:6443", TalosVersion: c.talos, KubernetesVersion: c.kubernetes, Secrets: []byte("cluster: {}")})
		must(t, err)
		at := "/clusters/" + cluster.ID
		l.get(t, at, http.StatusOK).assertNoText(t, "Upgrade to v")
		must(t, l.store.MarkBootstrapped(t.Context(), cluster.ID, time.Now()))
		p := l.get(t, at, http.StatusOK)
		if p.assertText(t, c.text); !strings.Contains(p.source, at+c.offer+`"`) || strings.Contains(p.text(), "Upgrade to v") != (c.offer != "") {
			t.Errorf("%s: the header is %q", c.reason, textOf(p.byID("cluster-head")))
		}

		upgrade := l.addOperation(t, fleet.Operation{Kind: verb.UpgradeCluster.Kind, ClusterID: cluster.ID}, workflow.Change{State: fleet.Running, Release: true})
		p = l.get(t, at, http.StatusOK)
		if p.assertNoText(t, "Upgrade to v"); !strings.Contains(p.source, `/operations/`+upgrade.ID+`">View<`) {
			t.Errorf("%s: the header does not lead to the running upgrade", c.reason)
		}
	}
}

func TestTheHistoryHasOperationsChangesAndFaultsWithoutRoutine(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c, n := l.addBigCluster(t), l.serverNamed(t, "big-5")
	done := workflow.Change{State: fleet.Succeeded, Finished: ptr(time.Now()), Release: true}
	rollout := l.addOperation(t, fleet.Operation{Kind: verb.UpgradeCluster.Kind, ClusterID: c.ID}, done)
	l.addOperation(t, fleet.Operation{Kind: verb.Upgrade.Kind, ClusterID: c.ID, ServerID: n.ID, ParentID: rollout.ID}, done)
	l.addOperation(t, fleet.Operation{Kind: verb.Reboot.Kind, ClusterID: c.ID, ServerID: n.ID}, done)
	must(t, l.store.Audit(t.Context(), "admin", verb.Reboot.Kind, "server", n.ID, "reboot of big-5"))
	must(t, l.store.Audit(t.Context(), "machine", "config.served", "server", n.ID, "config handed over"))
	must(t, l.store.Audit(t.Context(), "admin", "cluster.kubeconfig", "cluster", c.ID, "kubeconfig handed out"))

	history := textOf(l.get(t, "/clusters/big/history", http.StatusOK).byID("cluster-history"))
	for words, want := range map[string]bool{
		"Upgrade Talos of big Done": true, "Reboot big-5": true, "Created big at": true, "etcd: 2 of 3 members run Ongoing": true, "Resolved after": true,
		"Talos of big-5": false, "Reboot of big-5": false, "handed": false,
	} {
		if strings.Contains(history, words) != want {
			t.Errorf("has %q: want %v\n%s", words, want, history)
		}
	}
}

// Unreachable nodes are listed with the reason.
func TestNodesAreQueriedOnRequestOnly(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	l := newLab(t)
	l.addBigCluster(t)
	l.get(t, "/clusters/big", http.StatusOK).assertNoText(t, "Node status")
	l.get(t, "/clusters/big?ask=now", http.StatusOK).assertText(t, "0 of 18 nodes responded; the Kubernetes API is unreachable", "Unreachable", "connection refused")
}

func TestAClustersRecordIsChangedAfterAPreview(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c, err := l.app.Manager.CreateCluster(t.Context(), "test", client.NewCluster{Name: "prod", Endpoint: "https://api.example.com:6443"})
	must(t, err)
	at := "/clusters/" + c.ID
	p := l.get(t, at+"/settings?plan=yes&network=10.0.0.1%2F16", http.StatusOK)
	p.assertText(t, "Preview", `private network "10.0.0.1/16"`, "Use a CIDR like 10.0.0.0/16")

	if got := defaultFormValues(p.form(t, at+"/change")).Get("network"); got != "10.0.0.1/16" {
		t.Errorf("what was asked about is gone from the form: %q", got)
	}
	p = l.submit(t, l.get(t, at+"/settings", http.StatusOK), at+"/change", url.Values{"network": {"10.0.0.0/16"}, "mtu": {"many"}}, http.StatusUnprocessableEntity)
	p.assertText(t, `MTU: "many" is not a number`)
	l.submit(t, p, at+"/change", url.Values{"mtu": {"1400"}}, http.StatusOK).assertText(t, "Saved prod")

	older := "v1.13.0"
	saveVersions := func(talos string, want int) *parsedPage {
		form := defaultFormValues(l.get(t, at+"/settings", http.StatusOK).byID("cluster-versions"))
		form.Set("talos", talos)
		form.Set("kubernetes", machineconfig.DefaultKubernetesFor(older))
		r, err := l.browser.PostForm(l.server.URL+at+"/change", form)
		return l.readPage(t, r, err, want)
	}
	saveVersions("v1.2", http.StatusUnprocessableEntity).assertText(t, "v1.2")
	saveVersions(older, http.StatusOK).assertText(t, "Saved prod", older)
	now, err := l.store.Cluster(t.Context(), c.ID)
	if err != nil || now.PrivateNetwork != "10.0.0.0/16" || now.PrivateMTU != 1400 || now.TalosVersion != older {
		t.Errorf("recorded is %s %d %s, %v", now.PrivateNetwork, now.PrivateMTU, now.TalosVersion, err)
	}
	must(t, l.store.MarkBootstrapped(t.Context(), c.ID, time.Now()))
	saveVersions("v1.14.1", http.StatusOK).assertText(t, "Running nodes keep theirs", older+", v1.14.1 requested")
}

func TestTheUpgradePageChecksThePatches(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	p := l.get(t, "/clusters/"+l.addBigCluster(t).ID+"/upgrade", http.StatusOK)
	p.assertNoText(t, "Patch old")
	waitForEvent(t, l.openStream(t, p), "patch", "Patch old of cluster big")
}

func TestSettingsListDraftsGatesAndTheVSwitch(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	at := "/clusters/" + l.addBigCluster(t).ID
	p := l.get(t, at+"/settings", http.StatusOK)
	p.assertText(t, "Drafts", "Cluster big", "Assignment of node-4-", "Attached: 15 of the cluster’s 19 servers", "Saturdays and Sundays 02:00–06:00 Europe/Berlin")
	p = l.submit(t, p, at+"/gates", oneValue("name", "etcd"), http.StatusOK)
	shop := url.Values{"form": {"website"}, "name": {"shop"}, "url": {"https://shop.example.com"}, "within": {"2h"}}
	r, err := l.browser.PostForm(l.server.URL+at+"/gates", shop)
	l.readPage(t, r, err, http.StatusOK).assertText(t, "Timeout", "Times out after 2")
	l.submit(t, p, at+"/gates/etcd/remove", nil, http.StatusOK).assertText(t, "Removed gate etcd")
}

// The form shows windows as days and times, and saves them again without a change in meaning.
func TestPolicyWindowsSurviveTheForm(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c := l.createProdCluster(t)
	at := "/clusters/" + c.ID
	for _, test := range []struct{ windows, saved, sentence string }{
		{"Sat 02:00-06:00", "Sat 02:00-06:00", "Patch releases, Saturdays 02:00–06:00 UTC, "},
		{"daily 00:00-24:00", "Mon-Sun 00:00-24:00", "daily 00:00–24:00 UTC, open now."},
		{"Mon-Fri 22:30-04:00,Sun 1:00-5:00", "Mon-Fri 22:30-04:00,Sun 01:00-05:00", "Mondays to Fridays 22:30–04:00; Sundays 01:00–05:00 UTC"},
		{"Sun-Mon 02:00-06:00", "Mon 02:00-06:00,Sun 02:00-06:00", "Mondays and Sundays 02:00–06:00 UTC"},
	} {
		_, err := l.app.Manager.SetPolicy(t.Context(), "ada", c.ID, client.Policy{Channel: "patch", Windows: strings.Split(test.windows, ",")})
		must(t, err)
		l.submit(t, l.get(t, at+"/settings", http.StatusOK), at+"/policy", nil, http.StatusOK).assertText(t, test.sentence)
		if p, err := l.store.Policy(t.Context(), c.ID); err != nil || strings.Join(p.Windows, ",") != test.saved {
			t.Errorf("%s was saved as %q, %v", test.windows, p.Windows, err)
		}
	}

	_, err := l.app.Manager.SetPolicy(t.Context(), "ada", c.ID, client.Policy{Apply: true, Windows: []string{"Sat 02:00-06:00"}})
	must(t, err)
	l.submit(t, l.get(t, at+"/settings", http.StatusOK), at+"/policy", nil, http.StatusOK).assertText(t, "Config changes, no upgrades, Saturdays 02:00–06:00")
}

func TestActionsThatAreNotPossibleSayWhy(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	at := "/clusters/" + l.addBigCluster(t).ID
	for action, reason := range map[string]string{"/delete": "big still has 19 servers", "/bootstrap": "already bootstrapped"} {
		p := l.get(t, at+action, http.StatusOK)
		if p.assertText(t, reason); p.hasForm(at + action) {
			t.Errorf("%s has its form", action)
		}
	}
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
	p := l.get(t, "/clusters/prod/access", http.StatusOK)
	p = l.submit(t, p, at, url.Values{"secrets": {string(bundle)}, "confirm": {"another"}}, http.StatusUnprocessableEntity)
	if p.assertText(t, "confirmation required"); strings.Contains(p.source, "BEGIN") || strings.Contains(p.source, "bootstraptoken") {
		t.Error("the secrets are written into the page")
	}

	l.submit(t, p, at, url.Values{"confirm": {"prod"}}, http.StatusUnprocessableEntity).assertText(t, "No secrets were provided")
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
	if p := l.get(t, "/clusters/prod/access", http.StatusOK); p.hasForm(at) {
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
	p.assertText(t, "os:admin", "one year from download", "127.0.0.10", "None downloaded yet")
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
	p.assertText(t, "admin: Talos, os:admin, until", "the dashboard: Talos, os:reader, expires on", "Downloaded by admin")
	r, err = l.browser.PostForm(l.server.URL+at+"/talosconfig", url.Values{"form": {"talosconfig"}, "days": {"soon"}})
	l.readPage(t, r, err, http.StatusUnprocessableEntity).assertText(t, "is not a number of days")
	events, err := l.store.Events(t.Context(), store.EventFilter{Verb: "cluster.talosconfig"})
	if err != nil || len(events) != 2 {
		t.Errorf("%d events, %v", len(events), err)
	}
}

func TestTheAccessPageHandsOutKubeconfigsAndListsWhatStaysOpen(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	at := "/clusters/" + l.addBigCluster(t).ID
	download := func(path string, form url.Values, name string) string {
		r, err := l.browser.PostForm(l.server.URL+at+path, form)
		must(t, err)
		defer r.Body.Close()
		text, err := io.ReadAll(r.Body)
		if err != nil || !strings.Contains(r.Header.Get("Content-Disposition"), `"`+name+`"`) {
			t.Errorf("%s: %s %v: %v", path, r.Status, r.Header, err)
		}
		return string(text)
	}
	if text := download("/login/kubeconfig", nil, "big-login.yaml"); !strings.Contains(text, "- "+l.server.URL+"\n") || strings.Contains(text, "client-key") {
		t.Errorf("the kubeconfig does not lead to this manager, or has a key:\n%s", text)
	}

	var bound fleet.KubernetesRights
	l.app.Manager.Hooks = recordedBinding{l.app.Manager.Hooks, &bound}
	text := download("/kubeconfig", url.Values{"user": {`Anna "B"`}, "rights": {"edit"}, "namespace": {"shop"}}, "big-anna-b.yaml")
	if bound != (fleet.KubernetesRights{Role: "edit", Namespace: "shop"}) || !strings.Contains(text, "namespace: shop") {
		t.Errorf("it bound %+v for:\n%s", bound, text)
	}
	r, err := l.browser.PostForm(l.server.URL+at+"/kubeconfig", url.Values{"form": {"kubeconfig"}, "user": {"anna"}, "rights": {"edit"}})
	l.readPage(t, r, err, http.StatusUnprocessableEntity).assertText(t, "requires a namespace")

	bob, err := l.store.CreatePerson(t.Context(), store.Person{Name: "bob", Roles: rights.All()})
	must(t, err)
	p := l.get(t, "/people/bob", http.StatusOK)
	p.assertText(t, "big Currently administrator with secrets")
	l.submit(t, p, "/people/bob/remove", url.Values{"confirm": {bob.Name}}, http.StatusOK).assertText(t, "big May still have the keys Was administrator with secrets until", "Rotate the CA of big")
	l.get(t, at+"/access", http.StatusOK).assertText(t, "bob May still have the keys Was administrator with secrets until", "talos-manager:edit:shop", "service account tokens", "Rotate CA")
}

func TestBudgetsAreShownWithWhatIsLeft(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addBigCluster(t)
	l.drainBudgets(t)
	p := l.get(t, "/accounts", http.StatusOK)
	p.assertText(t, "Restarts", "6 of 50 left", "Low", "0 of 10 left", "Exhausted", "Refills in 39 min", "188")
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
	p.assertText(t, "robot already has these credentials")
}

// Removing a dead etcd member requires its name, and a quorum of the other members.
func TestRemovingADeadEtcdMemberNeedsItsNameAndQuorum(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	l := newLab(t)
	c := l.addBigCluster(t)
	must(t, l.store.SetClusterHealth(t.Context(), c.ID, fleet.ClusterHealth{Members: []fleet.EtcdMember{{ID: 1, Name: "gone-1"}, {ID: 2, Name: "gone-2"}}}))
	l.get(t, "/clusters/big/settings?ask=etcd", http.StatusOK).assertText(t, "No control plane listed its members", "Remove gone-1 from etcd…")
	action := "/clusters/" + c.ID + "/etcd/remove?member=gone-1"
	p := l.get(t, action, http.StatusOK)
	p.assertText(t, "of the remaining 1, 1 must be running")
	p = l.submit(t, p, action, url.Values{"confirm": {"gone"}}, http.StatusUnprocessableEntity)
	p.assertText(t, "gone-1")
	p = l.submit(t, p, action, url.Values{"confirm": {"gone-1"}}, http.StatusPreconditionFailed)
	p.assertText(t, "etcd cannot change its members without quorum")
}

// recordedBinding stands in for a cluster that does not run.
type recordedBinding struct {
	manage.Hooks
	bound *fleet.KubernetesRights
}

func (h recordedBinding) BindRights(_ context.Context, _ string, r fleet.KubernetesRights) error {
	*h.bound = r
	return nil
}
