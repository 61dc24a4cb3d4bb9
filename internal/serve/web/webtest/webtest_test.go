package webtest

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"
)

// errorRecorder captures the errors that a tab reports.
type errorRecorder struct {
	testing.TB
	errors []string
}

func (r *errorRecorder) Helper() {}

func (r *errorRecorder) Errorf(format string, args ...any) {
	r.errors = append(r.errors, fmt.Sprintf(format, args...))
}

func (b *Tab) hasProblems() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.problems) > 0
}

// Other tests rely on this: console errors, cross-origin requests and accessibility violations fail the test.
func TestAPageWithFaultsFails(t *testing.T) {
	pages := map[string]string{
		"/good":    `<h1>Good</h1><p>Nothing to say.</p><button>Go on</button>`,
		"/console": `<h1>Loud</h1><script>console.error("something broke")</script>`,
		"/throws":  `<h1>Throws</h1><script>throw new Error("not caught")</script>`,
		"/foreign": `<h1>Foreign</h1><img alt="" src="http://127.0.0.1:1/picture.png">`,
		"/unread":  `<h1>Unread</h1><img src="/good"><input name="nameless"><p><a href="/good"></a></p>`,
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		fmt.Fprintf(w, `<!DOCTYPE html><html lang="en"><head><title>t</title></head><body><main>%s</main></body></html>`, pages[r.URL.Path])
	}))
	defer server.Close()

	for path, want := range map[string][]string{
		"/good": nil, "/console": {"something broke"}, "/throws": {"not caught"}, "/foreign": {"http://127.0.0.1:1/picture.png"},
		"/unread": {"image-alt", "label", "link-name"},
	} {
		t.Run(strings.TrimPrefix(path, "/"), func(t *testing.T) {
			n := &errorRecorder{TB: t}
			b := Open(t, server.URL, Options{})
			b.Navigate(path)
			b.t = n
			b.CheckAccessibility()
			for deadline := time.Now().Add(5 * time.Second); path != "/good" && path != "/unread" && !b.hasProblems() && time.Now().Before(deadline); {
				<-time.After(10 * time.Millisecond) // they arrive shortly after the page
			}
			b.AssertNoErrors()
			for _, w := range want {
				if !slices.ContainsFunc(n.errors, func(e string) bool { return strings.Contains(e, w) }) {
					t.Errorf("%s is not told of: %q", w, n.errors)
				}
			}
			if want == nil && len(n.errors) > 0 {
				t.Errorf("a good page is complained of: %q", n.errors)
			}
		})
	}
}

func TestClickIsRetriedWhenItsTargetMoves(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/html; charset=utf-8")
		fmt.Fprint(w, `<!DOCTYPE html><html lang="en"><head><title>t</title></head><body><main><h1>Moves</h1><button onclick="this.textContent = 'Done'">Go on</button></main>`+
			`<script>addEventListener("mousedown", () => { document.body.style.paddingTop = "300px"; }, { once: true });</script></body></html>`)
	}))
	defer server.Close()
	b := Open(t, server.URL, Options{})
	b.Navigate("/")
	b.ClickText("Go on")
	b.WaitForText("Done")
}
