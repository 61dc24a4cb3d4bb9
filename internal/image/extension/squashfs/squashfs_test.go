package squashfs

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

const service = "usr/local/lib/containers/hello/"

func regular(path string, mode fs.FileMode, data []byte) File {
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(data)), nil }
	return File{Path: path, Mode: mode, Size: int64(len(data)), Open: open}
}

func noise(n int) []byte {
	data := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	return data
}

func pack(t testing.TB, files []File) (string, error) {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "test.sqsh"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	return f.Name(), Write(f, files)
}

func mustPack(t testing.TB, files []File) string {
	t.Helper()
	image, err := pack(t, files)
	if err != nil {
		t.Fatal(err)
	}
	return image
}

func run(t testing.TB, program string, args ...string) string {
	t.Helper()
	tier.Integration(t, tier.Tools)
	if _, err := exec.LookPath(program); err != nil {
		tier.Missing(t, "%s is missing: install squashfs-tools", program)
	}
	out, err := exec.Command(program, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", program, err, out)
	}
	return string(out)
}

// list returns the mode and owner of each file, as unsquashfs prints them.
func list(t *testing.T, image string) map[string]string {
	t.Helper()
	files := map[string]string{}
	for line := range strings.Lines(run(t, "unsquashfs", "-lln", "-d", "root", image)) {
		if fields := strings.Fields(line); len(fields) >= 6 {
			files[strings.TrimPrefix(fields[5], "root/")] = fields[0] + " " + fields[1]
		}
	}
	return files
}

func TestUnsquashfsExtractsWhatWasWritten(t *testing.T) {
	text := bytes.Repeat([]byte("hello, world\n"), 30_000)
	contents := map[string][]byte{
		"empty": {}, "one-byte": {1}, "one-block": text[:blockSize], "one-block-and-a-byte": text[:blockSize+1], "zeroes": make([]byte, 3*blockSize),
		"incompressible": noise(2*blockSize + 5), "mixed": slices.Concat(text, noise(2*blockSize), text),
		strings.Repeat("n", maxNameLength): text[:9], "spaces and ü \xff": text[:9], "a/b/c/deep": text[:9], "a.b": text[:1], "a-b": text[:2],
	}
	links := map[string]string{"relative": "a/b", "dangling": "/no/such/file", "long": strings.Repeat("t", maxPathLength)}
	files := []File{{Path: service + "unopened", Mode: 0o644}, {Path: service + "empty-directory", Mode: fs.ModeDir | 0o755}}
	for name, data := range contents {
		files = append(files, regular(service+name, 0o644, data))
	}
	for name, target := range links {
		files = append(files, File{Path: service + name, Mode: fs.ModeSymlink | 0o777, Link: target})
	}

	root := filepath.Join(t.TempDir(), "root")
	run(t, "unsquashfs", "-d", root, mustPack(t, files))

	contents["unopened"] = nil
	for name, want := range contents {
		if got, err := os.ReadFile(filepath.Join(root, service, name)); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s has %d bytes that differ from the %d written: %v", name, len(got), len(want), err)
		}
	}
	for name, want := range links {
		if got, err := os.Readlink(filepath.Join(root, service, name)); got != want {
			t.Errorf("%s points to %q: %v", name, got, err)
		}
	}
	if entries, err := os.ReadDir(filepath.Join(root, service, "empty-directory")); err != nil || len(entries) > 0 {
		t.Errorf("the empty directory has %v: %v", entries, err)
	}
}

func TestModesAreKeptExceptInSharedDirectories(t *testing.T) {
	tests := []struct {
		path string
		mode fs.FileMode
		want string
	}{
		{"usr", fs.ModeDir | 0o700, "drwxr-xr-x"},
		{"usr/local", fs.ModeDir | 0o777, "drwxr-xr-x"},
		{"usr/local/bin", fs.ModeDir | 0o700, "drwxr-xr-x"},
		{"usr/local/lib/containers", fs.ModeDir | 0o700, "drwxr-xr-x"},
		{"etc/cri/conf.d", fs.ModeDir | 0o700, "drwxr-xr-x"},
		{"usr/local/secrets", fs.ModeDir | 0o700, "drwx------"},
		{"usr/local/lib/kubelet", fs.ModeDir | 0o700, "drwxr-xr-x"},
		{"usr/local/bin/secret", 0o400, "-r--------"},
		{service + "private", fs.ModeDir | 0o700, "drwx------"},
		{service + "tmp", fs.ModeDir | fs.ModeSticky | 0o777, "drwxrwxrwt"},
		{service + "su", fs.ModeSetuid | 0o755, "-rwsr-xr-x"},
		{service + "sg", fs.ModeSetgid | 0o755, "-rwxr-sr-x"},
	}
	files := []File{{Path: "/", Mode: fs.ModeDir | 0o700}}
	for _, tt := range tests {
		files = append(files, File{Path: "/" + tt.path, Mode: tt.mode})
	}

	got := list(t, mustPack(t, files))
	for _, tt := range tests {
		if got[tt.path] != tt.want+" 0/0" {
			t.Errorf("%s is %q, want %s and root", tt.path, got[tt.path], tt.want)
		}
	}
	if got["root"] != "drwxr-xr-x 0/0" || got["etc/cri"] != "drwxr-xr-x 0/0" {
		t.Errorf("the root is %q, and an implied directory %q", got["root"], got["etc/cri"])
	}
}

