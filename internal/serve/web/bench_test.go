package web_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Performance goals for pages with benchServers servers, and for a log that benchBrowsers browsers follow.
const (
	benchServers  = 5000
	benchBrowsers = 200
	goalPage      = 50 * time.Millisecond
	goalBytes     = 120_000
	goalLine      = 2 * time.Second
)

// Ranges of the bench lab's servers.
const (
	benchFree       = 300 // the first servers are in no cluster
	benchInstalling = 200 // the next ones are being installed
	benchAssigned   = 200 // the next ones wait for their install
)

func benchServerName(i int) string { return fmt.Sprintf("server-%04d", i) }

// newBenchLab returns a lab with 5,000 servers in four locations. The cluster prod has most of them as Ready nodes, three of them
// off, and is installing more. The cluster staging has nine more nodes. It also returns the installs.
func newBenchLab(b *testing.B) (*lab, []fleet.Operation) {
	b.Helper()
	l, ctx := newLab(b), b.Context()
	robot, cloud := l.addAccounts(b)
	l.addRunningCluster(b, robot, "staging", 3, 6)
	prod, _ := l.addRunningCluster(b, robot, "prod", 3, 0)

	locations := []string{"FSN1-DC8", "FSN1-DC14", "NBG1-DC3", "HEL1-DC2"}
	all := make([]fleet.Server, benchServers)
	for i := range all {
		all[i] = fleet.Server{ProviderID: fmt.Sprint(i), Name: benchServerName(i), Product: "AX41-NVMe", Location: locations[i%4], Architecture: fleet.AMD64, Power: fleet.PowerOn, IPv4: fmt.Sprintf("10.100.%d.%d", i/250, i%250+1)}
	}
	l.storeServers(b, cloud, all...)
	all, err := l.store.Servers(ctx, store.ServerFilter{AccountID: cloud.ID})
	must(b, err)
	for i, s := range all {
		must(b, l.store.SetFacts(ctx, s.ID, sampleFacts(i)))
	}

	must(b, l.store.Edit(ctx, "fill the cluster", nil, func(e *store.Edit) error {
		for i, s := range all[benchFree:] {
			_, err := e.Assign(ctx, s.ID, fleet.Assignment{ClusterID: prod.ID, Role: fleet.Worker})
			if err == nil && i >= benchInstalling+benchAssigned {
				err = e.SetStateWithReason(ctx, s.ID, fleet.Known, fleet.Ready, "")
			}
			if err != nil {
				return err
			}
		}
		return nil
	}))
	l.seedInstalls(b, prod, all[benchFree+benchInstalling+benchAssigned:])
	l.seedPool(b, prod, "web", all[2000:2100]...)
	l.markOff(b, prod, all[benchServers-3:]...)
	l.seedUsage(b, "staging", 5)
	l.seedUsage(b, "prod", 5)
	must(b, l.store.StartRestoreRun(ctx, fleet.RestoreRun{ClusterID: prod.ID, Actor: "admin", StartedAt: time.Now()}))

	var installs []fleet.Operation
	writing := workflow.Change{State: fleet.Waiting, Step: ptr("write the image"), WaitingFor: ptr("the image to be written"), WaitUntil: ptr(time.Now()), Release: true}
	for _, s := range all[benchFree:][:benchInstalling] {
		installs = append(installs, l.addOperation(b, fleet.Operation{Kind: "server.install", ServerID: s.ID, ClusterID: prod.ID}, writing))
	}
	return l, installs
}

