package workflow_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/tier"
)

func TestMain(m *testing.M) {
	tier.RaceAll()
	m.Run()
}
