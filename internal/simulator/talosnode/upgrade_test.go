package talosnode_test

import (
	"context"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/client"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

func (l *lab) talosVersion(ctx context.Context, c *client.Client) string {
	v, err := c.Version(ctx)
	if err != nil {
		return ""
	}
	return v.GetMessages()[0].GetVersion().GetTag()
}

func installerRef(version string) string {
	return "factory.talos.dev/metal-installer/" + strings.Repeat("b", 64) + ":" + version
}

func TestALegacyUpgradeRebootsIntoTheNewVersionAndARollbackIntoTheOld(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		_, _ = l.startConfiguredMachine(2, l.controlPlaneConfig)
		m, c := l.startConfiguredMachine(6, l.workerConfig)
		if _, err := c.MachineClient.Upgrade(context.Background(), &machine.UpgradeRequest{Image: installerRef("v9.9.9")}); err == nil ||
			!strings.Contains(err.Error(), "error validating installer image") {
			t.Errorf("an image that is not there: %v", err)
		}
		if _, err := c.MachineClient.Upgrade(context.Background(), &machine.UpgradeRequest{Image: installerRef("v1.13.10")}); err != nil {
			t.Fatal(err)
		}
		c = l.newClient(m)
		l.eventually("the new version", func(ctx context.Context) bool { return l.talosVersion(ctx, c) == "v1.13.10" })
		if _, err := c.MachineClient.Rollback(context.Background(), &machine.RollbackRequest{}); err != nil {
			t.Fatal(err)
		}
		c = l.newClient(m)
		l.eventually("the old version", func(ctx context.Context) bool { return l.talosVersion(ctx, c) == "v1.13.9" })
		l.eventually("its config", func(ctx context.Context) bool { return l.serviceState(ctx, c, "kubelet") == "Running" })
	})
}

// system is the containerd namespace in which talosctl and others put installers.
var system = &common.ContainerdInstance{Driver: common.ContainerDriver_CONTAINERD, Namespace: common.ContainerdNamespace_NS_SYSTEM}

// pullImage pulls an image and returns its name by digest.
func (l *lab) pullImage(c *client.Client, ref string) (name string) {
	l.t.Helper()
	s, err := c.ImageClient.Pull(context.Background(), &machine.ImageServicePullRequest{Containerd: system, ImageRef: ref})
	if err != nil {
		l.t.Fatal(err)
	}
	for {
		r, err := s.Recv()
		if errors.Is(err, io.EOF) {
			return name
		}
		if err != nil {
			l.t.Fatal(err)
		}
		name = r.GetName()
	}
}

// runInstaller returns the installer's exit code and output.
func (l *lab) runInstaller(ctx context.Context, c *client.Client, name string) (code int32, output string, err error) {
	l.t.Helper()
	s, err := c.LifecycleClient.Upgrade(ctx, &machine.LifecycleServiceUpgradeRequest{
		Containerd: system, Source: &machine.InstallArtifactsSource{ImageName: name},
	})
	if err != nil {
		l.t.Fatal(err)
	}
	code = -1
	for {
		r, err := s.Recv()
		if errors.Is(err, io.EOF) {
			return code, output, nil
		}
		if err != nil {
			return code, output, err
		}
		if end, ok := r.GetProgress().GetResponse().(*machine.LifecycleServiceInstallProgress_ExitCode); ok {
			code = end.ExitCode
		}
		output += r.GetProgress().GetMessage()
	}
}

func (l *lab) upgradeAndReboot(c *client.Client, version string) {
	l.t.Helper()
	if code, output, err := l.runInstaller(context.Background(), c, l.pullImage(c, installerRef(version))); err != nil || code != 0 {
		l.t.Fatalf("exit code %d, %v\n%s", code, err, output)
	}
	if err := c.Reboot(context.Background()); err != nil {
		l.t.Fatal(err)
	}
}

