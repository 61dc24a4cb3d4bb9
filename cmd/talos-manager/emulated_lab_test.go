package main

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/simulator/emulated"
	"github.com/talos-manager/talos-manager/internal/simulator/emulated/image"
	"github.com/talos-manager/talos-manager/internal/simulator/emulated/image/console"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	emulatedAddress = "203.0.113.10" // the machine's address as the manager sees it
	loopbackOfGuest = "10.0.2.2"     // the host's loopback as the guest sees it
)

// emulatedLab is a manager, an image factory and one emulated machine running its rescue system. Only the machine's hardware and
// its Talos are simulated.
type emulatedLab struct {
	*testing.T
	machine *emulated.Machine
	app     *app.App
	client  *client.Client
	factory *image.Factory
	port    string // of the manager
}

// emulatedCase describes a machine and how to install it.
type emulatedCase struct {
	firmware        emulated.Firmware
	uuid            string // "" for a unique UUID
	memoryMB        int
	disks           []emulated.Disk
	existingLayouts map[int]emulated.Layout // contents of the disks before the install
	wwid            string                  // of the install disk, as Talos names it
	plainImage      bool                    // use an image from our own URL that knows nothing of /config
	options         client.InstallOptions
	answer          string // to the expected question; "" if none is expected
}

// newEmulatedLab starts all parts. The rescue system takes about 20 s to boot.
func newEmulatedLab(t *testing.T, p image.Parts, c emulatedCase) *emulatedLab {
	t.Helper()
	l := &emulatedLab{T: t, machine: emulated.New(t, emulated.Options{Firmware: c.firmware, UUID: c.uuid, MemoryMB: c.memoryMB, Disks: c.disks})}
	w := world.New(world.Options{})
	t.Cleanup(w.Close)
	l.factory = image.NewFactory(t.TempDir(), p, w)
	server := httptest.NewServer(l.factory)
	t.Cleanup(server.Close)
	_, port, err := net.SplitHostPort(server.Listener.Addr().String())
	l.must(err)
	l.startManager(c, "http://"+net.JoinHostPort(loopbackOfGuest, port))
	l.machine.ArmRescue(l.app.RescueKey.PublicKey())
	l.machine.PowerOn()
	if len(c.existingLayouts) > 0 {
		l.must(l.machine.AwaitRescue(t.Context()))
		for i, layout := range c.existingLayouts {
			l.must(l.machine.PrepareDisks(t.Context(), layout, i))
		}
	}
	return l
}

func (l *emulatedLab) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func (l *emulatedLab) startManager(c emulatedCase, factory string) {
	l.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	l.must(err)
	_, l.port, err = net.SplitHostPort(listener.Addr().String())
	l.must(err)
	values := map[string]string{
		"data-dir": l.TempDir(), "password": "secret", "host": "http://" + net.JoinHostPort(loopbackOfGuest, l.port), "factory-url": factory,
		"chart-mirror": factory, // it has no charts
		// A machine that reboots really drops packets, so each probe of it takes this long.
		"node-timeout": "6s",
	}

	if c.plainImage {
		values["talos-amd64-image-url"] = factory + "/image/" + vanillaSchematicID + "/v1.14.1/metal-amd64.raw.zst"
	}
	settings, err := app.Read(values, func(string) string { return "" }, "")
	l.must(err)
	settings.Pace = 0.5 // each poll is an SSH login, which takes the machine's processor from its work
	l.app, err = app.New(l.Context(), settings, app.Options{
		Version: "test", Dial: l.dial, QuickSecrets: true, Log: slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})),
		// An emulated CPU that shares a real core is ten times slower.
		Engine: workflow.Options{PollInterval: 500 * time.Millisecond, Backoff: 100 * time.Millisecond, StepTimeout: time.Minute, Lease: 90 * time.Second},
	})
	l.must(err)
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)

	go func() { ended <- l.app.Run(ctx, listener) }()
	l.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			l.Error(err)
		}
		l.app.Close()
	})
	url := "http://" + net.JoinHostPort("127.0.0.1", l.port)
	first, err := client.New(client.Options{URL: url, Password: "secret"})
	l.must(err)
	made, err := first.CreateToken(l.Context(), client.NewToken{Name: "lab"})
	l.must(err)
	l.client, err = client.New(client.Options{URL: url, Token: made.Token})
	l.must(err)
}