func TestLargeDirectoriesAndManyInodes(t *testing.T) {
	var files []File
	for i := range 600 { // more than 256 of these inodes fit in a block, and the listing exceeds 64 KiB
		files = append(files, File{Path: fmt.Sprintf("links/%0200d", i), Mode: fs.ModeSymlink | 0o777, Link: "x"})
	}
	for i := range 66_000 { // inode numbers exceed 16 bits
		files = append(files, File{Path: fmt.Sprintf("many/%d/%d", i%2, i), Mode: 0o644})
	}

	got := list(t, mustPack(t, files))
	for _, f := range files {
		if got[f.Path] == "" {
			t.Fatalf("%s is missing", f.Path)
		}
	}
	if want := len(files) + 5; len(got) != want {
		t.Errorf("%d files, want %d", len(got), want)
	}
}

func TestAnEmptyFileSystemIsValid(t *testing.T) {
	if got := list(t, mustPack(t, nil)); len(got) != 1 {
		t.Errorf("files: %v", got)
	}
}

func TestTheOrderOfFilesDoesNotChangeTheBytes(t *testing.T) {
	files := []File{regular("b/x", 0o644, noise(9)), {Path: "b", Mode: fs.ModeDir}, regular("a", 0o755, noise(5000))}
	first, _ := os.ReadFile(mustPack(t, files))
	slices.Reverse(files)
	second, _ := os.ReadFile(mustPack(t, files))
	if !bytes.Equal(first, second) || len(first) == 0 || len(first)%deviceBlockSize != 0 {
		t.Errorf("%d and %d bytes; want the same, in whole blocks", len(first), len(second))
	}
}

func TestInvalidFilesAreRejected(t *testing.T) {
	resized := func(size int64) File {
		f := regular("a", 0o644, []byte("hello"))
		f.Size = size
		return f
	}
	broken := resized(5)
	broken.Open = func() (io.ReadCloser, error) { return io.NopCloser(iotest.ErrReader(errors.New("bad sector"))), nil }

	for want, files := range map[string][]File{
		"listed twice":        {{Path: "a"}, {Path: "/a"}},
		"escapes the root":    {{Path: "a/../../b"}},
		"longer than 255":     {{Path: strings.Repeat("n", 256)}},
		"longer than 4095":    {{Path: strings.Repeat("n/", 2100)}},
		"zero byte":           {{Path: "a\x00b"}},
		"a: it must be a dir": {{Path: "a/b"}, {Path: "a", Mode: fs.ModeSymlink, Link: "c"}},
		".: it must be a dir": {{Path: ""}},
		"not a regular file":  {{Path: "a", Mode: fs.ModeDevice}},
		"target of a link":    {{Path: "a", Mode: fs.ModeSymlink}},
		"cannot be read":      {{Path: "a", Size: 1}},
		"fewer than 6 bytes":  {resized(6)},
		"more than 4 bytes":   {resized(4)},
		"pack a: bad sector":  {broken},
	} {
		if _, err := pack(t, files); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// fullDisk fails every write but that of the superblock.
type fullDisk struct{ io.Seeker }

func (fullDisk) Write(p []byte) (int, error) {
	if len(p) > 96 {
		return 0, errors.New("no space left")
	}
	return len(p), nil
}

func TestAFailedWriteIsReported(t *testing.T) {
	if err := Write(fullDisk{strings.NewReader("")}, []File{regular("a", 0o644, noise(9000))}); err == nil {
		t.Error("no error")
	}
}
