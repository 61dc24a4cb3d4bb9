package node_test

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// After a wipe, a node installed by another manager asks that manager for a config and never reaches maintenance mode.
func TestANodeThatAsksElsewhereForItsConfigLeaves(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t).WithExactPolling()
		c := l.CreateCluster(t, nil, []string{"control-plane-1", "worker-1"})
		l.StartEngine(t, workflow.Options{})
		l.InstallNodes(t, "control-plane-1", "worker-1")
		l.WaitSuccess(t, l.LastBootstrap(t, c).ID)
		l.ConfigServer.Close()
		l.Ops.URL = "http://new-manager.sim"

		f, err := l.Ops.DryRun(t.Context(), verb.Leave.Kind, "worker-1", nil)
		if err != nil || !strings.Contains(f.Question.Text, "it requests a machine config from bootconfig.sim:80") {
			t.Errorf("%v, %v: %s", err, f.Problem, f.Question.Text)
		}

		// A machine that listens for SSH is not Talos, however long it refuses port 50000.
		ssh, err := l.Sim.World.Net.Listen(net.JoinHostPort(l.Machine(t, "worker-1").IPv4.String(), "22"))
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			for conn, err := ssh.Accept(); err == nil; conn, err = ssh.Accept() {
				conn.Close()
			}
		}()
		op := l.Start(t, verb.Leave, "worker-1", `{"yes": true}`)
		l.WaitUntil(t, op.ID, time.Minute, func(op fleet.Operation) bool { return strings.Contains(op.WaitingFor, "SSH responds at") })
		ssh.Close()

		l.WantLog(t, l.WaitSuccess(t, op.ID), "worker-1 is wiped: it is up without an API", "keeps requesting a machine config from bootconfig.sim:80")
		if s := l.Server(t, "worker-1"); s.Assignment.Assigned() {
			t.Errorf("it is still in cluster %s", s.Assignment.ClusterID)
		}
	})
}

// The power state of a manual server is unknown. The wait explains its purpose, and a user who can see the server may skip it.
func TestTheWaitAfterAWholeDiskWipeCanBeSkipped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := operationtest.NewSmall(t, 1)
		a.WrapDriver = func(d provider.Driver) provider.Driver { return noPowerDriver{d} }
		a.StartManager(t)
		op, err := a.TryStart(t, verb.Reset.Kind, "worker-1", `{"yes": true, "pods": "stop", "wholeDisk": true}`)
		if err != nil {
			t.Fatal(err)
		}
		a.WaitUntil(t, op.ID, time.Minute, func(op fleet.Operation) bool { return strings.Contains(op.WaitingFor, "worker-1 to stay off") })
		if err := a.Ops.SkipStep(t.Context(), "test", op.ID, "make sure that it stays off"); err != nil {
			t.Fatal(err)
		}
		a.WantLog(t, a.WaitSuccess(t, op.ID), "These volumes are kept: /dev/sdb-1.", "operation skip "+op.ID, "worker-1 is no longer a node")
	})
}

// noPowerDriver cannot tell whether a server is on.
type noPowerDriver struct{ provider.Driver }

func (noPowerDriver) Power(context.Context, string) (fleet.Power, error) {
	return fleet.PowerUnknown, nil
}

