package talosnode_test

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	configmachine "github.com/siderolabs/talos/pkg/machinery/config/machine"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// bootID returns the kernel's boot ID, which changes with each boot.
func (l *lab) bootID(ctx context.Context, c *client.Client) string {
	r, err := c.Read(ctx, "/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	id, err := io.ReadAll(r)
	if err != nil && !errors.Is(err, io.EOF) {
		return ""
	}
	return string(id)
}

func (l *lab) reset(c *client.Client, graceful bool, parts ...*machine.ResetPartitionSpec) error {
	_, err := c.ResetGenericWithResponse(context.Background(), &machine.ResetRequest{Graceful: graceful, Reboot: true, SystemPartitionsToWipe: parts})
	return err
}

func wipeSpec(label string) *machine.ResetPartitionSpec {
	return &machine.ResetPartitionSpec{Label: label, Wipe: true}
}

func TestResetWipesOnlyVolumesMarkedForWipe(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		_, _ = l.startConfiguredMachine(2, l.controlPlaneConfig)
		m, c := l.startConfiguredMachine(6, l.workerConfig)
		if err := c.MetaWrite(context.Background(), 12, []byte("stays")); err != nil {
			t.Fatal(err)
		}
		if err := l.reset(c, false, wipeSpec("nosuch")); err == nil || !strings.Contains(err.Error(), `failed to get volume status with label "nosuch"`) {
			t.Errorf("an unknown label: %v", err)
		}

		for _, step := range []struct {
			why   string
			fault int
			parts []*machine.ResetPartitionSpec
		}{
			{"a label without wipe", 0, []*machine.ResetPartitionSpec{{Label: "STATE"}}},
			{"a reset that fails", 1, []*machine.ResetPartitionSpec{wipeSpec("STATE"), wipeSpec("EPHEMERAL")}},
		} {
			before := l.bootID(context.Background(), c)
			m.SetFaults(func(f *world.Faults) { f.ResetFails = step.fault })
			if err := l.reset(c, false, step.parts...); err != nil {
				t.Fatal(err)
			}
			l.eventually("another boot after "+step.why, func(ctx context.Context) bool {
				id := l.bootID(ctx, c)
				return id != "" && id != before
			})
			l.eventually("a kubelet after "+step.why, func(ctx context.Context) bool { return l.serviceState(ctx, c, "kubelet") == "Running" })
		}

		if err := l.reset(c, false, wipeSpec("STATE"), wipeSpec("EPHEMERAL")); err != nil {
			t.Fatal(err)
		}
		l.waitForMaintenance(m)
		if l.readMeta(m)[12] != "stays" {
			t.Errorf("META is %v", l.readMeta(m))
		}
	})
}

func TestAJoiningControlPlaneReplacesTheMemberWithItsName(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		_, clients := l.startThreeControlPlanes()
		twin := l.startMachine(5, nil)
		l.configure(twin, l.generateConfig(configmachine.TypeControlPlane, "n4", "https://10.5.0.2:6443"))
		l.eventually("the twin in place of the member that runs", func(context.Context) bool {
			all := l.etcdMembers(clients[0])
			return len(all) == 3 && slices.ContainsFunc(all, func(m *machine.EtcdMember) bool {
				return m.GetHostname() == "n4" && !m.GetIsLearner() && m.GetPeerUrls()[0] == "https://10.5.0.5:2380"
			})
		})
		l.eventually("an etcd that is no member any more", func(ctx context.Context) bool { return machineStage(ctx, clients[2]) == "running false" })
	})
}

func TestAnotherNameAtTheSameAddressWaitsForTheOldMember(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		machines, clients := l.startThreeControlPlanes()
		old, m := l.memberID(clients[0], "n4"), machines[2]
		m.CutPower()
		if err := world.InstallImage(m.Disks[0], world.ImageSpec{Version: l.version, Arch: "amd64", Platform: "metal"}); err != nil {
			t.Fatal(err)
		}
		m.PowerOn()
		c := l.configure(m, l.generateConfig(configmachine.TypeControlPlane, "n9", "https://10.5.0.2:6443"))
		l.eventually("an etcd that waits beside a running kubelet", func(ctx context.Context) bool {
			return l.serviceState(ctx, c, "etcd") == "Preparing" && l.serviceState(ctx, c, "kubelet") == "Running"
		})
		if _, err := clients[0].MachineClient.EtcdRemoveMemberByID(context.Background(), &machine.EtcdRemoveMemberByIDRequest{MemberId: old}); err != nil {
			t.Fatal(err)
		}
		l.eventually("its vote", func(context.Context) bool { return l.countVoters(clients[0]) == 3 })
	})
}

