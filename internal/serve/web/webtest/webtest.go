// Package webtest drives the pages in a real browser, Debian's Chromium, the way users do: by visible text and clicks. A tab
// fails its test on any console error and on any cross-origin request.
package webtest

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/chromedp"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// pageTimeout limits each wait for a page. It allows for a busy machine.
const pageTimeout = 60 * time.Second

// Options configures a tab. The zero value is a desktop screen with light colours and JavaScript.
type Options struct {
	Phone    bool // 390 by 844 points, with touch
	Dark     bool // the system's preference
	NoScript bool
}

// Tab is a browser tab with its own cookies. Its methods fail the test on errors and timeouts.
type Tab struct {
	t      testing.TB
	ctx    context.Context
	origin string
	phone  bool // set by Emulate
	width  int64
	clicks int // since the last Navigate

	mu          sync.Mutex
	problems    []string
	dialogCount int // confirmation dialogs shown so far
}

// findBrowser returns the path of Chromium. It prefers the headless shell, which uses a fifth less CPU.
func findBrowser() (string, error) {
	if path, err := exec.LookPath("chromium-headless-shell"); err == nil {
		return path, nil
	}
	return exec.LookPath("chromium")
}

// v8Flags suit pages that live for a second. For those, helper threads, optimising compilers and early garbage collections cost
// more than they save.
const v8Flags = "--single-threaded --no-maglev --max-optimized-bytecode-size=0 --no-flush-bytecode --min-semi-space-size=32 --initial-old-space-size=400"

// sharedBrowser starts one browser for all tests of a process. It exits with the process.
var sharedBrowser = sync.OnceValues(func() (context.Context, error) {
	path, err := findBrowser()
	if err != nil {
		return nil, err
	}
	options := []chromedp.ExecAllocatorOption{chromedp.ExecPath(path), chromedp.WindowSize(1280, 900), chromedp.Flag("disable-dev-shm-usage", true), chromedp.Flag("force-color-profile", "srgb"), chromedp.Flag("force-prefers-reduced-motion", true)}
	options = append(options, chromedp.Flag("js-flags", v8Flags), chromedp.DisableGPU)
	if os.Getuid() == 0 {
		options = append(options, chromedp.NoSandbox)
	}
	ctx, _ := chromedp.NewContext(context.Background(), chromedp.WithAllocatorOptions(options...))
	return ctx, chromedp.Do(ctx)
})

// Open opens an empty tab for origin, e.g. http://127.0.0.1:8080.
func Open(t testing.TB, origin string, o Options) *Tab {
	t.Helper()
	tier.Integration(t, tier.Browser)
	if _, err := findBrowser(); err != nil {
		tier.Missing(t, "chromium is not installed: scripts/setup.sh does it")
	}
	browser, err := sharedBrowser()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := chromedp.NewContext(browser, chromedp.WithNewBrowserContext())
	t.Cleanup(cancel)
	b := &Tab{t: t, ctx: ctx, origin: strings.TrimSuffix(origin, "/")}
	if err := chromedp.Listen(ctx, b.onEvent); err != nil {
		t.Fatal(err)
	}
	go b.watchConsole(chromedp.Console(ctx))
	go b.acceptDialogs(chromedp.Events(ctx, page.JavascriptDialogOpening))
	t.Cleanup(b.AssertNoErrors)
	callCDP(b, network.Enable, network.EnableParams{})
	b.Emulate(o)
	if o.NoScript {
		callCDP(b, emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: true})
	}
	return b
}

// Emulate switches the tab's screen and colour scheme. It ignores o.NoScript.
func (b *Tab) Emulate(o Options) {
	b.t.Helper()
	b.phone, b.width = o.Phone, desktopWidth
	b.setHeight(0)
	scheme := "light"
	if o.Dark {
		scheme = "dark"
	}
	callCDP(b, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{
		{Name: "prefers-color-scheme", Value: scheme}, {Name: "prefers-reduced-motion", Value: "reduce"},
	}})
}

// desktopWidth is the default width of a desktop window, in points.
const desktopWidth = 1280

// SetWidth sets the desktop window's width in points, without reloading the page.
func (b *Tab) SetWidth(width int64) {
	b.t.Helper()
	b.width = width
	b.setHeight(0)
}

// setHeight sets the window's height in points. Zero selects the screen's default.
func (b *Tab) setHeight(height int64) {
	b.t.Helper()
	if b.phone {
		b.runActions("be a phone", chromedp.EmulateViewport(390, cmp.Or(height, 844), chromedp.EmulateMobile, chromedp.EmulateTouch))
		return
	}
	b.runActions("be a desk's screen", chromedp.EmulateViewport(b.width, cmp.Or(height, 900)))
}

// callCDP sends one DevTools protocol command.
func callCDP[P, R any](b *Tab, command cdp.Command[P, R], params P) R {
	b.t.Helper()
	r, err := chromedp.Call(b.ctx, command, params)
	if err != nil {
		b.t.Fatal(err)
	}
	return r
}

func (b *Tab) runActions(what string, steps ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, pageTimeout)
	defer cancel()
	if err := chromedp.Do(ctx, steps...); err != nil {
		b.t.Fatalf("%s: %v", what, err)
	}
}

