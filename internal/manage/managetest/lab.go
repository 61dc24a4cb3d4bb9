// Package managetest provides a manager on a simulated Hetzner for tests of records. Nothing runs on the simulated machines.
package managetest

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation/gitops"
	"github.com/talos-manager/talos-manager/internal/operation/nodepool"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/remote/provider/hcloud"
	"github.com/talos-manager/talos-manager/internal/remote/provider/manual"
	"github.com/talos-manager/talos-manager/internal/remote/provider/robot"
	"github.com/talos-manager/talos-manager/internal/serve/app/core"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

// Credentials of the simulated Robot account.
const (
	Login    = "#ws+test"
	Password = "secret"
)

// Token is the API token of the simulated Cloud project.
var Token = hetzner.Token("test")

// Lab is a manager with simulated providers.
type Lab struct {
	*manage.Manager
	Files *gitops.Files
	Pools *nodepool.Pools
	Sim   *simulator.Simulator
	http  *http.Client
}

// New returns a lab that is closed when the test ends.
func New(t testing.TB) *Lab {
	t.Helper()
	sim, err := simulator.New(simulator.Options{
		World: world.Options{Speed: 60, Seed: 1},
		Robot: hetzner.RobotOptions{Logins: []hetzner.Login{{User: Login, Password: Password}}},
		Cloud: hetzner.CloudOptions{Projects: []hetzner.Project{{Token: Token}}},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(sim.Close)
	l := &Lab{Sim: sim, http: &http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DialContext: sim.Dial}}}
	t.Cleanup(l.http.CloseIdleConnections)
	return l.Another(t, storetest.SQLite(t))
}

// Another returns a second manager on the same simulator.
func (l *Lab) Another(t testing.TB, d storetest.Database) *Lab {
	t.Helper()
	other := &Lab{Sim: l.Sim, http: l.http}
	o := CoreOptions(t, d.Open(t), l.Sim.FactoryURL(), l.http)
	o.Drivers, o.QuickSecrets = other, true
	o.Env.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
	c, err := core.New(o)
	if err != nil {
		t.Fatal(err)
	}
	other.Manager, other.Files, other.Pools = c.Manager, c.Files, c.Pools
	other.Hooks = withoutNodes{other.Hooks}
	return other
}

// withoutNodes answers for the servers, which the lab's manager cannot reach.
type withoutNodes struct{ manage.Hooks }

func (withoutNodes) RunsConfiguredTalos(context.Context, fleet.Server) fleet.ProbeResult {
	return fleet.ProbeNo
}

// Driver implements manage.Drivers.
func (l *Lab) Driver(ctx context.Context, accountID string) (provider.Driver, error) {
	a, err := l.Store.Account(ctx, accountID)
	if err != nil {
		return nil, err
	}
	return l.New(a)
}

// New implements manage.Drivers.
func (l *Lab) New(a fleet.Account) (provider.Driver, error) {
	if a.Provider == fleet.Manual {
		return manual.Driver{}, nil
	}
	if a.Provider == fleet.HetznerRobot {
		return robot.New(robot.Options{User: a.User, Password: a.Password, BaseURL: l.Sim.RobotURL(), HTTP: l.http}), nil
	}
	return hcloud.New(hcloud.Options{Token: a.Token, BaseURL: l.Sim.CloudURL(), HTTP: l.http}), nil
}

// RentServers adds a Robot account with one dedicated server for each name, and syncs it.
func (l *Lab) RentServers(t *testing.T, names ...string) {
	t.Helper()
	var listed []fleet.Server
	for _, name := range names {
		m := l.Sim.AddDedicated(Login, name)
		listed = append(listed, fleet.Server{
			Provider: fleet.HetznerRobot, ProviderID: fmt.Sprint(m.Number), Name: name, Product: m.Product, IPv4: m.IPv4.String(), Architecture: fleet.AMD64,
		})
	}
	a := OK(l.AddAccount(t.Context(), "test", client.NewAccount{Name: "robot", Provider: client.HetznerRobot, User: Login, Password: Password}))(t)
	OK(l.Store.SyncServers(t.Context(), a.ID, listed, []fleet.VSwitch{{ProviderID: "4321", Name: "lan", VLAN: 4001}}, time.Now()))(t)
}

// AddCluster creates a cluster and assigns the named servers, which must already be rented.
func (l *Lab) AddCluster(t *testing.T, name string, servers ...string) fleet.Cluster {
	t.Helper()
	c := OK(l.CreateCluster(t.Context(), "test", client.NewCluster{Name: name, Endpoint: "https://203.0.113.9:6443", Secrets: string(OK(Secrets())(t))}))(t)
	for _, s := range servers {
		OK(l.Assign(t.Context(), "test", s, client.AssignmentChange{Cluster: &c.Name}))(t)
	}
	return c
}

// Secrets returns one bundle shared by all clusters, because generating RSA keys takes a second.
var Secrets = sync.OnceValues(func() ([]byte, error) { return machineconfig.QuickSecrets(machineconfig.NewestTalos(), time.Now()) })

// SetServerState changes a server's state, as an operation would.
func (l *Lab) SetServerState(t *testing.T, name string, state fleet.State) {
	t.Helper()
	s := OK(l.Store.Server(t.Context(), name))(t)
	Must(t, l.Store.SetState(t.Context(), s.ID, s.State, state))
}

// LastEvent returns the newest event with the verb, as "actor: text".
func (l *Lab) LastEvent(t *testing.T, verb string) string {
	t.Helper()
	events := OK(l.Store.Events(t.Context(), store.EventFilter{Verb: verb, Limit: 1}))(t)
	if len(events) == 0 {
		t.Fatalf("no event %s", verb)
	}
	return events[0].Actor + ": " + events[0].Text
}

// MachineConfigYAML renders a server's current machine config.
func (l *Lab) MachineConfigYAML(t *testing.T, name string) string {
	t.Helper()
	return string(OK(l.Renderer.MachineConfig(t.Context(), OK(l.Store.Server(t.Context(), name))(t)))(t).YAML)
}

// SysctlPatch returns a patch that sets one sysctl.
func SysctlPatch(name, value string) string {
	return "machine:\n  sysctls:\n    " + name + ": \"" + value + "\"\n"
}

func ClusterLayer(name string) patches.LayerRef {
	return patches.LayerRef{Scope: fleet.ScopeCluster, Owner: name}
}

func ServerLayer(name string) patches.LayerRef {
	return patches.LayerRef{Scope: fleet.ScopeServer, Owner: name}
}

// OK returns a function that fails the test if err is not nil, and otherwise returns v.
func OK[T any](v T, err error) func(*testing.T) T {
	return func(t *testing.T) T {
		t.Helper()
		Must(t, err)
		return v
	}
}

// Must stops the test if err is not nil.
func Must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// HintInMessage tells AssertRefused to expect no hint, because the message itself says what to write instead.
const HintInMessage = "-"

// AssertRefused checks the kind, message and hint of a user-facing error.
func AssertRefused(t *testing.T, label string, err error, kind fleet.Kind, text, hint string) {
	t.Helper()
	if hint == HintInMessage {
		hint = fleet.HintOf(err)
	} else if err != nil && fleet.HintOf(err) == "" && kind != fleet.NotFound {
		t.Errorf("%s: %v does not say what to do next", label, err)
	}
	if fleet.KindOf(err) != kind || err == nil || !strings.Contains(err.Error(), text) || !strings.Contains(fleet.HintOf(err), hint) {
		t.Errorf("%s: got %s %v (hint %q), want %s with %q (hint %q)", label, fleet.KindOf(err), err, fleet.HintOf(err), kind, text, hint)
	}
}
