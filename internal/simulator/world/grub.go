package world

import (
	"bytes"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
)

// GrubConfig returns the grub.cfg of a fresh Talos installation (internal/app/machined/pkg/runtime/v1alpha1/bootloader/grub/encode.go).
func GrubConfig(version, cmdline string) []byte {
	return grubMenu{defaultLabel: "A", entries: map[string]grubEntry{"A": {version, grubQuote(cmdline)}}}.encode()
}

// grubMenu is Talos' model of its grub.cfg. The entry labels are A and B.
type grubMenu struct {
	defaultLabel, fallbackLabel string
	entries                     map[string]grubEntry
}

type grubEntry struct {
	version string
	cmdline string // quoted
}

func (m grubMenu) title(label string) string { return label + " - Talos " + m.entries[label].version }

// flipDefault makes the other entry the default and returns the label of the previous default.
func (m *grubMenu) flipDefault() string {
	m.fallbackLabel = m.defaultLabel
	m.defaultLabel = map[string]string{"A": "B", "B": "A"}[m.defaultLabel]
	return m.fallbackLabel
}

func (m grubMenu) encode() []byte {
	b := fmt.Appendf(nil, "set default=%q\n", m.title(m.defaultLabel))
	if m.fallbackLabel != "" {
		b = fmt.Appendf(b, "set fallback=%q\n", m.title(m.fallbackLabel))
	}
	b = append(b, `
set timeout=3

insmod all_video

terminal_input console
terminal_output console

`...)
	for _, label := range slices.Sorted(maps.Keys(m.entries)) {
		b = m.appendEntry(b, m.title(label), label, "")
	}
	return m.appendEntry(b, "Reset Talos installation and return to maintenance mode", m.defaultLabel, " talos.experimental.wipe=system:EPHEMERAL,STATE")
}

func (m grubMenu) appendEntry(b []byte, title, label, extraArgs string) []byte {
	return fmt.Appendf(b, `menuentry "%s" {
  set gfxmode=auto
  set gfxpayload=text
  linux /%[2]s/vmlinuz %[3]s%[4]s
  initrd /%[2]s/initramfs.xz
}
`, title, label, m.entries[label].cmdline, extraArgs)
}

var (
	grubDefaultPattern = regexp.MustCompile(`(?m)^\s*set default="(.*)"\s*$`)
	grubEntryPattern   = regexp.MustCompile(`(?ms)^menuentry "([AB]) - Talos ([^"]+)" \{.*?^\s*linux \S+ ?([^\n]*)$`)
)

// parseGrubMenu extracts the default and the Talos entries from grub.cfg.
func parseGrubMenu(config []byte) grubMenu {
	m := grubMenu{defaultLabel: "A", entries: map[string]grubEntry{}}
	if found := grubDefaultPattern.FindSubmatch(config); found != nil && bytes.HasPrefix(found[1], []byte("B")) {
		m.defaultLabel = "B"
	}
	for _, e := range grubEntryPattern.FindAllSubmatch(config, -1) {
		m.entries[string(e[1])] = grubEntry{string(e[2]), string(e[3])}
	}
	return m
}

// readGrubBoot returns what GRUB would start from a BOOT partition.
func readGrubBoot(boot *Volume) (BootInfo, error) {
	config := boot.Files[grubFile]
	kernel, cmdline, err := parseGrubKernel(config)
	if err != nil {
		return BootInfo{}, err
	}
	label := path.Dir(strings.TrimPrefix(kernel, "/"))
	info, err := ReadKernel(boot.Files[path.Join(label, "vmlinuz")], boot.Files[path.Join(label, "initramfs.xz")], cmdline)
	if err != nil {
		return BootInfo{}, fmt.Errorf("%s: %w: %w", kernel, ErrCorrupt, err)
	}
	info.Loader, info.Entry = LoaderGRUB, label
	return info, nil
}

// grubQuote quotes a kernel command line for grub.cfg as Talos does
// (internal/app/machined/pkg/runtime/v1alpha1/bootloader/grub/quote.go).
func grubQuote(s string) string {
	return regexp.MustCompile("[\\\\{}&$|;<>\"]").ReplaceAllString(s, `\$0`)
}

var (
	grubKernelPattern   = regexp.MustCompile(`(?m)^\s*linux\s+(.*)$`)
	grubVariablePattern = regexp.MustCompile(`^(\{[A-Za-z_0-9]+\}|[A-Za-z_][A-Za-z_0-9]*)`)
)

// parseGrubKernel returns the kernel and arguments of the default entry, or else of the first entry, as GRUB passes them on.
// Unquoted variables expand to nothing. An unquoted operator is a syntax error, which leaves GRUB without a menu (GRUB manual,
// "Shell-like scripting").
func parseGrubKernel(config []byte) (kernel, cmdline string, err error) {
	if chosen := grubDefaultPattern.FindSubmatch(config); chosen != nil {
		if at := bytes.Index(config, fmt.Appendf(nil, "menuentry \"%s\" {", chosen[1])); at >= 0 {
			config = config[at:]
		}
	}
	m := grubKernelPattern.FindSubmatch(config)
	if m == nil {
		return "", "", fmt.Errorf("grub.cfg has no kernel: %w", ErrCorrupt)
	}
	line, err := grubExpand(string(m[1]))
	if err != nil {
		return "", "", err
	}
	kernel, cmdline, _ = strings.Cut(line, " ")
	return kernel, strings.TrimSpace(cmdline), nil
}

func grubExpand(s string) (string, error) {
	var b strings.Builder
	quote := byte(0)
	for i := 0; i < len(s); i++ {
		c := s[i]
		switch {
		case quote == '\'':
			if c == quote {
				quote = 0
				continue
			}
			b.WriteByte(c)
		case c == '\\' && i+1 < len(s):
			i++
			b.WriteByte(s[i])
		case c == '$' && grubVariablePattern.MatchString(s[i+1:]):
			i += len(grubVariablePattern.FindString(s[i+1:]))
		case c == '"' || c == '\'' && quote == 0:
			quote ^= c
		case quote == 0 && c == ';':
			return b.String(), nil
		case quote == 0 && strings.IndexByte("{}|&<>", c) >= 0:
			return "", fmt.Errorf("grub.cfg: syntax error at %q: %w", s[i:], ErrCorrupt)
		default:
			b.WriteByte(c)
		}
	}

	return b.String(), nil
}
