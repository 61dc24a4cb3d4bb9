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

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// people write down what they are told.
type people struct {
	*lab
	t       *testing.T
	cluster fleet.Cluster
	mu      sync.Mutex
	told    []string
	deaf    bool
}

func newPeople(t *testing.T, who ...fleet.Notifier) *people {
	t.Helper()
	p := &people{lab: newLab(t), t: t}
	for _, n := range who {
		n.Kind, n.Address = fleet.Slack, "https://chat.example.com/x"
		_, err := p.Store.CreateNotifier(t.Context(), n)
		must(t, err)
	}
	var err error
	p.cluster, err = p.Store.CreateCluster(t.Context(), fleet.Cluster{Name: "prod"})
	must(t, err)
	p.Tell = func(_ context.Context, n fleet.Notifier, begun, over []fleet.Notice) error {
		p.mu.Lock()
		defer p.mu.Unlock()
		if p.deaf {
			return errors.New("nobody hears")
		}
		line := n.Name + ":"
		for _, n := range begun {
			line += " +" + n.Text
			if n.Node != "" {
				line += " (" + n.Node + ")"
			}
		}
		for _, n := range over {
			line += " -" + n.Text
		}
		p.told = append(p.told, line)
		return nil
	}
	return p
}

// begin notes a trouble, end that it is over.
func (p *people) begin(check string, urgent bool) {
	p.t.Helper()
	must(p.t, p.Store.NoteTroubles(p.t.Context(), p.cluster.ID, []fleet.Fault{{Check: check, Reason: check, Urgent: urgent, Since: time.Now()}}, nil, nil))
}

func (p *people) end(check string) {
	p.t.Helper()
	must(p.t, p.Store.NoteTroubles(p.t.Context(), p.cluster.ID, nil, nil, []string{p.trouble(check).ID}))
}

// change notes that a trouble is another by now.
func (p *people) change(check, why string, urgent bool) {
	p.t.Helper()
	t := p.trouble(check)
	t.Reason, t.Urgent = why, urgent
	must(p.t, p.Store.NoteTroubles(p.t.Context(), p.cluster.ID, nil, []fleet.Fault{t}, nil))
}

func (p *people) trouble(check string) fleet.Fault {
	p.t.Helper()
	all, err := p.Store.Troubles(p.t.Context(), p.cluster.ID, time.Time{})
	must(p.t, err)
	i := slices.IndexFunc(all, func(t fleet.Fault) bool { return t.Check == check })
	if i < 0 {
		p.t.Fatalf("there is no trouble %q", check)
	}
	return all[i]
}

// asks has an operation ask something, after the answer to what it asked before.
func (p *people) asks(id, title string) {
	p.t.Helper()
	must(p.t, p.Store.RequestOperation(p.t.Context(), id, func(fleet.Operation) (workflow.Change, error) { return workflow.Change{State: fleet.Pending}, nil }))
	claim, err := p.Store.ClaimOperation(p.t.Context(), id, "test", time.Now(), time.Minute)
	must(p.t, err)
	step := "choose the disk"
	change := workflow.Change{State: fleet.Asking, Step: &step, Question: &fleet.Question{Text: title, Title: title}, Release: true}
	must(p.t, p.Store.WriteOperation(p.t.Context(), id, claim.Revision, change))
}

// wants lets so much time go by, with a look every half minute, and compares what was told meanwhile.
func (p *people) wants(why string, d time.Duration, want ...string) {
	p.t.Helper()
	for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(30 * time.Second) {
		if err := p.Notify(p.t.Context()); err != nil && !p.deaf {
			p.t.Fatal(err)
		}
	}
	if got := strings.Join(p.told, "\n"); got != strings.Join(want, "\n") {
		p.t.Errorf("%s: they were told\n%s\nand not\n%s", why, got, strings.Join(want, "\n"))
	}
	p.told = nil
}

func TestPeopleAreToldOnceAndWhenItIsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPeople(t, fleet.Notifier{Name: "all"}, fleet.Notifier{Name: "asleep", QuietHours: []string{"daily 00:00-24:00"}})
		p.wants("nothing is wrong", time.Minute)
		p.begin("disk", false)
		p.begin("quorum", true)
		p.wants("two things begin", time.Hour, "all: +disk +quorum", "asleep: +quorum")
		p.end("quorum")
		p.wants("one is over", time.Minute)
		p.wants("and stays so", time.Hour, "all: -quorum", "asleep: -quorum")

		for range 100 {
			p.end("disk")
			p.wants("it goes", time.Minute)
			p.begin("disk", false)
			p.wants("and comes", time.Minute)
		}
		p.end("disk")
		p.wants("at last", time.Hour, "all: -disk")
	})
}

func TestWhatGetsWorseIsToldAgainOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPeople(t, fleet.Notifier{Name: "all"})
		p.begin("disk", false)
		p.wants("it fills", 10*time.Minute, "all: +disk")
		p.change("disk", "88 %", false)
		p.wants("a number moves", 2*time.Hour)
		for range 3 {
			p.change("disk", "96 %", true)
			p.wants("it gets urgent", 10*time.Minute, "all: +96 %")
			p.change("disk", "94 %", false)
			p.wants("and less so", 10*time.Minute)
			p.change("disk", "97 %", true)
			p.wants("and urgent again", 10*time.Minute)
			p.end("disk")
			p.wants("it is over", 10*time.Minute, "all: -97 %")
			p.begin("disk", false)
			p.wants("it comes back", 2*time.Hour, "all: +disk")
		}
		p.end("disk")
		p.wants("it is over", 10*time.Minute, "all: -disk")
		p.begin("disk", true)
		p.wants("it comes back at once, and is worse", 10*time.Minute, "all: +disk")
	})
}

// What is said of etcd and of drills is urgent, or is not, from the beginning. It gets worse all the same.
func TestALostQuorumIsWorseThanALostMember(t *testing.T) {
	running := func(n int) (all []etcd.Member) {
		for i := range 3 {
			m := etcd.Member{}
			if i < n {
				m.State = "Running"
			}
			all = append(all, m)
		}
		return all
	}
	grade := func(n int) int64 { return operation.ClusterReport{Members: running(n)}.Faults()[0].Severity() }
	if grade(2) != 1 || grade(1) != 2 {
		t.Errorf("with two members it is %d, with one %d", grade(2), grade(1))
	}
	untried := fleet.Fault{Reason: "nobody has ever tried whether a backup brings it back"}
	failed := fleet.Fault{Reason: "the drill of 2027-01-31 12:00 with one of its backups has failed: x"}
	if untried.Severity() != 0 || failed.Severity() != 1 {
		t.Errorf("without a drill it is %d, after one that failed %d", untried.Severity(), failed.Severity())
	}
}

func TestEveryQuestionIsTold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPeople(t, fleet.Notifier{Name: "all"})
		op := fleet.Operation{ID: fleet.NewID(), Kind: "cluster.backup", Actor: "test", ClusterID: p.cluster.ID}
		must(t, p.Store.CreateOperation(t.Context(), op, []byte("{}")))
		p.asks(op.ID, "Which disk?")
		p.wants("it asks", time.Hour, "all: +backup asks: Which disk?")
		p.asks(op.ID, "May it be overwritten?")
		p.wants("it asks something else", time.Hour, "all: +backup asks: May it be overwritten?")
	})
}

func TestWhoWasToldOfSomethingIsToldThatItIsOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPeople(t, fleet.Notifier{Name: "urgent", UrgentOnly: true}, fleet.Notifier{Name: "weekdays", QuietHours: []string{"Sat-Sun 00:00-24:00"}})
		time.Sleep(time.Until(time.Date(2000, 1, 7, 23, 0, 0, 0, time.UTC))) // a Friday
		p.begin("disk", true)
		p.wants("it is urgent", 30*time.Minute, "urgent: +disk", "weekdays: +disk")
		p.change("disk", "90 %", false)
		p.wants("and less so", time.Hour)
		p.end("disk")
		p.wants("it is over on a Saturday", time.Hour, "urgent: -90 %")
		p.begin("other", false) // so that something is written down on Sunday
		p.wants("it is Sunday", 30*time.Hour)
		p.end("other")
		p.wants("it is Monday", 18*time.Hour, "weekdays: -90 %")
		p.wants("all were told", time.Hour)
		p.begin("another", false)
		p.wants("what all know is forgotten", 25*time.Hour, "weekdays: +another")
		p.end("another")
		p.wants("it is over", time.Hour, "weekdays: -another")
		if all, err := p.Store.Notices(t.Context()); err != nil || len(all) != 1 {
			t.Errorf("there still are %v, %v", all, err)
		}
	})
}

// What is alike of several nodes can be said in one line then.
func TestATroubleOfANodeNamesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPeople(t, fleet.Notifier{Name: "all"})
		full := fleet.Fault{Node: "w-1", Check: "disk /var", Reason: "/var is 86 % full", Since: time.Now()}
		must(t, p.Store.NoteTroubles(t.Context(), p.cluster.ID, []fleet.Fault{full}, nil, nil))
		p.wants("its disk fills", time.Minute, "all: +node w-1: /var is 86 % full (w-1)")
	})
}

