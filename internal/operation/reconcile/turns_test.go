package reconcile_test

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Checks that all start at once use up each other's timeouts, and report healthy nodes as unreachable.
func TestClustersTakeTurnsToBeChecked(t *testing.T) {
	const clusters = 20
	for name, check := range map[string]func(*lab, context.Context) error{
		"faults": (*lab).CheckClusters, "node states": (*lab).ReconcileNodes,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t)
				l.addCopiesOfCluster(t, l.installCluster(t), clusters)
				l.blockTalos.Store(true)
				l.dials.Store(0)
				done := make(chan error)
				go func() { done <- check(l, t.Context()) }()

				synctest.Wait()
				if n := l.dials.Load(); n == 0 || n >= clusters {
					t.Errorf("%d connections were opened at once to %d clusters", n, clusters)
				}
				select {
				case <-done:
				case <-time.After(30 * time.Second):
					t.Errorf("hanging clusters held up the others: %v", <-done)
				}
			})
		})
	}
}

// addCopiesOfCluster records n clusters, each with a control plane that no machine stands behind.
func (l *lab) addCopiesOfCluster(t *testing.T, c fleet.Cluster, n int) {
	t.Helper()
	c, err := l.Store.Cluster(t.Context(), c.ID)
	must(t, err)
	account, err := l.Store.CreateAccount(t.Context(), fleet.Account{Name: "manual", Provider: fleet.Manual})
	must(t, err)
	for i := range n {
		c.ID, c.Name = "", fmt.Sprint("copy-", i)
		c, err = l.Store.CreateCluster(t.Context(), c)
		must(t, err)
		addUnreachableNode(t, l.Store, account, i, fleet.Assignment{ClusterID: c.ID, Role: fleet.ControlPlane})
	}
}