// A user wipes a node with talosctl after its leave has stopped. At first another blank machine has its address.
func TestALeaveGoesOnWithANodeThatIsWipedAlready(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newWipeScenario(t, 1)
		a.FaultRand = nil
		a.StartManager(t)
		n := a.Node("worker-1")
		a.hijackedAddress.Store(n.Machine.IPv4.String())
		_, err := a.TryStart(t, verb.Leave.Kind, n.Name, `{"yes": true}`)
		operationtest.WantError(t, "a stranger", err, "cannot be identified as server worker-1", "server leave worker-1 --lost")
		a.hijackedAddress.Store("")

		a.Mu.Lock()
		for _, p := range a.Pods {
			p.Blocked = p.Node == n.Name
		}
		a.Mu.Unlock()
		op, err := a.TryStart(t, verb.Leave.Kind, n.Name, `{"yes": true}`)
		if err != nil {
			t.Fatal(err)
		}
		if op = a.Wait(t, op.ID, time.Minute); op.State != fleet.Asking {
			t.Fatalf("with a pod that never leaves, it is %s", op.State)
		}
		if err := a.Ops.Cancel(t.Context(), "test", op.ID); err != nil {
			t.Fatal(err)
		}
		a.WithNode(t, n.Name, func(node *talos.Node) error {
			return node.Reset(t.Context(), talos.ResetOptions{Volumes: []string{"STATE", "EPHEMERAL"}})
		})
		a.Sleep(2 * time.Minute)

		_, err = a.TryStart(t, verb.Replace.Kind, n.Name, `{"with": "spare-1"}`)
		operationtest.WantError(t, "a replacement", err, "is already wiped", "server replace worker-1 --with=spare-1 --lost")
		if err := a.Ops.Retry(t.Context(), "test", op.ID); err != nil {
			t.Fatal(err)
		}
		a.WantLog(t, a.WaitSuccess(t, op.ID), "Talos on worker-1 has no machine config", "worker-1 is unassigned")
		a.CheckRecords(t)
		a.CheckFinalState(t)
	})
}

func TestAResetSurvivesDeathAtEveryPoint(t *testing.T) {
	t.Run("of all", func(t *testing.T) {
		operationtest.RunWithCrashes(t, verb.Reset, "worker-1", `{"yes": true}`, nil, []string{"reset the server", "wait until it is wiped", "note that it is wiped"}, func(t *testing.T, a *operationtest.SmallLab) {
			wantServer(t, a, "worker-1", fleet.Known, true)
			if n := a.Node("worker-1"); !n.Blank {
				t.Error("it has its data")
			}
		})
	})
	t.Run("of one volume", func(t *testing.T) {
		operationtest.RunWithCrashes(t, verb.Reset, "control-plane-2", `{"yes": true, "volumes": "EPHEMERAL"}`, nil, []string{"reset the server", "wait for etcd", "look if its volumes are new"}, func(t *testing.T, a *operationtest.SmallLab) {
			wantServer(t, a, "control-plane-2", fleet.Ready, true)
			if n := a.Node("control-plane-2"); n.WipeCount[0] != 1 || !n.Voting {
				t.Errorf("its volume was made %d times, and its etcd runs: %v", n.WipeCount[0], n.Voting)
			}
		})
	})
}

// An interrupted reset cannot be retried after a later one: it would report the later reset's work, or delete newer data.
func TestASupersededResetIsNotRetried(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := operationtest.NewSmallWithoutFaults(t)
		a.StartManager(t)
		first := a.RunToStep(t, verb.Reset.Kind, "worker-2", `{"yes": true, "pods": "stop", "volumes": "/dev/sdb-1"}`, "wait for Talos")
		if err := a.Ops.Cancel(t.Context(), "test", first.ID); err != nil {
			t.Fatal(err)
		}
		a.Wait(t, first.ID, time.Hour)
		a.Sleep(time.Minute)
		a.WaitSuccess(t, a.Start(t, verb.Reset, "worker-2", `{"yes": true, "pods": "stop"}`).ID)
		operationtest.WantError(t, "the first reset", a.Ops.Retry(t.Context(), "test", first.ID), "a later reset ran on it", "server reset worker-2")
	})
}

func TestAResetReportsAnUnverifiedWipe(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewSmallWithoutFaults(t)
		l.Mu.Lock()
		l.Node("worker-1").ListsNoVolumes = true
		l.Mu.Unlock()
		l.StartManager(t)
		op := l.Start(t, verb.Reset, "worker-1", `{"yes": true, "volumes": "EPHEMERAL"}`)
		l.WantOutcome(t, op.ID, "Reset, wipe not verified")
	})
}
