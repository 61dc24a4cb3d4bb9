package main

import (
	"fmt"
	"net/url"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/freeport"
	"github.com/talos-manager/talos-manager/internal/serve/app"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// newUser is a shell with an empty home and no manager, on a simulated Hetzner.
type newUser struct {
	*shell
	lab     *lab
	dataDir string
}

func startNewUser(t *testing.T, env ...string) *newUser {
	t.Helper()
	occupyDefaultPort()
	l := newLab(t, 0, 0)
	sh := startShell(t, append(l.managerEnv(), env...)...)
	u := &newUser{shell: sh, lab: l, dataDir: filepath.Join(sh.home, ".local", "share", "talos-manager")}
	t.Cleanup(u.killManager)
	return u
}

func (u *newUser) killManager() {
	if r, ok := app.FindRunning(u.dataDir); ok {
		if err := syscall.Kill(r.PID, syscall.SIGKILL); err != nil {
			u.t.Error(err)
		}
		eventually(u.t, "the manager ends", func() bool { _, ok := app.FindRunning(u.dataDir); return !ok })
	}
}

// expect runs a command, and checks its exit code and parts of its output.
func (u *newUser) expect(command string, exitCode int, parts ...string) string {
	u.t.Helper()
	out := u.run(pageCommand{text: command, exitCode: exitCode})
	for _, part := range parts {
		if !strings.Contains(strings.Join(strings.Fields(out), " "), part) {
			u.t.Fatalf("%s\ndoes not print %q:\n%s", command, part, out)
		}
	}
	return out
}

// reply sets the replies to the next questions, in order. The test fails if the user is asked anything else, or more.
func (u *newUser) reply(questionsAndReplies ...string) {
	left := questionsAndReplies
	u.answers = []answer{{regexp.MustCompile(`(?m)^[A-Zp][^\n]*(: |\] )\z`), func(screen string) string {
		if len(left) == 0 || !strings.Contains(screen[strings.LastIndex(screen, "\n")+1:], left[0]) {
			u.t.Fatalf("unexpected question; left are %q:\n%s", left, screen)
		}
		reply := left[1]
		left = left[2:]
		return reply
	}}}
	u.t.Cleanup(func() {
		if len(left) > 0 && !u.t.Failed() {
			u.t.Errorf("nobody asked %q", left)
		}
	})
}

func (u *newUser) expectReadyNodes(names ...string) {
	u.t.Helper()
	var parts []string
	for _, name := range names {
		parts = append(parts, name+" Ready")
	}
	u.expect("kubectl get nodes", 0, parts...)
}

func (u *newUser) expectInstalls(n int) {
	u.t.Helper()
	u.expect(fmt.Sprintf(`test "$(talos-manager operation list --kind server.install -o json | jq '.items | length')" = %d`, n), 0)
}

func TestTheFirstPageLeadsToKubectl(t *testing.T) {
	t.Parallel()
	u := startNewUser(t)
	u.lab.sim.AddCloud(u.lab.token, "cp-1")
	u.lab.sim.AddCloud(u.lab.token, "worker-1")

	u.reply("API token", u.lab.token, "Servers for cluster first", "all", "Control planes [cp-1]", "", "Install Talos on 2 servers?", "y")
	screen := ""
	for _, c := range readPage(t, "getting-started/first-cluster.md") {
		if c.skipped == "" {
			screen += u.run(c)
		}
	}
	for _, want := range []string{`(?s)no\s+one-time\s+code.*\[y/N\]`, `instead, enter new`, `firewall +enabled`, `Cluster first is healthy`, `open ports`, `cp-1 +Ready +control-plane`, `worker-1 +Ready`} {
		if !regexp.MustCompile(want).MatchString(screen) {
			t.Errorf("%s is missing:\n%s", want, screen)
		}
	}
	if strings.Contains(screen, u.lab.token) {
		t.Error("the token is on the screen")
	}

	u.expect("talos-manager firewall enable first --port web --yes --wait && talos-manager firewall show first", 0, "firewall: on", "web workers tcp 80,443")
	u.expect("talos-manager up --firewall=false", 2, "applies only to a new cluster")

	// The computer restarts, and the user has switched to another context.
	u.killManager()
	u.expectReadyNodes("cp-1", "worker-1")
	u.expect("kubectl config set-context other --cluster first && kubectl config use-context other && cp .kube/config before", 0)
	u.expect("talos-manager server list", 8, "start it again: talos-manager up")
	u.expect("talos-manager up", 0, "Started a manager in the background", "Cluster first is healthy", "kubectl --context admin@first get nodes")
	u.expect("diff before .kube/config && kubectl config use-context admin@first", 0)
	u.expectInstalls(2)

	u.expect("talos-manager up second --yes", 4, "no servers are available")
	u.reply("Locations [fsn1,nbg1,hel1]", "mars", "Locations", "", "Server type", "cpx32",
		"Number of servers in cluster second [3]", "",
		"Use the production setup?", "n", "Create 3 servers for 107.97 EUR net", "n")
	u.expect("talos-manager up second", 2, `no server type is offered in "mars"`, "cpx32 in hel1",
		"cpx32 4 amd64 8 GB 160 GB 35.99 EUR", "nothing was done")
	u.expect("talos-manager up second --servers worker-1 --yes", 6, "it belongs to cluster first")

	// The manager loses its data. A new one must leave the running nodes alone. A Cloud firewall would keep it from their rescue systems.
	u.expect("talos-manager firewall disable first --yes --wait", 0)
	u.killManager()
	u.expect("rm -r .local && talos-manager up", 4, "is no longer in "+u.dataDir, "talos-manager context remove local")
	u.expect("talos-manager context remove local && export HCLOUD_TOKEN="+u.lab.token, 0)
	u.expect("talos-manager up --servers all --yes", 4, "nodes of another Talos cluster: cp-1, worker-1", "no unassigned server")
	u.expect("talos-manager up --servers worker-1 --yes", 6, "talos-manager server rescue worker-1 --wait")
	u.expectReadyNodes("cp-1", "worker-1")
	u.expect("talos-manager server rescue worker-1 --wait --yes", 0)
	u.reply("Install Talos on 1 server?", "y", "Serial number", "y", "Serial number", "")
	u.expect("talos-manager up --servers worker-1", 11, "Talos of node worker-1 in cluster first", "has deleted nothing")
}

func TestUpInAScriptSurvivesKillsAndAFailedInstall(t *testing.T) {
	t.Parallel()
	taken := freeport.Address(t)
	u := startNewUser(t, "HOST=laptop", "PORT=1", "LISTEN="+taken, "KMS_LISTEN="+taken, "DATABASE_URL=mysql://other-program")
	plane := u.lab.sim.AddCloud(u.lab.token, "a")
	u.lab.sim.AddCloud(u.lab.token, "b")
	const up = "talos-manager up prod --servers all --yes </dev/null"

	u.expect("talos-manager up </dev/null", 2, "set HCLOUD_TOKEN", "add --servers", "add --yes")
	u.expect("talos-manager up --token "+u.lab.token, 2, "--token-stdin")
	u.expect("talos-manager up --url http://"+taken, 8, "is unreachable")
	u.expect("test ! -e .local", 0)

	u.expect("HCLOUD_TOKEN="+strings.Repeat("x", 64)+" "+up, 7, "token from HCLOUD_TOKEN")
	u.checkListensOnLoopbackOnly(taken)
	u.expect("echo "+u.lab.token+" | talos-manager up prod --token-stdin --servers all", 6, "control planes a workers b", "add --yes")
	u.expect("talos-manager cluster list", 0, "no clusters")

	// Two run at once, and one is killed. The other must not wait for a worker whose control plane has failed.
	plane.SetFaults(func(f *world.Faults) { f.DiskFails = true })
	u.expect(up+" >first 2>&1 & first=$!; "+up+" >second 2>&1 & second=$!", 0)
	u.expect("until grep -q '^[0-9:]*  a  ' first; do sleep 0.05; done; kill -9 $first; wait $second", 10)
	u.expect("cat second", 0, `server.install a failed at "write the image"`, "To retry")

	// The manager is killed during the next attempt.
	plane.SetFaults(func(f *world.Faults) { f.DiskFails = false })
	u.expect(up+" >third 2>&1 & until grep -q '^[0-9:]*  a  ' third; do sleep 0.05; done", 0)
	u.killManager()
	u.expect("wait $!", 8)
	u.expect("cat third", 0, "retry a", "the manager has stopped", "talos-manager up prod --servers all --yes")

	late := u.lab.sim.AddCloud(u.lab.token, "rented-later")
	u.expect(`mkdir -p .kube && echo '{apiVersion: v1, kind: Config, current-context: work, contexts: [{name: work, context: {cluster: prod}}], `+
		`clusters: [{name: prod, cluster: {server: "https://`+taken+`"}}]}' >.kube/config`, 0)
	u.expect(up, 0, "Cluster prod is healthy: 2 nodes", "Added context admin@prod-2", "use-context work")
	u.expectReadyNodes("a", "b")
	u.expect("kubectl config view", 0, "server: https://"+taken+" name: prod ", "name: work")
	u.expect("talos-manager firewall show prod", 0, "firewall: off")
	u.expectInstalls(2)
	if late.BootCount() > 1 {
		t.Error("--servers all took a server that was rented after the cluster had begun")
	}
}

// checkListensOnLoopbackOnly also checks that the manager has a session of its own, so that it survives the terminal.
func (u *newUser) checkListensOnLoopbackOnly(notAt string) {
	u.t.Helper()
	r, ok := app.FindRunning(u.dataDir)
	address, err := url.Parse(r.URL)
	if !ok || err != nil {
		u.t.Fatalf("no manager runs: %v", err)
	}
	if got := listeningAddresses(u.t, r.PID); !slices.Equal(got, []string{address.Host}) || address.Hostname() != "127.0.0.1" || address.Host == notAt {
		u.t.Errorf("the manager at %s listens on %v", r.URL, got)
	}
	if group, err := syscall.Getpgid(r.PID); err != nil || group != r.PID {
		u.t.Errorf("the manager is in process group %d: %v", group, err)
	}
}

func TestUpSaysWhyItsManagerDoesNotStart(t *testing.T) {
	t.Parallel()
	u := startNewUser(t)
	u.expect("SEAL_KEY=short talos-manager up", 3, "The manager did not start", "error: setting seal-key (SEAL_KEY)")

	serve := func(flags string) {
		u.expect("talos-manager serve --listen 127.0.0.1:0 --log-level warn --data-dir "+u.dataDir+flags+" >log 2>&1 &", 0)
		eventually(t, "serve runs", func() bool { _, ok := app.FindRunning(u.dataDir); return ok })
		u.killManager()
	}
	serve(" --backup-dir daily --backup-keep 14 --password a-long-secret")
	u.expect("talos-manager up", 6, "would drop: BACKUP_DIR, BASIC_AUTH_PASSWORD hint", "talos-manager serve --data-dir "+u.dataDir)
	serve("")
	u.expect("HCLOUD_TOKEN="+u.lab.token+" talos-manager up --yes", 4, "Started a manager in the background", "no servers are available")
	u.killManager()

	u.expect(`echo '{"state": "done", "server": "root@tools", "url": "https://manager.example.com"}' >`+filepath.Join(u.dataDir, app.MoveMarkFile), 0)
	u.expect("talos-manager up", 6, "has moved to root@tools", "hint: use it at https://manager.example.com")
}

func TestUpAsksForDisksAndNeverWipesOnYes(t *testing.T) {
	t.Parallel()
	u := startNewUser(t)
	login := u.lab.login
	blank, used := u.lab.sim.AddDedicated(login.User, "db.fsn.example.com"), u.lab.sim.AddDedicated(login.User, "db.hel.example.com")
	for _, d := range used.Disks {
		if err := (world.StockSystem{Image: "debian-12", Journal: world.LoginJournal()}).Install(d); err != nil {
			t.Fatal(err)
		}
	}
	other := used.Disks[0].BytesWritten()
	before, serial := other+used.Disks[1].BytesWritten(), used.Disks[1].Serial

	u.reply("API token", "", "Robot webservice user", login.User, "password", login.Password,
		"Servers for", "1-3", "Servers for", "nobody", "Servers for", "1-2", "Control planes", "", "Install Talos", "n")
	u.expect("talos-manager up", 2, "1-3 is not in the list", `no server "nobody"`, "nothing was done")
	u.expect("talos-manager cluster list", 0, "no clusters")
	if blank.BootCount() > 1 || used.BootCount() > 1 {
		t.Fatal("a server restarted after the answer no")
	}

	u.expect("talos-manager up --servers all --yes --answer smallest </dev/null", 11, "--answer db.hel.example.com="+serial)
	u.reply("Disk for db.hel", "2", "Disk for db.hel", "y", "Disk for db.hel", "smallest", "Disk for db.hel", "")
	u.expect("talos-manager up --yes --answer smallest", 11, "WILL BE ERASED", "has deleted nothing")
	u.expect("talos-manager up --yes --answer smallest --answer hide --answer db.fsn.example.com="+blank.Disks[0].Serial+" </dev/null", 11, "needs input, but there is no terminal")
	if used.Disks[0].BytesWritten()+used.Disks[1].BytesWritten() != before {
		t.Fatal("a disk with data was written without its serial number")
	}

	u.reply("Disk for db.hel", serial)
	u.expect("talos-manager up --answer smallest", 0, "is healthy")
	u.expectReadyNodes("db", "db-hel-example-com")
	if blank.Disks[0].BytesWritten() == 0 || blank.Disks[1].BytesWritten() > 0 || used.Disks[0].BytesWritten() != other {
		t.Error("Talos is not on the chosen disks")
	}
}
