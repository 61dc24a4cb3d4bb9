package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/simulator"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// apiFaultCase is a failure of a provider's API and the CLI's expected report.
type apiFaultCase struct {
	name     string
	robot    bool
	fault    hetzner.Fault
	code     int // exit code of `server sync`
	wantText string
	maxCalls int64 // for one `account check` and two `server sync` together
}

func apiFaultCases() []apiFaultCase {
	status := func(status int, code string) hetzner.Fault {
		return hetzner.Fault{Status: status, Code: code, Message: "words of the API"}
	}
	body := func(d hetzner.BodyFault) hetzner.Fault { return hetzner.Fault{Body: d} }
	all := []apiFaultCase{
		{"a token that was revoked", false, status(401, "unauthorized"), 7, "words of the API (unauthorized", 3},
		{"a token that may not read", false, status(403, "forbidden"), 7, "words of the API (forbidden", 3},
		{"429", false, status(429, "rate_limit_exceeded"), 9, "exhausted until", 1},
		{"409", false, status(409, "conflict"), 5, "words of the API (conflict", 3},
		{"500", false, status(500, "server_error"), 8, "words of the API (server_error", 3},
		{"503", false, status(503, "maintenance"), 8, "words of the API (maintenance", 3},
		{"500 of a proxy", false, status(500, ""), 8, "status code 500", 3},
		{"401", true, status(401, "UNAUTHORIZED"), 7, "the login of webservice user #ws+case7 was rejected", 1},
		{"rate limit", true, status(403, "RATE_LIMIT_EXCEEDED"), 9, "exhausted until", 3}, // each part of the API has its own budget
		{"409", true, status(409, "CONFLICT"), 5, "409 CONFLICT", 3},
		{"500", true, status(500, "INTERNAL_ERROR"), 8, "500 INTERNAL_ERROR", 3},
		{"503", true, status(503, "MAINTENANCE"), 8, "503 MAINTENANCE", 3},
		{"500 of a proxy", true, status(500, ""), 8, "500 Internal Server Error", 3},
	}
	for _, robot := range []bool{false, true} {
		all = append(all,
			apiFaultCase{"no JSON", robot, body(hetzner.Malformed), 8, "JSON", 3},
			apiFaultCase{"JSON that ends in the middle", robot, body(hetzner.Truncated), 8, "unexpected EOF", 3},
			apiFaultCase{"no answer", robot, body(hetzner.Dropped), 8, "EOF", 6}) // net/http retries by itself on a reused connection
	}

	return append(all,
		apiFaultCase{"nothing is listed any more", false, body(hetzner.EmptyListing), 8, "incomplete: page 1 has only 0 of 4 servers", 3},
		apiFaultCase{"half of the servers are listed", false, body(hetzner.PartialPage), 8, "incomplete: page 1 has only 2 of 4 servers", 3},
		apiFaultCase{"nothing is listed any more", true, body(hetzner.EmptyListing), 6, "lists no servers, although some are known: nothing was changed", 5})
}

// Each fault lasts through one account check and two syncs. The error must name the account and the next step, the servers must
// stay unchanged, and retries must be limited.
func TestAProviderAPIFaultIsReportedAndChangesNothing(t *testing.T) {
	t.Parallel()
	f := newFaultLab(t, len(apiFaultCases()))
	for i, c := range apiFaultCases() {
		t.Run(map[bool]string{false: "cloud ", true: "robot "}[c.robot]+c.name, func(t *testing.T) {
			account := f.addAccount(t, c.robot, i)
			before, _, _ := f.manager.run("server", "list", "--account", account)
			calls := f.calls.Load()
			if c.fault.Times = -1; c.fault.Status == 0 {
				c.fault.Path = map[bool]string{false: "/servers", true: "/server"}[c.robot]
			}
			f.inject(c.robot, c.fault)
			if c.fault.Status != 0 {
				_, stderr, code := f.manager.run("account", "check", account)
				assertCommandFailed(t, "account check", code, stderr, c.code, c.wantText)
			}
			for range 2 {
				_, stderr, code := f.manager.run("server", "sync", "--account", account)
				assertCommandFailed(t, "server sync", code, stderr, c.code, c.wantText)
				if !strings.Contains(stderr, account) {
					t.Errorf("whose servers? %s", stderr)
				}
			}
			if n := f.calls.Load() - calls; n > c.maxCalls {
				t.Errorf("%d calls were made, want %d at most", n, c.maxCalls)
			}
			if after, _, _ := f.manager.run("server", "list", "--account", account); after != before {
				t.Errorf("before:\n%s\nafter:\n%s", before, after)
			}
			if problem, _, _ := f.manager.run("account", "show", account); !strings.Contains(problem, c.wantText) {
				t.Errorf("the account does not show its problem:\n%s", problem)
			}
		})
		f.robot.ClearFaults()
		f.cloud.ClearFaults()
	}
}

func assertCommandFailed(t *testing.T, command string, code int, stderr string, want int, wantText string) {
	t.Helper()
	if code != want || !strings.Contains(stderr, wantText) || !strings.Contains(stderr, "hint: ") || strings.Contains(stderr, "TALOS_MANAGER_TOKEN") {
		t.Errorf("%s: exit code %d, want %d:\n%s", command, code, want, stderr)
	}
}

