package operation_test

import (
	"context"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/provider"
	"github.com/talos-manager/talos-manager/internal/simulator/rescuehost"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
	"github.com/talos-manager/talos-manager/internal/workflow/workflowtest"
)

// A node that another manager has installed asks that one for a config once it is wiped, and never reaches maintenance mode.
func TestANodeThatAsksElsewhereForItsConfigLeaves(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLabWith(t, quick, rescuehost.Options{})
		c := l.cluster(t, nil, []string{"control-plane-1", "worker-1"})
		l.engine(t, workflow.Options{})
		plane, worker := l.install(t, "control-plane-1"), l.install(t, "worker-1")
		l.succeeds(t, plane.ID)
		l.succeeds(t, worker.ID)
		l.succeeds(t, l.bootstrap(t, c).ID)
		l.config.Close()
		l.ops.URL = "http://new-manager.sim"

		f, err := l.ops.Foresee(t.Context(), verb.Leave.Kind, "worker-1", nil)
		if err != nil || !strings.Contains(f.Question.Text, "its Talos asks bootconfig.sim:80 for a machine config") {
			t.Errorf("%v, %v: %s", err, f.Problem, f.Question.Text)
		}

		// What listens for SSH is no Talos, however long it refuses port 50000.
		ssh, err := l.sim.World.Net.Listen(net.JoinHostPort(l.machine(t, "worker-1").IPv4.String(), "22"))
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			for conn, err := ssh.Accept(); err == nil; conn, err = ssh.Accept() {
				conn.Close()
			}
		}()
		op, err := l.ops.Start(t.Context(), "test", verb.Leave.Kind, "worker-1", []byte(`{"yes": true}`))
		if err != nil {
			t.Fatal(err)
		}
		workflowtest.Await(t, l.store, op.ID, time.Minute, func(op fleet.Operation) bool { return strings.Contains(op.WaitingFor, "a system with SSH answers") })
		ssh.Close()

		l.says(t, l.succeeds(t, op.ID), "worker-1 is wiped: it is up and opens no API", "keeps asking bootconfig.sim:80")
		if s := l.server(t, "worker-1"); s.Assignment.Assigned() {
			t.Errorf("it is still in cluster %s", s.Assignment.ClusterID)
		}
	})
}

// Nobody can tell whether a server is off that was added by hand. The wait says what it is for, and who sees the server can end it.
func TestTheWaitAfterAWholeDiskCanBeSkipped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newTale(t, 1)
		a.ops.Drivers = powerless{a.lab}
		a.lives(t)
		op, err := a.order(t, verb.Reset.Kind, "worker-1", `{"yes": true, "pods": "stop", "wholeDisk": true}`)
		if err != nil {
			t.Fatal(err)
		}
		workflowtest.Await(t, a.store, op.ID, time.Minute, func(op fleet.Operation) bool { return strings.Contains(op.WaitingFor, "worker-1 to stay off") })
		if err := a.ops.SkipStep(t.Context(), "test", op.ID, "make sure that it stays off"); err != nil {
			t.Fatal(err)
		}
		a.lab.says(t, a.succeeds(t, op.ID), "These volumes stay: /dev/sdb-1.", "operation skip "+op.ID, "worker-1 is no node any more")
	})
}

// powerless has drivers that cannot tell whether a server is on.
type powerless struct{ *lab }

func (p powerless) Driver(ctx context.Context, account string) (provider.Driver, error) {
	d, err := p.lab.Driver(ctx, account)
	return powerlessDriver{d}, err
}

type powerlessDriver struct{ provider.Driver }

func (powerlessDriver) Power(context.Context, string) (fleet.Power, error) {
	return fleet.PowerUnknown, nil
}

// Somebody wipes a node with talosctl after its leave has stopped. At first another blank machine has its address.
func TestALeaveGoesOnWithANodeThatIsWipedAlready(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		a := newWipeTale(t, 1)
		a.luck = nil
		a.lives(t)
		n := a.small.node("worker-1")
		a.taken.Store(n.m.IPv4.String())
		_, err := a.order(t, verb.Leave.Kind, n.name, `{"yes": true}`)
		refuses(t, "a stranger", err, "is not known to be server worker-1", "server leave worker-1 --lost")
		a.taken.Store("")

		a.mu.Lock()
		for _, p := range a.pods {
			p.kept = p.node == n.name
		}
		a.mu.Unlock()
		op, err := a.order(t, verb.Leave.Kind, n.name, `{"yes": true}`)
		if err != nil {
			t.Fatal(err)
		}
		if op = a.finish(t, op.ID, time.Minute); op.State != fleet.Asking {
			t.Fatalf("with a pod that never leaves, it is %s", op.State)
		}
		if err := a.ops.Cancel(t.Context(), "test", op.ID); err != nil {
			t.Fatal(err)
		}
		a.atNode(t, n.name, func(node *talos.Node) error {
			return node.Reset(t.Context(), talos.Wipe{Volumes: []string{"STATE", "EPHEMERAL"}})
		})
		a.passes(2 * time.Minute)

		_, err = a.order(t, verb.Replace.Kind, n.name, `{"with": "spare-1"}`)
		refuses(t, "a replacement", err, "is wiped already", "server replace worker-1 --with=spare-1 --lost")
		if err := a.ops.Retry(t.Context(), "test", op.ID); err != nil {
			t.Fatal(err)
		}
		a.lab.says(t, a.succeeds(t, op.ID), "Talos on worker-1 has no machine config any more", "worker-1 belongs to no cluster")
		a.isTrue(t)
		a.ends(t)
	})
}
