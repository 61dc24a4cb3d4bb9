// Thousands of post-quantum handshakes would cost time and test nothing of ours.
//
//go:debug tlsmlkem=0

package etcd_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestEtcdIsRepairedByItsCommands(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		checkRepairs(t, operationtest.NewWithRunningCluster(t, workflow.Options{AfterStep: operationtest.CrashAfterSteps(), Lease: 6 * time.Second}, "control-plane-1", "control-plane-2", "control-plane-3"))
	})
}

// checkRepairs repairs the etcd of three control planes: a full database, a dead member and a stuck learner.
func checkRepairs(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	e := l.EtcdStatus(t)
	before, hasLeader := e.Leader()
	if problems := e.Problems(); len(problems) > 0 || !hasLeader || len(e.Members) != 3 || before.Size == 0 || before.Version == "" {
		t.Fatalf("etcd of three: %q, %+v", problems, e.Members)
	}
	_, err := l.Ops.Etcd.RemoveMember(t.Context(), "test", "prod", "control-plane-2")
	operationtest.WantError(t, "a member that lives", err, "only a dead member can be removed", "talos-manager server leave control-plane-2")
	_, err = l.Ops.Etcd.RemoveMember(t.Context(), "test", "prod", "nobody")
	operationtest.WantError(t, "no member", err, `no member "nobody"`, "etcd members prod")
	_, err = l.Ops.Start(t.Context(), "test", verb.RenewEtcd.Kind, "control-plane-2", nil)
	operationtest.WantError(t, "a member that votes", err, "nothing to repair", "etcd status prod")
	e, err = l.Ops.Etcd.ForfeitLeadership(t.Context(), "test", "prod", "")
	if after, _ := e.Leader(); err != nil || after.ID == before.ID {
		t.Errorf("%s leads still, %v", after.Name(), err)
	}

	checkDefragment(t, l)
	checkRemoveDeadMember(t, l)
	checkRenewStuckLearner(t, l)
	checkRenewSplitMember(t, l)
}

// checkDefragment defragments a full etcd while the manager crashes after each step.
func checkDefragment(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	l.Machine(t, "control-plane-3").SetFaults(func(f *world.Faults) { f.EtcdFull = 1 })
	l.EtcdStatus(t)
	if got := strings.Join(l.EtcdStatus(t).Problems(), " "); !strings.Contains(got, "control-plane-3 has the alarm NOSPACE") || !strings.Contains(got, "talos-manager etcd defragment prod") {
		t.Errorf("a full etcd: %q", got)
	}
	op, err := l.Ops.Start(t.Context(), operationtest.CrashActor, verb.Defragment.Kind, "prod", nil)
	if err != nil {
		t.Fatal(err)
	}
	l.WaitSuccessAfterCrashes(t, op.ID)
	if !l.LogContains(t, op.ID, "defragmented control-plane-3") || !l.LogContains(t, op.ID, "etcd disarm prod") {
		t.Error("nobody says what became of the full member, and what is next")
	}
	for _, m := range l.EtcdStatus(t).Members {
		if m.InUse*2 < m.Size {
			t.Errorf("%s has %d bytes, %d in use", m.Name(), m.Size, m.InUse)
		}
	}

	if e, err := l.Ops.Etcd.DisarmAlarms(t.Context(), "test", "prod"); err != nil || len(e.Problems()) > 0 {
		t.Errorf("disarmed: %q, %v", e.Problems(), err)
	}
	_, err = l.Ops.Start(t.Context(), "test", verb.Defragment.Kind, "prod", []byte(`{"member": "control-plane-1"}`))
	operationtest.WantError(t, "one that is not worth it", err, "more than half of the database is in use", "talos-manager etcd defragment prod control-plane-1 --always")
}

