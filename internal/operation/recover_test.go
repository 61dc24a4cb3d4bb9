package operation_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/kube"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// planes installs a cluster with four control planes and a worker. One server is free.
func (l *lab) planes(t *testing.T) fleet.Cluster {
	t.Helper()
	l.sim.AddCloud(token, "spare-1")
	names := []string{"control-plane-1", "control-plane-2", "control-plane-3", "control-plane-4", "worker-1"}
	c := l.cluster(t, nil, names)
	l.engine(t, workflow.Options{AfterStep: diesOnce()})
	var ids []string
	for _, name := range names {
		op, err := l.ops.Install(t.Context(), "test", name, install.Options{Wipe: true})
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, op.ID)
	}
	for _, id := range ids {
		l.succeeds(t, id)
	}
	if err := l.reconcile.LookAtNodes(t.Context()); err != nil {
		t.Fatal(err)
	}
	return c
}

// Two of four control planes are lost for good, and one of them is where the endpoint leads: the cluster goes on from what the others have, though
// the program dies after each step. What its log says about the lost ones works right away.
func TestAClusterWithoutAQuorumIsRecoveredFromItsSurvivors(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t)
		c := l.planes(t)
		order := func(options string) (fleet.Operation, error) {
			return l.ops.Start(t.Context(), unlucky, verb.Recover.Kind, "prod", []byte(options))
		}
		_, err := order(`{"yes": true}`)
		refuses(t, "an etcd that is well", err, "has its quorum", "etcd status prod")
		l.takesOnlyWhatFits(t)

		l.machine(t, "control-plane-1").PowerCut()
		l.machine(t, "control-plane-3").PowerCut()
		for len(l.etcd(t).Problems()) == 0 {
			time.Sleep(time.Second)
		}
		_, err = order(`{"yes": true}`)
		refuses(t, "one that may come back", err, "control-plane-1 may still have data", "server power control-plane-1 on")
		refuses(t, "one that may come back", err, "", "cluster recover prod --lost=control-plane-1,control-plane-3")
		_, err = order(`{"yes": true, "lost": "control-plane-1,control-plane-2,control-plane-3"}`)
		refuses(t, "one that answers", err, "control-plane-2 is no control plane of cluster prod that is lost", "cluster health prod")

		l.machine(t, "control-plane-2").Fault(func(f *world.Faults) { f.SnapshotEnds = 1 })
		l.machine(t, "control-plane-4").Fault(func(f *world.Faults) { f.ResetFails, f.SnapshotEnds = 1, 100 })
		op, err := order(`{"yes": true, "lost": "control-plane-1,control-plane-3"}`)
		if err != nil {
			t.Fatalf("%v; %s", err, fleet.HintOf(err))
		}
		l.asksFor(t, op.ID, "control-plane-4") // whose data would be deleted
		l.says(t, l.survives(t, op.ID), "the data of etcd on control-plane-4 is given up", "is kept as", "etcd starts on control-plane-", "control-plane-4 still has its data of etcd: it is told once more",
			"server replace control-plane-1 --with=NAME --lost", "server leave control-plane-3 --lost", "the pods of kube-system restart", "programs in other namespaces")
		l.members(t, "control-plane-2", "control-plane-4")
		k, err := l.ops.Kubernetes(t.Context(), c.ID)
		if err != nil {
			t.Fatal(err)
		}
		defer k.Close()
		nodes, err := k.Nodes(t.Context())
		var names []string
		for _, n := range nodes {
			names = append(names, n.Name)
		}
		if err != nil || !strings.Contains(strings.Join(names, " "), "worker-1") {
			t.Errorf("Kubernetes has the nodes %q, %v", names, err)
		}
		l.restartedDaemons(t, k, "worker-1")
		l.beginsWithWhatIsKept(t, order)
		l.members(t, "control-plane-2", "control-plane-4")
		l.isWholeAgain(t)
		l.goesOnAlone(t, order)
	})
}

// restartedDaemons checks that kube-proxy on a node was made anew after the restore, though the DaemonSet has pods on lost nodes.
func (l *lab) restartedDaemons(t *testing.T, k *kube.Cluster, node string) {
	t.Helper()
	time.Sleep(2 * time.Second)
	pods, err := k.Objects(t.Context(), kube.Which{Kind: "v1/Pod", Namespace: "kube-system"})
	if err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(pods, func(p map[string]any) bool {
		text := fmt.Sprint(p)
		return strings.Contains(text, "name:kube-proxy") && strings.Contains(text, "nodeName:"+node) && strings.Contains(text, "restartedAt")
	}) {
		t.Errorf("kube-proxy on %s has the tables of before the restore", node)
	}
}

