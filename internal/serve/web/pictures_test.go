package web_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Every page, with records in every state, must fit its screen and pass axe-core: on a desktop in light colours and on a phone
// in dark ones. Each page is loaded only once, because loading dominates and the styles adapt to the screen. If SCREENSHOTS is
// set, screenshots go to that directory (make screenshots).
func TestEveryPageFitsItsScreenAndIsAccessible(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.populate(t)
	dir, paths, names := screenshotDir(), l.pagePaths(t), l.namesByID(t)
	half := len(paths) / 2
	for name, paths := range map[string][]string{"first half": paths[:half], "second half": paths[half:]} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := l.openTab(t, webtest.Options{}, "/")
			for _, path := range paths {
				b.Navigate(path)
				for _, screen := range []struct {
					name string
					webtest.Options
				}{{"light", webtest.Options{}}, {"dark", webtest.Options{Dark: true}}, {"phone", webtest.Options{Phone: true, Dark: true}}} {
					if screen.name == "dark" && dir == "" {
						continue // the phone covers these colours
					}
					b.Emulate(screen.Options)
					assertFitsScreen(b, t, screen.Phone)
					if screen.name == "light" {
						b.CheckAccessibility()
					} else {
						b.RecheckAccessibility()
					}
					if dir != "" {
						b.FullScreenshot(filepath.Join(dir, slug(path, names)+"-"+screen.name+".webp"))
					}
				}
			}
		})
	}
}

// assertFitsScreen checks the current page's layout at common screen widths.
func assertFitsScreen(b *webtest.Tab, t *testing.T, phone bool) {
	t.Helper()
	widths := []int64{1440, 1024}
	if phone {
		widths = []int64{390}
	}
	for _, screen := range widths {
		if !phone {
			b.SetWidth(screen)
		}
		// A phone's browser widens its viewport to fit overflowing content.
		if wide := webtest.Eval[int64](b, "document.documentElement.scrollWidth"); wide > screen {
			t.Errorf("%s: the page is %d wide, the screen %d: %s", b.Path(), wide, screen, webtest.Eval[string](b, fmt.Sprintf(overflowingElementsJS, screen)))
		}
		if thin := webtest.Eval[string](b, squeezedTextJS); thin != "" {
			t.Errorf("%s, %d wide: text is squeezed into columns: %s", b.Path(), screen, thin)
		}
		if cut := webtest.Eval[string](b, clippedTablesJS); cut != "" {
			t.Errorf("%s, %d wide: a table is cut off: %s", b.Path(), screen, cut)
		}
	}
}

// overflowingElementsJS lists the elements that extend beyond the screen.
const overflowingElementsJS = `[...document.querySelectorAll("body *")].filter((e) => e.getBoundingClientRect().right > %d + 1 && !e.closest(".scroll, pre"))
  .slice(0, 5).map((e) => e.tagName + "." + e.className + " " + Math.round(e.getBoundingClientRect().right)).join(", ")`

// clippedTablesJS lists the tables with a column out of view.
const clippedTablesJS = `[...document.querySelectorAll("main table")].filter((t) => t.checkVisibility() && t.closest(".scroll") && t.closest(".scroll").scrollWidth > t.closest(".scroll").clientWidth + 1)
  .map((t) => (t.closest("[id]")?.id ?? t.className) + " by " + (t.closest(".scroll").scrollWidth - t.closest(".scroll").clientWidth)).join(", ")`

// squeezedTextJS lists the elements so narrow that each line holds one word at most.
const squeezedTextJS = `(() => {
  const found = [], texts = document.createTreeWalker(document.getElementById("main") ?? document.body, NodeFilter.SHOW_TEXT);
  for (let n; (n = texts.nextNode()) && found.length < 5; ) {
    if (n.data.trim().length < 12 || !n.parentElement.checkVisibility() || n.parentElement.closest("pre, svg")) continue;
    const range = document.createRange();
    range.selectNodeContents(n);
    const box = range.getBoundingClientRect();
    if (box.width > 0 && box.width < 72 && box.height > 90) found.push(n.parentElement.tagName + ": " + n.data.trim().slice(0, 40));
  }
  return found.join(", ");
})()`

var nonSlugChars = regexp.MustCompile(`[^a-z0-9]+`)

// slug converts a URL to a file name. It replaces ids, which differ between runs, with record names.
func slug(path string, names map[string]string) string {
	for id, name := range names {
		path = strings.ReplaceAll(path, id, name)
	}
	if path == "/" {
		return "overview"
	}
	return strings.Trim(nonSlugChars.ReplaceAllString(strings.ToLower(path), "-"), "-")
}

func (l *lab) namesByID(t testing.TB) map[string]string {
	t.Helper()
	names := map[string]string{}
	servers, err := l.store.Servers(t.Context(), store.ServerFilter{IncludeMissing: true})
	must(t, err)
	for _, s := range servers {
		names[s.ID] = s.Name
	}
	clusters, err := l.store.Clusters(t.Context())
	must(t, err)
	for _, c := range clusters {
		names[c.ID] = c.Name
	}
	operations, err := l.store.Operations(t.Context(), store.OperationFilter{Limit: 1000})
	must(t, err)
	for _, op := range operations {
		names[op.ID] = op.Kind + "-" + string(op.State)
	}
	return names
}

// screenshotDir returns the directory for screenshots, or "" if none are wanted.
func screenshotDir() string { return os.Getenv("SCREENSHOTS") }