func TestALifecycleUpgradeInstallsAndTheClientReboots(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		_, first := l.startConfiguredMachine(2, l.controlPlaneConfig)
		l.bootstrap(first, &machine.BootstrapRequest{})
		m, c := l.startConfiguredMachine(6, l.workerConfig)
		if _, _, err := l.runInstaller(context.Background(), c, installerRef("v1.13.10")); err == nil || !strings.Contains(err.Error(), "not found in containerd store") {
			t.Errorf("an image that nobody pulled: %v", err)
		}

		name := l.pullImage(c, installerRef("v1.13.10"))
		if code, output, err := l.runInstaller(context.Background(), c, name); err != nil || code != 0 {
			t.Fatalf("exit code %d, %v\n%s", code, err, output)
		}
		if tag := l.talosVersion(context.Background(), c); tag != "v1.13.9" {
			t.Errorf("%s before the reboot", tag)
		}
		if before := l.readMeta(m)[world.MetaUpgrade]; before != "A" {
			t.Errorf("META names %q as the system before", before)
		}

		if err := c.Reboot(context.Background()); err != nil {
			t.Fatal(err)
		}
		c = l.newClient(m)
		l.eventually("the new version", func(ctx context.Context) bool { return l.talosVersion(ctx, c) == "v1.13.10" })
		l.eventually("an upgrade that has proved itself", func(context.Context) bool { _, pending := l.readMeta(m)[world.MetaUpgrade]; return !pending })
	})
}

func TestAnInstallerGoesOnWhenItsClientIsGone(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		_, _ = l.startConfiguredMachine(2, l.controlPlaneConfig)
		m, c := l.startConfiguredMachine(6, l.workerConfig)
		name := l.pullImage(c, installerRef("v1.13.10"))
		ctx, leave := context.WithCancel(context.Background())
		s, err := c.LifecycleClient.Upgrade(ctx, &machine.LifecycleServiceUpgradeRequest{Containerd: system, Source: &machine.InstallArtifactsSource{ImageName: name}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.Recv(); err != nil {
			t.Fatal(err)
		}
		leave()
		if _, _, err := l.runInstaller(context.Background(), c, name); status.Code(err) != codes.FailedPrecondition {
			t.Errorf("a second installer beside the first: %v", err)
		}
		l.eventually("the installed system", func(context.Context) bool {
			info, err := world.ReadBoot(m.Disks[0])
			return err == nil && info.Version == "v1.13.10"
		})
		m.CutPower() // the upgrade is installed: any reboot starts the new system
		m.PowerOn()
		c = l.newClient(m)
		l.eventually("the new version", func(ctx context.Context) bool { return l.talosVersion(ctx, c) == "v1.13.10" })
	})
}

func TestInstallerReportsFailureOnlyByExitCode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		_, _ = l.startConfiguredMachine(2, l.controlPlaneConfig)
		m, c := l.startConfiguredMachine(6, l.workerConfig)
		for _, fault := range []struct {
			why, version string
			exits        int
			want         int32
			says         string
		}{
			{"what it needs is missing", "v1.16.0", 4, 4, "input/output error"},
			{"a fault", "v1.14.1", 7, 7, "input/output error"},
			{"older ones know one code", "v1.13.10", 7, 1, "input/output error"},
			{"the version that runs is too new", "v1.11.0", 0, 1, "is too new to downgrade"},
		} {
			m.SetFaults(func(f *world.Faults) { f.InstallerExitCode = fault.exits })
			code, output, err := l.runInstaller(context.Background(), c, l.pullImage(c, installerRef(fault.version)))
			if err != nil || code != fault.want || !strings.Contains(output, fault.says) {
				t.Errorf("%s: exit code %d, %v\n%s", fault.why, code, err, output)
			}
		}
		if info, err := world.ReadBoot(m.Disks[0]); err != nil || info.Version != "v1.13.9" {
			t.Errorf("boots %s, %v", info.Version, err)
		}
	})
}

