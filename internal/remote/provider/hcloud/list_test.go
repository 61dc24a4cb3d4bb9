package hcloud

import (
	"strconv"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/simulator/hetzner"
)

func TestShiftingPagesLoseNoServer(t *testing.T) {
	const n = 151
	for _, c := range []struct {
		why            string
		deleted, added int // after each call
	}{
		{"one is deleted", 1, 0},
		{"one is added", 0, 1},
		{"one is replaced, so the total stays", 1, 1},
		{"pages vanish", 30, 0},
		{"pages appear", 0, 30},
	} {
		t.Run(c.why, func(t *testing.T) {
			s := newSim(t, n, hetzner.CloudOptions{})
			moves := 0
			s.cloud.Inject(hetzner.Fault{Path: "/servers", Times: 3, BeforeSend: func() {
				for i := range c.deleted {
					s.world.RemoveMachine(s.machines[moves*c.deleted+i])
				}
				for i := range c.added {
					s.world.AddMachine(machineSpec(n+moves*c.added+i, s.token))
				}
				moves++
			}})

			l, err := New(Options{Token: s.token, BaseURL: "http://cloud.sim/v1", HTTP: s.http}).List(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			listed := map[string]int{}
			for _, v := range l.Servers {
				listed[v.ProviderID]++
			}
			for _, m := range s.machines[3*c.deleted:] {
				if times := listed[strconv.FormatInt(m.Number, 10)]; times != 1 {
					t.Errorf("%s is listed %d times", m.Name, times)
				}
			}
		})
	}
}

func TestAListingWaitsForABudgetThatRefillsSoon(t *testing.T) {
	s, budget := newSim(t, 1, hetzner.CloudOptions{}), &provider.MemoryBudget{}
	if err := budget.MarkExhausted(t.Context(), budgetGroup, time.Now().Add(100*time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	l, err := New(Options{Token: s.token, BaseURL: "http://cloud.sim/v1", HTTP: s.http, Budget: budget, PollInterval: 50 * time.Millisecond}).List(t.Context())
	if err != nil || len(l.Servers) != 1 {
		t.Errorf("got %+v, %v", l, err)
	}
}
