package operation_test

import (
	"strings"
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/internal/condition"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// A drain that leaves pods says so at its end, and its node shows as cordoned before any checkup has looked.
func TestADrainSaysWhatStayed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newTale(t, 1)
		a.mu.Lock()
		for _, p := range a.pods {
			p.kept = p.node == "worker-1"
		}
		a.mu.Unlock()
		a.lives(t)
		do := func(kind verb.Verb, name, options string) (operation, server condition.Condition) {
			t.Helper()
			op, err := a.order(t, kind.Kind, name, options)
			if err != nil {
				t.Fatal(err)
			}
			op = a.succeeds(t, op.ID)
			s, err := a.store.Server(t.Context(), name)
			if err != nil {
				t.Fatal(err)
			}
			standing, err := manage.StandingOf(t.Context(), a.store)
			if err != nil {
				t.Fatal(err)
			}
			return condition.OfOperation(op), standing.Server(s)
		}

		op, server := do(verb.Drain, "worker-1", `{"yes": true, "pods": "leave"}`)
		if op.Word != "Drained, 1 pod stayed" || op.Level != condition.Attention || server.Word != "Ready, cordoned" {
			t.Errorf("with a pod that stays: %+v, %+v", op, server)
		}
		if op, server = do(verb.Drain, "worker-2", `{"yes": true}`); op.Word != "Done" || !strings.HasSuffix(server.Word, "cordoned") {
			t.Errorf("with none: %+v, %+v", op, server)
		}
		if _, server = do(verb.Uncordon, "worker-1", ""); server.Word != "Ready" {
			t.Errorf("uncordoned: %+v", server)
		}
	})
}
