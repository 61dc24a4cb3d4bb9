package main

// The lifecycle test runs random actions and faults against the built binary, and checks invariants after each.
// See docs/development/lifecycle-test.md.

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

var (
	lifecycleSeed     = flag.Uint64("lifecycle.seed", 0, "run only this seed")
	lifecycleSoak     = flag.Duration("lifecycle.soak", 0, "start new seeds for this long")
	lifecycleSteps    = flag.Int("lifecycle.steps", 6, "actions per seed")
	lifecycleDatabase = flag.String("lifecycle.database", "sqlite", "sqlite or postgres")
)

// An action is something that a user or the world does to a cluster.
type action struct {
	name    string
	weight  int
	applies func(*clusterModel) bool
	run     func(*clusterModel)
}

var actions = []action{
	{"up", 12, (*clusterModel).isDown, (*clusterModel).upAtRandom},
	{"up with its own CNI", 5, (*clusterModel).hasNoRecord, (*clusterModel).upWithOwnCNI},
	{"up for production", 20, (*clusterModel).canUpForProduction, (*clusterModel).upForProductionAtRandom},
	{"create a load balancer", 4, (*clusterModel).lacksLoadBalancer, (*clusterModel).createLoadBalancer},
	{"deploy an application", 8, (*clusterModel).canDeployApp, (*clusterModel).deployApp},
	{"install an add-on", 3, (*clusterModel).lacksMetrics, (*clusterModel).installAddon},
	{"upgrade an add-on", 2, (*clusterModel).hasMetrics, (*clusterModel).upgradeAddon},
	{"remove an add-on", 2, (*clusterModel).hasMetrics, (*clusterModel).removeAddon},
	{"detach an add-on", 1, (*clusterModel).hasMetrics, (*clusterModel).detachAddon},
	{"a server outside the network", 2, (*clusterModel).lacksVSwitch, (*clusterModel).refuseSpare},
	{"each control plane off", 3, (*clusterModel).isHighlyAvailable, (*clusterModel).powerOffEachControlPlane},
	{"scale the pool", 5, (*clusterModel).isUp, (*clusterModel).scaleAtRandom},
	{"pause the pool", 2, (*clusterModel).hasPoolMember, (*clusterModel).pausePool},
	{"configure the pool", 2, (*clusterModel).hasPoolMember, (*clusterModel).configurePool},
	{"roll the pool", 2, (*clusterModel).hasPoolMember, (*clusterModel).rollPool},
	{"keep a removed server", 2, (*clusterModel).hasPoolMember, (*clusterModel).keepPoolMember},
	{"delete the pool", 2, (*clusterModel).hasPoolMember, (*clusterModel).deletePool},
	{"grow a tainted pool", 2, (*clusterModel).canGrowPool, (*clusterModel).growTaintedPool},
	{"run out of capacity", 3, (*clusterModel).hasOnePoolMember, (*clusterModel).runOutOfCapacity},
	{"patch and apply", 2, (*clusterModel).isUp, (*clusterModel).patchAndApply},
	{"upgrade Talos", 2, (*clusterModel).hasOldTalos, (*clusterModel).upgradeTalos},
	{"upgrade Kubernetes", 2, (*clusterModel).hasOldKubernetes, (*clusterModel).upgradeKubernetes},
	{"upgrade Kubernetes with a conflict", 1, (*clusterModel).hasOldKubernetes, (*clusterModel).upgradeWithConflict},
	{"failing inline manifest", 1, (*clusterModel).isUp, (*clusterModel).breakInlineManifest},
	{"change the endpoint", 2, (*clusterModel).canChangeEndpoint, (*clusterModel).changeEndpoint},
	{"switch the firewall", 3, (*clusterModel).isUp, (*clusterModel).switchFirewall},
	{"recover etcd", 2, (*clusterModel).isUp, (*clusterModel).recoverEtcd},
	{"restore the manager", 3, (*clusterModel).isUp, (*clusterModel).restoreManagerAtRandom},
	{"apply on a new manager", 1, (*clusterModel).isUp, (*clusterModel).applyOnNewManager},
	{"lose the cluster and the manager", 3, (*clusterModel).canLoseEverything, (*clusterModel).recoverFromDisaster},
	{"move a server", 3, (*clusterModel).canTakeSpare, (*clusterModel).takeSpare},
	{"down", 3, (*clusterModel).isUp, (*clusterModel).downAtRandom},
	{"hung node", 3, (*clusterModel).hasPoolMember, (*clusterModel).hangPoolMember},
	{"node off", 3, (*clusterModel).hasPoolMember, (*clusterModel).powerOffPoolMember},
	{"deleted at the provider", 3, (*clusterModel).hasPoolMember, (*clusterModel).deletePoolMember},
	{"slow nodes", 1, (*clusterModel).isUp, (*clusterModel).rollOutWithSlowNodes},
	{"sold out", 1, (*clusterModel).isUp, (*clusterModel).abandonOrder},
}

