package reconcile_test

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/store"
)

func TestANewAccountsServersAreThereAtOnceAndStay(t *testing.T) {
	tier.Race(t)
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.sim.AddDedicated(login, "db-1")
		a := l.addRobotAccount(t)
		if s := l.server(t, "db-1"); s.AccountID != a.ID || s.State != fleet.Known || a.SyncedAt.IsZero() || a.Problem != "" {
			t.Errorf("server %+v of account %+v", s, a)
		}
		l.sim.AddDedicated(login, "db-2")
		done, err := l.Sync(t.Context(), "robot")
		if err != nil || len(done.Added) != 1 || done.Added[0].Name != "db-2" {
			t.Errorf("sync: %+v, %v", done, err)
		}
	})
}

func TestAnAccountsProblemIsShownUntilItIsResolved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.sim.AddDedicated(login, "db-1")
		a := l.addRobotAccount(t)
		a.Password = "changed by somebody"
		must(t, l.Store.UpdateAccount(t.Context(), a))
		if _, err := l.Sync(t.Context(), "robot"); fleet.KindOf(err) != fleet.Unauthorized || fleet.HintOf(err) == "" || !strings.Contains(err.Error(), "account robot") {
			t.Errorf("sync: %v (hint %q)", err, fleet.HintOf(err))
		}
		if a, _ = l.Store.Account(t.Context(), "robot"); a.Problem == "" {
			t.Error("the account shows no problem")
		}
		if s := l.server(t, "db-1"); !s.MissingAt.IsZero() {
			t.Error("its servers are taken for gone")
		}
		a.Password = password
		must(t, l.Store.UpdateAccount(t.Context(), a))
		_, err := l.Sync(t.Context(), "robot")
		must(t, err)
		if a, _ = l.Store.Account(t.Context(), "robot"); a.Problem != "" {
			t.Errorf("it shows %q still", a.Problem)
		}
	})
}

func TestAccountsAreListedWhenTheyAreDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.sim.AddDedicated(login, "db-1")
		a := l.addRobotAccount(t)
		for _, tc := range []struct {
			why    string
			after  time.Duration
			listed bool
		}{
			{"it was listed this moment", 0, false},
			{"by another replica, some minutes ago", 5 * time.Minute, false},
			{"an interval ago", 10 * time.Minute, true},
		} {
			now := a.SyncedAt.Add(tc.after)
			l.Now = func() time.Time { return now }
			must(t, l.SyncDue(t.Context()))
			after, err := l.Store.Account(t.Context(), "robot")
			must(t, err)
			if listed := !after.SyncedAt.Equal(a.SyncedAt); listed != tc.listed {
				t.Errorf("%s: listed is %v", tc.why, listed)
			}
		}
	})
}

func TestOneAccountThatFailsDoesNotKeepTheOthersFromBeingListed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		a := l.addCloudAccount(t)
		a.Token = strings.Repeat("x", 64)
		must(t, l.Store.UpdateAccount(t.Context(), a))
		l.addRobotAccount(t)
		l.sim.AddDedicated(login, "db-1")
		if err := l.SyncAll(t.Context()); err == nil || !strings.Contains(err.Error(), "account cloud") {
			t.Errorf("sync: %v", err)
		}
		l.server(t, "db-1")
	})
}

// Server ownership is read once per round of syncs. Changes from one account's listing must apply to the next.
func TestAServerOfTwoAccountsIsRefusedInOneRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.addCloudAccount(t)
		_, err := l.Store.CreateAccount(t.Context(), fleet.Account{Name: "again", Provider: fleet.HetznerCloud, Token: token})
		must(t, err)
		l.sim.AddCloud(token, "worker-1")
		if err := l.SyncAll(t.Context()); fleet.KindOf(err) != fleet.Conflict {
			t.Errorf("sync: %v", err)
		}
		if n, err := l.Store.CountServers(t.Context(), store.ServerFilter{IncludeMissing: true}); err != nil || n != 1 {
			t.Errorf("%d servers, %v", n, err)
		}
	})
}

func TestAServerOfTwoAccountsIsRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.sim.AddCloud(token, "worker-1")
		l.addCloudAccount(t)
		twice, err := l.Store.CreateAccount(t.Context(), fleet.Account{Name: "again", Provider: fleet.HetznerCloud, Token: token}) // as if by a second token
		must(t, err)
		if _, err := l.Sync(t.Context(), twice.ID); fleet.KindOf(err) != fleet.Conflict || !strings.Contains(err.Error(), "worker-1") || !strings.Contains(fleet.HintOf(err), "account remove again") {
			t.Errorf("sync: %v (hint %q)", err, fleet.HintOf(err))
		}
		if n, err := l.Store.CountServers(t.Context(), store.ServerFilter{IncludeMissing: true}); err != nil || n != 1 {
			t.Errorf("%d servers, %v", n, err)
		}
	})
}

// One cluster goes through typical events: lost labels, an unhealthy node, an API that does not answer.
func TestNodesAreReconciled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.installCluster(t)
		ctx := t.Context()
		_, err := l.app.Manager.AddRule(ctx, "test", fleet.Rule{Match: "worker", Labels: map[string]string{"example.com/pool": "batch"}, Taints: []fleet.Taint{{Key: "role", Value: "batch", Effect: "NoSchedule"}}})
		must(t, err)
		k := l.adminClient(t, c)
		worn := func() (string, int) {
			n, err := k.CoreV1().Nodes().Get(ctx, "worker-1", metav1.GetOptions{})
			must(t, err)
			return n.Labels["example.com/pool"], len(n.Spec.Taints)
		}
		for _, when := range []string{"a new rule", "somebody took it off"} {
			must(t, l.ReconcileNodes(ctx))
			if pool, taints := worn(); pool != "batch" || taints != 1 {
				t.Errorf("%s: label %q, %d taints", when, pool, taints)
			}
			_, err := k.CoreV1().Nodes().Patch(ctx, "worker-1", types.MergePatchType, []byte(`{"metadata":{"labels":{"example.com/pool":null}},"spec":{"taints":null}}`), metav1.PatchOptions{})
			must(t, err)
		}
		if h := l.health(t); !h.API.OK || !h.Endpoint.OK || !h.Etcd.OK || len(h.Members) != 1 || h.Leader() != "control-plane-1" {
			t.Errorf("a healthy cluster: %+v", h)
		}
		l.checkWorkerFailsAndRecovers(t)
		l.checkDeletedNode(t, func() { must(t, k.CoreV1().Nodes().Delete(ctx, "worker-1", metav1.DeleteOptions{})) })
		l.checkManualUpgrade(t, c)
		l.checkAPIOutage(t)
	})
}

// waitForState reconciles the nodes until a server is in the given state.
func (l *lab) waitForState(t *testing.T, name string, state fleet.State) {
	t.Helper()
	retryUntilOK(t, name+" to be "+string(state), func() error {
		if err := l.ReconcileNodes(t.Context()); err != nil {
			return err
		}
		if s := l.server(t, name); s.State != state {
			return fleet.Errorf(fleet.Unavailable, "it is %s", s.State)
		}
		return nil
	})
}

