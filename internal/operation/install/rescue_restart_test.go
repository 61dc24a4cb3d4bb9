package install_test

import (
	"context"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/remote/provider/providertest"
	"github.com/talos-manager/talos-manager/internal/remote/provider/robot"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// wantLogInOrder checks that an operation's log has the texts in order. A text with the prefix "!" must not appear.
func wantLogInOrder(t *testing.T, l *operationtest.Lab, op fleet.Operation, texts ...string) {
	t.Helper()
	lines, err := l.Store.OperationLog(t.Context(), op.ID, 0, 0)
	if err != nil {
		t.Fatal(err)
	}

	all := ""
	for _, line := range lines {
		all += line.Text + "\n"
	}
	rest := all
	for _, text := range texts {
		if no, ok := strings.CutPrefix(text, "!"); ok {
			if strings.Contains(all, no) {
				t.Errorf("it says %q", no)
			}
			continue
		}
		_, after, ok := strings.Cut(rest, text)
		if !ok {
			l.LogOperation(t, op)
			t.Fatalf("it does not say %q, or not in this order", text)
		}
		rest = after
	}
}

// All servers share 50 resets an hour, so our own rescue system is rebooted over SSH.
func TestARescueSystemOfOursIsRebootedWithoutAReset(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t).WithExactPolling()
		b := &countingBudget{}
		l.Budget = b
		l.CreateCluster(t, []string{"worker-1"}, nil)
		l.StartEngine(t, workflow.Options{})
		first := l.WaitSuccess(t, l.StartRescue(t, "worker-1").ID)
		wantLogInOrder(t, l, first, "hard reset requested at hetzner_robot (one of the account's 50 resets per hour)", "!rebooting the running")
		second := l.WaitSuccess(t, l.StartRescue(t, "worker-1").ID)
		wantLogInOrder(t, l, second, "rebooting the running rescue system", "rescue system responds", "!reset requested")
		if n := b.calls["robot POST /reset"]; n != 1 {
			t.Errorf("%d resets for two rescue boots", n)
		}
	})
}

// The log announces each next kind of restart and its time.
func TestRestartsEscalateForAMachineThatDoesNotComeBack(t *testing.T) {
	t.Parallel()
	t.Run("an older board hangs in its shutdown", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			l := operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{}).WithExactPolling()
			l.CreateCluster(t, []string{"old-board"}, nil)
			l.StartEngine(t, workflow.Options{})
			l.WaitSuccess(t, l.StartRescue(t, "old-board").ID)
			l.Machine(t, "old-board").SetFaults(func(f *world.Faults) { f.RebootHangs, f.ButtonsIgnored = 1, true })
			op := l.WaitSuccess(t, l.StartRescue(t, "old-board").ID)
			wantLogInOrder(t, l, op,
				"rebooting the running rescue system", "waiting for the rescue system to respond to SSH; soft reset at ", " if it does not start",
				"of the SSH reboot: soft reset requested (one of the account's 50 resets per hour); hard reset at ",
				"of the soft reset: hard reset requested", "after hard reset", "rescue system responds")
			l.WantRestarts(t, op, "SSH reboot", "soft reset", "hard reset")
		})
	})
	t.Run("a board loses its first reset", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			l := operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{}).WithExactPolling()
			l.CreateCluster(t, []string{"worker-1"}, nil)
			l.Machine(t, "worker-1").SetFaults(func(f *world.Faults) { f.ResetIgnored = 1 })
			l.StartEngine(t, workflow.Options{})
			op := l.WaitSuccess(t, l.StartRescue(t, "worker-1").ID)
			wantLogInOrder(t, l, op, "hard reset requested", "; power cycle at ", "of the hard reset: power cycle requested (two of the account's 50 resets per hour)", "rescue system responds")
		})
	})
	t.Run("it hangs on its way into Talos", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			l := operationtest.NewWith(t, 2*operationtest.Speed, rescuehost.Options{}).WithExactPolling()
			l.CreateCluster(t, nil, []string{"control-plane-1"})
			l.Machine(t, "control-plane-1").SetFaults(func(f *world.Faults) { f.RebootHangs = 1 })
			l.StartEngine(t, workflow.Options{})
			op := l.WaitSuccess(t, l.StartInstall(t, "control-plane-1").ID)
			wantLogInOrder(t, l, op, "rebooting into Talos", "Talos did not start within ", "of the SSH reboot: soft reset requested", "of the soft reset: hard reset requested", "config delivered")
			l.WantRestarts(t, op, "hard reset", "SSH reboot", "soft reset", "hard reset")
		})
	})
	t.Run("nothing helps", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			l := operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{}).WithExactPolling()
			l.CreateCluster(t, []string{"worker-1"}, nil)
			l.Machine(t, "worker-1").SetFaults(func(f *world.Faults) { f.RescueBootHangs = true })
			l.StartEngine(t, workflow.Options{})
			op := l.Wait(t, l.StartRescue(t, "worker-1").ID, 60*time.Second)
			if op.State != fleet.Failed || !strings.Contains(op.Error, "the rescue system on worker-1 did not respond after 2 restarts: hard reset at ") ||
				!strings.Contains(op.Error, ", power cycle at ") || !strings.Contains(op.Hint, "network must be first") {
				t.Errorf("%s: %s; hint: %s", op.State, op.Error, op.Hint)
			}
		})
	})
}

