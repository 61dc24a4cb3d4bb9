package managetest

import (
	"context"
	"crypto/ed25519"
	"log/slog"
	"net/http"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/image/imagecache"
	"github.com/talos-manager/talos-manager/internal/image/installer"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/chart"
	"github.com/talos-manager/talos-manager/internal/remote/imagefactory"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/notify"
	"github.com/talos-manager/talos-manager/internal/serve/app/core"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/store"
)

// CoreOptions returns the options of a manager that reaches the simulated image factory with c. The caller sets the
// drivers and the dialer.
func CoreOptions(t testing.TB, s *store.Store, factoryURL string, c *http.Client) core.Options {
	t.Helper()
	factory, err := imagefactory.New(factoryURL, c)
	if err != nil {
		t.Fatal(err)
	}
	key, err := ssh.NewSignerFromKey(ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize)))
	if err != nil {
		t.Fatal(err)
	}
	log := panics.NewMonitor(slog.New(slog.NewTextHandler(t.Output(), nil))).Log
	return core.Options{Sender: &notify.Sender{Client: c}, Env: operation.Env{
		Store: s, Factory: factory, Key: key, Log: log,
		Charts:     chart.New(simulator.ChartsURL, c.Transport.(*http.Transport)),
		ImageCache: imagecache.New(imagecache.Options{Dir: t.TempDir(), Client: c, Log: log}),
		Installers: installer.New(installer.Options{
			Dir: t.TempDir(), Transport: c.Transport, FactoryURL: factoryURL, OpenExtension: s.OpenExtension,
		}),
	}}
}

// OnTestMessage makes the manager call send instead of an alert channel.
func (l *Lab) OnTestMessage(send func(context.Context, fleet.Notifier) error) {
	l.Hooks = testMessageHooks{l.Hooks, send}
}

type testMessageHooks struct {
	manage.Hooks
	send func(context.Context, fleet.Notifier) error
}

func (h testMessageHooks) SendTestMessage(ctx context.Context, n fleet.Notifier) error {
	return h.send(ctx, n)
}

// NoWorkloads reports that a cluster has no pods and no volumes. It is for clusters that do not run.
type NoWorkloads struct{}

// DrainSnapshot implements cloudproject.Workloads.
func (NoWorkloads) DrainSnapshot(context.Context, fleet.Cluster) (*kube.DrainSnapshot, error) {
	return &kube.DrainSnapshot{}, nil
}

// CloudVolumes implements cloudproject.Workloads.
func (NoWorkloads) CloudResources(context.Context, fleet.Cluster) (kube.CloudResources, error) {
	return kube.CloudResources{}, nil
}
