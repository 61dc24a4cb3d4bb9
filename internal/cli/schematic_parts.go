package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

// schematicFlags holds the flags that describe a schematic.
type schematicFlags struct {
	file, yaml                                      string
	extensions, kernelArgs, withoutKernelArgs, meta []string
	overlay, overlayImage                           string
	overlayOptions                                  []string
	bootloader, enrollKeys                          string
	wellKnownCerts                                  bool
	sectorSize                                      uint
	machineConfig                                   string
	talosVersion                                    string
	unchecked                                       bool
}

func (p *program) addSchematicFlags(cmd *cobra.Command) *schematicFlags {
	var o schematicFlags
	f := cmd.Flags()
	f.StringVarP(&o.file, "file", "f", "", "customization file, - for stdin")
	f.StringVar(&o.yaml, "yaml", "", "customization as inline YAML")
	markInputFlags(f, "yaml")
	f.StringArrayVar(&o.extensions, "extension", nil, "official extension, gvisor or siderolabs/gvisor (repeatable)")
	f.StringArrayVar(&o.kernelArgs, "kernel-arg", nil, "kernel argument to add, NAME=VALUE (repeatable)")
	f.StringArrayVar(&o.withoutKernelArgs, "without-kernel-arg", nil, "name of a default Talos kernel argument to omit (repeatable)")
	f.StringArrayVar(&o.meta, "meta", nil, "KEY=VALUE or KEY=@FILE to write into META, 0xc=text (repeatable)")
	f.StringVar(&o.overlay, "overlay", "", "overlay for an arm64 board, such as rpi_generic")
	f.StringVar(&o.overlayImage, "overlay-image", "", "overlay image; default: the Image Factory's")
	f.StringArrayVar(&o.overlayOptions, "overlay-option", nil, "NAME=VALUE or NAME=@FILE, a value in YAML (repeatable)")
	f.StringVar(&o.bootloader, "bootloader", "", "auto, dual-boot, sd-boot or grub")
	f.StringVar(&o.enrollKeys, "secureboot-enroll-keys", "", "Secure Boot key enrollment: off, manual, if-safe or force")
	f.BoolVar(&o.wellKnownCerts, "secureboot-well-known-certs", false, "also enroll Microsoft's certificates")
	f.UintVar(&o.sectorSize, "sector-size", 0, "sector size of the disk image: 512 or 4096 bytes")
	f.StringVar(&o.machineConfig, "machine-config", "", "config documents to embed in the image, without secrets: YAML or @FILE")
	f.StringVar(&o.talosVersion, "talos-version", "", "Talos version to check extensions and overlays against")
	f.BoolVar(&o.unchecked, "unchecked", false, "save even if the Image Factory lacks a part or is unreachable")
	must(cmd.MarkFlagFilename("file", "yaml", "yml"))
	p.completeFlag(cmd, "extension", extensionNames)
	p.completeFlag(cmd, "overlay", overlayNames)
	completeFlagValues(cmd, "bootloader", "auto", "dual-boot", "sd-boot", "grub")
	completeFlagValues(cmd, "secureboot-enroll-keys", "off", "manual", "if-safe", "force")

	return &o
}

func extensionNames(ctx context.Context, c *client.Client) ([]string, error) {
	l, err := c.Extensions(ctx, client.FactoryFilter{})
	return lists.Map(l.Items, func(e client.Extension) string { return e.Name + "\t" + strings.TrimSpace(e.Description) }), err
}

func overlayNames(ctx context.Context, c *client.Client) ([]string, error) {
	l, err := c.Overlays(ctx, client.FactoryFilter{})
	return lists.Map(l.Items, func(o client.OfficialOverlay) string { return o.Name + "\t" + o.Image }), err
}

// hasYAML reports whether --yaml or --file was given.
func (f *schematicFlags) hasYAML(cmd *cobra.Command) bool {
	return cmd.Flags().Changed("yaml") || cmd.Flags().Changed("file")
}

