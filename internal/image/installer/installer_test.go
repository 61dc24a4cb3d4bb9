package installer

import (
	"archive/tar"
	"bytes"
	"context"
	"debug/pe"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"
	"github.com/siderolabs/talos/pkg/machinery/extensions"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// appendedFile returns a file of the archive behind the old initramfs, as the programs zstd and cpio read it.
func appendedFile(t *testing.T, old, extended []byte, name string) []byte {
	t.Helper()
	appended, ok := bytes.CutPrefix(extended, old)
	if !ok {
		t.Fatal("the old initramfs has changed")
	}
	return run(t, run(t, appended, "zstd", "-d"), "cpio", "-i", "--to-stdout", name)
}

func namesIn(list []byte) string {
	var config extensions.Config
	check(yaml.Unmarshal(list, &config))
	var names []string
	for _, l := range config.Layers {
		names = append(names, l.Metadata.Name)
	}
	return strings.Join(names, " ")
}

func TestAUKIGetsTheExtensionsAndKeepsEverythingElse(t *testing.T) {
	f, base, agent := newFactory(t), officialImage("amd64"), extensionOf("agent", 8)
	image := f.mustBuild(t, specOf(f.push(base), hello, agent))
	pulled := pull(t, image)
	before, after := filesOf(base), filesOf(pulled)

	old, extended := sectionOf(before[ukiPath], ".initrd"), sectionOf(after[ukiPath], ".initrd")
	list := appendedFile(t, old, extended, listName)
	if got := namesIn(list); got != "iscsi-tools agent hello-world schematic" || !bytes.Contains(list, []byte("addedByANewerTalos: kept")) {
		t.Errorf("the list is:\n%s", list)
	}
	want := extensions.Layer{Image: hello.ID() + ".sqsh", Metadata: extensions.Metadata{Name: "hello-world", Version: "v1.0.0", Author: "a: b", Description: "two\nlines\n"}}
	want.Metadata.Compatibility.Talos.Version = ">= v1.6.0"
	if got := must(readList(bytes.NewReader(list))).layers[2]; *got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	for _, e := range []fleet.Extension{hello, agent} {
		if !bytes.Equal(appendedFile(t, old, extended, e.ID()+".sqsh"), squashfsOf(e.Digest, fleet.AMD64)) {
			t.Errorf("%s differs", e.ID())
		}
	}

	if !bytes.Equal(after[ukiPath], ukiOf(extended, func(h *peHeaders, _ []pe.SectionHeader32) { h.CheckSum = 0 })) {
		t.Error("the UKI differs from one that was assembled with the new initramfs")
	}
	if image.BootSize != int64(len(after[ukiPath])) || image.Digest != must(pulled.Digest()).String() {
		t.Errorf("boot size %d, digest %s", image.BootSize, image.Digest)
	}
	after[ukiPath] = before[ukiPath]
	if !maps.EqualFunc(before, after, bytes.Equal) {
		t.Errorf("other files have changed: %v", slices.Sorted(maps.Keys(after)))
	}
	if config := must(pulled.ConfigFile()); !slices.Equal(config.Config.Entrypoint, []string{"/bin/installer"}) {
		t.Errorf("config: %+v", config)
	}
}

func TestEveryKindOfInitramfsIsExtended(t *testing.T) {
	const all = "iscsi-tools hello-world schematic"
	// Large enough for several blocks: incompressible, compressible, and one repeated byte.
	root := cpioOf(file{"rootfs.sqsh", slices.Concat(noise(1, 200_000), bytes.Repeat([]byte("talos "), 50_000), make([]byte, 400_000))})
	with := func(program string, args ...string) []byte {
		return slices.Concat(run(t, root, program, args...), run(t, listArchive(officialList), program, args...))
	}
	tests := []struct {
		reason    string
		initramfs []byte
		want      string
	}{
		{"microcode and zstd", officialInitramfs(zstdOf), all},
		{"microcode and xz", officialInitramfs(xzOf), all},
		{"xz as in Talos 1.7", with("xz", "-C", "crc32", "-0", "-e", "-T2", "--block-size=300000"), all},
		{"xz without sizes in its headers", with("xz", "-C", "sha256", "-0", "-T1"), all},
		{"the program zstd", with("zstd", "-3"), all},
		{"zstd without a checksum", with("zstd", "--no-check"), all},
		{"no list", zstdOf(rootArchive()), "hello-world"},
		{"no list, xz", xzOf(rootArchive()), "hello-world"},
		{"an empty list", zstdOf(listArchive("")), "hello-world"},
		{"no schematic", zstdOf(listArchive("layers: [{image: 0.sqsh, metadata: {name: a}}]")), "a hello-world"},
		{"the last list wins", slices.Concat(xzOf(listArchive("layers: [{image: x}]")), zstdOf(listArchive(officialList)), zstdOf(rootArchive())), all},
		{"two archives in a frame", zstdOf(slices.Concat(listArchive(""), make([]byte, 8), cpioOf(file{"./" + listName, []byte(officialList)}))), all},
		{"plain cpio with zeroes behind it", append(listArchive(officialList), make([]byte, 12)...), all},
	}
	f := newFactory(t)
	for _, tt := range tests {
		t.Run(tt.reason, func(t *testing.T) {
			image := f.mustBuild(t, specOf(f.push(imageWith(file{kernelPath, []byte("kernel")}, file{initramfsPath, tt.initramfs})), hello))
			files := filesOf(pull(t, image))
			if got := namesIn(appendedFile(t, tt.initramfs, files[initramfsPath], listName)); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
			if string(files[kernelPath]) != "kernel" || image.BootSize != int64(len("kernel")+len(files[initramfsPath])) {
				t.Errorf("kernel %q, boot size %d", files[kernelPath], image.BootSize)
			}
		})
	}
}

func TestTheTopLayerHasTheInitramfsThatCounts(t *testing.T) {
	f, top := newFactory(t), officialInitramfs(zstdOf)
	base := imageOf("amd64", layerOf(tarOf(file{kernelPath, []byte("kernel")}, file{initramfsPath, []byte("replaced")})),
		layerOf(tarOf(file{"./" + initramfsPath, top}), tarball.WithCompression("zstd"), tarball.WithMediaType(types.OCILayerZStd)))

	files := filesOf(pull(t, f.mustBuild(t, specOf(f.push(base), hello))))
	if got := namesIn(appendedFile(t, top, files[initramfsPath], listName)); got != "iscsi-tools hello-world schematic" {
		t.Errorf("got %q", got)
	}
}

func TestTheOwnExtensionsOfABaseAreReplaced(t *testing.T) {
	f := newFactory(t)
	official := f.push(officialImage("amd64"))
	want := f.mustBuild(t, specOf(official, hello))
	own := f.mustBuild(t, specOf(official, extensionOf("hello-world", 8), extensionOf("agent", 9)))

	if got := f.mustBuild(t, specOf(f.push(pull(t, own)), hello)); got.Digest != want.Digest {
		t.Errorf("got %s, want %s as from the official image", got.Digest, want.Digest)
	}
}

func TestTheSameInputGivesTheSameDigest(t *testing.T) {
	f, other, agent := newFactory(t), newFactory(t), extensionOf("agent", 8)
	spec := specOf(f.push(officialImage("amd64")), hello, agent)
	first := f.mustBuild(t, spec)

	var stored Spec
	check(json.Unmarshal(must(json.Marshal(specOf(other.push(officialImage("amd64")), agent, hello))), &stored))
	if second := other.mustBuild(t, stored); second.Digest != first.Digest {
		t.Errorf("%s and %s", first.Digest, second.Digest)
	}
	if spec.Extensions[0].Name != hello.Name {
		t.Error("the caller's extensions were reordered")
	}
	if changed := f.mustBuild(t, specOf(spec.Base, extensionOf(hello.Name, 9), agent)); changed.Digest == first.Digest {
		t.Error("other files with the same name and version give the same image")
	}
}

func TestConcurrentCallsShareOneBuild(t *testing.T) {
	f := newFactory(t)
	spec := specOf(f.push(officialImage("amd64")), hello)
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			if _, err := f.Build(t.Context(), spec); err != nil {
				t.Error(err)
			}
		})
	}
	wg.Wait()
	if f.builds.Load() != 1 || f.downloads.Load() != 4 {
		t.Errorf("%d builds and %d downloads, want 1 and 4", f.builds.Load(), f.downloads.Load())
	}
}

