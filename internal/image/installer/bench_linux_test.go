package installer

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/image/extension/squashfs"
)

// BenchmarkExtension packs the programs of the Go toolchain as an extension, and adds it to an installer image of realistic size.
func BenchmarkExtension(b *testing.B) {
	dir := b.TempDir()
	tree, packed := filepath.Join(dir, "tree"), filepath.Join(dir, "own.sqsh")
	goroot := strings.TrimSpace(string(run(b, nil, "go", "env", "GOROOT")))
	for _, programs := range []string{"bin", "pkg/tool"} {
		check(os.CopyFS(filepath.Join(tree, programs), os.DirFS(filepath.Join(goroot, programs))))
	}
	files, size := listTree(tree)
	fmt.Printf("%d MB of programs:\n", size/1e6)

	for _, level := range []string{"7", "18"} { // Talos' imager uses 18
		out := filepath.Join(dir, level+".sqsh")
		resetPeakMemory() // a child starts with its parent's peak
		cmd := exec.Command("mksquashfs", tree, out, "-all-root", "-comp", "zstd", "-Xcompression-level", level, "-quiet", "-no-progress")
		check(cmd.Run())
		usage := cmd.ProcessState.SysUsage().(*syscall.Rusage)
		report("mksquashfs, zstd level "+level, cpuTime(usage), usage.Maxrss<<10, must(os.Stat(out)).Size())
	}
	measure("squashfs.Write", func() int64 {
		out := must(os.Create(packed))
		defer out.Close()
		check(squashfs.Write(out, files))
		return must(out.Stat()).Size()
	})

	f := newFactory(b, registry.WithBlobHandler(registry.NewDiskBlobHandler(b.TempDir())))
	f.options.OpenExtension = func(context.Context, string, fleet.Architecture) (io.ReadCloser, error) { return os.Open(packed) }
	e := hello
	e.Sizes = map[fleet.Architecture]int64{fleet.AMD64: must(os.Stat(packed)).Size()}
	spec := specOf(pushLargeImage(f), e)

	fmt.Println("an installer image with a UKI of 105 MB, and that extension (goal: below 64 MB of memory):")
	build := func() int64 { return f.mustBuild(b, spec).Size }
	measure("download, build, read back", build)
	measure("from the cache", build)
	f.restart(f.cache.dir)
	measure("from the cache, restarted", build)
}

func listTree(dir string) (files []squashfs.File, size int64) {
	check(fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		info := must(must(entry, err).Info())
		open := func() (io.ReadCloser, error) { return os.Open(filepath.Join(dir, path)) }
		files, size = append(files, squashfs.File{Path: path, Mode: info.Mode(), Size: info.Size(), Open: open}), size+info.Size()
		return nil
	}))
	return files, size
}

func pushLargeImage(f *testFactory) string {
	initramfs := slices.Concat(zstdOf(cpioOf(file{"rootfs.sqsh", noise(1, 105e6)})), zstdOf(listArchive(officialList)))
	return f.push(imageOf("amd64", layerOf(tarOf(file{ukiPath, ukiOf(initramfs)}), tarball.WithCompressionLevel(1))))
}

// measure reports for the whole process, which includes the registry.
func measure(what string, do func() (size int64)) {
	resetPeakMemory()
	var before, after syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &before))
	size := do()
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &after))

	peak := regexp.MustCompile(`VmHWM:\s*(\d+) kB`).FindSubmatch(must(os.ReadFile("/proc/self/status")))[1]
	report(what, cpuTime(&after)-cpuTime(&before), must(strconv.ParseInt(string(peak), 10, 64))<<10, size)
}

func resetPeakMemory() {
	for range 2 { // pools are emptied by the second collection
		debug.FreeOSMemory()
	}
	check(os.WriteFile("/proc/self/clear_refs", []byte("5"), 0))
}

func cpuTime(u *syscall.Rusage) time.Duration { return time.Duration(u.Utime.Nano() + u.Stime.Nano()) }

func report(what string, cpu time.Duration, memory, size int64) {
	fmt.Printf("  %-28s %6.2f s of CPU, %4d MB of memory, result %5.1f MB\n", what, cpu.Seconds(), memory/1e6, float64(size)/1e6)
}
