package installer

import (
	"archive/tar"
	"bytes"
	"context"
	"debug/pe"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cavaliergopher/cpio"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/klauspost/compress/zstd"
	"github.com/ulikunitz/xz"

	"github.com/talos-manager/talos-manager/internal/base/tier"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	ukiPath       = "usr/install/amd64/vmlinuz.efi"
	kernelPath    = "usr/install/amd64/vmlinuz"
	initramfsPath = "usr/install/amd64/initramfs.xz"

	officialList = `layers:
    - image: 0.sqsh
      metadata:
        name: iscsi-tools
        version: v0.2.0
        addedByANewerTalos: kept
    - image: 1.sqsh
      metadata:
        name: schematic
        version: 376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba
`
)

// must ends the test by a panic, which keeps the fixtures short.
func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func noise(seed byte, n int) []byte {
	data := make([]byte, n)
	must(rand.NewChaCha8([32]byte{seed}).Read(data))
	return data
}

// run returns the output of a program.
func run(t testing.TB, stdin []byte, program string, args ...string) []byte {
	t.Helper()
	tier.Integration(t, tier.Tools)
	if _, err := exec.LookPath(program); err != nil {
		tier.Missing(t, "%s is missing", program)
	}
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stdin, cmd.Stderr = bytes.NewReader(stdin), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s %v: %v\n%s", program, args, err, &stderr)
	}
	return out
}

type file struct {
	name string
	data []byte
}

func cpioOf(files ...file) []byte {
	var b bytes.Buffer
	w := cpio.NewWriter(&b)
	for _, f := range files {
		check(w.WriteHeader(&cpio.Header{Name: f.name, Mode: 0o644, Size: int64(len(f.data))}))
		must(w.Write(f.data))
	}
	check(w.Close())
	return b.Bytes()
}

var zstdEncoder = must(zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1)))

func zstdOf(data []byte) []byte { return zstdEncoder.EncodeAll(data, nil) }

func xzOf(data []byte) []byte {
	var b bytes.Buffer
	w := must(xz.WriterConfig{DictCap: 4 << 10, CheckSum: xz.CRC32}.NewWriter(&b))
	must(w.Write(data))
	check(w.Close())
	return b.Bytes()
}

func rootArchive() []byte {
	return cpioOf(file{"init", []byte("init")}, file{"rootfs.sqsh", noise(1, 700)})
}

func listArchive(list string) []byte {
	return cpioOf(file{"0.sqsh", noise(2, 30)}, file{"1.sqsh", noise(3, 30)}, file{listName, []byte(list)})
}

// officialInitramfs has the archives of Talos' imager: microcode, the root file system, the extensions.
func officialInitramfs(compress func([]byte) []byte) []byte {
	microcode := cpioOf(file{"kernel/x86/microcode/GenuineIntel.bin", noise(4, 99)})
	return slices.Concat(microcode, make([]byte, 512-len(microcode)), compress(rootArchive()), compress(listArchive(officialList)))
}

