package web_test

import (
	"io"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
)

func oneValue(name, value string) url.Values { return url.Values{name: {value}} }

// From an empty manager to running installs, using only forms.
func TestTheFirstClusterIsMadeByFormsAlone(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.sim.AddDedicated(robotUser, "control-plane-1")
	l.sim.AddCloud(cloudToken, "worker-1")

	p := l.get(t, "/accounts", http.StatusOK)
	p = l.submit(t, p, "/accounts", url.Values{"name": {"robot"}, "provider": {"hetzner_robot"}, "user": {robotUser}, "password": {robotPassword}}, http.StatusOK)
	p.assertText(t, "Added robot: it lists 1 server")
	p = l.submit(t, p, "/accounts", url.Values{"name": {"cloud"}, "provider": {"hetzner_cloud"}, "token": {cloudToken}}, http.StatusOK)
	p.assertText(t, "Added cloud: it lists 1 server")
	l.get(t, "/", http.StatusOK).assertText(t, "Found 2 servers", "Create cluster")

	p = l.postCluster(t, url.Values{"name": {"prod"}, "endpoint": {"https://198.51.100.7:6443"}}, http.StatusOK)
	p.assertText(t, "Created prod", "Add nodes…")
	if again := l.get(t, p.path, http.StatusOK); strings.Contains(again.text(), "Created prod. Add") {
		t.Error("what was done is said twice")
	}
	cluster, err := l.store.Cluster(t.Context(), "prod")
	must(t, err)

	for name, role := range map[string]fleet.Role{"control-plane-1": fleet.ControlPlane, "worker-1": fleet.Worker} {
		p = l.submitServerAction(t, name, "assign", oneValue("cluster", cluster.ID), http.StatusOK)
		p.assertText(t, "is assigned as a", "Not installed", "Install Talos…")
		if a := l.serverNamed(t, name).Assignment; a.Role != role || a.ClusterID != cluster.ID {
			t.Errorf("%s: %+v", name, a)
		}
	}
	p = l.get(t, "/install/plan?server="+l.serverNamed(t, "control-plane-1").ID+"&server="+l.serverNamed(t, "worker-1").ID, http.StatusOK)
	p.assertText(t, "Install Talos on 2 servers in prod", "Restart worker-1 and inspect its disks")
}

func TestARefusedFormKeepsWhatWasTyped(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	p := l.submit(t, l.get(t, "/accounts", http.StatusOK), "/accounts",
		url.Values{"name": {"my robot"}, "provider": {"hetzner_cloud"}, "token": {cloudToken}}, http.StatusUnprocessableEntity)
	p.assertText(t, `Account name "my robot" is not a DNS label`, "use 1 to 63 characters")
	form := defaultFormValues(p.form(t, "/accounts"))
	if form.Get("name") != "my robot" || form.Get("provider") != "hetzner_cloud" {
		t.Errorf("what was typed is gone: %v", form)
	}

	if strings.Contains(p.source, cloudToken) {
		t.Error("the token is written into the page")
	}
	p = l.submit(t, p, "/accounts", url.Values{"name": {"robot"}, "provider": {"hetzner_robot"}, "user": {robotUser}, "password": {"wrong-password"}}, http.StatusUnauthorized)
	if p.assertText(t, "robot"); strings.Contains(p.source, "wrong-password") {
		t.Error("the password is written into the page")
	}

	p = l.postCluster(t, url.Values{"name": {"prod"}, "endpoint": {"api.example.com"}}, http.StatusUnprocessableEntity)
	p.assertText(t, `endpoint "api.example.com"`, "use https://HOST:6443")
	p = l.submit(t, p, "/clusters", url.Values{"name": {"prod"}, "secrets": {"very: secret"}}, http.StatusUnprocessableEntity)
	p.assertText(t, "Secrets bundle", "talosctl gen secrets")

	if strings.Contains(p.source, "very: secret") || defaultFormValues(p.form(t, "/clusters")).Get("name") != "prod" {
		t.Error("secrets are shown, or what was typed is not")
	}
}

