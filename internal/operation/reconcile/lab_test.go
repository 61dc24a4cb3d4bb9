package reconcile_test

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/reconcile"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/storetest"
)

const (
	login    = "#ws+test"
	password = "secret"
)

var token = hetzner.Token("test")

// lab is the whole program on a simulated Hetzner. Its loops do not run; tests call them directly. Tests run it in a
// testing/synctest bubble, where time passes only while all goroutines wait.
type lab struct {
	*reconcile.Reconciler
	sim             *simulator.Simulator
	app             *app.App
	blockTalos      atomic.Bool // a firewall blocks only our access to the Talos port
	blockKubernetes atomic.Bool // the same for the Kubernetes port
	dials           atomic.Int32
}

func (l *lab) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	l.dials.Add(1)
	if l.blockTalos.Load() && strings.HasSuffix(addr, ":50000") || l.blockKubernetes.Load() && strings.HasSuffix(addr, ":6443") {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return l.sim.Dial(ctx, network, addr)
}

// machine returns the simulated machine of a server.
func (l *lab) machine(t *testing.T, name string) *world.Machine {
	t.Helper()
	all := l.sim.World.Machines()
	i := slices.IndexFunc(all, func(m *world.Machine) bool { return m.Name == name })
	if i < 0 {
		t.Fatalf("there is no machine %s", name)
	}
	return all[i]
}

func newLab(t *testing.T) *lab {
	t.Helper()
	sim, err := simulator.New(simulator.Options{
		World: world.Options{Speed: 120, Seed: 1},
		Robot: hetzner.RobotOptions{Logins: []hetzner.Login{{User: login, Password: password}}},
		Cloud: hetzner.CloudOptions{Projects: []hetzner.Project{{Token: token}}},
	})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(sim.Close)
	l, err := sim.World.Net.Listen("manager.sim:80")
	if err != nil {
		t.Fatal(err)
	}

	settings, err := app.Read(map[string]string{
		"data-dir": storetest.DataDir(t), "password": "x", "host": "http://manager.sim", "pace": "120",
		"robot-url": sim.RobotURL(), "cloud-url": sim.CloudURL(), "factory-url": sim.FactoryURL(),
		"chart-mirror": simulator.ChartsURL,
	}, func(string) string { return "" }, "")
	if err != nil {
		t.Fatal(err)
	}

	out := &lab{sim: sim}
	a, err := app.New(t.Context(), settings, app.Options{Version: "test", Log: slog.New(slog.DiscardHandler), Dial: out.dial, QuickSecrets: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close() })
	server := &http.Server{Handler: a.Handler, ReadHeaderTimeout: time.Second}
	t.Cleanup(func() { server.Close() })
	go server.Serve(l) //nolint:errcheck // ends with Close
	out.Reconciler, out.app = a.Reconciler, a
	return out
}

func (l *lab) addAccount(t *testing.T, a client.NewAccount) fleet.Account {
	t.Helper()
	account, err := l.app.Manager.AddAccount(t.Context(), "test", a)
	must(t, err)
	return account
}

func (l *lab) addRobotAccount(t *testing.T) fleet.Account {
	t.Helper()
	return l.addAccount(t, client.NewAccount{Name: "robot", Provider: client.HetznerRobot, User: login, Password: password})
}

func (l *lab) addCloudAccount(t *testing.T) fleet.Account {
	t.Helper()
	return l.addAccount(t, client.NewAccount{Name: "cloud", Provider: client.HetznerCloud, Token: token})
}

func (l *lab) server(t *testing.T, name string) fleet.Server {
	t.Helper()
	s, err := l.Store.Server(t.Context(), name)
	must(t, err)
	return s
}

// installCluster installs a control plane, a worker and more control planes. The first is the endpoint.
func (l *lab) installCluster(t *testing.T, more ...string) fleet.Cluster {
	t.Helper()
	names := append([]string{"control-plane-1", "worker-1"}, more...)
	endpoint := ""
	for _, name := range names {
		m := l.sim.AddCloud(token, name)
		endpoint = cmp.Or(endpoint, "https://"+m.IPv4.String()+":6443")
	}

	l.addCloudAccount(t)
	c, err := l.app.Manager.CreateCluster(t.Context(), "test", client.NewCluster{Name: "prod", Endpoint: endpoint})
	must(t, err)
	must(t, l.app.Engine.Start(t.Context()))
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		defer cancel()
		must(t, l.app.Engine.Stop(ctx))
	})
	var ids []string
	for _, name := range names {
		_, err := l.app.Manager.Assign(t.Context(), "test", name, client.AssignmentChange{Cluster: &c.Name})
		must(t, err)
		op, err := l.app.InstallOps.Install(t.Context(), "test", name, install.Options{})
		must(t, err)
		ids = append(ids, op.ID)
	}

	for _, id := range ids {
		retryUntilOK(t, "an install to end", func() error {
			op, err := l.Store.Operation(t.Context(), id)
			if err == nil && op.State != fleet.Succeeded {
				return fleet.Errorf(fleet.Unavailable, "it is %s at %q: %s", op.State, op.Step, op.Error)
			}
			return err
		})
	}

	return c
}

func (l *lab) adminClient(t *testing.T, c fleet.Cluster) kubernetes.Interface {
	t.Helper()
	text, err := l.app.Operations.FetchKubeconfig(t.Context(), c.ID)
	must(t, err)
	config, err := clientcmd.RESTConfigFromKubeConfig(text)
	must(t, err)
	config.Dial = l.sim.Dial
	client, err := kubernetes.NewForConfig(config)
	must(t, err)
	return client
}

// eventTexts returns the texts of the events with this verb, newest first.
func (l *lab) eventTexts(t *testing.T, verb string) (texts []string) {
	t.Helper()
	events, err := l.Store.Events(t.Context(), store.EventFilter{Verb: verb})
	must(t, err)
	for _, e := range events {
		texts = append(texts, e.Text)
	}
	return texts
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func retryUntilOK(t *testing.T, what string, f func() error) {
	t.Helper()
	for deadline := time.Now().Add(40 * time.Second); ; {
		err := f()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("%s: %v", what, err)
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-t.Context().Done():
		}
	}
}
