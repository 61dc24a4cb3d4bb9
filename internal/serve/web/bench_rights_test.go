package web_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"runtime"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const (
	benchClusters    = 50
	benchClusterSize = 20
	goalRightsExtra  = 5.0 // percent that rights may add to the time of all requests together
)

// benchCaller is one way to log in. It is compared with base, the way that had no roles.
type benchCaller struct {
	name, base string
	header     http.Header
}

// newClustersLab returns a lab with benchClusters clusters of benchClusterSize nodes, each with events and operations. It also returns
// one of the clusters, and an operation in it.
func newClustersLab(b *testing.B) (l *lab, c fleet.Cluster, op fleet.Operation) {
	l, ctx := newLab(b), b.Context()
	robot, _ := l.addAccounts(b)
	servers := make([]fleet.Server, benchClusters*benchClusterSize)
	for i := range servers {
		servers[i] = fleet.Server{ProviderID: fmt.Sprint(i), Name: benchServerName(i), Product: "AX41-NVMe", Location: "FSN1-DC8", Architecture: fleet.AMD64, Power: fleet.PowerOn, IPv4: fmt.Sprintf("10.100.%d.%d", i/250, i%250+1)}
	}
	l.storeServers(b, robot, servers...)
	servers, err := l.store.Servers(ctx, store.ServerFilter{})
	must(b, err)
	config, err := l.app.Manager.SaveConfig(ctx, "admin", fleet.Config{Name: "base"})
	must(b, err)
	clusters := make([]fleet.Cluster, benchClusters)
	for i := range clusters {
		clusters[i], err = l.app.Manager.CreateCluster(ctx, "admin", client.NewCluster{Name: fmt.Sprint("cluster-", i), Endpoint: "https://cluster.example.com:6443", Config: config.Name})
		must(b, err)
		must(b, l.store.MarkBootstrapped(ctx, clusters[i].ID, time.Now()))
	}

	done := workflow.Change{State: fleet.Succeeded, Finished: ptr(time.Now()), Release: true}
	for i, s := range servers {
		c = clusters[i%benchClusters]
		a := fleet.Assignment{ClusterID: c.ID, Role: fleet.Worker}
		if i < 3*benchClusters {
			a.Role = fleet.ControlPlane
		}
		must(b, l.store.SetFacts(ctx, s.ID, sampleFacts(i)))
		_, err = l.store.Assign(ctx, s.ID, a)
		must(b, err)
		must(b, l.store.SetState(ctx, s.ID, fleet.Known, fleet.Ready))
		must(b, l.store.Audit(ctx, "admin", "server.install", "server", s.ID, "install Talos on "+s.Name))
		op = l.addOperation(b, fleet.Operation{Kind: "server.install", ServerID: s.ID, ClusterID: c.ID}, done)
	}
	return l, c, op
}

// benchCallers logs in in each way. All are administrators with secrets, so that their pages offer the same.
func (l *lab) benchCallers(b *testing.B, clusterID string) []benchCaller {
	ctx := b.Context()
	cookies := func(all []*http.Cookie) http.Header {
		r := http.Request{Header: http.Header{}}
		for _, c := range all {
			if c.MaxAge >= 0 {
				r.AddCookie(c)
			}
		}
		return r.Header
	}
	session := func(name, clusterID string) (store.Person, http.Header) {
		p, err := l.store.CreatePerson(ctx, store.Person{Name: name, Roles: rights.Set{{Level: rights.All()[0].Level, ClusterID: clusterID}}})
		must(b, err)
		w := httptest.NewRecorder()
		must(b, l.app.Access.StartSession(w, httptest.NewRequest(http.MethodPost, "/login", nil), p, rights.ByPassword))
		return p, cookies(w.Result().Cookies())
	}
	bearer := func(_ store.Token, text string, err error) http.Header {
		must(b, err)
		return http.Header{"Authorization": {"Bearer " + text}}
	}

	address, err := url.Parse(l.server.URL)
	must(b, err)
	anna, everywhere := session("anna", rights.Everywhere)
	_, limited := session("ben", clusterID)
	return []benchCaller{
		{"password", "", cookies(l.browser.Jar.Cookies(address))},
		{"person", "password", everywhere},
		{"one-cluster", "password", limited},
		{"token", "", bearer(l.app.Access.NewToken(ctx, "admin", "old", time.Time{}))},
		{"role-token", "token", bearer(l.app.Access.IssueToken(ctx, store.Token{Name: "new", Actor: "anna", OwnerID: anna.ID, Roles: rights.All()}))},
	}
}