// benchPaths returns the pages that must meet the goals, including the page of every action of a free server, a node and a cluster.
func (l *lab) benchPaths(b *testing.B, installs []fleet.Operation) []string {
	b.Helper()
	free, node := l.serverNamed(b, benchServerName(0)), l.serverNamed(b, benchServerName(1000))
	prod, err := l.store.Cluster(b.Context(), "prod")
	must(b, err)
	assigned := url.Values{}
	for i := range benchAssigned {
		assigned.Add("server", l.serverNamed(b, benchServerName(benchFree+benchInstalling+i)).ID)
	}

	paths := []string{
		"/", "/search?q=S1234", "/search?q=upgrade+prod", "/search/hits?q=reboot+server-1",
		"/servers", "/servers?search=server-1&sort=-location&page=3", "/servers?state=known&cluster=none", "/servers?problem=uuid",
		"/servers?state=ready&cluster=" + prod.ID, "/servers?search=server-1&cluster=" + prod.ID, "/servers?sort=-memory", "/servers/" + node.Name,
		"/servers/" + node.Name + "/disks", "/servers/" + node.Name + "/services", "/servers/" + node.Name + "/history",
		"/clusters", "/clusters/staging", "/clusters/prod", "/clusters/prod/history", "/clusters/prod/backups", "/clusters/prod/access", "/clusters/prod/settings",
		"/clusters/prod/history?at=" + time.Now().UTC().Format(time.DateOnly),
		"/clusters/prod/backup", "/clusters/prod/backup-plan", "/clusters/prod/backup-key", "/clusters/prod/restore-test", "/clusters/prod/restore-test/last",
		"/install", "/install?" + assigned.Encode(), "/install/plan?" + url.Values{"server": assigned["server"][:5]}.Encode(), "/install/plan?" + assigned.Encode(),
		"/cost", "/clusters/prod/cost", "/create-cluster", "/servers/prod-cp-1?range=30d",
		"/installs", "/operations", page.RunURL(installs[0]), page.RunURL(installs[0]) + "/steps", page.RunURL(installs...),
	}
	for _, sort := range []string{"name&page=100", "address", "pool", "version", "age", "-pods", "-cpu&range=30d"} {
		paths = append(paths, "/clusters/prod?sort="+sort)
	}
	for _, bulk := range []string{"/apply", "/power", "/uncordon", "/rescue", "/servers/assign", "/servers/vswitch"} {
		paths = append(paths, bulk+"?all=true&of="+url.QueryEscape("search=server-1")) // 1,000 nodes, the most that a bulk action takes
	}
	for _, subject := range []page.Subject{{Server: &free}, {Server: &node}, {Cluster: &prod}} {
		for _, a := range page.Actions(b.Context(), subject) {
			if path := strings.NewReplacer(free.ID, free.Name, node.ID, node.Name, prod.ID, prod.Name).Replace(a.Href); !a.Immediate && !slices.Contains(paths, path) {
				paths = append(paths, path)
			}
		}
	}
	return paths
}

// BenchmarkWebPages renders pages without a network, and fails if one misses a goal. A handler that only sends the same number of
// bytes is the baseline.
func BenchmarkWebPages(b *testing.B) {
	l, installs := newBenchLab(b)
	mux := l.newMux()
	for _, path := range l.benchPaths(b, installs) {
		b.Run(benchName(path), func(b *testing.B) {
			if took := measurePage(b, mux, 11, path, nil); took > goalPage {
				b.Errorf("takes %s, want at most %s", took.Round(time.Millisecond), goalPage)
			}
		})
	}
}

// benchName returns the name of a page's benchmark. It replaces a list of servers with their number.
func benchName(path string) string {
	if n := strings.Count(path, "server="); n > 1 {
		path, _, _ = strings.Cut(path, "?")
		path += fmt.Sprintf("?%d-servers", n)
	}
	return strings.ReplaceAll(path, "/", "_")
}

// newMux returns the lab's routes, for requests without a network.
func (l *lab) newMux() *http.ServeMux {
	mux := http.NewServeMux()
	web.Routes(mux, web.Deps{Version: "test", Core: l.app.Core, Access: l.app.Access, RescueKey: l.app.RescueKey})
	return mux
}

