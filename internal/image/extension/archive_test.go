package extension

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// member is an entry of an archive that a test builds.
type member struct {
	tar.Header
	text string
}

func regular(name, text string) member {
	mode := int64(guessMode(strings.NewReader(text)))
	return member{tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: mode, Size: int64(len(text))}, text}
}

func special(kind byte, name, target string) member {
	return member{Header: tar.Header{Typeflag: kind, Name: name, Linkname: target, Mode: 0o755}}
}

// helloWorldMembers returns the files of helloWorldFiles below prefix, followed by more. It lists no folders.
func helloWorldMembers(t *testing.T, prefix string, more ...member) (all []member) {
	files := helloWorldFiles(t)
	for _, name := range slices.Sorted(maps.Keys(files)) {
		all = append(all, regular(prefix+name, files[name]))
	}
	return append(all, more...)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// tarOf ends at a member whose text is shorter than its size.
func tarOf(t *testing.T, members []member) []byte {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, m := range members {
		check(t, w.WriteHeader(&m.Header))
		_, err := w.Write([]byte(m.text))
		check(t, err)
	}
	_ = w.Close()
	return out.Bytes()
}

func gzipOf(t *testing.T, data []byte) []byte {
	var out bytes.Buffer
	w := gzip.NewWriter(&out)
	_, _ = w.Write(data)
	check(t, w.Close())
	return out.Bytes()
}

// zipOf writes modes and slashes, or else neither, as PowerShell does.
func zipOf(t *testing.T, members []member, unix bool) []byte {
	var out bytes.Buffer
	w := zip.NewWriter(&out)
	for _, m := range members {
		h := &zip.FileHeader{Name: strings.ReplaceAll(m.Name, "/", `\`)}
		if unix {
			h.Name = m.Name
			h.SetMode(m.FileInfo().Mode())
		}
		f, err := w.CreateHeader(h)
		check(t, err)
		_, _ = f.Write([]byte(m.text + m.Linkname))
	}
	check(t, w.Close())
	return out.Bytes()
}

func mustRecord(t *testing.T, e *Extension, problems Problems) fleet.Extension {
	t.Helper()
	check(t, problems.Err())
	record, err := e.Record()
	check(t, err)
	return record
}

func recordOfFolder(t *testing.T, files map[string]string) fleet.Extension {
	t.Helper()
	e, problems := mustLint(t, writeExtension(t, files), LintOptions{})
	return mustRecord(t, e, problems)
}

func TestEveryArchiveOfAFolderHasItsDigest(t *testing.T) {
	const appleDouble = "\x00\x05\x16\x07x"
	fine := helloWorldFiles(t)
	linked := withFile(withFile(fine, containerRootDir+"sh -> /hello", "-"), containerRootDir+"copy", fine[containerRootDir+"hello"])
	link := special(tar.TypeSymlink, containerRootDir+"sh", "/hello")
	var own bytes.Buffer
	e, _ := mustLint(t, writeExtension(t, linked), LintOptions{})
	check(t, e.WriteArchive(&own))
	groupWritable := regular(containerRootDir+"config.ini", fine[containerRootDir+"config.ini"])
	groupWritable.Mode = 0o664

	for _, c := range []struct {
		why     string
		archive []byte
		folder  map[string]string
		warning string
	}{
		{"our own", own.Bytes(), linked, ""},
		{"no top folder", tarOf(t, helloWorldMembers(t, "")), fine, ""},
		{"tar -C DIR .", gzipOf(t, tarOf(t, helloWorldMembers(t, "./", special(tar.TypeDir, "./", ""), special(tar.TypeDir, "./rootfs/", "")))), fine, ""},
		{"an absolute path", tarOf(t, helloWorldMembers(t, "/home/ada/hello/")), fine, ""},
		{"git archive", tarOf(t, helloWorldMembers(t, "hello/", member{Header: tar.Header{Typeflag: tar.TypeXGlobalHeader, PAXRecords: map[string]string{"comment": "abc"}}})), fine, ""},
		{"a repository", tarOf(t, helloWorldMembers(t, "hello/", regular("hello/.git/refs/heads/rootfs", "x"), regular("hello/deploy/manifest.yaml", "x"), regular("hello/main.go", "x"))), fine, ""},
		{"tar of macOS", tarOf(t, helloWorldMembers(t, "hello/", regular("._hello", "x"), regular("hello/rootfs/._usr", appleDouble), regular("hello/rootfs/.DS_Store", "x"))), fine, ""},
		{"a folder of macOS", tarOf(t, helloWorldMembers(t, "")), withFile(withFile(fine, "rootfs/.DS_Store", "x"), "rootfs/._usr", appleDouble), ""},
		{"a file that is only named as by macOS", tarOf(t, helloWorldMembers(t, "", regular(containerRootDir+"._x", "mine"))), withFile(fine, containerRootDir+"._x", "mine"), ""},
		{"a later entry replaces, and a umask does not count", tarOf(t, helloWorldMembers(t, "", regular(groupWritable.Name, "old"), groupWritable)), fine, ""},
		{"links in a tar", tarOf(t, helloWorldMembers(t, "", link, special(tar.TypeLink, containerRootDir+"copy", "./"+containerRootDir+"hello"))), linked, ""},
		{"links in a zip", zipOf(t, helloWorldMembers(t, "", link, regular(containerRootDir+"copy", fine[containerRootDir+"hello"])), true), linked, ""},
		{"zip of macOS", zipOf(t, helloWorldMembers(t, "hello/", regular("__MACOSX/hello/rootfs/._usr", "x")), true), fine, ""},
		{"zip of Windows", zipOf(t, helloWorldMembers(t, "hello/", special(tar.TypeDir, "hello/rootfs/", "")), false), fine, "zip files store no permissions"},
	} {
		t.Run(c.why, func(t *testing.T) {
			e, problems, err := LintArchive(bytes.NewReader(c.archive), t.TempDir())
			check(t, err)
			if got, want := mustRecord(t, e, problems).Digest, recordOfFolder(t, c.folder).Digest; got != want {
				t.Errorf("digest %s, want %s", got, want)
			}
			if text := fmt.Sprint(problems); len(problems) > 0 != (c.warning != "") || !strings.Contains(text, c.warning) {
				t.Errorf("warnings %s, want %q", text, c.warning)
			}
		})
	}
}

func TestTheDigestFollowsEveryChange(t *testing.T) {
	fine := helloWorldFiles(t)
	private := regular(containerRootDir+"config.ini", fine[containerRootDir+"config.ini"])
	private.Mode = 0o600
	e, problems, err := LintArchive(bytes.NewReader(tarOf(t, helloWorldMembers(t, "", private))), t.TempDir())
	check(t, err)

	seen := map[string]string{mustRecord(t, e, problems).Digest: "a mode"}
	for why, files := range map[string]map[string]string{
		"nothing":         fine,
		"the manifest":    withFile(fine, ManifestFile, manifest+"\n"),
		"contents":        withFile(fine, containerRootDir+"config.ini", "greeting = hallo\n"),
		"a link":          withFile(fine, containerRootDir+"a -> b", "-"),
		"its target":      withFile(fine, containerRootDir+"a -> c", "-"),
		"a file":          withFile(fine, "rootfs/usr/local/a", "x"),
		"an architecture": withFile(fine, "rootfs-amd64/usr/local/a", "x"),
	} {
		digest := recordOfFolder(t, files).Digest
		if other := seen[digest]; other != "" {
			t.Errorf("the same digest after changing %s and %s", why, other)
		}
		seen[digest] = why
	}
}

// Nodes report the digest, so every release must compute the same.
func TestTheDigestIsStable(t *testing.T) {
	archive := tarOf(t, []member{regular(ManifestFile, manifest), regular("rootfs/usr/local/a", "x"), special(tar.TypeSymlink, "rootfs/usr/local/b", "a")})
	e, problems, err := LintArchive(bytes.NewReader(archive), t.TempDir())
	check(t, err)
	if got, want := mustRecord(t, e, problems).ID(), "hello-world.004c82cd6a675c44"; got != want {
		t.Errorf("ID %s, want %s", got, want)
	}
}

func TestABadArchiveIsRefusedAndWritesNothingOutside(t *testing.T) {
	outside := t.TempDir()
	secret := filepath.Join(outside, "secret")
	check(t, os.WriteFile(secret, []byte(manifest), 0o600))
	with := func(more ...member) []byte { return tarOf(t, helloWorldMembers(t, "", more...)) }
	huge := func(name string, size int64) member { return member{Header: tar.Header{Name: name, Size: size}} }
	whole, compressed := with(), gzipOf(t, with())
	compressed[len(compressed)-5] ^= 1

	for _, c := range []struct {
		why     string
		archive []byte
		want    string
	}{
		{"nothing", nil, "the archive is empty"},
		{"a manifest alone", []byte(manifest), "not a tar, tar.gz or zip"},
		{"other files", tarOf(t, []member{regular("a", "x")}), "no manifest.yaml and no rootfs directory"},
		{"the output of build", tarOf(t, []member{regular("oci-layout", "x")}), "a built image"},
		{"two extensions", tarOf(t, helloWorldMembers(t, "a/", helloWorldMembers(t, "b/")...)), "several extensions: a, b"},
		{"cut off in a file", whole[:600], "damaged or incomplete"},
		{"cut off between files", whole[:1024], "damaged or incomplete"},
		{"a wrong checksum", compressed, "damaged or incomplete"},
		{"half a zip", zipOf(t, helloWorldMembers(t, ""), true)[:300], "damaged or incomplete"},
		{"dots", with(regular("rootfs/../../../a", "x")), "escapes its directory"},
		{"dots in a zip of Windows", zipOf(t, []member{regular("rootfs/../../../a", "x")}, false), "escapes its directory"},
		{"a file through a link", with(special(tar.TypeSymlink, "rootfs/out", outside), regular("rootfs/out/a", "x")), "is both a directory and a file or link"},
		{"a link in place of a folder", with(special(tar.TypeSymlink, "rootfs/usr", outside)), "is both a directory and a file or link"},
		{"a linked manifest", with(special(tar.TypeSymlink, ManifestFile, secret)), "manifest.yaml is a symbolic link"},
		{"a hard link to the outside", with(special(tar.TypeLink, "rootfs/usr/local/a", secret)), "not a file of the extension"},
		{"a link to nothing", with(special(tar.TypeSymlink, "rootfs/usr/local/a", "")), "symbolic link"},
		{"a device", with(special(tar.TypeChar, "rootfs/usr/local/a", "")), "is a device"},
		{"a name that is too long", with(regular("rootfs/"+strings.Repeat("a", 256), "x")), "name too long"},
		{"a path that is too long", with(regular("rootfs/"+strings.Repeat("a/", 2048)+"a", "x")), "exceeds 4095 bytes"},
		{"a target that is too long", with(special(tar.TypeSymlink, "rootfs/a", strings.Repeat("a", 4096))), "exceeds 4095 bytes"},
		{"a zip with a huge list of files", zipOf(t, slices.Repeat([]member{special(tar.TypeDir, strings.Repeat("a", 60_000)+"/", "")}, 300), true), "the zip file's index exceeds 16 MiB"},
		{"a large file, by its header", with(huge("rootfs/usr/local/a", MaxSize)), "exceeds 1 GiB when unpacked"},
		{"a large file beside it", with(huge("disk.img", MaxArchiveSize+1)), "the archive exceeds 2 GiB"},
	} {
		_, _, err := LintArchive(bytes.NewReader(c.archive), t.TempDir())
		if fleet.KindOf(err) != fleet.Invalid || !strings.Contains(err.Error(), c.want) || fleet.HintOf(err) == "" {
			t.Errorf("%s: %s %v, want %q with a hint", c.why, fleet.KindOf(err), err, c.want)
		}
	}
	if left, _ := os.ReadDir(outside); len(left) != 1 {
		t.Errorf("written outside: %v", left)
	}
}

func TestTooManyFilesAreRefused(t *testing.T) {
	root, err := os.OpenRoot(t.TempDir())
	check(t, err)
	defer root.Close()
	u := &unpacker{root: root, files: map[string]file{}, count: MaxFiles - 2}
	check(t, u.add(entry{name: "rootfs/a", mode: fs.ModeSymlink, link: "x"}))
	if err := u.add(entry{name: "rootfs/b", mode: fs.ModeDir}); err == nil || !strings.Contains(err.Error(), "more than 50000 files") {
		t.Error(err)
	}
}
