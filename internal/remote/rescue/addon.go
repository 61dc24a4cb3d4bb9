package rescue

import (
	"bytes"
	"debug/pe"
	"encoding/binary"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// The layout of our addon: headers, .text, .cmdline, each on a page of its own in memory.
const (
	addonPage     = 0x1000
	addonAlign    = 0x200 // in the file
	addonHeaders  = 0x200
	addonPEOffset = 0x40
)

// unsupportedStub is the machine code that runs if the addon is started as a program. It returns EFI_UNSUPPORTED.
var unsupportedStub = map[uint16][]byte{
	pe.IMAGE_FILE_MACHINE_AMD64: {0x48, 0xb8, 3, 0, 0, 0, 0, 0, 0, 0x80, 0xc3},                   // movabs rax, 1<<63|3; ret
	pe.IMAGE_FILE_MACHINE_ARM64: {0x60, 0, 0x80, 0xd2, 0, 0, 0xf0, 0xf2, 0xc0, 0x03, 0x5f, 0xd6}, // mov x0, 3; movk x0, 0x8000, lsl 48; ret
}

// buildAddon returns a systemd-stub addon that appends cmdline to the kernel command line sealed in a unified kernel image. The
// stub loads *.addon.efi from NAME.efi.extra.d/ beside the image since version 254; Talos has had 257 or newer since it began to
// boot this way (1.10). With Secure Boot it loads only signed addons. Source: systemd-stub(7), src/boot/stub.c; siderolabs/pkgs.
//
// An addon is a PE32+ file that the firmware's LoadImage accepts, with the text in a .cmdline section (UAPI specification
// "Unified Kernel Image", "PE Addons"). It matches the unsigned output of `ukify build --cmdline=…`.
func buildAddon(arch fleet.Architecture, cmdline string) []byte {
	machine := uint16(pe.IMAGE_FILE_MACHINE_AMD64)
	if arch == fleet.ARM64 {
		machine = pe.IMAGE_FILE_MACHINE_ARM64
	}
	code := unsupportedStub[machine]
	text := pe.SectionHeader32{
		Name: sectionName(".text"), VirtualSize: uint32(len(code)), VirtualAddress: addonPage,
		SizeOfRawData: alignUp(len(code), addonAlign), PointerToRawData: addonHeaders,
		Characteristics: pe.IMAGE_SCN_CNT_CODE | pe.IMAGE_SCN_MEM_EXECUTE | pe.IMAGE_SCN_MEM_READ,
	}
	args := pe.SectionHeader32{
		Name: sectionName(".cmdline"), VirtualSize: uint32(len(cmdline)), VirtualAddress: 2 * addonPage,
		SizeOfRawData: alignUp(len(cmdline), addonAlign), PointerToRawData: text.PointerToRawData + text.SizeOfRawData,
		Characteristics: pe.IMAGE_SCN_CNT_INITIALIZED_DATA | pe.IMAGE_SCN_MEM_READ,
	}
	optional := pe.OptionalHeader64{
		Magic: 0x20b, SizeOfCode: text.SizeOfRawData, SizeOfInitializedData: args.SizeOfRawData,
		AddressOfEntryPoint: addonPage, BaseOfCode: addonPage, SectionAlignment: addonPage, FileAlignment: addonAlign,
		SizeOfImage: args.VirtualAddress + alignUp(len(cmdline), addonPage), SizeOfHeaders: addonHeaders,
		Subsystem: pe.IMAGE_SUBSYSTEM_EFI_APPLICATION, DllCharacteristics: pe.IMAGE_DLLCHARACTERISTICS_NX_COMPAT | pe.IMAGE_DLLCHARACTERISTICS_DYNAMIC_BASE,
		NumberOfRvaAndSizes: 16, // all unused: the code is position-independent
	}
	header := pe.FileHeader{
		Machine: machine, NumberOfSections: 2, SizeOfOptionalHeader: uint16(binary.Size(optional)),
		Characteristics: pe.IMAGE_FILE_EXECUTABLE_IMAGE | pe.IMAGE_FILE_LINE_NUMS_STRIPPED | pe.IMAGE_FILE_LOCAL_SYMS_STRIPPED | pe.IMAGE_FILE_LARGE_ADDRESS_AWARE,
	}
	dos := make([]byte, addonPEOffset)
	copy(dos, "MZ")
	binary.LittleEndian.PutUint32(dos[0x3c:], addonPEOffset)

	var b bytes.Buffer
	b.Write(dos)
	b.WriteString("PE\x00\x00")
	for _, part := range []any{header, optional, text, args} {
		_ = binary.Write(&b, binary.LittleEndian, part) // cannot fail: fixed sizes, written to memory
	}
	padTo(&b, int(text.PointerToRawData))
	b.Write(code)
	padTo(&b, int(args.PointerToRawData))
	b.WriteString(cmdline)
	padTo(&b, int(args.PointerToRawData+args.SizeOfRawData))
	return b.Bytes()
}

func sectionName(s string) (name [8]byte) {
	copy(name[:], s)
	return name
}

func alignUp(n, alignment int) uint32 { return uint32((n + alignment - 1) / alignment * alignment) }

// padTo appends zeros until b has the given length.
func padTo(b *bytes.Buffer, length int) { b.Write(make([]byte, length-b.Len())) }