// read returns the YAML and the parts that the flags describe. parts is nil if no part flag was given.
func (f *schematicFlags) read(p *program, cmd *cobra.Command) (text string, parts *client.SchematicParts, err error) {
	if cmd.Flags().Changed("yaml") && cmd.Flags().Changed("file") {
		return "", nil, &term.UsageError{Text: cmd.CommandPath() + ": specify either --file or --yaml", Hint: cmd.UseLine()}
	}
	text = f.yaml
	if f.file != "" {
		if text, err = p.readFlagFile("file", f.file); err != nil {
			return "", nil, err
		}
	}

	given := false
	for _, flag := range []string{
		"extension", "kernel-arg", "without-kernel-arg", "meta", "overlay", "overlay-image", "overlay-option", "bootloader",
		"secureboot-enroll-keys", "secureboot-well-known-certs", "sector-size", "machine-config",
	} {
		given = given || cmd.Flags().Changed(flag)
	}

	if !given {
		return text, nil, nil
	}
	parts = &client.SchematicParts{Extensions: f.extensions, KernelArgs: slices.Clone(f.kernelArgs), Bootloader: f.bootloader, SectorSize: f.sectorSize}
	for _, name := range f.withoutKernelArgs {
		parts.KernelArgs = append(parts.KernelArgs, "-"+strings.TrimPrefix(name, "-"))
	}

	if f.wellKnownCerts || f.enrollKeys != "" {
		parts.SecureBoot = &client.SecureBoot{WellKnownCertificates: f.wellKnownCerts, EnrollKeys: f.enrollKeys}
	}
	if parts.MachineConfig, err = p.readFlagText("machine-config", f.machineConfig); err != nil {
		return "", nil, err
	}

	if parts.Meta, err = f.readMeta(p); err != nil {
		return "", nil, err
	}
	parts.Overlay, err = f.readOverlay(p)
	return text, parts, err
}

func (f *schematicFlags) readMeta(p *program) ([]client.MetaValue, error) {
	var all []client.MetaValue
	for _, m := range f.meta {
		name, value, ok := strings.Cut(m, "=")
		key, err := parseMetaKey(name)
		if err != nil || !ok {
			return nil, &term.UsageError{Text: fmt.Sprintf("--meta: %q is not of the form KEY=VALUE with a KEY from 1 to 255", name), Hint: "--meta 0xc=text"}
		}
		if value, err = p.readFlagText("meta", value); err != nil {
			return nil, err
		}
		all = append(all, client.MetaValue{Key: key, Value: value})
	}
	return all, nil
}

// parseMetaKey parses a key from 1 to 255, such as 10, 0xa or 0x0a.
func parseMetaKey(text string) (uint8, error) {
	n, err := strconv.ParseUint(text, 0, 8)
	if err == nil && n == 0 {
		err = strconv.ErrRange
	}
	return uint8(n), err
}

func (f *schematicFlags) readOverlay(p *program) (*client.Overlay, error) {
	if f.overlay == "" {
		if f.overlayImage != "" || len(f.overlayOptions) > 0 {
			return nil, &term.UsageError{Text: "--overlay is missing: an overlay image or option requires it", Hint: "--overlay rpi_generic; talos-manager schematic overlays lists them"}
		}
		return nil, nil
	}

	v := &client.Overlay{Name: f.overlay, Image: f.overlayImage}
	for _, option := range f.overlayOptions {
		name, value, ok := strings.Cut(option, "=")
		if !ok || name == "" {
			return nil, &term.UsageError{Text: fmt.Sprintf("--overlay-option: %q is not of the form NAME=VALUE", option), Hint: "--overlay-option configTxt=@config.txt"}
		}
		text, err := p.readFlagText("overlay-option", value)
		if err != nil {
			return nil, err
		}
		var parsed any = text // a file's content is always a string
		if !strings.HasPrefix(value, "@") {
			if err := yamlnode.Unmarshal([]byte(text), &parsed, yamlnode.File); err != nil || parsed == nil {
				parsed = text
			}
		}
		if v.Options == nil {
			v.Options = map[string]any{}
		}
		v.Options[name] = parsed
	}

	return v, nil
}