func TestAServerThatIsOffIsSwitchedOn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t).WithExactPolling()
		l.CreateCluster(t, []string{"worker-1"}, []string{"worker-2"})
		l.StartEngine(t, workflow.Options{})
		for _, name := range []string{"worker-1", "worker-2"} {
			l.Machine(t, name).CutPower()
			time.Sleep(30 * l.WorldSecond()) // Robot reports it a few seconds later
			op := l.WaitSuccess(t, l.StartRescue(t, name).ID)
			wantLogInOrder(t, l, op, "power on requested at ", "rescue system responds", "!hard reset requested")
		}
	})
}

// limitedBudget allows a fixed number of resets, then none for a while.
type limitedBudget struct {
	provider.MemoryBudget
	left  atomic.Int64
	until time.Time // when resets are allowed again
}

// Take implements provider.Budget.
func (b *limitedBudget) Take(ctx context.Context, group string, limit provider.Limit) (time.Time, error) {
	if strings.HasPrefix(group, "robot POST /reset") && b.left.Add(-1) < 0 && time.Now().Before(b.until) {
		return b.until, nil
	}
	return b.MemoryBudget.Take(ctx, group, limit)
}

func TestTheNextResetWaitsForItsBudgetAndSaysSo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWith(t, operationtest.FastSpeed, rescuehost.Options{}).WithExactPolling()
		b := &limitedBudget{until: time.Now().Add(12 * time.Second)}
		b.left.Store(1)
		l.Budget = b
		l.CreateCluster(t, []string{"worker-1"}, nil)
		l.Machine(t, "worker-1").SetFaults(func(f *world.Faults) { f.ResetIgnored = 1 })
		l.StartEngine(t, workflow.Options{})
		op := l.WaitSuccess(t, l.StartRescue(t, "worker-1").ID)
		wantLogInOrder(t, l, op, "it can be restarted again (power cycle) at "+b.until.Format(time.TimeOnly)+", when the rate limit resets", "power cycle requested", "rescue system responds")
	})
}

