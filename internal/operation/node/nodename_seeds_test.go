package node_test

import (
	"cmp"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
)

// Two users save patches that name nodes, and apply, drain and reboot. Meanwhile nodes are renamed with talosctl, servers lose
// power and the manager crashes. The manager must never rename a node, or stop a node whose pods run under another name.
func TestNodesKeepTheirNamesWhateverHappens(t *testing.T) {
	operationtest.EachSeed(t, 8, func(t *testing.T, seed uint64) {
		a := &renameScenario{SmallLab: operationtest.NewSmall(t, seed), renamed: map[*operationtest.SmallNode]rename{}}
		a.run(t)
	})
}

// namingPatches are the ways to name a node; %s is the name.
var namingPatches = []string{
	operationtest.HostnamePatch + "%s",
	operationtest.HostnamePatch + "%s.example.com",
	"apiVersion: v1alpha1\nkind: KubeletConfig\nextraArgs: {hostname-override: '%s'}",
	operationtest.HostnamePatch + "%s.example.com\n---\napiVersion: v1alpha1\nkind: KubeNodeConfig\nregisterWithFQDN: true",
}

type renameScenario struct {
	*operationtest.SmallLab
	renamed map[*operationtest.SmallNode]rename // with talosctl; guarded by Mu
}

type rename struct {
	name string
	at   time.Time
}

func (sc *renameScenario) run(t *testing.T) {
	sc.Mu.Lock()
	sc.ShutdownDelay, sc.OnKubeletChange = 2*time.Second, sc.checkStop
	sc.Mu.Unlock()
	sc.StartManager(t)
	for range 5 {
		name := operationtest.SmallNames[2+sc.Rand.IntN(3)]
		switch sc.Rand.IntN(6) {
		case 0:
			sc.InjectRandomFault()
		case 1:
			sc.renameByHand(t, sc.Node(name))
		default:
			sc.saveNamePatch(t, name)
		}
		sc.startRandom(t, name)
		for range 1 + sc.Rand.IntN(4) {
			sc.Sleep(time.Duration(1+sc.Rand.IntN(10)) * time.Second)
			if sc.Rand.IntN(10) == 0 { // in the middle of an operation
				sc.renameByHand(t, sc.Node(name))
			}
			sc.ActAsUser(t, true)
			sc.checkNames()
		}
	}

	sc.ClearFaults()
	for n := 0; len(sc.ActiveOperations(t)) > 0 && n < 500; n++ {
		sc.Sleep(20 * time.Second)
		sc.ActAsUser(t, true)
	}
	sc.checkNames()
	sc.CheckViolations(t)
}

// saveNamePatch tries to save a patch that names a server's node, in a random layer.
func (sc *renameScenario) saveNamePatch(t *testing.T, server string) {
	layers := []patches.LayerRef{
		{Scope: fleet.ScopeServer, Owner: server}, {Scope: fleet.ScopeRole, Owner: "prod", Role: fleet.Worker}, {Scope: fleet.ScopeCluster, Owner: "prod"},
	}
	layer, name := layers[sc.Rand.IntN(len(layers))], []string{"db-3", "worker-1", "${hostname}"}[sc.Rand.IntN(3)]
	patch := fleet.Patch{Name: "name", Text: fmt.Sprintf(namingPatches[sc.Rand.IntN(len(namingPatches))], name)}
	_, err := sc.Manager.SetLayer(t.Context(), "test", layer, fleet.Contents{Patches: []fleet.Patch{patch}}, patches.SaveOptions{NextInstall: sc.Rand.IntN(2) == 0})
	sc.RecordEvent("save %q in %s: %v", patch.Text, layer, err)
	if err != nil && !strings.Contains(err.Error(), "expects another name") {
		sc.RecordViolation("refused for another reason: %v", err)
	}
}