// A user who corrects only the rejected field must resubmit the checkboxes as they set them.
func TestARefusedFormKeepsItsTicks(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c := l.createProdCluster(t)
	at := "/clusters/" + c.ID
	for _, asks := range []bool{false, true} {
		_, err := l.app.Manager.SetPolicy(t.Context(), "ada", c.ID, client.Policy{Channel: "patch", Windows: []string{"Sat 02:00-06:00"}, Approve: asks})
		must(t, err)
		approve := url.Values{"windows": nil, "approve": nil}
		if !asks {
			approve.Set("approve", "yes")
		}
		p := l.submit(t, l.get(t, at+"/settings", http.StatusOK), at+"/policy", approve, http.StatusUnprocessableEntity)
		l.submit(t, p, at+"/policy", oneValue("windows", "Sun-0"), http.StatusOK)
		if now, err := l.store.Policy(t.Context(), c.ID); err != nil || now.Approve == asks {
			t.Errorf("it asked before each version: %v, and after the policy was changed and corrected: %v, %v", asks, now.Approve, err)
		}
	}

	p := l.submit(t, l.get(t, at+"/endpoint", http.StatusOK), at+"/endpoint", url.Values{"endpoint": {"nowhere"}, "tokens": {"true"}}, http.StatusUnprocessableEntity)
	if defaultFormValues(p.form(t, at+"/endpoint")).Get("tokens") != "true" {
		t.Error("the tick for tokens is gone")
	}
}

func TestDestructiveActionsRequireTheName(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	node := l.serverNamed(t, "server-3")
	empty, err := l.store.Cluster(t.Context(), "empty")
	must(t, err)
	l.rentServers(t, "spare") // the account works again
	cloud, err := l.store.CreateAccount(t.Context(), fleet.Account{Name: "unused", Provider: fleet.HetznerCloud, Token: cloudToken})
	must(t, err)
	for _, c := range []struct {
		reason, page, action, name string
		fill                       url.Values
		done, heading              string
	}{
		{"a node leaves its cluster", "/servers/" + node.ID + "/release", "/servers/" + node.ID + "/release", "server-3", nil, "server-3 is now unassigned", "Impact"},
		{"a cluster's secrets are forgotten", "/clusters/empty/delete", "/clusters/" + empty.ID + "/delete", "empty", nil, "Deleted cluster empty", "Data loss"},
		{"an account is forgotten", "/accounts", "/accounts/" + cloud.ID + "/remove", "unused", nil, "Removed account unused", "Data loss"},
	} {
		for _, typed := range []string{"", "another"} {
			l.submit(t, l.get(t, c.page, http.StatusOK), c.action, oneValue("confirm", typed), http.StatusUnprocessableEntity).
				assertText(t, "confirmation required", "type "+c.name+" to confirm")
		}
		p := l.get(t, c.page, http.StatusOK)
		if !strings.Contains(textOf(p.form(t, c.action)), c.heading) {
			t.Errorf("%s: the form does not say what is lost", c.reason)
		}
		l.submit(t, p, c.action, oneValue("confirm", c.name), http.StatusOK).assertText(t, c.done)
	}

	if l.serverNamed(t, "server-3").Assignment.Assigned() {
		t.Error("server-3 is still in its cluster")
	}
}

