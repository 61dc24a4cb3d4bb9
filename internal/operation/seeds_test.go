package operation_test

import (
	"context"
	"crypto/tls"
	stdx509 "crypto/x509"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	talossecrets "github.com/siderolabs/talos/pkg/machinery/config/generate/secrets"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// seedsVariable chooses other seeds than those of every run: "17", or "1-5000".
const seedsVariable = "TALOS_MANAGER_TEST_SEEDS"

// smallNames are the servers: the last one is free.
var smallNames = []string{"control-plane-1", "control-plane-2", "control-plane-3", "worker-1", "worker-2", "spare-1"}

// seeds are the first ones, or those that somebody has chosen.
func seeds(most uint64) (all []uint64) {
	first, last := uint64(1), most
	if chosen := os.Getenv(seedsVariable); chosen != "" {
		from, to, many := strings.Cut(chosen, "-")
		first, _ = strconv.ParseUint(from, 10, 64)
		if last = first; many {
			last, _ = strconv.ParseUint(to, 10, 64)
		}
	}
	for seed := first; seed <= last; seed++ {
		all = append(all, seed)
	}
	return all
}

// Two people do to the nodes of a cluster what comes to their minds, while servers fail, the Kubernetes API drops, pods may never leave,
// etcd is slow, and the program dies. Whatever happens: we never take away a control plane while another one is away; no node is cordoned
// but by an operation that says so; every operation ends, or asks.
func TestNodesAreSafeWhateverHappens(t *testing.T) {
	t.Parallel()
	for _, seed := range seeds(40) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { newTale(t, seed).happens(t) })
		})
	}
}

var known [2]struct {
	once    sync.Once
	records smallRecords
}

// smallRecords are what is known of a small cluster. They are made once.
type smallRecords struct {
	file    []byte // the database
	ca      []byte
	cert    tls.Certificate
	configs map[string][]config.Provider // by node: that of the settings, and others
}

func newSmallRecords(t testing.TB, names []string) (r smallRecords) {
	t.Helper()
	records := storetest.SQLite(t)
	l := newLabOn(t, records, speed, rescuehost.Options{})
	l.sim.World.BootDisk = func(*world.Machine) world.System { return nil }
	machines := l.rents(names)
	if _, err := l.manager.AddAccount(t.Context(), "test", client.NewAccount{Name: "cloud", Provider: client.HetznerCloud, Token: token}); err != nil {
		t.Fatal(err)
	}
	bundle, err := secrets()
	if time.Now().Year() > 2001 {
		bundle, err = machineconfig.QuickSecrets(smallVersion, time.Now().Add(-time.Hour))
	}
	if err != nil {
		t.Fatal(err)
	}
	cluster, err := l.manager.CreateCluster(t.Context(), "test", client.NewCluster{Name: "prod", Endpoint: "https://" + machines[0].IPv4.String() + ":6443", Secrets: string(bundle), TalosVersion: smallVersion, KubernetesVersion: smallKubernetes})
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(l.reconcile.SyncAll(t.Context()), l.store.MarkBootstrapped(t.Context(), cluster.ID, time.Now())); err != nil {
		t.Fatal(err)
	}

	r.configs = map[string][]config.Provider{}
	var at []net.IP
	for _, m := range machines {
		if at = append(at, m.IPv4.AsSlice()); m.Name == "spare-1" {
			continue
		}
		l.assign(t, m.Name, cluster)
		l.becomes(t, m.Name, fleet.Ready)
		if len(r.configs) < len(smallNames) {
			r.configs[m.Name] = l.configsOf(t, m.Name)
		} else { // as another worker
			r.configs[m.Name] = r.configs["worker-1"]
		}
	}
	r.ca, r.cert = certified(t, bundle, at)
	if err := l.store.Close(); err != nil {
		t.Fatal(err)
	}
	if r.file, err = os.ReadFile(filepath.Join(records.Options.DataDir, store.FileName)); err != nil {
		t.Fatal(err)
	}
	return r
}

