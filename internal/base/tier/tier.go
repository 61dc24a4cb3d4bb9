// Package tier lets a test declare that it belongs to the integration tier.
//
// make test runs with -short, which skips such tests, and records their declarations. make test-integration runs
// exactly the recorded tests. Helpers such as storetest.Postgres declare the tier for their callers.
//
// A skipped test starts no subtests, so they all run in its job. To divide subtests between jobs, such as Lifecycle and
// Nightly, declare nothing in the parent, and call Integration first in each subtest. The parent then also runs in the
// short tier, so it must do nothing but start subtests, and give them the same names as in a full run.
package tier

import (
	"flag"
	"fmt"
	"os"
	"testing"
)

// Need is the reason why a test is in the integration tier.
type Need string

const (
	Postgres      Need = "Postgres"
	Browser       Need = "browser"
	QEMU          Need = "QEMU"
	KubeAPIServer Need = "kube-apiserver"
	Tools         Need = "other tools or root"
	Slow          Need = "slow"
	Lifecycle     Need = "lifecycle"
	Nightly       Need = "nightly"       // left to make test-nightly, which is not part of .ci/run
	RaceDetector  Need = "race detector" // declared by Race
)

const (
	// Attribute is the key of a Need in the output of go test -json.
	Attribute = "integration"
	// RaceAllLine is the output of RaceAll.
	RaceAllLine = "make test-integration repeats these tests with the race detector\n"
)

// Integration skips the test under -short.
func Integration(t testing.TB, need Need) {
	t.Helper()
	if testing.Short() {
		t.Attr(Attribute, string(need))
		t.Skipf("integration test (%s)", need)
	}
}

// Race makes the integration tier repeat the test with the race detector. Call it first, in a top-level test.
func Race(t testing.TB) { t.Attr(Attribute, string(RaceDetector)) }

// RaceAll is like Race for all tests of a package. Call it in TestMain.
func RaceAll() {
	if flag.Parse(); testing.Short() {
		fmt.Print(RaceAllLine)
	}
}

// Missing skips an integration test whose prerequisite is missing. If the environment variable CI is set, it fails
// the test instead, because a test that never runs proves nothing.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	missing(t, testing.Short(), fmt.Sprintf(format, args...))
}

func missing(t testing.TB, short bool, what string) {
	t.Helper()
	switch {
	case short:
		t.Fatalf("short tests need only Go, so call tier.Integration first: %s", what)
	case os.Getenv("CI") != "":
		t.Fatalf("CI runs every test, and cannot run this one: %s", what)
	default:
		t.Skipf("NOT TESTED HERE: %s", what)
	}
}
