package web_test

import (
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
	"github.com/talos-manager/talos-manager/internal/serve/web"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// newLabWithNodes serves the pages of the cluster prod, whose simulated nodes answer. Its engine does not run, and it has no app.
func newLabWithNodes(t *testing.T, names ...string) *lab {
	t.Helper()
	nodes := operationtest.New(t)
	_, err := nodes.NewEngine(workflow.Options{})
	must(t, err)
	var addresses []string
	for _, name := range names {
		addresses = append(addresses, nodes.Sim.AddCloud(operationtest.CloudToken, name).IPv4.String())
	}
	_, err = nodes.Manager.AddAccount(t.Context(), "test", client.NewAccount{Name: "cloud", Provider: client.HetznerCloud, Token: operationtest.CloudToken})
	must(t, err)
	must(t, nodes.Reconciler.SyncAll(t.Context()))

	nodes.Manager.QuickSecrets = true // the secrets of operationtest are valid only on its fake clock
	c, err := nodes.Manager.CreateCluster(t.Context(), "test", client.NewCluster{Name: "prod", Endpoint: "https://" + addresses[0] + ":6443", TalosVersion: "v1.13.9", KubernetesVersion: "v1.35.4"})
	must(t, err)
	for _, name := range names {
		nodes.Assign(t, name, c)
		nodes.WaitBooted(t, name)
	}
	nodes.BootNodes(t, names...)
	must(t, nodes.Reconciler.ReconcileNodes(t.Context()))

	logins, err := access.New(t.Context(), nodes.Store, password, "")
	must(t, err)
	log, mux := slog.New(slog.DiscardHandler), http.NewServeMux()
	web.Routes(mux, web.Deps{Version: "test", Core: nodes.Core, Access: logins, Log: log})

	l := &lab{nodes: nodes, sim: nodes.Sim, store: nodes.Store, logins: logins, server: httptest.NewServer(httpd.WithBrowserSecurity(mux))}
	t.Cleanup(l.server.Close)
	l.browser = l.newBrowser(t)
	l.login(t, password)
	return l
}

// actionPagePaths returns a page of each shape.
func (l *lab) actionPagePaths(testing.TB) []string {
	return []string{"/clusters/prod/upgrade", "/clusters/prod/recover", "/servers/server-3/reset", "/apply?server=server-3&server=server-6"}
}

// startedOptions returns the options of the newest operation of a kind, or nil if there is none.
func (l *lab) startedOptions(t *testing.T, v verb.Verb) (options map[string]any) {
	t.Helper()
	all, err := l.store.Operations(t.Context(), store.OperationFilter{Kind: v.Kind, Limit: 1})
	must(t, err)
	if len(all) == 0 {
		return nil
	}
	input, err := l.store.OperationInput(t.Context(), all[0].ID)
	must(t, err)
	must(t, json.Unmarshal(input, &options))
	return options
}

func TestEveryVerbHasAPageWithoutCommandLineWords(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	_, nodes := l.addRunningCluster(t, robot, "prod", 3, 2)
	for target, ref := range map[verb.Target]string{verb.Server: nodes[0].ID, verb.Cluster: "prod"} {
		for _, v := range verb.GeneratedFor(target) {
			p := l.get(t, page.ActionURL(v, ref, nil), http.StatusOK)
			text, _, _ := strings.Cut(p.text(), "CLI and API")
			if strings.Contains(text, " --") || strings.Contains(text, "WWID") {
				t.Errorf("%s has words of the command line: %s", p.path, text)
			}
			if asks := hasField(p.byTag("main")[0], "confirm"); asks != v.Wipes {
				t.Errorf("%s asks for a name: %t", p.path, asks)
			}
		}
	}
}

func TestARolloutListsItsNodesInOrderFromTheRecords(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, _ := l.addAccounts(t)
	c, nodes := l.addRunningCluster(t, robot, "prod", 3, 2)
	p := l.get(t, "/clusters/prod/reboot", http.StatusOK)
	p.assertText(t, "Reboot 5 nodes", "About 20 min in total", "Checking")
	if text := p.text(); strings.Index(text, "prod-w-4") > strings.Index(text, "prod-cp-1") || strings.Index(text, "prod-cp-3") > strings.Index(text, "prod-cp-2") {
		t.Errorf("want the workers first and the leader prod-cp-2 last: %s", text)
	}

	l.get(t, "/clusters/prod/reboot?ticks=true&take="+nodes[3].ID, http.StatusOK).assertText(t, "Reboot 1 node", "--nodes=prod-w-4")
	l.submit(t, p, "/clusters/"+c.ID+"/reboot", url.Values{"take": nil}, http.StatusUnprocessableEntity).assertText(t, "Select at least one node")

	l.addOperation(t, fleet.Operation{Kind: verb.Kubernetes.Kind, ClusterID: c.ID}, workflow.Change{State: fleet.Running})
	l.get(t, "/servers/prod-w-4/rollback", http.StatusOK).assertText(t, "“Upgrade Kubernetes of prod” is running", "Let it finish first")

	l.addRunningCluster(t, robot, "big", 3, 30)
	l.get(t, "/clusters/big/reboot?atOnce=5", http.StatusOK).assertText(t, "15 workers in FSN1", "3 control planes", "Reboot 33 nodes", "About 36 min in total")
	l.get(t, "/clusters/big/reboot?atOnce-other=20%25", http.StatusOK).assertText(t, "6 workers at a time", "Custom max unavailable")
}

func TestAClickConfirmsOnlyWhatThePageShowed(t *testing.T) {
	t.Parallel()
	l := newLabWithNodes(t, "control-plane-1", "worker-1", "worker-2")
	at := func(name, action string) string { return "/servers/" + l.serverNamed(t, name).ID + "/" + action }

	reboot := at("control-plane-1", "reboot")
	l.get(t, reboot+"?ask=now", http.StatusOK).assertText(t, "Prechecks failed", "select “Allow quorum loss” under “More”")
	l.submit(t, l.get(t, reboot, http.StatusOK), reboot, oneValue("loseQuorum", "true"), http.StatusUnprocessableEntity).
		assertText(t, "The Kubernetes API is unavailable until the node is back", "Type control-plane-1 to confirm")
	l.submit(t, l.get(t, "/servers/control-plane-1", http.StatusOK), reboot, nil, http.StatusPreconditionFailed).assertText(t, "Allow quorum loss")
	l.postNoRedirect(t, reboot, url.Values{"dry": {"true"}, "loseQuorum": {"true"}, "confirm": {"control-plane-1"}})
	if options := l.startedOptions(t, verb.Reboot); options != nil {
		t.Errorf("a reboot started with %v", options)
	}

	reset := at("worker-1", "reset")
	l.submit(t, l.get(t, reset+"?volumes=EPHEMERAL&ask=now", http.StatusOK), reset, url.Values{"confirm": {"worker-1"}, "volumes": {""}}, http.StatusOK)
	if options := l.startedOptions(t, verb.Reset); options == nil || options["yes"] == true {
		t.Errorf("the page showed another reset, so this one must ask; got %v", options)
	}

	reset = at("worker-2", "reset")
	p := l.get(t, reset+"?volumes=EPHEMERAL&ask=now", http.StatusOK)
	p.assertText(t, "Talos deletes EPHEMERAL")
	if p = l.submit(t, p, reset, oneValue("confirm", "worker-2"), http.StatusOK); !strings.HasPrefix(p.path, "/operations/") {
		t.Errorf("led to %s", p.path)
	}
	if options := l.startedOptions(t, verb.Reset); options["yes"] != true || options["volumes"] != "EPHEMERAL" {
		t.Errorf("the page showed this reset, so it must not ask again; got %v", options)
	}
}

func TestAQuickClickDoesNotSkipAWarning(t *testing.T) {
	t.Parallel()
	l := newLabWithNodes(t, "control-plane-1", "worker-1", "worker-2", "worker-3")
	rollback := "/servers/" + l.serverNamed(t, "worker-1").ID + "/rollback"
	for _, tc := range []struct {
		verb       verb.Verb
		page, post string
		fill       url.Values
		want       []string
	}{
		{verb.Rollback, rollback, rollback, nil, []string{"worker-1: This manager has not upgraded it", "Roll back server worker-1 from Talos v1.13.9 to the previous version."}},
		{verb.Apply, "/apply?server=worker-2", "/apply", oneValue("mode", verb.ApplyReboot), []string{"worker-2: This requires a reboot"}},
	} {
		p := l.submit(t, l.get(t, tc.page, http.StatusOK), tc.post, tc.fill, http.StatusConflict)
		p.assertText(t, tc.want...)
		if options := l.startedOptions(t, tc.verb); options != nil {
			t.Errorf("%s started with %v", tc.page, options)
		}
		l.submit(t, p, tc.post, tc.fill, http.StatusOK)
		if options := l.startedOptions(t, tc.verb); options["yes"] != true {
			t.Errorf("%s showed its warning, so it must start; got %v", tc.page, options)
		}
	}

	l.submit(t, l.get(t, "/reboot?hard=true&server=worker-3", http.StatusOK), "/reboot", nil, http.StatusOK)
	if options := l.startedOptions(t, verb.Reboot); options["yes"] != true || options["hard"] != true {
		t.Errorf("there is nothing to warn of, so the reboot must start; got %v", options)
	}

	// A node that is lost after the page was shown is not skipped unseen.
	rollout := "/clusters/" + l.serverNamed(t, "worker-3").Assignment.ClusterID + "/apply"
	p := l.get(t, rollout+"?ask=now", http.StatusOK)
	l.nodes.UnreachableIP.Store(l.nodes.Machine(t, "worker-3").IPv4.String())
	p = l.submit(t, p, rollout, nil, http.StatusConflict)
	p.assertText(t, "worker-3: Unreachable, and will be skipped")
	l.submit(t, p, rollout, nil, http.StatusOK)
	started, err := l.store.Operations(t.Context(), store.OperationFilter{Kind: verb.ApplyCluster.Kind})
	if err != nil || len(started) != 1 || !slices.Equal(started[0].Unreachable, []string{"worker-3"}) {
		t.Errorf("started %+v, %v", started, err)
	}
}

func TestRemediesStartWithTheirAdvisedOptions(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addAccounts(t)
	l.rentServers(t, "a-1", "a-2", "a-3")

	force, _ := page.RemedyAction(t.Context(), condition.Remedy{Remedy: fleet.Command("server reboot", "a-3", "--hard")})
	p := l.get(t, force.Href, http.StatusOK)
	p.assertText(t, "The provider resets the server")
	l.submit(t, p, "/servers/"+l.serverNamed(t, "a-3").ID+"/reboot", nil, http.StatusOK)
	if options := l.startedOptions(t, verb.Reboot); options["hard"] != true {
		t.Errorf("the reboot has the options %v", options)
	}

	on, _ := page.RemedyAction(t.Context(), condition.Remedy{Remedy: fleet.Command("server power", "a-1", "a-2", "on"), Servers: []string{"a-1", "a-2"}})
	to := l.postNoRedirect(t, on.Href, nil).Header.Get("Location")
	if options := l.startedOptions(t, verb.Power); options["state"] != "on" || strings.Count(to, "op=") != 2 {
		t.Errorf("switching on has the options %v and leads to %s", options, to)
	}
}