// rents has the machines of a small cluster.
func (l *lab) rents(names []string) (all []*world.Machine) {
	for i, name := range names {
		all = append(all, l.sim.World.AddMachine(world.Spec{
			Kind: world.Cloud, Number: int64(4_000_001 + i), Name: name, Project: token, Product: "cx33", Location: "fsn1", BootTime: 2 * time.Second,
			IPv4: netip.AddrFrom4([4]byte{198, 19, byte((i + 1) >> 8), byte(i + 1)}), Disks: []*world.Disk{{Name: "sda", Serial: name, SizeBytes: 80 << 30}},
		}))
	}
	return all
}

// configsOf are the machine config of the settings, and what a node may run instead: they differ in what is in effect at once, with a
// service that restarts, and with the next reboot.
func (l *lab) configsOf(t testing.TB, name string) (all []config.Provider) {
	t.Helper()
	s, err := l.store.Server(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	made, err := l.ops.Renderer.MachineConfig(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	for _, text := range []string{"", "machine: {sysctls: {vm.swappiness: \"1\"}}", "machine: {kubelet: {extraArgs: {v: \"2\"}}}", "machine: {env: {GRPC_GO_LOG_VERBOSITY_LEVEL: \"99\"}}"} {
		whole := made.YAML
		if text != "" {
			patch, err := configpatcher.LoadPatch([]byte(text))
			if err != nil {
				t.Fatal(err)
			}
			out, err := configpatcher.Apply(configpatcher.WithBytes(whole), []configpatcher.Patch{patch})
			if err != nil {
				t.Fatal(err)
			}
			if whole, err = out.Bytes(); err != nil {
				t.Fatal(err)
			}
		}
		config, err := configloader.NewFromBytes(whole)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, config)
	}
	return all
}

// certified is a certificate for all nodes at once, by the authority of Talos.
func certified(t testing.TB, text []byte, at []net.IP) (ca []byte, cert tls.Certificate) {
	t.Helper()
	var bundle talossecrets.Bundle
	if err := yaml.Unmarshal(text, &bundle); err != nil {
		t.Fatal(err)
	}
	authority, err := x509.NewCertificateAuthorityFromCertificateAndKey(bundle.Certs.OS)
	if err != nil {
		t.Fatal(err)
	}
	pair, err := x509.NewKeyPair(authority, x509.IPAddresses(at), x509.NotBefore(time.Now().Add(-time.Hour)), x509.NotAfter(time.Now().AddDate(1, 0, 0)),
		x509.KeyUsage(stdx509.KeyUsageDigitalSignature), x509.ExtKeyUsage([]stdx509.ExtKeyUsage{stdx509.ExtKeyUsageServerAuth}))
	if err != nil {
		t.Fatal(err)
	}
	return bundle.Certs.OS.Crt, *pair.Certificate
}

// tale is what happens by one seed.
type tale struct {
	*lab
	*small
	seed   uint64
	rand   *rand.Rand
	prod   fleet.Cluster
	engine *workflow.Engine
	life   *life
	mended bool
	lines  []string // what happened
}

// life of the program: it ends at one of the next writes once it is told to.
type life struct {
	left atomic.Int64
	dead atomic.Bool
}

func (l *life) goesOn(fleet.Operation, string) error {
	if l.dead.Load() || l.left.Add(-1) == 0 {
		l.dead.Store(true)
		return errors.New("killed")
	}
	return nil
}

func newTale(t testing.TB, seed uint64) *tale { return newTaleAt(t, seed, quick) }

func newTaleAt(t testing.TB, seed uint64, speed float64) *tale {
	t.Helper()
	at := &known[0]
	if time.Now().Year() > 2001 { // certificates of a bubble's time are worth nothing outside
		at = &known[1]
	}
	at.once.Do(func() { at.records = newSmallRecords(t, smallNames) })
	return newTaleOf(t, seed, speed, at.records, smallNames)
}

func newTaleOf(t testing.TB, seed uint64, speed float64, r smallRecords, names []string) *tale {
	t.Helper()
	records := storetest.SQLite(t)
	if err := os.WriteFile(filepath.Join(records.Options.DataDir, store.FileName), r.file, 0o600); err != nil {
		t.Fatal(err)
	}
	l := newLabOn(t, records, speed, rescuehost.Options{})
	l.ops.Pace = min(speed, 60) // nodes are quick, so that they are not looked at a hundred times
	a := &tale{lab: l, seed: seed, rand: rand.New(rand.NewPCG(seed, 3))}
	a.small = &small{world: l.sim.World, ca: r.ca, cert: r.cert, luck: rand.New(rand.NewPCG(seed, 4))}
	l.sim.World.BootDisk = func(m *world.Machine) world.System { return a.small.node(m.Name) }
	for i, m := range l.rents(names) {
		n := &smallNode{c: a.small, name: m.Name, m: m, plane: i < 3, id: uint64(i + 1), size: 9 << 20, smallSystems: smallSystems{runs: smallVersion}}
		a.nodes = append(a.nodes, n)
		if r.configs[m.Name] == nil {
			n.blank, n.deleted = true, true
			continue
		}
		n.boots, n.member = r.configs[m.Name][a.rand.IntN(4)], n.plane
		a.pods = append(a.pods, &smallPod{name: "pod-" + m.Name, node: m.Name, kept: a.rand.IntN(8) == 0})
	}
	for _, n := range a.nodes {
		n.m.PowerOn()
	}
	a.passes(20 * time.Second)
	a.installs = []workflow.Step{{Name: "check the records", Do: a.install}, {Name: "wait for Kubernetes", Do: a.awaitInstalled}}

	var err error
	if a.prod, err = l.store.Cluster(t.Context(), "prod"); err != nil {
		t.Fatal(err)
	}
	return a
}

// lives starts the program, also after it died.
func (a *tale) lives(t testing.TB) {
	t.Helper()
	if a.engine != nil {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_ = a.engine.Stop(ctx)
	}
	a.life = &life{}
	a.engine = a.lab.engine(t, workflow.Options{Replica: "it", Poll: time.Second, Backoff: 50 * time.Millisecond, MaxBackoff: time.Second, AfterStep: a.life.goesOn, BeforeWrite: a.life.goesOn})
}

func (a *tale) passes(d time.Duration) { time.Sleep(a.world.Real(d)) }

func (a *tale) says(format string, args ...any) {
	a.lines = append(a.lines, time.Now().Format("15:04:05.000 ")+fmt.Sprintf(format, args...))
}

// never notes what must never happen.
func (a *tale) never(format string, args ...any) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.wrong = append(a.wrong, fmt.Sprintf(format, args...))
}