// The indexes of the sections in ukiOf.
const (
	initrdIndex  = 2
	profileIndex = 3
)

func imageWithHeaders(edit func(*peHeaders, []pe.SectionHeader32)) v1.Image {
	return imageWith(file{ukiPath, ukiOf(officialInitramfs(zstdOf), edit)})
}

func imageWithSection(index int, name string) v1.Image {
	return imageWithHeaders(func(_ *peHeaders, s []pe.SectionHeader32) { copy(s[index].Name[:], name+"\x00") })
}

func TestSignedImagesAreRefused(t *testing.T) {
	f := newFactory(t)
	for reason, base := range map[string]v1.Image{
		"a signature": imageWithHeaders(func(h *peHeaders, _ []pe.SectionHeader32) {
			h.DataDirectory[4] = pe.DataDirectory{VirtualAddress: 9, Size: 9}
		}),
		"a signed policy for TPM": imageWithSection(profileIndex, ".pcrsig"),
		"a key for TPM":           imageWithSection(profileIndex, ".pcrpkey"),
		"before Talos 1.10":       imageWith(file{ukiPath + ".signed", nil}, file{kernelPath, nil}, file{initramfsPath, officialInitramfs(xzOf)}),
	} {
		t.Run(reason, func(t *testing.T) {
			_, err := f.Build(t.Context(), specOf(f.push(base), hello))
			assertError(t, err, fleet.Refused, "abc:v1.14.0 is signed", "imager and your own keys", "talos-manager server upgrade NAME --image IMAGE")
		})
	}
}

