// Package app builds a manager from its settings: the database, a core.Core, and the listeners around it. The demo and
// tests start the same App as serve does, with other Options.
package app

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gofrs/flock"
	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/image/imagecache"
	"github.com/talos-manager/talos-manager/internal/image/installer"
	"github.com/talos-manager/talos-manager/internal/image/mirror"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/manage/audit"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/restoretest"
	"github.com/talos-manager/talos-manager/internal/remote/chart"
	"github.com/talos-manager/talos-manager/internal/remote/imagefactory"
	"github.com/talos-manager/talos-manager/internal/remote/provider/robot"
	"github.com/talos-manager/talos-manager/internal/serve/api"
	"github.com/talos-manager/talos-manager/internal/serve/app/core"
	"github.com/talos-manager/talos-manager/internal/serve/bootconfig"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
	"github.com/talos-manager/talos-manager/internal/serve/logs"
	"github.com/talos-manager/talos-manager/internal/serve/telemetry"
	"github.com/talos-manager/talos-manager/internal/serve/web"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/store/seal"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Options lists all that a simulation overrides besides settings. In production, serve sets only Version and Log.
type Options struct {
	Version string // of this program
	Log     *slog.Logger
	// Dial opens all connections to servers and external APIs. Nil means the system's network.
	Dial         func(ctx context.Context, network, addr string) (net.Conn, error)
	UserSSHPort  int  // see operation.Env
	QuickSecrets bool // see manage.Manager; also makes the hashes of passwords cheap
	// ListenLogs, if set, opens the listener for node logs instead of the address in the settings.
	ListenLogs func() (net.Listener, error)
	// SkipRestoreStart, if set, is the reason why restore tests start no etcd.
	SkipRestoreStart string
	// Engine overrides the engine's defaults.
	Engine workflow.Options
}

// App is the fully wired program, except for its listener.
type App struct {
	*core.Core
	Settings     Settings
	Store        *store.Store
	RestoreTests *restoretest.Runner
	Access       *access.Access
	Audit        *audit.Forwarder
	Boot         *bootconfig.Handler
	Images       *imagecache.Cache
	Logs         *logs.Receiver // node logs; nil if disabled
	Mirror       *mirror.Mirror // registry mirror; nil if disabled
	RescueKey    ssh.Signer     // for rescue systems
	Handler      http.Handler
	NewDatabase  bool // the database was created at this start

	log             *slog.Logger
	panics          *panics.Monitor
	box             *seal.Box
	dial            func(ctx context.Context, network, addr string) (net.Conn, error) // nil: the system's network
	listenLogs      func() (net.Listener, error)
	runMirrorCache  func(context.Context)
	tls             *tls.Config // nil: plain HTTP
	telemetry       *telemetry.Telemetry
	shutdownTracing func(context.Context) error
	draining        atomic.Bool                 // shutdown has begun
	runningLock     atomic.Pointer[flock.Flock] // see markRunning
}

// New opens the database and builds all components without starting them. The caller must Close the App.
func New(ctx context.Context, s Settings, o Options) (*App, error) {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	monitor := panics.NewMonitor(o.Log)
	o.Log = monitor.Log
	a := &App{Settings: s, log: o.Log, panics: monitor, dial: o.Dial, listenLogs: o.ListenLogs}
	if err := a.openDatabase(ctx); err != nil {
		return nil, err
	}
	if err := a.buildComponents(ctx, o); err != nil {
		return nil, errors.Join(err, a.Store.Close())
	}
	return a, nil
}

// openDatabase loads the sealing key and opens the database with it.
func (a *App) openDatabase(ctx context.Context) error {
	if err := CheckNotMoved(a.Settings.DataDir); err != nil {
		return err
	}
	if err := refuseRailsDatabase(ctx, a.Settings); err != nil {
		if !a.Settings.importsRails {
			return err
		}
		a.Settings.AcceptDatabase = a.Settings.DatabaseURL != "" // the new schema is empty, whatever the data directory had before
	}
	box, err := loadOrCreateSealKey(a.Settings)
	if err != nil {
		return err
	}
	a.box = box
	a.Settings.enableKeyReload(box)
	if file := sealKeyLocation(a.Settings); a.Settings.hasSealKeyFile() && seal.IsWorldReadable(file) {
		a.log.Warn("the seal key is readable by all local users", "file", file,
			"hint", "chmod 600, and give it to the user that runs the manager. If it is mounted: defaultMode 0400 and an fsGroup (Kubernetes), or mode 0400 and uid (Docker)")
	}
	a.Store, err = store.Open(ctx, store.Options{
		DataDir: a.Settings.DataDir, DatabaseURL: a.Settings.DatabaseURL, Box: box, Logger: a.log, Exclusive: true, BesideRails: a.Settings.importsRails,
	})
	if err != nil {
		return err
	}
	if err := a.checkDatabase(ctx); err != nil {
		return errors.Join(err, a.Store.Close())
	}
	return nil
}

