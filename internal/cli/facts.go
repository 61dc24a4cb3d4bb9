package cli

import (
	"cmp"
	"fmt"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// writeFacts adds a server's hardware facts and install history to t.
func writeFacts(t *term.Table, s client.Server) {
	if i := s.Installed; i != nil {
		t.Field("installed", fmt.Sprintf("%s, for cluster %s, %s", cmp.Or(i.Serial, i.Disk, "on a disk without a serial number"), cmp.Or(i.Cluster, "unknown"), t.Ago(i.At)))
	}
	if l := s.Lost; l != nil {
		t.Field("detached", fmt.Sprintf("as node %s (%s) of %s, %s", l.Hostname, l.Role, cmp.Or(l.Cluster, "an unknown cluster"), t.Ago(l.At)))
	}
	t.Field("UUID override", s.UUIDOverride)
	if f := s.Facts; s.RanAs != "" && (f == nil || s.RanAs != cmp.Or(s.UUIDOverride, f.UUID)) {
		t.Field("last Talos UUID", s.RanAs)
	}

	t.Field("host keys", strings.Join(s.HostKeys, " "))
	f := s.Facts
	if f == nil {
		t.Field("facts", "none yet: talos-manager server "+factsCommandFor(s)+" "+s.Arg())
		return
	}

	t.Field("facts collected", t.Ago(f.At))
	t.Field("UUID", f.UUID)
	writeMachineFacts(t, *f)
	t.Block("interfaces", alignColumns(lists.Map(f.NICs, nicRow)))
	for _, d := range f.Disks {
		t.Block("disk "+d.Name, formatDisk(d))
	}

	t.Block("arrays", alignColumns(lists.Map(f.Arrays, arrayRow)))
	t.Block("boot menu", alignColumns(lists.Map(f.BootEntries, bootRow)))
	t.Block("detected changes", strings.Join(lists.Map(s.Changes, func(c client.Change) string {
		return term.WrapText(c.At.Local().Format(term.LayoutWithZone)+"  "+c.Text, term.MaxTextWidth-2)
	}), "\n"))
	t.Block("UUID problem", term.WrapText(s.UUIDProblem, term.MaxTextWidth-2))
	t.Block("email to the provider", s.UUIDMail)
}

// factsCommandFor returns the subcommand that collects this server's facts.
func factsCommandFor(s client.Server) string {
	if s.Provider == client.Manual {
		return "probe"
	}
	return "rescue"
}

func writeMachineFacts(t *term.Table, f client.Facts) {
	t.Field("machine", strings.Join(strings.Fields(f.Manufacturer+" "+f.Product+" "+f.Serial), " "))
	if b := f.Board; b != nil {
		t.Field("board", strings.Join(strings.Fields(b.Vendor+" "+b.Product+" "+b.Serial), " "))
	}

	firmware := f.Firmware
	if f.SecureBoot {
		firmware += ", secure boot"
	}
	t.Field("firmware", firmware)
	t.Field("CPU", fmt.Sprintf("%s, %d cores", cmp.Or(f.CPU, "unknown"), f.Cores))
	t.Field("memory", fleet.FormatBytes(f.MemoryBytes))
	gateway := strings.Join(strings.Fields(f.Gateway+" "+f.Gateway6), ", ")
	if gateway != "" && f.DHCP {
		gateway += " (DHCP)"
	}

	t.Field("gateway", gateway)
	if offset := secondsToDuration(f.ClockOffset); offset.Abs() > 10*time.Second {
		direction := "ahead"
		if offset < 0 {
			direction = "behind"
		}
		t.Field("clock", term.FormatDuration(offset.Abs())+" "+direction)
	}
	t.Field("missing tools", strings.Join(f.MissingTools, " "))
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
	lines := []string{strings.Join(strings.Fields(strings.Join([]string{fleet.FormatBytes(d.SizeBytes), kind, d.Model}, " ")), " ")}
	id := cmp.Or(d.ID, "(no ID: cannot be used in an assignment)")
	if d.Serial != "" && d.ID != "serial:"+d.Serial {
		id += "  serial number " + d.Serial
	}
	lines = append(lines, id)
	if d.Talos != "" {
		lines = append(lines, term.WrapText(d.Talos, term.MaxTextWidth-2))
	}

	switch {
	case len(d.Partitions) > 0:
		lines = append(lines, alignColumns(lists.Map(d.Partitions, partitionRow)))
	case len(d.Contents) > 0:
		lines = append(lines, term.WrapText(strings.Join(d.Contents, ", "), term.MaxTextWidth-2))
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
	return []string{fmt.Sprint(p.Number), cmp.Or(p.Label, "-"), fleet.FormatBytes(p.SizeBytes), strings.TrimSpace(what)}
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
		notes = append(notes, "current boot")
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

// wrapHint wraps a hint without breaking commands, so that they can be copied from the terminal in one piece.
func wrapHint(hint string, width int) string {
	return term.WrapWords("hint: "+hint, width, term.SplitKeepingCommands)
}
