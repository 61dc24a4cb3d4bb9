package page

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// SegmentKind is the purpose of a disk segment.
type SegmentKind string

func (k SegmentKind) Title() string {
	return map[SegmentKind]string{
		segmentTalos: "Talos", segmentBoot: "boot", segmentData: "file system", segmentMember: "member of an array, volume or pool",
		segmentOther: "unknown contents", segmentFree: "free",
	}[k]
}

// Segment is one section of a disk bar.
type Segment struct {
	Kind             SegmentKind
	Label, SizeLabel string
	Bytes            int64
	X, Width         float64 // percent
	SVGX, SVGWidth   string  // X and Width, formatted
}

// LabelClass returns the CSS class that decides where the label fits: "wide" (everywhere), "some" (not on phones) or "none".
func (s Segment) LabelClass() string {
	switch {
	case s.Width >= 28:
		return "wide"
	case s.Width >= 11:
		return "some"
	}
	return "none"
}

// minSegmentPercent keeps small segments visible.
const minSegmentPercent = 2.2

// DiskSegments returns a segment for each partition of d, and one for free space. Offsets are unknown, so partitions are ordered
// by number.
func DiskSegments(f fleet.Facts, d fleet.Disk) []Segment {
	var all []Segment
	used := int64(0)
	for _, p := range d.Partitions {
		all = append(all, partitionSegment(f, d, p))
		used += p.SizeBytes
	}
	switch rest := d.SizeBytes - used; {
	case len(d.Partitions) == 0:
		all = append(all, wholeDiskSegment(f, d))
	case rest > d.SizeBytes/100:
		all = append(all, Segment{Kind: segmentFree, Label: "free", SizeLabel: fleet.FormatBytes(rest), Bytes: rest})
	}
	layOutSegments(all)
	return all
}

func wholeDiskSegment(f fleet.Facts, d fleet.Disk) Segment {
	s := Segment{Kind: segmentData, Label: DescribeContents(d), SizeLabel: fleet.FormatBytes(d.SizeBytes), Bytes: d.SizeBytes}
	switch arrays := f.ArraysOn(d); {
	case len(arrays) > 0:
		s.Kind, s.Label = segmentMember, FormatArrays(arrays)
	case d.Talos != nil:
		s.Kind, s.Label = segmentTalos, d.Talos.String()
	case d.IsBlank():
		s.Kind, s.Label = segmentFree, strings.ToLower(DescribeContents(d))
	}
	return s
}

func partitionSegment(f fleet.Facts, d fleet.Disk, p fleet.Partition) Segment {
	s := Segment{Kind: segmentOther, Label: cmp.Or(p.Label, p.FSLabel, p.MountedAt, p.FSType, strconv.Itoa(p.Number)), SizeLabel: fleet.FormatBytes(p.SizeBytes), Bytes: p.SizeBytes}
	arrays := ArraysOnDevice(f, p.Name)
	switch {
	case d.Talos != nil && slices.Contains(d.Talos.Partitions, p.Label):
		s.Kind = segmentTalos
	case len(arrays) > 0:
		s.Kind, s.Label = segmentMember, FormatArrays(arrays)
	case p.IsEFI() || len(p.Loaders) > 0:
		s.Kind = segmentBoot
	case strings.HasSuffix(p.FSType, "_member") || strings.HasPrefix(p.FSType, "crypto_"):
		s.Kind = segmentMember
	case p.FSType != "":
		s.Kind = segmentData
	}
	return s
}

// ArraysOnDevice returns the arrays that have the named partition or disk as a member.
func ArraysOnDevice(f fleet.Facts, device string) []fleet.Array {
	return lists.Filter(f.Arrays, func(a fleet.Array) bool { return slices.Contains(a.Members, device) })
}

func FormatArrays(arrays []fleet.Array) string {
	all := lists.Map(arrays, func(a fleet.Array) string { return ArrayKindTitle(a) + " " + cmp.Or(a.Name, a.ID) })
	return strings.Join(all, ", ")
}

// layOutSegments sets the position and width of each segment, keeping small ones visible.
func layOutSegments(all []Segment) {
	total, available := int64(0), 100.0
	for _, s := range all {
		total += max(s.Bytes, 1)
	}
	share := func(s Segment) float64 { return 100 * float64(max(s.Bytes, 1)) / float64(total) }
	minWidth := min(minSegmentPercent, 100/float64(max(len(all), 1)))
	normalShare := 0.0 // total share of the segments that need no widening
	for _, s := range all {
		if share(s) < minWidth {
			available -= minWidth
		} else {
			normalShare += share(s)
		}
	}

	x := 0.0
	for i := range all {
		all[i].X, all[i].Width = x, minWidth
		if share(all[i]) >= minWidth {
			all[i].Width = share(all[i]) * available / normalShare
		}
		x += all[i].Width
		all[i].SVGX, all[i].SVGWidth = FormatPercent(all[i].X), FormatPercent(all[i].Width)
	}
}

func ArrayKindTitle(a fleet.Array) string {
	switch a.Kind {
	case "md":
		return "RAID"
	case "ceph":
		return "Ceph"
	case "btrfs":
		return "btrfs"
	}
	return strings.ToUpper(a.Kind)
}

func DescribeDisk(d fleet.Disk) string {
	kind := strings.ToUpper(d.Transport)
	if d.Rotational {
		kind += " hard disk"
	}
	if d.Serial != "" {
		kind += " serial " + d.Serial
	}
	return strings.TrimSpace(kind)
}

func DescribeContents(d fleet.Disk) string {
	switch {
	case len(d.Contents) == 0 && d.Stale:
		return "Blank before the last install"
	case len(d.Contents) == 0:
		return "Blank"
	}
	return strings.Join(d.Contents, ", ")
}

const (
	segmentTalos  SegmentKind = "talos"
	segmentBoot   SegmentKind = "boot"
	segmentData   SegmentKind = "data"
	segmentMember SegmentKind = "member"
	segmentOther  SegmentKind = "other"
	segmentFree   SegmentKind = "free"
)
