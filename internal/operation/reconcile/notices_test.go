package reconcile_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/manage"
)

// newNodesLab returns a notifyLab whose cluster has three control planes and three workers, as records only. Its messages name
// each notice by its headline and its servers.
func newNodesLab(t *testing.T) *notifyLab {
	t.Helper()
	l := newNotifyLab(t, fleet.Notifier{Name: "all"})
	l.describe = func(n fleet.Notice) string {
		return strings.TrimSpace(n.Headline + " " + strings.Join(nodeName.FindAllString(n.Text, -1), " "))
	}
	account, err := l.Store.CreateAccount(t.Context(), fleet.Account{Name: "home", Provider: fleet.Manual})
	must(t, err)
	var health fleet.ClusterHealth
	for _, name := range []string{"cp-1", "cp-2", "cp-3", "w-1", "w-2", "w-3"} {
		s, err := l.Store.AddServer(t.Context(), fleet.Server{Name: name, ProviderID: name, Provider: fleet.Manual, AccountID: account.ID})
		must(t, err)
		_, err = l.Store.Assign(t.Context(), s.ID, fleet.Assignment{ClusterID: l.cluster.ID, Role: fleet.GuessRole(name)})
		must(t, err)
		must(t, l.Store.SetState(t.Context(), s.ID, fleet.Known, fleet.Ready))
		if fleet.GuessRole(name) == fleet.ControlPlane {
			health.Members = append(health.Members, fleet.EtcdMember{Name: name, Running: true})
		}
	}
	must(t, l.Store.SetClusterHealth(t.Context(), l.cluster.ID, health))
	must(t, l.Store.MarkBootstrapped(t.Context(), l.cluster.ID, time.Now()))
	return l
}

var nodeName = regexp.MustCompile(`\b(cp|w)-\d`)

// silence records confirmed faults for nodes that do not answer.
func (l *notifyLab) silence(names ...string) {
	l.t.Helper()
	for _, name := range names {
		fault := fleet.Fault{ServerID: l.server(l.t, name).ID, Node: name, Check: fleet.FaultTalos, Urgent: true, Since: time.Now()}
		must(l.t, l.Store.UpdateFaults(l.t.Context(), l.cluster.ID, []fleet.Fault{fault}, nil, nil))
	}
}

// recover ends the faults of nodes, or of the whole cluster for "".
func (l *notifyLab) recover(names ...string) {
	l.t.Helper()
	all, err := l.Store.OpenFaults(l.t.Context(), l.cluster.ID)
	must(l.t, err)
	for _, f := range all {
		if slices.Contains(names, f.Node) {
			must(l.t, l.Store.UpdateFaults(l.t.Context(), l.cluster.ID, nil, nil, []string{f.ID}))
		}
	}
}

func TestEachOutageIsSentAndResolved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newNodesLab(t)
		l.silence("cp-1")
		l.wantMessages("one control plane fails", 5*time.Minute, "all: +prod is running with one node fewer cp-1")
		blip := fleet.Fault{Check: fleet.FaultAPI, Urgent: true, Stage: fleet.StageSeen, Since: time.Now()}
		must(t, l.Store.UpdateFaults(t.Context(), l.cluster.ID, []fleet.Fault{blip}, nil, nil))
		l.wantMessages("one check of the API fails", time.Minute)
		l.recover("")
		for range 2 {
			l.silence("cp-2")
			l.beginFault(fleet.FaultAPI, true)
			l.wantMessages("the quorum is lost", 5*time.Minute, "all: +prod is down cp-1 cp-2")
			l.recover("cp-2", "")
			l.wantMessages("the quorum is back", 5*time.Minute, "all: -prod is down cp-1 cp-2")
		}
		l.recover("cp-1")
		l.wantMessages("all are back", 5*time.Minute, "all: -prod is running with one node fewer cp-1")
	})
}

func TestOnlyANewServerInAGroupIsSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newNodesLab(t)
		l.silence("w-1", "w-2", "w-3")
		l.wantMessages("three fail", 5*time.Minute, "all: +prod is running with 3 nodes fewer w-1 w-2 w-3")
		l.recover("w-1", "w-2")
		l.wantMessages("the oldest recover", 5*time.Minute)
		l.silence("cp-1")
		l.wantMessages("another fails", 5*time.Minute, "all: +prod is running with 2 nodes fewer cp-1 w-3")
		l.recover("cp-1")
		l.silence("w-1")
		l.wantMessages("one fails again", 30*time.Minute)
		l.wantMessages("and stays down", 30*time.Minute, "all: +prod is running with 2 nodes fewer w-1 w-3")
	})
}

func TestANodeThatTurnsOutToBeOffIsNeitherOverNorNew(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newNodesLab(t)
		l.silence("w-1")
		l.wantMessages("it is silent", 5*time.Minute, "all: +prod is running with one node fewer w-1")
		s := l.server(t, "w-1")
		must(t, l.Store.SetProviderStatus(t.Context(), s.ID, s.Name, s.Status, fleet.PowerOff, false, time.Now()))
		l.wantMessages("it is off", 5*time.Minute)

		status, err := manage.LoadFleetStatus(t.Context(), l.Store)
		must(t, err)
		if cond := status.ServerCondition(s); cond.Reason != "It is powered off" || cond.Code != condition.NotReady {
			t.Errorf("while its state is still %s, its condition is %+v", s.State, cond)
		}
		l.recover("w-1")
		l.wantMessages("it is back", 5*time.Minute, "all: -prod is running with one node fewer w-1")
	})
}

func TestNoticesOfAnEarlierReleaseLastAsLongAsTheirProblems(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newNodesLab(t)
		op := fleet.Operation{ID: fleet.NewID(), Kind: "cluster.backup", Actor: "test", ClusterID: l.cluster.ID}
		must(t, l.Store.CreateOperation(t.Context(), op, []byte("{}")))
		l.askQuestion(op.ID, "Which disk?")
		l.silence("cp-1")
		l.beginFault(fleet.FaultEtcd, true)
		l.beginFault("disk", false)

		prefix := "trouble/" + l.cluster.ID + "/"
		must(t, l.Store.UpdateNotices(t.Context(), []fleet.Notice{
			{Key: "operation/" + op.ID + "/choose the disk", Headline: "question", Severity: time.Now().UnixMicro()},
			{Key: prefix + "//disk", Headline: "disk"},
			{Key: prefix + "//etcd", Headline: "etcd", Urgent: true},
			{Key: prefix + l.server(t, "cp-1").ID + "/cp-1/talos", Headline: "talos", Urgent: true},
		}, nil))
		l.wantMessages("only the earlier notices are sent", 5*time.Minute, "all: +question +disk +etcd +talos")
		l.recover("cp-1", "")
		l.wantMessages("the faults end", 5*time.Minute, "all: -disk -etcd -talos")
	})
}

func TestAnOperationRecordsWhenItWasResumed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newNotifyLab(t)
		op := fleet.Operation{ID: fleet.NewID(), Kind: "cluster.backup", Actor: "test", ClusterID: l.cluster.ID}
		must(t, l.Store.CreateOperation(t.Context(), op, []byte("{}")))
		l.askQuestion(op.ID, "Which disk?")
		time.Sleep(time.Hour)
		l.askQuestion(op.ID, "May it be overwritten?")
		if op, err := l.Store.Operation(t.Context(), op.ID); err != nil || !op.ResumedAt.Equal(time.Now()) {
			t.Errorf("it was resumed at %s, %v", op.ResumedAt, err)
		}
	})
}
