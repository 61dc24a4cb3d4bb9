package cloud_test

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A shop is a manager with an empty Cloud project. Its installs only mark their servers as Ready.
type shop struct {
	*operationtest.Lab
	t   *testing.T
	api *hcloud.Client // Hetzner's own client
}

func newShop(t *testing.T) *shop {
	t.Helper()
	l := operationtest.New(t)
	l.Manager.QuickSecrets = true
	l.InstallSteps = []workflow.Step{{Name: "check the records", Do: func(ctx context.Context, run *workflow.Run) error {
		s, err := l.Store.Server(ctx, run.Operation().ServerID)
		if err != nil {
			return err
		}
		if _, err := l.Ops.Renderer.MachineConfig(ctx, s); err != nil {
			return err
		}
		return l.Ops.SetServerState(ctx, s, fleet.Ready)
	}}}
	if _, err := l.Manager.AddAccount(t.Context(), "test", client.NewAccount{Name: "cloud", Provider: client.HetznerCloud, Token: operationtest.CloudToken}); err != nil {
		t.Fatal(err)
	}
	return &shop{l, t, hcloud.NewClient(hcloud.WithToken(operationtest.CloudToken), hcloud.WithEndpoint(l.Sim.CloudURL()), hcloud.WithHTTPClient(l.HTTP))}
}

// inShop is inEmptyShop with an assigned control plane, without which no worker is ordered.
func inShop(t *testing.T, test func(*testing.T, *shop)) {
	inEmptyShop(t, func(t *testing.T, s *shop) {
		assignControlPlane(t, s.Lab)
		test(t, s)
	})
}

// inEmptyShop runs a test in a shop that has the cluster "prod" and a running engine.
func inEmptyShop(t *testing.T, test func(*testing.T, *shop)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newShop(t)
		_, err := s.Manager.CreateCluster(t.Context(), "test", client.NewCluster{Name: "prod", Endpoint: "https://192.0.2.1:6443"})
		s.check(err)
		s.StartEngine(t, workflow.Options{})
		test(t, s)
	})
}

func (s *shop) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
}

func workersIn(count int, locations ...string) client.NewServers {
	return client.NewServers{Type: "cpx32", Workers: count, Locations: locations}
}

// buy agrees to the quote of a request.
func (s *shop) buy(n client.NewServers) cloud.Ordered {
	s.t.Helper()
	q, err := s.Cloud.Quote(s.t.Context(), n)
	s.check(err)
	n.Agreed = q.Monthly
	ordered, err := s.Cloud.Create(s.t.Context(), "test", n)
	s.check(err)
	return ordered
}

// pass lets simulated time pass, in which the reconciler looks at the orders every two minutes.
func (s *shop) pass(d time.Duration) {
	s.t.Helper()
	for ; d > 0; d -= 2 * time.Minute {
		s.check(s.Cloud.KeepOrders(s.t.Context()))
		time.Sleep(s.Ops.Paced(2 * time.Minute))
	}
}

func (s *shop) orders() []fleet.Order {
	s.t.Helper()
	all, err := s.Store.Orders(s.t.Context(), store.OrderFilter{})
	s.check(err)
	return all
}

func (s *shop) operations() []fleet.Operation {
	s.t.Helper()
	all, err := s.Store.Operations(s.t.Context(), store.OperationFilter{Kind: verb.Order.Kind})
	s.check(err)
	return all
}

// wantOrders checks name, state and location of all orders, and that the manager has made their servers and no others.
func (s *shop) wantOrders(want ...string) {
	s.t.Helper()
	var got []string
	for _, order := range s.orders() {
		text := order.Name + " " + string(order.State)
		if order.ProviderID != "" {
			text += " " + order.Location
		}
		got = append(got, text)
	}
	if !slices.Equal(got, want) {
		s.LogOperation(s.t, s.operations()[0])
		s.t.Fatalf("orders: %q, want %q", got, want)
	}
	s.checkLedger()
}

// checkLedger checks that each server that the manager has ever made has an order of its own, and that it has deleted none.
func (s *shop) checkLedger() {
	s.t.Helper()
	var made, noted []string
	for _, e := range s.Sim.Cloud.Ledger(operationtest.CloudToken) {
		if strings.HasPrefix(e.DeletedBy, "talos-manager") {
			s.t.Errorf("it has deleted %s", e.Name)
		}
		if strings.HasPrefix(e.CreatedBy, "talos-manager") {
			made = append(made, fmt.Sprint(e.Name, " ", strconv.FormatInt(e.ID, 10), " ", e.Labels[provider.OrderLabel]))
		}
	}
	for _, order := range s.orders() {
		if order.ProviderID != "" {
			noted = append(noted, fmt.Sprint(order.Name, " ", order.ProviderID, " ", order.ID))
		}
	}
	if slices.Sort(made); !slices.Equal(made, slices.Sorted(slices.Values(noted))) {
		s.t.Errorf("Hetzner has made %q, but the orders name %q", made, noted)
	}
}

// hookedDriver calls create in place of CreateServer.
type hookedDriver struct {
	provider.ResourceDriver
	create func(send func() (provider.Server, error)) (provider.Server, error)
}

func (d hookedDriver) CreateServer(ctx context.Context, n provider.NewServer) (provider.Server, error) {
	return d.create(func() (provider.Server, error) { return d.ResourceDriver.CreateServer(context.WithoutCancel(ctx), n) })
}

func (s *shop) hookCreate(create func(send func() (provider.Server, error)) (provider.Server, error)) {
	s.WrapDriver = func(d provider.Driver) provider.Driver { return hookedDriver{d.(provider.ResourceDriver), create} }
}

// holdFirstCreate makes the first order time out on its way to Hetzner. The channel gets a function that makes it arrive.
func (s *shop) holdFirstCreate() <-chan func() (provider.Server, error) {
	held, first := make(chan func() (provider.Server, error), 1), true
	s.hookCreate(func(send func() (provider.Server, error)) (provider.Server, error) {
		if !first {
			return send()
		}
		first = false
		held <- send
		return provider.Server{}, fleet.Errorf(fleet.Unavailable, "timeout")
	})
	return held
}
