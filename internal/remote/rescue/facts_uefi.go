package rescue

import (
	"regexp"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Patterns for efibootmgr -v. The device path follows the label after a tab. Versions 17 and 18 print more of it on separate,
// indented lines.
var (
	bootEntryPattern    = regexp.MustCompile(`^Boot([0-9A-Fa-f]{4})([* ])\s(.*)$`)
	diskPathPattern     = regexp.MustCompile(`HD\(\d+,GPT,([0-9A-Fa-f-]{36})`)
	loaderPathPattern   = regexp.MustCompile(`(?i)(?:File\(|/)(\\[^)\t]*?\.efi)`)
	networkPathPattern  = regexp.MustCompile(`MAC\(|IPv[46]\(|Uri\(`)
	networkLabelPattern = regexp.MustCompile(`(?i)\bPXE\b|\bIPv?[46]\b|Network|\bHTTP`)
)

func parseUEFI(text string) fleet.UEFI {
	var u fleet.UEFI
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\r\n")
		if m := bootEntryPattern.FindStringSubmatch(line); m != nil {
			u.Entries = append(u.Entries, parseBootEntry(m))
			continue
		}
		name, value, _ := strings.Cut(line, ":")
		value = strings.TrimSpace(value)
		switch name {
		case "BootCurrent":
			u.Current = value
		case "BootNext":
			u.Next = value
		case "BootOrder":
			if value != "" {
				u.Order = strings.Split(value, ",")
			}
		}
	}
	return u
}

func parseBootEntry(match []string) fleet.BootEntry {
	label, path, hasPath := strings.Cut(match[3], "\t")
	e := fleet.BootEntry{Number: match[1], Label: strings.TrimSpace(label), Active: match[2] == "*"}
	e.Network = networkPathPattern.MatchString(path) || !hasPath && networkLabelPattern.MatchString(label)
	if hd := diskPathPattern.FindStringSubmatch(path); hd != nil {
		e.PartUUID = strings.ToLower(hd[1])
	}
	if file := loaderPathPattern.FindStringSubmatch(path); file != nil {
		e.Loader = file[1]
	}
	return e
}
