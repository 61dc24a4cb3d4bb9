package installer

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func (f *testFactory) cachedFiles(pattern string) []string {
	return must(filepath.Glob(filepath.Join(f.cache.dir, pattern)))
}

// passTime moves the last use of every file into the past.
func (f *testFactory) passTime(d time.Duration) {
	for _, path := range f.cachedFiles("*") {
		check(os.Chtimes(path, time.Time{}, must(os.Stat(path)).ModTime().Add(-d)))
	}
}

func isComplete(image *Image) bool { return image.WriteArchive(io.Discard, "name") == nil }

func TestTheCacheServesAfterARestartWithTheRegistryDown(t *testing.T) {
	f := newFactory(t)
	spec := specOf(f.push(indexOf("amd64")), hello)
	first := f.mustBuild(t, spec)

	f.down.Store(true)
	f.restart(f.cache.dir)
	if second := f.mustBuild(t, spec); second.Digest != first.Digest || second.Size != first.Size || second.BootSize != first.BootSize || f.builds.Load() != 1 {
		t.Errorf("%+v and %+v after %d builds", first, second, f.builds.Load())
	}
	f.mustBuild(t, specOf(spec.Base, extensionOf("agent", 8))) // the layers of the base are there too
}

func TestADamagedOrMissingFileIsReplaced(t *testing.T) {
	f := newFactory(t)
	spec := specOf(f.push(officialImage("amd64")), hello)
	want := f.mustBuild(t, spec)

	seed := byte(0)
	for _, path := range f.cachedFiles("*") {
		for _, damage := range []func() error{
			func() error { return os.WriteFile(path, make([]byte, must(os.Stat(path)).Size()), 0o600) },
			func() error { return os.Remove(path) },
		} {
			check(damage())
			f.restart(f.cache.dir)
			image := f.mustBuild(t, spec)
			if image.Digest != want.Digest || len(filesOf(pull(t, image))) != 5 {
				t.Errorf("after damage to %s: %s, want %s", path, image.Digest, want.Digest)
			}
			seed++
			f.mustBuild(t, specOf(spec.Base, extensionOf("agent", seed))) // needs all of the base
		}
	}
}

func TestAKilledBuildLeavesNothingThatIsUsed(t *testing.T) {
	f, atKill := newFactory(t), t.TempDir()
	spec := specOf(f.push(officialImage("amd64")), hello)
	f.options.OpenExtension = func(ctx context.Context, digest string, arch fleet.Architecture) (io.ReadCloser, error) {
		check(os.CopyFS(atKill, os.DirFS(f.cache.dir)))
		return openExtension(ctx, digest, arch)
	}
	want := f.mustBuild(t, spec)

	f.restart(atKill)
	if len(f.cachedFiles(temporaryPrefix+"*")) == 0 {
		t.Fatal("the copy has no half-written files")
	}
	if got := f.mustBuild(t, spec); got.Digest != want.Digest || f.builds.Load() != 1 {
		t.Errorf("%s after %d builds, want %s after one", got.Digest, f.builds.Load(), want.Digest)
	}
	if left := f.cachedFiles(temporaryPrefix + "*"); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}

func TestACancelledBuildStopsAndCleansUp(t *testing.T) {
	f := newFactory(t)
	ctx, cancel := context.WithCancel(t.Context())
	f.options.OpenExtension = func(ctx context.Context, digest string, arch fleet.Architecture) (io.ReadCloser, error) {
		cancel()
		return openExtension(ctx, digest, arch)
	}
	_, err := f.Build(ctx, specOf(f.push(officialImage("amd64")), hello))
	if left := f.cachedFiles(temporaryPrefix + "*"); !errors.Is(err, context.Canceled) || len(left) > 0 {
		t.Errorf("%v; left: %v", err, left)
	}
}

func TestFreeSpaceIsCheckedBeforeDownloadAndBuild(t *testing.T) {
	f := newFactory(t)
	spec := specOf(f.push(officialImage("amd64")), hello)
	setDiskSize := func(size int64) {
		f.cache.freeSpace = func(string) (int64, bool) {
			_, used := f.cache.list()
			return minFreeBytes + size - used, true
		}
	}

	setDiskSize(0)
	_, err := f.Build(t.Context(), spec)
	assertError(t, err, fleet.Exhausted, "no space left in "+f.cache.dir)
	if f.downloads.Load() > 0 {
		t.Error("a download started")
	}

	setDiskSize(20_000)
	_, err = f.Build(t.Context(), spec)
	assertError(t, err, fleet.Exhausted, "no space left")
	if f.downloads.Load() != 4 || f.builds.Load() > 0 {
		t.Errorf("%d downloads and %d builds, want 4 and 0", f.downloads.Load(), f.builds.Load())
	}

	setDiskSize(55_000) // enough for one image
	first := f.mustBuild(t, spec)
	second := specOf(spec.Base, extensionOf("agent", 8))
	_, err = f.Build(t.Context(), second)
	assertError(t, err, fleet.Exhausted, "no space left")
	f.passTime(2 * minRetention)
	if !isComplete(f.mustBuild(t, second)) || isComplete(first) {
		t.Error("the unused image did not make room for the new one")
	}
}

func TestUnusedImagesAreDeletedAfterAWeek(t *testing.T) {
	f := newFactory(t)
	spec := specOf(f.push(officialImage("amd64")), hello)
	used, unused := f.mustBuild(t, spec), f.mustBuild(t, specOf(spec.Base, extensionOf("agent", 8)))
	ended, cancel := context.WithCancel(t.Context())
	cancel()

	for range 2 {
		f.passTime(maxRetention - time.Hour)
		f.Run(ended)
		f.mustBuild(t, spec)
	}
	if !isComplete(used) || isComplete(unused) || f.builds.Load() != 2 {
		t.Errorf("want only the used image, after 2 builds and not %d", f.builds.Load())
	}

	f.passTime(maxRetention)
	f.Run(ended)
	if left := f.cachedFiles("*"); len(left) > 0 {
		t.Errorf("left: %v", left)
	}
}

func TestTheLeastRecentlyUsedImageGoesFirst(t *testing.T) {
	f := newFactory(t)
	base := f.push(officialImage("amd64"))
	older := f.mustBuild(t, specOf(base, hello))
	f.passTime(2 * minRetention)
	newer := f.mustBuild(t, specOf(base, extensionOf("agent", 8)))
	f.passTime(2 * minRetention)

	_, f.cache.maxBytes = f.cache.list()
	f.cache.maxBytes--
	f.cache.trim(0)
	if !isComplete(newer) || f.find(specOf(base, hello), must(officialImage("amd64").Digest()).String()) != nil {
		t.Errorf("want %s to stay and %s to go", newer.Digest, older.Digest)
	}
}

type writerFunc func(p []byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

func TestAnImageIsNotDeletedWhileItIsRead(t *testing.T) {
	f := newFactory(t)
	f.cache.maxBytes = 1
	image := f.mustBuild(t, specOf(f.push(officialImage("amd64")), hello))

	slowNode := writerFunc(func(p []byte) (int, error) {
		f.passTime(maxRetention)
		f.cache.trim(0)
		return len(p), nil
	})
	if err := image.WriteArchive(slowNode, "name"); err != nil {
		t.Error(err)
	}
}
