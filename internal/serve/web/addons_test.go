package web_test

import (
	"net/http"
	"net/url"
	"path"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// seedAddonPages gives the cluster of seedClusterPages a failed add-on, and returns the URLs of its pages.
func (l *lab) seedAddonPages(t testing.TB) []string {
	t.Helper()
	c, err := l.store.Cluster(t.Context(), "big")
	must(t, err)
	b, _ := addon.Lookup(client.AddonMetricsServer)
	must(t, l.store.UpdateAddon(t.Context(), &fleet.Addon{
		ClusterID: c.ID, Name: b.Name, State: fleet.AddonFailed, Error: "an admission webhook denied the request",
		AddonSettings: fleet.AddonSettings{AddonSource: fleet.AddonSource(b.Source), Values: "replicas: 2\n"},
		Objects:       []fleet.ObjectRef{{APIVersion: "v1", Kind: "Service", Namespace: addon.Namespace, Name: b.Name}},
	}))
	const change = "/clusters/big/addons/change"
	return []string{"/clusters/big/addons", change, change + "?do=detach&name=metrics-server"}
}

func TestAnAddonIsSavedOnlyAsItsPreviewShowedIt(t *testing.T) {
	t.Parallel()
	l := newLabWithNodes(t, "control-plane-1")
	l.nodes.StartEngine(t, workflow.Options{})
	tab := "/clusters/" + l.nodes.ClusterRecord(t).ID + "/addons"
	post := tab + "/change"

	p := l.get(t, post+"?name=metrics-server", http.StatusOK)
	p = l.submit(t, p, post, oneValue("values", "replicas: many"), http.StatusUnprocessableEntity)
	p.assertText(t, "must be of type integer", "replicas: many")
	p = l.submit(t, p, post, oneValue("values", "replicas: 2\r\n"), http.StatusOK)
	p.assertText(t, "+ Deployment kube-system/metrics-server")
	p = l.submit(t, p, post, oneValue("values", "replicas: 3"), http.StatusConflict)
	l.get(t, tab, http.StatusOK).assertNoText(t, "Detach")
	run := l.submit(t, p, post, nil, http.StatusOK).path
	l.nodes.WaitSuccess(t, path.Base(run))

	list := l.get(t, l.get(t, run, http.StatusOK).linkWithText(t, "Back to the add-ons of prod"), http.StatusOK)
	l.get(t, list.linkWithText(t, "Remove…"), http.StatusOK).assertText(t, "- Deployment kube-system/metrics-server")
	p = l.get(t, list.linkWithText(t, "Detach…"), http.StatusOK)
	p.assertText(t, "replicas: 3", "--take-ownership")
	list = l.submit(t, p, post, nil, http.StatusOK)
	list.assertNoText(t, "Remove…")
	l.get(t, tab, http.StatusOK).assertText(t, "3.13.1 Detached")

	p = l.get(t, post+"?name=metrics-server", http.StatusOK)
	p.assertText(t, "replicas: 3")
	l.submit(t, p, post, nil, http.StatusOK).assertText(t, "No Kubernetes object changes")
}

func TestAnAddonsTokenNeedsConsentAndIsNotStoredWithTheForm(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	_, cloud := l.addAccounts(t)
	c, err := l.app.Manager.CreateCluster(t.Context(), "ada", client.NewCluster{Name: "prod", Endpoint: "https://203.0.113.1:6443"})
	must(t, err)
	post := "/clusters/" + c.ID + "/addons/change"
	p := l.submit(t, l.get(t, post+"?name=hccm", http.StatusOK), post, nil, http.StatusOK)
	p.assertText(t, "full access to the project")
	p = l.submit(t, p, post, nil, http.StatusPreconditionFailed)

	p = l.submit(t, p, post, url.Values{"token": {"mistyped"}, "shareToken": {"true"}}, http.StatusUnprocessableEntity)
	_, id, _ := strings.Cut(p.path, "sent=")
	stored, err := l.store.SavedForm(t.Context(), id)
	must(t, err)
	if strings.Contains(string(stored), "mistyped") {
		t.Errorf("the stored form has the token: %s", stored)
	}
	p = l.submit(t, p, post, nil, http.StatusPreconditionFailed) // the consent was not for the account's token

	l.submit(t, p, post, url.Values{"token": {cloud.Token}, "shareToken": {"true"}}, http.StatusOK).assertText(t, "Pending")
}
