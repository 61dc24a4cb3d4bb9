package logs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"sync/atomic"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Forwarder sends incoming lines to another log receiver. While the target is unreachable, lines are buffered in memory.
// Overflow is dropped and counted.
type Forwarder struct {
	Name      string // the target's URL without its password
	target    forwardTarget
	log       *slog.Logger
	Sent      atomic.Int64 // lines
	Lost      atomic.Int64
	lastError atomic.Pointer[string]
}

type forwardTarget interface {
	// send delivers all lines or returns an error. A rejectedError means that a retry will not help.
	send(ctx context.Context, lines []Line) error
}

// rejectedError means that the target rejected a batch. It may still accept others.
type rejectedError struct{ reason string }

func (r *rejectedError) Error() string { return r.reason }

const (
	maxQueuedBytes = 64 << 20 // per follower
	batchDelay     = time.Second
	maxBatchLines  = 5000 // lines
	maxBatchBytes  = 1 << 20
	minRetryDelay  = time.Second // doubles after each failure
	maxRetryDelay  = 30 * time.Second
)

// DialFunc opens a connection, like net.Dialer.DialContext.
type DialFunc = func(ctx context.Context, network, addr string) (net.Conn, error)

// NewForwarder returns a forwarder for address: http://loki:3100 for Loki, syslog+tcp://HOST:PORT or syslog+udp://HOST:PORT for
// syslog, and tcp://HOST:PORT or udp://HOST:PORT for a receiver of Talos' own log format.
func NewForwarder(address string, client *http.Client, dial DialFunc, log *slog.Logger) (*Forwarder, error) {
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return nil, fleet.Errorf(fleet.Invalid, "not a valid URL")
	}
	f := &Forwarder{Name: u.Redacted(), log: log}
	switch u.Scheme {
	case "http", "https":
		f.target = newLoki(u, client)
	case "syslog+tcp":
		f.target = &socketTarget{network: "tcp", addr: u.Host, dial: dial, format: formatSyslogFramed}
	case "syslog+udp":
		f.target = &socketTarget{network: "udp", addr: u.Host, dial: dial, format: formatSyslog}
	case "tcp", "udp":
		f.target = &socketTarget{network: u.Scheme, addr: u.Host, dial: dial, format: formatTalos}
	default:
		return nil, fleet.Errorf(fleet.Invalid, "%q is not one of http, https, tcp, udp, syslog+tcp or syslog+udp", u.Scheme)
	}
	if _, isLoki := f.target.(*loki); !isLoki && u.Port() == "" {
		return nil, fleet.Errorf(fleet.Invalid, "%s has no port", u.Redacted())
	}
	return f, nil
}

// LastError returns why the last delivery failed, or "" if it succeeded.
func (f *Forwarder) LastError() string {
	if p := f.lastError.Load(); p != nil {
		return *p
	}
	return ""
}

// Run forwards the lines that arrive in s until ctx is done.
func (f *Forwarder) Run(ctx context.Context, s *Store) {
	_, follower, err := s.Follow(ctx, Query{})
	if err != nil { // only possible with an invalid filter
		f.log.Error("cannot forward node logs", "error", err)
		return
	}
	defer follower.Close()
	for ctx.Err() == nil {
		f.sendWithRetry(ctx, f.nextBatch(ctx, follower))
	}
}

// nextBatch waits for a line and then collects more for up to batchDelay.
func (f *Forwarder) nextBatch(ctx context.Context, follower *Follower) []Line {
	all, missed, err := follower.Next(ctx)
	f.Lost.Add(missed)
	batchCtx, cancel := context.WithTimeout(ctx, batchDelay)
	defer cancel()
	for size := estimateSize(all); err == nil && len(all) < maxBatchLines && size < maxBatchBytes; {
		var more []Line
		more, missed, err = follower.Next(batchCtx)
		f.Lost.Add(missed)
		size += estimateSize(more)
		all = append(all, more...)
	}
	return all
}

func estimateSize(lines []Line) (sum int) {
	for _, l := range lines {
		sum += len(l.Text) + len(l.Fields) + 100
	}
	return sum
}

// sendWithRetry retries until the target accepts or rejects the lines, or ctx is done.
func (f *Forwarder) sendWithRetry(ctx context.Context, lines []Line) {
	if len(lines) == 0 {
		return
	}
	for delay := minRetryDelay; ; delay = min(2*delay, maxRetryDelay) {
		err := f.target.send(ctx, lines)
		if err == nil {
			f.Sent.Add(int64(len(lines)))
			if f.lastError.Swap(nil) != nil {
				f.log.Info("resumed forwarding node logs", "to", f.Name)
			}
			return
		}
		if ctx.Err() != nil {
			f.Lost.Add(int64(len(lines)))
			return
		}
		reason := err.Error()
		if previous := f.lastError.Swap(&reason); previous == nil || *previous != reason {
			f.log.Warn("cannot forward node logs", "to", f.Name, "error", err)
		}
		if _, rejected := errors.AsType[*rejectedError](err); rejected {
			f.Lost.Add(int64(len(lines)))
			return
		}
		wait.Sleep(ctx, delay)
	}
}

func statusError(status int, text []byte) error {
	err := fmt.Errorf("HTTP %d: %.200s", status, text)
	if status >= 400 && status < 500 && status != http.StatusTooManyRequests && status != http.StatusRequestTimeout {
		return &rejectedError{err.Error()}
	}
	return err
}