// ukiOf has the layout of Talos' UKIs. edit may change the headers.
func ukiOf(initramfs []byte, edit ...func(*peHeaders, []pe.SectionHeader32)) []byte {
	const headersSize = 1024
	h := peHeaders{Signature: [4]byte{'P', 'E'}}
	h.FileHeader = pe.FileHeader{Machine: pe.IMAGE_FILE_MACHINE_AMD64, SizeOfOptionalHeader: 240, Characteristics: pe.IMAGE_FILE_EXECUTABLE_IMAGE}
	h.OptionalHeader64 = pe.OptionalHeader64{
		Magic: 0x20b, SectionAlignment: 4096, FileAlignment: 512, SizeOfImage: 4096, SizeOfHeaders: headersSize, CheckSum: 1,
		Subsystem: pe.IMAGE_SUBSYSTEM_EFI_APPLICATION, NumberOfRvaAndSizes: 16,
	}

	var sections []pe.SectionHeader32
	var body []byte
	for _, f := range []file{{".text", noise(5, 60)}, {".linux", noise(6, 600)}, {".initrd", initramfs}, {".profile", []byte("ID=reset")}, {".cmdline", []byte("talos.platform=metal")}} {
		s := pe.SectionHeader32{
			VirtualSize: uint32(len(f.data)), VirtualAddress: h.SizeOfImage, SizeOfRawData: uint32(len(f.data)+511) &^ 511,
			PointerToRawData: uint32(headersSize + len(body)), Characteristics: pe.IMAGE_SCN_CNT_INITIALIZED_DATA | pe.IMAGE_SCN_MEM_READ,
		}
		copy(s.Name[:], f.name)
		sections, body = append(sections, s), slices.Concat(body, f.data, make([]byte, s.SizeOfRawData-s.VirtualSize))
		h.NumberOfSections++
		h.SizeOfImage += (s.VirtualSize + 4095) &^ 4095
		h.SizeOfInitializedData += s.SizeOfRawData
	}
	for _, edit := range edit {
		edit(&h, sections)
	}

	out := binary.LittleEndian.AppendUint32(append([]byte("MZ"), make([]byte, 58)...), 64)
	out = must(binary.Append(must(binary.Append(out, binary.LittleEndian, h)), binary.LittleEndian, sections))
	return slices.Concat(out, make([]byte, headersSize-len(out)), body)
}

func sectionOf(uki []byte, name string) []byte {
	s := must(pe.NewFile(bytes.NewReader(uki))).Section(name)
	return must(s.Data())[:s.VirtualSize]
}

func tarOf(files ...file) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for _, f := range files {
		check(w.WriteHeader(&tar.Header{Name: f.name, Mode: 0o644, Size: int64(len(f.data))}))
		must(w.Write(f.data))
	}
	check(w.Close())
	return b.Bytes()
}

func layerOf(archive []byte, options ...tarball.LayerOption) v1.Layer {
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(archive)), nil }
	return must(tarball.LayerFromOpener(open, append(options, tarball.WithCompressedCaching)...))
}

// imageOf has a layer with the installer, and the given layers above it.
func imageOf(arch string, layers ...v1.Layer) v1.Image {
	config := &v1.ConfigFile{OS: "linux", Architecture: arch, Config: v1.Config{Entrypoint: []string{"/bin/installer"}}, RootFS: v1.RootFS{Type: "layers"}}
	first := layerOf(tarOf(file{"bin/installer", []byte("installer for " + arch)}))
	return must(mutate.AppendLayers(must(mutate.ConfigFile(empty.Image, config)), append([]v1.Layer{first}, layers...)...))
}

func imageWith(files ...file) v1.Image { return imageOf("amd64", layerOf(tarOf(files...))) }

func officialImage(arch string) v1.Image {
	dir := "usr/install/" + arch + "/"
	boot := layerOf(tarOf(file{dir + "systemd-boot.efi", []byte("loader")}, file{dir + ukiName, ukiOf(officialInitramfs(zstdOf))}, file{dir + "z", []byte("last")}))
	return imageOf(arch, boot, layerOf(tarOf(file{"overlay/board", []byte("board")})))
}

func indexOf(architectures ...string) v1.ImageIndex {
	var index v1.ImageIndex = empty.Index
	for _, arch := range architectures {
		platform := &v1.Platform{OS: "linux", Architecture: arch}
		index = mutate.AppendManifests(index, mutate.IndexAddendum{Add: officialImage(arch), Descriptor: v1.Descriptor{Platform: platform}})
	}
	return index
}

// extensionOf returns an extension whose contents follow from the seed.
func extensionOf(name string, seed byte) fleet.Extension {
	e := fleet.Extension{
		Name: name, Version: "v1.0.0", Author: "a: b", Description: "two\nlines\n", TalosVersions: ">= v1.6.0", Digest: fmt.Sprintf("%x", noise(seed, 32)),
	}
	e.Sizes = map[fleet.Architecture]int64{fleet.AMD64: int64(len(squashfsOf(e.Digest, fleet.AMD64))), fleet.ARM64: int64(len(squashfsOf(e.Digest, fleet.ARM64)))}
	return e
}

