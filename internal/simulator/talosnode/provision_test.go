package talosnode_test

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/resources/block"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func volumeDocument(kind, name, fields string) string {
	return fmt.Sprintf("---\n{apiVersion: v1alpha1, kind: %s, name: %s, %s}\n", kind+"VolumeConfig", name, fields)
}

func provisioningYAML(match, sizes string) string {
	return fmt.Sprintf("provisioning: {diskSelector: {match: '%s'}, %s}", match, sizes)
}

// startWithDisks starts a control plane with a 20 GiB system disk and two blank 50 GiB disks.
func (l *lab) startWithDisks(documents string) (*world.Machine, *client.Client) {
	blank := func(name string) *world.Disk {
		return &world.Disk{Name: name, Serial: name, SizeBytes: 50 << 30, Transport: "sata"}
	}
	m := l.world.AddMachine(world.Spec{Number: 2, IPv4: l.ip(2), BootTime: 2 * time.Second, Disks: []*world.Disk{
		{Name: "nvme0n1", Serial: "S", SizeBytes: 20 << 30, Transport: "nvme"}, blank("sda"), blank("sdb"),
	}})
	if err := world.InstallImage(m.Disks[0], world.ImageSpec{Version: l.version, Arch: "amd64", Platform: "metal"}); err != nil {
		l.t.Fatal(err)
	}
	m.PowerOn()
	return m, l.configure(m, l.configWithVolumes(m, documents))
}

func (l *lab) configWithVolumes(m *world.Machine, documents string) []byte {
	patch, err := configpatcher.LoadPatch([]byte(cmp.Or(documents, "machine: {}")))
	if err != nil {
		l.t.Fatal(err)
	}
	out, err := configpatcher.Apply(configpatcher.WithBytes(l.controlPlaneConfig(m)), []configpatcher.Patch{patch})
	if err != nil {
		l.t.Fatal(err)
	}
	data, err := out.Bytes()
	if err != nil {
		l.t.Fatal(err)
	}
	return data
}

// awaitVolume waits for a status such as "ready /dev/sda1 10 GiB" or "failed: why".
func (l *lab) awaitVolume(c *client.Client, id, want string) {
	l.t.Helper()
	l.eventually(id+" to be "+want, func(ctx context.Context) bool {
		v, err := safe.StateGetByID[*block.VolumeStatus](ctx, c.COSI, id)
		if err != nil {
			return false
		}
		s := v.TypedSpec()
		got := fmt.Sprintf("%s %s %d GiB", s.Phase, s.Location, (s.Size+1<<29)>>30)
		if s.ErrorMessage != "" {
			got = fmt.Sprintf("%s: %s", s.Phase, s.ErrorMessage)
		}
		return strings.HasPrefix(got, want)
	})
}

const noSpaceStatus = "failed: no disks matched for volume (1 matched selector): 1 have not enough space"

