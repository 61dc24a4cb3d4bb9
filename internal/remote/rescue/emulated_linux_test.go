package rescue_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"
	"golang.org/x/sys/unix"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/rescue"
	"github.com/talos-manager/talos-manager/internal/simulator/emulated"
)

// A mirror left by Hetzner's installimage holds two disks, and one is the install disk. With a real kernel, real arrays and a
// real sshd: the disk is released, it gets the exact image, the other disks are unchanged, and the machine boots from it.
func TestAnImageIsWrittenOverALiveMirrorOfARealMachine(t *testing.T) {
	tier.Integration(t, tier.QEMU)
	m := emulated.New(t, emulated.Options{Disks: []emulated.Disk{
		{Bus: emulated.NVMe, Serial: "S675NX1T364492", WWN: "002538b321c5527c", Size: 11 << 30},
		{Bus: emulated.NVMe, Serial: "S675NX1T364493", WWN: "002538b321c5527d", Size: 11 << 30},
		{Bus: emulated.SATA, Serial: "ZC1KEEP", WWN: "5000c500a1b2c3d4", Size: 11 << 30},
	}})
	ctx, cancel := context.WithTimeout(t.Context(), emulated.Timeout)
	defer cancel()
	key := newSigner(t)
	if err := m.BootRescue(ctx, key.PublicKey()); err != nil {
		t.Fatal(err)
	}
	m.CheckRescueSystem(ctx, t)
	prepareDisks(t, m, emulated.RAID1, 0, 1)
	prepareDisks(t, m, emulated.Ext4, 2)
	m.CheckKexec(ctx, t, "md0 : active", "md1 : active")
	s := openAndCheckAuth(t, ctx, m, key)

	d, err := fleet.ChooseDisk("node-1", "eui.002538b321c5527c", emulatedFacts(t, s).Disks)
	if err != nil {
		t.Fatal(err)
	}
	if a := d.Contents; len(a) < 2 {
		t.Errorf("the disk with a mirror holds only %v", a)
	}
	if done, err := s.ReleaseDisk(ctx, d); err != nil || !strings.Contains(strings.Join(done, "; "), "array md1 stopped") {
		t.Fatalf("released: %v, %v", done, err)
	}
	if _, err := m.Run(ctx, "sync"); err != nil {
		t.Fatal(err)
	}
	before := [][32]byte{fileSum(t, m.DiskFile(1)), fileSum(t, m.DiskFile(2))}

	img := diskImage(t, t.TempDir(), 32<<20, 6<<20, loaderX64)
	w := rescue.WriteRequest{Token: "op-1", Disk: d, URL: guestURL(t, newImageServer(t).add("a.raw.zst", compressImage(t, t.TempDir(), img, "zst")))}
	writeAndWait(t, ctx, s, w)
	if !bytes.Equal(readFirstBytes(t, m.DiskFile(0), len(img)), img) {
		t.Error("the disk does not hold the image")
	}
	if after := [][32]byte{fileSum(t, m.DiskFile(1)), fileSum(t, m.DiskFile(2))}; after[0] != before[0] || after[1] != before[1] {
		t.Error("another disk was written to")
	}
	if arrays, err := m.Run(ctx, "cat /proc/mdstat"); err != nil || strings.Contains(arrays, "active raid1") {
		t.Errorf("an array came back: %v, %s", err, arrays)
	}

	if err := s.Reboot(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := m.Console().Await(ctx, "Booting from Hard Disk"); err != nil {
		t.Error(err)
	}
	if boots := m.Boots(); len(boots) != 2 || boots[1].Rescue {
		t.Errorf("it booted %+v", boots)
	}
}

// openAndCheckAuth opens a session. It first checks that a wrong pin fails, and so does a key that the rescue system was not armed with.
func openAndCheckAuth(t *testing.T, ctx context.Context, m *emulated.Machine, key ssh.Signer) *rescue.Session {
	t.Helper()
	o := rescue.Options{Server: "node-1", Address: address, Key: key, Dial: m.Dial, HostKeyPins: []string{ssh.FingerprintSHA256(newSigner(t).PublicKey())}}
	if _, err := rescue.Open(ctx, o); !errors.Is(err, rescue.ErrHostKey) || fleet.KindOf(err) != fleet.Refused {
		t.Errorf("a machine with another host key than the pinned one: %v", err)
	}
	o.HostKeyPins, o.Key = m.Fingerprints(), newSigner(t)
	if _, err := rescue.Open(ctx, o); fleet.KindOf(err) != fleet.Unauthorized {
		t.Errorf("a rescue system armed with somebody else's key: %v", err)
	}
	o.Key = key
	s, err := rescue.Open(ctx, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	return s
}

// guestURL rewrites a loopback URL so that the emulated machine can reach it.
func guestURL(t *testing.T, address string) string {
	t.Helper()
	u, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	u.Host = net.JoinHostPort("10.0.2.2", u.Port())
	return u.String()
}

// writeAndWait writes an image and waits as long as an emulated CPU needs.
func writeAndWait(t *testing.T, ctx context.Context, s *rescue.Session, w rescue.WriteRequest) {
	t.Helper()
	if err := s.StartWrite(ctx, w); err != nil {
		t.Fatal(err)
	}
	tick := time.NewTicker(2 * time.Second)
	defer tick.Stop()

	for {
		st, err := s.WriteStatus(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if err := st.Err(w); err != nil {
			t.Fatalf("%v; its log: %s", err, st.Log)
		}
		if st.Exit == 0 {
			return
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			t.Fatalf("it stands at %+v", st)
		}
	}
}

// fileSum returns the SHA-256 of a sparse disk file's data and of their offsets. It skips the holes, which would take seconds to read.
func fileSum(t *testing.T, path string) [32]byte {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	h := sha256.New()
	for end := int64(0); ; {
		start, err := f.Seek(end, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) { // no more data
			return [32]byte(h.Sum(nil))
		} else if err != nil {
			t.Fatal(err)
		}
		if end, err = f.Seek(start, unix.SEEK_HOLE); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintln(h, start, end)
		if _, err := io.Copy(h, io.NewSectionReader(f, start, end-start)); err != nil {
			t.Fatal(err)
		}
	}
}

func readFirstBytes(t *testing.T, path string, n int) []byte {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	out := make([]byte, n)
	if _, err := io.ReadFull(f, out); err != nil {
		t.Fatal(err)
	}
	return out
}