// checkRemoveDeadMember removes a member whose server is off, but not a member that is merely unreachable for the manager.
func checkRemoveDeadMember(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	m := l.Machine(t, "control-plane-2")
	l.UnreachableIP.Store(m.IPv4.String())
	_, err := l.Ops.Etcd.RemoveMember(t.Context(), "test", "prod", "control-plane-2")
	operationtest.WantError(t, "one that may live", err, "its node as Ready", "etcd status prod")
	l.UnreachableIP.Store("")

	checkBootingMemberStays(t, l, m)

	m.CutPower()
	_, err = l.Ops.Etcd.ForfeitLeadership(t.Context(), "test", "prod", "")
	operationtest.WantError(t, "the leadership with a member off", err, "control-plane-2 is not running", "etcd status prod")
	_, err = l.Ops.Start(t.Context(), "test", verb.Defragment.Kind, "prod", []byte(`{"always": true}`))
	operationtest.WantError(t, "a defragmentation with a member off", err, "control-plane-2 is not running", "etcd status prod")
	if got := strings.Join(l.EtcdStatus(t).Problems(), " "); !strings.Contains(got, "talos-manager etcd remove prod control-plane-2") {
		t.Errorf("a dead member: %q", got)
	}

	for range 100 {
		if _, err = l.Ops.Etcd.RemoveMember(t.Context(), "test", "prod", "control-plane-2"); err == nil {
			break
		}
		time.Sleep(l.WorldSecond())
	}
	if e := l.EtcdStatus(t); err != nil || len(e.Members) != 2 || len(e.Problems()) > 0 {
		t.Fatalf("removed: %v; %+v", err, e.Members)
	}
}

// checkBootingMemberStays checks that a member cannot be removed while it starts after a reboot.
func checkBootingMemberStays(t *testing.T, l *operationtest.Lab, m *world.Machine) {
	t.Helper()
	m.SetFaults(func(f *world.Faults) { f.EtcdStartTime = 30 * time.Minute })
	defer m.SetFaults(func(f *world.Faults) { f.EtcdStartTime = 0 })
	m.CutPower()
	m.PowerOn()
	server := l.Server(t, "control-plane-2")
	prod, err := l.Store.Cluster(t.Context(), "prod")
	if err != nil {
		t.Fatal(err)
	}
	for n := 0; ; n++ {
		service, err := l.Ops.Etcd.Service(t.Context(), &prod, server)
		if errors.Is(err, talos.ErrEtcdNotStarted) || err == nil && service.State != "Running" {
			break
		}
		if n == 300 {
			t.Fatalf("etcd of a node that boots: %+v, %v", service, err)
		}
		time.Sleep(l.WorldSecond())
	}
	_, err = l.Ops.Etcd.RemoveMember(t.Context(), "test", "prod", "control-plane-2")
	operationtest.WantError(t, "a member whose node boots", err, "start", "etcd status prod")
}

