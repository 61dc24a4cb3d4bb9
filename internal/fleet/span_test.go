package fleet

import (
	"testing"
	"time"
)

func TestParseSpan(t *testing.T) {
	for text, hours := range map[string]time.Duration{"2d": 48, "1d12h": 36, "1.5d": 36, "1w": 168, "120m": 2, "0": 0} {
		if d, err := ParseSpan(text); d != hours*time.Hour || err != nil {
			t.Errorf("%q: %v, %v", text, d, err)
		}
	}
	for _, text := range []string{"", "d", "2", "2days", "1.2.3d", "999999999d"} {
		if d, err := ParseSpan(text); err == nil {
			t.Errorf("%q is accepted as %v", text, d)
		}
	}
}
