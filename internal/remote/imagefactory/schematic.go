package imagefactory

import (
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/imager/imageropts"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// document mirrors the factory's schematic type. Field order matters, because the ID is the hash of the canonical YAML
// (image-factory v1.5.0 pkg/schematic). We cannot import that version, which needs alphas of Talos' machinery. The version we
// import lacks embeddedMachineConfiguration, diskImage and enrollKeys.
type document struct {
	Owner         string        `yaml:"owner,omitempty"`
	Overlay       overlay       `yaml:"overlay,omitempty"`
	Customization customization `yaml:"customization"`
}

type overlay struct {
	Image   string         `yaml:"image"`
	Name    string         `yaml:"name"`
	Options map[string]any `yaml:"options,omitempty"`
}

type customization struct {
	EmbeddedMachineConfiguration string                    `yaml:"embeddedMachineConfiguration,omitempty"`
	ExtraKernelArgs              []string                  `yaml:"extraKernelArgs,omitempty"`
	Meta                         []metaValue               `yaml:"meta,omitempty"`
	SystemExtensions             systemExtensions          `yaml:"systemExtensions,omitempty"`
	Bootloader                   imageropts.BootloaderKind `yaml:"bootloader,omitempty"`
	SecureBoot                   secureBoot                `yaml:"secureboot,omitempty"`
	DiskImage                    diskImage                 `yaml:"diskImage,omitempty"`
}

type metaValue struct {
	Key   uint8  `yaml:"key"`
	Value string `yaml:"value"`
}

type systemExtensions struct {
	OfficialExtensions []string `yaml:"officialExtensions,omitempty"`
}

type secureBoot struct {
	EnrollKeys                   string `yaml:"enrollKeys,omitempty"`
	IncludeWellKnownCertificates bool   `yaml:"includeWellKnownCertificates,omitempty"`
}

type diskImage struct {
	SectorSize uint `yaml:"sectorSize,omitempty"`
}

// ParseSchematic returns the customization that a schematic describes. Empty YAML is the vanilla schematic.
func ParseSchematic(yaml string) (fleet.Customization, error) {
	d, err := parseDocument(yaml)
	if err != nil {
		return fleet.Customization{}, err
	}
	c := fleet.Customization{
		Extensions: d.Customization.SystemExtensions.OfficialExtensions,
		KernelArgs: d.Customization.ExtraKernelArgs,
		Overlay:    fleet.Overlay{Name: d.Overlay.Name, Image: d.Overlay.Image, Options: d.Overlay.Options},
		SecureBoot: fleet.SecureBoot{
			WellKnownCertificates: d.Customization.SecureBoot.IncludeWellKnownCertificates,
			EnrollKeys:            d.Customization.SecureBoot.EnrollKeys,
		},
		SectorSize:    d.Customization.DiskImage.SectorSize,
		MachineConfig: d.Customization.EmbeddedMachineConfiguration,
	}
	for _, m := range d.Customization.Meta {
		c.Meta = append(c.Meta, fleet.MetaValue(m))
	}
	if d.Customization.Bootloader != imageropts.BootLoaderKindNone {
		c.Bootloader = d.Customization.Bootloader.String()
	}
	return c, nil
}

// FormatSchematic returns the schematic for c in the canonical form that the factory hashes.
func FormatSchematic(c fleet.Customization) (string, error) {
	d := document{
		Overlay: overlay{Name: c.Overlay.Name, Image: c.Overlay.Image, Options: c.Overlay.Options},
		Customization: customization{
			EmbeddedMachineConfiguration: c.MachineConfig,
			ExtraKernelArgs:              c.KernelArgs,
			SystemExtensions:             systemExtensions{c.Extensions},
			SecureBoot:                   secureBoot{c.SecureBoot.EnrollKeys, c.SecureBoot.WellKnownCertificates},
			DiskImage:                    diskImage{c.SectorSize},
		},
	}
	for _, m := range c.Meta {
		d.Customization.Meta = append(d.Customization.Meta, metaValue(m))
	}
	if c.Bootloader != "" && c.Bootloader != "auto" {
		kind, err := imageropts.BootloaderKindString(c.Bootloader)
		if err != nil {
			return "", fleet.Errorf(fleet.Invalid, "schematic: invalid bootloader %q", c.Bootloader).WithHint("use auto, dual-boot, sd-boot or grub")
		}
		d.Customization.Bootloader = kind
	}
	text, err := d.canonicalYAML()
	return string(text), err
}

func (d *document) canonicalYAML() ([]byte, error) { return yaml.Marshal(d) }

func (d *document) id() (string, error) {
	text, err := d.canonicalYAML()
	if err != nil {
		return "", err
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:]), nil
}

