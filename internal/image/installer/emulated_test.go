package installer_test

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
	"io/fs"
	"log"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/image/extension/squashfs"
	"github.com/talos-manager/talos-manager/internal/image/installer"
	"github.com/talos-manager/talos-manager/internal/simulator/emulated"
	"github.com/talos-manager/talos-manager/internal/simulator/emulated/image"
	"github.com/talos-manager/talos-manager/internal/simulator/emulated/image/console"
)

const (
	ukiInImage  = "usr/install/amd64/vmlinuz.efi"
	schematicID = "c9078f9419961640c712a8bf2bb9174933dfcf1da383fd8ea2b7dc21493f8bac"
)

// Real boot loaders start what the builder wrote, and a real kernel unpacks the archives and mounts the extensions.
func TestAnEmulatedMachineBootsWithAnOwnExtension(t *testing.T) {
	tier.Integration(t, tier.QEMU)
	emulated.Require(t)
	image.Require(t)
	parts, err := image.LoadParts(emulated.PartsDir())
	check(t, err)

	official := fstest.MapFS{"usr/local/etc/containers/iscsid.yaml": {Mode: 0o644, Data: []byte("name: iscsid\n")}}
	own := helloWorldFiles()
	uki, id := extendUKI(t, buildOfficialUKI(t, parts, official), own)
	disk, err := image.Install(t.Context(), t.TempDir(), parts, uki, image.Options{})
	check(t, err)
	wantLayers := []string{"0.sqsh iscsi-tools v0.2.0", id + ".sqsh hello-world v1.0.0", "1.sqsh schematic " + schematicID}

	for _, c := range []struct {
		loader   string
		firmware emulated.Firmware
		cmdline  string
	}{
		{"GRUB", emulated.BIOS, "BOOT_IMAGE=/A/vmlinuz " + disk.Cmdline},
		{"systemd-boot", emulated.UEFI, disk.Cmdline},
	} {
		t.Run(c.loader, func(t *testing.T) {
			output := bootUntilMounted(t, disk, c.firmware)
			if started, _ := console.Last(output, console.Started); started.Text != c.cmdline {
				t.Errorf("the kernel command line is\n%s, want\n%s", started.Text, c.cmdline)
			}
			if layers := mountedLayers(output); !slices.Equal(layers, wantLayers) {
				t.Fatalf("the layers are %q, want %q", layers, wantLayers)
			}
			files, _ := console.Last(output, console.Files)
			checkMountedFiles(t, files.Values, official, own)
		})
	}
}

// helloWorldFiles returns a service with every kind of file that a squashfs stores differently.
func helloWorldFiles() fstest.MapFS {
	const container = "usr/local/lib/containers/hello-world/"
	program := bytes.Repeat([]byte("compressible "), 30<<10)
	_, _ = rand.NewChaCha8([32]byte{}).Read(program[:200<<10]) // the first block does not shrink
	files := fstest.MapFS{
		"usr/local/etc/containers/hello-world.yaml": {Mode: 0o644, Data: []byte("name: hello-world\n")},

		container + "hello-world":    {Mode: 0o755, Data: program},
		container + "hello":          {Mode: fs.ModeSymlink | 0o777, Data: []byte("hello-world")},
		container + "private":        {Mode: fs.ModeDir | 0o700},
		container + "private/zeroes": {Mode: 0o600, Data: make([]byte, 128<<10)},
		container + "private/empty":  {Mode: 0o400},
		container + "tmp":            {Mode: fs.ModeDir | fs.ModeSticky | 0o777},
	}
	for i := range 300 { // too many for one directory header or one metadata block
		files[fmt.Sprintf("%slinks/%d", container, i)] = &fstest.MapFile{Mode: fs.ModeSymlink | 0o777, Data: fmt.Appendf(nil, "target-%d", i)}
	}
	return files
}

// buildOfficialUKI returns a UKI like the factory's for a schematic with one extension.
func buildOfficialUKI(t *testing.T, parts image.Parts, files fs.FS) []byte {
	t.Helper()
	dir, root := t.TempDir(), t.TempDir()
	check(t, os.CopyFS(root, files))
	parts.Initramfs = filepath.Join(dir, "initramfs.xz")
	check(t, image.WriteInitramfs(t.Context(), parts.Initramfs, parts.Modules, false))
	check(t, image.AppendExtensions(t.Context(), parts.Initramfs, parts.Modules,
		image.Extension{Name: "iscsi-tools", Version: "v0.2.0", Root: root},
		image.Extension{Name: "schematic", Version: schematicID, Root: t.TempDir()}))

	path := filepath.Join(dir, "vmlinuz.efi")
	check(t, image.WriteUKI(path, parts, image.Options{}))
	uki, err := os.ReadFile(path)
	check(t, err)
	return uki
}