func (a *tale) happens(t testing.TB) {
	t.Helper()
	a.lives(t)
	for range 4 + a.rand.IntN(5) {
		if a.rand.IntN(3) == 0 {
			a.fails()
		} else {
			a.orders(t)
		}
		for range 1 + a.rand.IntN(5) {
			a.passes(time.Duration(1+a.rand.IntN(15)) * time.Second)
			a.attends(t, a.rand.IntN(2) == 0)
			a.cordons(t)
		}
	}

	a.heals()
	for n := 0; len(a.active(t)) > 0; n++ {
		if n == 2000 {
			a.never("an operation does not end")
			break
		}
		a.passes(20 * time.Second)
		a.attends(t, true)
		a.cordons(t)
	}
	a.passes(10 * time.Minute)
	if err := a.reconcile.LookAtNodes(t.Context()); err != nil {
		a.never("%v", err)
	}
	a.cordons(t)
	a.isTrue(t)
	a.ends(t)
}

// orders has one or two people order something.
func (a *tale) orders(t testing.TB) {
	var people sync.WaitGroup
	for range 1 + a.rand.IntN(2) {
		name, yes := smallNames[a.rand.IntN(len(smallNames))], a.rand.IntN(5) > 0
		pods := []string{"ask", "leave", "stop"}[a.rand.IntN(3)]
		kind, options := verb.Reboot, fmt.Sprintf(`{"yes": %t, "pods": %q}`, yes, pods)
		switch a.rand.IntN(29) {
		case 0, 1:
			options = `{"yes": true, "hard": true}`
		case 2:
			kind, options = verb.Drain, fmt.Sprintf(`{"yes": %t}`, yes)
		case 3:
			kind, options = verb.Uncordon, ""
		case 4:
			kind = verb.Shutdown
		case 5, 6:
			kind, options = verb.Power, fmt.Sprintf(`{"yes": true, "state": %q}`, []string{"on", "off", "cycle"}[a.rand.IntN(3)])
		case 7, 8, 9:
			kind = verb.Apply
		case 10:
			kind, name, options = verb.Defragment, "prod", `{"always": true}`
		case 11, 12:
			kind, options = verb.Upgrade, fmt.Sprintf(`{"yes": %t, "pods": %q, "image": "ghcr.io/siderolabs/installer:v1.14.1"}`, yes, pods)
		case 13:
			kind = verb.Rollback
		case 14, 15:
			kind, options = verb.Reset, fmt.Sprintf(`{"yes": %t, "pods": %q, "volumes": %q}`, yes, pods, []string{"", "EPHEMERAL"}[a.rand.IntN(2)])
		case 16, 17:
			kind, options = verb.Leave, fmt.Sprintf(`{"yes": %t, "pods": %q, "lost": %t}`, yes, pods, a.rand.IntN(3) == 0)
		case 18, 19:
			kind, options = verb.Replace, fmt.Sprintf(`{"yes": %t, "pods": %q, "lost": %t, "with": %q}`, yes, pods, a.rand.IntN(3) == 0, smallNames[a.rand.IntN(len(smallNames))])
		case 20, 21:
			kind, options = verb.Install, ""
		case 22:
			kind, name, options = verb.RebootCluster, "prod", fmt.Sprintf(`{"yes": %t, "pods": %q, "atOnce": "2"}`, yes, pods)
		case 23, 24:
			kind, name, options = verb.UpgradeCluster, "prod", fmt.Sprintf(`{"yes": %t, "pods": %q, "talos": "v1.14.1"}`, yes, pods)
		case 25, 26:
			kind, options = verb.Encrypt, fmt.Sprintf(`{"yes": %t, "pods": %q}`, yes, pods)
			a.nodes[slices.Index(smallNames, name)].locks()
		}
		people.Go(func() {
			op, err := a.order(t, kind.Kind, name, options)
			a.mu.Lock()
			defer a.mu.Unlock()
			a.says("%s %s %s: %s %v", kind.Kind, name, options, op.ID, err)
			if err != nil && fleet.KindOf(err) == fleet.Internal {
				a.wrong = append(a.wrong, err.Error())
			}
		})
	}
	people.Wait()
}

