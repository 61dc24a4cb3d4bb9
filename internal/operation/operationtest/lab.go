// Package operationtest runs operations against the simulator, for the tests of package operation and the packages below it.
//
// A Lab has simulated servers with disks, rescue systems and Talos. A SmallLab has a running cluster of much simpler nodes; it is cheap
// enough for hundreds of seeds and crashes, and it records every violation of a safety rule.
package operationtest

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/image/installer"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/remote/provider/hcloud"
	"github.com/talos-manager/talos-manager/internal/remote/provider/manual"
	"github.com/talos-manager/talos-manager/internal/remote/provider/robot"
	"github.com/talos-manager/talos-manager/internal/serve/app/core"
	"github.com/talos-manager/talos-manager/internal/serve/bootconfig"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Speeds of the simulated world, as multiples of the test's clock.
const (
	Speed     = 60
	FastSpeed = 4 * Speed // for tests that wait for timeouts
)

// The credentials of the simulated Robot account.
const (
	RobotUser     = "#ws+test"
	RobotPassword = "secret"
)

// Tokens of the simulated Cloud.
var (
	CloudToken         = hetzner.Token("test")
	ReadOnlyCloudToken = hetzner.Token("read-only token")
	SecondCloudToken   = hetzner.Token("second token") // of the same project
	OtherProjectToken  = hetzner.Token("other project")
)

// Lab is a manager without web UI, API and CLI, on a simulated Hetzner. Tests use it in a testing/synctest bubble, where time
// passes only while all goroutines wait, so a busy machine causes no timeout. Outside a bubble, it has generous timeouts.
type Lab struct {
	*core.Core
	Sim           *simulator.Simulator
	Store         *store.Store
	Ops           *operation.Runner // short for Core.Operations
	HTTP          *http.Client
	ConfigServer  *httptest.Server
	Speed         float64
	ClockOffset   atomic.Int64                          // nanoseconds by which the manager's clock is ahead
	Budget        provider.Budget                       // shared by all accounts; nil gives each driver its own
	Logins        *robot.LoginTracker                   // shared by all accounts; nil gives each driver its own
	UnreachableIP atomic.Value                          // an IP address that the manager cannot dial, although the machine is up
	FailDial      atomic.Value                          // a func(addr string) bool that makes single dials fail
	TalosLatency  atomic.Int64                          // nanoseconds of a round trip to the Talos API
	WrapDriver    func(provider.Driver) provider.Driver // may be nil
	InstallSteps  []workflow.Step                       // if not nil, these replace the steps of an install
	options       core.Options
	configs       http.Handler
	exactPolling  bool
	wallClock     bool     // outside a bubble
	conns         sync.Map // the address of each connection that Dial has opened
}

// New returns a lab without servers or records. Its engine does not run yet.
func New(t testing.TB) *Lab {
	t.Helper()
	return NewWith(t, Speed, rescuehost.Options{})
}

// NewWith is like New with the given world speed and rescue system options.
func NewWith(t testing.TB, speed float64, rescue rescuehost.Options) *Lab {
	t.Helper()
	return newWithDatabase(t, storetest.SQLite(t), speed, rescue)
}

func newWithDatabase(t testing.TB, db storetest.Database, speed float64, rescue rescuehost.Options) *Lab {
	t.Helper()
	wallClock := !inBubble()
	sim, err := simulator.New(simulator.Options{
		World: world.Options{Speed: speed, Seed: 1, WallClock: wallClock},
		Robot: hetzner.RobotOptions{Logins: []hetzner.Login{{User: RobotUser, Password: RobotPassword}}, SoftwareReset: isOldBoard},
		Cloud: hetzner.CloudOptions{Projects: []hetzner.Project{
			{Token: CloudToken, OtherTokens: []string{SecondCloudToken}, ReadOnlyTokens: []string{ReadOnlyCloudToken}},
			{Token: OtherProjectToken},
		}},
		Rescue: rescue,
	})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(sim.Close)
	l := &Lab{Sim: sim, Store: db.Open(t), Speed: speed, wallClock: wallClock}
	l.HTTP = &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DialContext: sim.Dial}}
	t.Cleanup(l.HTTP.CloseIdleConnections)
	l.serveNodes(t)

	l.options = managetest.CoreOptions(t, l.Store, sim.FactoryURL(), l.HTTP)
	l.options.Drivers = l
	env := l.options.Env
	env.Dial, env.URL, env.Pace, env.Now = l.Dial, l.ConfigServer.URL, speed, l.Now
	if wallClock {
		env.NodeTimeout = probe.MaxTimeout
	}
	l.Rebuild(t, env)
	l.configs = &bootconfig.Handler{Store: l.Store, Renderer: l.Ops.Renderer, Log: env.Log, Now: l.Now}
	return l
}

