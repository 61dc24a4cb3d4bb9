package audit

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Receiver is a system outside the manager that gets every entry.
type Receiver struct {
	Name string // "webhook" or "syslog"; the key of its cursor
	// Send delivers entries in order, and returns how many of them have arrived. Its error has no secrets.
	Send func(ctx context.Context, entries []client.AuditEntry) (int, error)
}

// Forwarder passes the audit log on to receivers, in order and at least once. Every replica runs one; a cursor in the
// database lets only one of them send at a time.
type Forwarder struct {
	Store     *store.Store
	Receivers []Receiver
	Log       *slog.Logger
	Now       func() time.Time
}

const (
	forwardBatch  = 100
	sendTimeout   = 30 * time.Second
	sendLease     = 2 * sendTimeout // after it, another replica takes over
	retryInterval = 10 * time.Second

	// abandonedAfter is the age from which a request that has not ended is taken to have died with its manager.
	abandonedAfter = 10 * time.Minute
)

// Run passes entries on, and appends those of abandoned requests to the log, until ctx ends.
func (f *Forwarder) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	for _, r := range f.Receivers {
		running.Go(func() {
			panics.Supervise(ctx, f.Log, "forward audit log", func(ctx context.Context) { f.follow(ctx, r) })
		})
	}
	panics.Supervise(ctx, f.Log, "flush audit log", f.flushAbandoned)
}

func (f *Forwarder) flushAbandoned(ctx context.Context) {
	wait.Every(ctx, time.Minute, func() {
		if err := f.Store.FlushPendingAudit(ctx, f.Now().Add(-abandonedAfter)); err != nil && ctx.Err() == nil {
			f.Log.Warn("interrupted requests are not in the audit log yet", "error", err)
		}
	})
}

func (f *Forwarder) follow(ctx context.Context, r Receiver) {
	changes, tick := f.Store.Changes(ctx), time.Tick(retryInterval)
	for {
		if err := f.CatchUp(ctx, r); err != nil && ctx.Err() == nil {
			f.Log.Warn("cannot forward the audit log", "receiver", r.Name, "error", err)
		}
		if !waitForEntries(changes, tick) {
			return
		}
	}
}

// waitForEntries returns false once changes is closed.
func waitForEntries(changes <-chan store.Change, tick <-chan time.Time) bool {
	for {
		select {
		case <-tick:
			return true
		case c, open := <-changes:
			if !open || c.Table == "" || c.Table == store.AuditTable {
				return open
			}
		}
	}
}

// CatchUp sends r the entries that it lacks. It does nothing while another replica is at it, or shortly after a failure.
func (f *Forwarder) CatchUp(ctx context.Context, r Receiver) error {
	for {
		cursor, err := f.Store.AuditCursor(ctx, r.Name)
		if wait := cursor.BusyUntil.Sub(f.Now()); err != nil || wait > 0 && wait <= 2*sendLease { // more: a clock was set back
			return err
		}
		entries, err := f.entriesAfter(ctx, cursor)
		if err != nil || len(entries) == 0 {
			return err
		}

		claim := cursor
		claim.BusyUntil = f.Now().Add(sendLease).UTC()
		if claimed, err := f.Store.SwapAuditCursor(ctx, r.Name, cursor, claim); !claimed || err != nil {
			return err
		}
		next, sendErr := f.send(ctx, r, claim, entries)
		if _, err := f.Store.SwapAuditCursor(context.WithoutCancel(ctx), r.Name, claim, next); err != nil || sendErr != nil {
			return cmp.Or(sendErr, err)
		}
	}
}

// entriesAfter returns the next batch. It starts over if the cursor's entry has another number now, as after a restore into a
// database that had entries.
func (f *Forwarder) entriesAfter(ctx context.Context, c store.AuditCursor) (entries []client.AuditEntry, err error) {
	found, err := f.Store.AuditEntries(ctx, store.AuditFilter{After: c.Seq - 1, OldestFirst: true, Limit: forwardBatch})
	switch {
	case err != nil || c.Seq == 0:
	case len(found) > 0 && found[0].ID == c.ID:
		found = found[1:]
	default:
		return f.entriesAfter(ctx, store.AuditCursor{})
	}
	for _, e := range found {
		entries = append(entries, toWire(e))
	}
	return entries, err
}

// send delivers entries, and returns the cursor after that.
func (f *Forwarder) send(ctx context.Context, r Receiver, c store.AuditCursor, entries []client.AuditEntry) (store.AuditCursor, error) {
	sendCtx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	n, err := r.Send(sendCtx, entries)
	if n > 0 {
		c = store.AuditCursor{Seq: entries[n-1].Seq, ID: entries[n-1].ID}
	}
	if err == nil || n > 0 && sendCtx.Err() != nil { // a slow receiver is not away
		return c, nil
	}

	now := f.Now().UTC()
	c.BusyUntil, c.Problem, c.ProblemSince = now.Add(retryInterval/2), err.Error(), cmp.Or(c.ProblemSince, now)
	return c, err
}

// Status says how far a receiver is behind.
type Status struct {
	Receiver     string
	Unsent       int64
	Problem      string // why the last attempt failed; "" if it did not
	ProblemSince time.Time
}

// Statuses returns the status of each receiver. A nil Forwarder has none.
func (f *Forwarder) Statuses(ctx context.Context) (all []Status, err error) {
	if f == nil || len(f.Receivers) == 0 {
		return nil, nil
	}
	newest, err := f.Store.AuditEntries(ctx, store.AuditFilter{Limit: 1})
	if err != nil {
		return nil, err
	}
	for _, r := range f.Receivers {
		c, err := f.Store.AuditCursor(ctx, r.Name)
		if err != nil {
			return nil, err
		}
		status := Status{Receiver: r.Name, Problem: c.Problem, ProblemSince: c.ProblemSince}
		if len(newest) > 0 {
			status.Unsent = max(0, newest[0].Seq-c.Seq)
		}
		all = append(all, status)
	}
	return all, nil
}
