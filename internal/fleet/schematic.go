package fleet

import (
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
)

// Customization is the content of a schematic, in the terms of the image factory.
type Customization struct {
	Extensions    []string // "siderolabs/gvisor"
	KernelArgs    []string // added to Talos' own; "-console" removes the arguments of that name
	Meta          []MetaValue
	Overlay       Overlay // boot support for an arm64 board; zero: none
	Bootloader    string  // dual-boot, sd-boot or grub; "" lets Talos choose
	SecureBoot    SecureBoot
	SectorSize    uint   // of disk images, in bytes; 0 is 512
	MachineConfig string // built into the image, YAML
}

// MetaValue is written into a META key of the image.
type MetaValue struct {
	Key   uint8
	Value string
}

// Overlay names a board's boot support and the container image that holds it.
type Overlay struct {
	Name, Image string
	Options     map[string]any
}

// SecureBoot configures how secure boot images enroll their keys in the firmware.
type SecureBoot struct {
	WellKnownCertificates bool   // also enroll Microsoft's certificates
	EnrollKeys            string // off, manual, if-safe or force; "" is if-safe: automatic only in a VM
}

// Merge returns c combined with more. Lists are extended; META values and single values are replaced.
func (c Customization) Merge(more Customization) Customization {
	c.Extensions = lists.Union(c.Extensions, more.Extensions)
	c.KernelArgs = lists.Union(c.KernelArgs, more.KernelArgs)
	c.Meta = slices.Clone(c.Meta)
	for _, m := range more.Meta {
		c.Meta = append(slices.DeleteFunc(c.Meta, func(have MetaValue) bool { return have.Key == m.Key }), m)
	}

	if more.Overlay.Name != "" {
		c.Overlay = more.Overlay
	}
	if more.Bootloader != "" {
		c.Bootloader = more.Bootloader
	}

	c.SecureBoot.WellKnownCertificates = c.SecureBoot.WellKnownCertificates || more.SecureBoot.WellKnownCertificates
	if more.SecureBoot.EnrollKeys != "" {
		c.SecureBoot.EnrollKeys = more.SecureBoot.EnrollKeys
	}
	if more.SectorSize != 0 {
		c.SectorSize = more.SectorSize
	}

	if more.MachineConfig != "" {
		c.MachineConfig = more.MachineConfig
	}
	return c
}

// VanillaSchematic is the ID of the empty schematic. It is a hash of the content, so it is the same at every image factory.
const VanillaSchematic = "376567988ad370138ad8b2698212367b8edcb69b5fd68c80be1f2ec7d603b4ba"
