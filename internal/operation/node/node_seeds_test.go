package node_test

import (
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
)

// Two users start random operations on nodes, while servers fail, the Kubernetes API drops out, pods cannot be evicted, etcd is
// slow and the manager crashes. The manager must never stop a control plane while another is down. Every cordon must belong to
// an operation, and every operation must end or ask a question.
func TestNodesAreSafeWhateverHappens(t *testing.T) {
	operationtest.EachSeed(t, 40, func(t *testing.T, seed uint64) { runRandomScenario(t, operationtest.NewSmall(t, seed)) })
}

func runRandomScenario(t testing.TB, a *operationtest.SmallLab) {
	t.Helper()
	a.StartManager(t)
	for range 4 + a.Rand.IntN(5) {
		if a.Rand.IntN(3) == 0 {
			a.InjectRandomFault()
		} else {
			startRandomOperations(t, a)
		}
		for range 1 + a.Rand.IntN(5) {
			a.Sleep(time.Duration(1+a.Rand.IntN(15)) * time.Second)
			a.ActAsUser(t, a.Rand.IntN(2) == 0)
			checkCordons(t, a)
		}
	}

	a.ClearFaults()
	for n := 0; len(a.ActiveOperations(t)) > 0; n++ {
		if n == 2000 {
			a.RecordViolation("an operation does not end")
			break
		}
		a.Sleep(20 * time.Second)
		a.ActAsUser(t, true)
		checkCordons(t, a)
	}
	a.Sleep(10 * time.Minute)
	if err := a.Reconciler.ReconcileNodes(t.Context()); err != nil {
		a.RecordViolation("%v", err)
	}
	checkCordons(t, a)
	a.CheckRecords(t)
	a.CheckFinalState(t)
}

// startRandomOperations starts one or two random operations concurrently.
func startRandomOperations(t testing.TB, a *operationtest.SmallLab) {
	var users sync.WaitGroup
	for range 1 + a.Rand.IntN(2) {
		name, yes := operationtest.SmallNames[a.Rand.IntN(len(operationtest.SmallNames))], a.Rand.IntN(5) > 0
		podPolicy := []string{"ask", "leave", "stop"}[a.Rand.IntN(3)]
		kind, options := verb.Reboot, fmt.Sprintf(`{"yes": %t, "pods": %q}`, yes, podPolicy)
		switch a.Rand.IntN(33) {
		case 0, 1:
			options = `{"yes": true, "hard": true}`
		case 2:
			kind, options = verb.Drain, fmt.Sprintf(`{"yes": %t}`, yes)
		case 3:
			kind, options = verb.Uncordon, ""
		case 4:
			kind = verb.Shutdown
		case 5, 6:
			kind, options = verb.Power, fmt.Sprintf(`{"yes": true, "state": %q}`, []string{"on", "off", "cycle"}[a.Rand.IntN(3)])
		case 7, 8, 9:
			kind = verb.Apply
		case 10:
			kind, name, options = verb.Defragment, "prod", `{"always": true}`
		case 11, 12:
			kind, options = verb.Upgrade, fmt.Sprintf(`{"yes": %t, "pods": %q, "image": "ghcr.io/siderolabs/installer:v1.14.1"}`, yes, podPolicy)
		case 13:
			kind = verb.Rollback
		case 14, 15:
			kind, options = verb.Reset, fmt.Sprintf(`{"yes": %t, "pods": %q, "volumes": %q}`, yes, podPolicy, []string{"", "EPHEMERAL"}[a.Rand.IntN(2)])
		case 16, 17:
			kind, options = verb.Leave, fmt.Sprintf(`{"yes": %t, "pods": %q, "lost": %t}`, yes, podPolicy, a.Rand.IntN(3) == 0)
		case 18, 19:
			kind, options = verb.Replace, fmt.Sprintf(`{"yes": %t, "pods": %q, "lost": %t, "with": %q}`, yes, podPolicy, a.Rand.IntN(3) == 0, operationtest.SmallNames[a.Rand.IntN(len(operationtest.SmallNames))])
		case 20, 21:
			kind, options = verb.Install, ""
		case 22:
			kind, name, options = verb.RebootCluster, "prod", fmt.Sprintf(`{"yes": %t, "pods": %q, "atOnce": "2"}`, yes, podPolicy)
		case 23, 24:
			kind, name, options = verb.UpgradeCluster, "prod", fmt.Sprintf(`{"yes": %t, "pods": %q, "talos": "v1.14.1"}`, yes, podPolicy)
		case 25, 26:
			kind, options = verb.Encrypt, fmt.Sprintf(`{"yes": %t, "pods": %q}`, yes, podPolicy)
			a.Nodes[slices.Index(operationtest.SmallNames, name)].EncryptEphemeral()
		case 27, 28, 29, 30:
			kind = []verb.Verb{verb.InstallServerExtension, verb.InstallClusterExtension, verb.RemoveServerExtension, verb.RemoveClusterExtension}[a.Rand.IntN(6)%4]
			options = fmt.Sprintf(`{"yes": %t, "pods": %q, "extension": "hello"}`, yes, podPolicy)
			if kind.Target() == verb.Cluster {
				name = "prod"
			}
			if _, remove := kind.Options.(verb.ExtensionOptions).Change(); !remove {
				managetest.AddExtension(t, a.Manager, "hello", "v1.0.0")
			}
		case 31:
			kind, options = verb.Cordon, ""
		}
		users.Go(func() {
			op, err := a.TryStart(t, kind.Kind, name, options)
			a.Mu.Lock()
			defer a.Mu.Unlock()
			a.RecordEvent("%s %s %s: %s %v", kind.Kind, name, options, op.ID, err)
			if err != nil && fleet.KindOf(err) == fleet.Internal {
				a.Violations = append(a.Violations, err.Error())
			}
		})
	}
	users.Wait()
}

// checkCordons records a violation for each cordon that no operation accounts for. A node that could not be uncordoned during an
// API outage is uncordoned later.
func checkCordons(t testing.TB, a *operationtest.SmallLab) {
	t.Helper()
	for _, n := range a.Nodes {
		if a.IsCordonExplained(t, n) {
			continue
		}
		// A cancelled reset leaves its cordon on a node that is going down. If the node comes back, the next reconcile notices.
		if err := a.Reconciler.ReconcileNodes(t.Context()); err != nil {
			a.RecordEvent("nobody looks at the nodes: %v", err)
		}
		if !a.IsCordonExplained(t, n) {
			a.RecordViolation("%s is cordoned, and no operation says so", n.Name)
		}
	}
}
