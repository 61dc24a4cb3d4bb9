package rescue_test

import (
	"bytes"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/rescue"
)

// loaderNames returns the boot loader of this machine's architecture, and the loader and name of the other architecture.
func loaderNames() (own, other, name string) {
	if runtime.GOARCH == "arm64" {
		return loaderARM64, loaderX64, "amd64"
	}
	return loaderX64, loaderARM64, "arm64"
}

func TestAFailedWriteSaysWhyAndLeavesTheDiskUnchangedOrBlank(t *testing.T) {
	t.Parallel()
	h := newLocalHost(t, nil)
	src, dir := newImageServer(t), t.TempDir()
	own, other, name := loaderNames()
	img := diskImage(t, dir, imageSize, imageData, own)
	zst := compressImage(t, dir, img, "zst")
	wrong := compressImage(t, dir, diskImage(t, dir, imageSize, imageData, other), "zst")
	flipped := bytes.Clone(zst)
	flipped[len(flipped)/2] ^= 1
	clock := serverInThePast(t)
	for i, tc := range []struct {
		why    string
		write  rescue.WriteRequest
		size   int64 // of the disk
		kind   fleet.Kind
		text   string
		intact bool
	}{
		{"no such image", rescue.WriteRequest{URL: src.URL + "/none.raw.zst"}, diskSize, fleet.Unavailable, "404: nothing was written", true},
		{"nobody serves it", rescue.WriteRequest{URL: fmt.Sprintf("http://127.0.0.1:%d/a.raw.zst", freePort(t)), StallTimeout: time.Second}, diskSize, fleet.Unavailable, "onnect", true},
		{"no such server", rescue.WriteRequest{URL: "http://nowhere.invalid/a.raw.zst", StallTimeout: time.Second}, diskSize, fleet.Unavailable, "resolve host", true},
		{"an error page", rescue.WriteRequest{URL: src.add("page.raw.zst", []byte("<html><body>sorry</body></html>"))}, diskSize, fleet.Unavailable, "is not a zst file", true},
		{"an empty file", rescue.WriteRequest{URL: src.add("empty.raw", []byte{})}, diskSize, fleet.Unavailable, "nothing was written", true},
		{"an image larger than the disk", rescue.WriteRequest{URL: src.add("a.raw.zst", zst)}, 32 << 20, fleet.Refused, "has 33554432: nothing was written", true},
		{"a raw image larger than the disk", rescue.WriteRequest{URL: src.add("a.raw", img)}, 32 << 20, fleet.Refused, "has 33554432: nothing was written", true},
		{"an image larger than the disk, which it does not say before", rescue.WriteRequest{URL: src.add("a.raw.xz", compressImage(t, dir, img, "xz"))}, 32 << 20, fleet.Refused, "is larger than disk", false},
		{"an image for another architecture by its name", rescue.WriteRequest{URL: src.add("metal-"+name+".raw.zst", zst)}, diskSize, fleet.Refused, "is for " + name, true},
		{"an image for another architecture by what it boots", rescue.WriteRequest{URL: src.add("b.raw.zst", wrong)}, diskSize, fleet.Refused, "boots on " + name, false},
		{"another checksum than the expected one", rescue.WriteRequest{URL: src.URL + "/a.raw.zst", SHA256: strings.Repeat("0", 64)}, diskSize, fleet.Refused, "expected 0000", true},
		{"a flipped bit", rescue.WriteRequest{URL: src.add("flipped.raw.zst", flipped)}, diskSize, fleet.Refused, "cannot be unpacked", false},
		{"half a file", rescue.WriteRequest{URL: src.add("half.raw.zst", zst[:len(zst)/2])}, diskSize, fleet.Refused, "cannot be unpacked", false},
		{"half a raw image is no image of that size", rescue.WriteRequest{URL: src.URL + "/none.raw"}, diskSize, fleet.Unavailable, "404", true},
		{"a clock that is far off", rescue.WriteRequest{URL: clock + "/a.raw.zst"}, diskSize, fleet.Refused, "this machine's clock reads", true},
	} {
		disk, file := newLoopDisk(t, dir, tc.size)
		before := fileHexSum(t, file)
		tc.write.Token, tc.write.Disk = fmt.Sprint("op", i), disk
		st, err := h.write(t, tc.write)
		if fleet.KindOf(err) != tc.kind || err == nil || !strings.Contains(err.Error(), tc.text) || fleet.HintOf(err) == "" || strings.Contains(err.Error(), "\n") {
			t.Errorf("%s: got %s %v; hint: %s\n%s", tc.why, fleet.KindOf(err), err, fleet.HintOf(err), st.Log)
		}
		if intact := fileHexSum(t, "/dev/"+disk.Name) == before; intact != tc.intact || st.DiskUntouched() != tc.intact {
			t.Errorf("%s: the disk is as it was: %v; it ended as %+v", tc.why, intact, st)
		}
		if !tc.intact && !isBlank(t, "/dev/"+disk.Name, tc.size) {
			t.Errorf("%s: something half written could boot", tc.why)
		}
		if said := err != nil && (strings.Contains(err.Error(), "nothing was written") || strings.Contains(err.Error(), "nothing on it boots")); !said {
			t.Errorf("%s: what became of the disk is not said: %v", tc.why, err)
		}
	}
}

