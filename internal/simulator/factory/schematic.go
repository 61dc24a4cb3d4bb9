package factory

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"net/http"

	"github.com/siderolabs/talos/pkg/machinery/imager/imageropts"
	"go.yaml.in/yaml/v4"
)

// Schematic describes an image. Its fields are in the order of image-factory v1.5.0 pkg/schematic, which matters because the ID
// is the hash of the canonical YAML. That version's module cannot be used here, and the older usable one lacks
// embeddedMachineConfiguration, diskImage and enrollKeys.
type Schematic struct {
	Owner         string        `yaml:"owner,omitempty"`
	Overlay       Overlay       `yaml:"overlay,omitempty"`
	Customization Customization `yaml:"customization"`
}

type Customization struct {
	EmbeddedMachineConfiguration string                    `yaml:"embeddedMachineConfiguration,omitempty"`
	ExtraKernelArgs              []string                  `yaml:"extraKernelArgs,omitempty"`
	Meta                         []MetaValue               `yaml:"meta,omitempty"`
	SystemExtensions             SystemExtensions          `yaml:"systemExtensions,omitempty"`
	Bootloader                   imageropts.BootloaderKind `yaml:"bootloader,omitempty"`
	SecureBoot                   SecureBoot                `yaml:"secureboot,omitempty"`
	DiskImage                    DiskImage                 `yaml:"diskImage,omitempty"`
}

// MetaValue is written into META.
type MetaValue struct {
	Key   uint8  `yaml:"key"`
	Value string `yaml:"value"`
}

type SystemExtensions struct {
	OfficialExtensions []string `yaml:"officialExtensions,omitempty"`
}

type Overlay struct {
	Image   string         `yaml:"image"`
	Name    string         `yaml:"name"`
	Options map[string]any `yaml:"options,omitempty"`
}

type SecureBoot struct {
	EnrollKeys                   string `yaml:"enrollKeys,omitempty"`
	IncludeWellKnownCertificates bool   `yaml:"includeWellKnownCertificates,omitempty"`
}

type DiskImage struct {
	SectorSize uint `yaml:"sectorSize,omitempty"`
}

// parseSchematic parses a posted schematic and rejects unknown fields. Like the real factory, it ignores everything after the
// first YAML document.
func parseSchematic(text []byte) (Schematic, error) {
	var s Schematic
	dec := yaml.NewDecoder(bytes.NewReader(text))
	dec.KnownFields(true)
	if err := dec.Decode(&s); err != nil {
		return s, httpError{http.StatusBadRequest, err.Error()}
	}
	if s.Owner != "" {
		return s, httpError{http.StatusBadRequest, "owner field is only supported in Enterprise edition"}
	}
	return s, nil
}

// canonical returns the schematic's ID and the canonical YAML that the ID hashes.
func (s Schematic) canonical() (id string, text []byte, err error) {
	if text, err = yaml.Marshal(&s); err != nil {
		return "", nil, err
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:]), text, nil
}
