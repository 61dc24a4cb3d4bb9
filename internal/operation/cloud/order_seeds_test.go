package cloud_test

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/http"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// dice is a source of chance that goroutines share.
type dice struct {
	mu   sync.Mutex
	rand *rand.Rand
	off  bool
}

// oneIn reports true once in n calls, until the dice are switched off.
func (d *dice) oneIn(n int) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return !d.off && d.rand.IntN(n) == 0
}

// unluckyTransport makes any call fail, time out after it has worked, or be limited.
type unluckyTransport struct {
	http.RoundTripper
	*dice
}

func (u unluckyTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	switch {
	case u.oneIn(25):
		return nil, errors.New("connection reset by peer")
	case u.oneIn(100):
		return &http.Response{StatusCode: http.StatusTooManyRequests, Body: http.NoBody, Request: r}, nil
	}
	resp, err := u.RoundTripper.RoundTrip(r)
	if err == nil && u.oneIn(25) {
		resp.Body.Close()
		return nil, context.DeadlineExceeded
	}
	return resp, err
}

func TestNoFaultAndNoCrashLosesOrDoublesAServer(t *testing.T) {
	operationtest.EachSeed(t, 3, func(t *testing.T, seed uint64) {
		s, luck := newShop(t), &dice{rand: rand.New(rand.NewPCG(seed, 0)), off: true}
		s.HTTP = &http.Client{Transport: unluckyTransport{s.HTTP.Transport, luck}}
		crash := func(fleet.Operation, string) error {
			if luck.oneIn(8) {
				return errors.New("killed")
			}
			return nil
		}
		// The engine's hooks do not see the writes of orders, so the calls end their step too: before they are sent, or after.
		s.hookCreate(func(send func() (provider.Server, error)) (provider.Server, error) {
			if luck.oneIn(8) {
				runtime.Goexit()
			}
			server, err := send()
			if luck.oneIn(4) {
				runtime.Goexit()
			}
			return server, err
		})
		s.Sim.Cloud.SetFaults(func(f *hetzner.CloudFaults) {
			f.Flaky, f.Seed, f.ListLag = 0.4, seed, time.Duration(seed%3)*20*time.Second
		})
		s.Sim.Cloud.SetStock("cpx32", []hetzner.Stock{hetzner.InStock, hetzner.SecretlySoldOut}[seed%2], "fsn1")
		s.Sim.Cloud.SetLimits(operationtest.CloudToken, hetzner.Limits{Servers: 3 + int(seed%4)})
		s.Sim.Cloud.OrderServer(operationtest.CloudToken, "prod-worker-2", map[string]string{provider.OrderLabel: "other"})
		s.StartEngine(t, workflow.Options{Lease: 3 * time.Second, AfterStep: crash, BeforeWrite: crash})

		s.buy(client.NewServers{NewCluster: &client.NewCluster{Name: "prod"}, Type: "cpx32", ControlPlanes: 1, Workers: 3, Locations: []string{"fsn1", "nbg1"}})
		luck.set(true)
		for range 20 {
			s.pass(2 * time.Minute)
			s.checkNoServerIsUnknown()
		}

		luck.set(false)
		s.Sim.Cloud.SetLimits(operationtest.CloudToken, hetzner.Limits{})
		s.Sim.Cloud.SetFaults(func(f *hetzner.CloudFaults) { f.Flaky = 0 })
		for i := 0; slices.ContainsFunc(s.orders(), func(o fleet.Order) bool { return o.State != fleet.OrderJoined }); i++ {
			if all := s.operations(); all[0].State.IsFinal() && slices.ContainsFunc(s.orders(), cloud.IsUnfilled) {
				s.Retry(t, all[slices.IndexFunc(all, func(op fleet.Operation) bool { return op.State == fleet.Failed })].ID)
			}
			if s.pass(2 * time.Minute); i == 300 {
				s.LogOperation(t, s.operations()[0])
				t.Fatalf("not all have joined: %+v", s.orders())
			}
		}
		s.checkLedger()
	})
}

func (d *dice) set(on bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.off = !on
}

// checkNoServerIsUnknown checks that each server of the manager has an order that says that it exists, or may.
func (s *shop) checkNoServerIsUnknown() {
	s.t.Helper()
	ledger := s.Sim.Cloud.Ledger(operationtest.CloudToken) // first: the orders are ahead of it
	orders := s.orders()
	for _, e := range ledger {
		knows := func(o fleet.Order) bool {
			return o.ID == e.Labels[provider.OrderLabel] && o.Name == e.Name && o.State.IsOpen() && o.State != fleet.OrderWanted
		}
		if e.CreatedBy != hetzner.Console && !slices.ContainsFunc(orders, knows) {
			s.t.Fatalf("no order knows of %s: %+v", e.Name, orders)
		}
	}
}
