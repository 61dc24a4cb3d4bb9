//go:build !linux

package store_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

func smallDisk(t *testing.T, _ int) string {
	t.Helper()
	tier.Integration(t, tier.Tools)
	tier.Missing(t, "a small disk is mounted on Linux only")
	return ""
}
