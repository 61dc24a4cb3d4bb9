package page

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// SegmentKind is what a stretch of a disk is for.
type SegmentKind string

// Title is the kind in words.
func (k SegmentKind) Title() string {
	return map[SegmentKind]string{
		talosPart: "Talos", bootPart: "boots", dataPart: "file system", memberPart: "member of an array, volume or pool",
		otherPart: "contents not known", freePart: "free",
	}[k]
}

// Segment is a stretch of a drawn disk.
type Segment struct {
	Kind        SegmentKind
	Label, Sub  string
	Bytes       int64
	X, Width    float64 // per cent
	Left, Right string  // the same, for SVG
}

// Room says how much can be written on a segment: "wide" everywhere, "some" not on phones, "none" nowhere.
func (s Segment) Room() string {
	switch {
	case s.Width >= 28:
		return "wide"
	case s.Width >= 11:
		return "some"
	}
	return "none"
}

// narrowest is the least share of a bar that a stretch takes, in per cent: small ones have to be seen, too.
const narrowest = 2.2

// SegmentsOf divides a disk by its partitions. Where each begins is not known: they stand in the order of their numbers.
func SegmentsOf(f fleet.Facts, d fleet.Disk) []Segment {
	var all []Segment
	used := int64(0)
	for _, p := range d.Partitions {
		all = append(all, segmentOf(f, d, p))
		used += p.SizeBytes
	}
	switch rest := d.SizeBytes - used; {
	case len(d.Partitions) == 0:
		all = append(all, wholeDisk(f, d))
	case rest > d.SizeBytes/100:
		all = append(all, Segment{Kind: freePart, Label: "free", Sub: DiskSize(rest), Bytes: rest})
	}
	layOut(all)
	return all
}

func wholeDisk(f fleet.Facts, d fleet.Disk) Segment {
	s := Segment{Kind: dataPart, Label: Contents(d), Sub: DiskSize(d.SizeBytes), Bytes: d.SizeBytes}
	switch on := f.ArraysOn(d); {
	case len(on) > 0:
		s.Kind, s.Label = memberPart, MemberOf(on)
	case d.Talos != nil:
		s.Kind, s.Label = talosPart, d.Talos.String()
	case d.IsBlank():
		s.Kind, s.Label = freePart, strings.ToLower(Contents(d))
	}
	return s
}

func segmentOf(f fleet.Facts, d fleet.Disk, p fleet.Partition) Segment {
	s := Segment{Kind: otherPart, Label: cmp.Or(p.Label, p.FSLabel, p.MountedAt, p.FSType, strconv.Itoa(p.Number)), Sub: DiskSize(p.SizeBytes), Bytes: p.SizeBytes}
	on := ArraysOf(f, p.Name)
	switch {
	case d.Talos != nil && slices.Contains(d.Talos.Partitions, p.Label):
		s.Kind = talosPart
	case len(on) > 0:
		s.Kind, s.Label = memberPart, MemberOf(on)
	case p.IsEFI() || len(p.Loaders) > 0:
		s.Kind = bootPart
	case strings.HasSuffix(p.FSType, "_member") || strings.HasPrefix(p.FSType, "crypto_"):
		s.Kind = memberPart
	case p.FSType != "":
		s.Kind = dataPart
	}
	return s
}

// ArraysOf lists what stands on a partition or disk of that name.
func ArraysOf(f fleet.Facts, device string) []fleet.Array {
	var all []fleet.Array
	for _, a := range f.Arrays {
		if slices.Contains(a.Members, device) {
			all = append(all, a)
		}
	}
	return all
}

func MemberOf(on []fleet.Array) string {
	var all []string
	for _, a := range on {
		all = append(all, ArrayKind(a)+" "+cmp.Or(a.Name, a.ID))
	}
	return strings.Join(all, ", ")
}

// layOut gives each stretch its share of the bar, none less than can be seen.
func layOut(all []Segment) {
	total, wide := int64(0), 100.0
	for _, s := range all {
		total += max(s.Bytes, 1)
	}
	share := func(s Segment) float64 { return 100 * float64(max(s.Bytes, 1)) / float64(total) }
	seen := min(narrowest, 100/float64(max(len(all), 1)))
	left := 0.0 // of those that are wide enough by themselves
	for _, s := range all {
		if share(s) < seen {
			wide -= seen
		} else {
			left += share(s)
		}
	}

	x := 0.0
	for i := range all {
		all[i].X, all[i].Width = x, seen
		if share(all[i]) >= seen {
			all[i].Width = share(all[i]) * wide / left
		}
		x += all[i].Width
		all[i].Left, all[i].Right = Percent(all[i].X), Percent(all[i].Width)
	}
}

// ArrayKind is what people call such a thing.
func ArrayKind(a fleet.Array) string {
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

func DiskKind(d fleet.Disk) string {
	kind := strings.ToUpper(d.Transport)
	if d.Rotational {
		kind += " hard disk"
	}
	if d.Serial != "" {
		kind += " serial " + d.Serial
	}
	return strings.TrimSpace(kind)
}

func Contents(d fleet.Disk) string {
	switch {
	case len(d.Contents) == 0 && d.Stale:
		return "Blank before the last install"
	case len(d.Contents) == 0:
		return "Blank"
	}
	return strings.Join(d.Contents, ", ")
}

const (
	talosPart  SegmentKind = "talos"
	bootPart   SegmentKind = "boot"
	dataPart   SegmentKind = "data"
	memberPart SegmentKind = "member"
	otherPart  SegmentKind = "other"
	freePart   SegmentKind = "free"
)
