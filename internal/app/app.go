// Package app is the wiring: the only place that builds the parts and connects them. Tests and the demo start the
// same App as serve does, with other addresses and another dialer.
package app

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/riverdriver/riversqlite"
	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/api"
	"github.com/talos-manager/talos-manager/internal/bootconfig"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/httpd"
	"github.com/talos-manager/talos-manager/internal/imagecache"
	"github.com/talos-manager/talos-manager/internal/imagefactory"
	"github.com/talos-manager/talos-manager/internal/logs"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/mirror"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/cluster"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/node"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/provider/robot"
	"github.com/talos-manager/talos-manager/internal/reconcile"
	"github.com/talos-manager/talos-manager/internal/seal"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/telemetry"
	"github.com/talos-manager/talos-manager/internal/web"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Options are what differs between the real world and a simulated one.
type Options struct {
	Version string // of this program
	Log     *slog.Logger
	// Dial opens every connection to machines and foreign APIs; nil is the system's network.
	Dial           func(ctx context.Context, network, addr string) (net.Conn, error)
	PeoplesSSHPort int  // see operation.Env
	QuickSecrets   bool // see manage.Manager
	// ListenLogs opens what logs of nodes come to, in place of the address of the settings; nil: that address.
	ListenLogs func() (net.Listener, error)
	// Engine overrides the engine's defaults.
	Engine workflow.Options
}

// App is the program, built but for the listener.
type App struct {
	Settings   Settings
	Store      *store.Store
	Manager    *manage.Manager
	Operations *install.Operations
	Reconciler *reconcile.Reconciler
	Engine     *workflow.Engine
	Access     *access.Access
	Boot       *bootconfig.Handler
	Images     *imagecache.Cache
	Logs       *logs.Receiver // of nodes; nil if the settings want none
	Mirror     *mirror.Mirror // of registries; nil if the settings want none
	Key        ssh.Signer     // of rescue systems
	Handler    http.Handler
	New        bool // the database was made at this start

	log         *slog.Logger
	box         *seal.Box
	dial        func(ctx context.Context, network, addr string) (net.Conn, error) // nil: the system's network
	listenLogs  func() (net.Listener, error)
	fetchImages func(context.Context) // for the mirror
	tls         *tls.Config           // nil: plain HTTP
	telemetry   *telemetry.Telemetry
	endTraces   func(context.Context) error
	leaving     atomic.Bool // a stop was asked for
}

// New opens the database and builds everything; nothing runs yet. Close it.
func New(ctx context.Context, s Settings, o Options) (*App, error) {
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	a := &App{Settings: s, log: o.Log, dial: o.Dial, listenLogs: o.ListenLogs}
	if err := a.open(ctx); err != nil {
		return nil, err
	}
	if err := a.build(ctx, o); err != nil {
		return nil, errors.Join(err, a.Store.Close())
	}
	return a, nil
}

// open opens the database with the sealing key.
func (a *App) open(ctx context.Context) error {
	box, err := sealBox(a.Settings)
	if err != nil {
		return err
	}
	a.box = box
	a.Settings.follow(box)
	if file := keyPlace(a.Settings); a.Settings.keyInFile() && seal.Exposed(file) {
		a.log.Warn("everybody on this machine can read the key that opens all secrets", "file", file,
			"hint", "chmod 600, and give it to the user that runs the manager. If it is mounted: defaultMode 0400 and an fsGroup (Kubernetes), or mode 0400 and uid (Docker)")
	}
	a.Store, err = store.Open(ctx, store.Options{DataDir: a.Settings.DataDir, DatabaseURL: a.Settings.DatabaseURL, Box: box, Logger: a.log, Exclusive: true})
	if err != nil {
		return err
	}
	if err := a.checkDatabase(ctx); err != nil {
		return errors.Join(err, a.Store.Close())
	}
	return nil
}

// build makes the parts, bottom up.
func (a *App) build(ctx context.Context, o Options) (err error) {
	client := &http.Client{Timeout: 60 * time.Second, Transport: transport(o.Dial)}
	d := &drivers{store: a.Store, settings: a.Settings, http: client, pace: a.Settings.Pace, logins: &robot.Logins{}, made: map[string]made{}}
	factory, err := imagefactory.New(a.Settings.FactoryURL, client)
	if err != nil {
		return err
	}

	if a.Key, err = a.sshKey(ctx); err != nil {
		return err
	}
	renderer := patches.NewRenderer(a.Store, factory, patches.RenderedBytes)
	a.Manager = &manage.Manager{Layers: patches.New(renderer), Drivers: d, Factory: factory, Images: a.Settings.Images, Log: o.Log, Now: time.Now, QuickSecrets: o.QuickSecrets}
	if a.Images, err = a.images(ctx, o); err != nil {
		return err
	}
	all := operation.New(operation.Env{
		Store: a.Store, Drivers: d, Factory: factory, Renderer: renderer, Key: a.Key, Dial: o.Dial,
		URL: a.Settings.URL, Images: a.Settings.Images, SSHPort: a.Settings.SSHPort, PeoplesSSHPort: o.PeoplesSSHPort, Pace: a.Settings.Pace, Log: o.Log,
		ImageCache: a.Images, ViaManager: a.Settings.ViaManager,
	})
	node.New(all)
	a.Operations = install.New(cluster.New(all))

	if a.tls, err = a.certificates(client); err != nil {
		return err
	}
	if a.telemetry, a.endTraces, err = telemetry.New(ctx, o.Version, a.Manager); err != nil {
		return err
	}
	if a.Engine, err = a.engine(o); err != nil {
		return err
	}
	a.Operations.Use(a.Engine)
	a.Reconciler = &reconcile.Reconciler{
		Store: a.Store, Drivers: d, Operations: all, Log: o.Log, Now: time.Now,
		SyncEvery: a.Settings.SyncEvery, LookEvery: a.Settings.LookEvery,
		HistoryKeep: a.Settings.HistoryKeep, HistoryMost: a.Settings.HistoryMost,
	}
	a.Manager.Assigned = a.Reconciler.Assigned
	a.notifiers(o)
	a.Manager.ChangeSealKey = a.changeSealKey
	a.Manager.Sync = func(ctx context.Context, accountID string) error {
		_, err := a.Reconciler.Sync(ctx, accountID)
		return err
	}

	if a.Access, err = access.New(ctx, a.Store, a.Settings.Password, filepath.Join(a.Settings.DataDir, "password")); err != nil {
		return err
	}
	if a.Access.PasswordReplaced {
		a.log.Warn("the password file had another password than the replicas that share the database: it has theirs now; to choose one, set BASIC_AUTH_PASSWORD for all", "file", a.Access.PasswordFile)
	}

	a.Logs = a.nodeLogs(o.Dial)
	if a.Mirror, a.fetchImages, err = a.imagesOfContainers(o); err != nil {
		return err
	}
	a.Access.Log = o.Log
	a.Access.ClientAddress = func(r *http.Request) string { return httpd.Source(r, a.Settings.Proxies) }
	a.Handler = a.routes(o, factory)
	return a.accountsOfSettings(ctx)
}

func (a *App) engine(o Options) (*workflow.Engine, error) {
	eo := o.Engine
	eo.Log, eo.Ended = o.Log, a.telemetry.Ended
	if db := a.Store.SQLite(); db != nil {
		eo.SingleReplica = true
		return workflow.NewEngine(riversqlite.New(db), a.Store, a.Operations.Kinds(), eo)
	}
	eo.PollOnly = a.Store.Pooled()
	return workflow.NewEngine(riverpgxv5.New(a.Store.Postgres()), a.Store, a.Operations.Kinds(), eo)
}

// images opens the cache of images. Its client has no time-out of its own: an image takes as long as it takes.
// The key of its addresses stays when the one that seals secrets is changed: replicas get that one after the other, and servers ask any of them.
func (a *App) images(ctx context.Context, o Options) (*imagecache.Cache, error) {
	const name = "addresses of images"
	key, err := a.Store.EnsureSecret(ctx, name, string(a.box.Derive(name)))
	if err != nil {
		return nil, err
	}
	t := transport(o.Dial)
	t.ResponseHeaderTimeout = 5 * time.Minute // a factory may build the image first
	return imagecache.New(imagecache.Options{
		Dir: filepath.Join(a.Settings.DataDir, "images"), MaxBytes: a.Settings.ImageBytes, Client: &http.Client{Transport: t},
		URL: a.Settings.URL, Key: []byte(key), Log: a.log,
		Source: func(r *http.Request) string { return httpd.Source(r, a.Settings.Proxies) },
	}), nil
}

// routes joins the surfaces. What machines ask needs no login; everything else does.
func (a *App) routes(o Options, factory *imagefactory.Client) http.Handler {
	mux := http.NewServeMux()
	a.Boot = &bootconfig.Handler{Store: a.Store, Renderer: a.Manager.Renderer, Log: o.Log, Now: time.Now, Proxies: a.Settings.Proxies}
	mux.Handle("GET /config", a.Boot)
	mux.Handle(imagecache.Route, a.Images)
	mux.HandleFunc("GET /healthz", a.healthz)
	mux.HandleFunc("GET /readyz", a.readyz)
	mux.HandleFunc("GET /metrics", a.metrics)
	parts := api.Deps{Version: o.Version, Manager: a.Manager, Operations: a.Operations, Reconciler: a.Reconciler, Access: a.Access, Key: a.Key, Log: o.Log, Logs: a.Logs, Mirror: a.Mirror}
	api.Routes(mux, parts)
	web.Routes(mux, web.Parts{Version: o.Version, Manager: a.Manager, Operations: a.Operations, Reconciler: a.Reconciler, Access: a.Access, Key: a.Key, Log: o.Log, About: a.about(), Logs: a.Logs, Mirror: a.Mirror})
	return mux
}

// healthz answers 200 while the database answers and takes what is written. Anybody may ask; why it does not is in the log, and told
// to whom we know.
func (a *App) healthz(w http.ResponseWriter, r *http.Request) {
	err := a.Store.Ping(r.Context())
	if err == nil {
		err = a.Store.Writable(r.Context())
	}
	a.healthy(w, r, err)
}

// healthy answers 200, or says what is wrong.
func (a *App) healthy(w http.ResponseWriter, r *http.Request, err error) {
	if err == nil {
		w.Write([]byte("ok\n"))
		return
	}
	a.log.Error("the database does not work", "error", err)
	text := "the database does not work"
	if _, unknown := a.Access.Authenticate(r); unknown == nil {
		text = err.Error() + "\n" + fleet.HintOf(err)
	}
	http.Error(w, text, httpd.Status(fleet.KindOf(err)))
}

// readyz says whether to send requests here: not while the database does not answer, nor once a stop was asked for. If it only takes nothing that is
// written, as on a full disk, people must get here to read and to mend it.
func (a *App) readyz(w http.ResponseWriter, r *http.Request) {
	if a.leaving.Load() {
		http.Error(w, "it stops", http.StatusServiceUnavailable)
		return
	}
	a.healthy(w, r, a.Store.Ping(r.Context()))
}

// metrics answers Prometheus, which logs in with an API token.
func (a *App) metrics(w http.ResponseWriter, r *http.Request) {
	if _, err := a.Access.Authenticate(r); err != nil {
		w.Header().Set("WWW-Authenticate", "Bearer")
		http.Error(w, err.Error()+"\n"+fleet.HintOf(err), httpd.Status(fleet.KindOf(err)))
		return
	}
	a.telemetry.ServeHTTP(w, r)
}

// certificates are what this program shows who it is with; nil: nothing, behind a proxy.
func (a *App) certificates(client *http.Client) (*tls.Config, error) {
	s := a.Settings
	switch {
	case s.TLSCert != "":
		config, err := (&httpd.Files{Cert: s.TLSCert, Key: s.TLSKey, Log: a.log}).TLS()
		if err != nil {
			return nil, fleet.Errorf(fleet.Invalid, "settings tls-cert (TLS_CERT) and tls-key (TLS_KEY): %w", err)
		}
		return config, nil
	case s.ACMEEmail != "":
		at, err := url.Parse(s.URL)
		if err != nil {
			return nil, err
		}
		return httpd.ACME{
			Email: s.ACMEEmail, Directory: s.ACMEURL, Binding: s.ACMEBinding, Host: at.Hostname(),
			Client: client, Dial: transport(a.dial).DialContext, Cache: acmeCache{a.Store}, Log: a.log,
		}.TLS(), nil
	}
	return nil, nil
}

// transport is an HTTP transport over the dialer.
func transport(dial func(ctx context.Context, network, addr string) (net.Conn, error)) *http.Transport {
	t := http.DefaultTransport.(*http.Transport).Clone()
	if dial != nil {
		t.DialContext = dial
		t.Proxy = nil
	}
	t.MaxIdleConnsPerHost = 16
	return t
}

// Run serves on l and works until ctx ends, then stops in order: no new steps, running requests end.
func (a *App) Run(ctx context.Context, l net.Listener) error {
	ctx, stop := a.drained(ctx)
	defer stop()
	openDisks, err := a.openDisks(ctx)
	if err != nil {
		return err
	}
	receiveLogs, _, err := a.receiveLogs()
	if err != nil {
		return err
	}
	giveImages, _, err := a.giveImages()
	if err != nil {
		return err
	}
	if err := a.Engine.Start(ctx); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	running.Go(func() { a.Reconciler.Run(ctx) })
	running.Go(func() { a.sealAnew(ctx) })
	running.Go(func() { a.Boot.Run(ctx) })
	running.Go(func() { a.Images.Run(ctx) })
	running.Go(func() { a.keepBackups(ctx) })
	running.Go(func() { a.Store.WriteBack(ctx) })
	running.Go(func() { a.keepMark(ctx) })
	running.Go(func() { openDisks(ctx) })
	running.Go(func() { receiveLogs(ctx) })
	running.Go(func() { giveImages(ctx) })
	err = httpd.Serve(ctx, l, httpd.Options{Handler: a.Handler, Log: a.log, TLS: a.tls})
	cancel()
	running.Wait()
	end, done := context.WithTimeout(context.Background(), 10*time.Second)
	defer done()
	return errors.Join(err, a.Engine.Stop(end), a.endTraces(end))
}

// drained is a context that goes on for a while after ctx has ended. Meanwhile readyz says no.
func (a *App) drained(ctx context.Context) (context.Context, context.CancelFunc) {
	on, stop := context.WithCancel(context.WithoutCancel(ctx))
	unhook := context.AfterFunc(ctx, func() {
		a.leaving.Store(true)
		select {
		case <-time.After(a.Settings.Drain):
		case <-on.Done():
		}
		stop()
	})
	return on, func() { unhook(); stop() }
}

// Close closes the database.
func (a *App) Close() error { return a.Store.Close() }
