package reconcile_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// notifyLab is a lab that records the messages sent to its notifiers.
type notifyLab struct {
	*lab
	t            *testing.T
	cluster      fleet.Cluster
	mu           sync.Mutex
	sent         []string
	failDelivery bool
	describe     func(fleet.Notice) string
}

func newNotifyLab(t *testing.T, notifiers ...fleet.Notifier) *notifyLab {
	t.Helper()
	l := &notifyLab{lab: newLab(t), t: t, describe: shortText}
	for _, n := range notifiers {
		n.Kind, n.Address = fleet.Slack, "https://chat.example.com/x"
		_, err := l.Store.CreateNotifier(t.Context(), n)
		must(t, err)
	}
	var err error
	l.cluster, err = l.Store.CreateCluster(t.Context(), fleet.Cluster{Name: "prod"})
	must(t, err)
	l.Send = func(_ context.Context, n fleet.Notifier, begun, over []fleet.Notice) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.failDelivery {
			return errors.New("nobody hears")
		}
		line := n.Name + ":"
		for _, n := range begun {
			line += " +" + l.describe(n)
		}
		for _, n := range over {
			line += " -" + l.describe(n)
		}
		l.sent = append(l.sent, line)
		return nil
	}
	return l
}

// shortText returns the last sentence of a notice in lower case, which is the reason that the tests gave it.
func shortText(n fleet.Notice) string {
	sentences := strings.Split(strings.TrimSuffix(n.Text, "."), ". ")
	return strings.ToLower(sentences[len(sentences)-1])
}

func (l *notifyLab) beginFault(check string, urgent bool) {
	l.t.Helper()
	must(l.t, l.Store.UpdateFaults(l.t.Context(), l.cluster.ID, []fleet.Fault{{Check: check, Reason: check, Urgent: urgent, Since: time.Now()}}, nil, nil))
}

func (l *notifyLab) endFault(check string) {
	l.t.Helper()
	must(l.t, l.Store.UpdateFaults(l.t.Context(), l.cluster.ID, nil, nil, []string{l.findFault(check).ID}))
}

func (l *notifyLab) changeFault(check, reason string, urgent bool) {
	l.t.Helper()
	fault := l.findFault(check)
	fault.Reason, fault.Urgent = reason, urgent
	must(l.t, l.Store.UpdateFaults(l.t.Context(), l.cluster.ID, nil, []fleet.Fault{fault}, nil))
}

func (l *notifyLab) findFault(check string) fleet.Fault {
	l.t.Helper()
	all, err := l.Store.Faults(l.t.Context(), l.cluster.ID, time.Time{})
	must(l.t, err)
	i := slices.IndexFunc(all, func(fault fleet.Fault) bool { return fault.Check == check })
	if i < 0 {
		l.t.Fatalf("there is no trouble %q", check)
	}
	return all[i]
}

// askQuestion makes an operation ask a question, as if its previous one had been answered.
func (l *notifyLab) askQuestion(id, title string) {
	l.t.Helper()
	must(l.t, l.Store.UpdateAndFence(l.t.Context(), id, func(fleet.Operation) (workflow.Change, error) { return workflow.Change{State: fleet.Pending}, nil }))
	claim, err := l.Store.ClaimOperation(l.t.Context(), id, "test", time.Now(), time.Minute)
	must(l.t, err)
	step := "choose the disk"
	change := workflow.Change{State: fleet.Asking, Step: &step, Question: &fleet.Question{Text: title, Title: title}, Release: true}
	must(l.t, l.Store.WriteOperation(l.t.Context(), id, claim.Revision, change))
}

// wantMessages lets d pass, calling Notify every half minute, and checks the messages that were sent.
func (l *notifyLab) wantMessages(when string, d time.Duration, want ...string) {
	l.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(30 * time.Second) {
		if err := l.Notify(l.t.Context()); err != nil && !l.failDelivery {
			l.t.Fatal(err)
		}
	}
	if got := strings.Join(l.sent, "\n"); got != strings.Join(want, "\n") {
		l.t.Errorf("%s: they were told\n%s\nand not\n%s", when, got, strings.Join(want, "\n"))
	}
	l.sent = nil
}