// buildComponents creates the components in dependency order.
func (a *App) buildComponents(ctx context.Context, o Options) (err error) {
	client := &http.Client{Timeout: 60 * time.Second, Transport: newTransport(o.Dial)}
	if err := a.buildCore(ctx, o, client); err != nil {
		return err
	}
	if a.tls, err = a.newTLSConfig(client); err != nil {
		return err
	}
	a.Audit = a.newAuditForwarder(o)
	if a.telemetry, a.shutdownTracing, err = telemetry.New(ctx, o.Version, a.Manager, a.Audit); err != nil {
		return err
	}
	a.RestoreTests = restoretest.NewRunner(a.Manager, filepath.Join(a.Settings.DataDir, "restore-test"))
	a.RestoreTests.SkipStart = o.SkipRestoreStart

	if a.Access, err = access.New(ctx, a.Store, a.Settings.Password, filepath.Join(a.Settings.DataDir, "password")); err != nil {
		return err
	}
	if a.Access.PasswordReplaced {
		a.log.Warn("updated the password file to match the other replicas; to override, set BASIC_AUTH_PASSWORD on all", "file", a.Access.PasswordFile)
	}

	a.Logs = a.newLogReceiver(o.Dial)
	if a.Mirror, a.runMirrorCache, err = a.newMirror(o); err != nil {
		return err
	}
	a.Access.Log, a.Access.PublicURL, a.Access.CheapHashes = o.Log, a.Settings.URL, o.QuickSecrets
	a.Access.SignOn = a.newSignOn(o)
	a.Access.ClientAddress = func(r *http.Request) string { return httpd.ClientAddress(r, a.Settings.TrustedProxies) }
	a.Handler = a.Access.AssumeHTTPS(a.newHandler(o))
	return a.syncConfiguredAccounts(ctx)
}

func (a *App) buildCore(ctx context.Context, o Options, client *http.Client) error {
	s := a.Settings
	factory, err := imagefactory.New(s.FactoryURL, client)
	if err != nil {
		return err
	}
	if a.RescueKey, err = a.loadOrCreateSSHKey(ctx); err != nil {
		return err
	}
	if a.Images, err = a.newImageCache(ctx, o); err != nil {
		return err
	}
	host, _ := os.Hostname() // replicas without a name count as one host whose address changes
	o.Engine.OnEnd = func(op fleet.Operation) { a.telemetry.RecordOperation(op) }

	a.Core, err = core.New(core.Options{
		Env: operation.Env{
			Store: a.Store, Factory: factory, Key: a.RescueKey, Dial: o.Dial, Host: host, URL: s.URL, Log: o.Log,
			SSHPort: s.RescueSSHPort, UserSSHPort: o.UserSSHPort, Pace: s.Pace, NodeTimeout: s.NodeTimeout,
			Images: s.Images, ImageCache: a.Images, ViaManager: s.ImagesViaManager, Installers: a.newInstallers(o),
			Charts: chart.New(s.ChartMirror, newTransport(o.Dial)),
		},
		Drivers: &driverCache{
			store: a.Store, settings: s, http: client, pace: s.Pace,
			logins: &robot.LoginTracker{}, byAccount: map[string]cachedDriver{},
		},
		Sender: a.newSender(o), Engine: o.Engine, ScratchDir: s.scratchDir(), QuickSecrets: o.QuickSecrets,
	})
	if err != nil {
		return err
	}
	a.Store.SetSampleInterval(s.SampleInterval)
	a.Reconciler.SyncInterval, a.Reconciler.CheckInterval = s.SyncInterval, s.CheckInterval
	a.Reconciler.HistoryMaxAge, a.Reconciler.HistoryMaxCount = s.HistoryMaxAge, s.HistoryMaxCount
	return nil
}

