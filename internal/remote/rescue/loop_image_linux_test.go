package rescue_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// diskImage returns an image laid out like Talos' as far as a writer can see: a partition table, an EFI system partition with a
// boot loader, META, and scattered data among mostly zeros.
func diskImage(t testing.TB, dir string, size, data int64, loader string) []byte {
	t.Helper()
	tier.Integration(t, tier.Tools)
	img := make([]byte, size)
	random := rand.NewChaCha8([32]byte{1})
	for left, at := data, int64(20<<20); left > 0 && at < size-2<<20; {
		n := min(left, []int64{4096, 777, 1 << 20, 3<<20 + 5, 512}[random.Uint64()%5])
		_, _ = random.Read(img[at:min(at+n, size-1<<20)])
		at += n + []int64{1, 4096, 100000, 1 << 20}[random.Uint64()%4]
		left -= n
	}

	_, _ = random.Read(img[size-700 : size-600]) // in the last sector, which a block writer might miss
	path := dir + "/table"
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	if err := os.Truncate(path, size/512*512); err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("sgdisk", "-n", "1:2048:+16M", "-t", "1:ef00", "-c", "1:EFI", "-n", "2:0:+1M", "-c", "2:META", path).CombinedOutput()
	if err != nil {
		t.Fatalf("sgdisk: %v, %s", err, out)
	}

	table, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	copy(img[:1<<20], table[:1<<20])
	formatESP(img[1<<20:], loader)
	return img
}

// formatESP writes a FAT32 file system with EFI/BOOT/LOADER into p. Source: Microsoft's FAT specification 1.03.
func formatESP(p []byte, loader string) {
	le := binary.LittleEndian
	const reserved, fat, cluster = 32, 256, 1 // in sectors
	le.PutUint16(p[11:], 512)
	p[13], p[16] = cluster, 2
	le.PutUint16(p[14:], reserved)
	le.PutUint32(p[36:], fat)
	le.PutUint32(p[44:], 2) // the root directory's cluster
	le.PutUint16(p[510:], 0xaa55)
	at := func(number int) []byte { return p[(reserved+2*fat+(number-2)*cluster)*512:] }
	entry := func(p []byte, name string, number int) {
		copy(p, name)
		le.PutUint16(p[20:], uint16(number>>16))
		le.PutUint16(p[26:], uint16(number))
	}
	entry(at(2), "LOADER     ", 9)
	entry(at(2)[32:], "EFI        ", 3)
	entry(at(3), "LINUX      ", 8)
	entry(at(3)[32:], "BOOT       ", 4)
	entry(at(4), loader, 5)
}

// compressImage uses the real tools, as the factory does. It compresses from a file, so that the header has the size.
func compressImage(t testing.TB, dir string, img []byte, name string) []byte {
	t.Helper()
	raw := dir + "/image.raw"
	if err := os.WriteFile(raw, img, 0o600); err != nil {
		t.Fatal(err)
	}
	defer os.Remove(raw)
	args := map[string][]string{
		"zst": {"zstd", "-q", "-3", "-c", raw}, "xz": {"xz", "-0", "-T2", "-c", raw}, "gz": {"gzip", "-1", "-c", raw}, "raw": {"cat", raw},
		"zst without a checksum": {"zstd", "-q", "-1", "--no-check", "-c", raw},
		"zst of unknown size":    {"bash", "-c", "zstd -q -1 -c <" + raw},
		"zst in two frames":      {"bash", "-c", "{ head -c 20000000 " + raw + " | zstd -q -1 -c --stream-size=20000000; tail -c +20000001 " + raw + " | zstd -q -1 -c; }"},
	}[name]
	out, err := exec.Command(args[0], args[1:]...).Output()
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return out
}

// imageServer serves files with ranges and ETags, as the factory does.
type imageServer struct {
	URL string

	mu       sync.Mutex
	files    map[string][]byte
	version  int
	noRanges bool
	gone     bool
	ranges   []string // Range headers received
}

func newImageServer(t testing.TB) *imageServer {
	s := &imageServer{files: map[string][]byte{}}
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	s.URL = server.URL
	return s
}

func (s *imageServer) add(name string, content []byte) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.files[name] = content
	s.version++
	return s.URL + "/" + name
}

func (s *imageServer) change(f func(*imageServer)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(s)
}

func (s *imageServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	content, version, noRanges, gone := s.files[strings.TrimPrefix(r.URL.Path, "/")], s.version, s.noRanges, s.gone
	s.ranges = append(s.ranges, r.Header.Get("Range"))
	s.mu.Unlock()
	switch {
	case content == nil:
		http.NotFound(w, r)
	case gone:
		http.Error(w, "gone for now", http.StatusServiceUnavailable)
	case noRanges:
		w.Header().Set("Content-Length", fmt.Sprint(len(content)))
		_, _ = w.Write(content)
	default:
		w.Header().Set("ETag", fmt.Sprintf(`"v%d"`, version))
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content))
	}
}

// flakyLink is a rate-limited proxy to an imageServer that can break or stall connections.
type flakyLink struct {
	URL    string
	target string

	mu        sync.Mutex
	rate      int64 // bytes a second; 0: as fast as it goes
	busyUntil time.Time
	cut       func(passed int64) linkAction // called before each chunk of a connection
	cuts      int
}

type linkAction int

const (
	linkForward linkAction = iota
	linkBreak
	linkStall
)

func newFlakyLink(t testing.TB, to *imageServer, rate int64, cut func(passed int64) linkAction) *flakyLink {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	link := &flakyLink{URL: "http://" + l.Addr().String(), target: strings.TrimPrefix(to.URL, "http://"), rate: rate, cut: cut}
	stop := make(chan struct{})
	var running sync.WaitGroup
	t.Cleanup(func() { close(stop); l.Close(); running.Wait() })
	running.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			running.Go(func() { link.proxy(c, stop) })
		}
	})
	return link
}

func (l *flakyLink) proxy(down net.Conn, stop chan struct{}) {
	defer down.Close()
	up, err := net.Dial("tcp", l.target)
	if err != nil {
		return
	}
	defer up.Close()

	go func() { _, _ = io.Copy(up, down); up.Close() }()
	buf := make([]byte, 64<<10)
	for passed := int64(0); ; {
		n, err := up.Read(buf)
		if n > 0 {
			switch l.throttle(passed, int64(n)) {
			case linkBreak:
				_, _ = down.Write(buf[:n/2]) // not at a chunk boundary
				return
			case linkStall:
				<-stop
				return
			}
			if _, err := down.Write(buf[:n]); err != nil {
				return
			}
			passed += int64(n)
		}
		if err != nil {
			return
		}
	}
}

// throttle waits until the link, across all its connections, can carry n more bytes.
func (l *flakyLink) throttle(passed, n int64) linkAction {
	l.mu.Lock()
	if l.cut != nil {
		if f := l.cut(passed); f != linkForward {
			l.cuts++
			l.mu.Unlock()
			return f
		}
	}
	var wait time.Duration
	if l.rate > 0 {
		if late := time.Now().Add(-300 * time.Millisecond); l.busyUntil.Before(late) {
			l.busyUntil = late // let a busy test machine catch up a little
		}
		l.busyUntil = l.busyUntil.Add(time.Duration(n * int64(time.Second) / l.rate))
		wait = time.Until(l.busyUntil)
	}
	l.mu.Unlock()
	<-time.After(wait)
	return linkForward
}

func (l *flakyLink) cutCount() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.cuts
}
