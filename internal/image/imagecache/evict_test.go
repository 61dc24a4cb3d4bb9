package imagecache

import (
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestTheLeastRecentlyUsedImageIsEvicted(t *testing.T) {
	o := newOrigin(t, 1_000_000)
	dir := t.TempDir()
	c := startCache(t, dir, func(c *Cache) { c.MaxBytes = 3_500_000 })
	source := func(n string) string { return o.URL + "/" + n + ".raw.zst" }
	for _, n := range []string{"a", "b", "c", "a", "d"} {
		c.assertServes(t, source(n), "", o.body)
	}
	if _, n := listFiles(t, dir); n > 3_500_000 {
		t.Errorf("%d bytes are kept", n)
	}
	before := len(o.getRequests())
	c.assertServes(t, source("a"), "", o.body)
	if len(o.getRequests()) != before {
		t.Error("what was just used has gone")
	}
	c.assertServes(t, source("b"), "", o.body)
	if len(o.getRequests()) != before+1 {
		t.Error("what was unused for longest is still there")
	}
	assertError(t, prepareImageOfSize(t, c, o, 4_000_000), fleet.Exhausted, "4 MB", "3.5 MB")
}

func prepareImageOfSize(t *testing.T, c *testCache, o *origin, size int) error {
	t.Helper()
	o.update(func() { o.body = randomBytes(size, 9) })
	return c.Prepare(t.Context(), o.URL+"/large.raw.zst", "")
}

func TestAnImageInUseIsNotEvicted(t *testing.T) {
	o := newOrigin(t, 30_000_000)
	dir := t.TempDir()
	c := startCache(t, dir, func(c *Cache) { c.MaxBytes = 40_000_000 })
	resp, err := http.Get(c.Cache.URL(o.imageURL(), ""))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	waitUntil(t, "the image to be whole", func() bool { whole, _ := filepath.Glob(dir + "/*.image"); return len(whole) == 1 })
	assertError(t, prepareImageOfSize(t, c, o, 20_000_000), fleet.Exhausted, "in use")
	if n, err := io.Copy(io.Discard, resp.Body); n != 30_000_000 || err != nil {
		t.Errorf("its reader got %d bytes: %v", n, err)
	}
	waitUntil(t, "the image to be free", func() bool { return c.Prepare(t.Context(), o.URL+"/large.raw.zst", "") == nil })
}

func TestLackOfSpaceIsReportedBeforeAnythingIsFetched(t *testing.T) {
	o := newOrigin(t, 1_000_000)
	dir := t.TempDir()
	left := int64(targetFreeBytes + 1_500_000)
	c := startCache(t, dir, func(c *Cache) {
		c.freeSpace = func(string) (int64, bool) { _, used := listFiles(t, dir); return left - used, true }
	})
	c.assertServes(t, o.imageURL(), "", o.body)
	c.assertServes(t, o.URL+"/other.raw", "", o.body) // evicts the first image
	left = minFreeBytes
	err := c.Prepare(t.Context(), o.URL+"/third.raw", "")
	assertError(t, err, fleet.Exhausted, "no space left in "+dir, "third.raw", " 1 MB")
	resp, body, err := c.get(o.URL+"/third.raw", "")
	if err != nil || resp.StatusCode != http.StatusInsufficientStorage || !strings.Contains(string(body), "no space left") {
		t.Errorf("%v %s %s", err, resp.Status, body)
	}
}

// newPausedOrigin returns an origin that sends only the start of an image until open is called.
func newPausedOrigin(t *testing.T, size int) (o *origin, open func()) {
	t.Helper()
	o = newOrigin(t, size)
	o.gate = make(chan struct{})
	open = sync.OnceFunc(func() { close(o.gate) })
	t.Cleanup(open)
	return o, open
}

// A running download counts with its full size.
func TestImagesThatAreFetchedAtOnceFitTogether(t *testing.T) {
	tier.Race(t)
	o, open := newPausedOrigin(t, 1_000_000)
	c := startCache(t, t.TempDir(), func(c *Cache) {
		c.timings.trimInterval = time.Hour // otherwise unused images would be evicted
		c.freeSpace = func(string) (int64, bool) { return minFreeBytes + 1_500_000, true }
	})
	if err := c.Prepare(t.Context(), o.imageURL(), ""); err != nil {
		t.Fatal(err)
	}
	small := newOrigin(t, 1000)
	c.assertServes(t, small.imageURL(), "", small.body)
	assertError(t, c.Prepare(t.Context(), o.URL+"/other.raw", ""), fleet.Exhausted, "no space left", "are reserved for the database, backups and logs")
	open()
	c.assertServes(t, o.imageURL(), "", o.body)
	c.assertServes(t, small.imageURL(), "", small.body)
	if len(small.getRequests()) != 1 {
		t.Error("an image has gone for one that does not fit all the same")
	}
}

// Images can be fetched again, so they yield space to the database, backups and logs. Images in use are never evicted.
func TestImagesMakeRoomForEverythingElse(t *testing.T) {
	o := newOrigin(t, 1_000_000)
	slow, open := newPausedOrigin(t, 1_000_000)
	dir := t.TempDir()
	var others atomic.Int64
	c := startCache(t, dir, func(c *Cache) {
		c.timings.trimInterval, c.timings.minRetention = time.Millisecond, 0
		c.freeSpace = func(string) (int64, bool) {
			_, used := listFiles(t, dir)
			return targetFreeBytes + 5_000_000 - used - others.Load(), true
		}
	})
	for _, n := range []string{"a", "b", "c"} {
		c.assertServes(t, o.URL+"/"+n, "", o.body)
	}
	if err := c.Prepare(t.Context(), slow.imageURL(), ""); err != nil {
		t.Fatal(err)
	}
	others.Store(2_500_000)
	waitUntil(t, "the longest unused to go", func() bool { whole, _ := filepath.Glob(dir + "/*.image"); return len(whole) == 1 })
	before := len(o.getRequests())
	c.assertServes(t, o.URL+"/c", "", o.body)
	if len(o.getRequests()) != before {
		t.Error("what was used last has gone")
	}
	others.Store(5_000_000)
	waitUntil(t, "all to go that nobody uses", func() bool { whole, _ := filepath.Glob(dir + "/*.image"); return len(whole) == 0 })
	resp, err := http.Get(c.Cache.URL(slow.imageURL(), ""))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	open()
	if n, err := io.Copy(io.Discard, resp.Body); n != 1_000_000 || err != nil || len(slow.getRequests()) != 1 {
		t.Errorf("what was being fetched was asked for %d times, and its reader got %d bytes: %v", len(slow.getRequests()), n, err)
	}
}

func TestALowerLimitCountsFromTheStart(t *testing.T) {
	o := newOrigin(t, 1_000_000)
	dir := t.TempDir()
	c := startCache(t, dir)
	for _, n := range []string{"a", "b", "c"} {
		c.assertServes(t, o.URL+"/"+n, "", o.body)
	}
	c.stop()
	startCache(t, dir, func(c *Cache) { c.MaxBytes = 1_500_000 })
	waitUntil(t, "the others to go", func() bool { _, n := listFiles(t, dir); return n < 1_500_000 })
}

func TestAFolderThatNoCacheUsesIsCleared(t *testing.T) {
	o := newOrigin(t, 1_000_000)
	dir := filepath.Join(t.TempDir(), "files")
	c := startCache(t, dir)
	c.assertServes(t, o.imageURL(), "", o.body)
	c.stop()
	letter := filepath.Join(dir, "letter.txt")
	if err := os.WriteFile(letter, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if n, err := Clear(dir); n < 1_000_000 || err != nil {
		t.Errorf("%d bytes, %v", n, err)
	}
	if names, _ := listFiles(t, dir); len(names) != 1 {
		t.Errorf("there are %v", names)
	}
	if err := os.Remove(letter); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second time, the directory is gone
		if n, err := Clear(dir); n != 0 || err != nil {
			t.Errorf("%d bytes, %v", n, err)
		}
	}
	if _, err := os.Stat(dir); !os.IsNotExist(err) {
		t.Error("an empty folder stays")
	}
}

// Other writers may fill the disk during a download.
func TestAFullDisk(t *testing.T) {
	tier.Integration(t, tier.Tools)
	dir := t.TempDir()
	if err := syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=2m"); err != nil {
		tier.Missing(t, "mounting a small disk: %v: run as root", err)
	}
	t.Cleanup(func() { syscall.Unmount(dir, syscall.MNT_DETACH) })
	o := newOrigin(t, 1_200_000)
	c := startCache(t, dir, func(c *Cache) { c.freeSpace = func(string) (int64, bool) { return 0, false } })
	c.assertServes(t, o.imageURL(), "", o.body)
	c.assertServes(t, o.URL+"/other.raw", "", o.body) // evicts the first image in the middle of a write

	if err := os.WriteFile(filepath.Join(dir, "somebody-elses"), make([]byte, 600_000), 0o600); err != nil {
		t.Fatal(err)
	}
	o.update(func() { o.body = randomBytes(1_900_000, 3) })
	resp, body, err := c.get(o.URL+"/third.raw", "")
	if err == nil && resp.StatusCode == http.StatusOK {
		t.Fatalf("%d bytes as a whole image", len(body))
	}

	waitUntil(t, "the sentence", func() bool {
		err := c.Prepare(t.Context(), o.URL+"/third.raw", "")
		return fleet.KindOf(err) == fleet.Exhausted && strings.Contains(err.Error(), "no space left in "+dir)
	})
	if err := os.Remove(filepath.Join(dir, "somebody-elses")); err != nil {
		t.Fatal(err)
	}
	o.update(func() { o.body = randomBytes(1_200_000, 3); o.etag = `"three"` })
	c.assertServes(t, o.URL+"/fourth.raw", "", o.body)
}

func TestAnUnusableDirectoryIsReported(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	c := startCache(t, file)
	assertError(t, c.Prepare(t.Context(), "http://example.org/a.raw", ""), fleet.Invalid, "cannot cache images", file)
}

func TestOnlyFilesOfOursAreRemovedAtAStart(t *testing.T) {
	dir := t.TempDir()
	key := (&Cache{}).key(imageRef{source: "x"})
	for _, n := range []string{"letter.json", "photo-1.part", "photo-2.image", key + "-abcdefgh.part", key + "-abcdefgh.json.new"} {
		if err := os.WriteFile(filepath.Join(dir, n), []byte("{}"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	startCache(t, dir)
	if names, _ := listFiles(t, dir); strings.Join(names, " ") != "letter.json photo-1.part photo-2.image" {
		t.Error(names)
	}
}