// BenchmarkWebRights measures what roles add to requests: to the session of the manager's password, and to a token without a role.
func BenchmarkWebRights(b *testing.B) {
	l, cluster, op := newClustersLab(b)
	callers, server := l.benchCallers(b, cluster.ID), benchServerName(benchClusters*benchClusterSize-1)
	total := map[string]time.Duration{}
	for _, path := range []string{
		"/", "/servers", "/clusters", "/operations", "/events", "/search?q=server-09",
		"/servers?cluster=" + cluster.ID, "/servers/" + server, "/servers/" + server + "/history", "/clusters/" + cluster.Name, "/clusters/" + cluster.Name + "/history",
		"/operations/" + op.ID, "/api/v1/servers?cluster=" + cluster.Name, "/api/v1/servers/" + server, "/api/v1/operations?limit=50", "/api/v1/events?limit=50", "/api/v1/version",
	} {
		b.Run(benchName(idPattern.ReplaceAllString(path, "ID")), func(b *testing.B) {
			took := l.measureCallers(b, callers, path)
			reportExtra(b, callers, took)
			for name, d := range took {
				total[name] += d
			}
		})
	}

	b.Run("all", func(b *testing.B) {
		if worst := reportExtra(b, callers, total); worst > goalRightsExtra {
			b.Errorf("rights add %.1f%%, want at most %.0f%%", worst, goalRightsExtra)
		}
	})
}

// BenchmarkWebLargeScope fails if a page misses its goal for a person whose one cluster has thousands of servers.
func BenchmarkWebLargeScope(b *testing.B) {
	l, installs := newBenchLab(b)
	prod, err := l.store.Cluster(b.Context(), "prod")
	must(b, err)
	callers := slices.DeleteFunc(l.benchCallers(b, prod.ID), func(c benchCaller) bool { return c.name != "password" && c.name != "one-cluster" })
	for _, path := range []string{
		"/", "/servers", "/servers?search=server-1", "/servers/" + benchServerName(1000), "/search?q=S1234", "/clusters/prod", "/operations", "/events", "/operations/" + installs[0].ID,
		"/clusters/prod?sort=-cpu",
	} {
		b.Run(benchName(idPattern.ReplaceAllString(path, "ID")), func(b *testing.B) {
			took := l.measureCallers(b, callers, path)
			if reportExtra(b, callers, took); took["one-cluster"] > goalPage {
				b.Errorf("takes %s, want at most %s", took["one-cluster"].Round(time.Millisecond), goalPage)
			}
		})
	}
}

// measureCallers lets the callers request path in turn, and returns the first decile of each one's processor times, which leaves
// out the garbage collector and other processes. It reports the allocations.
func (l *lab) measureCallers(b *testing.B, callers []benchCaller, path string) map[string]time.Duration {
	const minRounds, minTime = 20, time.Second
	request := func(c benchCaller) {
		r, w := httptest.NewRequest(http.MethodGet, path, nil), httptest.NewRecorder()
		r.Header = c.header
		if l.app.Handler.ServeHTTP(w, r); w.Code != http.StatusOK {
			b.Fatalf("%s: %d %s", c.name, w.Code, w.Body)
		}
	}
	times := map[string][]time.Duration{}
	for round, begun := 0, time.Now(); round < minRounds || time.Since(begun) < minTime; round++ {
		for i := range callers {
			c := callers[(i+round)%len(callers)]
			before := processorTime(b)
			request(c)
			times[c.name] = append(times[c.name], processorTime(b)-before)
		}
	}

	took := map[string]time.Duration{}
	for _, c := range callers {
		slices.Sort(times[c.name])
		took[c.name] = times[c.name][len(times[c.name])/10]
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		request(c)
		runtime.ReadMemStats(&after)
		b.ReportMetric(float64(after.Mallocs-before.Mallocs), "allocs/"+c.name)
	}
	return took
}

// reportExtra reports the time of each base, and the percentage that each other caller adds. It returns the highest.
func reportExtra(b *testing.B, callers []benchCaller, took map[string]time.Duration) (worst float64) {
	b.ReportMetric(0, "ns/op")
	for _, c := range callers {
		if c.base == "" {
			b.ReportMetric(float64(took[c.name].Microseconds()), "µs/"+c.name)
			continue
		}
		extra := 100 * (float64(took[c.name])/float64(took[c.base]) - 1)
		b.ReportMetric(extra, "%/"+c.name)
		worst = max(worst, extra)
	}
	return worst
}

func processorTime(b *testing.B) time.Duration {
	var usage syscall.Rusage
	must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}