func TestWhatIsNotUnderstoodIsRefused(t *testing.T) {
	type sections = []pe.SectionHeader32
	good, uki := officialInitramfs(zstdOf), file{ukiPath, ukiOf(officialInitramfs(zstdOf))}
	withInitramfs := func(parts ...[]byte) v1.Image { return imageWith(file{ukiPath, ukiOf(slices.Concat(parts...))}) }
	ownList := "layers: [{image: " + fileName(hello) + "}]"
	largeDictionary, badChecksum := xzOf(rootArchive()), slices.Clone(good)
	largeDictionary[16] = 40
	badChecksum[len(badChecksum)-1]++
	var link bytes.Buffer
	check(tar.NewWriter(&link).WriteHeader(&tar.Header{Name: ukiPath, Typeflag: tar.TypeSymlink, Linkname: "other"}))

	f := newFactory(t)
	for want, base := range map[string]v1.Image{
		"has neither vmlinuz.efi nor": imageWith(file{initramfsPath, good}),
		"has both":                    imageWith(uki, file{initramfsPath, good}),
		"efi is not a regular file":   imageOf("amd64", layerOf(link.Bytes())),
		"deletes files":               imageOf("amd64", layerOf(tarOf(uki)), layerOf(tarOf(file{"usr/.wh.install", nil}))),
		"unknown type":                imageOf("amd64", layerOf(tarOf(uki), tarball.WithMediaType("application/new"))),
		"read a layer":                imageOf("amd64", layerOf(tarOf(uki)[:900])),
		"not a UEFI executable":       imageWith(file{ukiPath, noise(1, 999)}),
		"not a 64-bit":                imageWithHeaders(func(h *peHeaders, _ sections) { h.Magic = 0x10b }),
		"symbol table":                imageWithHeaders(func(h *peHeaders, _ sections) { h.PointerToSymbolTable = 1024 }),
		"unrecognized PE machine":     imageWithHeaders(func(h *peHeaders, _ sections) { h.Machine = 1 }),
		"section is incomplete":       imageWithHeaders(func(h *peHeaders, _ sections) { h.SizeOfImage -= 4096 }),
		"alignments of 0":             imageWithHeaders(func(h *peHeaders, _ sections) { h.FileAlignment = 0 }),
		"data directory 5": imageWithHeaders(func(h *peHeaders, s sections) {
			h.DataDirectory[5] = pe.DataDirectory{VirtualAddress: s[profileIndex].VirtualAddress, Size: 1}
		}),
		"not follow the previous one":  imageWithHeaders(func(_ *peHeaders, s sections) { s[1], s[profileIndex] = s[profileIndex], s[1] }),
		"code that cannot be moved":    imageWithHeaders(func(_ *peHeaders, s sections) { s[profileIndex].Characteristics |= pe.IMAGE_SCN_MEM_EXECUTE }),
		"a section is incomplete":      imageWith(file{ukiPath, uki.data[:len(uki.data)-1]}),
		"no section .initrd":           imageWithSection(initrdIndex, ".other"),
		"more than one section":        imageWithSection(profileIndex, ".initrd"),
		"no archives":                  withInitramfs(make([]byte, 8)),
		"neither cpio, zstd nor xz":    withInitramfs(good, []byte("\x1f\x8b gzip")),
		"byte 512: unexpected EOF":     withInitramfs(good[:600]),
		"byte 0: unexpected EOF":       withInitramfs(zstdOf(bytes.TrimSuffix(rootArchive(), cpioOf()))),
		"CRC check failed":             withInitramfs(badChecksum),
		"dictionary is larger":         withInitramfs(largeDictionary),
		"more than 64 archives":        withInitramfs(bytes.Repeat(cpioOf(), 65)),
		"extensions.yaml: ":            withInitramfs(listArchive("layers: 3")),
		"a layer without an image":     withInitramfs(listArchive("layers: [null]")),
		"exceeds 262144 bytes":         withInitramfs(zstdOf(listArchive(strings.Repeat("#", maxListSize+1)))),
		`last archive also has "0.sqs`: withInitramfs(good, zstdOf(listArchive(ownList))),
		"not in a separate archive":    withInitramfs(cpioOf(file{listName, []byte(ownList)})),
	} {
		t.Run(want, func(t *testing.T) {
			_, err := f.Build(t.Context(), specOf(f.push(base), hello))
			assertError(t, err, fleet.Refused, "cannot add extensions to "+f.host, want, "with Talos' imager, then run: talos-manager server upgrade NAME --image IMAGE")
		})
	}
}

