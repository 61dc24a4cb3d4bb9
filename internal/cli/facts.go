package cli

import (
	"cmp"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/talos-manager/talos-manager/client"
)

// maxTextWidth is the width of descriptions. Terminals have 80 columns, and longer lines are hard to read.
const maxTextWidth = 80

// writeFacts adds a server's hardware facts and install history to t.
func writeFacts(t *table, s client.Server) {
	if i := s.Installed; i != nil {
		t.field("installed", fmt.Sprintf("%s, for cluster %s, %s", cmp.Or(i.Serial, i.Disk, "on a disk without a serial number"), cmp.Or(i.Cluster, "unknown"), t.ago(i.At)))
	}
	if l := s.Lost; l != nil {
		t.field("given up", fmt.Sprintf("as node %s (%s) of %s, %s", l.Hostname, l.Role, cmp.Or(l.Cluster, "an unknown cluster"), t.ago(l.At)))
	}
	t.field("UUID for Talos", s.UUIDOverride)
	if f := s.Facts; s.RanAs != "" && (f == nil || s.RanAs != cmp.Or(s.UUIDOverride, f.UUID)) {
		t.field("Talos ran as", s.RanAs)
	}

	t.field("host keys", strings.Join(s.HostKeys, " "))
	f := s.Facts
	if f == nil {
		t.field("facts", "none yet: talos-manager server "+factsCommandFor(s)+" "+s.Arg())
		return
	}

	t.field("facts of", t.ago(f.At))
	t.field("UUID", f.UUID)
	writeMachineFacts(t, *f)
	t.block("interfaces", alignColumns(mapSlice(f.NICs, nicRow)))
	for _, d := range f.Disks {
		t.block("disk "+d.Name, formatDisk(d))
	}

	t.block("arrays", alignColumns(mapSlice(f.Arrays, arrayRow)))
	t.block("boot menu", alignColumns(mapSlice(f.BootEntries, bootRow)))
	t.block("found changed", strings.Join(mapSlice(s.Changes, func(c client.Change) string {
		return wrapText(c.At.Local().Format(layoutWithZone)+"  "+c.Text, maxTextWidth-2)
	}), "\n"))
	t.block("UUID problem", wrapText(s.UUIDProblem, maxTextWidth-2))
	t.block("mail to the provider", s.UUIDMail)
}

// factsCommandFor returns the subcommand that collects this server's facts.
func factsCommandFor(s client.Server) string {
	if s.Provider == client.Manual {
		return "probe"
	}
	return "rescue"
}

func writeMachineFacts(t *table, f client.Facts) {
	t.field("machine", strings.Join(strings.Fields(f.Manufacturer+" "+f.Product+" "+f.Serial), " "))
	if b := f.Board; b != nil {
		t.field("board", strings.Join(strings.Fields(b.Vendor+" "+b.Product+" "+b.Serial), " "))
	}

	firmware := f.Firmware
	if f.SecureBoot {
		firmware += ", secure boot"
	}
	t.field("firmware", firmware)
	t.field("CPU", fmt.Sprintf("%s, %d cores", cmp.Or(f.CPU, "unknown"), f.Cores))
	t.field("memory", formatBytes(f.MemoryBytes))
	gateway := strings.Join(strings.Fields(f.Gateway+" "+f.Gateway6), ", ")
	if gateway != "" && f.DHCP {
		gateway += " (DHCP)"
	}

	t.field("gateway", gateway)
	if offset := secondsToDuration(f.ClockOffset); offset.Abs() > 10*time.Second {
		direction := "ahead"
		if offset < 0 {
			direction = "behind"
		}
		t.field("clock", formatDuration(offset.Abs())+" "+direction)
	}
	t.field("lacks programs", strings.Join(f.MissingTools, " "))
}

func nicRow(n client.NIC) []string {
	link := "no link"
	switch {
	case !n.Up:
		link = "down"
	case n.SpeedMbit > 0:
		link = fmt.Sprintf("%d Mbit/s", n.SpeedMbit)
	case n.Link:
		link = "link"
	}
	return append([]string{n.Name, n.MAC, link}, strings.Join(n.Addresses, " "))
}

