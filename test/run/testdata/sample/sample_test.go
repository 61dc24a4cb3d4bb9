package sample

import (
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

func TestShort(t *testing.T) {}

func TestDatabases(t *testing.T) {
	t.Run("sqlite", func(t *testing.T) {})
	t.Run("postgres (a|b)", func(t *testing.T) { tier.Integration(t, tier.Postgres) })
}

func TestInBubble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) { tier.Integration(t, tier.Slow) })
}

func TestRaced(t *testing.T) {
	tier.Race(t)
	t.Run("browser", func(t *testing.T) { tier.Integration(t, tier.Browser) })
}

func TestRenamed(t *testing.T) {
	t.Run(fmt.Sprint(testing.Short()), func(t *testing.T) { tier.Integration(t, tier.QEMU) })
}

func TestSeeds(t *testing.T) {
	t.Run("1", func(t *testing.T) { tier.Integration(t, tier.Slow) })
	t.Run("2", func(t *testing.T) { tier.Integration(t, tier.Nightly) })
}

func TestFailing(t *testing.T) {
	tier.Integration(t, tier.Lifecycle)
	t.Error("the cause")
}
