package bootconfig_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

func TestMain(m *testing.M) {
	tier.RaceAll()
	m.Run()
}