func squashfsOf(digest string, arch fleet.Architecture) []byte {
	return slices.Concat([]byte("hsqs"+digest+string(arch)), noise(digest[0], 9000))
}

func openExtension(_ context.Context, digest string, arch fleet.Architecture) (io.ReadCloser, error) {
	return io.NopCloser(bytes.NewReader(squashfsOf(digest, arch))), nil
}

var hello = extensionOf("hello-world", 7)

// testFactory is a registry with a Builder that uses it.
type testFactory struct {
	*Builder
	host string

	down       atomic.Bool
	downloads  atomic.Int32 // of blobs
	builds     atomic.Int32 // opened extensions
	answerBlob atomic.Pointer[http.HandlerFunc]
}

func newFactory(t testing.TB, options ...registry.Option) *testFactory {
	f := &testFactory{}
	images := registry.New(append(options, registry.Logger(log.New(io.Discard, "", 0)))...)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && strings.Contains(r.URL.Path, "/blobs/") {
			f.downloads.Add(1)
			if answer := f.answerBlob.Load(); answer != nil {
				(*answer)(w, r)
				return
			}
		}
		images.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)
	f.host = server.Listener.Addr().String()
	f.restart(t.TempDir())
	return f
}

// restart replaces the Builder, as a new process would.
func (f *testFactory) restart(dir string) {
	f.Builder = New(Options{Dir: dir, Transport: f, OpenExtension: func(ctx context.Context, digest string, arch fleet.Architecture) (io.ReadCloser, error) {
		f.builds.Add(1)
		return openExtension(ctx, digest, arch)
	}})
	f.cache.freeSpace = func(string) (int64, bool) { return 0, false }
}

// RoundTrip sends every request to the test's server, whatever its host.
func (f *testFactory) RoundTrip(r *http.Request) (*http.Response, error) {
	if f.down.Load() || r.URL.Scheme != "http" {
		return nil, errors.New("no route to host")
	}
	r = r.Clone(r.Context())
	r.URL.Host = f.host
	return http.DefaultTransport.RoundTrip(r)
}

// push returns the name of the image.
func (f *testFactory) push(image remote.Taggable) string {
	ref := f.host + "/metal-installer/abc:v1.14.0"
	check(remote.Push(must(name.ParseReference(ref)), image, remote.WithTransport(f)))
	return ref
}

func specOf(base string, extensions ...fleet.Extension) Spec {
	return Spec{Base: base, Architecture: fleet.AMD64, Extensions: extensions}
}

func (f *testFactory) mustBuild(t testing.TB, spec Spec) *Image {
	t.Helper()
	image, err := f.Build(t.Context(), spec)
	if err != nil {
		t.Fatal(err)
	}
	return image
}

// serve returns a name under which the image can be pulled.
func serve(t testing.TB, image *Image) string {
	mux := http.NewServeMux()
	mux.HandleFunc("/v2/{$}", func(http.ResponseWriter, *http.Request) {})
	mux.Handle("/v2/", image)
	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	return server.Listener.Addr().String() + "/own/installer:v1"
}

func pull(t testing.TB, image *Image) v1.Image {
	return must(remote.Image(must(name.ParseReference(serve(t, image)))))
}

// filesOf returns the files of all layers, as a container sees them.
func filesOf(image v1.Image) map[string][]byte {
	flattened := mutate.Extract(image)
	defer flattened.Close()
	files := map[string][]byte{}
	for r := tar.NewReader(flattened); ; {
		h, err := r.Next()
		if err == io.EOF {
			return files
		}
		files[must(h, err).Name] = must(io.ReadAll(r))
	}
}

func assertError(t *testing.T, err error, kind fleet.Kind, texts ...string) {
	t.Helper()
	if err == nil || fleet.KindOf(err) != kind {
		t.Fatalf("got %v (%s), want %s", err, fleet.KindOf(err), kind)
	}
	for _, text := range texts {
		if all := err.Error() + "\n" + fleet.AdviceOf(err).Text; !strings.Contains(all, text) {
			t.Errorf("no %q in: %s", text, all)
		}
	}
}
