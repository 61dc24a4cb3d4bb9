package fleet

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// FormatDuration formats d with at most two units, leaving out zeros: "48 s", "10 min", "1 h 30 min", "2 d".
func FormatDuration(d time.Duration) string {
	d = max(0, d)
	units := []struct {
		size time.Duration
		name string
	}{{24 * time.Hour, "d"}, {time.Hour, "h"}, {time.Minute, "min"}, {time.Second, "s"}}
	for i, u := range units[:3] {
		next := units[i+1]
		if rounded := d.Round(next.size); rounded >= u.size {
			text := fmt.Sprintf("%d %s", rounded/u.size, u.name)
			if rest := rounded % u.size / next.size; rest > 0 {
				text += fmt.Sprintf(" %d %s", rest, next.name)
			}
			return text
		}
	}
	if d < time.Second {
		return fmt.Sprintf("%d ms", d.Milliseconds())
	}
	return fmt.Sprintf("%d s", d.Round(time.Second)/time.Second)
}

// DurationText is the inverse of ParseDuration: "6h", "30d". API responses and exported files contain this format.
func DurationText(d time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case d == 0:
		return ""
	case d%day == 0:
		return fmt.Sprintf("%dd", d/day)
	case d%time.Hour == 0:
		return fmt.Sprintf("%dh", d/time.Hour)
	case d%time.Minute == 0:
		return strings.TrimSuffix(d.String(), "0s")
	}
	return d.String()
}

// ParseDuration parses a positive duration such as "90m" or "30d". It returns 0 for "".
func ParseDuration(text string) (time.Duration, error) {
	if text == "" {
		return 0, nil
	}
	d, err := ParseSpan(text)
	if err != nil || d <= 0 {
		return 0, Errorf(Invalid, "%q is not a duration", text).WithHint("use 30s, 15m, 1h30m or 30d")
	}
	return d, nil
}

var daysPattern = regexp.MustCompile(`[\d.]+[dw]`)

// ParseSpan is like time.ParseDuration, but also accepts days and weeks, as in "2d", "1d12h" and "4w".
func ParseSpan(text string) (time.Duration, error) {
	return time.ParseDuration(daysPattern.ReplaceAllStringFunc(text, func(part string) string {
		days, err := strconv.ParseFloat(part[:len(part)-1], 64)
		if err != nil {
			return part
		}
		if strings.HasSuffix(part, "w") {
			days *= 7
		}
		return strconv.FormatFloat(24*days, 'f', -1, 64) + "h"
	}))
}

// MaxClockSkew is how far the clocks of replicas may differ. A time further in the future was written before the clock was set back.
const MaxClockSkew = 5 * time.Minute

// Elapsed returns the time since at, for scheduling periodic work. A time in the future was written by a wrong clock and counts
// as long ago; otherwise the work would stall until then.
func Elapsed(now, at time.Time) time.Duration {
	if at.After(now.Add(MaxClockSkew)) {
		return math.MaxInt64
	}
	return now.Sub(at)
}

// Earliest returns the earlier of two times, ignoring a zero one.
func Earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// Latest returns the later of two times.
func Latest(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
