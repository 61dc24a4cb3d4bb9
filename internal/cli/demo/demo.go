// Package demo creates a cluster on a simulated Hetzner. It starts an app as serve does, but with the simulator's addresses and
// dialer. It does everything else through the API, so it shows the real product.
package demo

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"time"

	"github.com/gofrs/flock"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/kube/answers"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Options configure a demo. The zero value means five servers, no faults, and 20 times real speed.
type Options struct {
	Story     string        // one of Stories; "" means the first
	Servers   int           // how many to install
	FaultSeed uint64        // seed for injected faults; 0 disables them
	Dir       string        // for its data, talosconfig, kubeconfig and env.sh
	Once      bool          // exit when the cluster is healthy
	Expose    bool          // serve every simulated API on a loopback address
	Speed     float64       // of the simulated world
	Listen    string        // the manager's address; default 127.0.0.1:8080, or a free port if that is taken
	Timeout   time.Duration // for the whole story; default 10 minutes
	Out       io.Writer
	Version   string
	Log       *slog.Logger // default: DIR/manager.log
}

// markerFile marks a directory as created by the demo, which may then delete its contents.
const markerFile = ".talos-manager-demo"

// Run runs the demo. With Once it returns as soon as the story is over, with an error if the cluster is not healthy. Otherwise
// it returns when ctx is done.
func Run(ctx context.Context, o Options) error {
	o = o.withDefaults()
	if o.Servers < 1 || o.Servers > 2000 {
		return fleet.Errorf(fleet.Invalid, "--servers %d", o.Servers).WithHint("1 to 2000")
	}
	if err := checkStory(o); err != nil {
		return err
	}
	dir, err := filepath.Abs(o.Dir)
	if err != nil {
		return err
	}

	o.Dir = dir
	release, err := prepareDir(o.Dir)
	if err != nil {
		return err
	}
	defer release()

	if o.Log == nil {
		f, err := os.Create(filepath.Join(o.Dir, "manager.log"))
		if err != nil {
			return err
		}
		defer f.Close()
		o.Log = slog.New(slog.NewTextHandler(f, nil))
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	r, err := startRunner(ctx, o)
	if err != nil {
		return err
	}
	defer r.shutdown()

	err = r.runWithTimeout(ctx)
	if err != nil && ctx.Err() != nil { // the error is a side effect: the manager is shutting down too
		err = ctx.Err()
	}
	if o.Once || err != nil && ctx.Err() == nil {
		return err
	}
	if ctx.Err() == nil {
		fmt.Fprintln(o.Out, "\nThe demo keeps running. Press Ctrl-C to stop it.")
	}

	select {
	case <-ctx.Done():
		return nil
	case err := <-r.appDone:
		return err
	}
}

func (o Options) withDefaults() Options {
	o.Story = cmp.Or(o.Story, Stories[0])
	if o.Servers == 0 {
		o.Servers = 5
	}
	if o.Dir == "" {
		o.Dir = "talos-manager-demo"
	}
	if o.Speed <= 0 {
		o.Speed = 20
	}
	if o.Timeout <= 0 {
		o.Timeout = 10 * time.Minute
	}
	if o.Out == nil {
		o.Out = io.Discard
	}
	return o
}

// prepareDir resets the demo's directory and locks it until release is called. It rejects a non-empty directory that no demo created.
func prepareDir(dir string) (release func(), err error) {
	entries, err := os.ReadDir(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fleet.Errorf(fleet.Invalid, "--dir: %w", err)
	}
	if _, err := os.Stat(filepath.Join(dir, markerFile)); err != nil && len(entries) > 0 {
		return nil, fleet.Errorf(fleet.Refused, "--dir %s is not empty and was not created by a demo", dir).WithHint("specify another directory")
	}

	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "--dir: %w", err)
	}
	lock := flock.New(filepath.Join(dir, markerFile))
	locked, err := lock.TryLock()
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "--dir: %w", err)
	}

	if !locked {
		return nil, fleet.Errorf(fleet.Conflict, "a demo is already running in --dir %s", dir).WithHint("stop it first, or specify another directory")
	}
	if err := resetDir(dir); err != nil {
		lock.Close()
		return nil, fleet.Errorf(fleet.Invalid, "--dir: %w", err)
	}
	return func() { lock.Close() }, nil
}