// mergeSchematicParts merges src into dst. It extends lists and replaces single values.
func mergeSchematicParts(dst, src *client.SchematicParts) {
	full := func(name string) string {
		if strings.Contains(name, "/") {
			return name
		}
		return "siderolabs/" + name
	}
	for _, name := range src.Extensions {
		if name = full(name); !slices.Contains(dst.Extensions, name) {
			dst.Extensions = append(dst.Extensions, name)
		}
	}

	for _, arg := range src.KernelArgs {
		if !slices.Contains(dst.KernelArgs, arg) {
			dst.KernelArgs = append(dst.KernelArgs, arg)
		}
	}

	for _, m := range src.Meta {
		dst.Meta = append(slices.DeleteFunc(dst.Meta, func(existing client.MetaValue) bool { return existing.Key == m.Key }), m)
	}
	if src.Overlay != nil {
		dst.Overlay = src.Overlay
	}

	if src.SecureBoot != nil {
		dst.SecureBoot = src.SecureBoot
	}
	dst.Bootloader = cmp.Or(src.Bootloader, dst.Bootloader)
	dst.MachineConfig = cmp.Or(src.MachineConfig, dst.MachineConfig)

	if src.SectorSize != 0 {
		dst.SectorSize = src.SectorSize
	}
}

// schematicRemoveFlags holds the flags that remove parts from a schematic.
type schematicRemoveFlags struct {
	extensions, kernelArgs, meta       []string
	overlay, secureBoot, machineConfig bool
}

func addSchematicRemoveFlags(cmd *cobra.Command) *schematicRemoveFlags {
	var o schematicRemoveFlags
	f := cmd.Flags()
	f.StringArrayVar(&o.extensions, "remove-extension", nil, "extension to remove (repeatable)")
	f.StringArrayVar(&o.kernelArgs, "remove-kernel-arg", nil, "kernel argument to remove: NAME=VALUE, or NAME for all values (repeatable)")
	f.StringArrayVar(&o.meta, "remove-meta", nil, "META key to remove (repeatable)")
	f.BoolVar(&o.overlay, "remove-overlay", false, "remove the overlay")
	f.BoolVar(&o.secureBoot, "remove-secureboot", false, "remove the Secure Boot settings")
	f.BoolVar(&o.machineConfig, "remove-machine-config", false, "remove the embedded config documents")
	return &o
}

func (f *schematicRemoveFlags) anyGiven() bool {
	return len(f.extensions)+len(f.kernelArgs)+len(f.meta) > 0 || f.overlay || f.secureBoot || f.machineConfig
}

// removeFrom removes the parts from v. A part that is not there is an error, because the user must have meant another.
func (f *schematicRemoveFlags) removeFrom(schematic string, v *client.SchematicParts) error {
	missing := func(what, name string) error {
		return &term.UsageError{Text: fmt.Sprintf("schematic update: it has no %s %s", what, name), Hint: "talos-manager schematic show " + schematic + " lists its contents"}
	}
	for _, name := range f.extensions {
		left := slices.DeleteFunc(slices.Clone(v.Extensions), func(existing string) bool { return existing == name || existing == "siderolabs/"+name })
		if len(left) == len(v.Extensions) {
			return missing("extension", name)
		}
		v.Extensions = left
	}

	for _, arg := range f.kernelArgs {
		left := slices.DeleteFunc(slices.Clone(v.KernelArgs), func(existing string) bool { return existing == arg || strings.HasPrefix(existing, arg+"=") })
		if len(left) == len(v.KernelArgs) {
			return missing("kernel argument", arg)
		}
		v.KernelArgs = left
	}

	for _, name := range f.meta {
		key, err := parseMetaKey(name)
		left := slices.DeleteFunc(slices.Clone(v.Meta), func(existing client.MetaValue) bool { return err == nil && existing.Key == key })
		if len(left) == len(v.Meta) {
			return missing("META key", name)
		}
		v.Meta = left
	}

	if f.overlay {
		v.Overlay = nil
	}
	if f.secureBoot {
		v.SecureBoot = nil
	}

	if f.machineConfig {
		v.MachineConfig = ""
	}
	return nil
}