// newImageCache opens the disk image cache. Its client has no overall timeout, because a download can take long.
//
// The key that signs its URLs survives a rotation of the sealing key: replicas get a new sealing key one by one, and a server
// may reach any of them.
func (a *App) newImageCache(ctx context.Context, o Options) (*imagecache.Cache, error) {
	const name = "addresses of images"
	key, err := a.Store.EnsureSecret(ctx, name, string(a.box.DeriveKey(name)))
	if err != nil {
		return nil, err
	}
	t := newTransport(o.Dial)
	t.ResponseHeaderTimeout = 5 * time.Minute // a factory may build the image first
	return imagecache.New(imagecache.Options{
		Dir: filepath.Join(a.Settings.DataDir, "images"), MaxBytes: a.Settings.ImageCacheBytes, Client: &http.Client{Transport: t},
		URL: a.Settings.URL, Key: []byte(key), Log: a.log,
		ClientAddr: func(r *http.Request) string { return httpd.ClientAddress(r, a.Settings.TrustedProxies) },
	}), nil
}

// newInstallers returns the builder of installers with own extensions. Its folder is only a cache.
func (a *App) newInstallers(o Options) *installer.Builder {
	return installer.New(installer.Options{
		Dir: filepath.Join(a.Settings.DataDir, "installers"), Transport: newTransport(o.Dial), FactoryURL: a.Settings.FactoryURL, OpenExtension: a.Store.OpenExtension, Log: a.log,
	})
}

// newHandler mounts all HTTP routes. Only the health checks and the routes for servers that boot or upgrade work without a login.
func (a *App) newHandler(o Options) http.Handler {
	mux := http.NewServeMux()
	a.Boot = &bootconfig.Handler{Store: a.Store, Renderer: a.Manager.Renderer, Log: o.Log, Now: time.Now, Proxies: a.Settings.TrustedProxies}
	mux.Handle("GET /config", a.Boot)
	mux.Handle(imagecache.Route, a.Images)
	mux.HandleFunc(operation.InstallerRoute, a.Operations.ServeInstaller)
	mux.HandleFunc("GET /healthz", a.handleHealthz)
	mux.HandleFunc("GET /readyz", a.handleReadyz)
	for _, path := range []string{"/api", "/apis", "/version", "/openapi/"} {
		mux.HandleFunc("GET "+path, refuseKubernetesClient)
	}
	mux.Handle("GET /metrics", a.Access.RequireAuth(http.HandlerFunc(a.handleMetrics), refuseMetrics))
	deps := api.Deps{Version: o.Version, Core: a.Core, Access: a.Access, Key: a.RescueKey, Log: o.Log, Logs: a.Logs, Mirror: a.Mirror}
	deps.RotateSealKey = a.RotateSealKey
	api.Routes(mux, deps)
	web.Routes(mux, web.Deps{
		Version: o.Version, Core: a.Core, RestoreTests: a.RestoreTests, Access: a.Access,
		RescueKey: a.RescueKey, Log: o.Log, Settings: a.aboutSettings(), Audit: a.Audit, Logs: a.Logs, Mirror: a.Mirror,
	})
	return mux
}

// refuseKubernetesClient answers kubectl, which tries localhost:8080 if it has no context. It prints the text of a 403.
func refuseKubernetesClient(w http.ResponseWriter, _ *http.Request) {
	const text = "this is Talos Manager, not a Kubernetes API. Download a kubeconfig, or select its context"
	http.Error(w, text, http.StatusForbidden)
}

// handleHealthz responds with 200 while the database is reachable and writable. It needs no login, but only authenticated
// callers see the reason of a failure. The reason is also logged.
func (a *App) handleHealthz(w http.ResponseWriter, r *http.Request) {
	err := a.Store.Ping(r.Context())
	if err == nil {
		err = a.Store.CheckWritable(r.Context())
	}
	a.writeHealth(w, r, err)
}

// writeHealth responds with 200 if err is nil, and with an error status otherwise.
func (a *App) writeHealth(w http.ResponseWriter, r *http.Request, err error) {
	if err == nil {
		w.Write([]byte("ok\n"))
		return
	}
	a.log.Error("the database is unavailable", "error", err)
	text := "the database is unavailable"
	if _, authErr := a.Access.Authenticate(r); authErr == nil {
		text = err.Error() + "\n" + fleet.HintOf(err)
	}
	http.Error(w, text, httpd.StatusForKind(fleet.KindOf(err)))
}

