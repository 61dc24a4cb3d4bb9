// Package bootconfig serves a booting server its machine config, and serves it to no other. A request must carry the one-time
// code that the install wrote into the META partition and the UUID that was read in the rescue system. It must arrive within the
// window that the install opened. The source address alone proves nothing. Every rejection is recorded with its reason; the
// server only gets a status that Talos retries. The address serves to name a server that asks without an install; see unexpected.go.
//
// A response may be lost. Until Talos responds with the config's certificates, the server may fetch the config a few more times
// from the same address. If it keeps asking, it cannot use the config.
//
// Talos retries every non-200 response for hours, treats an empty 200 or a 204 as a config (and loops), and logs 32 bytes of an
// error body. Source: talos pkg/download, controllers/config/acquire.go.
package bootconfig

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Handler serves GET /config.
type Handler struct {
	Store    *store.Store
	Renderer *patches.Renderer
	Log      *slog.Logger
	Now      func() time.Time
	// Proxies are the addresses whose X-Forwarded-For header is trusted.
	Proxies []netip.Prefix

	cache    configCache
	throttle reportThrottle
	askers   askers
}

// request holds the identity that a server presents.
type request struct {
	uuid, code, source string
}

// codeHashHex returns the code's hash, which is all that the store keeps.
func (r *request) codeHashHex() string {
	sum := sha256.Sum256([]byte(r.code))
	return hex.EncodeToString(sum[:])
}

// ServeHTTP responds with 200 and the config, 403 for a rejection, 425 if no install is waiting yet, or 503 if the database is
// unavailable. It never sends 204 or an empty 200.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet { // a HEAD would consume the code and deliver nothing
		w.Header().Set("Allow", http.MethodGet)
		http.Error(w, "GET only", http.StatusMethodNotAllowed)
		return
	}
	q := r.URL.Query()
	req := request{uuid: strings.ToLower(strings.TrimSpace(q.Get("uuid"))), code: q.Get("code"), source: httpd.ClientAddress(r, h.Proxies)}
	config, configCode, err := h.claimConfig(r.Context(), req)
	w.Header().Set("Cache-Control", "no-store")
	if err != nil {
		h.reject(r.Context(), w, req, configCode, err)
		return
	}
	w.Header().Set("Content-Type", "application/yaml")
	w.Header().Set("Content-Length", strconv.Itoa(len(config)))
	if _, err := w.Write(config); err != nil {
		h.Log.Warn("config not received", "server", configCode.ServerID, "error", err)
	}
}

// rejection is an HTTP status and the reason to log for it.
type rejection struct {
	status int
	reason string
}

func (r *rejection) Error() string { return r.reason }

// claimConfig returns the server's config and consumes its code; only one of two concurrent requests wins. The store makes the
// final decision and rejects a config that was already served, has expired or is stale. So it is safe to try the cached config
// first.
func (h *Handler) claimConfig(ctx context.Context, req request) ([]byte, store.ConfigCode, error) {
	if rendered := h.cache.lookup(req); rendered != nil {
		err := h.recordServed(ctx, req, rendered)
		if fleet.KindOf(err) != fleet.Conflict {
			return rendered.config, rendered.code, err
		}
	}

	for range maxRenderAttempts {
		configCode, err := h.findCode(ctx, req)
		if err != nil {
			return nil, configCode, err
		}
		if err := h.checkRequest(ctx, req, configCode); err != nil {
			return nil, configCode, err
		}
		rendered, err := h.render(ctx, configCode)
		if err != nil {
			return nil, configCode, err
		}
		record := h.recordServed
		if !configCode.ServedAt.IsZero() {
			record = h.recordServedAgain
		}
		err = record(ctx, req, rendered)
		if fleet.KindOf(err) != fleet.Conflict {
			return rendered.config, configCode, err
		}
	}

	return nil, store.ConfigCode{}, fleet.Errorf(fleet.Unavailable, "the config's inputs keep changing while it is rendered")
}

// maxRenderAttempts limits the retries when records change while a config is rendered.
const maxRenderAttempts = 5

// renderedConfig is the config for one code, and the version of the records it came from.
type renderedConfig struct {
	code   store.ConfigCode
	stamp  store.ConfigStamp
	config []byte // holds secrets; shared, so read-only
	served atomic.Bool
}

// render generates the config from the current records.
func (h *Handler) render(ctx context.Context, configCode store.ConfigCode) (*renderedConfig, error) {
	stamp, err := h.Store.CurrentConfigStamp(ctx, configCode) // must precede all reads
	if err != nil {
		return nil, err
	}
	s, err := h.Store.Server(ctx, configCode.ServerID)
	if err != nil {
		return nil, err
	}
	config, err := h.Renderer.FirstConfig(ctx, s, configCode.OperationID)
	if err != nil {
		return nil, err
	}
	return &renderedConfig{code: configCode, stamp: stamp, config: config}, nil
}

