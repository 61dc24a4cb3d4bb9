package operation_test

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
)

func (l *lab) etcd(t *testing.T) etcd.Status {
	t.Helper()
	e, err := l.ops.Etcd.Status(t.Context(), "prod")
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// refuses wants an error with a hint that leads on.
func refuses(t *testing.T, what string, err error, text, hint string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) || !strings.Contains(fleet.HintOf(err), hint) {
		t.Errorf("%s: %v; %s", what, err, fleet.HintOf(err))
	}
}

// mendsEtcd mends the etcd of a cluster with three control planes: a full one, a dead member, and a learner that is stuck.
func (l *lab) mendsEtcd(t *testing.T) {
	t.Helper()
	last := l.machine(t, "control-plane-3") // it may be in the rescue system
	last.PowerCut()
	last.PowerOn()
	for n := 0; len(l.etcd(t).Problems()) > 0 && n < 60; n++ {
		time.Sleep(time.Second)
	}

	e := l.etcd(t)
	before, leads := e.Leader()
	if problems := e.Problems(); len(problems) > 0 || !leads || len(e.Members) != 3 || before.Size == 0 || before.Version == "" {
		t.Fatalf("etcd of three: %q, %+v", problems, e.Members)
	}
	_, err := l.ops.Etcd.RemoveMember(t.Context(), "test", "prod", "control-plane-2")
	refuses(t, "a member that lives", err, "only a dead one is removed", "talos-manager server leave control-plane-2")
	_, err = l.ops.Etcd.RemoveMember(t.Context(), "test", "prod", "nobody")
	refuses(t, "no member", err, `no member "nobody"`, "etcd members prod")
	_, err = l.ops.Start(t.Context(), "test", verb.RenewEtcd.Kind, "control-plane-2", nil)
	refuses(t, "a member that votes", err, "nothing to mend", "etcd status prod")
	e, err = l.ops.Etcd.ForfeitLeadership(t.Context(), "test", "prod", "")
	if after, _ := e.Leader(); err != nil || after.ID == before.ID {
		t.Errorf("%s leads still, %v", after.Name(), err)
	}

	l.defragments(t)
	l.removesTheDead(t)
	l.freesALearner(t)
	l.bringsHome(t)
}

// defragments empties a full etcd, at which the program dies after each step.
func (l *lab) defragments(t *testing.T) {
	t.Helper()
	l.machine(t, "control-plane-3").Fault(func(f *world.Faults) { f.EtcdFull = 1 })
	l.etcd(t)
	if got := strings.Join(l.etcd(t).Problems(), " "); !strings.Contains(got, "control-plane-3 has the alarm NOSPACE") || !strings.Contains(got, "talos-manager etcd defragment prod") {
		t.Errorf("a full etcd: %q", got)
	}
	op, err := l.ops.Start(t.Context(), unlucky, verb.Defragment.Kind, "prod", nil)
	if err != nil {
		t.Fatal(err)
	}
	l.survives(t, op.ID)
	if !l.logSays(t, op.ID, "control-plane-3 is done") || !l.logSays(t, op.ID, "etcd alarms prod --disarm") {
		t.Error("nobody says what became of the full member, and what is next")
	}
	for _, m := range l.etcd(t).Members {
		if m.InUse*2 < m.Size {
			t.Errorf("%s has %d bytes, %d in use", m.Name(), m.Size, m.InUse)
		}
	}

	if e, err := l.ops.Etcd.DisarmAlarms(t.Context(), "test", "prod"); err != nil || len(e.Problems()) > 0 {
		t.Errorf("disarmed: %q, %v", e.Problems(), err)
	}
	_, err = l.ops.Start(t.Context(), "test", verb.Defragment.Kind, "prod", []byte(`{"member": "control-plane-1"}`))
	refuses(t, "one that is not worth it", err, "more than half of the database is in use", "talos-manager etcd defragment prod control-plane-1 --always")
}

