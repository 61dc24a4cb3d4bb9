package operation_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// as returns the context of a request by a person, who is created on first use.
func as(t *testing.T, l *operationtest.Lab, name string, role rights.Role) context.Context {
	t.Helper()
	p, err := l.Store.Person(t.Context(), name)
	if err != nil {
		p, err = l.Store.CreatePerson(t.Context(), store.Person{Name: name, Roles: rights.Set{{Level: rights.Level{Role: role}}}})
	}
	check(t, err)
	return rights.WithCaller(t.Context(), &rights.Caller{PersonID: p.ID, Person: p.Name, Rights: p.Rights()})
}

// requireApproval switches on the approvals of prod, and returns the requests of two administrators.
func requireApproval(t *testing.T, l *operationtest.Lab) (anna, ben context.Context) {
	t.Helper()
	anna, ben = as(t, l, "anna", rights.Administrator), as(t, l, "ben", rights.Administrator)
	check(t, l.Ops.RequireApproval(anna, "anna", l.ClusterRecord(t), true))
	return anna, ben
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantRefusal(t *testing.T, what string, err error, kind fleet.Kind, text string) {
	t.Helper()
	if err == nil || fleet.KindOf(err) != kind || !strings.Contains(err.Error(), text) {
		t.Fatalf("%s: %v, want %s with %q", what, err, kind, text)
	}
}

func waitForApproval(t *testing.T, l *operationtest.Lab, id string) fleet.Operation {
	t.Helper()
	op := l.Wait(t, id, 2*time.Minute)
	if !verb.AwaitsApproval(op) {
		t.Fatalf("%s is %s at %q: %s%s", op.Kind, op.State, op.Step, op.Error, op.Question.Text)
	}
	return op
}

func startReset(ctx context.Context, t *testing.T, l *operationtest.SmallLab, options string) fleet.Operation {
	t.Helper()
	op, err := l.Ops.Start(ctx, "anna", verb.Reset.Kind, "worker-1", []byte(options))
	check(t, err)
	return waitForApproval(t, l.Lab, op.ID)
}

// waitForRequest returns the newest request for the approval of a change.
func waitForRequest(t *testing.T, l *operationtest.Lab) fleet.Operation {
	t.Helper()
	all, err := l.Store.Operations(t.Context(), store.OperationFilter{Kind: verb.Request.Kind, Limit: 1})
	if err != nil || len(all) == 0 {
		t.Fatalf("no request: %v", err)
	}
	return waitForApproval(t, l, all[0].ID)
}

func wantWipes(t *testing.T, l *operationtest.SmallLab, want int) {
	t.Helper()
	l.Mu.Lock()
	defer l.Mu.Unlock()
	if got := l.Node("worker-1").WipeCount[0]; got != want {
		t.Fatalf("worker-1 was wiped %d times, want %d", got, want)
	}
}

// auditMarks returns the actions and marks of the marked entries of the audit log, except outcomes.
func auditMarks(t *testing.T, l *operationtest.Lab) (text string) {
	t.Helper()
	all, err := l.Store.AuditEntries(t.Context(), store.AuditFilter{})
	check(t, err)
	for _, e := range all {
		if e.Mark != "" && e.Outcome == "" {
			text += e.Person + " " + e.Action + ": " + e.Mark + "\n"
		}
	}
	return text
}

func TestNothingIsWipedBeforeASecondPersonSaysYes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmallWithoutFaults(t)
		l.StartManager(t)
		anna, ben := requireApproval(t, l.Lab)
		op := startReset(anna, t, l, `{"yes": true, "volumes": "EPHEMERAL"}`)
		if want := "anna needs approval for the reset of worker-1 (--volumes=EPHEMERAL)."; op.Question.Title != want {
			t.Errorf("it asks %q", op.Question.Text)
		}

		token := *rights.CallerOf(anna)
		token.Token = "ci"
		wantRefusal(t, "her token", l.Ops.Approve(rights.WithCaller(anna, &token), "ci", op.ID, "worker-1"), fleet.Refused, "your own request")
		handed := *rights.CallerOf(ben)
		handed.Token, handed.ForPrograms = "ci", true
		wantRefusal(t, "a token that she gave to him", l.Ops.Approve(rights.WithCaller(ben, &handed), "ci", op.ID, "worker-1"), fleet.Refused, "only a user can approve")
		all, err := l.Ops.ApproveAll(anna, "anna", []string{op.ID}, "worker-1")
		wantRefusal(t, "in bulk", errors.Join(err, all[0].Err), fleet.Refused, "your own request")
		wantRefusal(t, "a skip", l.Ops.SkipStep(anna, "anna", op.ID, op.Step), fleet.Refused, "cannot be skipped")
		wantRefusal(t, "a reader", l.Ops.Approve(as(t, l.Lab, "rita", rights.Reader), "rita", op.ID, "worker-1"), fleet.Forbidden, "administrator")
		wantRefusal(t, "an operator", l.Ops.Approve(as(t, l.Lab, "otto", rights.Operator), "otto", op.ID, "worker-1"), fleet.Forbidden, "administrator")
		wantRefusal(t, "another name", l.Ops.Approve(ben, "ben", op.ID, "worker-2"), fleet.Invalid, "not an accepted answer")
		wantRefusal(t, "alone for another", l.Ops.ContinueAlone(ben, "ben", op.ID, "why not"), fleet.Refused, "you can approve it without an override")

		check(t, l.Ops.Engine.Answer(t.Context(), op.ID, "worker-1", "admin")) // as a replica of the release before does
		waitForApproval(t, l.Lab, op.ID)

		// Who retries a request takes it over.
		check(t, l.Ops.Cancel(anna, "anna", op.ID))
		l.Wait(t, op.ID, time.Minute)
		check(t, l.Ops.Retry(ben, "ben", op.ID))
		waitForApproval(t, l.Lab, op.ID)
		wantRefusal(t, "after his retry", l.Ops.Approve(ben, "ben", op.ID, "worker-1"), fleet.Refused, "your own request")

		l.StartManager(t) // killed while it waits
		l.Sleep(10 * time.Minute)
		wantWipes(t, l, 0)

		l.Crash.WritesLeft.Store(1) // and killed right after the yes
		approvers, errs := []context.Context{anna, as(t, l.Lab, "carl", rights.Administrator)}, make([]error, 2)
		var wg sync.WaitGroup
		for i, ctx := range approvers {
			wg.Go(func() { errs[i] = l.Ops.Approve(ctx, "somebody", op.ID, "worker-1") })
		}
		wg.Wait()
		wantRefusal(t, "two at once", errors.Join(errs...), fleet.Conflict, op.ID)
		l.WaitUntil(t, op.ID, time.Minute, func(fleet.Operation) bool { return l.Crash.Crashed.Load() })
		l.StartManager(t)
		l.WaitSuccessAfterCrashes(t, op.ID)
		wantWipes(t, l, 1)
		if marks := auditMarks(t, l.Lab); strings.Count(marks, "operation.approve: approved by ") != 1 {
			t.Errorf("the audit log marks:\n%s", marks)
		}
	})
}

