package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"

	talos "github.com/siderolabs/talos/pkg/machinery/client"
	"google.golang.org/grpc"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/simulator/emulated"
	"github.com/talos-manager/talos-manager/internal/simulator/emulated/image"
	"github.com/talos-manager/talos-manager/internal/simulator/emulated/image/console"
)

// placeholderUUID is shared by many boards of one vendor.
const placeholderUUID = "03000200-0400-0500-0006-000700080009"

// The test covers a whole install. The rescue system reports its facts, the image is written to the right disk, the firmware
// starts the boot loader, the kernel gets the config URL, META holds the one-time code, and the config is served once. Variants
// start the kernel from the rescue system or push the config.
func TestAnEmulatedServerIsInstalledAndGetsItsConfigOnce(t *testing.T) {
	tier.Integration(t, tier.QEMU)
	emulated.Require(t)
	image.Require(t)
	parts, err := image.LoadParts(emulated.PartsDir())
	if err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	fetching, pushed := parts, parts
	fetching.Initramfs, pushed.Initramfs = filepath.Join(dir, "fetching"), filepath.Join(dir, "pushed")
	if err := errors.Join(
		image.WriteInitramfs(t.Context(), fetching.Initramfs, parts.Modules, false), image.WriteInitramfs(t.Context(), pushed.Initramfs, parts.Modules, true),
	); err != nil {
		t.Fatal(err)
	}
	nvme, eui := emulated.Disk{Bus: emulated.NVMe, WWN: "0025388801b4dff2"}, "eui.0025388801b4dff2"
	sata, naa := emulated.Disk{Bus: emulated.SATA, WWN: "500a07511610dce0"}, "naa.500a07511610dce0"
	for _, c := range []struct {
		why string
		emulatedCase
	}{
		{"an image of a schematic by UEFI, though another disk has a boot loader, and a config that is pushed", emulatedCase{
			firmware: emulated.UEFI, disks: []emulated.Disk{{Bus: emulated.NVMe, Serial: "STALE", Size: 1 << 30}, sata}, wwid: naa,
			existingLayouts: map[int]emulated.Layout{0: emulated.ESP}, answer: "STALE", options: client.InstallOptions{Delivery: "push"},
		}},
		{"a plain image by BIOS, in place of another Talos, with a UUID of our own", emulatedCase{
			firmware: emulated.BIOS, disks: []emulated.Disk{sata}, wwid: naa, plainImage: true, uuid: placeholderUUID, existingLayouts: map[int]emulated.Layout{0: emulated.Talos},
			options: client.InstallOptions{OverrideUUID: true, Wipe: true},
		}},
		{"a plain image by UEFI, from the manager, without DHCP", emulatedCase{
			firmware: emulated.UEFI, disks: []emulated.Disk{nvme}, wwid: eui, plainImage: true,
			options: client.InstallOptions{ViaManager: true, StaticNetwork: true},
		}},
		{"kernel and initramfs by kexec", emulatedCase{
			firmware: emulated.UEFI, disks: []emulated.Disk{nvme}, wwid: eui, memoryMB: 2304,
			options: client.InstallOptions{Boot: "kexec"},
		}},
	} {
		t.Run(c.why, func(t *testing.T) {
			t.Parallel()
			parts := fetching
			if c.options.Delivery == "push" {
				parts = pushed
			}
			installEmulated(t, parts, c.emulatedCase)
		})
	}
}

func installEmulated(t *testing.T, parts image.Parts, c emulatedCase) {
	other := filepath.Join(t.TempDir(), "other")
	content := bytes.Repeat([]byte("this disk is somebody's "), 64<<10)
	if err := os.WriteFile(other, content, 0o600); err != nil {
		t.Fatal(err)
	}

	c.disks = append(c.disks, emulated.Disk{Bus: emulated.Virtio, Serial: "OTHER", File: other})
	l := newEmulatedLab(t, parts, c)
	l.assign(c)
	op, err := l.client.InstallServer(t.Context(), "node-1", c.options)
	l.must(err)

	if c.answer != "" {
		l.waitForQuestion(op.ID)
		_, err = l.client.ApproveOperation(t.Context(), op.ID, c.answer)
		l.must(err)
	}

	op = l.waitForStep(op.ID, "hand over the config", emulated.Timeout)
	l.checkIdentity(c)
	if c.options.Delivery == "push" {
		l.checkPushedConfig()
	} else {
		l.checkPulledConfig(c)
	}

	if now, err := os.ReadFile(other); err != nil || !bytes.Equal(now, content) {
		t.Errorf("the other disk was written to: %v", err)
	}
	want := 2 // kexec does not count as a boot
	if c.options.Boot == "kexec" {
		want = 1
	}

	if boots := l.machine.Boots(); len(boots) != want || !boots[0].Rescue || want == 2 && boots[1].Rescue {
		t.Errorf("it booted %+v", boots)
	}
	if t.Failed() || testing.Verbose() {
		l.dumpLog(op)
	}
	_, err = l.client.CancelOperation(t.Context(), op.ID) // this stand-in Talos cannot become a node
	l.must(err)
}