// A second upgrade without a reboot overwrites the running system, so there is no rollback to it.
func TestASecondUpgradeBeforeTheRebootLosesTheSystemThatRuns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		_, _ = l.startConfiguredMachine(2, l.controlPlaneConfig)
		m, c := l.startConfiguredMachine(6, l.workerConfig)
		for _, version := range []string{"v1.13.10", "v1.13.11"} {
			if code, output, err := l.runInstaller(context.Background(), c, l.pullImage(c, installerRef(version))); err != nil || code != 0 {
				t.Fatalf("exit code %d, %v\n%s", code, err, output)
			}
		}
		if _, err := c.MachineClient.Rollback(context.Background(), &machine.RollbackRequest{}); err != nil {
			t.Fatal(err)
		}
		c = l.newClient(m)
		l.eventually("the version that never ran", func(ctx context.Context) bool { return l.talosVersion(ctx, c) == "v1.13.10" })
	})
}

func TestUpgradeToVersionThatFailsToBoot(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		why   string
		fault func(*world.Faults)
		mends func(*world.Machine) // the operator's remedy
		want  string
	}{
		{"it fails, and is taken back", func(f *world.Faults) { f.TalosFailsVersion = "v1.13.10" }, nil, "v1.13.9"},
		{"its kernel hangs, and nobody takes it back", func(f *world.Faults) { f.KernelHangsVersion = "v1.13.10" }, nil, ""},
		{"it comes up, and not after a power cut", func(f *world.Faults) { f.ColdBootHangsVersion = "v1.13.10" }, nil, "v1.13.10"},
		{"a power cut shows it", func(f *world.Faults) { f.ColdBootHangsVersion = "v1.13.10" }, func(m *world.Machine) { m.CutPower(); m.PowerOn() }, ""},
	} {
		t.Run(c.why, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				l := newLab(t, "v1.13.9")
				_, _ = l.startConfiguredMachine(2, l.controlPlaneConfig)
				m, node := l.startConfiguredMachine(6, l.workerConfig)
				m.SetFaults(c.fault)
				l.upgradeAndReboot(node, "v1.13.10")
				if c.mends != nil {
					node = l.newClient(m)
					l.eventually("the new version", func(ctx context.Context) bool { return l.talosVersion(ctx, node) == "v1.13.10" })
					c.mends(m)
				}

				boots := m.BootCount()
				node = l.newClient(m)
				if c.want != "" {
					l.eventually(c.want, func(ctx context.Context) bool { return l.talosVersion(ctx, node) == c.want })
					return
				}
				time.Sleep(l.world.RealDuration(5 * time.Minute))
				if tag := l.talosVersion(context.Background(), node); tag != "" || m.BootCount() > boots+1 {
					t.Errorf("%q answers after %d boots", tag, m.BootCount()-boots)
				}
			})
		})
	}
}

func TestAnUpgradeOfOneOfTwoControlPlanesIsRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		_, a := l.startConfiguredMachine(2, l.controlPlaneConfig)
		_, _ = l.startConfiguredMachine(3, l.controlPlaneConfig)
		l.bootstrap(a, &machine.BootstrapRequest{})
		l.eventually("two voters", func(context.Context) bool { return l.countVoters(a) == 2 })
		_, err := a.MachineClient.Upgrade(context.Background(), &machine.UpgradeRequest{Image: installerRef("v1.13.10")})
		if err == nil || !strings.Contains(err.Error(), "etcd member count(2) is insufficient to maintain quorum if upgrade commences") {
			t.Errorf("%v", err)
		}
	})
}

func TestMetaIsWrittenAndDeleted(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, "v1.13.9")
		m, c := l.startConfiguredMachine(2, l.controlPlaneConfig)
		if err := c.MetaWrite(context.Background(), 12, []byte("hello")); err != nil {
			t.Fatal(err)
		}
		if meta := l.readMeta(m); meta[12] != "hello" {
			t.Errorf("META %v", meta)
		}
		if err := c.MetaDelete(context.Background(), 12); err != nil {
			t.Fatal(err)
		}
		if err := c.MetaDelete(context.Background(), 12); err == nil {
			t.Error("deleted twice")
		}
	})
}
