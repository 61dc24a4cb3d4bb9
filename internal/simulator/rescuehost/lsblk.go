package rescuehost

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
)

// lsblkRow is a device with the devices on top of it. A column that is missing from values is null.
type lsblkRow struct {
	values   map[string]any
	children []lsblkRow
}

var lsblkColumns = strings.Fields("NAME TYPE SIZE MODEL SERIAL WWN RO ROTA TRAN LOG-SEC FSTYPE LABEL UUID PTTYPE PARTTYPE PARTUUID PARTLABEL MOUNTPOINT")

type lsblk struct {
	host           *Host
	columns        []string
	inBytes, paths bool
}

// runLsblk prints block devices as util-linux 2.38 does: as JSON, as raw lines without headings, or as a tree for people.
func runLsblk(c *call) error {
	l, flags := lsblk{host: c.host}, newFlags()
	flags.StringSliceVarP(&l.columns, "output", "o", []string{"NAME", "SIZE", "RO", "TYPE", "MOUNTPOINT"}, "")
	flags.BoolVarP(&l.inBytes, "bytes", "b", false, "")
	flags.BoolVarP(&l.paths, "paths", "p", false, "")
	asJSON := flags.BoolP("json", "J", false, "")
	raw := flags.BoolP("raw", "r", false, "")
	noHeadings := flags.BoolP("noheadings", "n", false, "")
	if flags.Parse(c.args) != nil || flags.NArg() > 1 || *raw != *noHeadings {
		return c.unsupported()
	}
	for _, column := range l.columns {
		if !slices.Contains(lsblkColumns, column) {
			return failf(1, "unknown column: %s", column)
		}
	}

	var rows []lsblkRow
	if flags.NArg() == 0 {
		rows = l.allRows()
	} else if b, err := c.findDevice(flags.Arg(0)); err == nil {
		rows = []lsblkRow{l.row(b)}
	} else {
		return failf(32, "%s: not a block device", flags.Arg(0))
	}

	switch {
	case *asJSON:
		return c.printJSON(map[string]any{"blockdevices": l.jsonRows(rows)})
	case *raw:
		return c.printLines(l.rawLines(rows, map[any]bool{}))
	}
	table := tabwriter.NewWriter(c.stdout, 0, 0, 1, ' ', 0)
	fmt.Fprintln(table, strings.Join(l.columns, "\t"))
	for _, r := range rows {
		l.printTree(table, r, "", "")
	}
	return table.Flush()
}

// allRows returns the loop device that holds the rescue system's image, and the disks.
func (l lsblk) allRows() []lsblkRow {
	rows := []lsblkRow{{values: map[string]any{
		"NAME": l.formatName("loop0"), "TYPE": "loop", "SIZE": l.formatSize(3068773888), "RO": true, "ROTA": false, "LOG-SEC": 512, "FSTYPE": "ext2",
	}}}
	for _, d := range l.host.disks {
		rows = append(rows, l.row(d))
	}
	return rows
}

func (l lsblk) row(b blockDevice) lsblkRow {
	r := lsblkRow{values: l.values(b)}
	for _, other := range l.host.blockDevices() {
		p, isPartition := other.(*partition)
		a, isArray := other.(*array)
		if isPartition && p.disk == b || isArray && slices.Contains(a.members, b) {
			r.children = append(r.children, l.row(other))
		}
	}
	return r
}

func (l lsblk) values(b blockDevice) map[string]any {
	contents, tableType := probeContents(b)
	v := map[string]any{
		"NAME": l.formatName(b.kernelName()), "SIZE": l.formatSize(b.Size()), "RO": false, "ROTA": false, "LOG-SEC": 512,
		"FSTYPE": contents.kind, "LABEL": contents.label, "UUID": contents.uuid, "PTTYPE": tableType,
	}
	if mounts := l.host.mountsOf(b); len(mounts) > 0 {
		v["MOUNTPOINT"] = mounts[len(mounts)-1].target
	}
	if d, _ := parentDisk(b); d != nil {
		v["ROTA"], v["WWN"] = d.Rotational, d.visibleWWN()
		if d.Transport == "nvme" || d == b && d.Transport != "scsi" {
			v["TRAN"] = d.Transport
		}
	}

	switch b := b.(type) {
	case *disk:
		v["TYPE"], v["MODEL"], v["SERIAL"] = "disk", strings.TrimSpace(b.Model), strings.TrimSpace(b.Serial)
	case *partition:
		v["TYPE"], v["PARTTYPE"], v["PARTUUID"], v["PARTLABEL"] = "part", b.Type, b.GUID, b.Label
		_, v["PTTYPE"] = probeContents(b.disk)
	case *array:
		v["TYPE"] = fmt.Sprint("raid", b.level)
	}
	return v
}

func (l lsblk) formatName(name string) string {
	if l.paths {
		return "/dev/" + name
	}
	return name
}

func (l lsblk) formatSize(n int64) any {
	if l.inBytes {
		return n
	}
	return humanSize(n)
}

// humanSize formats a size as util-linux does: 476.9G.
func humanSize(n int64) string {
	size, units := float64(n), "BKMGTP"
	for size >= 1024 && len(units) > 1 {
		size, units = size/1024, units[1:]
	}
	return strings.TrimSuffix(fmt.Sprintf("%.1f", size), ".0") + units[:1]
}

func (l lsblk) jsonRows(rows []lsblkRow) []map[string]any {
	var all []map[string]any
	for _, r := range rows {
		object := map[string]any{}
		for _, column := range l.columns {
			object[strings.ToLower(column)] = nullIfEmpty(r.values[column])
		}
		if len(r.children) > 0 {
			object["children"] = l.jsonRows(r.children)
		}
		all = append(all, object)
	}
	return all
}

func nullIfEmpty(v any) any {
	if v == "" {
		return nil
	}
	return v
}

func (c *call) printJSON(v any) error {
	encoder := json.NewEncoder(c.stdout)
	encoder.SetIndent("", "   ")
	return encoder.Encode(v)
}

// cells returns the columns of a row as text, with prefix before the name.
func (l lsblk) cells(r lsblkRow, prefix string) []string {
	cells := make([]string, len(l.columns))
	for i, column := range l.columns {
		switch v := r.values[column]; v {
		case nil:
		case true:
			cells[i] = "1"
		case false:
			cells[i] = "0"
		default:
			cells[i] = fmt.Sprint(v)
		}
		if column == "NAME" {
			cells[i] = prefix + cells[i]
		}
	}
	return cells
}

// rawLines returns one line for each device. An array is below each of its members, but is listed once.
func (l lsblk) rawLines(rows []lsblkRow, seen map[any]bool) []string {
	var lines []string
	for _, r := range rows {
		if name := r.values["NAME"]; !seen[name] {
			seen[name] = true
			lines = append(lines, strings.Join(l.cells(r, ""), " "))
		}
		lines = append(lines, l.rawLines(r.children, seen)...)
	}
	return lines
}

// printTree prints a row after prefix, and its children after indent.
func (l lsblk) printTree(table *tabwriter.Writer, r lsblkRow, prefix, indent string) {
	fmt.Fprintln(table, strings.Join(l.cells(r, prefix), "\t"))
	for i, child := range r.children {
		if i < len(r.children)-1 {
			l.printTree(table, child, indent+"├─", indent+"│ ")
		} else {
			l.printTree(table, child, indent+"└─", indent+"  ")
		}
	}
}
