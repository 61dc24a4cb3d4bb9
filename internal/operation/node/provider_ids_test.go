package node_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func recordDetachedController(t *testing.T, l *operationtest.Lab) {
	t.Helper()
	a := fleet.Addon{ClusterID: l.ClusterRecord(t).ID, Name: client.AddonCloudController, State: fleet.AddonDetached}
	a.AccountID = l.Server(t, "control-plane-1").AccountID
	if err := l.Store.UpdateAddon(t.Context(), &a); err != nil {
		t.Fatal(err)
	}
}

func TestOnlyHetznerServersInClustersWithItsAddonsGetProviderIDs(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.New(t)
		l.StartEngine(t, workflow.Options{})
		c := l.CreateCluster(t, nil, []string{"control-plane-1"})
		dedicated, foreign := l.Sim.AddDedicated(operationtest.RobotUser, "auction"), l.Sim.AddCloud("elsewhere", "foreign")
		byAddress := client.NewServer{Name: "foreign", Address: foreign.IPv4.String()}
		managetest.OK(l.Manager.AddServer(t.Context(), "test", byAddress))(t)
		if err := l.Reconciler.SyncAll(t.Context()); err != nil {
			t.Fatal(err)
		}
		l.Assign(t, "auction", c)
		l.Assign(t, "foreign", c)
		managetest.OK(l.Manager.Assign(t.Context(), "test", "auction", client.AssignmentChange{Hostname: new("db")}))(t)
		l.BootNodes(t, "control-plane-1", "foreign")
		if id := l.KubeNodeAfterReconcile(t, "control-plane-1").ProviderID; id != "" {
			t.Fatalf("without an add-on, the provider ID is %s", id)
		}

		recordDetachedController(t, l)
		l.InstallNodes(t, "auction")
		if id := l.KubeNode(t, "db").ProviderID; id != fmt.Sprint("hrobot://", dedicated.Number) {
			t.Errorf("after the install, the provider ID is %q", id)
		}
		for server, node := range map[string]string{"auction": "db", "foreign": "foreign"} {
			before := l.KubeNode(t, node)
			l.WaitSuccess(t, l.Start(t, verb.Reboot, server, `{"yes": true}`).ID)
			if after := l.KubeNodeAfterReconcile(t, node); after.UID != before.UID || after.ProviderID != before.ProviderID {
				t.Errorf("the reboot changed %+v to %+v", before, after)
			}
		}
		if n := l.KubeNode(t, "foreign"); n.ProviderID != "" || n.Labels["instance.hetzner.cloud/provided-by"] != "" {
			t.Errorf("another provider's server has the ID %q and the labels %v", n.ProviderID, n.Labels)
		}
		if id := l.KubeNode(t, "control-plane-1").ProviderID; id != "hcloud://"+l.Server(t, "control-plane-1").ProviderID {
			t.Errorf("a node that joined before the add-on has the provider ID %q", id)
		}
	})
}

func TestHealthExplainsHowToFixAWrongProviderID(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithRunningCluster(t, workflow.Options{}, "control-plane-1", "worker-1")
		predecessor := fleet.Server{Provider: fleet.HetznerCloud, ProviderID: "7"}
		if err := l.Kube(t).SetProviderID(t.Context(), l.KubeNode(t, "worker-1"), predecessor); err != nil {
			t.Fatal(err)
		}
		recordDetachedController(t, l)
		notes := managetest.OK(l.Reconciler.Checkup(t.Context(), l.ClusterRecord(t)))(t).Notes()
		if len(notes) != 1 || !strings.Contains(notes[0], "kubectl delete node worker-1") {
			t.Fatalf("the notes are %q", notes)
		}

		if err := l.Kube(t).DeleteNode(t.Context(), "worker-1"); err != nil {
			t.Fatal(err)
		}
		l.WaitSuccess(t, l.Start(t, verb.Reboot, "worker-1", `{"yes": true, "pods": "stop"}`).ID)
		if id := l.KubeNodeAfterReconcile(t, "worker-1").ProviderID; id != "hcloud://"+l.Server(t, "worker-1").ProviderID {
			t.Errorf("the provider ID is %q", id)
		}
	})
}
