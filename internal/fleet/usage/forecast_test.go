package usage

import (
	"math"
	"testing"
	"time"
)

func TestOnlySteadyGrowthIsExtrapolated(t *testing.T) {
	never := math.Inf(1)
	steady := func(hour float64) float64 { return 40 + hour/2 }
	jumpAt := func(at, by float64) func(float64) float64 {
		return func(hour float64) float64 { return steady(hour) + by*min(1, math.Floor(hour/at)) }
	}
	for _, c := range []struct {
		name           string
		percent        func(hour float64) float64
		gapFrom, gapTo float64
		want           float64
	}{
		{"12 % a day", steady, 0, 0, 4},
		{"a gap does not change the rate", steady, 19, 22, 4},
		{"an image pull does not change the rate", jumpAt(22, 12), 0, 0, 3},
		{"growth since 7 hours", func(h float64) float64 { return 45 + max(0, h-17) }, 0, 0, 2},
		{"only an image pull", func(h float64) float64 { return 40 + 30*math.Floor(h/22) }, 0, 0, never},
		{"a new node", steady, 0, 19, never},
		{"no recent sample", steady, 23, 25, never},
		{"growth has stopped", func(h float64) float64 { return steady(min(h, 22)) }, 0, 0, never},
		{"just cleaned up", jumpAt(24, -10), 0, 0, never},
		{"frequent garbage collection", func(h float64) float64 { return 80 + math.Mod(h, 5) }, 0, 0, never},
		{"rare garbage collection", func(h float64) float64 { return 70 + math.Mod(h, 13) }, 0, 0, never},
	} {
		for _, onVolume := range []bool{false, true} {
			const percent = 1 << 30
			var day []Sample
			for hour := 0.25; hour <= 24; hour += 0.25 {
				var r Reading
				if hour <= c.gapFrom || hour > c.gapTo {
					r.Ephemeral = Space{uint64(c.percent(hour) * percent), 100 * percent}
					r.Disk = Space{r.Ephemeral.Used + percent, 200 * percent}
					if onVolume {
						r.Ephemeral.Used = percent
					}
				}
				s := r.Since(Reading{})
				s.Time = time.Unix(int64(hour*3600), 0)
				day = append(day, s)
			}
			if got := DaysUntilFull(day); got != c.want {
				t.Errorf("%s (on a volume: %t): full in %v days, want %v", c.name, onVolume, got, c.want)
			}
		}
	}
}
