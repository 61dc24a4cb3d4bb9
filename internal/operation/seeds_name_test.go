package operation_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/resources/k8s"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// Two people save patches that name nodes, and apply, drain and reboot, while somebody renames nodes with talosctl, servers lose their
// power and the program dies. The manager never renames a node, and never stops one whose pods run under another name.
func TestNodesKeepTheirNamesWhateverHappens(t *testing.T) {
	t.Parallel()
	for _, seed := range seeds(8) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				a := &nameTale{tale: newTale(t, seed), renamed: map[*smallNode]rename{}}
				a.run(t)
			})
		})
	}
}

const hostnameDocument = "apiVersion: v1alpha1\nkind: HostnameConfig\nauto: 'off'\nhostname: "

// namingPatches are the ways to name a node; %s is the name.
var namingPatches = []string{
	hostnameDocument + "%s",
	hostnameDocument + "%s.example.com",
	"apiVersion: v1alpha1\nkind: KubeletConfig\nextraArgs: {hostname-override: '%s'}",
	hostnameDocument + "%s.example.com\n---\napiVersion: v1alpha1\nkind: KubeNodeConfig\nregisterWithFQDN: true",
}

// nodename is the name that Talos makes for Kubernetes.
func nodename(c config.Provider) string {
	name := c.NetworkHostnameConfig().Hostname()
	if !c.K8sNodeConfig().RegisterWithFQDN() {
		name, _, _ = strings.Cut(name, ".")
	}
	return name
}

// registeredName is the name under which the kubelet registers.
func registeredName(c config.Provider) string {
	return cmp.Or(strings.Join(c.K8sKubeletConfig().ExtraArgs()["hostname-override"], ""), nodename(c))
}

func (n *smallNode) nodename() *k8s.Nodename {
	r := k8s.NewNodename(k8s.NamespaceName, k8s.NodenameID)
	r.TypedSpec().Nodename = nodename(n.running)
	return r
}

func (n *smallNode) kubeletSpec() *k8s.KubeletSpec {
	r := k8s.NewKubeletSpec(k8s.NamespaceName, k8s.KubeletID)
	r.TypedSpec().Args = []string{"--hostname-override=" + registeredName(n.running)}
	return r
}

type nameTale struct {
	*tale
	renamed map[*smallNode]rename // with talosctl; the cluster's mutex guards it
}

type rename struct {
	name string
	at   time.Time
}

func (a *nameTale) run(t *testing.T) {
	a.mu.Lock()
	a.linger, a.told = 2*time.Second, a.checkStop
	a.mu.Unlock()
	a.lives(t)
	for range 5 {
		name := smallNames[2+a.rand.IntN(3)]
		switch a.rand.IntN(6) {
		case 0:
			a.fails()
		case 1:
			a.renames(t, a.small.node(name))
		default:
			a.savesName(t, name)
		}
		a.ordersOn(t, name)
		for range 1 + a.rand.IntN(4) {
			a.passes(time.Duration(1+a.rand.IntN(10)) * time.Second)
			if a.rand.IntN(10) == 0 { // in the middle of an operation
				a.renames(t, a.small.node(name))
			}
			a.attends(t, true)
			a.checkNames()
		}
	}

	a.heals()
	for n := 0; len(a.active(t)) > 0 && n < 500; n++ {
		a.passes(20 * time.Second)
		a.attends(t, true)
	}
	a.checkNames()
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.wrong) > 0 {
		t.Errorf("%s\n%s\nto repeat it: %s=%d go test -run '^TestNodesKeepTheirNamesWhateverHappens$' ./internal/operation",
			strings.Join(a.lines, "\n"), strings.Join(slices.Compact(a.wrong), "\n"), seedsVariable, a.seed)
	}
}

