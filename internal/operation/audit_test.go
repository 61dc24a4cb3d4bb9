package operation_test

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/store"
)

func TestTheAuditLogSeparatesRequestAndOutcome(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmallWithoutFaults(t)
		l.StartManager(t)
		anna, ben := requireApproval(t, l.Lab)
		rights.CallerOf(anna).Token = "laptop"
		wantNewest := func(op fleet.Operation, want string) {
			t.Helper()
			all, err := l.Store.AuditEntries(t.Context(), store.AuditFilter{Person: "anna", Search: op.ID, Limit: 1})
			if err != nil || len(all) == 0 {
				t.Fatalf("no entry: %v", err)
			}
			e := all[0]
			if got := fmt.Sprintln(e.Action, e.Result, e.Outcome, e.Token, e.Options, e.Mark); got != want+"\n" {
				t.Errorf("got %q, want %q", got, want)
			}
		}

		op, err := l.Ops.Start(anna, "laptop", verb.Reset.Kind, "worker-1", []byte(`{"volumes": "EPHEMERAL"}`))
		check(t, err)
		waitForApproval(t, l.Lab, op.ID)
		wantNewest(op, "server.reset done requested laptop map[pods:ask volumes:EPHEMERAL] ")
		check(t, l.Ops.Approve(ben, "ben", op.ID, "worker-1"))
		wantNewest(l.WaitSuccess(t, op.ID), "operation.end done succeeded laptop map[] approved by ben")

		op = fleet.Operation{ID: fleet.NewID(), Kind: verb.Apply.Kind, ServerID: op.ServerID, Actor: "laptop"}
		check(t, l.Store.CreateOperation(anna, op, []byte(`{"patch": "token: secret", "image": "me:secret@example.com/a:b@sha256:c"}`)))
		check(t, l.Ops.AuditRequested(anna, op, "apply"))
		wantNewest(op, "server.apply done requested laptop map[image:(hidden)@example.com/a:b@sha256:c patch:(hidden)] ")
	})
}
