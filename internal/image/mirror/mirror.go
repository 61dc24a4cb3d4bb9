// Package mirror is a pull-through cache of container images for nodes. Each image is fetched from its registry once, however
// many nodes pull it. While a registry is down, cached images are still served.
//
// One port serves several registries. containerd names the registry in the parameter ns. Other clients put it before the image
// name: MIRROR:5000/ghcr.io/owner/image.
//
//	node ── Mirror ─┬─ tags: from the registry, or its last answer
//	                └─ Files: content by checksum, fetched once
//
// The mirror serves only the configured registries, only to allowed addresses, and accepts no pushes.
package mirror

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/redirect"
	"github.com/talos-manager/talos-manager/internal/base/wait"
)

// FileCache downloads each file once, by its checksum, and caches it.
type FileCache interface {
	FileSize(ctx context.Context, source, sha256 string) (int64, error)
	ReadFile(ctx context.Context, source, sha256 string, maxBytes int64) ([]byte, error)
	ServeFile(w http.ResponseWriter, r *http.Request, source, sha256 string)
	DiskUsage() int64
}

// Options configure a Mirror.
type Options struct {
	Registries []Registry
	Logins     *Logins // may be nil
	Dir        string  // holds the catalog
	MaxBytes   int64   // size limit of Files; only reported in Status
	Transport  http.RoundTripper
	// IsAllowed reports whether an address may pull images.
	IsAllowed func(context.Context, netip.Addr) bool
	Log       *slog.Logger
	Now       func() time.Time
}

// Mirror is a registry that serves the images of other registries.
type Mirror struct {
	Options
	Files FileCache // must download through Mirror.Client; set it before serving

	upstreams []*upstream
	catalog   *catalog
	rejected  rejectedClients
}

// New returns a mirror. Its catalog is only saved while Run is running.
func New(o Options) (*Mirror, error) {
	m := &Mirror{Options: o, catalog: openCatalog(o.Dir, o.Log)}
	m.Transport = redirect.Transport{Base: &circuitBreaker{RoundTripper: o.Transport, now: o.Now}}
	for _, r := range o.Registries {
		u, err := newUpstream(m, r)
		if err != nil {
			return nil, err
		}
		m.upstreams = append(m.upstreams, u)
	}
	return m, nil
}

// Run saves the catalog periodically, and once more when ctx is done.
func (m *Mirror) Run(ctx context.Context) {
	for wait.Sleep(ctx, 10*time.Second) {
		m.catalog.save()
	}
	m.catalog.save()
}

// ServeHTTP implements the pull side of the registry API.
func (m *Mirror) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	from := remoteIP(r)
	if !m.IsAllowed(r.Context(), from) {
		m.rejected.add(from, m.Now(), m.Log)
		writeRegistryError(w, http.StatusForbidden, "DENIED", "this registry cache serves only the nodes of its clusters, and addresses in the mirror-from setting")
		return
	}
	w.Header().Set("Docker-Distribution-API-Version", "registry/2.0")
	path, ok := strings.CutPrefix(r.URL.Path, "/v2/")
	if !ok || path == "" { // clients first check whether this is a registry
		if !ok && r.URL.Path != "/v2" {
			writeRegistryError(w, http.StatusNotFound, "NOT_FOUND", "this is a registry cache: its API is under /v2/")
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.Write([]byte("{}"))
		return
	}

	u, rest, err := m.findUpstream(r.URL.Query().Get("ns"), path)
	if err != nil {
		writeRegistryError(w, http.StatusNotFound, "NAME_UNKNOWN", err.Error())
		return
	}
	u.serve(w, r, rest)
}

func remoteIP(r *http.Request) netip.Addr {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		host = r.RemoteAddr
	}
	a, _ := netip.ParseAddr(host)
	return a.Unmap().WithZone("")
}

// writeRegistryError responds in the error format of registries, so that clients print the reason.
func writeRegistryError(w http.ResponseWriter, status int, code, reason string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	w.Write(errorBody(code, reason))
}

// rejectedClients tracks the addresses that were denied since the start.
type rejectedClients struct {
	mu       sync.Mutex
	byAddr   map[netip.Addr]*client.MirrorStranger
	warnedAt time.Time
}

const maxRejectedClients = 1000

func (c *rejectedClients) add(from netip.Addr, now time.Time, log *slog.Logger) {
	c.mu.Lock()
	defer c.mu.Unlock()
	entry := c.byAddr[from]
	if entry == nil {
		if c.byAddr == nil || len(c.byAddr) >= maxRejectedClients {
			c.byAddr = map[netip.Addr]*client.MirrorStranger{}
		}
		entry = &client.MirrorStranger{Address: from.String()}
		c.byAddr[from] = entry
	}
	entry.Requests, entry.Last = entry.Requests+1, now
	if now.Sub(c.warnedAt) > time.Minute {
		c.warnedAt = now
		log.Warn("rejected an image pull from an unknown address; to allow it, add it to mirror-from", "from", from)
	}
}