// savesName has somebody try to save a patch that names a server's node, in one of its layers.
func (a *nameTale) savesName(t *testing.T, server string) {
	layers := []patches.LayerRef{
		{Scope: fleet.ScopeServer, Owner: server}, {Scope: fleet.ScopeRole, Owner: "prod", Role: fleet.Worker}, {Scope: fleet.ScopeCluster, Owner: "prod"},
	}
	layer, name := layers[a.rand.IntN(len(layers))], []string{"db-3", "worker-1", "${hostname}"}[a.rand.IntN(3)]
	patch := fleet.Patch{Name: "name", Text: fmt.Sprintf(namingPatches[a.rand.IntN(len(namingPatches))], name)}
	_, err := a.manager.SetLayer(t.Context(), "test", layer, fleet.Contents{Patches: []fleet.Patch{patch}}, patches.Save{NextInstall: a.rand.IntN(2) == 0})
	a.says("save %q in %s: %v", patch.Text, layer, err)
	if err != nil && !strings.Contains(err.Error(), "knows the node by another name") {
		a.never("refused for another reason: %v", err)
	}
}

// ordersOn has two people order something at once, one of them on this server.
func (a *nameTale) ordersOn(t *testing.T, server string) {
	kinds := []verb.Verb{verb.Apply, verb.Apply, verb.Reboot, verb.Shutdown, verb.Drain}
	var people sync.WaitGroup
	for _, name := range []string{server, smallNames[a.rand.IntN(5)]} {
		kind := kinds[a.rand.IntN(len(kinds))].Kind
		people.Go(func() {
			op, err := a.order(t, kind, name, `{"yes": true, "pods": "leave"}`)
			a.mu.Lock()
			defer a.mu.Unlock()
			a.says("%s %s: %s %v", kind, name, op.ID, err)
		})
	}
	people.Wait()
}

// renames has somebody give a node another name with talosctl.
func (a *nameTale) renames(t *testing.T, n *smallNode) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if _, done := a.renamed[n]; done || n.leaves || !n.kubelet {
		return
	}
	patch, err := configpatcher.LoadPatch(fmt.Appendf(nil, namingPatches[a.rand.IntN(len(namingPatches))], "other-"+n.name))
	if err != nil {
		t.Fatal(err)
	}
	out, err := configpatcher.Apply(configpatcher.WithConfig(n.running), []configpatcher.Patch{patch})
	if err == nil {
		n.running, err = out.Config()
	}
	if err != nil {
		t.Fatal(err)
	}
	n.boots, a.renamed[n] = n.running, rename{registeredName(n.running), time.Now()}
	a.says("%s is called %s now", n.name, registeredName(n.running))
}

// checkNames looks for a node that got another name from the manager. Even the name that it had before stops its pods.
func (a *nameTale) checkNames() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, n := range a.nodes {
		if n.running == nil {
			continue
		}
		if want, is := cmp.Or(a.renamed[n].name, n.name), registeredName(n.running); is != want {
			a.wrong = append(a.wrong, "the manager renamed node "+want+" to "+is)
		}
	}
}

// checkStop is told of a kubelet that starts, or stops because its node was told to.
func (a *nameTale) checkStop(n *smallNode, starts bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if r, renamed := a.renamed[n]; renamed && !starts && time.Since(r.at) > a.world.Real(a.linger) {
		a.wrong = append(a.wrong, n.name+" was stopped under the pods of node "+r.name)
	}
}

// A node that was renamed behind the manager's back is refused with a way back, and that way works.
func TestARenamedNodeGetsItsNameBack(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := &nameTale{tale: newTale(t, 1), renamed: map[*smallNode]rename{}}
		a.lives(t)
		a.renames(t, a.small.node("worker-2"))
		for kind, ref := range map[string]string{verb.Reboot.Kind: "worker-2", verb.Drain.Kind: "worker-2", verb.Apply.Kind: "worker-2", verb.RebootCluster.Kind: "prod"} {
			f, err := a.ops.Foresee(t.Context(), kind, ref, nil)
			if err != nil || fleet.KindOf(f.Problem) != fleet.Refused || !strings.Contains(f.Problem.Error(), "runs as node other-worker-2") ||
				!strings.Contains(fleet.HintOf(f.Problem), "server apply worker-2 --pods=stop") {
				t.Errorf("%s: %v; %s; %v", kind, f.Problem, fleet.HintOf(f.Problem), err)
			}
		}
		a.applied(t, "test", "worker-2", `{"yes": true, "pods": "stop"}`)
		if f, err := a.ops.Foresee(t.Context(), verb.Reboot.Kind, "worker-2", nil); err != nil || f.Problem != nil {
			t.Errorf("with its name back: %v; %v", f.Problem, err)
		}
	})
}
