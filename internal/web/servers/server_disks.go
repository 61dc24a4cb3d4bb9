package servers

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// diskView is a disk as it is drawn.
type diskView struct {
	Disk     fleet.Disk
	ID       string // of its element
	Segments []page.Segment
	Kinds    []page.SegmentKind // that it has, for the legend
	Chosen   bool               // Talos goes here
	Data     bool               // EPHEMERAL goes here
	Ours     bool               // the last install of ours wrote it
	Fate     []string           // what becomes of what is on it; nil if nothing does
}

// diskViews are the disks of a server, the one that Talos goes to first.
func diskViews(d serverData) []diskView {
	data := d.Server.Assignment.EphemeralWWID()
	var all []diskView
	for _, disk := range d.Server.Facts.Disks {
		v := diskView{
			Disk: disk, ID: "disk-" + disk.Name, Segments: page.DiskSegments(d.Server.Facts, disk),
			Chosen: d.Forecast.Disk.Name == disk.Name, Data: data != "" && disk.WWID == data, Ours: disk.MatchesID(d.Server.Installed.Disk),
		}
		for _, s := range v.Segments {
			if !slices.Contains(v.Kinds, s.Kind) {
				v.Kinds = append(v.Kinds, s.Kind)
			}
		}
		for _, f := range d.Forecast.Effects {
			if f.Disk == disk.Name {
				v.Fate = f.Lines
			}
		}
		all = append(all, v)
	}

	slices.SortStableFunc(all, func(a, b diskView) int {
		return cmp.Compare(place(a), place(b))
	})
	return all
}

func place(v diskView) int {
	if v.Chosen {
		return 0
	}
	return 1
}

// arrayState says how an array is.
func arrayState(a fleet.Array) page.Status {
	switch {
	case a.Missing > 0:
		return page.Status{Tone: page.Attention, Label: page.FormatCount(a.Missing, "member") + " missing", Detail: ""}
	case a.Active:
		return page.Status{Tone: page.Ok, Label: "Running in the rescue system", Detail: ""}
	}
	return page.Status{Tone: "", Label: "Not running", Detail: ""}
}

// partitionHolds says what is in a partition.
func partitionHolds(f fleet.Facts, p fleet.Partition) string {
	var words []string
	if p.FSType != "" {
		words = append(words, p.FSType)
	}
	if p.FSLabel != "" && p.FSLabel != p.Label {
		words = append(words, page.Quote(p.FSLabel))
	}
	if on := page.ArraysOnDevice(f, p.Name); len(on) > 0 {
		words = append(words, "member of "+page.FormatArrays(on))
	}
	if p.MountedAt != "" {
		words = append(words, "mounted at "+p.MountedAt)
	}
	if len(p.Loaders) > 0 {
		words = append(words, "boot loaders "+strings.Join(p.Loaders, " "))
	}
	if p.Unreadable {
		words = append(words, "cannot be read")
	}
	return strings.Join(words, ", ")
}

// partitionType is the type in words where it is one that matters.
func partitionType(p fleet.Partition) string {
	if p.IsEFI() {
		return "EFI system partition"
	}
	return p.Type
}

// serials names disks by their serial numbers, with their sizes.
func serials(all []fleet.Disk) string {
	words := make([]string, len(all))
	for i, d := range all {
		words[i] = fmt.Sprintf("%s (%s, serial %s)", d.Name, page.FormatDiskSize(d.SizeBytes), cmp.Or(d.Serial, "unknown"))
	}
	return strings.Join(words, ", ")
}

// diskSheet is what is on the disks of a server, a row a partition.
func diskSheet(s fleet.Server) page.Sheet {
	out := page.Sheet{Name: "disks-" + s.ID, NoFooterLink: true, Columns: []string{"disk", "model", "serial", "wwid", "bytes", "partition", "label", "type", "partition bytes", "holds", "earlier talos"}}
	for _, d := range s.Facts.Disks {
		row := []string{d.Name, d.Model, d.Serial, d.WWID, strconv.FormatInt(d.SizeBytes, 10), "", "", "", "", page.DescribeContents(d), ""}
		if d.Talos != nil {
			row[10] = d.Talos.String()
		}
		out.Rows = append(out.Rows, row)
		for _, p := range d.Partitions {
			out.Rows = append(out.Rows, append(slices.Clone(row[:5]), strconv.Itoa(p.Number), p.Label, partitionType(p), strconv.FormatInt(p.SizeBytes, 10), partitionHolds(s.Facts, p), ""))
		}
	}
	return out
}
