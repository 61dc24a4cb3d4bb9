// Thousands of handshakes with keys that withstand quantum computers tell nothing about operations.
//
//go:debug tlsmlkem=0

package operation_test

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/riverqueue/river/riverdriver/riversqlite"
	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/bootconfig"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/imagefactory"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/node"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/provider"
	"github.com/talos-manager/talos-manager/internal/provider/hcloud"
	"github.com/talos-manager/talos-manager/internal/provider/manual"
	"github.com/talos-manager/talos-manager/internal/provider/robot"
	"github.com/talos-manager/talos-manager/internal/reconcile"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// speed of the simulated world in these tests.
const speed = 60

const (
	login    = "#ws+test"
	password = "secret"
)

var token = hetzner.Token("test")

// lab is a simulated Hetzner with everything of ours on it but the surfaces. Tests run it in a bubble of testing/synctest:
// its time passes only while everybody waits, so that a busy machine breaks no promise about time.
type lab struct {
	sim       *simulator.Simulator
	store     *store.Store
	manager   *manage.Manager
	ops       *install.Operations
	reconcile *reconcile.Reconciler
	http      *http.Client
	config    *httptest.Server
	speed     float64
	ahead     atomic.Int64    // of the time, for our program: nanoseconds
	budget    provider.Budget // of all accounts; nil: each driver has one of its own
	logins    *robot.Logins   // of all accounts; nil: as budget
	dark      atomic.Value    // address that our program does not reach, though it is there
	unlucky   atomic.Value    // func(addr string) bool: this one connection does not come about
	around    *happening      // what happens around a driver's calls; nil: nothing
	installs  []workflow.Step // what an install is instead; nil: what it is
	lines     sync.Map        // connections to machines, with their addresses
}

func newLab(t testing.TB) *lab {
	t.Helper()
	return newLabWith(t, speed, rescuehost.Options{})
}

// newLabWith has a world that runs so many times faster than ours, and special rescue systems.
func newLabWith(t testing.TB, speed float64, rescue rescuehost.Options) *lab {
	t.Helper()
	return newLabOn(t, storetest.SQLite(t), speed, rescue)
}

// newLabOn has records from the start.
func newLabOn(t testing.TB, records storetest.Database, speed float64, rescue rescuehost.Options) *lab {
	t.Helper()
	sim, err := simulator.New(simulator.Options{
		World:  world.Options{Speed: speed, Seed: 1},
		Robot:  hetzner.RobotOptions{Logins: []hetzner.Login{{User: login, Password: password}}, SoftwareReset: oldBoard},
		Cloud:  hetzner.CloudOptions{Projects: []hetzner.Project{{Token: token}}},
		Rescue: rescue,
	})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(sim.Close)
	l := &lab{sim: sim, store: records.Open(t), speed: speed}
	l.http = &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DialContext: sim.Dial}}
	t.Cleanup(l.http.CloseIdleConnections)
	factory, err := imagefactory.New(sim.FactoryURL(), l.http)
	if err != nil {
		t.Fatal(err)
	}

	log := slog.New(slog.NewTextHandler(t.Output(), nil))
	renderer := patches.NewRenderer(l.store, factory, 1<<24)
	l.config = httptest.NewUnstartedServer(&bootconfig.Handler{Store: l.store, Renderer: renderer, Log: log, Now: l.now})
	l.config.Listener.Close()
	if l.config.Listener, err = sim.World.Net.Listen("bootconfig.sim:80"); err != nil {
		t.Fatal(err)
	}

	l.config.Start()
	t.Cleanup(l.config.Close)
	l.manager = &manage.Manager{Layers: patches.New(renderer), Drivers: l, Factory: factory, Log: log, Now: time.Now}
	_, private, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}

	key, err := ssh.NewSignerFromKey(private)
	if err != nil {
		t.Fatal(err)
	}
	l.ops = allOperations(operation.Env{Store: l.store, Drivers: l, Factory: factory, Renderer: renderer, Key: key, Dial: l.dial, URL: l.config.URL, Pace: speed, Log: log, Now: l.now})
	l.reconcile = &reconcile.Reconciler{Store: l.store, Drivers: l, Operations: l.ops.Runner, Log: log, Now: time.Now}
	return l
}

// allOperations are those of every room.
func allOperations(env operation.Env) *install.Operations {
	all := operation.New(env)
	node.New(all)
	return install.New(cluster.New(all))
}