func TestObstaclesToARestartAreReported(t *testing.T) {
	t.Parallel()
	t.Run("a technician is at work", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			l := operationtest.New(t).WithExactPolling()
			l.CreateCluster(t, []string{"worker-1"}, nil)
			l.Sim.Robot.Inject(hetzner.Fault{Method: "POST", Path: "/reset/*", Times: -1, Status: 409, Code: "RESET_MANUAL_ACTIVE", Message: "manual reset is already active"})
			l.StartEngine(t, workflow.Options{})
			op := l.Wait(t, l.StartRescue(t, "worker-1").ID, 20*time.Second)
			if op.State != fleet.Failed || op.Step != "boot the rescue system" || !strings.Contains(op.Error, "a technician is working on the server") || !strings.Contains(op.Hint, "wait for the email from Hetzner") {
				l.LogOperation(t, op)
				t.Errorf("%s at %q: %s; hint: %s", op.State, op.Step, op.Error, op.Hint)
			}
		})
	})
	t.Run("somebody else armed the rescue system", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			l := operationtest.New(t).WithExactPolling()
			l.CreateCluster(t, []string{"worker-1"}, nil)
			s, err := l.Store.Server(t.Context(), "worker-1")
			if err != nil {
				t.Fatal(err)
			}
			d, err := l.Driver(t.Context(), s.AccountID)
			if err != nil {
				t.Fatal(err)
			}
			theirs := providertest.NewKey(t)
			api := robot.NewClient(robot.Options{User: operationtest.RobotUser, Password: operationtest.RobotPassword, BaseURL: l.Sim.RobotURL(), HTTP: l.HTTP})
			if err := api.CreateKey(t.Context(), "anna's laptop", strings.TrimSpace(string(ssh.MarshalAuthorizedKey(theirs)))); err != nil {
				t.Fatal(err)
			}
			if _, err := d.ArmRescue(t.Context(), s.ProviderID, theirs); err != nil {
				t.Fatal(err)
			}
			l.StartEngine(t, workflow.Options{})
			op := l.WaitSuccess(t, l.StartRescue(t, "worker-1").ID)
			wantLogInOrder(t, l, op, "deactivated the system linux, for the SSH key anna's laptop", "rescue system responds")
		})
	})
	t.Run("no program can restart it", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			l := operationtest.New(t).WithExactPolling()
			l.CreateCluster(t, []string{"worker-1"}, nil)
			m := l.Machine(t, "worker-1")
			l.Sim.Robot.Inject(hetzner.Fault{Method: "GET", Path: "/reset/*", Times: -1, Status: 404, Code: "RESET_NOT_AVAILABLE", Message: "the server has no reset option"})
			l.StartEngine(t, workflow.Options{})
			op := l.StartRescue(t, "worker-1")
			l.WaitForReason(t, op.ID, "restart the server manually")
			m.Reset()
			wantLogInOrder(t, l, l.WaitSuccess(t, op.ID), "the manager cannot restart worker-1", "rescue system responds")
		})
	})
	t.Run("Hetzner migrates the Cloud server", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			l := operationtest.New(t).WithExactPolling()
			l.CreateCluster(t, nil, []string{"worker-1"})
			l.Sim.Cloud.LockServer(l.Machine(t, "worker-1"), "migrating", operation.BusyTimeout+10*time.Minute)
			l.StartEngine(t, workflow.Options{})
			op := l.StartRescue(t, "worker-1")
			l.WaitForReason(t, op.ID, "server worker-1 to be available")
			wantLogInOrder(t, l, l.WaitSuccess(t, op.ID), "attempt 2 of 3", "rescue system responds")
		})
	})
	t.Run("Hetzner works on it while its rescue system does not come", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			l := operationtest.New(t).WithExactPolling()
			l.CreateCluster(t, nil, []string{"worker-1"})
			l.Machine(t, "worker-1").SetFaults(func(f *world.Faults) { f.RescueBootHangs = true })
			l.StartEngine(t, workflow.Options{})
			op := l.StartRescue(t, "worker-1")
			l.WaitForReason(t, op.ID, "the rescue system to respond to SSH")
			l.Sim.Cloud.LockServer(l.Machine(t, "worker-1"), "migrating", 10*time.Hour)
			op = l.Wait(t, op.ID, 10*time.Minute)
			if own := "timed out after " + fleet.FormatDuration(l.Ops.Paced(operation.BusyTimeout)) + " waiting for server worker-1 to be available"; op.State != fleet.Failed || !strings.Contains(op.Error, own) {
				t.Errorf("it is %s, and does not say that it %s: %s", op.State, own, op.Error)
			}
		})
	})
	t.Run("the Cloud server has IPv6 only", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			l := operationtest.New(t).WithExactPolling()
			m := l.Sim.AddCloud(operationtest.CloudToken, "worker-1")
			m.CutPower()
			m.IPv4 = netip.Addr{}
			m.PowerOn()
			l.CreateCluster(t, []string{"control-plane-1"}, nil)
			l.StartEngine(t, workflow.Options{})
			op := l.WaitSuccess(t, l.StartRescue(t, "worker-1").ID)
			wantLogInOrder(t, l, op, "rescue system responds at "+m.Addresses()[1].String()) // ::2; an installed system has ::1
		})
	})
}
