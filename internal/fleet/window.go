package fleet

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // images of containers may have no time zones
)

// Window is a weekly recurring period in wall-clock time, such as the maintenance window "Sat 02:00-06:00".
type Window struct {
	Days     []time.Weekday
	From, To time.Duration // since midnight; if To <= From, To is on the next day
}

var (
	windowPattern = regexp.MustCompile(`^(\S+) +(\d{1,2}):(\d{2}) *- *(\d{1,2}):(\d{2})$`)
	weekdays      = []string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}
)

const day = 24 * time.Hour

// ParseWindow parses "Sat 02:00-06:00", "Mon-Fri 22:00-04:00" or "daily 01:00-05:00".
func ParseWindow(text string) (w Window, err error) {
	invalid := func(reason string) (Window, error) {
		return Window{}, Errorf(Invalid, "maintenance window %q: %s", text, reason).WithHint("specify days and times: Sat 02:00-06:00, Mon-Fri 22:00-04:00, daily 01:00-05:00")
	}
	m := windowPattern.FindStringSubmatch(strings.TrimSpace(text))
	if m == nil {
		return invalid("invalid format")
	}
	if w.Days = parseWeekdays(strings.ToLower(m[1])); w.Days == nil {
		return invalid("unknown day " + m[1])
	}
	var clock [4]int
	for i := range clock {
		clock[i], _ = strconv.Atoi(m[i+2]) // the pattern matches only digits
	}
	if clock[0] > 23 || clock[1] > 59 || clock[2] > 24 || clock[3] > 59 || clock[2] == 24 && clock[3] > 0 {
		return invalid("invalid time")
	}
	sinceMidnight := func(hour, minute int) time.Duration {
		return time.Duration(hour)*time.Hour + time.Duration(minute)*time.Minute
	}
	if w.From, w.To = sinceMidnight(clock[0], clock[1]), sinceMidnight(clock[2], clock[3]); w.From == w.To {
		return invalid("start and end are the same")
	}
	return w, nil
}

func parseWeekdays(text string) (all []time.Weekday) {
	if text == "daily" {
		return []time.Weekday{0, 1, 2, 3, 4, 5, 6}
	}
	first, last, isRange := strings.Cut(text, "-")
	if !isRange {
		last = first
	}
	from, to := weekdayIndex(first), weekdayIndex(last)
	if from < 0 || to < 0 {
		return nil
	}
	for d := from; ; d = (d + 1) % 7 {
		if all = append(all, time.Weekday(d)); d == to {
			return all
		}
	}
}

func weekdayIndex(text string) int {
	return slices.IndexFunc(weekdays, func(d string) bool { return len(text) >= 3 && strings.HasPrefix(text, d) })
}

// Span is one occurrence of a Window.
type Span struct{ From, To time.Time }

// spanOn returns the occurrence that begins on t's day, in t's time zone. ok is false if the window does not include that day,
// or a clock change skips it.
func (w Window) spanOn(t time.Time) (s Span, ok bool) {
	if !slices.Contains(w.Days, t.Weekday()) {
		return s, false
	}
	to := w.To
	if to <= w.From {
		to += day
	}
	s = Span{wallClockTime(t, w.From), wallClockTime(t, to)}
	return s, s.To.After(s.From)
}

// wallClockTime returns the instant at which the wall clock shows sinceMidnight on t's day; 24 hours or more mean a later day. A
// time that a clock change skips moves forward by the gap. For a repeated time, it returns the first.
func wallClockTime(t time.Time, sinceMidnight time.Duration) time.Time {
	t = time.Date(t.Year(), t.Month(), t.Day()+int(sinceMidnight/day), 0, 0, 0, 0, t.Location())
	sinceMidnight %= day
	plain := t.Add(sinceMidnight)
	_, before := t.Zone()
	_, after := plain.Zone()
	moved := plain.Add(time.Duration(before-after) * time.Second)
	if _, offset := moved.Zone(); offset != after {
		return plain
	}
	return moved
}

// Freeze is a range of days without maintenance: "2026-12-24" or "2026-12-20..2027-01-06".
type Freeze struct{ From, To string }

// ParseFreeze parses a single day or an inclusive range of days.
func ParseFreeze(text string) (f Freeze, err error) {
	first, last, isRange := strings.Cut(strings.TrimSpace(text), "..")
	if !isRange {
		last = first
	}
	for _, d := range []string{first, last} {
		if _, err := time.Parse(time.DateOnly, d); err != nil {
			return f, Errorf(Invalid, "%q is not a date", text).WithHint("use 2026-12-24, or a range: 2026-12-20..2027-01-06")
		}
	}
	if last < first {
		return f, Errorf(Invalid, "%q ends before it begins", text).WithHint("put the earlier date first")
	}
	return Freeze{first, last}, nil
}

// Contains reports whether t's day, in t's time zone, is frozen.
func (f Freeze) Contains(t time.Time) bool {
	date := t.Format(time.DateOnly)
	return f.From <= date && date <= f.To
}

// FormatDayAndTime formats t as "Saturday, 26 December, 02:00".
func FormatDayAndTime(t time.Time) string {
	return t.Format("Monday, 2 January, 15:04")
}
