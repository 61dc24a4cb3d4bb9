package provider_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/remote/provider/providertest"
)

func TestMemoryBudget(t *testing.T) {
	providertest.TestBudget(t, func(*testing.T) provider.Budget { return &provider.MemoryBudget{} })
}