// dial is the manager's dialer. It routes the address by which the server was added to the emulated machine, and the guest's
// name for the host to our loopback.
func (l *emulatedLab) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	switch host {
	case emulatedAddress:
		return l.machine.Dial(ctx, network, addr)
	case loopbackOfGuest:
		addr = net.JoinHostPort("127.0.0.1", port)
	}
	return (&net.Dialer{}).DialContext(ctx, network, addr)
}

// assign adds the machine by its address and makes it the first control plane of a cluster.
func (l *emulatedLab) assign(c emulatedCase) {
	l.Helper()
	_, err := l.client.AddServer(l.Context(), client.NewServer{Name: "node-1", Address: emulatedAddress, HostKey: strings.Join(l.machine.Fingerprints(), " ")})
	l.must(err)
	cluster, role := "prod", client.ControlPlane
	_, err = l.client.CreateCluster(l.Context(), client.NewCluster{Name: cluster, Endpoint: "https://" + emulatedAddress + ":6443"})
	l.must(err)
	_, err = l.client.AssignServer(l.Context(), "node-1", client.AssignmentChange{Cluster: &cluster, Role: &role, InstallDisk: &c.wwid})
	l.must(err)
}

// waitForStep waits until a step of an operation has succeeded.
func (l *emulatedLab) waitForStep(id, step string, timeout time.Duration) client.Operation {
	l.Helper()
	var op client.Operation
	for deadline := time.Now().Add(timeout); ; time.Sleep(time.Second) {
		var err error
		op, err = l.client.Operation(l.Context(), id)
		l.must(err)
		for _, s := range op.Steps {
			if s.Name == step && s.State == client.Succeeded {
				return op
			}
		}
		if op.Final() || op.State == client.Asking || time.Now().After(deadline) {
			break
		}
	}
	l.dumpLog(op)
	l.Fatalf("the operation is %s at %q, not past %q: %s%s%s", op.State, op.Step, step, op.WaitingFor, op.Question, op.Error)
	return op
}

func (l *emulatedLab) waitForQuestion(id string) {
	l.Helper()
	for deadline := time.Now().Add(emulated.Timeout); ; time.Sleep(time.Second) {
		op, err := l.client.Operation(l.Context(), id)
		l.must(err)
		if op.State == client.Asking {
			return
		}
		if op.Final() || time.Now().After(deadline) {
			l.dumpLog(op)
			l.Fatalf("the operation asks nothing: it is %s at %q", op.State, op.Step)
		}
	}
}

func (l *emulatedLab) dumpLog(op client.Operation) {
	l.Helper()
	lines, err := l.client.OperationLog(l.Context(), op.ID, 0)
	l.must(err)
	for _, line := range lines.Items {
		l.Logf("%s %s: %s", line.At.Format("04:05.0"), line.Step, line.Text)
	}
}

// waitForConsoleEvent returns the latest event of this name on the installed system's console.
func (l *emulatedLab) waitForConsoleEvent(name string) console.Event {
	l.Helper()
	for deadline := time.Now().Add(emulated.Timeout); ; time.Sleep(50 * time.Millisecond) {
		if e, ok := console.Last(l.machine.Console().String(), name); ok {
			return e
		}
		if time.Now().After(deadline) {
			l.Fatalf("the machine does not say %q", name)
		}
	}
}

// getStatusCode requests a URL that the machine used to reach the manager.
func (l *emulatedLab) getStatusCode(url string) int {
	l.Helper()
	resp, err := http.Get(strings.Replace(url, loopbackOfGuest, "127.0.0.1", 1))
	l.must(err)
	resp.Body.Close()
	return resp.StatusCode
}
