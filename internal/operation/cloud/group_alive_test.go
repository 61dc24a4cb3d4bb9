package cloud_test

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// redirectTalos returns a function that makes the Talos port of one address lead to another address.
func (l *groupLab) redirectTalos() func(from, to string) {
	var route atomic.Pointer[[2]string]
	l.Ops.Dial = func(ctx context.Context, network, addr string) (net.Conn, error) {
		if r := route.Load(); r != nil && addr == r[0] {
			addr = r[1]
		}
		return l.Dial(ctx, network, addr)
	}
	return func(from, to string) { route.Store(&[2]string{from + ":50000", to + ":50000"}) }
}

func TestAMemberThatPresentsACertificateIsLeftAloneUntilTheProviderHasDeletedIt(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		l := newRunningGroupLab(t, workflow.Options{})
		redirect := l.redirectTalos()
		l.set(groupOf(1))
		l.settle("1 of 1")
		member := l.Server(t, "prod-worker-1")

		// The certificate appears after the reset. It is not valid for the member's address.
		l.hang(member.Name, true)
		l.passUntil("a reset", func() bool {
			all := l.operationsOf(verb.ReplaceWorker.Kind)
			return len(all) > 0 && all[0].Step == "wait for its node"
		})
		redirect(member.IPv4, l.Server(t, "old").IPv4)
		l.pass(30 * time.Minute)
		l.wantHold("presents a TLS certificate")
		if len(l.operationsOf(verb.ReplaceWorker.Kind)) != 1 || !l.Machine(t, member.Name).IsOn() {
			t.Fatal("the member was reset again, or powered off")
		}
		_, err := l.Ops.StartApproved(t.Context(), operation.PoolActor, verb.Destroy.Kind, member.ID, []byte(`{"yes":true,"lost":true}`))
		operationtest.WantError(t, "an automatic removal", err, "not deleted automatically", "server destroy")
		l.wantLedger("1")

		l.Sim.Cloud.DeleteServer(l.Machine(t, member.Name))
		l.passUntil("its removal", func() bool { return len(l.operationsOf(verb.Destroy.Kind)) > 0 })
		redirect("", "")
		l.settle("1 of 1")
		l.wantLedger("-1 2")
	})
}
