// Package httpd holds the HTTP code that all surfaces share: the server and its timeouts, the middleware, and the mapping from
// error kinds to statuses. It knows no routes.
package httpd

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/http"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// StatusForKind returns the HTTP status for a kind of error.
func StatusForKind(kind fleet.Kind) int {
	switch kind {
	case fleet.Invalid:
		return http.StatusUnprocessableEntity
	case fleet.NotFound:
		return http.StatusNotFound
	case fleet.Conflict:
		return http.StatusConflict
	case fleet.Forbidden:
		return http.StatusForbidden
	case fleet.Unauthorized:
		return http.StatusUnauthorized
	case fleet.Exhausted:
		return http.StatusTooManyRequests
	case fleet.Unavailable:
		return http.StatusServiceUnavailable
	case fleet.Refused:
		return http.StatusPreconditionFailed
	}
	return http.StatusInternalServerError
}

// stopTimeout is the grace period for running requests.
const stopTimeout = 5 * time.Second

// Options configures Serve.
type Options struct {
	Handler http.Handler
	Log     *slog.Logger
	TLS     *tls.Config // nil for plain HTTP behind a proxy
}

// Serve serves l until ctx ends, then lets running requests finish.
func Serve(ctx context.Context, l net.Listener, o Options) error {
	server := &http.Server{
		Handler:           WithRecovery(o.Log, WithBrowserSecurity(o.Handler)),
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
		MaxHeaderBytes:    64 << 10,
		TLSConfig:         o.TLS.Clone(), // the server modifies it, and it may be shared
		ErrorLog:          slog.NewLogLogger(o.Log.Handler(), slog.LevelDebug),
		// Cancel streams on shutdown.
		BaseContext: func(net.Listener) context.Context { return ctx },
	}
	done := make(chan error, 1)

	go func() {
		if o.TLS != nil {
			done <- server.ServeTLS(l, "", "")
			return
		}
		done <- server.Serve(l)
	}()

	select {
	case err := <-done:
		return err
	case <-ctx.Done():
	}

	stopCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopTimeout)
	defer cancel()

	if err := server.Shutdown(stopCtx); err != nil {
		server.Close()
	}
	if err := <-done; !errors.Is(err, http.ErrServerClosed) {
		return err
	}
	return nil
}

// WithRecovery turns a handler's panic into a 500 response and logs the stack.
func WithRecovery(log *slog.Logger, next http.Handler) http.Handler {
	return OnPanic(log, next, func(w http.ResponseWriter) {
		http.Error(w, "internal error", http.StatusInternalServerError)
	})
}

// OnPanic logs a handler's panic, and calls respond to write the response.
func OnPanic(log *slog.Logger, next http.Handler, respond func(http.ResponseWriter)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			p := recover()
			if p == http.ErrAbortHandler {
				panic(p) // net/http drops the connection, so a partial body is not mistaken for a whole one
			}
			if p != nil {
				panics.Report(log.With("path", r.URL.Path), "request", p)
				respond(w)
			}
		}()
		next.ServeHTTP(w, r)
	})
}

// WithBrowserSecurity sets the browser security headers and rejects cross-site request forgery.
func WithBrowserSecurity(next http.Handler) http.Handler {
	csrf := http.NewCrossOriginProtection()
	csrf.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, "Cross-origin request blocked. Nothing was changed.\n"+
			"If it came from the Talos Manager console, a proxy is rewriting the Host header. Configure it to forward the header unchanged.", http.StatusForbidden)
	}))
	protected := csrf.Handler(next)
	headers := map[string][]string{ // shared by all responses
		"Content-Security-Policy": {"default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; font-src 'self'; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"},
		"X-Content-Type-Options":  {"nosniff"},
		"Referrer-Policy":         {"same-origin"},
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		maps.Copy(w.Header(), headers)
		protected.ServeHTTP(w, r)
	})
}