func TestAServerIsAssignedByItsDisk(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addAccounts(t)
	l.rentServers(t, "control-plane-1")
	cluster, s := l.createProdCluster(t), l.serverNamed(t, "control-plane-1")
	must(t, l.store.SetFacts(t.Context(), s.ID, sampleFacts(1)))
	fill := url.Values{"cluster": {cluster.ID}, "role": {"worker"}, "hostname": {"node-1"}, "privateIP": {"10.0.1.1"}, "installDisk": {"naa.5000000000000001"}}
	l.submitServerAction(t, s.Name, "assign", fill, http.StatusOK).assertText(t, "is assigned as a worker, node name node-1")
	want := fleet.Assignment{ClusterID: cluster.ID, Role: fleet.Worker, Hostname: "node-1", PrivateIP: "10.0.1.1", InstallDisk: "naa.5000000000000001"}
	if got := l.serverNamed(t, s.Name).Assignment; got != want {
		t.Errorf("assignment %+v, want %+v", got, want)
	}

	fill.Set("privateIP", "10.0.1.1/24")
	fill.Set("role", "controlplane")
	p := l.submitServerAction(t, s.Name, "assign", fill, http.StatusUnprocessableEntity)
	p.assertText(t, "private address", "omit the prefix length")
	if typed := defaultFormValues(p.form(t, "/servers/"+s.ID+"/assign")); typed.Get("privateIP") != "10.0.1.1/24" || typed.Get("role") != "controlplane" {
		t.Errorf("what was typed is gone: %v", typed)
	}

	l.submitServerAction(t, s.Name, "rename", oneValue("name", "db-1"), http.StatusOK).assertText(t, "Renamed to db-1")
	if l.serverNamed(t, "db-1").ID != s.ID {
		t.Error("another server was renamed")
	}
}

func TestQuestionsAreAnsweredAndOperationsStopped(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	asking, failed := l.operationsOf(t, "server-2")[0], l.operationsOf(t, "server-3")[0]
	p := l.get(t, "/operations/"+asking.ID, http.StatusOK)
	p.assertText(t, "Needs confirmation", "is not blank: ext4. To continue, answer with S123", "Confirm and continue")
	l.submit(t, p, "/operations/"+asking.ID+"/answer", url.Values{"answer": {"S123"}, "asked": {"an earlier question"}}, http.StatusConflict).assertText(t, "The prompt has changed")
	l.submit(t, p, "/operations/"+asking.ID+"/answer", oneValue("answer", " "), http.StatusUnprocessableEntity).assertText(t, "An answer is required")
	l.submit(t, p, "/operations/"+asking.ID+"/answer", oneValue("answer", " S123 "), http.StatusOK).assertNoText(t, "Confirm and continue")
	op, err := l.store.Operation(t.Context(), asking.ID)
	must(t, err)
	if op.Answer != "S123" || op.State == fleet.Asking {
		t.Errorf("answer %q, state %s", op.Answer, op.State)
	}
	p = l.get(t, "/operations/"+asking.ID, http.StatusOK)
	p.assertText(t, "Impact:", "partly or fully overwritten")
	p = l.submit(t, p, "/operations/"+asking.ID+"/cancel", nil, http.StatusOK)
	p.assertText(t, "It was cancelled and is cleaning up")
	if p.hasForm("/operations/" + asking.ID + "/cancel") {
		t.Error("a cancelled operation can be cancelled")
	}
	p = l.get(t, "/operations/"+failed.ID, http.StatusOK)
	p.assertText(t, "Failed at “write the image”", "Write the image: the disk is gone", "Look at the server's disks")
	l.submit(t, p, "/operations/"+failed.ID+"/retry", nil, http.StatusPreconditionFailed).assertText(t, "is already a node of its cluster")
	must(t, l.store.SetState(t.Context(), failed.ServerID, fleet.Ready, fleet.Broken))
	for range 2 { // a double click
		l.submit(t, p, "/operations/"+failed.ID+"/retry", nil, http.StatusOK).assertText(t, "Queued")
	}

	r, err := l.browser.Get(l.server.URL + "/operations/" + failed.ID + "/log.txt")
	must(t, err)
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	must(t, err)
	if !strings.Contains(string(text), "warn [choose the disk] its UUID was another\n") || !strings.HasPrefix(r.Header.Get("Content-Disposition"), "attachment") {
		t.Errorf("%v\n%s", r.Header, text)
	}
}

