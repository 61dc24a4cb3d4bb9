// Package image builds a test disk image with the layout of Talos' dual-boot image for amd64: the same partitions, labels and
// types, GRUB for BIOS, systemd-boot with a unified kernel image for UEFI, and META. The kernel is Debian's. The init is a small
// program (package init) that mounts system extensions, reads META, fetches its config by Talos' rules, and reports what it finds
// on the serial line (package console).
//
// Sources: siderolabs/talos cmd/installer/pkg/install, internal/app/machined/pkg/runtime/v1alpha1/bootloader/{dual,grub,sdboot},
// internal/pkg/{partition,uki}, pkg/makefs, pkg/imager, as of v1.14. It uses the same tools: mkfs.vfat, mtools, mkfs.xfs,
// grub-mkimage.
package image

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

// Parts holds the paths of an image's inputs, unpacked from Debian packages.
type Parts struct {
	Kernel      string // linux-image-*-amd64: boot/vmlinuz-…
	Modules     string // same package: lib/modules/…
	Stub        string // systemd-boot-efi, at least 254: usr/lib/systemd/boot/efi/linuxx64.efi.stub
	SystemdBoot string // same package: systemd-bootx64.efi
	GRUB        string // grub-pc-bin: usr/lib/grub/i386-pc
	Initramfs   string // from WriteInitramfs; LoadParts leaves it empty
}

// grubModuleDir is installed by Debian's grub-pc-bin.
const grubModuleDir = "/usr/lib/grub/i386-pc"

// LoadParts returns the parts that scripts/emulated-build.sh put in dir, plus the host's GRUB.
func LoadParts(dir string) (Parts, error) {
	release, err := os.ReadFile(filepath.Join(dir, "kernel", "release"))
	if err != nil {
		return Parts{}, err
	}
	return Parts{
		Kernel:      filepath.Join(dir, "kernel", "vmlinuz"),
		Modules:     filepath.Join(dir, "kernel", "modules", "lib", "modules", strings.TrimSpace(string(release))),
		Stub:        filepath.Join(dir, "systemd-boot", "linuxx64.efi.stub"),
		SystemdBoot: filepath.Join(dir, "systemd-boot", "systemd-bootx64.efi"),
		GRUB:        grubModuleDir,
	}, nil
}

// Options describes how an image differs from the default Talos image.
type Options struct {
	Version    string   // "": v1.14.1
	KernelArgs []string // a schematic's extraKernelArgs, such as talos.config=
	Meta       map[uint8]string
}

func (o Options) version() string { return cmp.Or(o.Version, "v1.14.1") }

// Image describes a built disk image and the related assets that the factory serves.
type Image struct {
	Raw       string // the disk image
	Kernel    string // kernel-amd64
	Initramfs string // initramfs-amd64.xz
	UKI       string // metal-amd64-uki.efi
	Cmdline   string // cmdline-metal-amd64
}

// Require skips the test if the host cannot build images. In CI it fails the test instead.
func Require(t testing.TB) {
	t.Helper()
	tier.Integration(t, tier.QEMU)
	var missing []string
	for _, need := range [][2]string{{"mkfs.vfat", "dosfstools"}, {"mcopy", "mtools"}, {"mkfs.xfs", "xfsprogs"}, {"grub-mkimage", "grub-common"}, {"mksquashfs", "squashfs-tools"}, {"go", "golang"}} {
		if _, err := exec.LookPath(need[0]); err != nil {
			if _, err := os.Stat(filepath.Join("/usr/sbin", need[0])); err != nil { // not in an ordinary user's PATH
				missing = append(missing, need[0]+" (apt-get install "+need[1]+")")
			}
		}
	}
	if _, err := os.Stat(filepath.Join(grubModuleDir, "boot.img")); err != nil {
		missing = append(missing, grubModuleDir+" (apt-get install grub-pc-bin)")
	}
	if len(missing) > 0 {
		tier.Missing(t, "this test needs a disk image; missing: %s", strings.Join(missing, ", "))
	}
}

// Build writes a UKI and a disk image that boots it to dir.
func Build(ctx context.Context, dir string, p Parts, o Options) (Image, error) {
	uki := filepath.Join(dir, "metal-amd64-uki.efi")
	if err := WriteUKI(uki, p, o); err != nil {
		return Image{}, fmt.Errorf("build the UKI: %w", err)
	}
	return Install(ctx, dir, p, uki, o)
}

// Install writes a disk image that boots a UKI to dir. Like Talos' installer, it gives systemd-boot the UKI itself, and GRUB the
// kernel, initramfs and command line from its sections. It ignores o.KernelArgs.
func Install(ctx context.Context, dir string, p Parts, uki string, o Options) (Image, error) {
	i, err := extractUKI(uki, dir)
	if err != nil {
		return i, fmt.Errorf("read %s: %w", uki, err)
	}
	i.Raw = filepath.Join(dir, "metal-amd64.raw")

	l := smallLayout()
	if err := l.writeEFI(ctx, dir, p, i, o.version()); err != nil {
		return i, fmt.Errorf("build the EFI partition: %w", err)
	}

	if err := l.writeBoot(ctx, dir, i, o.version()); err != nil {
		return i, fmt.Errorf("build the BOOT partition: %w", err)
	}
	if err := l.assemble(ctx, dir, p, o.Meta, i.Raw); err != nil {
		return i, fmt.Errorf("build the disk image: %w", err)
	}
	return i, nil
}

// Compress writes a .raw.zst file next to the disk image, the format that Talos' factory serves, and returns its path.
func (i Image) Compress() (path string, err error) {
	in, err := os.Open(i.Raw)
	if err != nil {
		return "", err
	}
	defer in.Close()
	path = i.Raw + ".zst"
	info, err := in.Stat()
	if err != nil {
		return "", err
	}
	out, err := os.Create(path)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, out.Close()) }()
	z, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedDefault))
	if err != nil {
		return "", err
	}
	z.ResetContentSize(out, info.Size()) // Talos' imager runs zstd on a file, which records the size
	_, err = in.WriteTo(z)
	return path, errors.Join(err, z.Close())
}

// runCommand runs a program and includes its output in any error.
func runCommand(ctx context.Context, name string, args ...string) error {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.Env = append(os.Environ(), "PATH="+os.Getenv("PATH")+":/usr/sbin:/sbin", "MTOOLS_SKIP_CHECK=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, strings.TrimSpace(string(out)))
	}
	return nil
}
