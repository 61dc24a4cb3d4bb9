package term

import (
	"fmt"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
)

// Times are local and name their zone, because the web page shows UTC. A single time has the zone next to it. A list names it
// once, in the column header or before the first line, and repeats it only for times across a daylight saving change.
const (
	LayoutWithZone = time.DateTime + " MST"
	LayoutToMinute = "2006-01-02 15:04"
)

func localZoneName(at time.Time) string { return at.Local().Format("MST") }

// FormatLocalTime formats a time in a list. It adds the zone only if that differs from the current one.
func FormatLocalTime(at, now time.Time, layout string) string {
	text := at.Local().Format(layout)
	if z := localZoneName(at); z != localZoneName(now) {
		text += " " + z
	}
	return text
}

// FormatDuration formats a duration like kubectl, with at most two units.
func FormatDuration(d time.Duration) string {
	d = max(d, 0).Truncate(time.Second)
	switch days := int(d.Hours()) / 24; {
	case d < 2*time.Minute:
		return fmt.Sprintf("%ds", int(d.Seconds()))
	case d < 10*time.Minute:
		if text, whole := strings.CutSuffix(d.String(), "m0s"); whole {
			return text + "m"
		}
		return d.String()
	case d < 3*time.Hour:
		return fmt.Sprintf("%dm", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh", int(d.Hours()))
	default:
		return fmt.Sprintf("%dd", days)
	}
}

// RefName returns a reference's name, or else its ID. It returns "" for nil.
func RefName(r *client.Ref) string {
	switch {
	case r == nil:
		return ""
	case r.Name == "":
		return r.ID
	}
	return r.Name
}

// SummarizeNames joins names. A list of more than four becomes the first three and a count.
func SummarizeNames(names []string) string {
	if len(names) > 4 {
		return strings.Join(names[:3], ", ") + fmt.Sprintf(" and %d more", len(names)-3)
	}
	return strings.Join(names, ", ")
}