// isBlank reports whether both ends of a disk, where the partition tables are, hold only zeros.
func isBlank(t *testing.T, path string, size int64) bool {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, offset := range []int64{0, size - 1<<20} {
		buf := make([]byte, 1<<20)
		if _, err := f.ReadAt(buf, offset); err != nil {
			t.Fatal(err)
		}
		if len(bytes.Trim(buf, "\x00")) > 0 {
			return false
		}
	}
	return true
}

// serverInThePast starts a TLS server whose Date header is years ago, and returns its URL.
func serverInThePast(t *testing.T) string {
	t.Helper()
	then := time.Now().AddDate(-4, 0, 0).UTC().Format(http.TimeFormat)
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Date", then) }))
	s.TLS = &tls.Config{MinVersion: tls.VersionTLS12}
	s.Config.ErrorLog = nil
	s.StartTLS()
	t.Cleanup(s.Close)
	return s.URL
}

func TestALinkThatStaysDownEndsTheWrite(t *testing.T) {
	t.Parallel()
	h := newLocalHost(t, nil)
	src, dir := newImageServer(t), t.TempDir()
	own, _, _ := loaderNames()
	file := compressImage(t, dir, diskImage(t, dir, imageSize, imageData, own), "zst")
	src.add("a.raw.zst", file)
	k := newFlakyLink(t, src, 0, func(passed int64) linkAction {
		if passed <= int64(len(file)/2) {
			return linkForward
		}
		src.change(func(s *imageServer) { s.gone = true })
		return linkBreak
	})
	disk, _ := newLoopDisk(t, dir, diskSize)
	w := rescue.WriteRequest{Token: "op1", Disk: disk, URL: k.URL + "/a.raw.zst", StallTimeout: 3 * time.Second}
	st, err := h.write(t, w)
	if fleet.KindOf(err) != fleet.Unavailable || !strings.Contains(err.Error(), "503") || !strings.Contains(err.Error(), "nothing on it boots") || !isBlank(t, "/dev/"+disk.Name, diskSize) {
		t.Fatalf("it ended as %+v, %v", st, err)
	}

	src.change(func(s *imageServer) { s.gone = false })
	w.Token, w.URL = "op1-1", src.URL+"/a.raw.zst" // as the operation does
	if _, err := h.write(t, w); err != nil {
		t.Fatal(err)
	}
}

func TestAFileThatIsReplacedAfterItWasCheckedBootsNothing(t *testing.T) {
	t.Parallel()
	h := newLocalHost(t, nil)
	src, dir := newImageServer(t), t.TempDir()
	own, _, _ := loaderNames()
	img := diskImage(t, dir, imageSize, imageData, own)
	file := compressImage(t, dir, img, "zst")
	img[30<<20]++
	second := compressImage(t, dir, img, "zst")
	src.add("a.raw.zst", file)
	k := newFlakyLink(t, src, 0, func(passed int64) linkAction {
		if passed > int64(len(file)/2) { // a download in progress still gets the old file
			src.change(func(s *imageServer) { s.files["a.raw.zst"], s.version = second, 7 })
		}
		return linkForward
	})
	disk, _ := newLoopDisk(t, dir, diskSize)
	st, err := h.write(t, rescue.WriteRequest{Token: "op1", Disk: disk, URL: k.URL + "/a.raw.zst", SHA256: hexSum(file)})
	if fleet.KindOf(err) != fleet.Refused || !strings.Contains(err.Error(), "has checksum "+hexSum(second)) || !strings.Contains(err.Error(), "nothing on it boots") || !isBlank(t, "/dev/"+disk.Name, diskSize) {
		t.Errorf("it ended as %+v, %v", st, err)
	}
}