func TestANoticeIsSentOnceAndAgainWhenResolved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newNotifyLab(t, fleet.Notifier{Name: "all"}, fleet.Notifier{Name: "asleep", QuietHours: []string{"daily 00:00-24:00"}})
		p.wantMessages("nothing is wrong", time.Minute)
		p.beginFault("disk", false)
		p.beginFault("quorum", true)
		p.wantMessages("two things begin", time.Hour, "all: +disk +quorum", "asleep: +quorum")
		p.endFault("quorum")
		p.wantMessages("one is over", time.Minute)
		p.wantMessages("and stays so", time.Hour, "all: -quorum", "asleep: -quorum")

		for range 100 {
			p.endFault("disk")
			p.wantMessages("it goes", time.Minute)
			p.beginFault("disk", false)
			p.wantMessages("and comes", time.Minute)
		}
		p.endFault("disk")
		p.wantMessages("at last", time.Hour, "all: -disk")
	})
}

func TestANoticeThatGetsWorseIsResentOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newNotifyLab(t, fleet.Notifier{Name: "all"})
		p.beginFault("disk", false)
		p.wantMessages("it fills", 10*time.Minute, "all: +disk")
		p.changeFault("disk", "88 %", false)
		p.wantMessages("a number moves", 2*time.Hour)
		for range 3 {
			p.changeFault("disk", "96 %", true)
			p.wantMessages("it gets urgent", 10*time.Minute, "all: +96 %")
			p.changeFault("disk", "94 %", false)
			p.wantMessages("and less so", 10*time.Minute)
			p.changeFault("disk", "97 %", true)
			p.wantMessages("and urgent again", 10*time.Minute)
			p.endFault("disk")
			p.wantMessages("it is over", 10*time.Minute, "all: -97 %")
			p.beginFault("disk", false)
			p.wantMessages("it comes back", 2*time.Hour, "all: +disk")
		}
		p.endFault("disk")
		p.wantMessages("it is over", 10*time.Minute, "all: -disk")
		p.beginFault("disk", true)
		p.wantMessages("it comes back at once, and is worse", 10*time.Minute, "all: +disk")
	})
}

func TestEveryQuestionIsNotified(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newNotifyLab(t, fleet.Notifier{Name: "all"})
		op := fleet.Operation{ID: fleet.NewID(), Kind: "cluster.backup", Actor: "test", ClusterID: p.cluster.ID}
		must(t, p.Store.CreateOperation(t.Context(), op, []byte("{}")))
		p.askQuestion(op.ID, "Which disk?")
		p.wantMessages("it asks", time.Hour, "all: +which disk?")
		p.askQuestion(op.ID, "May it be overwritten?")
		p.wantMessages("it asks something else", time.Hour, "all: +may it be overwritten?")
	})
}

func TestTheNoticeOfAnOperationNamesItsServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newNotifyLab(t, fleet.Notifier{Name: "all"})
		account, err := p.Store.CreateAccount(t.Context(), fleet.Account{Name: "home", Provider: fleet.Manual})
		must(t, err)
		s, err := p.Store.AddServer(t.Context(), fleet.Server{Name: "basement", Provider: fleet.Manual, AccountID: account.ID})
		must(t, err)
		op := fleet.Operation{ID: fleet.NewID(), Kind: "server.install", Actor: "test", ServerID: s.ID, ClusterID: p.cluster.ID}
		must(t, p.Store.CreateOperation(t.Context(), op, []byte("{}")))
		var subjects []string
		p.Send = func(_ context.Context, _ fleet.Notifier, begun, _ []fleet.Notice) error {
			for _, n := range begun {
				subjects = append(subjects, n.Subject)
			}
			return nil
		}
		p.askQuestion(op.ID, "Which disk?")
		p.wantMessages("it asks", time.Hour)
		if !slices.Equal(subjects, []string{"basement"}) {
			t.Errorf("the subjects are %q", subjects)
		}
	})
}