func (a *tale) order(t testing.TB, kind, name, options string) (fleet.Operation, error) {
	if kind == verb.Install.Kind {
		return a.ops.Install(t.Context(), "test", name, install.Options{})
	}
	return a.ops.Start(t.Context(), "test", kind, name, []byte(options))
}

// fails has something go wrong.
func (a *tale) fails() {
	n, lasts := a.nodes[a.rand.IntN(len(a.nodes))], time.Now().Add(a.world.Real(time.Duration(1+a.rand.IntN(10))*time.Minute))
	what := a.rand.IntN(6)
	if what == 0 {
		a.dies(n)
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	switch what {
	case 1:
		n.m.Fault(func(f *world.Faults) { f.TalosNeverComes = true })
		a.says("%s does not boot any more", n.name)
	case 2:
		a.silent = lasts
		a.says("the Kubernetes API is silent until %s", lasts.Format(time.TimeOnly))
	case 3:
		a.slow = lasts
		a.says("etcd is slow until %s", lasts.Format(time.TimeOnly))
	default:
		a.life.left.Store(int64(1 + a.rand.IntN(30)))
		a.says("the program is about to die")
	}
}

// dies is a node that loses its power.
func (a *tale) dies(n *smallNode) {
	a.mu.Lock()
	n.accident = true
	a.says("%s loses its power", n.name)
	a.mu.Unlock()
	n.m.PowerCut()
}

// heals mends all that is broken.
func (a *tale) heals() {
	a.mu.Lock()
	a.silent, a.slow = time.Time{}, time.Time{}
	for _, n := range a.nodes {
		n.lags = time.Time{}
	}
	a.mended = true
	a.says("all is mended")
	a.mu.Unlock()
	for _, n := range a.nodes {
		a.mu.Lock()
		lost := n.accident && !n.m.On()
		a.mu.Unlock()
		hangs := n.m.Faulty().TalosNeverComes && n.m.On() && n.m.System() == nil
		n.m.Fault(func(f *world.Faults) { f.TalosNeverComes = false })
		if hangs {
			n.m.PowerCut()
		}
		if hangs || lost {
			n.m.PowerOn()
		}
	}
}

func (a *tale) active(t testing.TB) []fleet.Operation {
	t.Helper()
	all, err := a.store.Operations(t.Context(), store.OperationFilter{ClusterID: a.prod.ID})
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(all, func(op fleet.Operation) bool { return op.State.Final() })
}

// attends starts the program if it died, and does to operations what people do: they answer, and now and then cancel and retry.
func (a *tale) attends(t testing.TB, answers bool) {
	t.Helper()
	if a.life.dead.Load() {
		a.says("the program died, and starts again")
		a.lives(t)
	}
	all, err := a.store.Operations(t.Context(), store.OperationFilter{ClusterID: a.prod.ID})
	if err != nil {
		t.Fatal(err)
	}
	for _, op := range all {
		switch {
		case op.State == fleet.Asking && answers:
			answer := op.Question.Answers[0]
			if can := func(answer string) bool { return a.mended && slices.Contains(op.Question.Answers, answer) }; can("leave") {
				answer = "leave"
			} else if can("skip") {
				answer = "skip"
			} else if len(op.Question.Answers) > 1 {
				answer = op.Question.Answers[a.rand.IntN(len(op.Question.Answers))]
			}
			a.says("%s: answer %s: %v", op.ID, answer, a.ops.Approve(t.Context(), "test", op.ID, answer))
		case a.mended:
		case !op.State.Final() && a.rand.IntN(12) == 0:
			a.says("%s: cancel at %q: %v", op.ID, op.Step, a.ops.Cancel(t.Context(), "test", op.ID))
		case (op.State == fleet.Failed || op.State == fleet.Cancelled) && a.rand.IntN(8) == 0:
			a.says("%s: retry at %q: %v", op.ID, op.Step, a.ops.Retry(t.Context(), "test", op.ID))
		}
	}
}

// cordons looks for nodes that take no pods though no operation says so. One that had no API to say otherwise is uncordoned later.
func (a *tale) cordons(t testing.TB) {
	t.Helper()
	for _, n := range a.nodes {
		if a.saysWhy(t, n) {
			continue
		}
		// A reset that was stopped leaves its cordon on a node that is on its way. If that comes back, the program sees it at its next look.
		if err := a.reconcile.LookAtNodes(t.Context()); err != nil {
			a.says("nobody looks at the nodes: %v", err)
		}
		if !a.saysWhy(t, n) {
			a.never("%s is cordoned, and no operation says so", n.name)
		}
	}
}

// saysWhy says whether a node takes pods, or an operation says why not.
func (a *tale) saysWhy(t testing.TB, n *smallNode) bool {
	t.Helper()
	a.mu.Lock()
	cordoned, holder := n.cordoned, n.holder
	a.mu.Unlock()
	if !cordoned {
		return true
	}
	all, err := a.store.Operations(t.Context(), store.OperationFilter{ServerID: a.serverID(t, n.name)})
	if err != nil {
		t.Fatal(err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	says := func(op fleet.Operation) bool {
		drains := op.Kind == verb.Drain.Kind && (op.State == fleet.Succeeded || !op.State.Final())
		leaves := time.Since(op.FinishedAt) < a.ops.Paced(2*time.Minute) // it may be on its way
		return drains || op.ID == holder && (!op.State.Final() || leaves || a.mute.After(op.CreatedAt))
	}
	return !n.cordoned || n.holder != holder || slices.ContainsFunc(all, says)
}

// ends says how to repeat a tale that ended badly.
func (a *tale) ends(t testing.TB) {
	t.Helper()
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, n := range a.nodes {
		if n.holder != "" {
			a.wrong = append(a.wrong, n.name+" is left cordoned")
		}
	}
	if len(a.wrong) == 0 {
		return
	}
	all, err := a.store.Operations(t.Context(), store.OperationFilter{ClusterID: a.prod.ID})
	if err != nil {
		t.Error(err)
	}
	for _, op := range all {
		t.Logf("%s %s of %s is %s at %q", op.ID, op.Kind, op.ServerID, op.State, op.Step)
		a.dump(t, op)
	}
	test, _, _ := strings.Cut(t.Name(), "/")
	t.Errorf("%s\n%s\nto repeat it: %s=%d go test -run '^%s$' ./internal/operation",
		strings.Join(a.lines, "\n"), strings.Join(slices.Compact(a.wrong), "\n"), seedsVariable, a.seed, test)
}
