package tier

import (
	"fmt"
	"strings"
	"testing"
)

// endRecorder records whether a test was skipped or failed.
type endRecorder struct {
	testing.TB
	result string
}

func (e *endRecorder) Helper() {}

func (e *endRecorder) Fatalf(format string, args ...any) {
	e.result += "failed: " + fmt.Sprintf(format, args...)
}

func (e *endRecorder) Skipf(format string, args ...any) {
	e.result += "skipped: " + fmt.Sprintf(format, args...)
}

func TestWhatIsMissingFailsCI(t *testing.T) {
	for _, tc := range []struct{ ci, want string }{
		{"", "skipped: NOT TESTED HERE: no zstd"},
		{"true", "failed: CI runs every test, and cannot run this one: no zstd"},
		{"1", "failed: CI runs every test, and cannot run this one: no zstd"},
	} {
		t.Setenv("CI", tc.ci)
		e := &endRecorder{TB: t}
		if missing(e, false, "no zstd"); e.result != tc.want {
			t.Errorf("CI=%q: it %s", tc.ci, e.result)
		}
	}
}

func TestAShortTestMustNotNeedATool(t *testing.T) {
	t.Setenv("CI", "")
	e := &endRecorder{TB: t}
	if missing(e, true, "no zstd"); !strings.HasPrefix(e.result, "failed: short tests need only Go") {
		t.Errorf("it %s, want a failure", e.result)
	}
}