// formatDisk describes a disk's identity and contents.
func formatDisk(d client.Disk) string {
	kind := strings.TrimSpace(d.Transport)
	if d.Rotational {
		kind += " hard disk"
	}
	lines := []string{strings.Join(strings.Fields(strings.Join([]string{formatBytes(d.SizeBytes), kind, d.Model}, " ")), " ")}
	id := cmp.Or(d.ID, "(no identity: it cannot be named in an assignment)")
	if d.Serial != "" && d.ID != "serial:"+d.Serial {
		id += "  serial number " + d.Serial
	}
	lines = append(lines, id)
	if d.Talos != "" {
		lines = append(lines, wrapText(d.Talos, maxTextWidth-2))
	}

	switch {
	case len(d.Partitions) > 0:
		lines = append(lines, alignColumns(mapSlice(d.Partitions, partitionRow)))
	case len(d.Contents) > 0:
		lines = append(lines, wrapText(strings.Join(d.Contents, ", "), maxTextWidth-2))
	case d.BeforeInstall:
		lines = append(lines, "blank before the last install")
	default:
		lines = append(lines, "blank")
	}

	return strings.Join(lines, "\n")
}

func partitionRow(p client.Partition) []string {
	what := strings.TrimSpace(p.FSType + " " + p.FSLabel)
	if p.MountedAt != "" {
		what += " at " + p.MountedAt
	}
	if len(p.Loaders) > 0 {
		what += " with " + strings.Join(p.Loaders, ", ")
	}
	return []string{fmt.Sprint(p.Number), cmp.Or(p.Label, "-"), formatBytes(p.SizeBytes), strings.TrimSpace(what)}
}

func arrayRow(a client.Array) []string {
	state := "not running"
	if a.Active {
		state = "running"
	}
	if a.Missing > 0 {
		state += fmt.Sprintf(", %d members missing", a.Missing)
	}
	return []string{strings.TrimSpace(a.Kind + " " + a.Level), a.Name, "on " + strings.Join(a.Members, " "), state}
}

func bootRow(e client.BootEntry) []string {
	var notes []string
	if e.Current {
		notes = append(notes, "booted now")
	}
	if e.Next {
		notes = append(notes, "next boot")
	}
	if !e.Active {
		notes = append(notes, "off")
	}
	return []string{e.Number, e.Label, strings.Join(notes, ", "), e.Loader}
}

func alignColumns(rows [][]string) string {
	var widths []int
	for _, r := range rows {
		for i, c := range r {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], utf8.RuneCountInString(c))
		}
	}
	var lines []string
	for _, r := range rows {
		line := ""
		for i, c := range r {
			if widths[i] > 0 {
				line += fmt.Sprintf("%-*s  ", widths[i], c)
			}
		}
		lines = append(lines, strings.TrimRight(line, " "))
	}
	return strings.Join(lines, "\n")
}

func wrapText(text string, width int) string { return wrapWords(text, width, strings.Fields) }

// wrapHint wraps a hint without breaking commands, so that they can be copied from the terminal in one piece.
func wrapHint(hint string, width int) string {
	return wrapWords("hint: "+hint, width, splitKeepingCommands)
}

// splitKeepingCommands splits text into words, but treats a talos-manager command as one word. A command ends at the next
// unquoted punctuation.
func splitKeepingCommands(text string) (words []string) {
	inside, quoted := false, false
	for _, word := range strings.Fields(text) {
		if inside {
			words[len(words)-1] += " " + word
		} else {
			words = append(words, word)
			inside = strings.TrimLeft(word, "(`") == "talos-manager"
		}
		quoted = quoted != (strings.Count(word, "'")%2 == 1)
		inside = inside && (quoted || !strings.ContainsAny(word[len(word)-1:], ".,;:)`"))
	}
	return words
}

func wrapWords(text string, width int, split func(string) []string) string {
	var lines []string
	for paragraph := range strings.SplitSeq(text, "\n") {
		line := ""
		for _, word := range split(paragraph) {
			if line != "" && utf8.RuneCountInString(line)+1+utf8.RuneCountInString(word) > width {
				lines, line = append(lines, line), ""
			}
			line = strings.TrimLeft(line+" "+word, " ")
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "\n")
}
