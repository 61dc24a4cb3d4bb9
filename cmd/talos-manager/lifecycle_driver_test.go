package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

const (
	lifecyclePace     = 100
	realLifecyclePace = 50          // real controllers take no less time in a faster world
	checkInterval     = time.Second // of the manager's loops
	maxAttempts       = 4           // of a command and its remedies
)

// lifecycle is one run: a simulated Hetzner, a serve process, and a user with the CLI.
type lifecycle struct {
	*lab
	manager  *managerProcess
	rand     *rand.Rand
	clusters []*clusterModel
	spare    *world.Machine // a dedicated worker that moves between the clusters
	oracle

	dataDir, databaseURL string
	managerMoves         atomic.Int32

	home      string // of the user
	recipient string // the user's age key
	history   []string
	faults
	onFailure func(out string) // runs before change follows a hint; may be nil
}

// newLifecycle starts a manager with accounts and no cluster. replay is the command that repeats the run.
func newLifecycle(t *testing.T, seed uint64, replay string) *lifecycle {
	return startLifecycle(newLabAtPace(t, lifecyclePace, 0, 0), seed, replay)
}

// newRealLifecycle is newLifecycle on real Kubernetes.
func newRealLifecycle(t *testing.T, seed uint64, replay string) *lifecycle {
	return startLifecycle(newRealKubernetesLab(t, realLifecyclePace), seed, replay)
}

func startLifecycle(lab *lab, seed uint64, replay string) *lifecycle {
	t := lab.t
	l := &lifecycle{lab: lab, rand: rand.New(rand.NewPCG(seed, 0)), home: t.TempDir()}
	l.spare = l.sim.AddDedicated(l.login.User, "spare")
	l.clusters = []*clusterModel{
		{lifecycle: l, name: "cloud"},
		{lifecycle: l, name: "metal", dedicated: l.sim.AddDedicated(l.login.User, "dedicated")},
	}
	l.sim.Cloud.AddLoadBalancer(l.token, "api", l.sim.Cloud.AddNetwork(l.token, "lan", "eu-central"), 6443)
	l.sim.Robot.AddVSwitch(l.login.User, "racks", 4000)
	l.seen, l.agreedCents = map[string]bool{}, map[string]int{serverType: 1999}
	l.watchFirewalls()

	key, err := age.GenerateX25519Identity()
	l.must(err)
	l.must(os.WriteFile(filepath.Join(l.home, "age.key"), []byte(key.String()), 0o600))
	l.recipient = key.Recipient().String()

	l.manager = newSimulatedManager(t, l.lab, "SEAL_KEY="+sealKey, "LOOK_EVERY="+checkInterval.String())
	if seed%2 == 1 { // as on a laptop, which pushes machine configs
		l.manager.env = append(l.manager.env, "HOST=")
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("seed %d ran:\n%s\n\nTo replay it: %s", seed, strings.Join(l.history, "\n"), replay)
		}
	})
	l.useEmptyDatabase()
	l.manager.start()
	l.addLabAccounts()
	return l
}

func (l *lifecycle) addLabAccounts() {
	for _, account := range []client.NewAccount{
		{Name: "robot", Provider: client.HetznerRobot, User: l.login.User, Password: l.login.Password},
		{Name: "hcloud", Provider: client.HetznerCloud, Token: l.token},
	} {
		_, err := l.manager.client.AddAccount(l.t.Context(), account)
		l.must(err)
	}
}

// step runs an action, lets the manager finish, and checks the invariants.
func (l *lifecycle) step(name string, run func()) {
	began := time.Now()
	l.history = append(l.history, "\n## "+name)
	run()
	l.settle()
	l.clearFaults()
	l.checkInvariants()
	for _, c := range l.clusters {
		c.awaitUsage(began)
	}
	l.t.Logf("%s (%.0f s)", name, time.Since(began).Seconds())
}

func (l *lifecycle) must(err error) {
	l.t.Helper()
	if err != nil {
		l.checkNoPanic()
		l.t.Fatal(err)
	}
}

// note adds something that is not a command to the history.
func (l *lifecycle) note(format string, args ...any) {
	l.history = append(l.history, "# "+fmt.Sprintf(format, args...))
}

// start runs a program as the user, without a terminal. wait returns its output and exit code.
func (l *lifecycle) start(program string, args ...string) (wait func() (string, int)) {
	line := filepath.Base(program)
	for _, arg := range args {
		if strings.ContainsAny(arg, ` "{`) {
			arg = "'" + arg + "'"
		}
		line += " " + arg
	}
	l.history = append(l.history, line)

	ctx, cancel := context.WithTimeout(l.t.Context(), waitTimeout)
	cmd := exec.CommandContext(ctx, program, args...)
	var out strings.Builder
	cmd.Dir, cmd.Stdout, cmd.Stderr = l.home, &out, &out
	cmd.Env = slices.Concat(l.manager.env, []string{
		"HOME=" + l.home, "KUBECONFIG=", "XDG_CONFIG_HOME=", "XDG_DATA_HOME=", "HCLOUD_TOKEN=",
		"HETZNER_WEBSERVICE_USER=", "HETZNER_WEBSERVICE_PASSWORD=", "SOPS_AGE_KEY_FILE=age.key",
		"TALOS_MANAGER_URL=" + l.manager.url, "TALOS_MANAGER_TOKEN=" + l.manager.token,
	})
	l.must(cmd.Start())
	return func() (string, int) {
		defer cancel()
		if err := cmd.Wait(); ctx.Err() != nil {
			l.must(fmt.Errorf("%s did not end:\n%s\n%s", line, &out, l.activeWork()))
		} else if err != nil {
			lines := strings.Split(strings.TrimSpace(out.String()), "\n")
			l.note("%v: %s", err, strings.Join(lines[max(0, len(lines)-8):], "\n#   "))
		}
		return out.String(), cmd.ProcessState.ExitCode()
	}
}

