package controlplanes_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/gitops"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A lab is a manager with a Cloud project. Operations of CrashActor crash after each step.
type lab struct {
	*operationtest.Lab
	t *testing.T
}

func inLab(t *testing.T, test func(*testing.T, *lab)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &lab{operationtest.New(t), t}
		l.Manager.QuickSecrets = true
		account := client.NewAccount{Name: "cloud", Provider: client.HetznerCloud, Token: operationtest.CloudToken}
		managetest.OK(l.Manager.AddAccount(t.Context(), "test", account))(t)
		l.StartEngine(t, workflow.Options{AfterStep: operationtest.CrashAfterSteps()})
		test(t, l)
	})
}

// inCluster runs a test on the running cluster "prod", which a file has created with an API load balancer.
func inCluster(t *testing.T, count int, test func(*testing.T, *lab)) {
	inLab(t, func(t *testing.T, l *lab) {
		l.applyAndWait(clusterFile("cpx22", count))
		test(t, l)
	})
}

func clusterFile(serverType string, count int) string {
	return fmt.Sprintf(`kind: Cluster
name: prod
cloud:
  controlPlanes: {type: %s, locations: [fsn1, nbg1, hel1], count: %d}
  createNetwork: true
  createLoadBalancer: true
`, serverType, count)
}

func files(text string) client.FleetFiles {
	return client.FleetFiles{Files: []client.File{{Name: "f.yaml", Text: text}}}
}

func (l *lab) plan(text string) gitops.Result {
	l.t.Helper()
	p := managetest.OK(l.Files.Plan(l.t.Context(), files(text)))(l.t)
	if len(p.Refusals) > 0 {
		l.t.Fatalf("refused: %+v", p.Refusals)
	}
	return p
}

// applyAndWait applies a file with all the consent that its plan asks for.
func (l *lab) applyAndWait(text string) {
	l.t.Helper()
	r, p := files(text), l.plan(text)
	r.GroupConsent, r.Fingerprint = p.Consent, p.Fingerprint
	for _, id := range managetest.OK(l.Files.Apply(l.t.Context(), "test", r))(l.t).Operations {
		l.wait(id, fleet.Succeeded)
	}
}

func (l *lab) wait(id string, want fleet.OperationState) fleet.Operation {
	l.t.Helper()
	op := l.Wait(l.t, id, time.Hour)
	if op.State != want {
		l.LogOperation(l.t, op)
		l.t.Fatalf("the operation is %s, want %s: %s", op.State, want, op.Error)
	}
	return op
}

// change starts the operation. options are JSON fields.
func (l *lab) change(options ...string) (fleet.Operation, error) {
	return l.changeAs("test", options...)
}

func (l *lab) changeAs(actor string, options ...string) (fleet.Operation, error) {
	input := "{" + strings.Join(append(options, `"yes": true`), ", ") + "}"
	return l.Ops.Start(l.t.Context(), actor, verb.ControlPlanes.Kind, "prod", []byte(input))
}

func (l *lab) changeAndWait(options ...string) {
	l.t.Helper()
	l.wait(managetest.OK(l.change(options...))(l.t).ID, fleet.Succeeded)
}

// wantRefusal checks that a change is refused with a hint that names a command, and that it buys nothing.
func (l *lab) wantRefusal(kind fleet.Kind, command string, options ...string) {
	l.t.Helper()
	before := l.ledger()
	_, err := l.change(options...)
	if fleet.KindOf(err) != kind || !strings.Contains(fleet.HintOf(err), command) {
		l.t.Errorf("%s: got %v (%s), want %s and a hint with %q", options, err, fleet.HintOf(err), kind, command)
	}
	l.wantLedger(before...)
}

// ledger lists all servers ever bought, as "1 cpx22 fsn1" for prod-control-plane-1. Deleted ones start with a minus.
func (l *lab) ledger() (all []string) {
	for _, e := range l.Sim.Cloud.Ledger(operationtest.CloudToken) {
		text := strings.Join([]string{strings.TrimPrefix(e.Name, plane("")), e.Type, e.Location}, " ")
		if !e.Exists() {
			text = "-" + text
		}
		all = append(all, text)
	}
	slices.SortFunc(all, func(a, b string) int { return strings.Compare(strings.TrimPrefix(a, "-"), strings.TrimPrefix(b, "-")) })
	return all
}

func (l *lab) wantLedger(want ...string) {
	l.t.Helper()
	if got := l.ledger(); !slices.Equal(got, want) {
		l.t.Fatalf("the project has had %q, want %q", got, want)
	}
}

func plane(number string) string { return "prod-control-plane-" + number }

// wantMembers checks the voters of etcd, by their numbers.
func (l *lab) wantMembers(numbers ...string) {
	l.t.Helper()
	l.WantMembers(l.t, lists.Map(numbers, plane)...)
}

func (l *lab) deleteAtHetzner(numbers ...string) {
	for _, number := range numbers {
		l.Sim.Cloud.DeleteServer(l.Machine(l.t, plane(number)))
	}
	time.Sleep(2 * time.Minute / time.Duration(l.Speed))
}
