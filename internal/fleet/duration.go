package fleet

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
)

// InWords writes a duration for people: "48 s", "10 min", "1 h 30 min", "2 d"; two units at most, none that is zero.
func InWords(d time.Duration) string {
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

// ParseDuration parses a positive duration such as "90m" or "30d". It returns 0 for "".
func ParseDuration(text string) (time.Duration, error) {
	if text == "" {
		return 0, nil
	}
	if days, ok := strings.CutSuffix(text, "d"); ok {
		if n, err := strconv.Atoi(days); err == nil && n > 0 && n < 36500 {
			return time.Duration(n) * 24 * time.Hour, nil
		}
	}
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return 0, Errorf(Invalid, "%q is no duration", text).WithHint("write it as 30s, 15m, 1h30m or 30d")
	}
	return d, nil
}

// clocksDiffer is how far the clocks of two machines may be apart.
const clocksDiffer = 5 * time.Minute

// Ago is how long ago something was, for what is done again after a while. What has a time to come was written while a clock was wrong: that counts as long
// ago, or nothing would be done until then.
func Ago(now, at time.Time) time.Duration {
	if at.After(now.Add(clocksDiffer)) {
		return math.MaxInt64
	}
	return now.Sub(at)
}