// watchConsole records the page's console errors.
func (b *Tab) watchConsole(all func(func(chromedp.ConsoleMessage, error) bool)) {
	for m, err := range all {
		if err != nil {
			return
		}
		// The browser logs the status of a rejected form, which is expected.
		if m.Source == "network" && strings.Contains(m.Text, "Failed to load resource: the server responded") {
			continue
		}
		if m.IsException() || string(m.Type) == "error" || m.Source == "security" {
			b.addProblem("console: " + m.Text + " at " + m.URL)
		}
	}
}

// acceptDialogs counts and accepts the dialogs that pages show before they are left.
func (b *Tab) acceptDialogs(all func(func(page.EventJavascriptDialogOpening, error) bool)) {
	for _, err := range all {
		if err != nil {
			return
		}
		b.mu.Lock()
		b.dialogCount++
		b.mu.Unlock()
		if _, err := chromedp.Call(b.ctx, page.HandleJavaScriptDialog, page.HandleJavaScriptDialogParams{Accept: true}); err != nil {
			return
		}
	}
}

// DialogCount returns how often pages warned about unsaved input before they were left.
func (b *Tab) DialogCount() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.dialogCount
}

// onEvent records cross-origin requests.
func (b *Tab) onEvent(event any) {
	if e, ok := event.(*network.EventRequestWillBeSent); ok {
		u, err := url.Parse(e.Request.URL)
		if err != nil || u.Scheme != "data" && u.Scheme != "blob" && u.Scheme != "about" && u.Scheme+"://"+u.Host != b.origin {
			b.addProblem("a request to " + e.Request.URL)
		}
	}
}

func (b *Tab) addProblem(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.problems = append(b.problems, text)
}

// IgnoreErrors drops the recorded errors that contain any of words, e.g. after a test cut a connection on purpose.
func (b *Tab) IgnoreErrors(words ...string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.problems = slices.DeleteFunc(b.problems, func(text string) bool {
		return slices.ContainsFunc(words, func(w string) bool { return strings.Contains(text, w) })
	})
}

// AssertNoErrors fails the test for console errors and cross-origin requests since the last call. It also runs at cleanup.
func (b *Tab) AssertNoErrors() {
	b.t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, text := range b.problems {
		b.t.Errorf("at %s: %s", b.origin, text)
	}
	b.problems = nil
}

func (b *Tab) Navigate(path string) {
	b.t.Helper()
	b.clicks = 0
	b.runActions("load "+path, chromedp.Navigate(b.origin+path))
}

func (b *Tab) Reload() {
	b.t.Helper()
	b.runActions("reload", chromedp.Reload())
}

// Path returns the page's URL without the origin.
func (b *Tab) Path() string {
	b.t.Helper()
	location, err := chromedp.Run(b.ctx, chromedp.Location())
	if err != nil {
		b.t.Fatal(err)
	}
	return strings.TrimPrefix(location, b.origin)
}

// Eval returns the value of a JavaScript expression.
func Eval[T any](b *Tab, expression string) T {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, pageTimeout)
	defer cancel()
	v, err := chromedp.Run(ctx, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
	if err != nil {
		b.t.Fatalf("%s: %v", expression, err)
	}
	return v
}

// WaitForText waits until the page shows each of words.
func (b *Tab) WaitForText(words ...string) {
	b.t.Helper()
	for _, w := range words {
		b.WaitUntil(fmt.Sprintf("the page says %q", w), fmt.Sprintf("document.body.innerText.includes(%q)", w))
	}
}

// WaitUntil waits for a JavaScript expression to be true. It survives page loads.
func (b *Tab) WaitUntil(what, expression string) {
	b.t.Helper()
	pollExpression(b, what, "!!("+expression+")", func(yes bool) bool { return yes })
}

// pollExpression evaluates a JavaScript expression until accept returns true for its value.
func pollExpression[T any](b *Tab, what, expression string, accept func(T) bool) T {
	b.t.Helper()
	deadline := time.Now().Add(pageTimeout)
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for time.Now().Before(deadline) {
		v, err := chromedp.Run(b.ctx, chromedp.Evaluate[T](expression))
		if err == nil && accept(v) {
			return v
		}
		<-tick.C
	}
	text, _ := chromedp.Run(b.ctx, chromedp.Evaluate[string]("location.href + '\\n' + document.body.innerText"))
	b.t.Fatalf("waited %s in vain: %s\n%s", pageTimeout, what, text)
	panic("not reached")
}