// checkRenewStuckLearner rejoins a removed control plane. At first it stays a learner and keeps all others from joining.
func checkRenewStuckLearner(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	m := l.Machine(t, "control-plane-2")
	m.SetFaults(func(f *world.Faults) { f.EtcdStaysLearner = 1 })
	m.PowerOn()
	op := startRenew(t, l)
	for n := 0; !strings.Contains(op.WaitingFor, "non-voting"); n++ {
		if time.Sleep(100 * time.Millisecond); n > 600 || op.State.IsFinal() {
			l.LogOperation(t, op)
			t.Fatalf("it is %s, and waits for %q", op.State, op.WaitingFor)
		}
		var err error
		if op, err = l.Store.Operation(t.Context(), op.ID); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Ops.Cancel(t.Context(), "test", op.ID); err != nil {
		t.Fatal(err)
	}
	for l.OperationState(t, op.ID) != fleet.Cancelled {
		time.Sleep(time.Second)
	}

	l.ClockOffset.Add(int64(20 * time.Minute)) // Talos has given up by then
	if got := strings.Join(l.EtcdStatus(t).Problems(), " "); !strings.Contains(got, "talos-manager server renew-etcd control-plane-2") {
		t.Errorf("a learner that is stuck: %q", got)
	}
	l.WaitSuccess(t, startRenew(t, l).ID)
	if e := l.EtcdStatus(t); len(e.Problems()) > 0 || len(e.Members) != 3 {
		t.Errorf("renewed: %q, %+v", e.Problems(), e.Members)
	}
}

func startRenew(t *testing.T, l *operationtest.Lab) fleet.Operation {
	t.Helper()
	op, err := l.Ops.Start(t.Context(), "test", verb.RenewEtcd.Kind, "control-plane-2", []byte(`{"yes": true, "pods": "leave"}`))
	for n := 0; err != nil && n < 30; n++ { // until Talos answers
		time.Sleep(time.Second)
		op, err = l.Ops.Start(t.Context(), "test", verb.RenewEtcd.Kind, "control-plane-2", []byte(`{"yes": true, "pods": "leave"}`))
	}
	if err != nil {
		t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
	return op
}

// checkRenewSplitMember rejoins a control plane that has started its own etcd.
func checkRenewSplitMember(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	l.Machine(t, "control-plane-2").SetFaults(func(f *world.Faults) { f.EtcdJoinCrashes = 1 })
	l.WithNode(t, "control-plane-2", func(n *talos.Node) error { return n.WipeEtcd(t.Context()) })
	got := ""
	for n := 0; !strings.Contains(got, "control-plane-2 runs a separate etcd cluster"); n++ {
		if n == 300 {
			t.Fatalf("an etcd of its own: %q", got)
		}
		time.Sleep(time.Second)
		got = strings.Join(l.EtcdStatus(t).Problems(), " ")
	}
	if !strings.Contains(got, "talos-manager server renew-etcd control-plane-2") {
		t.Errorf("an etcd of its own: %q", got)
	}
	l.WaitSuccess(t, startRenew(t, l).ID)
	l.WantMembers(t, "control-plane-1", "control-plane-2", "control-plane-3")
}

func TestEtcdProblemsNameTheCommandThatFixesThem(t *testing.T) {
	t.Parallel()
	member := func(name string, missed ...string) etcd.Member {
		return etcd.Member{Hostname: name, ServerID: name, Running: true, State: "Running", NotSeenBy: missed}
	}
	off := etcd.Member{Hostname: "c", ServerID: "c", Problem: "no answer in time"}
	for _, tc := range []struct {
		why     string
		members []etcd.Member
		broken  string // the expected quorum problem
		want    []string
	}{
		{"all is well", []etcd.Member{member("a"), member("b")}, "", nil},
		{"nobody answers", nil, "no control plane reports the state of etcd", []string{"no control plane reports"}},
		{"a split", []etcd.Member{member("a", "b"), member("b", "a")}, "", []string{"control planes list different members"}},
		{"a dead one", []etcd.Member{member("a"), member("b"), off}, "", []string{"c is not running (no answer in time). If its server is permanently lost: talos-manager etcd remove"}},
		{"no quorum", []etcd.Member{member("a"), off}, "etcd: no leader", []string{"there is no quorum: 1 of 2 members are running, 2 are needed", "c is not running"}},
	} {
		view := etcd.View{Members: tc.members, Problem: tc.broken}
		got := etcd.Status{View: view, Health: health.ClusterReport{Members: tc.members}.EtcdHealth()}.Problems()
		if len(got) != len(tc.want) {
			t.Errorf("%s: %q", tc.why, got)
			continue
		}
		for i := range got {
			if !strings.HasPrefix(got[i], tc.want[i]) {
				t.Errorf("%s: %q, want %q", tc.why, got[i], tc.want[i])
			}
		}
	}
}

func TestASilentMemberOnAnUnknownServerIsReportedAsUnreachable(t *testing.T) {
	t.Parallel()
	view := etcd.View{Members: []etcd.Member{
		{Hostname: "a", ServerID: "a", Running: true, Leader: true},
		{Hostname: "b", ServerID: "b", Running: true},
		{Hostname: "c", Problem: "no answer in time"},
	}}
	status := etcd.Status{View: view, Health: health.ClusterReport{Members: view.Members}.EtcdHealth()}
	problems := strings.Join(status.Problems(), "\n")
	for _, want := range []string{"cluster adopt", "c is unreachable (no answer in time)"} {
		if !strings.Contains(problems, want) {
			t.Errorf("Problems() = %q, want %q in it", problems, want)
		}
	}
	if got, want := view.UnsettledReason(func(etcd.Member) bool { return true }), "c is unreachable"; got != want {
		t.Errorf("UnsettledReason() = %q, want %q", got, want)
	}
}