// removesTheDead removes a member whose server is off, but none that only this program does not reach.
func (l *lab) removesTheDead(t *testing.T) {
	t.Helper()
	m := l.machine(t, "control-plane-2")
	l.dark.Store(m.IPv4.String())
	_, err := l.ops.Etcd.RemoveMember(t.Context(), "test", "prod", "control-plane-2")
	refuses(t, "one that may live", err, "its node is Ready", "etcd status prod")
	l.dark.Store("")

	l.keepsWhoStarts(t, m)

	m.PowerCut()
	_, err = l.ops.Etcd.ForfeitLeadership(t.Context(), "test", "prod", "")
	refuses(t, "the leadership with a member off", err, "control-plane-2 does not run", "etcd status prod")
	_, err = l.ops.Start(t.Context(), "test", verb.Defragment.Kind, "prod", []byte(`{"always": true}`))
	refuses(t, "a defragmentation with a member off", err, "control-plane-2 does not run", "etcd status prod")
	if got := strings.Join(l.etcd(t).Problems(), " "); !strings.Contains(got, "talos-manager etcd remove prod control-plane-2") {
		t.Errorf("a dead member: %q", got)
	}

	for range 100 {
		if _, err = l.ops.Etcd.RemoveMember(t.Context(), "test", "prod", "control-plane-2"); err == nil {
			break
		}
		time.Sleep(l.pause())
	}
	if e := l.etcd(t); err != nil || len(e.Members) != 2 || len(e.Problems()) > 0 {
		t.Fatalf("removed: %v; %+v", err, e.Members)
	}
}

// keepsWhoStarts does not remove a member that has yet to run again after a reboot.
func (l *lab) keepsWhoStarts(t *testing.T, m *world.Machine) {
	t.Helper()
	m.Fault(func(f *world.Faults) { f.EtcdTime = 30 * time.Minute })
	defer m.Fault(func(f *world.Faults) { f.EtcdTime = 0 })
	m.PowerCut()
	m.PowerOn()
	server := l.server(t, "control-plane-2")
	prod, err := l.store.Cluster(t.Context(), "prod")
	if err != nil {
		t.Fatal(err)
	}
	for n := 0; ; n++ {
		service, err := l.ops.Etcd.Service(t.Context(), &prod, server)
		if errors.Is(err, talos.ErrNoEtcd) || err == nil && service.State != "Running" {
			break
		}
		if n == 300 {
			t.Fatalf("etcd of a node that boots: %+v, %v", service, err)
		}
		time.Sleep(l.pause())
	}
	_, err = l.ops.Etcd.RemoveMember(t.Context(), "test", "prod", "control-plane-2")
	refuses(t, "a member whose node boots", err, "start", "etcd status prod")
}