func TestLifecycle(t *testing.T) {
	tier.Integration(t, tier.Lifecycle)
	t.Parallel()
	seeds := []uint64{1, 2, 3}
	switch {
	case *lifecycleSoak > 0:
		soak(t)
		return
	case *lifecycleSeed != 0:
		seeds = []uint64{*lifecycleSeed}
	default:
		t.Run("scenario", runScenario)
		t.Run("production", runProductionScenario)
		t.Run("usage", runUsageScenario)
		t.Run("slow", runSlowNodesScenario)
		t.Run("own-cni", runOwnCNIScenario)
		t.Run("disaster", runDisasterScenario)
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			runSeed(t, seed)
		})
	}
}

// runScenario is the sequence that must always work, whatever the seeds choose.
func runScenario(t *testing.T) {
	t.Parallel()
	l := newLifecycle(t, 0, "go test ./cmd/talos-manager -run TestLifecycle/scenario")
	c := l.clusters[0]
	l.step("up after sold out", func() {
		l.loseResponses()
		l.orderSoldOut("up", c.name, "--count", "1")
		c.upInCloud(1)
	})
	l.step("grow a tainted pool", c.growTaintedPool)
	l.step("hung node", c.hangPoolMember)
	l.step("pause the pool", c.pausePool)
	l.step("restore after a repair", c.restoreAfterRenewal)
	l.step("restore after a scale-down", c.restoreAfterScaleDown)
	l.step("destroy", c.destroy)
	l.step("up after destroy", func() { c.upInCloud(2) })
	l.step("scale the pool", func() { c.scale(1) })
	l.step("roll the pool", c.rollPool)
	l.step("configure the pool", c.configurePool)
	l.step("delete the pool", c.deletePool)
	l.step("down", func() { c.down() })
	l.step("up after down", func() { c.upInCloud(2) })
}

func runSeed(t *testing.T, seed uint64) {
	l := newLifecycle(t, seed, fmt.Sprintf("make soak SEED=%d STEPS=%d DB=%s", seed, *lifecycleSteps, *lifecycleDatabase))
	for i := range uint64(*lifecycleSteps) {
		l.rand = rand.New(rand.NewPCG(seed, i)) // so that a retry in one step does not change the next
		c := pick(l.rand, l.clusters...)
		var choices []action
		for _, a := range actions {
			if a.applies(c) {
				choices = append(choices, slices.Repeat([]action{a}, a.weight)...)
			}
		}
		a := pick(l.rand, choices...)
		l.step(a.name+": "+c.name, func() {
			l.injectFaults()
			a.run(c)
		})
	}
}

func soak(t *testing.T) {
	var seed atomic.Uint64
	seed.Store(uint64(rand.Uint32()))
	deadline := time.Now().Add(*lifecycleSoak)
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for time.Now().Before(deadline) {
				next := seed.Add(1)
				t.Run(fmt.Sprint(next), func(t *testing.T) { runSeed(t, next) })
			}
		})
	}
	workers.Wait()
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }
