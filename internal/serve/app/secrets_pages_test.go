package app_test

import (
	"context"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
)

// parameter is a route's parameter in the OpenAPI description.
type parameter struct {
	Name, In string
	Required bool
}

// routeURLs returns the URLs to request for a route: for each record and each variant of its parameters.
func (l *lab) routeURLs(path string, parameters []parameter) (all []string) {
	l.Helper()
	if strings.HasPrefix(path, "/api/v1/layers/") {
		return l.layerURLs(strings.TrimPrefix(path, "/api/v1/layers/{scope}/{owner}"))
	}
	collection := strings.Split(strings.TrimPrefix(path, "/api/v1/"), "/")[0]
	queries := []string{""}
	for _, p := range parameters {
		if p.In != "query" || !p.Required {
			continue
		}
		switch p.Name {
		case "talosVersion":
			queries = []string{"?talosVersion=v1.14.1", "?talosVersion=v1.12.0", "?talosVersion=v1.6.0", "?talosVersion=none"}
		case "with":
			queries = []string{"?with=cp-1", "?with=worker-1", "?with=metal-cp-1", "?with=nobody"}
		case "path":
			queries = []string{"?path=/proc/cmdline", "?path=/proc/1/environ", "?path=/system/state/config.yaml"}
		case "source":
			queries = []string{"?source=machined", "?source=kernel"}
		case "node": // live-reboot.txtar in package cli unpacks and scans this file
			queries = []string{"?node=cp-1"}
		default:
			l.Fatalf("what is the %s of %s?", p.Name, path)
		}
	}

	for _, record := range l.recordNames(path, collection) {
		at := strings.NewReplacer("{ref}", record, "{id}", record, "{name}", record, "{seq}", record).Replace(path)
		if strings.Contains(at, "{") {
			l.Fatalf("what is to be asked of %s?", path)
		}
		for _, q := range queries {
			all = append(all, at+q)
		}
	}

	return all
}

// recordNames returns the names to request in a collection.
func (l *lab) recordNames(path, collection string) (all []string) {
	l.Helper()
	if !strings.Contains(path, "{") {
		return []string{""}
	}
	switch collection {
	case "accounts":
		return []string{"cloud", "robot", "nobody"}
	case "servers", "nodes":
		return []string{"cp-1", "worker-1", "metal-cp-1", "nobody"}
	case "clusters":
		return []string{"prod", "old", "nothing"}
	case "people":
		return []string{"admin", "nobody"}
	case "audit":
		return []string{"1", "nothing"}
	case "configs":
		return []string{"base", "nothing"}
	case "schematics":
		return []string{"nothing"}
	case "extensions":
		added, err := l.AddExtension(l.Context(), managetest.ExtensionArchive(l.T, "hello", "v1.0.0"))
		l.must(err)
		return []string{added.Name, "nothing"}
	case "recipes":
		recipes, err := l.Recipes(l.Context())
		l.must(err)
		for _, r := range recipes.Items {
			all = append(all, r.Name)
		}
		return all
	case "operations":
		operations, err := l.Operations(l.Context(), client.OperationFilter{})
		l.must(err)
		for _, o := range operations.Items {
			all = append(all, o.ID)
		}
		return all
	}
	l.Fatalf("which %s are there?", collection)

	return nil
}

// layerURLs returns the URLs to request for each layer and each pair of its revisions.
func (l *lab) layerURLs(subpath string) (all []string) {
	l.Helper()
	for _, layer := range l.allLayers() {
		revisions := []string{"current", "draft", "nothing"}
		saved, err := l.LayerRevisions(l.Context(), layer)
		l.must(err)
		for _, r := range saved.Items {
			revisions = append(revisions, r.Revision)
		}
		for _, r := range revisions {
			q := url.Values{}
			if layer.Role != "" {
				q.Set("role", layer.Role)
			}
			if subpath == "/diff" {
				q.Set("from", r)
				q.Set("to", revisions[len(revisions)-1])
			}
			all = append(all, "/api/v1/layers/"+layer.Scope+"/"+layer.Owner+strings.Replace(subpath, "{revision}", r, 1)+"?"+q.Encode())
		}
	}
	return all
}

var linkPattern = regexp.MustCompile(`(?:href|src|hx-get|data-live|action)="(/[^"]*)"`)

// crawlPages fetches every page reachable by links, including its live updates.
func (l *lab) crawlPages() {
	l.Helper()
	jar, err := cookiejar.New(nil)
	l.must(err)
	browser := &http.Client{Jar: jar, Timeout: 20 * time.Second}
	resp, err := browser.PostForm(l.url+"/login", url.Values{"password": {password}})
	l.must(err)
	resp.Body.Close()
	seen, queue := map[string]bool{}, []string{"/", "/servers", "/clusters", "/accounts", "/operations", "/events", "/install", "/rescue", "/nothing"}
	var live sync.WaitGroup
	var told atomic.Int32
	for len(queue) > 0 {
		at := strings.ReplaceAll(queue[0], "&amp;", "&")
		queue = queue[1:]
		if seen[at] || len(seen) > 400 {
			continue
		}
		seen[at] = true
		if strings.HasPrefix(at, "/live") {
			live.Go(func() {
				if l.fetchPage(browser, at) != "" {
					told.Add(1)
				}
			})
			continue
		}
		text := l.fetchPage(browser, at)
		for _, m := range linkPattern.FindAllStringSubmatch(text, -1) {
			queue = append(queue, m[1])
		}
	}

	live.Wait()
	if told.Load() == 0 {
		l.Error("no page was told anything while it was looked at")
	}
	for _, s := range []string{"cp-1", "worker-1", "metal-cp-1"} {
		v, err := l.Server(l.Context(), s)
		l.must(err)
		if !seen["/servers/"+v.ID] {
			l.Errorf("no link led to the page of %s", s)
		}
	}

	if len(seen) < 20 {
		l.Errorf("only %d pages: %v", len(seen), seen)
	}
}

// fetchPage returns a page, or the start of an endless stream.
func (l *lab) fetchPage(browser *http.Client, path string) string {
	l.Helper()
	timeout := 20 * time.Second
	if strings.HasPrefix(path, "/live") {
		timeout = 500 * time.Millisecond
	}

	ctx, cancel := context.WithTimeout(l.Context(), timeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, l.url+path, nil)
	if err != nil {
		l.Errorf("page %s: %v", path, err)
		return ""
	}

	resp, err := browser.Do(r)
	if err != nil {
		if timeout < time.Second && ctx.Err() != nil {
			return "" // it sent nothing
		}
		l.Errorf("page %s: %v", path, err)
		return ""
	}
	defer resp.Body.Close()

	text, _ := io.ReadAll(resp.Body) // a stream is cut off
	l.output.add("page "+path, string(text))
	return string(text)
}
