package cluster_test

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

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// startFourControlPlanes installs a cluster with four control planes and a worker. One server is free.
func startFourControlPlanes(t *testing.T, l *operationtest.Lab) fleet.Cluster {
	t.Helper()
	l.Sim.AddCloud(operationtest.CloudToken, "spare-1")
	names := []string{"control-plane-1", "control-plane-2", "control-plane-3", "control-plane-4", "worker-1"}
	c := l.CreateCluster(t, nil, names)
	l.BootNodes(t, names...)
	l.StartEngine(t, workflow.Options{AfterStep: operationtest.CrashAfterSteps()})
	if err := l.Reconciler.ReconcileNodes(t.Context()); err != nil {
		t.Fatal(err)
	}
	return c
}

// Two of four control planes are lost permanently, including the one at the endpoint. The cluster recovers from the survivors'
// data, while the manager crashes after each step. The logged advice about the lost nodes works immediately.
func TestAClusterWithoutAQuorumIsRecoveredFromItsSurvivors(t *testing.T) {
	tier.Integration(t, tier.Slow)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		c := startFourControlPlanes(t, l)
		order := func(options string) (fleet.Operation, error) {
			return l.Ops.Start(t.Context(), operationtest.CrashActor, verb.Recover.Kind, "prod", []byte(options))
		}
		_, err := order(`{"yes": true}`)
		operationtest.WantError(t, "an etcd that is well", err, "has quorum", "etcd status prod")
		checkBadSnapshotsAreRefused(t, l)

		l.Machine(t, "control-plane-1").CutPower()
		l.Machine(t, "control-plane-3").CutPower()
		for len(l.EtcdStatus(t).Problems()) == 0 {
			time.Sleep(time.Second)
		}
		_, err = order(`{"yes": true}`)
		operationtest.WantError(t, "one that may come back", err, "control-plane-1 may still have etcd data", "server poweron control-plane-1")
		operationtest.WantError(t, "one that may come back", err, "", "cluster recover prod --lost=control-plane-1,control-plane-3")
		_, err = order(`{"yes": true, "lost": "control-plane-1,control-plane-2,control-plane-3"}`)
		operationtest.WantError(t, "one that answers", err, "control-plane-2 is not a lost control plane of cluster prod", "cluster health prod")

		l.Machine(t, "control-plane-2").SetFaults(func(f *world.Faults) { f.SnapshotTruncated = 1 })
		l.Machine(t, "control-plane-4").SetFaults(func(f *world.Faults) { f.ResetFails, f.SnapshotTruncated = 1, 100 })
		op, err := order(`{"yes": true, "lost": "control-plane-1,control-plane-3"}`)
		if err != nil {
			t.Fatalf("%v; %s", err, fleet.HintOf(err))
		}
		approveWithName(t, l, op.ID, "control-plane-4") // its data would be deleted
		l.WantLog(t, l.WaitSuccessAfterCrashes(t, op.ID), "discarding the etcd data on control-plane-4", "saved the snapshot from", "starting etcd on control-plane-", "control-plane-4 still has its etcd data: repeating the request",
			"server replace control-plane-1 --with=NAME --lost", "server leave control-plane-3 --lost", "restarting the kube-system pods", "workloads in other namespaces")
		l.WantMembers(t, "control-plane-2", "control-plane-4")
		k, err := l.Ops.Kubernetes(t.Context(), c.ID)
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
		wantDaemonsRestarted(t, l, k, "worker-1")
		checkRecoverFromStoredSnapshot(t, l, order)
		l.WantMembers(t, "control-plane-2", "control-plane-4")
		replaceLostControlPlanes(t, l)
		checkRecoverToOneControlPlane(t, l, order)
	})
}

