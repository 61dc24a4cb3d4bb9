package health_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestACheckWaitsAtMostOnceForAnUnreachableAPI(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1")
		for _, c := range []struct {
			name         string
			delay, limit time.Duration // on the fake clock
			want         string
		}{
			{"a load balancer without targets", 0, 5 * time.Second, "a load balancer may have no healthy target"},
			{"dropped packets", time.Minute, 15 * time.Second, "no response"},
		} {
			l.FailDial.Store(func(addr string) bool {
				if strings.HasSuffix(addr, ":6443") {
					time.Sleep(c.delay)
				}
				return true
			})
			l.CloseConnections("")

			start := time.Now()
			_, report, err := health.Check(t.Context(), l.Ops, l.ClusterRecord(t))
			took, got := time.Since(start), report.Kubernetes.Problem
			if err != nil || took > c.limit || !strings.Contains(got, c.want) {
				t.Errorf("%s: got %q, %v after %s; want %q within %s", c.name, got, err, took, c.want, c.limit)
			}
			time.Sleep(c.delay) // until the abandoned dials end
		}
	})
}

func TestEachIssuedCertificateIsAWarningUntilItIsDismissed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1")
		ctx, c := t.Context(), l.ClusterRecord(t)
		const day = 24 * time.Hour
		for _, left := range []time.Duration{30 * day, 31 * day, 300 * day} { // files of one user, on different machines
			end := l.Now().Add(left)
			g := fleet.Grant{ID: left.String(), ClusterID: c.ID, API: fleet.TalosAPI, Holder: "anna", ExpiresAt: end}
			if err := l.Store.AddGrant(ctx, g); err != nil {
				t.Fatal(err)
			}
		}
		l.ClockOffset.Store(int64(28 * day))
		for want := 2; ; want-- {
			faults, _, err := health.Check(ctx, l.Ops, c)
			faults = lists.Filter(faults, func(f fleet.Fault) bool { return strings.HasPrefix(f.Check, fleet.FaultAccess) })
			if err != nil || len(faults) != want {
				t.Fatalf("got %+v, %v; want %d warnings", faults, err, want)
			}
			if want == 0 {
				return
			}
			if _, err := l.Store.DismissGrant(ctx, c.ID, strings.Fields(faults[0].Check)[1]); err != nil {
				t.Fatal(err)
			}
		}
	})
}