func TestAYesCountsOnlyForWhatWasShownAndNotForEver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmallWithoutFaults(t)
		l.StartManager(t)
		anna, ben := requireApproval(t, l.Lab)
		op := startReset(anna, t, l, `{"volumes": "EPHEMERAL"}`)

		l.ClockOffset.Store(int64(-2 * time.Hour)) // as if the manager were down for two hours after the yes
		check(t, l.Ops.Engine.Stop(t.Context()))
		check(t, l.Ops.Approve(ben, "ben", op.ID, "worker-1"))
		l.ClockOffset.Store(0)
		l.StartManager(t)
		l.WantLog(t, waitForApproval(t, l.Lab, op.ID), "the approval expired after 1 h")

		l.Mu.Lock()
		l.Pods = append(l.Pods, &operationtest.SmallPod{Name: "database", Node: "worker-1"})
		l.Mu.Unlock()
		check(t, l.Ops.Approve(ben, "ben", op.ID, "worker-1"))
		l.WantLog(t, waitForApproval(t, l.Lab, op.ID), "the approved plan has changed")
		wantWipes(t, l, 0)

		// A cancel takes the yes back.
		check(t, l.Ops.Engine.Stop(t.Context()))
		l.StartEngineCancellingAfter(t, "ask before it begins")
		check(t, l.Ops.Approve(ben, "ben", op.ID, "worker-1"))
		if op = l.Wait(t, op.ID, time.Minute); op.State != fleet.Cancelled {
			t.Fatalf("it is %s at %q", op.State, op.Step)
		}
		wantRefusal(t, "a retry", l.Ops.Retry(anna, "anna", op.ID), fleet.Refused, "continuing the reset of worker-1")
		wantWipes(t, l, 0)
		check(t, l.Ops.Approve(ben, "ben", waitForRequest(t, l.Lab).ID, "prod"))
		check(t, l.Ops.Retry(anna, "anna", op.ID))
		l.WaitSuccess(t, op.ID)
		wantWipes(t, l, 1)
	})
}

