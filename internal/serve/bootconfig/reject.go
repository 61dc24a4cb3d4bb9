package bootconfig

import (
	"context"
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/store"
)

// reject sends the error response and records the reason for the waiting install.
func (h *Handler) reject(ctx context.Context, w http.ResponseWriter, req request, configCode store.ConfigCode, err error) {
	rej, expected := err.(*rejection)
	if !expected {
		rej = &rejection{http.StatusServiceUnavailable, "cannot render the config: " + err.Error()}
	}
	var recordErr error
	if configCode.ID != "" {
		recordErr = h.Store.RecordRefusedFetch(ctx, configCode.ID, rej.reason)
	}
	reported := expected && configCode.ID == "" && h.reportUnexpectedRequest(ctx, req.source)
	if !reported && (configCode.ID == "" || configCode.Refusal != rej.reason) {
		h.reportRejection(ctx, req, configCode, rej, recordErr)
	}
	http.Error(w, rejectionText, rej.status)
}

// rejectionText is the same for everybody, so it reveals nothing. Talos prints its first 32 bytes on the server's console.
const rejectionText = "not now: see Talos Manager"

// reportRejection logs a rejection, and records an event if it concerns an install or a code. It is throttled to a few a minute,
// because anyone can send requests. A server that retries for hours is reported once per reason.
func (h *Handler) reportRejection(ctx context.Context, req request, configCode store.ConfigCode, rej *rejection, recordErr error) {
	subject := configCode.ID
	if subject == "" && req.code != "" {
		subject = "codes"
	}
	allowed, suppressed := h.throttle.allow(subject, h.Now())
	if !allowed {
		return
	}

	if subject != "" {
		if e := h.Store.Audit(ctx, "machine", "config.refused", "server", configCode.ServerID, "a request from "+req.source+" was refused: "+rej.reason); e != nil {
			recordErr = e
		}
	}

	level := slog.LevelWarn
	if rej.status == http.StatusServiceUnavailable {
		level = slog.LevelError
	}

	attrs := []any{"server", configCode.ServerID, "uuid", req.uuid, "source", req.source, "why", rej.reason}
	if suppressed > 0 {
		attrs = append(attrs, "untold", suppressed)
	}
	if recordErr != nil {
		attrs = append(attrs, "unrecorded", recordErr)
	}
	h.Log.Log(ctx, level, "config refused", attrs...)
}

// reportThrottle counts rejections by subject.
type reportThrottle struct {
	mu         sync.Mutex
	since      time.Time
	counts     map[string]int
	suppressed int
}

// maxReportsPerMinute applies to each subject.
const maxReportsPerMinute = 10

// allow reports whether another rejection may be reported, and how many were suppressed before it.
func (t *reportThrottle) allow(subject string, now time.Time) (ok bool, suppressed int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.counts == nil || now.Sub(t.since).Abs() >= time.Minute {
		t.since, t.counts = now, map[string]int{}
	}
	if t.counts[subject]++; t.counts[subject] > maxReportsPerMinute {
		t.suppressed++
		return false, 0
	}
	suppressed, t.suppressed = t.suppressed, 0
	return true, suppressed
}