func TestClusterCredentialsAreDownloadedAndAudited(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addAccounts(t)
	l.rentServers(t, "control-plane-1")
	cluster := l.createProdCluster(t)
	l.assign(t, "control-plane-1", cluster)

	if p := l.get(t, "/clusters/prod", http.StatusOK); p.hasForm("/clusters/" + cluster.ID + "/kubeconfig") {
		t.Error("a kubeconfig is offered before etcd is bootstrapped")
	}
	r, err := l.browser.PostForm(l.server.URL+"/clusters/"+cluster.ID+"/talosconfig", nil)
	must(t, err)
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	must(t, err)
	if !strings.Contains(string(text), "context: prod") || r.Header.Get("Content-Disposition") != `attachment; filename="prod-talosconfig.yaml"` {
		t.Errorf("%v\n%.200s", r.Header, text)
	}

	events, err := l.store.Events(t.Context(), store.EventFilter{Verb: "cluster.talosconfig"})
	must(t, err)
	if len(events) != 1 || events[0].Actor != "admin" {
		t.Errorf("events %+v", events)
	}

	p := l.submit(t, l.get(t, "/clusters/prod/bootstrap", http.StatusOK), "/clusters/"+cluster.ID+"/bootstrap", nil, http.StatusOK)
	if !strings.HasPrefix(p.path, "/operations/") {
		t.Errorf("led to %s", p.path)
	}
	if again := l.get(t, "/clusters/prod/bootstrap", http.StatusOK); again.path != p.path {
		t.Errorf("while it runs, its page leads to %s", again.path)
	}
}

func TestAccountsAreCheckedAndSynced(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	robot, cloud := l.addAccounts(t)
	l.sim.AddDedicated(robotUser, "a-1")
	l.sim.AddCloud(cloudToken, "b-1")
	p := l.get(t, "/accounts", http.StatusOK)
	p.assertText(t, "Not synced")
	p = l.submit(t, p, "/accounts/"+robot.ID+"/check", nil, http.StatusOK)
	p.assertText(t, "The credentials of robot are valid")
	l.submit(t, p, "/accounts/"+cloud.ID+"/sync", nil, http.StatusOK).assertText(t, "cloud lists 1 server", "Connected")
	p = l.get(t, "/servers", http.StatusOK)
	p.assertNoText(t, "a-1")
	l.submit(t, p, "/servers/sync", nil, http.StatusOK).assertText(t, "Synced all accounts: 2 servers listed", "a-1", "b-1")

	cloud.Token = "wrong"
	must(t, l.store.UpdateAccount(t.Context(), cloud))
	l.submit(t, p, "/servers/sync", nil, http.StatusUnauthorized).assertText(t, "cloud", "a-1")
	p = l.get(t, "/accounts", http.StatusOK)
	p.assertText(t, "Problem")
	l.submit(t, p, "/accounts/"+cloud.ID+"/check", nil, http.StatusUnauthorized).assertText(t, "cloud")
	l.get(t, "/", http.StatusOK).assertText(t, "Hetzner has rejected the credentials of account cloud", "Update credentials")
}

func TestOtherSitesCannotSendForms(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addAccounts(t)
	req, err := http.NewRequest(http.MethodPost, l.server.URL+"/servers/sync", nil)
	must(t, err)
	req.Header.Set("Sec-Fetch-Site", "cross-site")
	r, err := l.browser.Do(req)
	must(t, err)
	r.Body.Close()
	if r.StatusCode != http.StatusForbidden {
		t.Errorf("a form of another site: %s", r.Status)
	}
}

func (l *lab) createProdCluster(t *testing.T) fleet.Cluster {
	t.Helper()
	p := l.postCluster(t, url.Values{"name": {"prod"}, "endpoint": {"https://198.51.100.7:6443"}}, http.StatusOK)
	p.assertText(t, "prod")
	c, err := l.store.Cluster(t.Context(), "prod")
	must(t, err)
	return c
}

func (l *lab) assign(t *testing.T, name string, c fleet.Cluster) {
	t.Helper()
	l.submitServerAction(t, name, "assign", oneValue("cluster", c.ID), http.StatusOK)
}

func (l *lab) operationsOf(t *testing.T, server string) []fleet.Operation {
	t.Helper()
	all, err := l.store.Operations(t.Context(), store.OperationFilter{ServerID: l.serverNamed(t, server).ID})
	must(t, err)
	return all
}