// exec runs a program that must succeed.
func (l *lifecycle) exec(program string, args ...string) string {
	l.t.Helper()
	out, code := l.start(program, args...)()
	if code != 0 {
		l.must(fmt.Errorf("%q exited with %d:\n%s", args, code, out))
	}
	return out
}

// cli runs a command that must succeed.
func (l *lifecycle) cli(args ...string) string {
	l.t.Helper()
	return l.exec(binaryPath(l.t), args...)
}

// change runs a command that changes servers, and interrupts the manager meanwhile if that is injected. verify judges
// the result by the simulator. If the command reports success, verify must agree at once. If it fails, change follows
// its hint, and repeats it if that was not enough.
func (l *lifecycle) change(verify func() error, args ...string) {
	l.t.Helper()
	for range maxAttempts {
		wait := l.start(binaryPath(l.t), args...)
		isInterrupted := l.interruptIfInjected()
		out, code := wait()
		l.checkConsent()
		if code == 0 {
			if err := verify(); err != nil {
				l.t.Fatalf("%q succeeded, but %v:\n%s", args, err, out)
			}
			return
		}

		if isMistake := code == 2 || code == 3; isMistake {
			l.t.Fatalf("%q is invalid:\n%s", args, out)
		}
		if !isInterrupted {
			l.t.Logf("%q needs a remedy: %s", args, l.history[len(l.history)-1])
		}
		if l.onFailure != nil {
			l.onFailure(out)
		}
		l.followHint(out)
		if l.settle(); verify() == nil {
			return
		}
	}
	l.t.Fatalf("%q failed, and no remedy worked: %v", args, verify())
}

var (
	commandHint    = regexp.MustCompile(`talos-manager (operation retry \w+|server rescue \S+)`)
	rolledBackHint = regexp.MustCompile(`(?s)rolled\s+back\s+automatically.*operation approve (\w+) --answer`)
	giveUpHint     = regexp.MustCompile(`power it off and unassign it first: talos-manager server assign (\S+)`)
)

// followHint does what the output of a failed command recommends.
func (l *lifecycle) followHint(out string) {
	question := rolledBackHint.FindStringSubmatch(out)
	switch command, giveUp := commandHint.FindStringSubmatch(out), giveUpHint.FindStringSubmatch(out); {
	case command != nil:
		l.start(binaryPath(l.t), append(strings.Fields(command[1]), "--wait")...)()
	case giveUp != nil:
		l.powerOff(l.machines(giveUp[1])[0])
		l.cli("server", "assign", giveUp[1], "--cluster=", "--force")
	case question != nil && l.hadFault.Load(): // an installer whose connection broke is not run again without asking
		l.start(binaryPath(l.t), "operation", "approve", question[1], "--answer", "retry")()
	case strings.Contains(out, "within 15 minutes"):
		l.linger(15 * time.Minute)
	}
}

// await polls until verify succeeds. Meanwhile the manager must not crash, or act without consent.
func (l *lifecycle) await(verify func() error) {
	l.t.Helper()
	for deadline := time.Now().Add(waitTimeout); ; time.Sleep(checkInterval / 5) {
		l.checkNoPanic()
		l.checkConsent()
		err := verify()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			status, _ := l.start(binaryPath(l.t), "status")()
			l.t.Fatalf("after %s: %v\n%s%v", waitTimeout, err, status, l.activeWork())
		}
	}
}

// settle waits until every operation has ended.
func (l *lifecycle) settle() {
	l.t.Helper()
	l.await(l.activeWork)
}

// activeWork returns an error that lists the operations that have not ended.
func (l *lifecycle) activeWork() error {
	active, err := l.manager.client.Operations(l.t.Context(), client.OperationFilter{States: []string{"active"}})
	for _, op := range active.Items {
		detail := cmp.Or(op.Question, op.WaitingFor, op.Error)
		err = errors.Join(err, fmt.Errorf("%s %s is %s at %q: %s", op.Kind, op.Subject(), op.State, op.Step, detail))
	}
	return err
}

// linger gives the manager some simulated time to do something wrong.
func (l *lifecycle) linger(d time.Duration) {
	l.note("wait %s", d)
	time.Sleep(l.sim.World.RealDuration(d))
	l.settle()
}