// recordServed consumes the code and records the event. After it succeeds, the config must be sent.
func (h *Handler) recordServed(ctx context.Context, req request, rendered *renderedConfig) error {
	err := h.Store.MarkConfigServed(ctx, store.ServedConfig{
		CodeID: rendered.code.ID, ServerID: rendered.code.ServerID, Stamp: rendered.stamp, At: h.Now(), Source: req.source, Text: "config delivered to UUID " + req.uuid + " at " + req.source,
	})
	if err == nil {
		rendered.served.Store(true)
	}
	return err
}

// recordServedAgain records a repeated fetch.
func (h *Handler) recordServedAgain(ctx context.Context, req request, rendered *renderedConfig) error {
	return h.Store.MarkConfigServedAgain(ctx, store.ServedConfig{
		CodeID: rendered.code.ID, ServerID: rendered.code.ServerID, At: h.Now(), Source: req.source, Text: "config delivered again to UUID " + req.uuid + " at " + req.source,
	})
}

// findCode looks up the install's record by the one-time code, or by UUID if the request has none.
func (h *Handler) findCode(ctx context.Context, req request) (store.ConfigCode, error) {
	if req.uuid == "" {
		return store.ConfigCode{}, &rejection{http.StatusForbidden, "the request has no UUID"}
	}
	var configCode store.ConfigCode
	var err error
	if req.code != "" {
		configCode, err = h.Store.ConfigCodeByHash(ctx, req.codeHashHex())
	} else {
		configCode, err = h.findCodeByUUID(ctx, req.uuid)
	}
	if fleet.KindOf(err) != fleet.NotFound {
		return configCode, err
	}
	if active, err := h.findCodeByUUID(ctx, req.uuid); err == nil { // so that the waiting install learns of the rejection
		return active, noMatchError(req)
	}
	return configCode, noMatchError(req)
}

// findCodeByUUID returns the open record for a UUID. If two servers share the UUID, both are rejected.
func (h *Handler) findCodeByUUID(ctx context.Context, uuid string) (store.ConfigCode, error) {
	active, err := h.Store.ActiveConfigCodes(ctx, uuid, h.Now())
	switch {
	case err != nil:
		return store.ConfigCode{}, err
	case len(active) == 1:
		return active[0], nil
	case len(active) > 1:
		return store.ConfigCode{}, &rejection{http.StatusForbidden, "two machines with this UUID are being installed"}
	}
	return store.ConfigCode{}, fleet.Errorf(fleet.NotFound, "no install is waiting for UUID %s", uuid)
}

// noMatchError distinguishes a wrong code from a server that may get its config later.
func noMatchError(req request) error {
	if req.code != "" {
		return &rejection{http.StatusForbidden, "its one-time code is unknown or no longer valid"}
	}
	return &rejection{http.StatusTooEarly, "no install is waiting for this machine"}
}

func (h *Handler) checkRequest(ctx context.Context, req request, configCode store.ConfigCode) error {
	switch {
	case req.uuid != configCode.UUID:
		return &rejection{http.StatusForbidden, "its UUID is " + req.uuid + ", but the install expects " + configCode.UUID}
	case !configCode.ServedAt.IsZero() && (configCode.ServedTo != req.source || h.Now().Sub(configCode.ServedAt) < minRefetchDelay):
		return &rejection{http.StatusForbidden, "the config was already delivered at " + configCode.ServedAt.UTC().Format(time.DateTime) + " to " + cmp.Or(configCode.ServedTo, "another address")}
	case configCode.FetchesExhausted():
		return &rejection{http.StatusForbidden, fmt.Sprintf("it already fetched its config and keeps requesting it, so it cannot use it (%d requests)", configCode.Attempts)}
	case h.Now().After(configCode.ExpiresAt):
		return &rejection{http.StatusForbidden, "the install window expired at " + configCode.ExpiresAt.UTC().Format(time.DateTime)}
	case req.code == "" && !configCode.NoCode:
		return &rejection{http.StatusForbidden, "the request has no one-time code"}
	case req.code == "":
		return h.checkSource(ctx, req, configCode)
	}
	return nil
}

// minRefetchDelay is how far apart two requests must be for both to get the config. Talos retries later than that.
const minRefetchDelay = 2 * time.Second

// checkSource verifies the source address of a request without a code. It is the third factor, after the UUID and the time window.
func (h *Handler) checkSource(ctx context.Context, req request, configCode store.ConfigCode) error {
	s, err := h.Store.Server(ctx, configCode.ServerID)
	if err != nil {
		return err
	}
	source, err := netip.ParseAddr(req.source)
	if err != nil {
		return &rejection{http.StatusForbidden, "its source address is invalid"}
	}
	if v4, err := netip.ParseAddr(s.IPv4); err == nil && v4 == source {
		return nil
	}
	if net6, err := netip.ParsePrefix(s.IPv6Net); err == nil && net6.Contains(source) {
		return nil
	}
	return &rejection{http.StatusForbidden, "without a one-time code it must come from the server's own address, not from " + req.source}
}
