package install_test

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

const cloudNode = "control-plane-1"

// cloudLab has a cluster with one Cloud server that is not installed yet.
type cloudLab struct {
	*operationtest.Lab
	t       *testing.T
	machine *world.Machine
}

func inCloudLab(t *testing.T, talos string, test func(*testing.T, cloudLab)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := cloudLab{Lab: operationtest.New(t), t: t}
		c := l.CreateCluster(t, nil, []string{cloudNode})
		c.TalosVersion, c.KubernetesVersion = talos, "v1.34.1"
		l.must(nil, l.Store.PatchCluster(t.Context(), fleet.Cluster{ID: c.ID}, c))
		l.machine = l.Machine(t, cloudNode)
		l.StartEngine(t, workflow.Options{})
		test(t, l)
	})
}

func (l cloudLab) must(_ any, err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatalf("%v; %s", err, fleet.HintOf(err))
	}
}

func (l cloudLab) install(options install.Options) (id string) {
	l.t.Helper()
	options.Wipe = true
	op, err := l.InstallOps.Install(l.t.Context(), "test", cloudNode, options)
	l.must(nil, err)
	return op.ID
}

// attachVolume adds a volume that the kernel finds before the root disk, and assigns the root disk.
func (l cloudLab) attachVolume() (root, volume *world.Disk) {
	l.machine.CutPower()
	root = l.machine.Disks[0]
	volume = &world.Disk{Name: "sda", Model: "Volume", Serial: "4711", SizeBytes: root.SizeBytes, Transport: "scsi"}
	root.Name, l.machine.Disks = "sdb", []*world.Disk{volume, root}
	l.must(l.Manager.Assign(l.t.Context(), "test", cloudNode, client.AssignmentChange{InstallDisk: new("serial:" + root.Serial)}))
	return root, volume
}

func TestTalosFindsACloudDiskWithoutItsSerialNumber(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		talos   string
		options install.Options
	}{
		"push":       {"v1.12.3", install.Options{Delivery: fleet.Push}},
		"pull":       {"v1.13.9", install.Options{Delivery: fleet.Pull}},
		"old kexec":  {"v1.13.9", install.Options{Boot: fleet.BootKexec}},
		"unattended": {"v1.14.1", install.Options{Boot: fleet.BootKexec}},
	} {
		t.Run(name, func(t *testing.T) {
			inCloudLab(t, c.talos, func(t *testing.T, l cloudLab) {
				root, volume := l.attachVolume()
				if name == "old kexec" {
					l.SetPatch(t, "from-a-guide", "machine: {install: {disk: /dev/sda}}")
				}
				l.WaitSuccess(t, l.install(c.options))
				if _, err := world.ReadBoot(root); err != nil || volume.BytesWritten() > 0 {
					t.Errorf("root disk: %v; %d bytes were written to the volume", err, volume.BytesWritten())
				}

				s := l.Server(t, cloudNode)
				s.Installed.Selector = "" // as an earlier release recorded it
				config, err := l.Ops.Renderer.MachineConfig(t.Context(), s)
				if text := string(config.YAML); err != nil || strings.Contains(text, "by-id") || !strings.Contains(text, root.Serial) {
					t.Errorf("the config of an earlier release's node has changed: %v", err)
				}
			})
		})
	}
}

func TestADiskSelectorMustMatchOnlyTheInstallDisk(t *testing.T) {
	inCloudLab(t, "v1.13.9", func(t *testing.T, l cloudLab) {
		root, volume := l.attachVolume()
		before := root.BytesWritten()
		for selector, want := range map[string]string{
			"{size: '>= 10GB'}":             "can also match",
			"{busPath: '/pci*'}":            "can also match",
			"{model: Volume}":               "does not match",
			"{serial: " + root.Serial + "}": "does not match",
		} {
			l.SetPatch(t, "disk", "machine: {install: {diskSelector: "+selector+"}}")
			l.WantFailure(t, l.install(install.Options{Boot: fleet.BootKexec}), want, "remove")
		}
		if root.BytesWritten() != before || volume.BytesWritten() > 0 {
			t.Error("a disk was changed")
		}
	})
}

func TestAnAddressThatTheRegistryBlocksNeedsAMirror(t *testing.T) {
	inCloudLab(t, "v1.14.1", func(t *testing.T, l cloudLab) {
		l.Sim.World.BlockAtRegistry(l.machine.IPv4)
		before := l.machine.Disks[0].BytesWritten()
		id := l.install(install.Options{})
		l.WantFailure(t, id, "registry.k8s.io returns 403", "cluster endpoint")
		if l.machine.Disks[0].BytesWritten() != before {
			t.Error("the disk was changed")
		}

		l.SetPatch(t, "mirror", "{apiVersion: v1alpha1, kind: RegistryMirrorConfig, name: '*', endpoints: [{url: 'https://mirror.example'}]}")
		l.Retry(t, id)
		l.WaitSuccess(t, id)
	})
}

func TestACloudServerThatIgnoresItsRescueSystemIsPowerCycled(t *testing.T) {
	inCloudLab(t, "v1.14.1", func(t *testing.T, l cloudLab) {
		l.machine.CutPower()
		l.machine.SetFaults(func(f *world.Faults) { f.RescueBootIgnored = 2 })
		op := l.WaitSuccess(t, l.StartRescue(t, cloudNode).ID)
		l.WantLog(t, op, "power cycle requested")
		if took := op.FinishedAt.Sub(op.CreatedAt); took > l.Ops.Paced(6*time.Minute) {
			t.Errorf("it took %d simulated seconds", took/l.WorldSecond())
		}
	})
}

func TestMaintenanceModeIsOpenOnlyToTheManager(t *testing.T) {
	inCloudLab(t, "v1.14.1", func(t *testing.T, l cloudLab) {
		home, office := netip.MustParseAddr("203.0.113.7"), netip.MustParseAddr("203.0.113.99")
		moveTo := func(public netip.Addr) {
			nat := func(netip.Addr) netip.Addr { return public }
			l.Sim.World.Net.SetDefaultClient(world.Client{IPv4: netip.MustParseAddr("192.168.1.2"), NAT: nat})
		}
		admits := func(from netip.Addr) bool {
			talosAPI := netip.AddrPortFrom(l.machine.IPv4, 50000)
			return l.machine.Passes(world.Flow{Protocol: world.TCP, From: netip.AddrPortFrom(from, 40000), To: talosAPI}, true)
		}
		moveTo(home)
		l.must(l.Firewalls.Set(t.Context(), "test", "prod", fleet.FirewallSettings{On: true}))

		id := l.install(install.Options{Delivery: fleet.Push})
		l.WaitForReason(t, id, "maintenance mode")
		if !admits(home) || admits(office) {
			t.Errorf("open to the manager: %t, to others: %t", admits(home), admits(office))
		}

		moveTo(office) // a new address must not lock the manager out
		l.WantLog(t, l.WaitSuccess(t, id), "no longer limited")
	})
}
