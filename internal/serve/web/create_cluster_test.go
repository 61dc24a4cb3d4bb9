package web_test

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const importSecretsPath = "/create-cluster/secrets"

// postCluster sends the form with which earlier releases created a cluster without servers.
func (l *lab) postCluster(t *testing.T, form url.Values, want int) *parsedPage {
	t.Helper()
	form.Set("form", "cluster")
	if !form.Has("firewall") {
		form.Set("firewall", "true")
	}
	r, err := l.browser.PostForm(l.server.URL+"/clusters", form)
	return l.readPage(t, r, err, want)
}

func orderID(progress *parsedPage) string {
	return strings.TrimPrefix(progress.path, "/installs?operation=")
}

// followLinks opens path, and then each link in turn.
func (l *lab) followLinks(t *testing.T, path string, links ...string) *parsedPage {
	t.Helper()
	p := l.get(t, path, http.StatusOK)
	for _, text := range links {
		p = l.get(t, p.linkWithText(t, text), http.StatusOK)
	}
	return p
}

func (l *lab) startInstantInstalls(t *testing.T) {
	t.Helper()
	install := func(ctx context.Context, run *workflow.Run) error {
		return l.store.SetState(ctx, run.Operation().ServerID, fleet.Known, fleet.Ready)
	}
	l.nodes.InstallSteps = []workflow.Step{{Name: "check the records", Do: install}}
	l.nodes.StartEngine(t, workflow.Options{})
}

func TestDefaultCloudClusterPassesTheChecklist(t *testing.T) {
	t.Parallel()
	l := newLabWithNodes(t, "control-plane-1")
	quote := l.submit(t, l.followLinks(t, "/", "Create cluster", "New Cloud servers"), createPath, nil, http.StatusOK)
	quote.assertNoText(t, "one data center")
	quote.assertNoText(t, "span network zones")
	quote.assertText(t, "needs a second worker there")
	run := l.submit(t, quote, createPath, oneValue("shareToken", "true"), http.StatusOK)
	run.assertText(t, "0 of 5 done", " left", "Cancel operation")
	if strings.Contains(run.source, `class="share working"`) {
		t.Error("the bar shows progress before a server exists")
	}

	l.startInstantInstalls(t)
	l.nodes.WaitSuccess(t, orderID(run))
	c, err := l.store.Cluster(t.Context(), "cluster-2")
	must(t, err)
	must(t, l.store.MarkBootstrapped(t.Context(), c.ID, time.Now()))
	run = l.get(t, "/operations/"+orderID(run), http.StatusOK)
	run.assertText(t, "5 of 5 done", "Download kubeconfig", "has 3 control planes", "are in 3 data centers")
	run.assertNoText(t, "single point of failure")
}

func TestQuoteWarnsAboutControlPlaneLocations(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addAccounts(t)
	form := l.get(t, createPath, http.StatusOK)
	for locations, want := range map[string]string{
		"fsn1":          "3 of 3 control planes will be in one data center, fsn1",
		"nbg1 hel1":     "2 of 3 control planes will be in one data center, nbg1",
		"fsn1 nbg1 sin": "span network zones (ap-southeast, eu-central)",
	} {
		fill := withoutProduction(url.Values{"type": {"cpx32"}, "location": strings.Fields(locations)})
		l.submit(t, form, createPath, fill, http.StatusOK).assertText(t, want)
	}
}

func TestChecklistOrdersAControlPlaneInAnotherLocation(t *testing.T) {
	t.Parallel()
	l := newLabWithNodes(t, "control-plane-1", "control-plane-2", "control-plane-3")
	l.startInstantInstalls(t)
	form := l.followLinks(t, "/clusters/prod", "Replace one…", "Order a Cloud server instead…")
	quote := l.submit(t, form, createPath, nil, http.StatusOK)
	quote.assertText(t, "Order 1 server for", "Control plane", "in hel1")
	quote.assertNoText(t, "one data center")
	l.assertOpenOrders(t, 0)

	run := l.submit(t, quote, createPath, nil, http.StatusOK)
	l.nodes.WaitSuccess(t, orderID(run))
	form.assertText(t, "Then remove control-plane-3")
	l.followLinks(t, run.path, "Remove one…").assertText(t, "Remove control-plane-3")
}

func TestCreateClusterOnExistingServersProposesANewCluster(t *testing.T) {
	t.Parallel()
	l, plane, _ := newWizardLab(t)
	l.createProdCluster(t)
	wizard := l.followLinks(t, "/clusters", "Create cluster", "Existing servers")
	l.submit(t, wizard, "/install/prepare", url.Values{"server": {plane.ID}, "disks": {"wipe-ours"}}, http.StatusOK)
	c, err := l.store.Cluster(t.Context(), l.serverNamed(t, plane.Name).Assignment.ClusterID)
	if c.Name != "cluster-2" || c.DiskPolicy != "wipe-ours" {
		t.Errorf("the server joins %q with the disk policy %q; %v", c.Name, c.DiskPolicy, err)
	}
}

func TestImportNeverGeneratesSecrets(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	form := l.followLinks(t, "/clusters", "Create cluster", "import its secrets")
	fill := url.Values{"name": {"restored"}, "endpoint": {"https://192.0.2.1:6443"}}
	l.submit(t, form, "/clusters", fill, http.StatusUnprocessableEntity).assertText(t, "No secrets were provided")
}

func TestTypesFollowTheTickedLocations(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addAccounts(t)
	b := l.openTab(t, webtest.Options{}, createPath)
	shown := func(name string) string {
		return `document.querySelector("input[value=` + name + `]").checkVisibility()`
	}
	b.WaitUntil("only European types are offered", shown("cx23")+" && !"+shown("cpx21"))
	for _, location := range []string{"ash", "fsn1", "nbg1", "hel1"} {
		b.Click("input[value=" + location + "]")
	}
	b.WaitUntil("only American types are offered", shown("cpx21")+" && !"+shown("cx23"))
	b.WaitUntil("the hidden type is deselected", `!document.querySelector("[name=type]:checked")`)
}
