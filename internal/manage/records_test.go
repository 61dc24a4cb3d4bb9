package manage_test

import (
	"context"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage"
)

func TestAnAccountIsKeptOnlyIfItsCredentialsWork(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	good := client.NewAccount{Name: "robot", Provider: client.HetznerRobot, User: login, Password: password}
	for _, tc := range []struct {
		why  string
		a    client.NewAccount
		kind fleet.Kind
		text string
		hint string
	}{
		{"no DNS label", client.NewAccount{Name: "My account", Provider: client.HetznerCloud, Token: token}, fleet.Invalid, "DNS label", "63"},
		{"a provider nobody knows", client.NewAccount{Name: "a", Provider: "aws", Token: token}, fleet.Invalid, "unknown provider", "hetzner_cloud"},
		{"no token", client.NewAccount{Name: "a", Provider: client.HetznerCloud}, fleet.Invalid, "no token", "console.hetzner.cloud"},
		{"a wrong token", client.NewAccount{Name: "a", Provider: client.HetznerCloud, Token: unknownCloudToken()}, fleet.Unauthorized, "account a", "token"},
		{"a wrong password", client.NewAccount{Name: "a", Provider: client.HetznerRobot, User: login, Password: "wrong"}, fleet.Unauthorized, "account a", ""},
	} {
		_, err := l.AddAccount(t.Context(), "test", tc.a)
		assertRefused(t, tc.why, err, tc.kind, tc.text, tc.hint)
	}

	if all := ok(l.Store.Accounts(t.Context()))(t); len(all) != 0 {
		t.Fatalf("%d accounts were kept", len(all))
	}
	ok(l.AddAccount(t.Context(), "ada", good))(t)
	if got := l.LastEvent(t, "account.add"); got != "ada: added robot (hetzner_robot)" {
		t.Error(got)
	}

	good.Name = "again"
	_, err := l.AddAccount(t.Context(), "test", good)
	assertRefused(t, "the same login under another name", err, fleet.Conflict, "same credentials as account robot", "no action is needed")
}

func unknownCloudToken() string { return strings.Repeat("x", 64) }

type failingSync struct {
	manage.Hooks
	accountID *string
}

func (h failingSync) SyncAccount(_ context.Context, id string) error {
	*h.accountID = id
	return fleet.Errorf(fleet.Unavailable, "no answer")
}

func TestANewAccountIsListedAtOnce(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	var synced string
	l.Hooks = failingSync{l.Hooks, &synced}
	a := ok(l.AddAccount(t.Context(), "test", client.NewAccount{Name: "robot", Provider: client.HetznerRobot, User: login, Password: password}))(t)
	if synced != a.ID { // and a failed sync does not remove the account
		t.Errorf("account %q was listed, want %q", synced, a.ID)
	}
}

func TestACheckIsNotedOnTheAccountAndClearedByTheNext(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	a := ok(l.AddAccount(t.Context(), "test", client.NewAccount{Name: "robot", Provider: client.HetznerRobot, User: login, Password: password}))(t)
	a.Password = "changed"
	must(t, l.Store.UpdateAccount(t.Context(), a))
	_, err := l.CheckAccount(t.Context(), "robot")
	if fleet.KindOf(err) != fleet.Unauthorized {
		t.Errorf("got %v", err)
	}
	if a = ok(l.Store.Account(t.Context(), "robot"))(t); a.Problem == "" {
		t.Error("the account shows no problem")
	}
	a.Password = password
	must(t, l.Store.UpdateAccount(t.Context(), a))
	if a = ok(l.CheckAccount(t.Context(), "robot"))(t); a.Problem != "" || ok(l.Store.Account(t.Context(), "robot"))(t).Problem != "" {
		t.Errorf("it still shows %q", a.Problem)
	}
}

func TestAnAccountInUseStays(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1")
	l.AddCluster(t, "prod", "worker-1")
	assertRefused(t, "it has a server of a cluster", l.RemoveAccount(t.Context(), "test", "robot"), fleet.Conflict, "worker-1", "detach these servers")
	ok(l.Assign(t.Context(), "test", "worker-1", client.AssignmentChange{Cluster: new("")}))(t)
	must(t, l.RemoveAccount(t.Context(), "ada", "robot"))
	if got := l.LastEvent(t, "account.remove"); got != "ada: removed robot" {
		t.Error(got)
	}
}

func TestAClusterThatCannotWorkIsRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	good := client.NewCluster{Name: "prod", Endpoint: "https://203.0.113.9:6443"}
	for _, tc := range []struct {
		why    string
		change func(*client.NewCluster)
		kind   fleet.Kind
		text   string
		hint   string
	}{
		{"no DNS label", func(n *client.NewCluster) { n.Name = "Prod" }, fleet.Invalid, "DNS label", "63"},
		{"no scheme", func(n *client.NewCluster) { n.Endpoint = "203.0.113.9:6443" }, fleet.Invalid, "endpoint", "https://HOST:6443"},
		{"no port", func(n *client.NewCluster) { n.Endpoint = "https://203.0.113.9" }, fleet.Invalid, "endpoint", "https://HOST:6443"},
		{"plain HTTP", func(n *client.NewCluster) { n.Endpoint = "http://203.0.113.9:6443" }, fleet.Invalid, "endpoint", "https://HOST:6443"},
		{"a path", func(n *client.NewCluster) { n.Endpoint += "/api" }, fleet.Invalid, "endpoint", "https://HOST:6443"},
		{"no such Talos", func(n *client.NewCluster) { n.TalosVersion = "latest" }, fleet.Invalid, "Talos version", "v1."},
		{"a Kubernetes that this Talos does not run", func(n *client.NewCluster) { n.KubernetesVersion = "v1.20.0" }, fleet.Invalid, "1.20.0", "lists the Kubernetes versions"},
		{"no such config", func(n *client.NewCluster) { n.Config = "nope" }, fleet.NotFound, "nope", ""},
		{"no such schematic", func(n *client.NewCluster) { n.Schematic = "nope" }, fleet.NotFound, "nope", ""},
		{"no such vSwitch", func(n *client.NewCluster) { n.VSwitch = "nope" }, fleet.NotFound, "nope", ""},
		{"secrets that are none", func(n *client.NewCluster) { n.Secrets = "a: b" }, fleet.Invalid, "secrets", ""},
	} {
		n := good
		tc.change(&n)
		_, err := l.CreateCluster(t.Context(), "test", n)
		assertRefused(t, tc.why, err, tc.kind, tc.text, tc.hint)
	}

	c := ok(l.CreateCluster(t.Context(), "ada", good))(t)
	if c.TalosVersion != machineconfig.NewestTalos() || c.KubernetesVersion != machineconfig.DefaultKubernetes() || len(c.Secrets) == 0 {
		t.Errorf("a cluster without wishes is %s %s with %d bytes of secrets", c.TalosVersion, c.KubernetesVersion, len(c.Secrets))
	}
	_, err := l.CreateCluster(t.Context(), "test", good)
	assertRefused(t, "the name is taken", err, fleet.Conflict, "prod", "another name")
}

func TestAClusterWithServersStays(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1")
	l.AddCluster(t, "prod", "worker-1")
	assertRefused(t, "it has a server", l.DeleteCluster(t.Context(), "test", "prod"), fleet.Refused, "1 servers", "talos-manager down prod")
	assertRefused(t, "it has a server", l.DeleteCluster(t.Context(), "test", "prod"), fleet.Refused, "1 servers", "you cannot access")
	ok(l.Assign(t.Context(), "test", "worker-1", client.AssignmentChange{Cluster: new("")}))(t)
	must(t, l.DeleteCluster(t.Context(), "test", "prod"))
}

func TestATalosconfigNamesTheControlPlanesAndIsAudited(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "control-plane-1", "worker-1")
	l.AddCluster(t, "prod", "control-plane-1", "worker-1")
	text := string(ok(l.IssueAdminTalosconfig(t.Context(), "ada", "prod"))(t))
	plane, worker := ok(l.Store.Server(t.Context(), "control-plane-1"))(t), ok(l.Store.Server(t.Context(), "worker-1"))(t)
	if !strings.Contains(text, plane.IPv4) || strings.Contains(text, worker.IPv4) {
		t.Errorf("endpoints in\n%s", text)
	}
	if got := l.LastEvent(t, "cluster.talosconfig"); got != "ada: admin talosconfig of prod issued" {
		t.Error(got)
	}
}

func TestRulesAndSchematicsAreChecked(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	_, err := l.AddRule(t.Context(), "test", fleet.Rule{Match: "db", Labels: map[string]string{"not a key": "x"}})
	assertRefused(t, "no label", err, fleet.Invalid, "not a key", hintInMessage)
	_, err = l.AddRule(t.Context(), "test", fleet.Rule{Match: "db", ClusterID: "nope", Labels: map[string]string{"a": "b"}})
	assertRefused(t, "no such cluster", err, fleet.NotFound, "nope", "")
	_, err = l.CreateSchematic(t.Context(), "test", manage.SchematicEdit{Name: "gpu", YAML: new("customization:\n  nonsense: true\n")})
	assertRefused(t, "a field that the factory does not know", err, fleet.Invalid, "nonsense", hintInMessage)
	ok(l.CreateSchematic(t.Context(), "test", manage.SchematicEdit{Name: "gpu", YAML: new("customization:\n  extraKernelArgs: [quiet]\n")}))(t)
	l.RentServers(t, "worker-1")
	c := l.AddCluster(t, "prod", "worker-1")
	ok(l.Assign(t.Context(), "test", "worker-1", client.AssignmentChange{Schematic: new("gpu")}))(t)
	assertRefused(t, "a schematic in use", l.DeleteSchematic(t.Context(), "test", "gpu"), fleet.Conflict, "worker-1", "a different one first")

	must(t, l.DeleteRule(t.Context(), "test", ok(l.AddRule(t.Context(), "test", fleet.Rule{Match: "db", Labels: map[string]string{"a": "b"}}))(t).ID))
	for _, r := range []fleet.Rule{
		{Match: "worker", Labels: map[string]string{"role": "worker", "size": "s"}},
		{Match: "database", Labels: map[string]string{"role": "database"}},
		{Match: "-1", ClusterID: c.Name, Labels: map[string]string{"size": "l"}, Taints: []fleet.Taint{{Key: "a", Effect: "NoSchedule"}}},
	} {
		ok(l.AddRule(t.Context(), "test", r))(t)
	}
	worker := ok(l.Store.Server(t.Context(), "worker-1"))(t)
	labels, taints := fleet.LabelsAndTaintsFor(&worker, nil, ok(l.Store.Rules(t.Context(), c.ID))(t))
	if diff := cmp.Diff(map[string]string{"role": "worker", "size": "l"}, labels); diff != "" || len(taints) != 1 {
		t.Errorf("labels %s, taints %v", diff, taints)
	}
}