func TestWhatComesBackBeginsThen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPeople(t, fleet.Notifier{Name: "all"})
		var lasted []time.Duration
		p.Tell = func(_ context.Context, _ fleet.Notifier, _, over []fleet.Notice) error {
			for _, n := range over {
				lasted = append(lasted, n.Until.Sub(n.Since).Round(time.Minute))
			}
			return nil
		}
		for range 2 {
			p.begin("node", false)
			p.wants("it begins", 5*time.Minute)
			p.end("node")
			p.wants("it goes for a moment", time.Minute)
			p.begin("node", false)
			p.wants("it was not over", 4*time.Minute)
			p.end("node")
			p.wants("it is over", 20*time.Hour)
		}
		if want := []time.Duration{10 * time.Minute, 10 * time.Minute}; !slices.Equal(lasted, want) {
			t.Errorf("it lasted %v, and not %v", lasted, want)
		}
	})
}

func TestWhatComesAgainIsNotToldMoreThanOnceAnHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPeople(t, fleet.Notifier{Name: "all"})
		p.begin("node", false)
		p.wants("it begins", 10*time.Minute, "all: +node")
		p.end("node")
		p.wants("it is over", 10*time.Minute, "all: -node")
		p.begin("node", false)
		p.wants("it is there again", 30*time.Minute)
		p.wants("and stays", time.Hour, "all: +node")
	})
}

func TestAMessageThatIsNotTakenComesLater(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPeople(t, fleet.Notifier{Name: "all"})
		p.deaf = true
		p.begin("one", false)
		p.wants("nobody hears", 10*time.Minute)
		all, err := p.Store.Notifiers(t.Context())
		must(t, err)
		if all[0].Problem != "nobody hears" {
			t.Errorf("the problem is %q", all[0].Problem)
		}
		p.begin("two", false)
		p.deaf = false
		p.wants("they hear again", 10*time.Minute, "all: +one +two")
		if all, err = p.Store.Notifiers(t.Context()); err != nil || all[0].Problem != "" {
			t.Errorf("the problem is still %q, %v", all[0].Problem, err)
		}
	})
}

func TestSeveralManagersTellOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPeople(t, fleet.Notifier{Name: "all"})
		for i := range 20 {
			p.begin(fmt.Sprint("trouble ", i), false)
		}
		var all sync.WaitGroup
		for range 8 {
			all.Go(func() { must(t, p.Notify(t.Context())) })
		}
		all.Wait()
		if text := strings.Join(p.told, "\n"); strings.Count(text, "+") != 20 {
			t.Errorf("they were told %d things:\n%s", strings.Count(text, "+"), text)
		}
	})
}

// A provider is silent for a moment now and then: one listing that fails is nobody's trouble, two are.
func TestAnAccountIsToldOfOnceItFailsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPeople(t, fleet.Notifier{Name: "all"})
		a, err := p.Store.CreateAccount(t.Context(), fleet.Account{Name: "robot", Provider: fleet.HetznerRobot, User: login, Password: password})
		must(t, err)
		lists := func(problem string) {
			t.Helper()
			must(t, p.Store.AccountChecked(t.Context(), a.ID, time.Now(), problem))
		}
		for range 3 {
			lists("503")
			p.wants("it fails", 10*time.Minute)
			lists("")
			p.wants("and is well", 10*time.Minute)
		}
		lists("503")
		p.wants("it fails", 10*time.Minute)
		lists("503 again")
		p.wants("and again", 10*time.Minute, "all: +503 again")
		lists("503")
		p.wants("and stays so", 10*time.Minute)
		lists("")
		p.wants("it is well at last", 10*time.Minute, "all: -503")
	})
}

// One failed listing in quiet hours hides neither the end of what was told before, nor what begins later.
func TestAFailedListingHidesNoEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPeople(t, fleet.Notifier{Name: "day", QuietHours: []string{"daily 22:00-07:00"}})
		a, err := p.Store.CreateAccount(t.Context(), fleet.Account{Name: "robot", Provider: fleet.HetznerRobot, User: login, Password: password})
		must(t, err)
		lists := func(problem string) {
			t.Helper()
			must(t, p.Store.AccountChecked(t.Context(), a.ID, time.Now(), problem))
		}
		time.Sleep(21 * time.Hour) // it is 21:00
		lists("503")
		p.wants("it fails", 10*time.Minute)
		lists("503")
		p.wants("and again", 2*time.Hour, "day: +503")
		lists("")
		p.wants("it is well in the night", 4*time.Hour)
		lists("502")
		p.wants("it fails once", 10*time.Minute)
		lists("")
		p.wants("and is well in the morning", 6*time.Hour, "day: -502")
		lists("504")
		p.wants("it fails", 10*time.Minute)
		lists("504")
		p.wants("and again", 10*time.Minute, "day: +504")
	})
}
