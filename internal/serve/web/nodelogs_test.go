package web_test

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/base/wait"
	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
)

// startLogReceiver receives node logs until the test ends. It returns a function that sends lines.
func (l *lab) startLogReceiver(t testing.TB) (send func(text []byte)) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = l.app.Logs.Serve(ctx, listener, nil) })
	t.Cleanup(func() { stop(); running.Wait() })
	return func(text []byte) {
		t.Helper()
		want := l.app.Logs.Store.Stored.Load() + int64(bytes.Count(text, []byte{'\n'}))
		c, err := net.Dial("tcp", listener.Addr().String())
		must(t, err)
		_, err = c.Write(text)
		must(t, err)
		must(t, c.Close())
		must(t, wait.Until(ctx, "the lines", 5*time.Millisecond, func(context.Context) (bool, error) { return l.app.Logs.Store.Stored.Load() >= want, nil }))
	}
}

func appendLogLine(out []byte, node, service, level string, at time.Time, text string) []byte {
	return fmt.Appendf(out, `{"msg":%q,"node":%q,"talos-level":%q,"talos-service":%q,"talos-time":%q}`+"\n", text, node, level, service, at.UTC().Format(time.RFC3339Nano))
}

// seedLogPages stores log lines of all kinds and returns the URLs of the pages that show them.
func (l *lab) seedLogPages(t testing.TB) []string {
	t.Helper()
	var text []byte
	begin := time.Now().Add(-time.Hour)
	for i := range 400 {
		text = appendLogLine(text, fmt.Sprintf("web-%d", i%3), []string{"kubelet", "etcd", "machined"}[i%3], []string{"info", "info", "info", "warn", "debug", "error"}[i%6], begin.Add(time.Duration(i)*time.Second),
			fmt.Sprintf(`operation_generator.go:615] "MountVolume.SetUp succeeded for volume" volume="kube-api-access-%d" pod="default/web-%d"`, i, i))
	}
	text = fmt.Appendf(text, `{"msg":"link is up\n","facility":"kern","priority":"info","seq":1,"clock":2,"talos-level":"info","talos-time":%q}`+"\n", begin.UTC().Format(time.RFC3339Nano))
	text = fmt.Appendf(text, "panic: no JSON %s\n", strings.Repeat("and-one-long-word", 30))
	l.startLogReceiver(t)(text)
	return []string{"/logs", "/logs?level=warn&service=kubelet", "/logs?text=nothing+like+it", "/logs?text=Volume.*7&regexp=true&from=2020-01-01T00:00", "/servers/" + l.serverNamed(t, "server-1").ID + "/logs"}
}

// A long log can be scrolled without loading all of it, searched and followed, with and without JavaScript.
func TestManyLinesAreScrolled(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	send := l.startLogReceiver(t)
	const lines = 20_000
	var text []byte
	begin := time.Now().Add(-lines * 100 * time.Millisecond)
	for i := range lines {
		text = appendLogLine(text, "worker-1", "kubelet", "info", begin.Add(time.Duration(i)*100*time.Millisecond), fmt.Sprintf("line %d of many", i))
	}
	b := l.openTab(t, webtest.Options{}, "/logs")
	b.WaitForText("No logs yet")
	send(text)
	b.WaitForText("line 19999 of many")

	p := l.get(t, "/logs?text=line+19999", http.StatusOK)
	p.assertText(t, "line 19999 of many")
	p.assertNoText(t, "line 19998 of many")
	p = l.get(t, "/logs", http.StatusOK)
	p.assertText(t, "line 19750 of many")
	for _, a := range p.byTag("a") {
		if textOf(a) == "Older" {
			l.get(t, attr(a, "href"), http.StatusOK).assertText(t, "line 19749 of many", "line 19500 of many", "Newer")
		}
	}

	// Scrolling up loads older lines even while a request for new lines is in flight.
	webtest.Eval[bool](b, `(() => { const ask = fetch; window.fetch = async (...of) => { window.fetch = ask; window.asks = true; await new Promise((go) => setTimeout(go, 500)); return ask(...of); }; return true; })()`)
	b.WaitUntil("it asks for new lines", `window.asks === true`)
	for first := 19_750; first > 17_000; first -= 250 {
		webtest.Eval[float64](b, `document.querySelector(".node-log").scrollTop = 0`)
		b.WaitUntil("older lines are there", fmt.Sprintf(`[...document.querySelectorAll(".node-log li")].some((l) => l.textContent.includes("line %d of many"))`, first-250))
	}
	if n := webtest.Eval[int](b, `document.querySelectorAll(".node-log li").length`); n > 1600 {
		t.Errorf("there are %d lines at once", n)
	}
	b.ClickText("Jump to end")
	b.WaitUntil("the end is there", `document.querySelector(".node-log").lastElementChild.textContent.includes("line 19999 of many")`)
	send(appendLogLine(nil, "worker-1", "kubelet", "error", time.Now(), "the newest of all"))
	b.WaitForText("the newest of all")
	b.Type("#logs-text", "line 77 of")
	b.WaitUntil("the search is done", `document.querySelectorAll(".node-log li").length === 1`)
}