// checkIdentity compares the stored facts with what the booted system reports.
func (l *emulatedLab) checkIdentity(c emulatedCase) {
	l.Helper()
	s, err := l.client.Server(l.Context(), "node-1")
	l.must(err)
	id := l.waitForConsoleEvent(console.Identity)
	if s.Facts == nil || s.Facts.UUID != id.UUID || s.Facts.Serial != id.Serial || s.Facts.Firmware != string(c.firmware) {
		l.Errorf("the facts are %+v, the machine says %+v", s.Facts, id)
	}
	if from := l.waitForConsoleEvent(console.Network).Values["from"]; (from == "META") != c.options.StaticNetwork {
		l.Errorf("its network is of %s", from)
	}
	cmdline := l.waitForConsoleEvent(console.Started).Text
	want := "talos.config=http://" + loopbackOfGuest + ":" + l.port + "/config?uuid=${uuid}&code=${code}"
	if c.options.Boot == "kexec" {
		want = strings.TrimSuffix(want, "${code}") // the URL has the code itself, because there is no META yet
	}
	times := 1
	if c.options.Delivery == "push" {
		times = 0
	}
	if strings.Count(cmdline, want) != times || strings.Count(cmdline, "talos.config=") != times || strings.Count(cmdline, "talos.platform=metal") != 1 {
		l.Errorf("the kernel command line is %s", cmdline)
	}
}

// checkPulledConfig checks the config that the machine fetched, and that it cannot be fetched again.
func (l *emulatedLab) checkPulledConfig(c emulatedCase) {
	l.Helper()
	got := l.waitForConsoleEvent(console.Config)
	u, err := url.Parse(got.URL)
	l.must(err)
	var meta console.Event

	code := ""
	if c.options.Boot == "kexec" {
		_, code, _ = strings.Cut(l.waitForConsoleEvent(console.Started).Text, "&code=")
		code, _, _ = strings.Cut(code, " ")
	} else {
		meta = l.waitForConsoleEvent(console.Meta)
		code = meta.Values["0xb"]
	}

	if code == "" || u.Query().Get("code") != code {
		l.Errorf("it asked for %s, META is %+v", got.URL, meta)
	}
	uuid := l.waitForConsoleEvent(console.Identity).UUID
	if c.options.OverrideUUID {
		uuid = meta.Values["0xf"]
	}

	if u.Query().Get("uuid") != uuid || uuid == placeholderUUID {
		l.Errorf("it asked for %s, its UUID is %s", got.URL, uuid)
	}
	l.assertGotMachineConfig(got)
	if status := l.getStatusCode(strings.Replace(got.URL, uuid, "0f6d2c1e-7a54-4d1b-9d1b-2f6a7c3e5b90", 1)); status != http.StatusForbidden {
		l.Errorf("another machine that knows its code gets status %d", status)
	}
}

// checkPushedConfig checks the config that was pushed to the machine, and that the machine then accepts the cluster's credentials.
func (l *emulatedLab) checkPushedConfig() {
	l.Helper()
	l.assertGotMachineConfig(l.waitForConsoleEvent(console.Applied))
	text, err := l.client.Talosconfig(l.Context(), "prod")
	l.must(err)
	config, err := clientconfig.FromBytes(text)
	l.must(err)
	const own = "10.0.2.15" // the guest's own address
	node, err := talos.New(l.Context(), talos.WithConfig(config), talos.WithEndpoints(own), talos.WithGRPCDialOptions(grpc.WithContextDialer(
		func(ctx context.Context, addr string) (net.Conn, error) { return l.machine.Dial(ctx, "tcp", addr) })))
	l.must(err)
	defer node.Close()
	for deadline := time.Now().Add(emulated.Timeout); ; time.Sleep(time.Second) {
		if _, err = node.Version(l.Context()); err == nil || time.Now().After(deadline) {
			break
		}
	}
	if err != nil {
		l.Errorf("it does not answer those who know its cluster: %v", err)
	}
}

func (l *emulatedLab) assertGotMachineConfig(got console.Event) {
	l.Helper()
	want, err := l.client.MachineConfig(l.Context(), "node-1", true)
	l.must(err)
	if sum := sha256.Sum256([]byte(want.YAML)); got.SHA256 != hex.EncodeToString(sum[:]) {
		l.Errorf("it got %+v, its config begins with %.200s", got, want.YAML)
	}
}
