package web_test

import (
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// tenant is a cluster with records of every kind, and the token of its administrator. All their names contain its word.
type tenant struct {
	word, token string
	refs        map[string]string // how a request names its record of each kind
	marks       []string          // IDs and addresses
}

// ghost names records that do not exist.
func ghost() tenant {
	g := tenant{word: "ghost", refs: map[string]string{"operation": fleet.NewID(), "text": "nothing"}}
	for _, kind := range []string{"cluster", "server", "config", "schematic", "rule", "extension", "vswitch", "snapshot"} {
		g.refs[kind] = "ghost-" + kind
	}
	return g
}

// traces returns the texts that give away the tenant, or a record that belongs to no cluster.
func (x tenant) traces() []string { return append([]string{x.word, "unowned"}, x.marks...) }

// addTenants adds two tenants that share a Robot account and a config, and some records that belong to no cluster.
func (l *lab) addTenants(t *testing.T) (apple, walnut tenant) {
	ctx := t.Context()
	robot, err := l.store.CreateAccount(ctx, fleet.Account{Name: "robot", Provider: fleet.HetznerRobot, User: robotUser, Password: robotPassword})
	must(t, err)
	_, err = l.store.CreateAccount(ctx, fleet.Account{Name: "unowned-account", Provider: fleet.HetznerCloud, Token: cloudToken})
	must(t, err)
	for _, name := range strings.Fields("apple-cp apple-server apple-new walnut-cp walnut-server walnut-new unowned-server") {
		l.sim.World.Net.SetUp(l.sim.AddDedicated(robotUser, name).Addresses()...) // it refuses connections, so no request waits
	}
	must(t, l.app.Reconciler.SyncAll(ctx))
	servers, err := l.store.Servers(ctx, store.ServerFilter{})
	must(t, err)
	vswitches := []fleet.VSwitch{{ProviderID: "1", Name: "apple-vswitch", VLAN: 4001}, {ProviderID: "2", Name: "walnut-vswitch", VLAN: 4002}}
	_, err = l.store.SyncServers(ctx, robot.ID, servers, vswitches, time.Now())
	must(t, err)
	for _, name := range []string{"shared", "unowned-config"} {
		_, err = l.app.Manager.SaveConfig(ctx, "admin", fleet.Config{Name: name, Contents: labelPatch(name)})
		must(t, err)
	}
	l.addOperation(t, fleet.Operation{Kind: "server.rescue", ServerID: l.serverNamed(t, "unowned-server").ID}, workflow.Change{State: fleet.Running, Step: ptr("unowned-step")})

	apple, walnut = l.addTenant(t, "apple", "anna"), l.addTenant(t, "walnut", "ben")
	var lines []byte
	for _, node := range []string{"apple-server", "walnut-server", "unowned-sender"} {
		lines = appendLogLine(lines, node, "kubelet", "info", time.Now(), strings.Split(node, "-")[0]+"-line")
	}
	l.startLogReceiver(t)(lines)
	return apple, walnut
}

func labelPatch(name string) fleet.Contents {
	return fleet.Contents{Patches: []fleet.Patch{{Name: name + "-patch", Text: "machine:\n  sysctls:\n    " + name + ": \"1\"\n"}}}
}

func (l *lab) addTenant(t *testing.T, word, person string) tenant {
	ctx, m := t.Context(), l.app.Manager
	x := tenant{word: word, refs: map[string]string{"text": word[1:]}}
	name := func(kind string) string {
		x.refs[kind] = word + "-" + kind
		return x.refs[kind]
	}
	config, err := m.SaveConfig(ctx, "admin", fleet.Config{Name: name("config"), Contents: labelPatch(word)})
	must(t, err)
	schematic, err := m.CreateSchematic(ctx, "admin", manage.SchematicEdit{Name: name("schematic")})
	must(t, err)
	vswitches, err := l.store.VSwitches(ctx, "")
	must(t, err)
	for _, v := range vswitches {
		if strings.HasPrefix(v.Name, word) {
			x.refs["vswitch"] = v.ID
		}
	}
	cluster, err := m.CreateCluster(ctx, "admin", client.NewCluster{
		Name: name("cluster"), Endpoint: "https://" + word + ".sim:6443", Config: "shared", Schematic: schematic.Name, VSwitch: x.refs["vswitch"],
	})
	must(t, err)
	rule, err := m.AddRule(ctx, "admin", fleet.Rule{Name: name("rule"), ClusterID: cluster.ID, Match: "server", Labels: map[string]string{"of": word}})
	must(t, err)
	must(t, l.store.SetExtension(ctx, fleet.ScopeCluster, cluster.ID, managetest.AddExtension(t, m, name("extension"), "v1").Digest))
	snapshot, err := l.store.SaveEtcdSnapshot(ctx, fleet.EtcdSnapshot{ClusterID: cluster.ID, Source: word + "-source"}, strings.NewReader(word))
	must(t, err)
	x.refs["snapshot"] = snapshot.ID
	x.marks = []string{config.ID, schematic.ID, cluster.ID, rule.ID, snapshot.ID, x.refs["vswitch"]}

	name("server")
	l.addTenantServers(t, &x, cluster, config)
	for _, ref := range []patches.LayerRef{{Scope: fleet.ScopeCluster, Owner: cluster.ID}, {Scope: fleet.ScopeServer, Owner: x.refs["server"]}} {
		_, err = m.SetLayer(ctx, "admin", ref, labelPatch(word+"-saved"), patches.SaveOptions{})
		must(t, err)
		_, err = m.SetLayer(ctx, "admin", ref, labelPatch(word+"-draft"), patches.SaveOptions{Draft: true})
		must(t, err)
	}
	must(t, l.store.Audit(ctx, "admin", "cluster.update", "cluster", cluster.ID, word+"-event"))

	roles := rights.Set{{Level: rights.Level{Role: rights.Administrator, Secrets: true}, ClusterID: cluster.ID}}
	p, err := l.store.CreatePerson(ctx, store.Person{Name: person, Roles: roles})
	must(t, err)
	_, x.token, err = l.app.Access.IssueToken(ctx, store.Token{Name: person + "-laptop", Actor: person, OwnerID: p.ID, Roles: roles})
	must(t, err)
	return x
}

// addTenantServers gives the cluster a control plane that is down, a worker, and a server whose install asks a question.
func (l *lab) addTenantServers(t *testing.T, x *tenant, cluster fleet.Cluster, config fleet.Config) {
	ctx := t.Context()
	cp, worker, added := l.serverNamed(t, x.word+"-cp"), l.serverNamed(t, x.word+"-server"), l.serverNamed(t, x.word+"-new")
	for i, s := range []fleet.Server{cp, worker, added} {
		a := fleet.Assignment{ClusterID: cluster.ID, Role: fleet.Worker}
		switch s.ID {
		case cp.ID:
			a.Role = fleet.ControlPlane
		case worker.ID:
			a.ConfigID = config.ID
		}
		_, err := l.store.Assign(ctx, s.ID, a)
		must(t, err)
		facts := sampleFacts(10*len(x.word) + i)
		must(t, l.store.SetFacts(ctx, s.ID, facts))
		if s.ID != added.ID {
			must(t, l.store.SetState(ctx, s.ID, fleet.Known, fleet.Ready))
		}
		x.marks = append(x.marks, s.ID, s.IPv4, facts.UUID)
	}
	must(t, l.store.MarkBootstrapped(ctx, cluster.ID, time.Now()))
	l.markDown(t, cluster, cp)

	question := fleet.Question{Text: x.word + "-question", Answers: []string{"S123"}}
	op := l.addOperation(t, fleet.Operation{Kind: "server.install", ServerID: added.ID, ClusterID: cluster.ID}, workflow.Change{
		State: fleet.Asking, Step: ptr("choose the disk"), Question: &question, Release: true,
		Steps: []fleet.OperationStep{{Name: "choose the disk", State: fleet.Asking, Attempts: 1, StartedAt: time.Now()}},
		Log:   []fleet.LogLine{{At: time.Now(), Step: "choose the disk", Level: "info", Text: x.word + "-log"}},
	})
	x.refs["operation"], x.marks = op.ID, append(x.marks, op.ID)
}