// holdNextFetchJS holds the next fetch until answers() is called. window.asks is true once it has started.
const holdNextFetchJS = `(() => {
  const ask = fetch;
  window.asks = false;
  window.fetch = async (...of) => {
    window.fetch = ask;
    window.asks = true;
    await new Promise((go) => (window.answers = go));
    return ask(...of);
  };
  return true;
})()`

// Jumping to the end works regardless of earlier requests in flight.
func TestTheEndOfTheLinesIsReachedWhileOthersAreFetched(t *testing.T) {
	tier.Race(t)
	t.Parallel()
	l := newLab(t)
	send := l.startLogReceiver(t)
	var text []byte
	begin := time.Now().Add(-time.Hour)
	for i := range 4000 {
		text = appendLogLine(text, "worker-1", "kubelet", "info", begin.Add(time.Duration(i)*100*time.Millisecond), fmt.Sprintf("line %d of many", i))
	}
	send(text)
	b := l.openTab(t, webtest.Options{}, "/logs")
	b.WaitForText("line 3999 of many")
	const (
		up  = `document.querySelector(".node-log").scrollTop = 0`
		end = `((log) => log.scrollHeight - log.scrollTop - log.clientHeight < 24 &&
  log.lastElementChild.textContent.includes("line 3999 of many"))(document.querySelector(".node-log"))`
		first = `document.querySelector(".node-log").firstElementChild.textContent.match(/line (\d+)/)[1]`
	)
	older := func() {
		t.Helper()
		webtest.Eval[bool](b, holdNextFetchJS)
		b.WaitUntil("older lines are asked for", "("+up+", asks)")
	}
	for range 7 { // until the newest lines are evicted
		before := webtest.Eval[string](b, first)
		webtest.Eval[float64](b, up)
		b.WaitUntil("older lines are there", first+" !== "+fmt.Sprintf("%q", before))
	}
	older()
	b.ClickText("Jump to end")
	webtest.Eval[bool](b, "(answers(), true)")
	b.WaitUntil("the end is there", end)

	for range 5 { // now fill the list to its limit
		before := webtest.Eval[string](b, first)
		webtest.Eval[float64](b, up)
		b.WaitUntil("older lines are there", first+" !== "+fmt.Sprintf("%q", before))
	}
	older()
	b.ClickText("Jump to end")
	webtest.Eval[bool](b, "(answers(), true)")
	send(appendLogLine(nil, "worker-1", "kubelet", "info", begin.Add(time.Hour), "line 3999 of many, and one more"))
	b.WaitForText("and one more")
	b.WaitUntil("it is still the end", end)
}

// When lines stop arriving, the page says why: the user is logged out, or the manager is unreachable.
func TestTheLogPageExplainsWhyLinesStopped(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.startLogReceiver(t)(appendLogLine(nil, "worker-1", "kubelet", "info", time.Now(), "the only line"))
	b := l.openTab(t, webtest.Options{}, "/logs")
	b.WaitForText("the only line")
	logOut(b)
	b.WaitForText("You are logged out")
	logIn(b)
	b.WaitUntil("it goes on", `document.getElementById("logged-out").hidden`)
	webtest.Eval[bool](b, `(() => { window.ask = fetch; window.fetch = () => Promise.reject(new TypeError("nobody answers")); return true; })()`)
	b.WaitForText("Reconnecting")
	webtest.Eval[bool](b, `(() => { window.fetch = ask; return true; })()`)
	b.WaitUntil("it goes on", `document.getElementById("reconnecting").hidden`)
}
