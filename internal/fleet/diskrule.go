package fleet

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
)

// MinDiskBytes is the size of the smallest disk that Talos installs on. Source: Talos' system requirements.
const MinDiskBytes = 10 << 30

// DiskRulePrefix marks an install disk that is given as a DiskRule.
const DiskRulePrefix = "rule:"

// DiskRule chooses a disk by its properties. All conditions must hold. "smallest" or "largest" picks one of several matches, and
// a tie is an error.
//
//	rule:smallest,transport=nvme,size>=400GB,size<=2TB,model=SAMSUNG*
type DiskRule struct {
	preference string // "smallest", "largest" or ""
	conditions []diskCondition
	text       string // as it was written
}

type diskCondition struct {
	field string // transport, type, size, model, serial, wwid
	op    string // =, >=, <=, >, <
	value string
	bytes int64 // parsed value if field is "size"
}

var conditionPattern = regexp.MustCompile(`^([a-z]+)\s*(>=|<=|=|>|<)\s*(.+)$`)

const ruleHint = "use rule:smallest,transport=nvme,size>=400GB,model=SAMSUNG*: conditions are transport=, type=ssd|hdd, size=, size>=, size<=, size>, size<, model=, serial=, wwid=; smallest or largest picks one of several"

// ParseDiskRule parses a rule. Its errors are Invalid.
func ParseDiskRule(text string) (DiskRule, error) {
	body, ok := strings.CutPrefix(text, DiskRulePrefix)
	if !ok {
		return DiskRule{}, Errorf(Invalid, "invalid disk rule %q", text).WithHint(ruleHint)
	}
	r := DiskRule{text: text}
	for _, word := range strings.Split(body, ",") {
		if err := r.addTerm(strings.TrimSpace(word)); err != nil {
			return DiskRule{}, Errorf(Invalid, "disk rule %q: %w", text, err).WithHint(ruleHint)
		}
	}
	return r, nil
}

func (r *DiskRule) addTerm(term string) error {
	switch {
	case term == "":
		return fmt.Errorf("a condition is empty")
	case term == "smallest" || term == "largest":
		if r.preference != "" {
			return fmt.Errorf("%s and %s: specify only one of smallest and largest", r.preference, term)
		}
		r.preference = term
		return nil
	}

	m := conditionPattern.FindStringSubmatch(term)
	if m == nil {
		return fmt.Errorf("invalid condition %q", term)
	}
	c := diskCondition{field: m[1], op: m[2], value: strings.TrimSpace(m[3])}
	if c.field != "size" && c.op != "=" {
		return fmt.Errorf("%s supports only =", c.field)
	}

	switch c.field {
	case "size":
		n, err := parseSize(c.value)
		if err != nil {
			return err
		}
		c.bytes = n
	case "type":
		if c.value != "ssd" && c.value != "hdd" {
			return fmt.Errorf("type must be ssd or hdd, not %q", c.value)
		}
	case "transport", "model", "serial", "wwid":
		if _, err := path.Match(c.value, ""); err != nil {
			return fmt.Errorf("%s: %q is not a valid pattern", c.field, c.value)
		}
	case "name", "path", "dev":
		return fmt.Errorf("disk names change between boots")
	default:
		return fmt.Errorf("unknown condition %q", c.field)
	}
	r.conditions = append(r.conditions, c)

	return nil
}

var sizePattern = regexp.MustCompile(`^(\d+(?:\.\d+)?)\s*([KMGTP]?)(i?)B?$`)

// parseSize parses 400GB (powers of 1000), 400GiB (powers of 1024) or a number of bytes.
func parseSize(text string) (int64, error) {
	m := sizePattern.FindStringSubmatch(text)
	if m == nil || m[3] == "i" && m[2] == "" {
		return 0, fmt.Errorf("invalid size %q: use 400GB, 1.92TB or 512GiB", text)
	}
	base := 1000.0
	if m[3] == "i" {
		base = 1024
	}
	n, err := strconv.ParseFloat(m[1], 64)
	for range strings.Index("KMGTP", m[2]) + 1 {
		if m[2] != "" {
			n *= base
		}
	}
	if err != nil || n > 1<<62 {
		return 0, fmt.Errorf("invalid size %q", text)
	}
	return int64(n), nil
}

