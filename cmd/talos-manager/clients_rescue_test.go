package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/cosi-project/runtime/pkg/safe"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/api/storage"
	talos "github.com/siderolabs/talos/pkg/machinery/client"
	"github.com/siderolabs/talos/pkg/machinery/resources/config"
	"github.com/siderolabs/talos/pkg/machinery/resources/runtime"
	"google.golang.org/grpc/codes"

	"github.com/talos-manager/talos-manager/client"
)

const vanillaSchematicID = "376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba"

// testRescueAndMaintenance resets a worker, which then requests a config without a pending install and is rejected. The test
// writes a plain image from the rescue system. The worker boots into maintenance mode, accepts its config without certificates,
// and becomes a node again.
func (cs *clientSuite) testRescueAndMaintenance(t *testing.T) {
	const name = "worker-2"
	address := cs.cloudServerAddress(t, name)
	c := cs.talosClient(t, cs.talos, address)
	mc, err := safe.StateGetByID[*config.MachineConfig](cs.ctx, c.COSI, config.ActiveID)
	if err != nil {
		t.Fatal(err)
	}

	text, err := mc.Provider().Bytes()
	if err != nil {
		t.Fatal(err)
	}
	version, err := c.Version(cs.ctx)
	if err != nil {
		t.Fatal(err)
	}

	cs.resetNode(t, c)
	key := cs.bootRescue(t, name)
	cs.checkRescueSystem(t, address, key)
	image := fmt.Sprintf("%s/image/%s/%s/hcloud-amd64.raw.xz", cs.envValues["FACTORY_URL"], vanillaSchematicID, version.Messages[0].Version.Tag)
	cs.runSSH(t, address, key, "set -o pipefail; curl -fsSL '"+image+"' | xz -dqc | dd of=/dev/sda bs=4M && sync")

	if out, err := cs.sshCommand(address, key, "reboot").CombinedOutput(); err != nil { // the reboot drops the connection
		t.Logf("reboot: %v %s", err, out)
	}
	m := maintenanceClient(cs.ctx, t, address)
	eventually(t, "maintenance mode", func() bool {
		s, err := safe.StateGetByID[*runtime.MachineStatus](cs.ctx, m.COSI, runtime.MachineStatusID)
		return err == nil && s.TypedSpec().Stage == runtime.MachineStageMaintenance
	})
	cs.checkMaintenanceMode(t, m, text)
	kube := cs.kubeClient(t)
	eventually(t, "the node is back", func() bool {
		s, err := safe.StateGetByID[*runtime.MachineStatus](cs.ctx, c.COSI, runtime.MachineStatusID)
		return err == nil && s.TypedSpec().Status.Ready && isNodeReady(getNode(t, cs, kube, name))
	})
}

// resetNode wipes STATE and EPHEMERAL like talosctl reset. The kernel argument remains, so the server requests its config, which
// is only handed out once.
func (cs *clientSuite) resetNode(t *testing.T, c *talos.Client) {
	t.Helper()
	if err := c.ResetGeneric(cs.ctx, &machine.ResetRequest{Reboot: true, SystemPartitionsToWipe: []*machine.ResetPartitionSpec{
		{Label: "STATE", Wipe: true}, {Label: "EPHEMERAL", Wipe: true},
	}}); err != nil {
		t.Fatal(err)
	}
	manager, err := client.New(client.Options{URL: cs.envValues["TALOS_MANAGER_URL"], Token: cs.envValues["TALOS_MANAGER_TOKEN"]})
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "the refusal is an event", func() bool {
		l, err := manager.Events(cs.ctx, client.EventFilter{})
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range l.Items {
			if e.Verb == "config.refused" {
				return true
			}
		}
		return false
	})
}

// runSSH runs a command with the system's ssh client.
func (cs *clientSuite) runSSH(t *testing.T, address, key, command string) string {
	t.Helper()
	out, err := cs.sshCommand(address, key, command).CombinedOutput()
	if err != nil {
		t.Fatalf("ssh: %v\n%s", err, out)
	}
	return string(out)
}

func (cs *clientSuite) sshCommand(address, key, command string) *exec.Cmd {
	return exec.CommandContext(cs.ctx, "ssh", "-F", "none", "-i", key, "-p", "2222", "-o", "IdentitiesOnly=yes", "-o", "BatchMode=yes", "-o", "LogLevel=ERROR",
		"-o", "StrictHostKeyChecking=accept-new", "-o", "UserKnownHostsFile="+filepath.Join(filepath.Dir(key), "known_hosts"), "root@"+address, command)
}

// checkRescueSystem waits for the rescue system's SSH and runs the usual first commands.
func (cs *clientSuite) checkRescueSystem(t *testing.T, address, key string) {
	t.Helper()
	eventually(t, "SSH of the rescue system", func() bool {
		return exec.CommandContext(cs.ctx, "ssh-keyscan", "-T", "2", "-p", "2222", address).Run() == nil
	})
	if output := cs.runSSH(t, address, key, "hostname"); !strings.Contains(output, "rescue") {
		t.Errorf("hostname: %q", output)
	}
	output := cs.runSSH(t, address, key, "lsblk --output NAME,TYPE,SIZE,UUID,MODEL,WWN --bytes --json && id -un && cat /etc/os-release")
	for _, want := range []string{`"blockdevices"`, `"sda"`, "root", "Debian"} {
		if !strings.Contains(output, want) {
			t.Errorf("no %s in: %s", want, output)
		}
	}
	out, err := exec.CommandContext(cs.ctx, "ssh", "-F", "none", "-p", "2222", "-o", "BatchMode=yes", "-o", "IdentitiesOnly=yes", "-o", "LogLevel=ERROR", "-o", "StrictHostKeyChecking=no",
		"-o", "UserKnownHostsFile=/dev/null", "-i", "/dev/null", "root@"+address, "id").CombinedOutput()
	if err == nil || !strings.Contains(string(out), "Permission denied") {
		t.Errorf("without a key: %v %s", err, out)
	}
}

// checkMaintenanceMode covers allowed and forbidden calls, and apply-config --insecure.
func (cs *clientSuite) checkMaintenanceMode(t *testing.T, m *talos.Client, text []byte) {
	t.Helper()
	if v, err := m.Version(cs.ctx); err != nil || v.Messages[0].Version.Tag == "" {
		t.Errorf("version: %v", err)
	}
	if _, err := m.Disks(cs.ctx); err != nil {
		t.Errorf("disks: %v", err)
	}
	if err := m.Reboot(cs.ctx); talos.StatusCode(err) != codes.PermissionDenied {
		t.Errorf("reboot: %v", err)
	}
	if err := m.BlockDeviceWipe(cs.ctx, &storage.BlockDeviceWipeRequest{Devices: []*storage.BlockDeviceWipeDescriptor{{Device: "nosuch"}}}); talos.StatusCode(err) == codes.PermissionDenied {
		t.Errorf("wipe: %v", err)
	}
	if _, err := m.ApplyConfiguration(cs.ctx, &machine.ApplyConfigurationRequest{Data: []byte("machine: {type: nonsense}\n")}); talos.StatusCode(err) != codes.InvalidArgument {
		t.Errorf("nonsense as config: %v", err)
	}
	applied, err := m.ApplyConfiguration(cs.ctx, &machine.ApplyConfigurationRequest{Data: text})
	if err != nil || !strings.Contains(applied.Messages[0].ModeDetails, "Applied configuration without a reboot") {
		t.Errorf("apply-config --insecure: %v, %v", applied, err)
	}
}