// takesOnlyWhatFits sends files that a cluster cannot be recovered from.
func (l *lab) takesOnlyWhatFits(t *testing.T) {
	t.Helper()
	packed, err := os.Open("../snapshot/testdata/etcd-3.4.db.gz")
	if err != nil {
		t.Fatal(err)
	}
	defer packed.Close()
	foreign, err := gzip.NewReader(packed)
	if err != nil {
		t.Fatal(err)
	}
	_, err = l.ops.TakeSnapshot(t.Context(), "test", "prod", "other.db", foreign)
	refuses(t, "a snapshot of another cluster", err, "other.db is no snapshot of cluster prod", "of this cluster")

	var own bytes.Buffer
	l.atNode(t, "control-plane-1", func(n *talos.Node) error { return n.EtcdSnapshot(t.Context(), &own) })
	_, err = l.ops.TakeSnapshot(t.Context(), "test", "prod", "own.db", bytes.NewReader(own.Bytes()[:own.Len()-1000]))
	refuses(t, "a snapshot that was cut short", err, "cut short", "etcd snapshot")
	if kept, err := l.store.EtcdSnapshots(t.Context(), l.server(t, "control-plane-1").Assignment.ClusterID); err != nil || len(kept) > 0 {
		t.Errorf("kept are %+v, %v", kept, err)
	}
	if kept, err := l.ops.TakeSnapshot(t.Context(), "test", "prod", "own.db", &own); err != nil || kept.Revision == 0 {
		t.Errorf("a snapshot of its own: %+v, %v", kept, err)
	}
}

func (l *lab) atNode(t *testing.T, name string, do func(n *talos.Node) error) {
	t.Helper()
	node, err := l.ops.OwnNode(t.Context(), l.server(t, name))
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	if err := do(node); err != nil {
		t.Fatal(err)
	}
}

// beginsWithWhatIsKept loses the last data of etcd, and recovers the cluster from the snapshot that the manager has.
func (l *lab) beginsWithWhatIsKept(t *testing.T, order func(string) (fleet.Operation, error)) {
	t.Helper()
	for _, name := range []string{"control-plane-2", "control-plane-4"} {
		l.atNode(t, name, func(n *talos.Node) error { return n.WipeEtcd(t.Context()) })
	}
	const lost = `{"yes": true, "lost": "control-plane-1,control-plane-3"`
	_, err := order(lost + "}")
	for n := 0; n < 100 && !strings.Contains(fmt.Sprint(err), "has data of etcd"); n++ { // until it is back
		time.Sleep(time.Second)
		_, err = order(lost + "}")
	}
	refuses(t, "nothing that is left", err, "no control plane of cluster prod that answers has data of etcd", "cluster recover prod --lost=control-plane-1,control-plane-3 --snapshot=")

	_, id, _ := strings.Cut(fleet.HintOf(err), "--snapshot=")
	op, err := order(lost + `, "snapshot": "` + id + `"}`)
	if err != nil {
		t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
	l.survives(t, op.ID)
}

// isWholeAgain gives one lost control plane a successor, and takes the other one out.
func (l *lab) isWholeAgain(t *testing.T) {
	t.Helper()
	f, err := l.ops.Foresee(t.Context(), verb.Replace.Kind, "control-plane-1", []byte(`{"with": "spare-1", "lost": true}`))
	if want := "now 2 of 2 members run, 2 are needed; without control-plane-1 2 of 2 members run, 2 are needed; at the end 3 of 3"; err != nil || !strings.Contains(f.Question.Text, want) {
		t.Errorf("%v, %v: %s", err, f.Problem, f.Question.Text)
	}
	l.replaced(t, l.beginsToReplace(t, "control-plane-1", `{"with": "spare-1", "lost": true, "yes": true}`), "control-plane-1")
	c, err := l.store.Cluster(t.Context(), "prod")
	if old := l.server(t, "control-plane-1"); err != nil || strings.Contains(c.Endpoint, old.IPv4) {
		t.Errorf("the endpoint is %s, where nobody is: %v", c.Endpoint, err)
	}
	l.leaves(t, unlucky, "control-plane-3", `{"lost": true, "yes": true}`)
	l.members(t, "control-plane-2", "control-plane-4", "spare-1")
	if e := l.etcd(t); len(e.Problems()) > 0 {
		t.Errorf("etcd of three: %q", e.Problems())
	}
}

// goesOnAlone loses all control planes but one, which has nobody then who could say that it votes. Its node counts as Ready all the same.
func (l *lab) goesOnAlone(t *testing.T, order func(string) (fleet.Operation, error)) {
	t.Helper()
	l.machine(t, "control-plane-4").PowerCut()
	l.machine(t, "spare-1").PowerCut()
	for len(l.etcd(t).Problems()) == 0 {
		time.Sleep(time.Second)
	}
	op, err := order(`{"yes": true, "lost": "control-plane-4,spare-1"}`)
	if err != nil {
		t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
	l.survives(t, op.ID)
	l.members(t, "control-plane-2")
}