// oldBoard says which machines have the buttons of older boards: Ctrl-Alt-Del and reset, and no word of the power.
func oldBoard(m *world.Machine) bool { return strings.Contains(m.Name, "old-board") }

// now is the time as our program sees it.
func (l *lab) now() time.Time { return time.Now().Add(time.Duration(l.ahead.Load())) }

// dial gives up on a machine that is dark sooner than in the real world, where that takes seconds: here they are minutes.
func (l *lab) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if host, _, _ := net.SplitHostPort(addr); host == l.dark.Load() {
		return nil, errors.New("no route to host")
	}
	if fails, ok := l.unlucky.Load().(func(addr string) bool); ok && fails(addr) {
		return nil, errors.New("connection reset by peer")
	}
	ctx, cancel := context.WithTimeout(ctx, 500*time.Millisecond)
	defer cancel()
	conn, err := l.sim.Dial(ctx, network, addr)
	if err == nil {
		l.lines.Store(conn, addr)
	}
	return conn, err
}

// cut ends the connections that our program has to a machine; "" to all. It may dial again.
func (l *lab) cut(name string) {
	l.lines.Range(func(line, addr any) bool {
		host, _, _ := net.SplitHostPort(addr.(string))
		for _, m := range l.sim.World.Machines() {
			if (name == "" || m.Name == name) && m.IPv4.String() == host {
				_ = line.(net.Conn).Close()
				l.lines.Delete(line)
			}
		}
		return true
	})
}

// plainImages makes the operations write an image of the settings instead of the factory's.
func (l *lab) plainImages(url string) {
	env := l.ops.Env
	env.Images = map[fleet.Architecture]string{fleet.AMD64: url}
	l.ops = allOperations(env)
	l.reconcile.Operations = l.ops.Runner
}

// Driver implements manage.Drivers.
func (l *lab) Driver(ctx context.Context, accountID string) (provider.Driver, error) {
	a, err := l.store.Account(ctx, accountID)
	if err != nil {
		return nil, err
	}
	d, err := l.New(a)
	if l.around != nil {
		d = watched{d, l.around}
	}
	return d, err
}

// New implements manage.Drivers.
func (l *lab) New(a fleet.Account) (provider.Driver, error) {
	if a.Provider == fleet.Manual {
		return manual.Driver{}, nil
	}
	if a.Provider == fleet.HetznerRobot {
		return robot.New(robot.Options{User: a.User, Password: a.Password, BaseURL: l.sim.RobotURL(), HTTP: l.http, Budget: l.budget, Logins: l.logins, Members: true, RetryEvery: 2 * l.pause()}), nil
	}
	return hcloud.New(hcloud.Options{Token: a.Token, BaseURL: l.sim.CloudURL(), HTTP: l.http, Budget: l.budget, PollEvery: l.pause()}), nil
}

// pause is a second of the world.
func (l *lab) pause() time.Duration { return time.Duration(float64(time.Second) / l.speed) }

// engine runs the operations until the test ends.
func (l *lab) engine(t testing.TB, o workflow.Options) *workflow.Engine {
	t.Helper()
	e, err := l.newEngine(o)
	if err != nil {
		t.Fatal(err)
	}
	if err := e.Start(t.Context()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		if err := e.Stop(ctx); err != nil {
			t.Error(err)
		}
	})
	return e
}

func (l *lab) newEngine(o workflow.Options) (*workflow.Engine, error) {
	o.SingleReplica = true
	o.Poll = cmp.Or(o.Poll, time.Second) // it is told of jobs, and a test's clock has many seconds
	kinds := l.ops.Kinds()
	for i := range kinds {
		if l.installs != nil && kinds[i].Name == verb.Install.Kind {
			kinds[i].Steps = l.otherInstall
		}
	}
	e, err := workflow.NewEngine(riversqlite.New(l.store.SQLite()), l.store, kinds, o)
	if err == nil {
		l.ops.Use(e)
	}
	return e, err
}

// otherInstall lists the steps of l.installs. As a real install, it can be held back once its disk is chosen.
func (l *lab) otherInstall(run *workflow.Run) ([]workflow.Step, error) {
	hold, err := l.ops.Hold(run)
	chosen := slices.IndexFunc(l.installs, func(s workflow.Step) bool { return s.Name == "choose the disk" })
	return slices.Insert(slices.Clone(l.installs), chosen+1, hold...), err
}