// measurePage requests path, and returns the median of the given number of runs. If form is set, it posts the form. It follows
// a redirect, and fails if the page is too large.
func measurePage(b *testing.B, mux http.Handler, times int, path string, form url.Values) time.Duration {
	b.Helper()
	request := func(h http.Handler) *httptest.ResponseRecorder {
		r := httptest.NewRequest(http.MethodGet, path, nil)
		if form != nil {
			r = httptest.NewRequest(http.MethodPost, path, strings.NewReader(form.Encode()))
			r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		}
		r.SetBasicAuth("admin", password)
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		if w.Code == http.StatusSeeOther {
			r = httptest.NewRequest(http.MethodGet, w.Header().Get("Location"), nil)
			r.SetBasicAuth("admin", password)
			w = httptest.NewRecorder()
			h.ServeHTTP(w, r)
		}
		return w
	}
	answer := request(mux)
	if answer.Code != http.StatusOK {
		b.Fatal(answer.Code, answer.Header().Get("Location"))
	}
	if size := answer.Body.Len(); size > goalBytes {
		b.Errorf("has %d bytes, want at most %d", size, goalBytes)
	}

	plain := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(answer.Body.Bytes()) })
	took := map[string][]time.Duration{}
	for range times {
		for name, h := range map[string]http.Handler{"page": mux, "plain": plain} {
			begun := time.Now()
			request(h)
			took[name] = append(took[name], time.Since(begun))
		}
	}

	for b.Loop() {
		request(mux)
	}
	median := func(name string) float64 {
		slices.Sort(took[name])
		return float64(took[name][times/2]) / float64(time.Millisecond)
	}
	b.ReportMetric(median("page"), fmt.Sprintf("ms/page(<=%d)", goalPage.Milliseconds()))
	b.ReportMetric(median("plain"), "ms/plain")
	b.ReportMetric(float64(answer.Body.Len()), fmt.Sprintf("bytes(<=%d)", goalBytes))
	return took["page"][times/2]
}

// BenchmarkWebStream measures how long a new log line takes to reach 200 browsers that watch one operation.
func BenchmarkWebStream(b *testing.B) {
	l := newLab(b)
	robot, _ := l.addAccounts(b)
	l.storeServers(b, robot, fleet.Server{ProviderID: "1", Name: "box"})
	op := l.addOperation(b, fleet.Operation{Kind: "server.install", ServerID: l.serverNamed(b, "box").ID}, workflow.Change{State: fleet.Running, Step: ptr("write the image"), Release: true})
	stream := attr(l.get(b, "/operations/"+op.ID, http.StatusOK).byID("stream"), "data-live")
	client := &http.Client{Jar: l.browser.Jar, Transport: &http.Transport{MaxIdleConnsPerHost: benchBrowsers}}
	heard := make(chan string, 10*benchBrowsers)
	ctx, cancel := context.WithCancel(b.Context())
	var readers sync.WaitGroup
	for range benchBrowsers {
		req, err := http.NewRequestWithContext(ctx, http.MethodGet, l.server.URL+stream, nil)
		must(b, err)
		r, err := client.Do(req)
		must(b, err)
		readers.Go(func() {
			defer r.Body.Close()
			lines := bufio.NewScanner(r.Body)
			lines.Buffer(nil, 1<<20)
			for lines.Scan() {
				if _, word, found := bytes.Cut(lines.Bytes(), []byte("sent as ")); found {
					heard <- string(word[:min(4, len(word))])
				}
			}
		})
	}

	b.Cleanup(func() { cancel(); readers.Wait() })
	n, all, first := 0, time.Duration(0), time.Duration(0)
	for b.Loop() {
		n++
		word := fmt.Sprintf("%04d", n)
		begun := time.Now()
		l.updateOperation(b, op.ID, workflow.Change{State: fleet.Running, Release: true, Log: []fleet.LogLine{{At: begun, Step: "write the image", Level: "info", Text: "sent as " + word}}})
		for seen := 0; seen < benchBrowsers; {
			select {
			case got := <-heard:
				if got != word {
					continue
				}
				if seen++; seen == 1 {
					first += time.Since(begun)
				}
			case <-time.After(time.Minute):
				b.Fatalf("%d of %d browsers have the line after a minute", seen, benchBrowsers)
			}
		}
		all += time.Since(begun)
	}
	b.ReportMetric(float64(first.Milliseconds())/float64(n), "ms/first-browser")
	b.ReportMetric(float64(all.Milliseconds())/float64(n), fmt.Sprintf("ms/all-%d-browsers(<=%d)", benchBrowsers, goalLine.Milliseconds()))
}
