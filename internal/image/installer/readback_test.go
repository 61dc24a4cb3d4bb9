package installer

import (
	"bytes"
	"context"
	"io"
	"runtime"
	"slices"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func extend(ctx context.Context, dir string, bootFile []byte) (*bootChange, []byte, error) {
	archiveFile := must(newCache(dir, 0).createTemporary())
	defer archiveFile.remove()
	change := &bootChange{spec: specOf("base", hello), isUKI: bytes.HasPrefix(bootFile, []byte("MZ")), openExtension: openExtension}
	result, err := change.apply(ctx, fromBytes(bootFile), archiveFile)
	if err != nil {
		return nil, nil, err
	}
	return change, must(io.ReadAll(result.reader())), nil
}

func TestReadingBackFindsAFaultyResult(t *testing.T) {
	old := officialInitramfs(zstdOf)
	change, good, err := extend(t.Context(), t.TempDir(), ukiOf(old))
	check(err)
	check(change.check(t.Context(), fromBytes(good)))

	flipped := func(within []byte) []byte {
		bad := slices.Clone(good)
		bad[bytes.Index(good, within)+len(within)/2]++
		return bad
	}
	list, squashfs := must(change.oldList.marshalWith(change.spec.Extensions)), squashfsOf(hello.Digest, fleet.AMD64)
	appended := func(files ...file) []byte { return ukiOf(slices.Concat(old, zstdOf(cpioOf(files...)))) }
	check(change.check(t.Context(), fromBytes(appended(file{listName, list}, file{fileName(hello), squashfs}))))

	for reason, bad := range map[string][]byte{
		"the kernel changed":        flipped(sectionOf(good, ".linux")),
		"the arguments changed":     flipped(sectionOf(good, ".cmdline")),
		"the old initramfs changed": flipped(old),
		"the new archive changed":   flipped(sectionOf(good, ".initrd")[len(old):]),
		"the file is short":         good[:len(good)-600],
		"nothing was appended":      ukiOf(old),
		"the squashfs is missing":   appended(file{listName, list}),
		"the squashfs is short":     appended(file{listName, list}, file{fileName(hello), squashfs[:99]}),
	} {
		if change.check(t.Context(), fromBytes(bad)) == nil {
			t.Errorf("not found: %s", reason)
		}
	}

	for reason, list := range map[string][]byte{
		"only our extension": must(extensionList{}.marshalWith(change.spec.Extensions)),
		"only the official":  []byte(officialList),
	} {
		change.added[listName] = must(checksumOf(bytes.NewReader(list)))
		if change.check(t.Context(), fromBytes(appended(file{listName, list}, file{fileName(hello), squashfs}))) == nil {
			t.Errorf("not found: a list with %s", reason)
		}
	}
}

// A malformed boot file must not cause a panic or use much memory, and what is accepted must read back.
func FuzzBootFile(f *testing.F) {
	for _, initramfs := range [][]byte{officialInitramfs(zstdOf), officialInitramfs(xzOf), listArchive(officialList)} {
		f.Add(initramfs)
		f.Add(initramfs[:len(initramfs)-5])
		f.Add(ukiOf(initramfs))
	}
	f.Add([]byte(zstdMagic + "\x00\xf8\x01\x00\x00"))                                  // a window of 2 TiB
	f.Add(bytes.Replace(rootArchive(), []byte("00000004"), []byte("FFFFFFFF"), 1))     // a file of 4 GiB
	f.Add(bytes.Replace(listArchive("a"), []byte("00000001"), []byte("-0000001"), -1)) // a negative size

	dir := f.TempDir()
	f.Fuzz(func(t *testing.T, bootFile []byte) {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		change, result, err := extend(t.Context(), dir, bootFile)
		if err == nil {
			if err := change.check(t.Context(), fromBytes(result)); err != nil {
				t.Error(err)
			}
		}
		if runtime.ReadMemStats(&after); after.TotalAlloc-before.TotalAlloc > 8*maxWindow {
			t.Errorf("allocated %d bytes", after.TotalAlloc-before.TotalAlloc)
		}
	})
}