func (l *lab) checkWorkerFailsAndRecovers(t *testing.T) {
	t.Helper()
	for _, m := range l.sim.World.Machines() {
		if m.Name == "worker-1" {
			m.CutPower()
			must(t, l.ReconcileNodes(t.Context())) // Kubernetes has not noticed yet
			if s := l.server(t, "worker-1"); s.State != fleet.Unhealthy {
				t.Errorf("without power it is %s", s.State)
			}
			if s := l.server(t, "worker-1"); s.Power != fleet.PowerOff {
				t.Errorf("it is switched off, and its power %s", s.Power)
			}
			must(t, l.ReconcileNodes(t.Context()))
			if s := l.server(t, "worker-1"); !strings.HasPrefix(s.StateReason, "it is powered off (") {
				t.Errorf("after another look it is unhealthy because %q", s.StateReason)
			}
			m.PowerOn()
		}
	}

	if said := l.eventTexts(t, "server.unhealthy"); len(said) != 1 || !strings.HasPrefix(said[0], "worker-1 is unhealthy: it is powered off (its Talos API is unreachable") {
		t.Errorf("the events say %q", said)
	}
	if s := l.server(t, "control-plane-1"); s.State != fleet.Ready {
		t.Errorf("the other is %s", s.State)
	}

	l.waitForState(t, "worker-1", fleet.Ready)
	if s := l.server(t, "worker-1"); s.Power != fleet.PowerOn {
		t.Errorf("its node is Ready, and its power %s", s.Power)
	}
	if said := l.eventTexts(t, "server.ready"); len(said) != 1 || said[0] != "worker-1 is ready" {
		t.Errorf("the events say %q", said)
	}
}

func (l *lab) checkDeletedNode(t *testing.T, remove func()) {
	t.Helper()
	remove()
	must(t, l.ReconcileNodes(t.Context()))
	if s := l.server(t, "worker-1"); s.State != fleet.Unhealthy {
		t.Errorf("without its node it is %s", s.State)
	}
	if texts := l.eventTexts(t, "server.unhealthy"); texts[0] != "worker-1 is unhealthy: its node worker-1 no longer exists" {
		t.Errorf("the events say %q", texts)
	}
}

func (l *lab) checkManualUpgrade(t *testing.T, c fleet.Cluster) {
	t.Helper()
	c, err := l.Store.Cluster(t.Context(), c.ID)
	must(t, err)
	runs := c.KubernetesVersion
	talos := c.TalosVersion
	c.KubernetesVersion, c.TalosVersion, c.WantedTalos = "v1.35.0", "v1.13.9", talos // the outdated record
	must(t, l.Store.PatchCluster(t.Context(), fleet.Cluster{ID: c.ID}, c))
	must(t, l.ReconcileNodes(t.Context()))
	if c, err = l.Store.Cluster(t.Context(), c.ID); err != nil || c.KubernetesVersion != runs {
		t.Errorf("it runs %s, our records say %s, %v", runs, c.KubernetesVersion, err)
	}
	if c.TalosVersion != talos || c.WantedTalos != "" || c.ConfigFormVersion() != "v1.13.9" {
		t.Errorf("its nodes run Talos %s, our records say %s, %q wanted, in the form of %s", talos, c.TalosVersion, c.WantedTalos, c.ConfigFormVersion())
	}
	if s := l.server(t, "control-plane-1"); s.TalosVersion != talos || s.KubernetesVersion != runs {
		t.Errorf("its control plane runs Talos %s, Kubernetes %s", s.TalosVersion, s.KubernetesVersion)
	}
	if said := l.eventTexts(t, "cluster.talos"); len(said) != 1 || said[0] != "prod runs Talos "+talos+", previously recorded as v1.13.9" {
		t.Errorf("the events say %q", said)
	}
	if said := l.eventTexts(t, "cluster.kubernetes"); len(said) != 1 || !strings.Contains(said[0], runs) {
		t.Errorf("the events say %q", said)
	}
}

func (l *lab) checkAPIOutage(t *testing.T) {
	t.Helper()
	for _, m := range l.sim.World.Machines() {
		m.CutPower()
	}
	for round := 1; round <= 3; round++ {
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		if err := l.ReconcileNodes(ctx); err == nil || !strings.Contains(err.Error(), "cluster prod") {
			t.Errorf("round %d: %v", round, err)
		}
		cancel()
		want := fleet.Ready
		if round == 3 { // not before: it may just be restarting
			want = fleet.Unhealthy
		}
		if s := l.server(t, "control-plane-1"); s.State != want {
			t.Errorf("after %d rounds without an answer it is %s", round, s.State)
		}
	}

	if said := l.eventTexts(t, "server.unhealthy"); !strings.Contains(said[0], "API of prod is unreachable") {
		t.Errorf("the events say %q", said)
	}
	h := l.health(t)
	if h.API.OK || h.Talos.OK || !h.Etcd.OK || len(h.Members) != 1 { // nothing is known about etcd, so it is unchanged
		t.Errorf("a cluster without power: %+v", h)
	}

	if s := l.server(t, "control-plane-1"); !strings.Contains(s.StateReason, "API of prod") || s.StateSince.Sub(h.API.Since).Abs() > 5*time.Second {
		t.Errorf("its control plane is unhealthy since %s: %s; the API is silent since %s", s.StateSince, s.StateReason, h.API.Since)
	}
}

