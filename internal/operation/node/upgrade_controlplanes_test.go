package node_test

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"google.golang.org/grpc"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
)

// Upgrades of three control planes start at once and run one at a time. Each can roll back until the last has finished. After
// that, etcd's data has a format that the old version cannot read, so etcd must be downgraded first.
func TestControlPlanesAreUpgradedOneAfterTheOther(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		names := []string{"control-plane-1", "control-plane-2", "control-plane-3"}
		l := operationtest.NewWithClusterVersions(t, "v1.13.9", "v1.34.1", names...)
		c := l.ClusterRecord(t)
		l.WaitSuccess(t, l.Start(t, verb.Upgrade, names[0], `{"yes": true}`).ID)
		checkControlPlaneRollback(t, l, names[0])

		var all []fleet.Operation
		for _, name := range names {
			all = append(all, l.Start(t, verb.Upgrade, name, `{"yes": true}`))
		}
		for i := range all {
			all[i] = l.WaitSuccess(t, all[i].ID)
		}
		slices.SortFunc(all, func(a, b fleet.Operation) int { return a.FinishedAt.Compare(b.FinishedAt) })
		for i, op := range all[1:] {
			for _, s := range op.Steps {
				if s.Name == "reboot into it" && s.FinishedAt.Before(all[i].FinishedAt) {
					t.Errorf("two control planes were away: one until %s, the next from %s on", all[i].FinishedAt, s.FinishedAt)
				}
			}
		}
		for _, name := range names {
			if got := l.TalosVersion(t, name); got != "v1.14.1" {
				t.Errorf("%s runs %s", name, got)
			}
		}

		_, err := l.Ops.Start(t.Context(), "test", verb.Rollback.Kind, names[0], nil)
		operationtest.WantError(t, "an etcd that is too old for the data", err, "its etcd 3.6 cannot read data with storage version 3.7", "etcd downgrade enable 3.6")
		downgradeEtcd(t, l, c, names[0], "3.6")
		checkControlPlaneRollback(t, l, names[0])
	})
}

func checkControlPlaneRollback(t *testing.T, l *operationtest.Lab, name string) {
	t.Helper()
	op := l.Start(t, verb.Rollback, name, `{"yes": true}`)
	l.WaitSuccess(t, op.ID)
	if got, problems := l.TalosVersion(t, name), l.EtcdStatus(t).Problems(); got != "v1.13.9" || len(problems) > 0 {
		t.Errorf("%s went back to %s, and etcd has the problems %q", name, got, problems)
	}
}

// downgradeEtcd does what talosctl etcd downgrade enable does.
func downgradeEtcd(t *testing.T, l *operationtest.Lab, c fleet.Cluster, name, to string) {
	t.Helper()
	s := l.Server(t, name)
	address := s.Address()
	text, err := machineconfig.Talosconfig(&c, []string{address})
	if err != nil {
		t.Fatal(err)
	}
	config, err := clientconfig.FromBytes(text)
	if err != nil {
		t.Fatal(err)
	}
	dial := func(ctx context.Context, addr string) (net.Conn, error) { return l.Dial(ctx, "tcp", addr) }
	node, err := client.New(t.Context(), client.WithConfig(config), client.WithEndpoints(address), client.WithGRPCDialOptions(grpc.WithContextDialer(dial)))
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	if _, err := node.EtcdDowngradeEnable(t.Context(), &machine.EtcdDowngradeEnableRequest{Version: to}); err != nil {
		t.Fatal(err)
	}
}

// Before Talos 1.8, an upgrade deletes EPHEMERAL unless told not to. With one control plane, that loses etcd's data.
func TestTheDataOfAnOldTalosStaysWhenItIsUpgraded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := operationtest.NewWithClusterVersions(t, "v1.7.7", "v1.30.1", "control-plane-1")
		before := l.EtcdStatus(t).Members
		l.WantLog(t, l.WaitSuccess(t, l.Start(t, verb.Upgrade, "control-plane-1", `{"yes": true, "loseQuorum": true}`).ID), "it runs Talos v1.8.4")
		if after := l.EtcdStatus(t).Members; len(before) != 1 || len(after) != 1 || after[0].ID != before[0].ID || strings.TrimSpace(after[0].Hostname) == "" {
			t.Errorf("etcd had %+v, and has %+v", before, after)
		}
	})
}