// freesALearner has a control plane join again that was removed. At first it gets no vote, and keeps all others from joining.
func (l *lab) freesALearner(t *testing.T) {
	t.Helper()
	m := l.machine(t, "control-plane-2")
	m.Fault(func(f *world.Faults) { f.EtcdStuck = 1 })
	m.PowerOn()
	op := l.renewsEtcd(t)
	for n := 0; !strings.Contains(op.WaitingFor, "vote"); n++ {
		if time.Sleep(100 * time.Millisecond); n > 600 || op.State.Final() {
			l.dump(t, op)
			t.Fatalf("it is %s, and waits for %q", op.State, op.WaitingFor)
		}
		var err error
		if op, err = l.store.Operation(t.Context(), op.ID); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.ops.Cancel(t.Context(), "test", op.ID); err != nil {
		t.Fatal(err)
	}
	for l.state(t, op.ID) != fleet.Cancelled {
		time.Sleep(time.Second)
	}

	l.ahead.Add(int64(20 * time.Minute)) // Talos has given up by then
	if got := strings.Join(l.etcd(t).Problems(), " "); !strings.Contains(got, "talos-manager server renew-etcd control-plane-2") {
		t.Errorf("a learner that is stuck: %q", got)
	}
	l.succeeds(t, l.renewsEtcd(t).ID)
	if e := l.etcd(t); len(e.Problems()) > 0 || len(e.Members) != 3 {
		t.Errorf("renewed: %q, %+v", e.Problems(), e.Members)
	}
}

func (l *lab) renewsEtcd(t *testing.T) fleet.Operation {
	t.Helper()
	op, err := l.ops.Start(t.Context(), "test", verb.RenewEtcd.Kind, "control-plane-2", []byte(`{"yes": true, "pods": "leave"}`))
	for n := 0; err != nil && n < 30; n++ { // until Talos answers
		time.Sleep(time.Second)
		op, err = l.ops.Start(t.Context(), "test", verb.RenewEtcd.Kind, "control-plane-2", []byte(`{"yes": true, "pods": "leave"}`))
	}
	if err != nil {
		t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
	return op
}

// bringsHome has a control plane join again that has begun an etcd of its own.
func (l *lab) bringsHome(t *testing.T) {
	t.Helper()
	l.machine(t, "control-plane-2").Fault(func(f *world.Faults) { f.EtcdAlone = 1 })
	l.atNode(t, "control-plane-2", func(n *talos.Node) error { return n.WipeEtcd(t.Context()) })
	got := ""
	for n := 0; !strings.Contains(got, "control-plane-2 runs an etcd of its own"); n++ {
		if n == 300 {
			t.Fatalf("an etcd of its own: %q", got)
		}
		time.Sleep(time.Second)
		got = strings.Join(l.etcd(t).Problems(), " ")
	}
	if !strings.Contains(got, "talos-manager server renew-etcd control-plane-2") {
		t.Errorf("an etcd of its own: %q", got)
	}
	l.succeeds(t, l.renewsEtcd(t).ID)
	l.members(t, "control-plane-1", "control-plane-2", "control-plane-3")
}

// A control plane that stops in the moment in which it joins may begin an etcd of its own. Who else lists other members than it does is no such one.
func TestAControlPlaneWithAnEtcdOfItsOwnIsKnown(t *testing.T) {
	t.Parallel()
	s := fleet.Server{ID: "c", Name: "c", IPv4: "192.0.2.3"}
	own := etcd.Member{ID: 9, Hostname: "c", Server: "c", Running: true, Behind: 8000, SeenBy: []string{"c"}, Missed: []string{"a", "b"}}
	a := etcd.Member{ID: 1, Hostname: "a", Server: "a", Running: true, SeenBy: []string{"a", "b"}, Missed: []string{"c"}}
	newest, known, seen, one := own, own, a, own
	newest.Behind, known.Missed, seen.SeenBy, one.Missed = 0, nil, []string{"a", "b", "c"}, []string{"a"}
	expected := etcd.Member{ID: 2, Learner: true, Address: "192.0.2.3", SeenBy: []string{"a"}, Missed: []string{"c"}}
	for _, tc := range []struct {
		why     string
		members []etcd.Member
		want    bool
	}{
		{"two others do without it", []etcd.Member{own, a}, true},
		{"the only other one expects it at its address", []etcd.Member{one, a, expected}, true},
		{"of two, nobody knows which is the right one", []etcd.Member{one, a}, false},
		{"the others know less than it does", []etcd.Member{newest, a}, false},
		{"the others have it", []etcd.Member{known, a}, false},
		{"it has the others", []etcd.Member{own, seen}, false},
		{"it does not run", []etcd.Member{a}, false},
	} {
		if got := (etcd.Look{Members: tc.members}).Apart(s); got != tc.want {
			t.Errorf("%s: %t", tc.why, got)
		}
	}
}

// What is wrong with etcd is said with the command that helps.
func TestEtcdSaysWhatIsNotWellAndWhatHelps(t *testing.T) {
	t.Parallel()
	member := func(name string, missed ...string) etcd.Member {
		return etcd.Member{Hostname: name, Server: name, Running: true, State: "Running", Missed: missed}
	}
	off := etcd.Member{Hostname: "c", Server: "c", Problem: "no answer in time"}
	for _, tc := range []struct {
		why     string
		members []etcd.Member
		broken  string // what is wrong with its quorum
		want    []string
	}{
		{"all is well", []etcd.Member{member("a"), member("b")}, "", nil},
		{"nobody answers", nil, "no control plane says how etcd does", []string{"no control plane says"}},
		{"a split", []etcd.Member{member("a", "b"), member("b", "a")}, "", []string{"control planes list different members"}},
		{"a dead one", []etcd.Member{member("a"), member("b"), off}, "", []string{"c does not run (no answer in time). If its server is lost for good: talos-manager etcd remove"}},
		{"no quorum", []etcd.Member{member("a"), off}, "etcd: no leader", []string{"there is no quorum: 1 of 2 members run, 2 are needed", "c does not run"}},
	} {
		look := etcd.Look{Members: tc.members, Why: tc.broken}
		got := etcd.Status{Look: look, Health: operation.ClusterLook{Members: tc.members}.Etcd()}.Problems()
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