// handleReadyz fails while the database is unreachable or the app is draining. It succeeds if the database is only unwritable,
// as on a full disk, because people must still get in to fix that.
func (a *App) handleReadyz(w http.ResponseWriter, r *http.Request) {
	if a.draining.Load() {
		http.Error(w, "shutting down", http.StatusServiceUnavailable)
		return
	}
	a.writeHealth(w, r, a.Store.Ping(r.Context()))
}

// handleMetrics serves Prometheus, which authenticates with an API token.
func (a *App) handleMetrics(w http.ResponseWriter, r *http.Request) {
	ctx, err := a.Access.Authorize(r, "show-metrics")
	if err != nil {
		refuseMetrics(w, r, err)
		return
	}
	a.telemetry.ServeHTTP(w, r.WithContext(ctx))
}

func refuseMetrics(w http.ResponseWriter, _ *http.Request, err error) {
	w.Header().Set("WWW-Authenticate", "Bearer")
	http.Error(w, err.Error()+"\n"+fleet.HintOf(err), httpd.StatusForKind(fleet.KindOf(err)))
}

// newTLSConfig returns the server's TLS config, or nil for plain HTTP behind a proxy.
func (a *App) newTLSConfig(client *http.Client) (*tls.Config, error) {
	s := a.Settings
	switch {
	case s.TLSCert != "":
		config, err := (&httpd.CertFiles{Cert: s.TLSCert, Key: s.TLSKey, Log: a.log}).TLSConfig()
		if err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "settings tls-cert (TLS_CERT) and tls-key (TLS_KEY): %w", err)
		}
		return config, nil
	case s.ACMEEmail != "":
		publicURL, err := url.Parse(s.URL)
		if err != nil {
			return nil, err
		}
		return httpd.ACME{
			Email: s.ACMEEmail, Directory: s.ACMEURL, Binding: s.ACMEBinding, Host: publicURL.Hostname(),
			Client: client, Dial: newTransport(a.dial).DialContext, Cache: acmeCache{a.Store}, Log: a.log,
		}.TLSConfig(), nil
	}
	return nil, nil
}

// newTransport returns an HTTP transport that uses dial, unless that is nil.
func newTransport(dial func(ctx context.Context, network, addr string) (net.Conn, error)) *http.Transport {
	t := http.DefaultTransport.(*http.Transport).Clone()
	if dial != nil {
		t.DialContext = dial
		t.Proxy = nil
	}
	t.MaxIdleConnsPerHost = 16
	return t
}

// Run serves on l and runs all background work until ctx is done. It then shuts down gracefully: no new steps start, and running
// requests finish.
func (a *App) Run(ctx context.Context, l net.Listener) error {
	ctx, stop := a.withDrainDelay(ctx)
	defer stop()
	serveKMS, err := a.listenKMS(ctx)
	if err != nil {
		return err
	}
	serveLogs, _, err := a.listenNodeLogs()
	if err != nil {
		return err
	}
	serveMirror, _, err := a.listenMirror()
	if err != nil {
		return err
	}
	a.Operations.SyncRevisions(ctx) // before the operations of a stale database can resume
	if err := a.Engine.Start(ctx); err != nil {
		return err
	}
	a.recordSettings()
	a.markRunning(l)
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	for name, loop := range a.loops() {
		running.Go(func() { panics.Supervise(ctx, a.log, name, loop) })
	}
	running.Go(func() { serveKMS(ctx) })
	running.Go(func() { serveLogs(ctx) })
	running.Go(func() { serveMirror(ctx) })
	err = httpd.Serve(ctx, l, httpd.Options{Handler: a.Handler, Log: a.log, TLS: a.tls})
	cancel()
	running.Wait()
	stopCtx, cancelStop := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancelStop()
	err = errors.Join(err, a.Engine.Stop(stopCtx), a.shutdownTracing(stopCtx))
	a.Operations.SyncRevisions(stopCtx)
	return err
}

// withDrainDelay returns a context that ends Settings.DrainDelay after ctx does. In between, /readyz fails.
func (a *App) withDrainDelay(ctx context.Context) (context.Context, context.CancelFunc) {
	delayed, stop := context.WithCancel(context.WithoutCancel(ctx))
	unhook := context.AfterFunc(ctx, func() {
		a.draining.Store(true)
		wait.Sleep(delayed, a.Settings.DrainDelay)
		stop()
	})
	return delayed, func() { unhook(); stop() }
}

// Close closes the database.
func (a *App) Close() error {
	if f := a.runningLock.Swap(nil); f != nil {
		defer f.Close() // last, so that the database is free when FindRunning finds nothing
	}
	return a.Store.Close()
}
