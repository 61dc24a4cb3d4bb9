package workflow

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestAQueueStopsWhenIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var traced []string
		stuck := false
		note := func(what string) func(context.Context) error {
			return func(ctx context.Context) error {
				traced = append(traced, what)
				if stuck && what == "stop" {
					<-ctx.Done()
				}
				return ctx.Err()
			}
		}
		r := newIdleQueue(queue{start: note("start"), stop: note("stop"), insert: func(ctx context.Context, _ []string, _ int64) error {
			return note("insert")(ctx)
		}}, time.Minute)
		needed := func(what string, do error, want ...string) {
			t.Helper()
			if do != nil || !slices.Equal(traced, want) {
				t.Errorf("%s: %v, it did %q, want %q", what, do, traced, want)
			}
			traced = nil
		}
		ctx := t.Context()
		needed("a job before it begins", r.insert(ctx, nil, 0), "insert")
		needed("its begin", r.open(ctx), "start")
		needed("a first job", r.insert(ctx, nil, 0), "insert")
		time.Sleep(59 * time.Second)
		needed("soon after it", r.stopIfIdle(ctx, false))
		needed("another job", r.insert(ctx, nil, 0), "insert")
		time.Sleep(59 * time.Second)
		needed("while a job runs", r.stopIfIdle(ctx, true))
		time.Sleep(59 * time.Second)
		needed("soon after that", r.stopIfIdle(ctx, false))
		time.Sleep(time.Second)
		needed("a minute after it", r.stopIfIdle(ctx, false), "stop")
		needed("asleep", r.stopIfIdle(ctx, false))
		needed("a job wakes it", r.insert(ctx, nil, 0), "start", "insert")

		stuck = true
		time.Sleep(time.Hour)
		short, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if err := r.stopIfIdle(short, false); err == nil {
			t.Error("a stop that did not end is called done")
		}
		stuck, traced = false, nil
		needed("a job after a stop that hung", r.insert(ctx, nil, 0), "stop", "start", "insert")
		needed("the end", r.shutdown(ctx), "stop")
		needed("a job after the end", r.insert(ctx, nil, 0), "insert")
	})
}

func TestAQueueDoesNotInheritTheRequestThatWakesIt(t *testing.T) {
	type callerKey struct{}
	var starts []context.Context
	q := newIdleQueue(queue{
		start:  func(ctx context.Context) error { starts = append(starts, ctx); return nil },
		stop:   func(context.Context) error { return nil },
		insert: func(context.Context, []string, int64) error { return nil },
	}, 0)
	request := context.WithValue(t.Context(), callerKey{}, "operator")
	if err := errors.Join(q.open(t.Context()), q.stopIfIdle(t.Context(), false), q.insert(request, nil, 0)); err != nil {
		t.Fatal(err)
	}
	if len(starts) != 2 || starts[1].Value(callerKey{}) != nil {
		t.Errorf("the queue started with %v", starts)
	}
}