// Robot does not report how long a listing should be. Servers absent from one are marked missing, not deleted, and return with
// the next listing.
func TestServersThatARobotListingLacksAreNotForgotten(t *testing.T) {
	t.Parallel()
	f := newFaultLab(t, 1)
	account := f.addAccount(t, true, 0)
	before, _, _ := f.manager.run("server", "list", "--account", account)
	f.inject(true, hetzner.Fault{Path: "/server", Body: hetzner.PartialPage})
	stdout, stderr, code := f.manager.run("server", "sync")
	if code != 0 || !strings.Contains(stdout, "dedicated-0-2") || !strings.Contains(stdout, "dedicated-0-3") {
		t.Errorf("%d: it does not say which servers are missing: %s%s", code, stdout, stderr)
	}
	if list, _, _ := f.manager.run("server", "list", "--missing"); strings.Count(list, "missing for") != 2 || strings.Count(list, "dedicated-0-") != 4 {
		t.Errorf("while they are missing:\n%s", list)
	}
	f.manager.run("server", "sync")
	if after, _, _ := f.manager.run("server", "list", "--account", account); after != before {
		t.Errorf("before:\n%s\nafter:\n%s", before, after)
	}
}

// Three wrong passwords make Robot block an address for ten minutes. A valid login then gets an error that says so, and until when.
func TestAnAddressBlockedByRobotIsReported(t *testing.T) {
	t.Parallel()
	f := newFaultLab(t, 5)
	good := f.addAccount(t, true, 4)
	calls := f.calls.Load()
	add := func(i int, password string) (stderr string, code int) {
		_, stderr, code = f.manager.run("account", "add", "--name", fmt.Sprintf("new-%d", i), "--user", f.logins[i].User, "--password", password)
		return stderr, code
	}
	for i := range 3 {
		stderr, code := add(i, "guess")
		assertCommandFailed(t, "account add", code, stderr, 7, "was rejected")
	}

	stderr, code := add(3, f.logins[3].Password) // there is no way to know whether it is right
	assertCommandFailed(t, "account add", code, stderr, 7, "If they are correct, `talos-manager account check` retries them after ")
	for range 3 {
		_, stderr, code = f.manager.run("account", "check", good) // this login has worked before
		assertCommandFailed(t, "account check", code, stderr, 8, "blocked this address")
	}

	if n := f.calls.Load() - calls; n > 5 {
		t.Errorf("%d calls for five logins", n)
	}
	if list, _, _ := f.manager.run("account", "list"); strings.Contains(list, "new-") {
		t.Errorf("accounts were kept that do not work:\n%s", list)
	}
}

// faultLab is a manager whose calls to Hetzner's APIs are counted, including failed ones.
type faultLab struct {
	manager *managerProcess
	robot   *hetzner.Robot
	cloud   *hetzner.Cloud
	calls   atomic.Int64
	logins  []hetzner.Login
	tokens  []string
}

// newFaultLab creates a Robot login and a Cloud project per case, so that cases cannot affect each other.
func newFaultLab(t *testing.T, cases int) *faultLab {
	t.Helper()
	f := &faultLab{}
	o := simulator.Options{World: world.Options{Speed: pace}}
	for i := range cases {
		f.logins = append(f.logins, hetzner.Login{User: fmt.Sprintf("#ws+case%d", i), Password: "good"})
		f.tokens = append(f.tokens, hetzner.Token(fmt.Sprintf("case %d", i)))
		o.Cloud.Projects = append(o.Cloud.Projects, hetzner.Project{Token: f.tokens[i]})
	}

	o.Robot.Logins = f.logins
	sim, err := simulator.New(o)
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(sim.Close)
	f.robot, f.cloud = sim.Robot, sim.Cloud
	for i := range cases {
		for n := range 4 {
			sim.AddDedicated(f.logins[i].User, fmt.Sprintf("dedicated-%d-%d", i, n))
			sim.AddCloud(f.tokens[i], fmt.Sprintf("cloud-%d-%d", i, n))
		}
	}

	counted := func(h http.Handler) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			f.calls.Add(1)
			h.ServeHTTP(w, r)
		}))
		t.Cleanup(s.Close)
		return s.URL
	}
	// Periodic checks would add to the counted calls.
	f.manager = newSimulatedManager(t, &lab{sim: sim, pace: pace}, "LOOK_EVERY=1h", "SYNC_EVERY=1h",
		"ROBOT_URL="+counted(sim.Robot), "HCLOUD_ENDPOINT="+counted(sim.Cloud)+"/v1", "FACTORY_URL=http://127.0.0.1:1",
		"CHART_MIRROR="+counted(sim.Charts))
	f.manager.start()

	return f
}

func (f *faultLab) inject(robot bool, fault hetzner.Fault) {
	if robot {
		f.robot.Inject(fault)
	} else {
		f.cloud.Inject(fault)
	}
}

// addAccount adds and syncs the account of case i, before any fault is injected.
func (f *faultLab) addAccount(t *testing.T, robot bool, i int) string {
	t.Helper()
	n := client.NewAccount{Name: fmt.Sprintf("case-%d", i), Provider: "hetzner_cloud", Token: f.tokens[i]}
	if robot {
		n = client.NewAccount{Name: n.Name, Provider: "hetzner_robot", User: f.logins[i].User, Password: f.logins[i].Password}
	}
	if _, err := f.manager.client.AddAccount(t.Context(), n); err != nil {
		t.Fatal(err)
	}
	if _, err := f.manager.client.SyncAccount(t.Context(), n.Name); err != nil {
		t.Fatal(err)
	}
	return n.Name
}