func TestUnsuitableExtensionsAreRejected(t *testing.T) {
	f := newFactory(t)
	base := f.push(officialImage("amd64"))
	sized := func(arch fleet.Architecture, size int64) fleet.Extension {
		e := hello
		e.Sizes = map[fleet.Architecture]int64{arch: size}
		return e
	}
	tests := []struct {
		want string
		kind fleet.Kind
		spec Spec
	}{
		{"already has an extension named iscsi-tools", fleet.Refused, specOf(base, hello, extensionOf("iscsi-tools", 1))},
		{`no files for architecture "amd64"`, fleet.Refused, specOf(base, sized(fleet.ARM64, 1))},
		{"too large for the boot partition", fleet.Refused, specOf(base, sized(fleet.AMD64, 4<<30))},
		{"no extensions", fleet.Invalid, specOf(base)},
		{"listed twice", fleet.Invalid, specOf(base, hello, extensionOf(hello.Name, 1))},
		{"is not a valid extension ID", fleet.Invalid, specOf(base, extensionOf("../init", 1))},
		{"not a valid installer image", fleet.Invalid, specOf("two words", hello)},
		{"does not have the expected 5 bytes", fleet.Internal, specOf(base, sized(fleet.AMD64, 5))},
		{"does not have the expected 99999 bytes", fleet.Internal, specOf(base, sized(fleet.AMD64, 99999))},
	}
	for _, tt := range tests {
		t.Run(tt.want, func(t *testing.T) {
			_, err := f.Build(t.Context(), tt.spec)
			assertError(t, err, tt.kind, tt.want)
		})
	}
}

func TestAnUnreadableExtensionIsNotBlamedOnTheBase(t *testing.T) {
	f := newFactory(t)
	spec := specOf(f.push(officialImage("amd64")), hello)
	for want, r := range map[string]io.Reader{
		"it is not a squashfs": strings.NewReader("something else"),
		"database is gone":     io.MultiReader(strings.NewReader("hsqs"), iotest.ErrReader(errors.New("database is gone"))),
	} {
		f.options.OpenExtension = func(context.Context, string, fleet.Architecture) (io.ReadCloser, error) { return io.NopCloser(r), nil }
		_, err := f.Build(t.Context(), spec)
		assertError(t, err, fleet.Internal, "read extension "+hello.ID()+": "+want)
	}
}