// health returns the recorded health of the only cluster.
func (l *lab) health(t *testing.T) fleet.ClusterHealth {
	t.Helper()
	all, err := l.Store.Clusters(t.Context())
	must(t, err)
	return all[0].Health
}

// The control plane that is the endpoint dies. The others still report on all nodes.
func TestAnEndpointThatDiesMakesOnlyItsOwnNodeUnhealthy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.installCluster(t, "control-plane-2", "control-plane-3")
		for _, m := range l.sim.World.Machines() {
			if m.Name == "control-plane-1" {
				m.CutPower()
			}
		}
		l.waitForState(t, "control-plane-1", fleet.Unhealthy)
		for range maxRounds {
			must(t, l.ReconcileNodes(t.Context()))
		}
		for _, name := range []string{"control-plane-2", "control-plane-3", "worker-1"} {
			if s := l.server(t, name); s.State != fleet.Ready {
				t.Errorf("%s is %s", name, s.State)
			}
		}
		if said := l.eventTexts(t, "server.unhealthy"); len(said) != 1 {
			t.Errorf("the events say %q", said)
		}
		h := l.health(t)
		if running, voters := h.CountVoters(); !h.API.OK || !h.Etcd.OK || running != 2 || voters != 3 || h.Leader() == "" || h.Leader() == "control-plane-1" {
			t.Errorf("with two of three control planes: %+v", h)
		}
		// A control plane that was unassigned here is still a member of etcd.
		left, err := l.app.Manager.Assign(t.Context(), "test", "control-plane-3", client.AssignmentChange{Cluster: new(string), Force: true})
		if err != nil || left.State != fleet.Known || !strings.Contains(left.StateReason, "It still runs Talos") {
			t.Errorf("it left as %+v, %v", left, err)
		}
		must(t, l.ReconcileNodes(t.Context()))
		again := l.health(t)
		if running, voters := again.CountVoters(); !again.Etcd.OK || running != 2 || voters != 3 {
			t.Errorf("after one left the records: %+v", again)
		}
		report, err := health.Inspect(t.Context(), l.app.Operations, "prod")
		if etcd := report.EtcdHealth(); err != nil || etcd.Running != 2 || etcd.Voters != 3 {
			t.Errorf("a look says %+v, %v", etcd, err)
		}
		if h.Endpoint.OK || !strings.Contains(h.Endpoint.Reason, "talos-manager cluster endpoint prod") {
			t.Errorf("the endpoint is a server without power: %+v", h.Endpoint)
		}
	})
}

// maxRounds is more rounds than it takes for an API to count as down.
const maxRounds = 4

func TestTheFirstRoundsComeAtOnceAndEndWithTheProgram(t *testing.T) {
	tier.Race(t)
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		l.sim.AddDedicated(login, "db-1")
		_, err := l.Store.CreateAccount(t.Context(), fleet.Account{Name: "robot", Provider: fleet.HetznerRobot, User: login, Password: password}) // as if from a setting
		must(t, err)
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			l.Run(ctx)
		}()
		retryUntilOK(t, "the first listing", func() error {
			_, err := l.Store.Server(t.Context(), "db-1")
			return err
		})
		cancel()
		select {
		case <-done:
		case <-time.After(time.Minute):
			t.Error("it does not end")
		}
	})
}
