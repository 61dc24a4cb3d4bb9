// Package mirror gives nodes the images of containers from near them. Each image is fetched from its registry once, however many nodes want
// it, and kept; while the registry does not answer, what is there is still given.
//
// Several registries answer on one port. containerd says which one it means in the parameter ns, other programs write it before the name of
// the image: MIRROR:5000/ghcr.io/owner/image.
//
//	node ── distribution's handlers: the protocol ── what tag is it? ── its registry, or what that said last
//	                                             └── Files: what has a checksum, fetched once
//
// It serves only registries that the settings name, only to those who may ask, and takes nothing that is pushed.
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

	"github.com/sirupsen/logrus"

	"github.com/talos-manager/talos-manager/internal/redirect"
)

// Files fetches files that have a checksum, once each, and keeps them.
type Files interface {
	FileSize(ctx context.Context, source, sha256 string) (int64, error)
	ReadFile(ctx context.Context, source, sha256 string, most int64) ([]byte, error)
	ServeFile(w http.ResponseWriter, r *http.Request, source, sha256 string)
	DiskUsage() int64
}

// Options of a mirror.
type Options struct {
	Registries []Registry
	Logins     *Logins // nil: none
	Dir        string  // for what is known of images
	MaxBytes   int64   // room that Files has, to be told
	Transport  http.RoundTripper
	// Allowed says who may have images.
	Allowed func(context.Context, netip.Addr) bool
	Log     *slog.Logger
	Now     func() time.Time
}

// Mirror is a registry that gives the images of others.
type Mirror struct {
	Options
	Files Files // fetches by Client; set it before anybody asks

	upstreams []*upstream
	book      *book
	strangers strangers
}

// New makes a mirror. Run must run for it to remember.
func New(o Options) (*Mirror, error) {
	// distribution logs each request by the standard logger of logrus, and offers no other way. What is worth a line we log ourselves.
	logrus.SetLevel(logrus.PanicLevel)
	m := &Mirror{Options: o, book: openBook(o.Dir, o.Log)}
	m.Transport = redirect.Transport{Base: &ears{RoundTripper: o.Transport, now: o.Now}}
	for _, r := range o.Registries {
		u, err := newUpstream(m, r)
		if err != nil {
			return nil, err
		}
		m.upstreams = append(m.upstreams, u)
	}
	return m, nil
}

// Run keeps what is known of images until ctx ends.
func (m *Mirror) Run(ctx context.Context) {
	every := time.NewTicker(10 * time.Second)
	defer every.Stop()
	for {
		select {
		case <-every.C:
		case <-ctx.Done():
			m.book.save()
			return
		}
		m.book.save()
	}
}

// ServeHTTP answers as a registry does.
func (m *Mirror) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	from := source(r)
	if !m.Allowed(r.Context(), from) {
		m.strangers.add(from, m.Now(), m.Log)
		refuse(w, http.StatusForbidden, "DENIED", "this mirror gives images to the nodes of its clusters, and to addresses in the setting mirror-from")
		return
	}
	path, ok := strings.CutPrefix(r.URL.Path, "/v2/")
	if !ok || path == "" { // every client looks first whether a registry is there
		w.Header().Set("Docker-Distribution-API-Version", "registry/2.0")
		if !ok && r.URL.Path != "/v2" {
			refuse(w, http.StatusNotFound, "NOT_FOUND", "this is a mirror of registries: it answers below /v2/")
			return
		}
		w.Header().Set("Content-Type", "application/json")
		w.Write([]byte("{}"))
		return
	}

	u, rest, err := m.choose(r.URL.Query().Get("ns"), path)
	if err != nil {
		refuse(w, http.StatusNotFound, "NAME_UNKNOWN", err.Error())
		return
	}
	if parts := referrersPath.FindStringSubmatch(rest); parts != nil && (r.Method == http.MethodGet || r.Method == http.MethodHead) {
		images{u, parts[1]}.serveReferrers(w, r, parts[2])
		return
	}
	r = r.Clone(context.WithValue(r.Context(), writer{}, w))
	r.URL.Path, r.URL.RawPath = "/v2/"+rest, ""
	u.app.ServeHTTP(w, r)
}

// writer is the key of a request's own writer: distribution hands on one that knows no deadlines.
type writer struct{}

// source is who asks.
func source(r *http.Request) netip.Addr {
	host, _, err := net.SplitHostPort(r.RemoteAddr)
	if err != nil {
		host = r.RemoteAddr
	}
	a, _ := netip.ParseAddr(host)
	return a.Unmap().WithZone("")
}

// refuse answers as registries do, so that clients print the reason.
func refuse(w http.ResponseWriter, status int, code, why string) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	w.Write(errorsOf(code, why))
}

// strangers are those who asked and got nothing, since the start.
type strangers struct {
	mu   sync.Mutex
	all  map[netip.Addr]*Stranger
	told time.Time
}

const mostStrangers = 1000

func (s *strangers) add(from netip.Addr, now time.Time, log *slog.Logger) {
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.all[from]
	if one == nil {
		if s.all == nil || len(s.all) >= mostStrangers {
			s.all = map[netip.Addr]*Stranger{}
		}
		one = &Stranger{Address: from}
		s.all[from] = one
	}
	one.Requests, one.Last = one.Requests+1, now
	if now.Sub(s.told) > time.Minute {
		s.told = now
		log.Warn("images are refused: no node has this address; to give them, add it to the setting mirror-from", "from", from)
	}
}