// extendUKI builds an installer image with the files as the extension hello-world. It returns the path of its UKI and the extension's ID.
func extendUKI(t *testing.T, uki []byte, files fstest.MapFS) (path, id string) {
	t.Helper()
	packed, size := packFiles(t, files)
	e := fleet.Extension{Name: "hello-world", Version: "v1.0.0", Digest: strings.Repeat("5a", 32), Sizes: map[fleet.Architecture]int64{"amd64": size}}
	builder := installer.New(installer.Options{
		Dir:           t.TempDir(),
		OpenExtension: func(context.Context, string, fleet.Architecture) (io.ReadCloser, error) { return os.Open(packed) },
	})
	built, err := builder.Build(t.Context(), installer.Spec{Base: pushInstaller(t, uki), Architecture: "amd64", Extensions: []fleet.Extension{e}})
	check(t, err)
	return pullUKI(t, built), e.ID()
}

func packFiles(t *testing.T, files fstest.MapFS) (path string, size int64) {
	t.Helper()
	var list []squashfs.File
	for path, f := range files {
		file := squashfs.File{Path: path, Mode: f.Mode}
		if f.Mode.IsRegular() {
			file.Size, file.Open = int64(len(f.Data)), func() (io.ReadCloser, error) { return files.Open(path) }
		} else {
			file.Link = string(f.Data)
		}
		list = append(list, file)
	}

	out, err := os.Create(filepath.Join(t.TempDir(), "own.sqsh"))
	check(t, err)
	defer out.Close()
	check(t, squashfs.Write(out, list))
	info, err := out.Stat()
	check(t, err)
	return out.Name(), info.Size()
}

// pushInstaller starts a registry with an installer image that has the UKI, and returns the image's name.
func pushInstaller(t *testing.T, uki []byte) string {
	t.Helper()
	var layer bytes.Buffer
	archive := tar.NewWriter(&layer)
	check(t, archive.AddFS(fstest.MapFS{ukiInImage: {Mode: 0o644, Data: uki}}))
	check(t, archive.Close())
	base, err := mutate.AppendLayers(empty.Image, static.NewLayer(layer.Bytes(), types.DockerUncompressedLayer))
	check(t, err)

	server := httptest.NewServer(registry.New(registry.Logger(log.New(io.Discard, "", 0))))
	t.Cleanup(server.Close)
	ref := installerOn(t, server)
	check(t, remote.Write(ref, base))
	return ref.Name()
}

// pullUKI pulls an image as a node does, and returns the path of its UKI.
func pullUKI(t *testing.T, built *installer.Image) string {
	t.Helper()
	mux := http.NewServeMux()
	mux.Handle("/v2/installer/", built)
	mux.HandleFunc("/v2/", func(http.ResponseWriter, *http.Request) {})
	server := httptest.NewServer(mux)
	defer server.Close()
	pulled, err := remote.Image(installerOn(t, server))
	check(t, err)

	flattened := mutate.Extract(pulled)
	defer flattened.Close()
	archive := tar.NewReader(flattened)
	for {
		h, err := archive.Next()
		check(t, err)
		if h.Name != ukiInImage {
			continue
		}
		uki, err := io.ReadAll(archive)
		check(t, err)
		path := filepath.Join(t.TempDir(), "vmlinuz.efi")
		check(t, os.WriteFile(path, uki, 0o600))
		return path
	}
}

func installerOn(t *testing.T, server *httptest.Server) name.Reference {
	t.Helper()
	ref, err := name.ParseReference(server.Listener.Addr().String() + "/installer:v1.14.1")
	check(t, err)
	return ref
}

// bootUntilMounted returns the console's output up to the init's report of the extensions' files.
func bootUntilMounted(t *testing.T, disk image.Image, firmware emulated.Firmware) string {
	t.Helper()
	m := emulated.New(t, emulated.Options{Firmware: firmware, Disks: []emulated.Disk{{Bus: emulated.Virtio, File: disk.Raw}}})
	m.PowerOn()
	defer m.PowerOff()

	ctx, cancel := context.WithTimeout(t.Context(), emulated.Timeout)
	defer cancel()
	for {
		line, err := m.Console().Await(ctx, console.EventPrefix)
		check(t, err)
		if e, ok := console.Last(line+"\n", console.Failed); ok {
			t.Fatalf("the init gave up: %s", e.Text)
		}
		if _, ok := console.Last(line+"\n", console.Files); ok {
			return m.Console().String()
		}
	}
}

func mountedLayers(output string) (layers []string) {
	for _, e := range console.Parse(output) {
		if e.Name == console.Layer {
			layers = append(layers, e.Text)
		}
	}
	return layers
}

// checkMountedFiles compares the values of a console.Files event with the files of all extensions.
func checkMountedFiles(t *testing.T, got map[string]string, extensions ...fstest.MapFS) {
	t.Helper()
	want := map[string]string{}
	for _, files := range extensions {
		for path, f := range files {
			text := f.Mode.String() + " 0:0"
			if f.Mode.IsRegular() {
				text += fmt.Sprintf(" %x", sha256.Sum256(f.Data))
			} else if !f.Mode.IsDir() {
				text += " " + string(f.Data)
			}
			want["/"+path] = text
		}
	}

	for path, text := range want {
		if got[path] != text {
			t.Errorf("%s is %q, want %q", path, got[path], text)
		}
	}
	for path, text := range got {
		if want[path] == "" && text != "drwxr-xr-x 0:0" {
			t.Errorf("%s is %q, want a directory that all may enter", path, text)
		}
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
