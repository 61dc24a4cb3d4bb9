package web_test

import (
	"bufio"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Two hundred users watch one install. Each gets every line once, and the records are read no more often than for one user.
func TestAnOperationIsStreamedToMany(t *testing.T) {
	tier.Race(t)
	t.Parallel()
	const people, lines = 200, 40
	l := newLab(t)
	cluster := l.addWebCluster(t, 1)
	id := l.addInstall(t, "web-0", cluster, time.Now(), 5)
	var looks atomic.Int64
	server := httptest.NewServer(web.LiveOperations(web.Deps{Core: l.app.Core, Log: l.app.Manager.Log}, &looks))
	defer server.Close()

	var ready, over sync.WaitGroup
	var wrong atomic.Int64
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: people}, Timeout: time.Minute}
	for range people {
		ready.Add(1)
		over.Go(func() {
			if err := readLogStream(client, server.URL+"/live/operations/"+id, lines, ready.Done); err != nil && wrong.Add(1) == 1 {
				t.Error(err)
			}
		})
	}
	ready.Wait()
	before, begun := looks.Load(), time.Now()
	for i := range lines {
		l.updateOperation(t, id, workflow.Change{State: fleet.Waiting, Release: true, Log: []fleet.LogLine{{At: time.Now(), Step: "choose the disk", Level: "info", Text: fmt.Sprintf("told %d.", i)}}})
	}
	over.Wait()
	took := time.Since(begun)
	if n := wrong.Load(); n > 0 {
		t.Errorf("%d of %d streams went wrong", n, people)
	}
	n := looks.Load() - before
	t.Logf("%d lines to %d streams in %s with %d looks; %d looks to begin", lines, people, took, n, before)
	if most := int64(took/(300*time.Millisecond)) + 2; n > most {
		t.Errorf("%d looks in %s, want at most %d", n, took, most)
	}
	if most := int64(people / 4); before > most {
		t.Errorf("%d looks for %d streams to begin, want at most %d", before, people, most)
	}
}

// readLogStream reads a stream until it has seen all lines, in order and once each.
func readLogStream(client *http.Client, address string, lines int, onFirstEvent func()) error {
	var once sync.Once
	defer once.Do(onFirstEvent)
	r, err := client.Get(address)
	if err != nil {
		return err
	}
	defer r.Body.Close()

	next := 0
	for text := bufio.NewScanner(r.Body); next < lines && text.Scan(); {
		once.Do(onFirstEvent)
		_, rest, found := strings.Cut(text.Text(), "<span>told ")
		if !found {
			continue
		}
		if want := fmt.Sprintf("%d.", next); !strings.HasPrefix(rest, want) {
			return fmt.Errorf("line %q came, want %s", text.Text(), want)
		}
		next++
	}

	if next < lines {
		return fmt.Errorf("the stream ended after %d lines", next)
	}
	return nil
}

// The last stream to end stops the page's watch. The next stream starts a new one.
func TestAWatchEndsWithItsLastStream(t *testing.T) {
	tier.Race(t)
	t.Parallel()
	l := newLab(t)
	id := l.addInstall(t, "web-0", l.addWebCluster(t, 1), time.Now(), 5)
	var looks atomic.Int64
	server := httptest.NewServer(web.LiveOperations(web.Deps{Core: l.app.Core, Log: l.app.Manager.Log}, &looks))
	for range 2 {
		if err := readLogStream(server.Client(), server.URL+"/live/operations/"+id, 0, func() {}); err != nil {
			t.Fatal(err)
		}
	}
	server.Close() // blocks until the streams end
	before := looks.Load()
	l.updateOperation(t, id, workflow.Change{State: fleet.Waiting, Release: true})
	if n := looks.Load(); n != before || n == 0 {
		t.Errorf("%d looks, and %d before the change", n, before)
	}
}