func TestOnlyWhatNeedsApprovalHasItsStep(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmallWithoutFaults(t)
		l.StartManager(t)
		wantNoStep := func(op fleet.Operation) {
			t.Helper()
			for _, s := range l.WaitSuccess(t, op.ID).Steps {
				if s.Name == verb.ApprovalStep {
					t.Errorf("%s has the step %q", op.Kind, s.Name)
				}
			}
		}
		wantNoStep(l.Start(t, verb.Reset, "worker-2", `{"yes": true, "volumes": "EPHEMERAL"}`))
		anna, ben := requireApproval(t, l.Lab)
		wantNoStep(l.Start(t, verb.Reboot, "control-plane-2", `{"yes": true}`))

		// An operator may shut down, and so may say yes to it.
		op, err := l.Ops.Start(anna, "anna", verb.Shutdown.Kind, "control-plane-3", []byte(`{"yes": true}`))
		check(t, err)
		if op.Step != verb.ApprovalStep {
			t.Errorf("it is stored at step %q, where the release before would run it", op.Step)
		}
		op = waitForApproval(t, l.Lab, op.ID)
		pending, err := l.Ops.PendingApproval(ben, op)
		if err != nil || pending.Level.Role != rights.Operator {
			t.Errorf("a yes needs %v, %v", pending.Level, err)
		}
		check(t, l.Ops.Cancel(ben, "ben", op.ID))

		op, err = l.Ops.Start(anna, "anna", verb.Replace.Kind, "worker-1", []byte(`{"with": "spare-1"}`))
		check(t, err)
		check(t, l.Ops.Approve(ben, "ben", waitForApproval(t, l.Lab, op.ID).ID, "worker-1"))
		l.WaitSuccess(t, op.ID)
		wantNoStep(l.Children(t, op.ID)[0])
	})
}

func TestAnInstallAsksASecondPersonOnlyForData(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.CreateCluster(t, []string{"control-plane-1", "worker-1"}, nil)
		disk := l.Machine(t, "worker-1").Disks[0]
		check(t, rescuehost.WriteRAIDMember(disk, 0, 100<<30, "rescue:0", 1, 2))
		written := disk.BytesWritten()
		l.StartEngine(t, workflow.Options{})
		anna, ben := requireApproval(t, l)

		blank, err := l.InstallOps.Install(anna, "anna", "control-plane-1", install.Options{Wipe: true})
		check(t, err)
		op, err := l.InstallOps.Install(anna, "anna", "worker-1", install.Options{Wipe: true})
		check(t, err)
		l.WaitSuccess(t, blank.ID)
		if op = waitForApproval(t, l, op.ID); !strings.Contains(op.Question.Detail, "Disk "+disk.Serial+" is overwritten") {
			t.Errorf("it asks %q", op.Question.Text)
		}
		check(t, l.Ops.Cancel(anna, "anna", op.ID))
		l.Wait(t, op.ID, time.Minute)
		preview, err := l.InstallOps.DryRunInstall(anna, "worker-1", install.Options{Wipe: true})
		if err != nil || len(preview.Warnings) == 0 || !strings.Contains(preview.Warnings[0].Text, "requires approval") {
			t.Errorf("the dry run warns of %v, %v", preview.Warnings, err)
		}
		check(t, l.Ops.Retry(anna, "anna", op.ID))
		waitForApproval(t, l, op.ID)
		if disk.BytesWritten() != written {
			t.Fatal("the disk was written before the yes")
		}
		check(t, l.Ops.Approve(ben, "ben", op.ID, "worker-1"))
		l.WaitSuccess(t, op.ID)
	})
}