// wantDaemonsRestarted checks that kube-proxy on a node was restarted after the restore, even though the DaemonSet has pods on lost nodes.
func wantDaemonsRestarted(t *testing.T, l *operationtest.Lab, k *kube.Cluster, node string) {
	t.Helper()
	time.Sleep(2 * time.Second)
	pods, err := k.Objects(t.Context(), kube.ObjectQuery{Kind: "v1/Pod", Namespace: "kube-system"})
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

// checkBadSnapshotsAreRefused uploads files that the cluster cannot be recovered from.
func checkBadSnapshotsAreRefused(t *testing.T, l *operationtest.Lab) {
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
	_, err = l.ClusterOps.ImportSnapshot(t.Context(), "test", "prod", "other.db", time.Time{}, foreign)
	operationtest.WantError(t, "a snapshot of another cluster", err, "other.db is not a snapshot of cluster prod", "of this cluster")

	var own bytes.Buffer
	l.WithNode(t, "control-plane-1", func(n *talos.Node) error { return n.WriteEtcdSnapshot(t.Context(), &own) })
	_, err = l.ClusterOps.ImportSnapshot(t.Context(), "test", "prod", "own.db", time.Time{}, bytes.NewReader(own.Bytes()[:own.Len()-1000]))
	operationtest.WantError(t, "a snapshot that was cut short", err, "truncated", "etcd snapshot")
	if stored, err := l.Store.EtcdSnapshots(t.Context(), l.Server(t, "control-plane-1").Assignment.ClusterID); err != nil || len(stored) > 0 {
		t.Errorf("kept are %+v, %v", stored, err)
	}
	if stored, err := l.ClusterOps.ImportSnapshot(t.Context(), "test", "prod", "own.db", time.Time{}, &own); err != nil || stored.Revision == 0 {
		t.Errorf("a snapshot of its own: %+v, %v", stored, err)
	}
}

// checkRecoverFromStoredSnapshot wipes the last etcd data and recovers the cluster from the manager's stored snapshot.
func checkRecoverFromStoredSnapshot(t *testing.T, l *operationtest.Lab, order func(string) (fleet.Operation, error)) {
	t.Helper()
	for _, name := range []string{"control-plane-2", "control-plane-4"} {
		l.WithNode(t, name, func(n *talos.Node) error { return n.WipeEtcd(t.Context()) })
	}
	const lost = `{"yes": true, "lost": "control-plane-1,control-plane-3"`
	_, err := order(lost + "}")
	for n := 0; n < 100 && !strings.Contains(fmt.Sprint(err), "has etcd data"); n++ { // until the node is back
		time.Sleep(time.Second)
		_, err = order(lost + "}")
	}
	operationtest.WantError(t, "nothing that is left", err, "no reachable control plane of cluster prod has etcd data", "cluster recover prod --lost=control-plane-1,control-plane-3 --snapshot=")

	_, id, _ := strings.Cut(fleet.HintOf(err), "--snapshot=")
	op, err := order(lost + `, "snapshot": "` + id + `"}`)
	if err != nil {
		t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
	l.WaitSuccessAfterCrashes(t, op.ID)
}

// replaceLostControlPlanes replaces one lost control plane and removes the other.
func replaceLostControlPlanes(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	f, err := l.Ops.DryRun(t.Context(), verb.Replace.Kind, "control-plane-1", []byte(`{"with": "spare-1", "lost": true}`))
	if want := "now 2 of 2 members run, 2 are needed; without control-plane-1 2 of 2 members run, 2 are needed; at the end 3 of 3"; err != nil || !strings.Contains(f.Question.Text, want) {
		t.Errorf("%v, %v: %s", err, f.Problem, f.Question.Text)
	}
	l.WaitReplaced(t, l.StartAs(t, operationtest.CrashActor, verb.Replace, "control-plane-1", `{"with": "spare-1", "lost": true, "yes": true}`), "control-plane-1")
	c, err := l.Store.Cluster(t.Context(), "prod")
	if old := l.Server(t, "control-plane-1"); err != nil || strings.Contains(c.Endpoint, old.IPv4) {
		t.Errorf("the endpoint is %s, where nobody is: %v", c.Endpoint, err)
	}
	l.LeaveAndVerify(t, operationtest.CrashActor, "control-plane-3", `{"lost": true, "yes": true}`)
	l.WantMembers(t, "control-plane-2", "control-plane-4", "spare-1")
	if e := l.EtcdStatus(t); len(e.Problems()) > 0 {
		t.Errorf("etcd of three: %q", e.Problems())
	}
}

// checkRecoverToOneControlPlane loses all control planes but one. No other member can then confirm its vote, but its node still
// counts as Ready.
func checkRecoverToOneControlPlane(t *testing.T, l *operationtest.Lab, order func(string) (fleet.Operation, error)) {
	t.Helper()
	l.Machine(t, "control-plane-4").CutPower()
	l.Machine(t, "spare-1").CutPower()
	for len(l.EtcdStatus(t).Problems()) == 0 {
		time.Sleep(time.Second)
	}
	op, err := order(`{"yes": true, "lost": "control-plane-4,spare-1"}`)
	if err != nil {
		t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
	l.WaitSuccessAfterCrashes(t, op.ID)
	l.WantMembers(t, "control-plane-2")
}

// One control plane is lost, and etcd has failed on another. One of the two survivors bootstraps and the other joins; there is
// never a second etcd.
func TestARecoverySurvivesACrashAtEveryPoint(t *testing.T) {
	before := func(l *operationtest.SmallLab) {
		l.Mu.Lock()
		l.Node("control-plane-2").EtcdFailed = true
		l.Mu.Unlock()
		l.Node("control-plane-2").SetVoting(false)
		operationtest.PowerCutSetup("control-plane-3")(l)
	}
	operationtest.RunWithCrashes(t, verb.Recover, "prod", `{"yes": true, "lost": "control-plane-3"}`, before, nil, func(t *testing.T, l *operationtest.SmallLab) {
		for _, name := range []string{"control-plane-1", "control-plane-2"} {
			if n := l.Node(name); !n.Voting || !n.Member || n.WipeCount[0] != 1 {
				t.Errorf("%s: its etcd runs: %v, a member: %v; its data was deleted %d times", name, n.Voting, n.Member, n.WipeCount[0])
			}
		}
	})
}