func TestANotifierThatGotANoticeGetsItsEnd(t *testing.T) {
	tier.Integration(t, tier.Slow)
	synctest.Test(t, func(t *testing.T) {
		p := newNotifyLab(t, fleet.Notifier{Name: "urgent", UrgentOnly: true}, fleet.Notifier{Name: "weekdays", QuietHours: []string{"Sat-Sun 00:00-24:00"}})
		time.Sleep(time.Until(time.Date(2000, 1, 7, 23, 0, 0, 0, time.UTC))) // a Friday
		p.beginFault("disk", true)
		p.wantMessages("it is urgent", 30*time.Minute, "urgent: +disk", "weekdays: +disk")
		p.changeFault("disk", "90 %", false)
		p.wantMessages("and less so", time.Hour)
		p.endFault("disk")
		p.wantMessages("it is over on a Saturday", time.Hour, "urgent: -90 %")
		p.beginFault("other", false) // so that something is recorded on Sunday
		p.wantMessages("it is Sunday", 30*time.Hour)
		p.endFault("other")
		p.wantMessages("it is Monday", 18*time.Hour, "weekdays: -90 %")
		p.wantMessages("all were told", time.Hour)
		p.beginFault("another", false)
		p.wantMessages("what all know is forgotten", 25*time.Hour, "weekdays: +another")
		p.endFault("another")
		p.wantMessages("it is over", time.Hour, "weekdays: -another")
		if all, err := p.Store.Notices(t.Context()); err != nil || len(all) != 1 {
			t.Errorf("there still are %v, %v", all, err)
		}
	})
}

func TestTheSameFaultOfSeveralNodesIsOneNotice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newNotifyLab(t, fleet.Notifier{Name: "all"})
		for _, step := range [][2]string{{"w-1", "all: +w-1 has been cordoned"}, {"w-2", "all: +w-1 and w-2 have been cordoned"}} {
			cordon := fleet.Fault{ServerID: step[0], Node: step[0], Check: fleet.FaultCordon, Since: time.Now()}
			must(t, p.Store.UpdateFaults(t.Context(), p.cluster.ID, []fleet.Fault{cordon}, nil, nil))
			p.wantMessages(step[0]+" is cordoned", 10*time.Minute, step[1]+" since 00:00 utc")
		}
	})
}

func TestAReturningNoticeGetsANewStartTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newNotifyLab(t, fleet.Notifier{Name: "all"})
		var lasted []time.Duration
		p.Send = func(_ context.Context, _ fleet.Notifier, _, over []fleet.Notice) error {
			for _, n := range over {
				lasted = append(lasted, n.Until.Sub(n.Since).Round(time.Minute))
			}
			return nil
		}
		for range 2 {
			p.beginFault("node", false)
			p.wantMessages("it begins", 5*time.Minute)
			p.endFault("node")
			p.wantMessages("it goes for a moment", time.Minute)
			p.beginFault("node", false)
			p.wantMessages("it was not over", 4*time.Minute)
			p.endFault("node")
			p.wantMessages("it is over", 20*time.Hour)
		}
		if want := []time.Duration{10 * time.Minute, 10 * time.Minute}; !slices.Equal(lasted, want) {
			t.Errorf("it lasted %v, and not %v", lasted, want)
		}
	})
}

func TestARecurringNoticeIsSentAtMostOnceAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newNotifyLab(t, fleet.Notifier{Name: "all"})
		p.beginFault("node", false)
		p.wantMessages("it begins", 10*time.Minute, "all: +node")
		p.endFault("node")
		p.wantMessages("it is over", 10*time.Minute, "all: -node")
		p.beginFault("node", false)
		p.wantMessages("it is there again", 30*time.Minute)
		p.wantMessages("and stays", time.Hour, "all: +node")
	})
}

func TestAnUndeliveredMessageIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newNotifyLab(t, fleet.Notifier{Name: "all"})
		p.failDelivery = true
		p.beginFault("one", false)
		p.wantMessages("nobody hears", 10*time.Minute)
		all, err := p.Store.Notifiers(t.Context())
		must(t, err)
		if all[0].Problem != "nobody hears" {
			t.Errorf("the problem is %q", all[0].Problem)
		}
		p.beginFault("two", false)
		p.failDelivery = false
		p.wantMessages("they hear again", 10*time.Minute, "all: +one +two")
		if all, err = p.Store.Notifiers(t.Context()); err != nil || all[0].Problem != "" {
			t.Errorf("the problem is still %q, %v", all[0].Problem, err)
		}
	})
}

func TestSeveralManagersNotifyOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newNotifyLab(t, fleet.Notifier{Name: "all"})
		for i := range 20 {
			p.beginFault(fmt.Sprint("trouble ", i), false)
		}
		var all sync.WaitGroup
		for range 8 {
			all.Go(func() { must(t, p.Notify(t.Context())) })
		}
		all.Wait()
		if text := strings.Join(p.sent, "\n"); strings.Count(text, "+") != 20 {
			t.Errorf("they were told %d things:\n%s", strings.Count(text, "+"), text)
		}
	})
}

// Providers fail briefly now and then. One failed listing notifies no one; two do.
func TestAnAccountIsReportedAfterItsSecondFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newNotifyLab(t, fleet.Notifier{Name: "all"})
		a, err := p.Store.CreateAccount(t.Context(), fleet.Account{Name: "robot", Provider: fleet.HetznerRobot, User: login, Password: password})
		must(t, err)
		lists := func(problem string) {
			t.Helper()
			must(t, p.Store.RecordAccountCheck(t.Context(), a.ID, time.Now(), problem))
		}
		for range 3 {
			lists("503")
			p.wantMessages("it fails", 10*time.Minute)
			lists("")
			p.wantMessages("and is well", 10*time.Minute)
		}
		lists("503")
		p.wantMessages("it fails", 10*time.Minute)
		lists("503 again")
		p.wantMessages("and again", 10*time.Minute, "all: +503 again")
		lists("503")
		p.wantMessages("and stays so", 10*time.Minute)
		lists("")
		p.wantMessages("it is well at last", 10*time.Minute, "all: -503")
	})
}

// One failed listing in quiet hours hides neither the end of an earlier notice nor a later one.
func TestAFailedListingHidesNoResolution(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newNotifyLab(t, fleet.Notifier{Name: "day", QuietHours: []string{"daily 22:00-07:00"}})
		a, err := p.Store.CreateAccount(t.Context(), fleet.Account{Name: "robot", Provider: fleet.HetznerRobot, User: login, Password: password})
		must(t, err)
		lists := func(problem string) {
			t.Helper()
			must(t, p.Store.RecordAccountCheck(t.Context(), a.ID, time.Now(), problem))
		}
		time.Sleep(21 * time.Hour) // it is 21:00
		lists("503")
		p.wantMessages("it fails", 10*time.Minute)
		lists("503")
		p.wantMessages("and again", 2*time.Hour, "day: +503")
		lists("")
		p.wantMessages("it is well in the night", 4*time.Hour)
		lists("502")
		p.wantMessages("it fails once", 10*time.Minute)
		lists("")
		p.wantMessages("and is well in the morning", 6*time.Hour, "day: -503")
		lists("504")
		p.wantMessages("it fails", 10*time.Minute)
		lists("504")
		p.wantMessages("and again", 10*time.Minute, "day: +504")
	})
}
