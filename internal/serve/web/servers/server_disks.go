package servers

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// disksData is the view model of a server's disks tab.
type disksData struct {
	serverHeaderData
	DiskForecast install.DiskForecast
}

// LoadDisksPage loads a server's disks as they were last read, and the effect of an install on them.
func (s *Site) LoadDisksPage(r *http.Request) (page.View, error) {
	header, err := s.loadServerHeader(r, disksTab)
	if err != nil {
		return page.View{}, err
	}
	d := disksData{serverHeaderData: header}
	d.Server.Facts = d.Server.CurrentFacts()
	if d.DiskForecast, err = s.InstallOps.ForecastDisks(r.Context(), d.Server); err != nil {
		return page.View{}, err
	}

	v := d.newView()
	v.Body = func([]fleet.LogLine) templ.Component { return templ.Join(serverHeader(header), serverDisks(d)) }
	key := page.HashKey([]any{d.Server.Facts, d.Server.Assignment, d.Server.Installed, d.Actions, d.DiskForecast})
	v.Parts = append(v.Parts, page.Part{ID: "server-disks", Key: key, Component: serverDisks(d)})
	v.Commands = []page.Command{showCommand(d.Server)}
	if len(d.Server.Facts.Disks) > 0 {
		v.Sheet = func() (page.Sheet, error) { return diskSheet(d.Server), nil }
	}
	return v, nil
}

type diskView struct {
	Disk            fleet.Disk
	ID              string // element id
	Segments        []page.Segment
	Kinds           []page.SegmentKind // for the legend
	IsInstallTarget bool
	HoldsEphemeral  bool
	WrittenByUs     bool     // by our last install
	Effects         []string // what an install does to the contents; nil if nothing
}

// diskViews returns a server's disks, the install disk first.
func diskViews(d disksData) []diskView {
	ephemeralWWID := d.Server.Assignment.EphemeralWWID()
	var all []diskView
	for _, disk := range d.Server.Facts.Disks {
		v := diskView{
			Disk: disk, ID: "disk-" + disk.Name, Segments: page.DiskSegments(d.Server.Facts, disk),
			IsInstallTarget: d.DiskForecast.Disk.Name == disk.Name, HoldsEphemeral: ephemeralWWID != "" && disk.WWID == ephemeralWWID, WrittenByUs: disk.MatchesID(d.Server.Installed.Disk),
		}
		for _, s := range v.Segments {
			if !slices.Contains(v.Kinds, s.Kind) {
				v.Kinds = append(v.Kinds, s.Kind)
			}
		}
		for _, f := range d.DiskForecast.Effects {
			if f.Disk == disk.Name && !d.Server.IsNode() {
				v.Effects = f.Lines
			}
		}
		all = append(all, v)
	}

	slices.SortStableFunc(all, func(a, b diskView) int {
		return cmp.Compare(diskSortKey(a), diskSortKey(b))
	})
	return all
}

func diskSortKey(v diskView) int {
	if v.IsInstallTarget {
		return 0
	}
	return 1
}

func arrayStatus(a fleet.Array) page.Status {
	switch {
	case a.Missing > 0:
		return page.Status{Tone: page.Attention, Label: fleet.FormatCount(a.Missing, "member") + " missing", Detail: ""}
	case a.Active:
		return page.Status{Tone: page.Ok, Label: "Running in the rescue system", Detail: ""}
	}
	return page.Status{Tone: "", Label: "Not running", Detail: ""}
}

// describePartition describes a partition's contents.
func describePartition(f fleet.Facts, p fleet.Partition) string {
	var words []string
	if p.FSType != "" {
		words = append(words, p.FSType)
	}
	if p.FSLabel != "" && p.FSLabel != p.Label {
		words = append(words, page.Quote(p.FSLabel))
	}
	if arrays := page.ArraysOnDevice(f, p.Name); len(arrays) > 0 {
		words = append(words, "member of "+page.FormatArrays(arrays))
	}
	if p.MountedAt != "" {
		words = append(words, "mounted at "+p.MountedAt)
	}
	if len(p.Loaders) > 0 {
		words = append(words, "boot loaders "+strings.Join(p.Loaders, " "))
	}
	if p.Unreadable {
		words = append(words, "unreadable")
	}
	return strings.Join(words, ", ")
}

// partitionType returns a readable name for an EFI partition and the raw type for others.
func partitionType(p fleet.Partition) string {
	if p.IsEFI() {
		return "EFI system partition"
	}
	return p.Type
}

// diskSheet returns an export with a row for each disk and each partition.
func diskSheet(s fleet.Server) page.Sheet {
	out := page.Sheet{Name: "disks-" + s.ID, NoFooterLink: true, Columns: []string{"disk", "model", "serial", "wwid", "bytes", "partition", "label", "type", "partition bytes", "holds", "earlier talos"}}
	for _, d := range s.Facts.Disks {
		row := []string{d.Name, d.Model, d.Serial, d.WWID, strconv.FormatInt(d.SizeBytes, 10), "", "", "", "", page.DescribeContents(d), ""}
		if d.Talos != nil {
			row[10] = d.Talos.String()
		}
		out.Rows = append(out.Rows, row)
		for _, p := range d.Partitions {
			out.Rows = append(out.Rows, append(slices.Clone(row[:5]), strconv.Itoa(p.Number), p.Label, partitionType(p), strconv.FormatInt(p.SizeBytes, 10), describePartition(s.Facts, p), ""))
		}
	}
	return out
}