// The device's backing file is on a full file system, so the kernel reports an I/O error on write.
func TestADiskThatFailsSaysSo(t *testing.T) {
	t.Parallel()
	h := newLocalHost(t, nil)
	src, dir := newImageServer(t), t.TempDir()
	own, _, _ := loaderNames()
	src.add("a.raw.zst", compressImage(t, dir, diskImage(t, dir, imageSize, imageData, own), "zst"))
	src.add("a.raw.gz", src.files["a.raw.zst"])
	small := filepath.Join(dir, "small")
	if err := os.Mkdir(small, 0o700); err != nil {
		t.Fatal(err)
	}

	if out, err := exec.Command("mount", "-t", "tmpfs", "-o", "size=4m", "tmpfs", small).CombinedOutput(); err != nil {
		t.Fatalf("mount: %v, %s", err, out)
	}
	t.Cleanup(func() { _ = exec.Command("umount", "--lazy", small).Run() })
	path := filepath.Join(small, "disk")
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	if err := os.Truncate(path, diskSize); err != nil {
		t.Fatal(err)
	}
	disk := attachLoopDevice(t, path, diskSize)
	st, err := h.write(t, rescue.WriteRequest{Token: "op1", Disk: disk, URL: src.URL + "/a.raw.zst"})
	if fleet.KindOf(err) != fleet.Refused || !strings.Contains(err.Error(), "Input/output error") || !strings.Contains(err.Error(), "dev "+disk.Name+",") ||
		!strings.Contains(fleet.HintOf(err), "replace it (serial number LOOP)") {
		t.Errorf("it ended as %v; hint: %s\n%s", err, fleet.HintOf(err), st.Log)
	}
}

func TestAVanishedDiskIsReported(t *testing.T) {
	t.Parallel()
	h := newLocalHost(t, nil)
	src, dir := newImageServer(t), t.TempDir()
	own, _, _ := loaderNames()
	file := compressImage(t, dir, diskImage(t, dir, imageSize, imageData, own), "zst")
	src.add("a.raw.zst", file)
	real, _ := newLoopDisk(t, dir, diskSize)
	disk := real
	disk.Name = "talos-manager-test-" + real.Name // our own device node, which we can remove

	var number string
	if out, err := exec.Command("stat", "-c", "0x%t 0x%T", "/dev/"+real.Name).Output(); err == nil {
		number = strings.TrimSpace(string(out))
	}
	node := "/dev/" + disk.Name
	if out, err := exec.Command("bash", "-c", "mknod "+node+" b "+number).CombinedOutput(); err != nil {
		t.Fatalf("mknod: %v, %s", err, out)
	}

	t.Cleanup(func() { os.Remove(node) })
	k := newFlakyLink(t, src, 0, func(passed int64) linkAction {
		if passed > 0 { // a program that opens the disk from now on fails
			os.Remove(node)
		}
		return linkForward
	})
	st, err := h.write(t, rescue.WriteRequest{Token: "op1", Disk: disk, URL: k.URL + "/a.raw.zst"})
	if fleet.KindOf(err) != fleet.Refused || !strings.Contains(err.Error(), "disk "+node+" vanished") {
		t.Errorf("it ended as %v\n%s", err, st.Log)
	}

	if _, err := os.Stat(node); err == nil {
		t.Error("a file stands in its place")
	}
	if _, err := h.write(t, rescue.WriteRequest{Token: "op2", Disk: disk, URL: src.URL + "/a.raw.zst"}); !strings.Contains(fmt.Sprint(err), "there is no disk "+node+": nothing was written") {
		t.Errorf("the next one ended as %v", err)
	}
}

func TestLackOfMemoryForFilesIsReported(t *testing.T) {
	t.Parallel()
	h := newLocalHost(t, nil)
	src, dir := newImageServer(t), t.TempDir()
	disk, file := newLoopDisk(t, dir, diskSize)
	before := fileHexSum(t, file)
	h.run(t, "dd if=/dev/zero of=/run/fill bs=4k status=none")
	w := rescue.WriteRequest{Token: "op1", Disk: disk, URL: src.URL + "/a.raw"}
	err := h.open(t).StartWrite(t.Context(), w)
	if fleet.KindOf(err) != fleet.Refused || !strings.Contains(err.Error(), "no memory left for files") {
		t.Errorf("it ended as %v", err)
	}
	if fileHexSum(t, file) != before {
		t.Error("the disk was changed")
	}
}

func TestARealServerMustMatchItsPinAndBeARescueSystem(t *testing.T) {
	t.Parallel()
	h := newLocalHost(t, nil)
	o := h.options()
	o.HostKeyPins = []string{"SHA256:other"}
	if _, err := rescue.Open(t.Context(), o); fleet.KindOf(err) != fleet.Refused || !strings.Contains(err.Error(), "host key") {
		t.Errorf("another key: %v", err)
	}
	if _, err := h.open(t).Facts(t.Context()); fleet.KindOf(err) != fleet.Refused || fleet.HintOf(err) == "" {
		t.Errorf("a machine with an installed system: %v", err)
	}
}