// Matches reports whether d meets every condition and is large enough for Talos.
func (r DiskRule) Matches(d Disk) bool {
	return d.SizeBytes >= MinDiskBytes && !slices.ContainsFunc(r.conditions, func(c diskCondition) bool { return !c.matches(d) })
}

func (c diskCondition) matches(d Disk) bool {
	switch c.field {
	case "size":
		return c.matchesSize(d.SizeBytes)
	case "type":
		return d.Rotational == (c.value == "hdd")
	}
	value := map[string]string{"transport": d.Transport, "model": d.Model, "serial": d.Serial, "wwid": d.WWID}[c.field]
	ok, _ := path.Match(strings.ToLower(c.value), strings.ToLower(value)) // the pattern was validated during parsing
	return ok
}

func (c diskCondition) matchesSize(size int64) bool {
	switch c.op {
	case ">=":
		return size >= c.bytes
	case "<=":
		return size <= c.bytes
	case ">":
		return size > c.bytes
	case "<":
		return size < c.bytes
	}
	// A "512 GB" disk has 512110190592 bytes, so allow 1% around the advertised size.
	return size >= c.bytes-c.bytes/100 && size <= c.bytes+c.bytes/100
}

// Choose returns the disk that the rule selects. The error is Refused if there is none, or more than one.
func (r DiskRule) Choose(server string, disks []Disk) (Disk, error) {
	fit := lists.Filter(disks, r.Matches)

	if len(fit) == 0 {
		return Disk{}, Errorf(Refused, "no disk of server %s matches %q", server, r.text).WithHint("its disks are %s", DescribeDisks(disks))
	}
	best := fit
	if r.preference != "" {
		size := slices.MinFunc(fit, r.compareByPreference).SizeBytes
		best = slices.DeleteFunc(slices.Clone(fit), func(d Disk) bool { return d.SizeBytes != size })
	}

	if len(best) > 1 {
		return Disk{}, Errorf(Refused, "%d disks of server %s match %q", len(best), server, r.text).
			WithHint("they are %s; narrow the rule, or select one by WWID", DescribeDisks(best))
	}
	if best[0].ID() == "" && len(disks) > 1 {
		return Disk{}, Errorf(Refused, "the disk of server %s that matches %q has neither WWID nor serial number, so a config cannot select it", server, r.text).
			WithHint("its disks are %s", DescribeDisks(disks))
	}
	return best[0], nil
}

func (r DiskRule) compareByPreference(a, b Disk) int {
	if r.preference == "largest" {
		a, b = b, a
	}
	return cmp.Compare(a.SizeBytes, b.SizeBytes)
}

// DescribeDisks formats disks for display, smallest first.
func DescribeDisks(disks []Disk) string {
	if len(disks) == 0 {
		return "none"
	}
	sorted := slices.SortedFunc(slices.Values(disks), func(a, b Disk) int {
		return cmp.Or(cmp.Compare(a.SizeBytes, b.SizeBytes), cmp.Compare(a.Name, b.Name))
	})
	var out []string
	for _, d := range sorted {
		id := cmp.Or(d.ID(), "without WWID or serial")
		out = append(out, fmt.Sprintf("%s (%s, %d GB, %s)", id, d.Name, d.SizeBytes/1e9, cmp.Or(d.Model, "unknown model")))
	}
	return strings.Join(out, "; ")
}

// InstallDisk returns the ID of the disk that the server's machine config names. A rule is resolved against the known disks, and
// yields "" while it selects none.
func (s *Server) InstallDisk() string {
	wanted := s.Assignment.InstallDisk
	if !strings.HasPrefix(wanted, DiskRulePrefix) {
		return wanted
	}
	d, err := ChooseDisk(s.Ref(), wanted, s.Facts.Disks)
	if err != nil {
		return ""
	}
	return d.ID()
}
