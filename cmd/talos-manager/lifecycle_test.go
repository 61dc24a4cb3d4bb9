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
	lifecycleSeed       = flag.Uint64("lifecycle.seed", 0, "run only this seed")
	lifecycleSoak       = flag.Duration("lifecycle.soak", 0, "start new seeds for this long")
	lifecycleSteps      = flag.Int("lifecycle.steps", 6, "actions per seed")
	lifecycleKubernetes = flag.String("lifecycle.kubernetes", "simulated", "of seeds: simulated, or real with applications")
	lifecycleDatabase   = flag.String("lifecycle.database", "sqlite", "sqlite or postgres")
)

// An action is something that a user or the world does to a cluster.
type action[M any] struct {
	name    string
	weight  int
	applies func(M) bool
	run     func(M)
}

var actions = []action[*clusterModel]{
	{"up", 12, (*clusterModel).isDown, (*clusterModel).upAtRandom},
	{"up with its own CNI", 5, (*clusterModel).hasNoRecord, (*clusterModel).upWithOwnCNI},
	{"up for production", 20, (*clusterModel).canUpForProduction, (*clusterModel).upForProductionAtRandom},
	{"up from a file", 10, (*clusterModel).canUpForProduction, (*clusterModel).upFromFile},
	{"grow the control planes", 4, (*clusterModel).canGrowControlPlanes, (*clusterModel).growControlPlanes},
	{"repair a control plane", 4, (*clusterModel).canChangeControlPlanes, (*clusterModel).repairControlPlane},
	{"retype the control planes", 4, (*clusterModel).canChangeControlPlanes, (*clusterModel).retypeControlPlanes},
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
	{"lose all control planes", 3, (*clusterModel).canRecoverInPlace, (*clusterModel).loseControlPlanes},
	{"lose all nodes", 2, (*clusterModel).canRecoverInPlace, (*clusterModel).loseAllNodes},
	{"lose the dedicated control plane", 2, (*clusterModel).isUpOnMetal, (*clusterModel).loseDedicatedControlPlane},
	{"move a server", 3, (*clusterModel).canTakeSpare, (*clusterModel).takeSpare},
	{"down", 3, (*clusterModel).isUp, (*clusterModel).downAtRandom},
	{"hung node", 3, (*clusterModel).hasPoolMember, (*clusterModel).hangPoolMember},
	{"node off", 3, (*clusterModel).hasPoolMember, (*clusterModel).powerOffPoolMember},
	{"deleted at the provider", 3, (*clusterModel).hasPoolMember, (*clusterModel).deletePoolMember},
	{"slow nodes", 1, (*clusterModel).isUp, (*clusterModel).rollOutWithSlowNodes},
	{"sold out", 1, (*clusterModel).isUp, (*clusterModel).abandonOrder},
}

// lifecycleRuns are the fixed runs. CI has five; the others run nightly.
var lifecycleRuns = []struct {
	name string
	need tier.Need
	run  func(*testing.T)
}{
	{"scenario", tier.Lifecycle, runScenario},
	{"production", tier.Lifecycle, runProductionScenario},
	{"files", tier.Lifecycle, runFilesScenario},
	{"applications", tier.Lifecycle, runApplicationsScenario},
	{"recovery", tier.Lifecycle, runRecoveryScenario},
	{"usage", tier.Nightly, runUsageScenario},
	{"slow", tier.Nightly, runSlowNodesScenario},
	{"own-cni", tier.Nightly, runOwnCNIScenario},
	{"disaster", tier.Nightly, runDisasterScenario},
	{"1", tier.Nightly, seedRun(1, "simulated")},
	{"2", tier.Nightly, seedRun(2, "simulated")},
	{"3", tier.Nightly, seedRun(3, "simulated")},
	{"real-1", tier.Nightly, seedRun(1, "real")},
}

func TestLifecycle(t *testing.T) {
	t.Parallel()
	switch {
	case *lifecycleSoak > 0:
		soak(t)
	case *lifecycleSeed != 0:
		runSeed(t, *lifecycleSeed, *lifecycleKubernetes)
	default:
		for _, r := range lifecycleRuns {
			t.Run(r.name, func(t *testing.T) {
				tier.Integration(t, r.need)
				r.run(t)
			})
		}
	}
}

func seedRun(seed uint64, kubernetes string) func(*testing.T) {
	return func(t *testing.T) {
		t.Parallel()
		runSeed(t, seed, kubernetes)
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
	l.step("scale the pool", l.whileCutOff(hetznerAPI, func() { c.scale(1) }))
	l.step("roll the pool", l.whileCutOff(talosAPI, c.rollPool))
	l.step("configure the pool", c.configurePool)
	l.step("delete the pool", l.whileCutOff(kubernetesAPI, c.deletePool))
	l.step("down", func() { c.down() })
	l.step("up after down", func() { c.upInCloud(2) })
}

func runSeed(t *testing.T, seed uint64, kubernetes string) {
	replay := fmt.Sprintf("make soak SEED=%d STEPS=%d DB=%s KUBERNETES=%s",
		seed, *lifecycleSteps, *lifecycleDatabase, kubernetes)
	switch kubernetes {
	case "simulated":
		l := newLifecycle(t, seed, replay)
		runAtRandom(l, seed, actions, l.clusters, l.step)
	case "real":
		a := newApplications(newRealLifecycle(t, seed, replay))
		runAtRandom(a.lifecycle, seed, applicationActions, []*applications{a}, a.step)
	default:
		t.Fatalf("unknown Kubernetes %q, want simulated or real", kubernetes)
	}
}

func runAtRandom[M fmt.Stringer](l *lifecycle, seed uint64, all []action[M], models []M, step func(string, func())) {
	for i := range uint64(*lifecycleSteps) {
		l.rand = rand.New(rand.NewPCG(seed, i)) // so that a retry in one step does not change the next
		model := pick(l.rand, models...)
		var choices []action[M]
		for _, a := range all {
			if a.applies(model) {
				choices = append(choices, slices.Repeat([]action[M]{a}, a.weight)...)
			}
		}
		a := pick(l.rand, choices...)
		step(a.name+": "+model.String(), func() {
			l.injectFaults()
			a.run(model)
			l.interruptIfInjected() // if the action had no command that may be interrupted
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
				t.Run(fmt.Sprint(next), func(t *testing.T) { runSeed(t, next, *lifecycleKubernetes) })
			}
		})
	}
	workers.Wait()
}

func pick[T any](r *rand.Rand, choices ...T) T { return choices[r.IntN(len(choices))] }
