package app

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/image/imagecache"
	"github.com/talos-manager/talos-manager/internal/image/mirror"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
	"github.com/talos-manager/talos-manager/internal/store"
)

// MirrorSettings configure the registry mirror.
type MirrorSettings struct {
	Listen     string // "" disables the mirror
	Registries []mirror.Registry
	AllowFrom  []netip.Prefix // allowed in addition to nodes
	MaxBytes   int64          // disk space limit
	LoginsFile string         // registry credentials; optional
}

func (p *settingsParser) parseMirror() MirrorSettings {
	m := MirrorSettings{Listen: p.values["mirror-listen"], AllowFrom: p.parseNetworks("mirror-from"), MaxBytes: p.parseByteSize("mirror-size", 1_000_000_000), LoginsFile: p.values["mirror-logins"]}
	for _, text := range strings.Split(p.values["mirror-registries"], ",") {
		r, err := mirror.ParseRegistry(text)
		if err != nil {
			p.fail("mirror-registries", "%v", err)
		}
		m.Registries = append(m.Registries, r)
	}
	if m.LoginsFile != "" {
		if _, err := mirror.OpenLogins(m.LoginsFile, slog.New(slog.DiscardHandler)); err != nil {
			p.fail("mirror-logins", "%v", err)
		}
	}
	return m
}

// newMirror returns the registry mirror, or nil if it is disabled. runCache downloads its files.
func (a *App) newMirror(o Options) (m *mirror.Mirror, runCache func(context.Context), err error) {
	s := a.Settings.Mirror
	if s.Listen == "" {
		return nil, nil, nil
	}
	var logins *mirror.Logins
	if s.LoginsFile != "" {
		if logins, err = mirror.OpenLogins(s.LoginsFile, a.log); err != nil {
			return nil, nil, err
		}
	}
	dir := a.mirrorDir()
	m, err = mirror.New(mirror.Options{
		Registries: s.Registries, Logins: logins, Dir: dir, MaxBytes: s.MaxBytes, Transport: withDialTimeout(newTransport(o.Dial)),
		IsAllowed: (&mirrorAllowlist{store: a.Store, extra: s.AllowFrom}).allows, Log: a.log, Now: time.Now,
	})
	if err != nil {
		return nil, nil, err
	}
	files := imagecache.New(imagecache.Options{
		Dir: filepath.Join(dir, mirrorFilesDir), MaxBytes: s.MaxBytes, Client: m.Client(), Log: a.log, ClientAddr: func(r *http.Request) string { return httpd.ClientAddress(r, nil) },
		MaxReaders: 4096, MaxAttempts: 3, SizeSetting: "mirror-size", BypassHint: "disable the registry cache, so that nodes pull directly",
		KeyByChecksum: true, OnFetched: m.RecordFetch, IsPermanent: mirror.IsUnreachable,
	})
	m.Files = files
	return m, files.Run, nil
}

// registryDialTimeout is short because nodes wait meanwhile, although they could pull from the registry directly.
const registryDialTimeout = 10 * time.Second

func withDialTimeout(t *http.Transport) *http.Transport {
	dial := t.DialContext
	t.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, registryDialTimeout)
		defer cancel()
		return dial(ctx, network, address)
	}
	return t
}

// mirrorDir returns the directory of the mirror's catalog. The cached files are in a subdirectory.
func (a *App) mirrorDir() string { return filepath.Join(a.Settings.DataDir, "mirror") }

const mirrorFilesDir = "files"

// clearMirrorFiles frees the disk space of a mirror that has been disabled.
func (a *App) clearMirrorFiles(context.Context) {
	n, err := imagecache.Clear(filepath.Join(a.mirrorDir(), mirrorFilesDir))
	if err != nil {
		a.log.Warn("cannot delete the images of the disabled registry cache", "error", err)
	}
	if n > 0 {
		a.log.Info("deleted the images of the disabled registry cache", "bytes", n)
	}
}

// mirrorAllowlist decides who may pull from the mirror: loopback, nodes, and the configured networks.
type mirrorAllowlist struct {
	store *store.Store
	extra []netip.Prefix

	mu          sync.Mutex
	nodes       []netip.Prefix
	refreshedAt time.Time
}

// A new node's address is recognized within a second. A known address causes at most one database query a minute.
const (
	unknownAddressTTL = time.Second
	knownAddressTTL   = time.Minute
)

func (l *mirrorAllowlist) allows(ctx context.Context, addr netip.Addr) bool {
	within := func(p netip.Prefix) bool { return p.Contains(addr) }
	if addr.IsLoopback() || slices.ContainsFunc(l.extra, within) {
		return true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	age := time.Since(l.refreshedAt)
	known := slices.ContainsFunc(l.nodes, within)
	if known && age < knownAddressTTL || !known && age < unknownAddressTTL {
		return known
	}
	all, err := l.store.Servers(ctx, store.ServerFilter{IncludeMissing: true})
	if err != nil {
		return known // keep serving known nodes while the database is down
	}
	l.refreshedAt, l.nodes = time.Now(), nil
	for _, v := range all {
		if v.Assignment.Assigned() {
			l.nodes = append(l.nodes, sourceAddresses(v)...)
		}
	}
	return slices.ContainsFunc(l.nodes, within)
}

// listenMirror opens the mirror's listener and returns the function that serves it. If the mirror is disabled, that function
// deletes its files.
func (a *App) listenMirror() (serve func(context.Context), address string, err error) {
	if a.Mirror == nil {
		return a.clearMirrorFiles, "", nil
	}
	l, err := net.Listen("tcp", a.Settings.Mirror.Listen)
	if err != nil {
		return nil, "", fleet.Errorf(fleet.Invalid, "setting mirror-listen (MIRROR_LISTEN): %w", err).WithHint("choose another address: --mirror-listen :5000")
	}
	return func(ctx context.Context) {
		var running sync.WaitGroup
		running.Go(func() { panics.Supervise(ctx, a.log, "registry cache", a.Mirror.Run) })
		running.Go(func() { panics.Supervise(ctx, a.log, "registry cache", a.runMirrorCache) })
		if err := httpd.Serve(ctx, l, httpd.Options{Handler: a.Mirror, Log: a.log, TLS: a.tls}); err != nil {
			a.log.Error("the registry cache stopped", "error", err)
		}
		running.Wait()
	}, l.Addr().String(), nil
}
