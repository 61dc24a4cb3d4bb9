package installer

import (
	"bytes"
	"debug/pe"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
)

const (
	initramfsSection = ".initrd"

	maxSections      = 96
	maxFileAlignment = 64 << 10
	maxHeaderOffset  = 64 << 10
	pe32PlusMagic    = 0x20b
)

// uki is a unified kernel image: a program for UEFI, with kernel, initramfs and arguments in sections. The format of the headers is in
// https://learn.microsoft.com/windows/win32/debug/pe-format.
type uki struct {
	file         *io.SectionReader
	headerOffset int64
	headers      peHeaders
	sections     []pe.SectionHeader32
	initrd       int // index in sections
}

// peHeaders precede the table of sections.
type peHeaders struct {
	Signature [4]byte
	pe.FileHeader
	pe.OptionalHeader64
}

// parseUKI returns an error unless the initramfs can be replaced.
func parseUKI(file *io.SectionReader) (*uki, error) {
	u := &uki{file: file, initrd: -1}
	if err := u.readHeaders(); err != nil {
		return nil, err
	}
	if u.headers.DataDirectory[pe.IMAGE_DIRECTORY_ENTRY_SECURITY].Size != 0 {
		return nil, errSigned
	}
	for i, s := range u.sections {
		switch name := sectionName(s); {
		case name == ".pcrsig", name == ".pcrpkey":
			return nil, errSigned
		case name == initramfsSection && u.initrd >= 0:
			return nil, fmt.Errorf("more than one section %s", name)
		case name == initramfsSection:
			u.initrd = i
		}
	}
	if u.initrd < 0 {
		return nil, fmt.Errorf("no section %s", initramfsSection)
	}
	if err := u.checkLayout(); err != nil {
		return nil, err
	}
	_, err := pe.NewFile(file) // as Talos' installer reads it; only now are its allocations bounded
	return u, err
}

func (u *uki) readHeaders() error {
	var dos struct {
		Magic        [2]byte
		_            [58]byte
		HeaderOffset uint32
	}
	if err := binary.Read(whole(u.file), binary.LittleEndian, &dos); err != nil {
		return err
	}
	if string(dos.Magic[:]) != "MZ" || dos.HeaderOffset > maxHeaderOffset {
		return errors.New("not a UEFI executable")
	}
	u.headerOffset = int64(dos.HeaderOffset)

	r, h := slice(u.file, u.headerOffset, u.file.Size()), &u.headers
	if err := binary.Read(r, binary.LittleEndian, h); err != nil {
		return err
	}
	switch {
	case string(h.Signature[:]) != "PE\x00\x00", h.Magic != pe32PlusMagic, int(h.SizeOfOptionalHeader) != binary.Size(h.OptionalHeader64):
		return errors.New("not a 64-bit UEFI executable")
	case h.PointerToSymbolTable != 0: // Talos' imager rejects a stub with symbols
		return errors.New("it has a symbol table")
	case h.NumberOfSections > maxSections:
		return fmt.Errorf("%d sections", h.NumberOfSections)
	case h.FileAlignment == 0, h.FileAlignment > maxFileAlignment, h.SectionAlignment == 0:
		return fmt.Errorf("alignments of %d and %d bytes", h.FileAlignment, h.SectionAlignment)
	}
	u.sections = make([]pe.SectionHeader32, h.NumberOfSections)
	return binary.Read(r, binary.LittleEndian, u.sections)
}

func sectionName(s pe.SectionHeader32) string { return string(bytes.TrimRight(s.Name[:], "\x00")) }

func (u *uki) headersEnd() int64 {
	return u.headerOffset + int64(binary.Size(u.headers)+binary.Size(u.sections))
}