// resetDir removes the files of an earlier demo.
func resetDir(dir string) error {
	for _, name := range []string{"data", "talosconfig", "kubeconfig", "env.sh", "manager.log"} {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	if err := os.Mkdir(filepath.Join(dir, "data"), 0o700); err != nil {
		return err
	}
	const note = "made by talos-manager demo; it may delete what is in here\n"
	return os.WriteFile(filepath.Join(dir, markerFile), []byte(note), 0o600)
}

// runner holds the manager and the simulator of a running demo.
type runner struct {
	opts      Options
	inventory *inventory
	sim       *simulator.Simulator
	app       *app.App
	client    *client.Client
	url       string
	password  string
	token     string
	startedAt time.Time
	appDone   chan error // receives the result of App.Run
	stop      context.CancelFunc
	probes    *answers.Counter // nil in stories without a service
}

// startRunner starts the simulator and the manager.
func startRunner(ctx context.Context, o Options) (*runner, error) {
	r := &runner{opts: o, startedAt: time.Now(), appDone: make(chan error, 1)}
	var err error
	if r.sim, r.inventory, err = startSimulator(o); err != nil {
		return nil, err
	}

	l, err := listen(ctx, o.Listen)
	if err != nil {
		r.sim.Close()
		return nil, err
	}

	r.url = "http://" + l.Addr().String()
	settings, err := app.Read(map[string]string{
		"data-dir": filepath.Join(o.Dir, "data"), "host": r.url, "listen": l.Addr().String(),
		"robot-url": r.sim.RobotURL(), "cloud-url": r.sim.CloudURL(), "factory-url": r.sim.FactoryURL(),
		"chart-mirror": cmp.Or(r.sim.ExposedChartsURL(), simulator.ChartsURL),
		"sync-every":   "5m", "look-every": "2s", "pace": fmt.Sprint(o.Speed), "node-logs-listen": logsAddr,
		"node-timeout": probe.MaxTimeout.String(), // all simulated servers share this machine's CPU
	}, func(string) string { return "" }, "")
	if err == nil {
		r.app, err = app.New(ctx, settings, app.Options{
			Version: o.Version, Log: o.Log, UserSSHPort: r.sim.SSHPort(), QuickSecrets: true,
			Dial:             r.sim.Dial,
			ListenLogs:       func() (net.Listener, error) { return r.sim.World.Net.Listen(logsAddr) },
			SkipRestoreStart: "the demo cluster is simulated, so its snapshot contains no real Kubernetes data",
			Engine: workflow.Options{
				PollInterval: 100 * time.Millisecond, Backoff: 200 * time.Millisecond, Lease: 90 * time.Second,
				MinTimeout: world.MinTimeout,
			},
		})
	}

	if err != nil {
		l.Close()
		r.sim.Close()
		return nil, err
	}

	running, stop := context.WithCancel(ctx)
	r.stop = stop
	go func() {
		r.appDone <- r.app.Run(running, l)
		close(r.appDone) // there may be several waiters
	}()
	if err := r.login(ctx); err != nil {
		r.shutdown()
		return nil, err
	}
	return r, nil
}

func listen(ctx context.Context, addr string) (net.Listener, error) {
	var config net.ListenConfig
	if addr != "" {
		l, err := config.Listen(ctx, "tcp", addr)
		if err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "--listen: %w", err).WithHint("choose another address, or omit it to use a free port")
		}
		return l, nil
	}
	l, err := config.Listen(ctx, "tcp", "127.0.0.1:8080")
	if err != nil {
		return config.Listen(ctx, "tcp", "127.0.0.1:0")
	}
	return l, nil
}

// login creates an API token with the generated password, as a user would.
func (r *runner) login(ctx context.Context) error {
	password, err := os.ReadFile(r.app.Access.PasswordFile)
	if err != nil {
		return err
	}
	r.password = string(password[:len(password)-1])
	return r.createTokenClient(ctx)
}

func (r *runner) createTokenClient(ctx context.Context) error {
	passwordClient, err := client.New(client.Options{URL: r.url, Password: r.password})
	if err != nil {
		return err
	}
	created, err := passwordClient.CreateToken(ctx, client.NewToken{Name: "demo"})
	if err != nil {
		return err
	}
	r.token = created.Token
	r.client, err = client.New(client.Options{URL: r.url, Token: r.token})
	return err
}

// shutdown stops the manager, then the simulator.
func (r *runner) shutdown() {
	r.stop()
	select {
	case <-r.appDone:
	case <-time.After(15 * time.Second):
	}
	r.app.Close()
	r.sim.Close()
}
