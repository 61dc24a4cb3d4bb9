package managetest

import (
	"archive/tar"
	"bytes"
	"debug/elf"
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/image/extension"
	"github.com/talos-manager/talos-manager/internal/manage"
)

// AddExtension uploads an ExtensionDir, and returns its record.
func AddExtension(t testing.TB, m *manage.Manager, name, version string, edits ...func(dir string)) fleet.Extension {
	t.Helper()
	e, _, err := m.AddExtension(t.Context(), "test", ExtensionArchive(t, name, version, edits...))
	if err != nil {
		t.Fatal(err)
	}
	return e
}

// ExtensionArchive returns an ExtensionDir as a tar, without linting it.
func ExtensionArchive(t testing.TB, name, version string, edits ...func(dir string)) *bytes.Buffer {
	t.Helper()
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	mustSucceed(t, w.AddFS(os.DirFS(ExtensionDir(t, name, version, edits...))))
	mustSucceed(t, w.Close())
	return &archive
}

// ExtensionDir creates an extension as `extension init` does, and applies the edits to its folder. It has the service ext-NAME and
// is for Talos ">= v1.6.0". Its programs, in rootfs-amd64 and rootfs-arm64, are only headers.
func ExtensionDir(t testing.TB, name, version string, edits ...func(dir string)) string {
	t.Helper()
	parent := t.TempDir()
	template := extension.Template{Name: name, Version: version, Author: "test"}
	for _, machine := range []elf.Machine{elf.EM_X86_64, elf.EM_AARCH64} {
		header, err := binary.Append(nil, binary.LittleEndian, elf.Header64{
			Ident: [elf.EI_NIDENT]byte{0x7f, 'E', 'L', 'F', byte(elf.ELFCLASS64), byte(elf.ELFDATA2LSB), byte(elf.EV_CURRENT)},
			Type:  uint16(elf.ET_EXEC), Machine: uint16(machine), Version: uint32(elf.EV_CURRENT), Ehsize: 64,
		})
		mustSucceed(t, err)
		program := filepath.Join(parent, machine.String())
		mustSucceed(t, os.WriteFile(program, header, 0o755))
		template.Programs = append(template.Programs, program)
	}

	dir := filepath.Join(parent, name)
	_, err := extension.Init(dir, template)
	mustSucceed(t, err)
	for _, edit := range edits {
		edit(dir)
	}
	return dir
}

// WithFile is an edit that writes a file, such as rootfs/usr/local/share/motd.
func WithFile(t testing.TB, name, text string) func(dir string) {
	return func(dir string) {
		file := filepath.Join(dir, name)
		mustSucceed(t, os.MkdirAll(filepath.Dir(file), 0o755))
		mustSucceed(t, os.WriteFile(file, []byte(text), 0o644))
	}
}

// ForTalos is an edit that sets the manifest's range of Talos versions.
func ForTalos(t testing.TB, versions string) func(dir string) {
	return func(dir string) { replaceInFile(t, filepath.Join(dir, extension.ManifestFile), ">= v1.6.0", versions) }
}

// NeedsConfig is an edit that makes the service wait for its ExtensionServiceConfig.
func NeedsConfig(t testing.TB) func(dir string) {
	return func(dir string) {
		file := filepath.Join(dir, "rootfs", extension.ServiceFileDir, filepath.Base(dir)+".yaml")
		replaceInFile(t, file, "depends:\n", "depends:\n  - configuration: true\n")
	}
}

func replaceInFile(t testing.TB, file, old, text string) {
	contents, err := os.ReadFile(file)
	mustSucceed(t, err)
	mustSucceed(t, os.WriteFile(file, bytes.Replace(contents, []byte(old), []byte(text), 1), 0o644))
}

func mustSucceed(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