func TestVolumesAreMadeAsTalosMakesThem(t *testing.T) {
	t.Parallel()
	const sda = `disk.dev_path == "/dev/sda"`
	whole := func(name, match string) string {
		return volumeDocument("User", name, "volumeType: disk, "+provisioningYAML(match, ""))
	}
	for _, c := range []struct {
		why, documents string
		want           map[string]string
		stuck          bool
	}{
		{
			why: "EPHEMERAL takes all room, and a failed volume holds back the next",
			documents: volumeDocument("Raw", "a", provisioningYAML("system_disk", "maxSize: 1GiB")) + volumeDocument("User", "b", provisioningYAML(sda, "maxSize: 2GiB")) +
				volumeDocument("Existing", "c", `discovery: {volumeSelector: {match: 'volume.partition_label == "old"'}}`),
			want: map[string]string{"r-a": noSpaceStatus, "u-b": "waiting", "e-c": "missing"},
		},
		{
			why: "sizes are absolute, negative or relative, and small volumes come first",
			documents: volumeDocument("", "EPHEMERAL", "provisioning: {maxSize: -8GiB}") + volumeDocument("", "ETCD", "provisioning: {maxSize: 2GiB}") +
				volumeDocument("User", "a", provisioningYAML("system_disk", "maxSize: 50%")) + volumeDocument("Swap", "b", provisioningYAML("system_disk", "maxSize: 2GiB")) +
				whole("c", sda),
			want: map[string]string{
				"ETCD": "ready /dev/nvme0n1p6 2 GiB", "EPHEMERAL": "ready /dev/nvme0n1p7 10 GiB", "s-b": "ready /dev/nvme0n1p8 2 GiB",
				"u-a": "ready /dev/nvme0n1p9 3 GiB", "u-c": "ready /dev/sda 50 GiB",
			},
		},
		{
			why:       "a whole disk is one blank disk, selected without system_disk",
			documents: whole("a", "!system_disk") + whole("b", `disk.transport == "sata"`) + whole("c", `disk.transport == "nvme"`),
			want: map[string]string{
				"u-a": "failed: error evaluating disk locator: no such attribute", "u-b": "failed: multiple disks matched", "u-c": "failed: filesystem type mismatch",
			},
		},
		{
			why: "EPHEMERAL has no disk", documents: volumeDocument("", "EPHEMERAL", provisioningYAML("disk.rotational", "")),
			want: map[string]string{"EPHEMERAL": "failed: no disks matched selector for volume"}, stuck: true,
		},
		{
			why: "ETCD without a maxSize comes before EPHEMERAL", documents: volumeDocument("", "ETCD", "provisioning: {minSize: 2GiB}"),
			want: map[string]string{"EPHEMERAL": noSpaceStatus}, stuck: true,
		},
		{
			why:       "machine.disks waits for a failed volume",
			documents: "machine: {disks: [{device: /dev/sda, partitions: [{mountpoint: /var/mnt/a}]}]}\n" + volumeDocument("Swap", "b", provisioningYAML("system_disk", "maxSize: 2GiB")),
			want:      map[string]string{"s-b": noSpaceStatus, "/dev/sda-1": "waiting"}, stuck: true,
		},
	} {
		t.Run(c.why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, "v1.14.1")
				_, node := l.startWithDisks(c.documents)
				for id, want := range c.want {
					l.awaitVolume(node, id, want)
				}
				time.Sleep(l.world.RealDuration(time.Minute))
				if kubelet := l.serviceState(t.Context(), node, "kubelet"); (kubelet == "") != c.stuck {
					t.Errorf("the kubelet is %q", kubelet)
				}
			})
		})
	}
}

func TestOnlyAResetMakesEphemeralSmaller(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.14.1")
		m, c := l.startWithDisks("")
		l.awaitVolume(c, "EPHEMERAL", "ready /dev/nvme0n1p6 20 GiB")
		sized := func(size string) string { return volumeDocument("", "EPHEMERAL", "provisioning: {maxSize: "+size+"}") }
		apply := func(documents string) {
			request := &machine.ApplyConfigurationRequest{Data: l.configWithVolumes(m, documents), Mode: machine.ApplyConfigurationRequest_NO_REBOOT}
			if _, err := c.ApplyConfiguration(t.Context(), request); err != nil {
				t.Fatal(err)
			}
		}
		apply(sized("8GiB") + volumeDocument("User", "a", provisioningYAML("system_disk", "minSize: 5GiB, grow: true")))
		l.awaitVolume(c, "u-a", noSpaceStatus)

		l.eventually("the reset", func(context.Context) bool { return l.reset(c, false, wipeSpec("EPHEMERAL")) == nil })
		l.awaitVolume(c, "EPHEMERAL", "ready /dev/nvme0n1p6 8 GiB")
		l.awaitVolume(c, "u-a", "ready /dev/nvme0n1p7 12 GiB")

		// At boot, a volume grows into the free space after it.
		apply(sized("15GiB"))
		m.CutPower()
		if err := world.DropPartition(m.Disks[0], "u-a"); err != nil {
			t.Fatal(err)
		}
		m.PowerOn()
		l.awaitVolume(c, "EPHEMERAL", "ready /dev/nvme0n1p6 15 GiB")
	})
}