// A permanently lost quorum is restored from a survivor's snapshot: the survivor is wiped too, one node bootstraps from the
// snapshot, and the others join.
func TestALostQuorumComesBackFromASurvivor(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		machines, clients := l.startThreeControlPlanes()
		uid := l.nodeUID(clients[0])
		machines[1].CutPower()
		machines[2].CutPower()
		machines[0].SetFaults(func(f *world.Faults) { f.SnapshotTruncated = 1 })
		half, whole := l.takeSnapshot(clients[0]), l.takeSnapshot(clients[0])
		if len(half) >= len(whole) {
			t.Errorf("%d and %d bytes", len(half), len(whole))
		}

		if err := l.reset(clients[0], false, wipeSpec("EPHEMERAL")); err != nil {
			t.Fatal(err)
		}
		l.eventually("an etcd that waits", func(ctx context.Context) bool { return l.serviceState(ctx, clients[0], "etcd") == "Preparing" })
		for _, try := range []struct {
			data   []byte
			leaves string
		}{{half, "Failed"}, {whole, "Running"}} {
			if _, err := clients[0].EtcdRecover(context.Background(), strings.NewReader(string(try.data))); err != nil {
				t.Fatal(err)
			}
			l.bootstrap(clients[0], &machine.BootstrapRequest{RecoverEtcd: true})
			l.eventually("an etcd that is "+try.leaves, func(ctx context.Context) bool { return l.serviceState(ctx, clients[0], "etcd") == try.leaves })
		}
		l.eventually("one voter", func(context.Context) bool { return l.countVoters(clients[0]) == 1 })
		l.eventually("a running node", func(ctx context.Context) bool { return machineStage(ctx, clients[0]) == "running true" })
		if after := l.nodeUID(clients[0]); after != uid {
			t.Errorf("node was %s, is %s", uid, after)
		}

		other := machines[1]
		if err := world.WipePartition(other.Disks[0], "EPHEMERAL"); err != nil {
			t.Fatal(err)
		}
		other.PowerOn()
		l.eventually("a second voter", func(context.Context) bool { return l.countVoters(clients[0]) == 2 })
	})
}

// takeSnapshot returns a snapshot that the node reports as complete.
func (l *lab) takeSnapshot(c *client.Client) []byte {
	l.t.Helper()
	r, err := c.EtcdSnapshot(context.Background(), &machine.EtcdSnapshotRequest{})
	if err != nil {
		l.t.Fatal(err)
	}
	data, err := io.ReadAll(r)
	if err != nil {
		l.t.Fatal(err)
	}
	return data
}

func TestAnOlderEtcdDoesNotReadNewerData(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		why       string
		downgrade bool
		want      string
	}{
		{"a rollback alone", false, "booting false"},
		{"a rollback after a downgrade", true, "running true"},
	} {
		t.Run(c.why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, "v1.13.9")
				m, node := l.startConfiguredMachine(2, l.controlPlaneConfig)
				l.bootstrap(node, &machine.BootstrapRequest{})
				l.eventually("a voter", func(context.Context) bool { return l.countVoters(node) == 1 })
				l.upgradeAndReboot(node, "v1.14.1")
				node = l.newClient(m)
				l.eventually("data of etcd 3.7", func(ctx context.Context) bool { return l.etcdStorageVersion(ctx, node) == "3.7.0" })

				if c.downgrade {
					if _, err := node.EtcdDowngradeEnable(context.Background(), &machine.EtcdDowngradeEnableRequest{Version: "3.6"}); err != nil {
						t.Fatal(err)
					}
					if v := l.etcdStorageVersion(context.Background(), node); v != "3.6.0" {
						t.Errorf("data of etcd %s", v)
					}
				}
				if _, err := node.MachineClient.Rollback(context.Background(), &machine.RollbackRequest{}); err != nil {
					t.Fatal(err)
				}
				l.eventually("the old version", func(ctx context.Context) bool {
					return l.talosVersion(ctx, node) == "v1.13.9" && l.serviceState(ctx, node, "etcd") == "Running"
				})
				time.Sleep(l.world.RealDuration(5 * time.Minute)) // long enough for a working etcd to come up
				if now := machineStage(context.Background(), node); now != c.want {
					t.Errorf("the node is %s, want %s", now, c.want)
				}
			})
		})
	}
}

func (l *lab) etcdStorageVersion(ctx context.Context, c *client.Client) string {
	s, err := c.EtcdStatus(ctx)
	if err != nil {
		return ""
	}
	return s.GetMessages()[0].GetMemberStatus().GetStorageVersion()
}