// ValidateSchematic rejects a schematic that is malformed, has unknown fields or unusable values, or would publish a secret.
// Empty YAML is the vanilla schematic.
func (c *Client) ValidateSchematic(yaml string) error {
	d, err := parseDocument(yaml)
	if err != nil {
		return err
	}
	if err := d.checkNoSecrets(); err != nil {
		return err
	}
	return d.validateValues()
}

// SchematicID computes a schematic's ID locally. The factory serves the schematic only after CreateSchematic.
func (c *Client) SchematicID(yaml string) (string, error) {
	d, err := parseDocument(yaml)
	if err != nil {
		return "", err
	}
	return d.id()
}

// WithKernelArg returns the schematic with the kernel argument arg (name=value) added. It replaces all arguments of the same
// name, because a schematic must not decide where a server gets its config.
func (c *Client) WithKernelArg(yaml, arg string) (string, error) {
	d, err := parseDocument(yaml)
	if err != nil {
		return "", err
	}
	name, _, _ := strings.Cut(arg, "=")
	args := slices.DeleteFunc(d.Customization.ExtraKernelArgs, func(have string) bool {
		return have == name || strings.HasPrefix(have, name+"=")
	})
	d.Customization.ExtraKernelArgs = append(args, arg)
	out, err := d.canonicalYAML()
	return string(out), err
}

const schematicDocsHint = "see https://docs.siderolabs.com/talos/latest/platform-specific-installations/boot-assets for the schematic format"

// parseDocument parses strictly: it allows one YAML document and no unknown fields.
func parseDocument(text string) (*document, error) {
	d := &document{}
	if isBlankYAML(text) {
		return d, nil
	}
	if err := yamlnode.UnmarshalStrict(text, d, yamlnode.File); err != nil {
		return nil, wrapParseError(err)
	}

	// The factory's parser silently drops everything after the first document.
	documents := 0
	for _, err := range yamlnode.NewParser(yamlnode.File).Documents(text) {
		if err != nil {
			return nil, wrapParseError(err)
		}
		if documents++; documents > 1 {
			return nil, fleet.Errorf(fleet.Invalid, "schematic: more than one YAML document").WithHint(schematicDocsHint)
		}
	}

	if d.Owner != "" {
		return nil, fleet.Errorf(fleet.Invalid, "schematic: owner: requires an authenticated factory, which talos-manager does not support").WithHint("remove it")
	}
	return d, nil
}

var unknownFieldPattern = regexp.MustCompile(`(line [0-9]+): field (\S+) not found in type`)

// wrapParseError wraps a YAML error and suggests a similar name for an unknown field.
func wrapParseError(err error) error {
	found := unknownFieldPattern.FindStringSubmatch(err.Error())
	if found == nil {
		return fleet.Errorf(fleet.Invalid, "schematic: %w", err).WithHint(schematicDocsHint)
	}
	known := []string{
		"overlay", "image", "name", "options", "customization", "embeddedMachineConfiguration", "extraKernelArgs", "meta", "key", "value",
		"systemExtensions", "officialExtensions", "bootloader", "secureboot", "includeWellKnownCertificates", "enrollKeys", "diskImage", "sectorSize",
	}
	e := fleet.Errorf(fleet.Invalid, "schematic: %s: unknown field %s", found[1], found[2])
	if similar := fleet.SimilarWords(found[2], known); len(similar) > 0 {
		return e.WithHint("use %s", strings.Join(similar, " or "))
	}
	return e.WithHint(schematicDocsHint)
}

// isBlankYAML reports whether text has nothing but comments or a null.
func isBlankYAML(text string) bool {
	var v any
	return yamlnode.Unmarshal([]byte(text), &v, yamlnode.File) == nil && v == nil
}