func TestChangesThatAreNoOperationsNeedAYes(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmallWithoutFaults(t)
		l.StartManager(t)
		anna, ben := requireApproval(t, l.Lab)
		empty, err := l.Manager.CreateCluster(anna, "anna", client.NewCluster{Name: "empty", Endpoint: "https://203.0.113.1:6443", Secrets: string(l.Cluster.Secrets), TalosVersion: l.Cluster.TalosVersion})
		check(t, err)
		check(t, l.Ops.RequireApproval(anna, "anna", empty, true))
		operationtest.PowerCutSetup("control-plane-3")(l)

		release := func(name string) func(context.Context) error {
			return func(ctx context.Context) error {
				_, err := l.Manager.Assign(ctx, "anna", name, client.AssignmentChange{Cluster: new(""), Force: true})
				return err
			}
		}
		switchOff := func(ctx context.Context) error { return l.Ops.RequireApproval(ctx, "anna", l.Cluster, false) }
		for _, c := range []struct {
			what string
			do   func(context.Context) error
		}{
			{"taking server worker-1", release("worker-1")},
			{"taking server worker-2", release("worker-2")}, // the yes for worker-1 does not count
			{"removing member control-plane-3", func(ctx context.Context) error {
				_, err := l.Ops.Etcd.RemoveMember(ctx, "anna", "prod", "control-plane-3")
				return err
			}},
			{"deleting cluster empty", func(ctx context.Context) error { return l.Manager.DeleteCluster(ctx, "anna", "empty") }},
			{"disabling approvals", switchOff},
		} {
			wantRefusal(t, c.what, c.do(anna), fleet.Refused, c.what)
			request := waitForRequest(t, l.Lab)
			wantRefusal(t, c.what+" again", c.do(anna), fleet.Refused, request.ID)
			wantRefusal(t, c.what+", by an operator's yes", l.Ops.Approve(as(t, l.Lab, "otto", rights.Operator), "otto", request.ID, request.Question.ExampleAnswer()), fleet.Forbidden, "administrator")
			check(t, l.Ops.Approve(ben, "ben", request.ID, request.Question.ExampleAnswer()))
			check(t, c.do(anna))
		}
		if marks := auditMarks(t, l.Lab); !strings.Contains(marks, "anna cluster.delete: approved by ben") {
			t.Errorf("the audit log marks:\n%s", marks)
		}

		// A yes is for one person, once, and for an hour.
		check(t, l.Ops.RequireApproval(anna, "anna", l.Cluster, true))
		wantRefusal(t, "a used yes", switchOff(anna), fleet.Refused, "needs approval")
		check(t, l.Ops.Approve(ben, "ben", waitForRequest(t, l.Lab).ID, "prod"))
		wantRefusal(t, "the yes of another", switchOff(ben), fleet.Refused, "needs approval")
		check(t, l.Ops.Cancel(ben, "ben", waitForRequest(t, l.Lab).ID))
		l.ClockOffset.Store(int64(time.Hour))
		wantRefusal(t, "an old yes", switchOff(anna), fleet.Refused, "needs approval")
	})
}

func TestGoingOnAloneTellsEverybody(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmallWithoutFaults(t)
		l.StartManager(t)
		anna, _ := requireApproval(t, l.Lab)
		_, err := l.Store.CreateNotifier(t.Context(), fleet.Notifier{Name: "night", Kind: fleet.Webhook, Address: "https://chat.example.com/x", UrgentOnly: true, QuietHours: []string{"daily 00:00-24:00"}})
		check(t, err)
		var told []string
		l.Reconciler.Send = func(_ context.Context, _ fleet.Notifier, begun, over []fleet.Notice) error {
			for _, n := range append(begun, over...) {
				told = append(told, n.Text)
			}
			return nil
		}
		wantTold := func(text string, times int) {
			t.Helper()
			check(t, l.Reconciler.Notify(t.Context()))
			if strings.Count(strings.Join(told, "\n"), text) != times {
				t.Errorf("people were told %q, want %d times %q", told, times, text)
			}
		}

		op := startReset(anna, t, l, `{"volumes": "EPHEMERAL"}`)
		wantTold("anna needs approval for the reset of worker-1", 1)
		for _, reason := range []string{"", " \n\t", "…", strings.Repeat("x", 501)} {
			wantRefusal(t, "a bad reason", l.Ops.ContinueAlone(anna, "anna", op.ID, reason), fleet.Invalid, "reason")
		}
		check(t, l.Ops.ContinueAlone(anna, "anna", op.ID, "the disk is full,\n\x1bBen sleeps"))
		l.WaitSuccess(t, op.ID)
		wantWipes(t, l, 1)

		const news = "anna used a break-glass override for the reset of worker-1 (--volumes=EPHEMERAL): “the disk is full, Ben sleeps”"
		wantTold(news, 1) // from the records alone, as after a kill
		if marks := auditMarks(t, l.Lab); marks != "anna operation.alone: alone: the disk is full, Ben sleeps\n" {
			t.Errorf("the audit log marks:\n%s", marks)
		}

		check(t, l.Ops.Engine.Stop(t.Context()))
		for _, d := range []time.Duration{25 * time.Hour, time.Hour} { // it has no end to announce
			time.Sleep(d)
			wantTold(news, 1)
		}
	})
}