// inBubble reports whether the clock is that of testing/synctest, which starts in the year 2000.
func inBubble() bool { return time.Now().Year() < 2020 }

// Rebuild replaces the manager's components, and so drops all that they hold in memory.
func (l *Lab) Rebuild(t testing.TB, env operation.Env) {
	t.Helper()
	l.options.Env = env
	c, err := core.New(l.options)
	if err != nil {
		t.Fatal(err)
	}
	l.Core, l.Ops = c, c.Operations
}

// serveNodes starts the manager's listener, with the routes that nodes use.
func (l *Lab) serveNodes(t testing.TB) {
	t.Helper()
	mux := http.NewServeMux()
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) { l.configs.ServeHTTP(w, r) })
	mux.HandleFunc(operation.InstallerRoute, func(w http.ResponseWriter, r *http.Request) { l.Ops.ServeInstaller(w, r) })
	l.ConfigServer = httptest.NewUnstartedServer(mux)
	l.ConfigServer.Listener.Close()
	var err error
	if l.ConfigServer.Listener, err = l.Sim.World.Net.Listen("bootconfig.sim:80"); err != nil {
		t.Fatal(err)
	}
	l.ConfigServer.Start()
	t.Cleanup(l.ConfigServer.Close)
}

// NewInstallers returns a builder with an empty cache, as each replica has one.
func (l *Lab) NewInstallers(t testing.TB) *installer.Builder {
	return installer.New(installer.Options{Dir: t.TempDir(), Transport: l.HTTP.Transport, FactoryURL: l.Sim.FactoryURL(), OpenExtension: l.Store.OpenExtension})
}

// isOldBoard reports whether a machine has only the buttons of older boards: Ctrl-Alt-Del and reset, and no power state.
func isOldBoard(m *world.Machine) bool { return strings.Contains(m.Name, "old-board") }

// Now returns the time on the manager's clock.
func (l *Lab) Now() time.Time { return time.Now().Add(time.Duration(l.ClockOffset.Load())) }

// Dial connects the manager to the simulated world. In a bubble its timeout is short, because
// one second of the test is a simulated minute.
func (l *Lab) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	if host, _, _ := net.SplitHostPort(addr); host == l.UnreachableIP.Load() {
		return nil, errors.New("no route to host")
	}
	if fails, ok := l.FailDial.Load().(func(addr string) bool); ok && fails(addr) {
		return nil, errors.New("connection reset by peer")
	}
	if !l.wallClock {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, 500*time.Millisecond)
		defer cancel()
	}
	conn, err := l.Sim.Dial(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	l.conns.Store(conn, addr)
	if latency := time.Duration(l.TalosLatency.Load()); latency > 0 && strings.HasSuffix(addr, ":50000") {
		time.Sleep(latency) // the TCP handshake
		return &distantConn{Conn: conn, delay: latency}, nil
	}
	return conn, nil
}

// CloseConnections closes the manager's connections to a machine, or to all machines if name is empty.
func (l *Lab) CloseConnections(name string) {
	l.conns.Range(func(conn, addr any) bool {
		host, _, _ := net.SplitHostPort(addr.(string))
		for _, m := range l.Sim.World.Machines() {
			if (name == "" || m.Name == name) && m.IPv4.String() == host {
				_ = conn.(net.Conn).Close()
				l.conns.Delete(conn)
			}
		}
		return true
	})
}

