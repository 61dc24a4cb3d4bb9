package image

import (
	"bytes"
	"debug/pe"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/simulator/emulated"
	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// WriteUKI builds a unified kernel image: systemd's stub with the kernel, initramfs and command line appended as sections. It
// ignores o.Meta. Source: UAPI.5 Unified Kernel Images; the order and the profiles are Talos' (internal/pkg/uki).
func WriteUKI(path string, p Parts, o Options) error {
	stub, err := os.ReadFile(p.Stub)
	if err != nil {
		return err
	}
	kernel, err := os.ReadFile(p.Kernel)
	if err != nil {
		return err
	}
	initrd, err := os.ReadFile(p.Initramfs)
	if err != nil {
		return err
	}

	args := append(strings.Fields("console=ttyS0 "+emulated.KernelArgs), o.KernelArgs...)
	cmdline := world.ImageSpec{Version: o.version(), Arch: "amd64", Platform: "metal", KernelArgs: args}.Cmdline()
	release := fmt.Sprintf("NAME=\"Talos\"\nID=talos\nVERSION_ID=%s\nPRETTY_NAME=\"Talos (%[1]s)\"\n", o.version())
	uki, err := appendSections(stub, []section{
		{".osrel", []byte(release)},
		{".cmdline", []byte(cmdline)},
		{".linux", kernel},
		{".initrd", initrd},
		{".profile", []byte("ID=main")},
		{".profile", []byte("ID=reset-maintenance\nTITLE=Reset to maintenance mode")},
		{".cmdline", []byte(cmdline + " talos.experimental.wipe=system:EPHEMERAL,STATE")},
	})
	if err != nil {
		return fmt.Errorf("%s: %w", filepath.Base(p.Stub), err)
	}
	return os.WriteFile(path, uki, 0o600)
}

// extractUKI writes a UKI's kernel and initramfs to dir. The result has no disk image yet.
func extractUKI(path, dir string) (Image, error) {
	file, err := pe.Open(path)
	if err != nil {
		return Image{}, err
	}
	defer file.Close()

	data := map[string][]byte{}
	for _, name := range []string{".linux", ".initrd", ".cmdline"} {
		s := file.Section(name) // the first one; later ones belong to other profiles
		if s == nil {
			return Image{}, fmt.Errorf("it has no section %s", name)
		}
		if data[name], err = io.ReadAll(io.LimitReader(s.Open(), int64(s.VirtualSize))); err != nil {
			return Image{}, err
		}
	}

	i := Image{UKI: path, Kernel: filepath.Join(dir, "kernel-amd64"), Initramfs: filepath.Join(dir, "initramfs-amd64.xz"), Cmdline: string(data[".cmdline"])}
	return i, errors.Join(os.WriteFile(i.Kernel, data[".linux"], 0o600), os.WriteFile(i.Initramfs, data[".initrd"], 0o600))
}

type section struct {
	name string
	data []byte
}

// appendSections adds sections to a PE file. It rewrites the whole file, because the headers grow and all data moves.
func appendSections(base []byte, added []section) ([]byte, error) {
	file, err := pe.NewFile(bytes.NewReader(base))
	if err != nil {
		return nil, err
	}
	head, ok := file.OptionalHeader.(*pe.OptionalHeader64)
	if !ok || len(file.Sections) == 0 {
		return nil, errors.New("it is no 64-bit program")
	}

	var all []pe.SectionHeader32
	var data [][]byte
	for _, s := range file.Sections {
		b, err := s.Data()
		if err != nil {
			return nil, err
		}
		all = append(all, sectionHeader(s.Name, s.VirtualAddress, s.VirtualSize, s.Size, s.Characteristics))
		data = append(data, b)
	}

	for _, s := range added {
		last := all[len(all)-1]
		addr := alignUp(last.VirtualAddress+last.VirtualSize, head.SectionAlignment)
		size := uint32(len(s.data))
		all = append(all, sectionHeader(s.name, addr, size, alignUp(size, head.FileAlignment), pe.IMAGE_SCN_CNT_INITIALIZED_DATA|pe.IMAGE_SCN_MEM_READ))
		data = append(data, s.data)
	}
	return encodePE(base, file.FileHeader, *head, all, data), nil
}

func sectionHeader(name string, virtualAddr, virtualSize, rawSize, characteristics uint32) pe.SectionHeader32 {
	h := pe.SectionHeader32{VirtualAddress: virtualAddr, VirtualSize: virtualSize, SizeOfRawData: rawSize, Characteristics: characteristics}
	copy(h.Name[:], name)
	return h
}

func encodePE(base []byte, file pe.FileHeader, head pe.OptionalHeader64, sections []pe.SectionHeader32, data [][]byte) []byte {
	const dos = 0x40 // length of the DOS header, whose last field points to the PE header
	var out bytes.Buffer
	out.Write(base[:dos-4])
	put := func(v any) { _ = binary.Write(&out, binary.LittleEndian, v) } // cannot fail for fixed-size values in memory
	put(uint32(dos))
	out.WriteString("PE\x00\x00")
	file.NumberOfSections = uint16(len(sections))
	file.PointerToSymbolTable, file.NumberOfSymbols = 0, 0
	last := sections[len(sections)-1]
	head.CheckSum = 0
	head.SizeOfHeaders = alignUp(uint32(dos+4+binary.Size(file)+binary.Size(head)+len(sections)*binary.Size(last)), head.FileAlignment)
	head.SizeOfImage = alignUp(last.VirtualAddress+last.VirtualSize, head.SectionAlignment)
	offset := head.SizeOfHeaders
	head.SizeOfInitializedData = 0

	for i := range sections {
		sections[i].PointerToRawData = offset
		offset += sections[i].SizeOfRawData
		if sections[i].Characteristics&pe.IMAGE_SCN_CNT_INITIALIZED_DATA != 0 {
			head.SizeOfInitializedData += sections[i].SizeOfRawData
		}
	}

	put(file)
	put(head)
	put(sections)
	for i, s := range sections {
		out.Write(make([]byte, int(s.PointerToRawData)-out.Len()))
		out.Write(data[i])
	}
	return slices.Concat(out.Bytes(), make([]byte, int(offset)-out.Len()))
}

func alignUp(n, alignment uint32) uint32 { return (n + alignment - 1) / alignment * alignment }