// checkLayout checks that the sections are in order, in the file and in memory, and that only plain data follows the initramfs. Such data
// can move.
func (u *uki) checkLayout() error {
	h, initrd := u.headers, u.sections[u.initrd]
	fileEnd, memoryEnd := u.headersEnd(), int64(0)
	for i, s := range u.sections {
		if int64(s.VirtualAddress) < memoryEnd || s.SizeOfRawData > 0 && int64(s.PointerToRawData) < fileEnd {
			return fmt.Errorf("section %q does not follow the previous one", sectionName(s))
		}
		if s.NumberOfRelocations > 0 || i >= u.initrd && s.Characteristics&pe.IMAGE_SCN_MEM_EXECUTE != 0 {
			return fmt.Errorf("section %q has code that cannot be moved", sectionName(s))
		}
		memoryEnd = int64(s.VirtualAddress) + int64(s.VirtualSize)
		if i == u.initrd {
			memoryEnd = int64(s.VirtualAddress) + alignUp(int64(s.VirtualSize), int64(h.SectionAlignment))
		}
		if s.SizeOfRawData > 0 {
			fileEnd = int64(s.PointerToRawData) + int64(s.SizeOfRawData)
		}
	}
	if fileEnd > u.file.Size() || memoryEnd > int64(h.SizeOfImage) || initrd.VirtualSize == 0 || initrd.VirtualSize > initrd.SizeOfRawData {
		return errors.New("a section is incomplete")
	}

	for i, d := range h.DataDirectory {
		if d.Size != 0 && int64(d.VirtualAddress)+int64(d.Size) > int64(initrd.VirtualAddress) {
			return fmt.Errorf("data directory %d is not before section %s", i, initramfsSection)
		}
	}
	return nil
}

// initramfs returns the contents of the section, without its padding.
func (u *uki) initramfs() *io.SectionReader {
	s := u.sections[u.initrd]
	return io.NewSectionReader(u.file, int64(s.PointerToRawData), int64(s.VirtualSize))
}

// withInitramfs returns the file with another initramfs. The sections behind it move, in the file and in memory.
func (u *uki) withInitramfs(initramfs concatenation) (concatenation, error) {
	h, sections, old := u.headers, slices.Clone(u.sections), u.sections[u.initrd]
	size, oldEnd := initramfs.size(), int64(old.PointerToRawData)+int64(old.SizeOfRawData)
	padded := alignUp(size, int64(h.FileAlignment))
	fileShift := padded - int64(old.SizeOfRawData)
	memoryShift := alignUp(size, int64(h.SectionAlignment)) - alignUp(int64(old.VirtualSize), int64(h.SectionAlignment))
	if u.file.Size()+fileShift > math.MaxUint32 || int64(h.SizeOfImage)+memoryShift > math.MaxUint32 {
		return nil, fmt.Errorf("%s would be larger than 4 GiB", ukiName)
	}

	// A shift is negative if an earlier build added more. The sums then wrap around to the right values.
	sections[u.initrd].VirtualSize, sections[u.initrd].SizeOfRawData = uint32(size), uint32(padded)
	for i := u.initrd + 1; i < len(sections); i++ {
		sections[i].VirtualAddress += uint32(memoryShift)
		if int64(sections[i].PointerToRawData) >= oldEnd {
			sections[i].PointerToRawData += uint32(fileShift)
		}
	}
	h.SizeOfInitializedData += uint32(fileShift)
	h.SizeOfImage += uint32(memoryShift)
	h.CheckSum = 0 // firmware ignores it

	var headers bytes.Buffer
	if err := errors.Join(binary.Write(&headers, binary.LittleEndian, h), binary.Write(&headers, binary.LittleEndian, sections)); err != nil {
		return nil, err
	}
	before := concatenation{slice(u.file, 0, u.headerOffset), fromBytes(headers.Bytes()), slice(u.file, u.headersEnd(), int64(old.PointerToRawData))}
	after := concatenation{fromBytes(make([]byte, padded-size)), slice(u.file, oldEnd, u.file.Size())}
	return slices.Concat(before, initramfs, after), nil
}