// UsePlainImage makes installs write the image at url instead of the factory's.
func (l *Lab) UsePlainImage(url string) {
	l.Ops.Images = map[fleet.Architecture]string{fleet.AMD64: url}
	l.Manager.Images = l.Ops.Images
}

// Driver implements manage.Drivers.
func (l *Lab) Driver(ctx context.Context, accountID string) (provider.Driver, error) {
	a, err := l.Store.Account(ctx, accountID)
	if err != nil {
		return nil, err
	}
	d, err := l.New(a)
	if l.WrapDriver != nil {
		d = l.WrapDriver(d)
	}
	return d, err
}

// New implements manage.Drivers.
func (l *Lab) New(a fleet.Account) (provider.Driver, error) {
	if a.Provider == fleet.Manual {
		return manual.Driver{}, nil
	}
	if a.Provider == fleet.HetznerRobot {
		return robot.New(robot.Options{User: a.User, Password: a.Password, BaseURL: l.Sim.RobotURL(), HTTP: l.HTTP, Budget: l.Budget, Logins: l.Logins, ListVSwitchMembers: true, RetryInterval: 2 * l.WorldSecond()}), nil
	}
	return hcloud.New(hcloud.Options{Token: a.Token, BaseURL: l.Sim.CloudURL(), HTTP: l.HTTP, Budget: l.Budget, PollInterval: l.WorldSecond()}), nil
}

// WorldSecond returns how long a second of the simulated world takes on the test's clock.
func (l *Lab) WorldSecond() time.Duration { return time.Duration(float64(time.Second) / l.Speed) }

// StartEngine starts a workflow engine that runs until the test ends.
func (l *Lab) StartEngine(t testing.TB, o workflow.Options) *workflow.Engine {
	t.Helper()
	e, err := l.NewEngine(o)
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

// NewEngine returns an engine for all operations, which is not started yet.
func (l *Lab) NewEngine(o workflow.Options) (*workflow.Engine, error) {
	o.PollInterval = cmp.Or(o.PollInterval, time.Second) // jobs wake the engine, and a test spans many simulated seconds
	if l.wallClock {
		o.MinTimeout = cmp.Or(o.MinTimeout, world.MinTimeout)
	}
	if !l.exactPolling {
		o.WaitInterval = backoffInterval
	}
	kinds := l.Ops.Kinds()
	for i := range kinds {
		if l.InstallSteps != nil && kinds[i].Name == verb.Install.Kind {
			kinds[i].Steps = l.replacedInstallSteps
		}
	}
	err := l.SetEngine(kinds, o)
	return l.Engine, err
}

// WithExactPolling makes steps poll as often as in production, for tests that count calls or measure times. It returns l.
func (l *Lab) WithExactPolling() *Lab {
	l.exactPolling = true
	return l
}

// backoffInterval lengthens the poll interval of a step that keeps waiting for the same thing. This delays the step by at most a
// third of its wait.
func backoffInterval(requested, waited time.Duration) time.Duration {
	return max(requested, min(waited/3, 20*requested, time.Minute))
}

// replacedInstallSteps returns InstallSteps. Like a real install, they can be held after the disk is chosen.
func (l *Lab) replacedInstallSteps(run *workflow.Run) ([]workflow.Step, error) {
	hold, err := l.Ops.HoldSteps(run)
	chosen := slices.IndexFunc(l.InstallSteps, func(s workflow.Step) bool { return s.Name == "choose the disk" })
	return slices.Insert(slices.Clone(l.InstallSteps), chosen+1, hold...), err
}

// Machine returns the simulated machine of a server.
func (l *Lab) Machine(t testing.TB, name string) *world.Machine {
	t.Helper()
	for _, m := range l.Sim.World.Machines() {
		if m.Name == name {
			return m
		}
	}
	t.Fatalf("no machine %s", name)
	return nil
}
