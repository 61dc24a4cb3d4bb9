package installerimage

import (
	"bytes"
	"crypto/sha256"
	"debug/pe"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

const (
	fileAlignment    = 512
	sectionAlignment = 4096
	peHeadersSize    = 1024
	peHeaderOffset   = 0x40
)

func peMachine(arch string) uint16 {
	if arch == "arm64" {
		return pe.IMAGE_FILE_MACHINE_ARM64
	}
	return pe.IMAGE_FILE_MACHINE_AMD64
}

// buildUKI returns a unified kernel image. As in Talos, a second profile follows the initramfs.
func buildUKI(s world.ImageSpec, initramfs []byte, secureBoot bool) []byte {
	sections := []file{
		{".text", []byte("systemd-stub")},
		{".osrel", []byte("ID=talos\nVERSION_ID=" + s.Version + "\n")},
		{".cmdline", []byte(s.Cmdline())},
		{".linux", kernelOf(s.Version, s.Arch)},
		{".initrd", initramfs},
		{".profile", []byte("ID=main")},
		{".profile", []byte("ID=reset\nTITLE=Reset system disk")},
		{".cmdline", []byte(s.Cmdline() + " talos.experimental.wipe=system")},
	}
	if !secureBoot {
		return encodePE(s.Arch, sections, nil)
	}
	sections = append(sections, file{".pcrpkey", []byte("-----BEGIN PUBLIC KEY-----")}, file{".pcrsig", []byte(`{"sha256":[]}`)})
	return encodePE(s.Arch, sections, signatureOf(sections))
}

// signatureOf stands in for Authenticode: it no longer matches after any change to a section.
func signatureOf(sections []file) []byte {
	h := sha256.New()
	for _, s := range sections {
		h.Write(s.data)
	}
	return h.Sum(nil)
}

func encodePE(arch string, sections []file, signature []byte) []byte {
	optional := pe.OptionalHeader64{
		Magic: 0x20b, AddressOfEntryPoint: sectionAlignment, SectionAlignment: sectionAlignment, FileAlignment: fileAlignment,
		SizeOfImage: sectionAlignment, SizeOfHeaders: peHeadersSize, Subsystem: pe.IMAGE_SUBSYSTEM_EFI_APPLICATION, NumberOfRvaAndSizes: 16,
	}
	image := make([]byte, peHeadersSize)
	var table []pe.SectionHeader32
	for _, s := range sections {
		h := pe.SectionHeader32{
			VirtualSize: uint32(len(s.data)), VirtualAddress: optional.SizeOfImage,
			SizeOfRawData: uint32(alignUp(len(s.data), fileAlignment)), PointerToRawData: uint32(len(image)),
			Characteristics: pe.IMAGE_SCN_CNT_INITIALIZED_DATA | pe.IMAGE_SCN_MEM_READ,
		}
		copy(h.Name[:], s.name)
		table = append(table, h)
		image = pad(append(image, s.data...), fileAlignment)
		optional.SizeOfImage += uint32(alignUp(len(s.data), sectionAlignment))
		optional.SizeOfInitializedData += h.SizeOfRawData
	}
	if signature != nil {
		optional.DataDirectory[pe.IMAGE_DIRECTORY_ENTRY_SECURITY] = pe.DataDirectory{VirtualAddress: uint32(len(image)), Size: uint32(len(signature))}
	}

	header := pe.FileHeader{
		Machine: peMachine(arch), NumberOfSections: uint16(len(table)), SizeOfOptionalHeader: uint16(binary.Size(optional)),
		Characteristics: pe.IMAGE_FILE_EXECUTABLE_IMAGE | pe.IMAGE_FILE_LARGE_ADDRESS_AWARE,
	}
	head := pad([]byte("MZ"), peHeaderOffset-4)
	for _, part := range []any{uint32(peHeaderOffset), []byte("PE\x00\x00"), header, optional, table} {
		head, _ = binary.Append(head, binary.LittleEndian, part) // all parts have a fixed size
	}
	copy(image, head)
	return append(image, signature...)
}

// bootAssets is what a boot loader hands to the machine.
type bootAssets struct {
	kernel, initramfs []byte
	cmdline           string // "" without a unified kernel image
	signed            bool   // the signature matches
}

// readUKI returns the first profile of a unified kernel image. Like firmware, it rejects sections that overlap in memory or end
// behind the image.
func readUKI(image []byte, arch string) (bootAssets, error) {
	f, err := pe.NewFile(bytes.NewReader(image))
	if err != nil {
		return bootAssets{}, err
	}
	optional, ok := f.OptionalHeader.(*pe.OptionalHeader64)
	if !ok || f.Machine != peMachine(arch) {
		return bootAssets{}, errors.New("not a program for " + arch)
	}

	var sections []file
	first, end := map[string][]byte{}, optional.SizeOfHeaders
	for _, s := range f.Sections {
		data, err := s.Data()
		if err != nil || int(s.VirtualSize) > len(data) || s.VirtualAddress < end || s.VirtualAddress+s.VirtualSize > optional.SizeOfImage {
			return bootAssets{}, fmt.Errorf("section %s is out of bounds", s.Name)
		}
		end, data = s.VirtualAddress+s.VirtualSize, data[:s.VirtualSize]
		sections = append(sections, file{s.Name, data})
		if first[s.Name] == nil {
			first[s.Name] = data
		}
	}
	signed := optional.DataDirectory[pe.IMAGE_DIRECTORY_ENTRY_SECURITY].Size != 0 && bytes.HasSuffix(image, signatureOf(sections))
	return bootAssets{kernel: first[".linux"], initramfs: first[".initrd"], cmdline: string(first[".cmdline"]), signed: signed}, nil
}