// secrets are made once for all clusters: looking for RSA primes takes a second. They are older than the tests, whose
// clocks begin with the year 2000.
var secrets = sync.OnceValues(func() ([]byte, error) {
	return machineconfig.QuickSecrets(machineconfig.NewestTalos(), time.Date(1999, 12, 31, 0, 0, 0, 0, time.UTC))
})

// cluster rents servers and makes a cluster of them: names that say control-plane become control planes. They have booted
// what they were delivered with: a boot that is under way takes an activation of the rescue system with it.
func (l *lab) cluster(t testing.TB, dedicated, cloud []string) fleet.Cluster {
	t.Helper()
	ctx := t.Context()
	endpoint := ""
	for _, name := range dedicated {
		add := l.sim.AddDedicated
		if strings.Contains(name, "-arm") {
			add = l.sim.AddAuctionARM
		}
		m := add(login, name)
		if endpoint == "" {
			endpoint = m.IPv4.String()
		}
	}

	for _, name := range cloud {
		m := l.sim.AddCloud(token, name)
		if endpoint == "" {
			endpoint = m.IPv4.String()
		}
	}

	for _, a := range []client.NewAccount{{Name: "robot", Provider: client.HetznerRobot, User: login, Password: password}, {Name: "cloud", Provider: client.HetznerCloud, Token: token}} {
		if _, err := l.manager.AddAccount(ctx, "test", a); err != nil {
			t.Fatal(err)
		}
	}

	if err := l.reconcile.SyncAll(ctx); err != nil {
		t.Fatal(err)
	}
	bundle, err := secrets()
	if err != nil {
		t.Fatal(err)
	}

	c, err := l.manager.CreateCluster(ctx, "test", client.NewCluster{Name: "prod", Endpoint: "https://" + endpoint + ":6443", Secrets: string(bundle)})
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range append(dedicated, cloud...) {
		l.assign(t, name, c)
		l.up(t, name)
	}
	return c
}

func (l *lab) assign(t testing.TB, name string, c fleet.Cluster) {
	t.Helper()
	change := client.AssignmentChange{Cluster: &c.Name}
	s, err := l.store.Server(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	if s.Provider == fleet.HetznerRobot {
		change.InstallDisk = &l.machine(t, name).Disks[0].WWN
	}
	if _, err := l.manager.Assign(t.Context(), "test", name, change); err != nil {
		t.Fatal(err)
	}
}

// finish waits for the end of an operation and gives it. It reads the operation when something was written: to look every few
// milliseconds of a bubble's hour is much of what a test costs.
func (l *lab) finish(t testing.TB, id string, within time.Duration) fleet.Operation {
	t.Helper()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	changes := l.store.Changes(ctx)
	for deadline := time.Now().Add(within); ; awaitWrite(changes, id) {
		op, err := l.store.Operation(t.Context(), id)
		if err != nil {
			t.Fatal(err)
		}
		if op.State.Final() || op.State == fleet.Asking {
			return op
		}
		if time.Now().After(deadline) {
			l.dump(t, op)
			t.Fatalf("operation %s did not end within %s: step %q, waiting for %s", op.Kind, within, op.Step, op.WaitingFor)
		}
	}
}

// awaitWrite waits until an operation was written, and a moment more; a second at most.
func awaitWrite(changes <-chan store.Change, id string) {
	for enough := time.After(time.Second); ; {
		select {
		case c, open := <-changes:
			if !open {
				changes = nil // the store is closed
			} else if c.ID == id || c.ID == "" {
				time.Sleep(20 * time.Millisecond)
				return
			}
		case <-enough:
			return
		}
	}
}

func (l *lab) dump(t testing.TB, op fleet.Operation) {
	t.Helper()
	lines, err := l.store.OperationLog(t.Context(), op.ID, 0, 0)
	if err != nil {
		t.Error(err)
	}
	for _, s := range op.Steps {
		t.Logf("%-28s %-10s %d %s", s.Name, s.State, s.Attempts, s.Error)
	}
	for _, line := range lines {
		t.Logf("%s %s: %s", line.At.Format("15:04:05.000"), line.Step, line.Text)
	}
	t.Logf("error: %s; hint: %s", op.Error, op.Hint)
}

func (l *lab) machine(t testing.TB, name string) *world.Machine {
	t.Helper()
	for _, m := range l.sim.World.Machines() {
		if m.Name == name {
			return m
		}
	}
	t.Fatalf("no machine %s", name)
	return nil
}