// startRandom starts two random operations concurrently, one of them on this server.
func (sc *renameScenario) startRandom(t *testing.T, server string) {
	kinds := []verb.Verb{verb.Apply, verb.Apply, verb.Reboot, verb.Shutdown, verb.Drain}
	var users sync.WaitGroup
	for _, name := range []string{server, operationtest.SmallNames[sc.Rand.IntN(5)]} {
		kind := kinds[sc.Rand.IntN(len(kinds))].Kind
		users.Go(func() {
			op, err := sc.TryStart(t, kind, name, `{"yes": true, "pods": "leave"}`)
			sc.Mu.Lock()
			defer sc.Mu.Unlock()
			sc.RecordEvent("%s %s: %s %v", kind, name, op.ID, err)
		})
	}
	users.Wait()
}

// renameByHand renames a node, as a user would with talosctl.
func (sc *renameScenario) renameByHand(t *testing.T, n *operationtest.SmallNode) {
	sc.Mu.Lock()
	defer sc.Mu.Unlock()
	if _, done := sc.renamed[n]; done || n.Stopping || !n.KubeletUp {
		return
	}
	patch, err := configpatcher.LoadPatch(fmt.Appendf(nil, namingPatches[sc.Rand.IntN(len(namingPatches))], "other-"+n.Name))
	if err != nil {
		t.Fatal(err)
	}
	out, err := configpatcher.Apply(configpatcher.WithConfig(n.RunningConfig), []configpatcher.Patch{patch})
	if err == nil {
		n.RunningConfig, err = out.Config()
	}
	if err != nil {
		t.Fatal(err)
	}
	n.BootConfig, sc.renamed[n] = n.RunningConfig, rename{operationtest.RegisteredName(n.RunningConfig), time.Now()}
	sc.RecordEvent("%s is called %s now", n.Name, operationtest.RegisteredName(n.RunningConfig))
}

// checkNames records a violation if the manager renamed a node. Even restoring its former name stops its pods.
func (sc *renameScenario) checkNames() {
	sc.Mu.Lock()
	defer sc.Mu.Unlock()
	for _, n := range sc.Nodes {
		if n.RunningConfig == nil {
			continue
		}
		if want, is := cmp.Or(sc.renamed[n].name, n.Name), operationtest.RegisteredName(n.RunningConfig); is != want {
			sc.Violations = append(sc.Violations, "the manager renamed node "+want+" to "+is)
		}
	}
}

// checkStop is the OnKubeletChange hook. It records a violation if a renamed node is shut down.
func (sc *renameScenario) checkStop(n *operationtest.SmallNode, starts bool) {
	sc.Mu.Lock()
	defer sc.Mu.Unlock()
	if r, renamed := sc.renamed[n]; renamed && !starts && time.Since(r.at) > sc.World.RealDuration(sc.ShutdownDelay) {
		sc.Violations = append(sc.Violations, n.Name+" was stopped under the pods of node "+r.name)
	}
}

// Operations on a node that was renamed outside the manager are rejected, with a hint that restores the name.
func TestARenamedNodeGetsItsNameBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := &renameScenario{SmallLab: operationtest.NewSmall(t, 1), renamed: map[*operationtest.SmallNode]rename{}}
		a.StartManager(t)
		a.renameByHand(t, a.Node("worker-2"))
		for kind, ref := range map[string]string{verb.Reboot.Kind: "worker-2", verb.Drain.Kind: "worker-2", verb.Apply.Kind: "worker-2", verb.RebootCluster.Kind: "prod"} {
			f, err := a.Ops.DryRun(t.Context(), kind, ref, nil)
			if err != nil || fleet.KindOf(f.Problem) != fleet.Refused || !strings.Contains(f.Problem.Error(), "runs as node other-worker-2") ||
				!strings.Contains(fleet.HintOf(f.Problem), "server apply worker-2 --pods=stop") {
				t.Errorf("%s: %v; %s; %v", kind, f.Problem, fleet.HintOf(f.Problem), err)
			}
		}
		applyConfig(t, a.Lab, "test", "worker-2", `{"yes": true, "pods": "stop"}`)
		if f, err := a.Ops.DryRun(t.Context(), verb.Reboot.Kind, "worker-2", nil); err != nil || f.Problem != nil {
			t.Errorf("with its name back: %v; %v", f.Problem, err)
		}
	})
}