// clickPointJS returns a clickable point of an element. The element must be visible, enabled, uncovered and unmoved since the
// last call, with no htmx request in flight. words selects among several matches.
const clickPointJS = `((css, words) => {
  if (document.querySelector(".htmx-request")) return [];
  for (const el of document.querySelectorAll(css)) {
    const text = (el.innerText || el.value || el.getAttribute("aria-label") || "").trim();
    if (words && text !== words && !text.startsWith(words)) continue;
    if (el.disabled) continue;
    el.scrollIntoView({ block: "center", inline: "center", behavior: "instant" });
    const r = el.getBoundingClientRect();
    const x = r.left + r.width / 2, y = r.top + r.height / 2;
    const top = document.elementFromPoint(x, y);
    if (r.width > 0 && top && (el.contains(top) || top.contains(el) || (el.labels && [...el.labels].some((l) => l.contains(top))))) {
      const before = window.reached;
      window.reached = [css, words, x, y].join(" ");
      if (before !== window.reached) return [];
      const aim = (window.aim = { el, x, y, hit: false });
      el.addEventListener("click", () => (aim.hit = true), { once: true, capture: true });
      return [x, y];
    }
  }
  return [];
})(%q, %q)`

// clickMissedJS reports whether the target moved away from under the mouse. A replaced element does not count, because users
// would lose that click too.
const clickMissedJS = `(() => {
  const { el, x, y, hit } = window.aim ?? {};
  if (!el || hit || !el.isConnected) return false;
  const r = el.getBoundingClientRect();
  return Math.hypot(r.left + r.width / 2 - x, r.top + r.height / 2 - y) > 2;
})()`

func (b *Tab) waitForClickPoint(css, words string) (x, y float64) {
	b.t.Helper()
	point := pollExpression(b, fmt.Sprintf("%s %q can be clicked", css, words), fmt.Sprintf(clickPointJS, css, words), func(point []float64) bool { return len(point) == 2 })
	return point[0], point[1]
}

// Click clicks the first reachable element that matches the CSS selector.
func (b *Tab) Click(css string) {
	b.t.Helper()
	b.clickWithRetry(css, "")
}

// ClickText clicks the button, link or summary whose text starts with words.
func (b *Tab) ClickText(words string) {
	b.t.Helper()
	b.clickWithRetry("button, a, summary, label, [role=button], [role=option], input[type=submit]", words)
}

// Clicks returns the number of clicks since the last Navigate. Typing into a field costs one, and so does choosing an option.
func (b *Tab) Clicks() int { return b.clicks }

// clickWithRetry clicks an element, and retries if it moved. On a busy machine the page may still be laying out.
func (b *Tab) clickWithRetry(css, words string) {
	b.t.Helper()
	b.clicks++
	for range 5 {
		b.clickAt(b.waitForClickPoint(css, words))
		missed, err := chromedp.Run(b.ctx, chromedp.Evaluate[bool](clickMissedJS))
		if err != nil || !missed { // an error means that the click navigated away
			return
		}
	}
	b.t.Fatalf("%s %q does not stand still", css, words)
}

// clickAt holds the button as long as a person would, so that the click is lost if the page changes under it.
func (b *Tab) clickAt(x, y float64) {
	b.t.Helper()
	left := []chromedp.MouseOption{chromedp.ButtonType(input.MouseButtonLeft), chromedp.ClickCount(1)}
	b.runActions("click", chromedp.MouseEvent(chromedp.MousePressed, x, y, left...), chromedp.Sleep(80*time.Millisecond), chromedp.MouseEvent(chromedp.MouseReleased, x, y, left...))
}

// Type replaces the content of a field with text.
func (b *Tab) Type(css, text string) {
	b.t.Helper()
	b.Click(css)
	Eval[bool](b, fmt.Sprintf("(document.querySelector(%q).select?.(), true)", css))
	if text == "" {
		b.SendKeys("\b")
		return
	}
	b.SendKeys(text)
}

// SendKeys types into the focused element. Package github.com/chromedp/chromedp/kb names the special keys.
func (b *Tab) SendKeys(keys string, options ...chromedp.KeyOption) {
	b.t.Helper()
	b.runActions("type", chromedp.KeyEvent(keys, options...))
}

func (b *Tab) SelectOption(css, value string) {
	b.t.Helper()
	b.clicks++
	b.WaitUntil(css+" offers "+value, fmt.Sprintf("[...(document.querySelector(%q)?.options ?? [])].some((o) => o.value === %q)", css, value))
	Eval[bool](b, fmt.Sprintf(`((s) => { s.value = %q; s.dispatchEvent(new Event("input", { bubbles: true })); s.dispatchEvent(new Event("change", { bubbles: true })); return true })(document.querySelector(%q))`, value, css))
}

// FullScreenshot saves an image of the whole page, using a window as tall as the page.
func (b *Tab) FullScreenshot(file string) {
	b.t.Helper()
	b.setHeight(Eval[int64](b, "document.documentElement.scrollHeight"))
	defer b.setHeight(0)
	b.Screenshot(file)
}

// Screenshot saves an image of the viewport. The file's extension selects the format: .png, or the smaller .webp.
func (b *Tab) Screenshot(file string) {
	b.t.Helper()
	p := page.CaptureScreenshotParams{Format: page.CaptureScreenshotFormatPng}
	if strings.HasSuffix(file, ".webp") {
		p.Format, p.Quality = page.CaptureScreenshotFormatWebp, new(int64(80))
	}
	picture := callCDP(b, page.CaptureScreenshot, p)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		b.t.Fatal(err)
	}
	if err := os.WriteFile(file, picture.Data, 0o644); err != nil {
		b.t.Fatal(err)
	}
}
