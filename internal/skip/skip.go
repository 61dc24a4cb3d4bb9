// Package skip skips a test on a developer's machine that lacks a prerequisite: root, a program or an emulated machine. In CI
// the test fails instead, because a test that never runs proves nothing.
package skip

import (
	"os"
	"testing"
)

// UnlessCI skips the test with a message about what is missing. If the environment variable CI is set, it fails the test.
func UnlessCI(t testing.TB, format string, args ...any) {
	t.Helper()
	stop, prefix := t.Skipf, "NOT TESTED HERE: "
	if os.Getenv("CI") != "" {
		stop, prefix = t.Fatalf, "CI runs every test, and cannot run this one: "
	}
	stop(prefix+format, args...)
}
