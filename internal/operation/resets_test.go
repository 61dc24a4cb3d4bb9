package operation_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

func TestTheFirstRestartIsAForcedReset(t *testing.T) {
	for _, c := range []struct {
		offered []provider.Reset
		want    provider.Reset
	}{
		{[]provider.Reset{provider.PowerOn}, provider.PowerOn},
		{[]provider.Reset{provider.SoftReset, provider.HardReset}, provider.HardReset},
		{[]provider.Reset{provider.HardReset, provider.PowerCycle}, provider.HardReset},
		{[]provider.Reset{provider.PowerCycle}, provider.PowerCycle},
		{[]provider.Reset{provider.SoftReset}, provider.SoftReset},
		{nil, ""},
	} {
		if got := operation.ChooseForcedReset(c.offered); got != c.want {
			t.Errorf("of %v: %q, want %q", c.offered, got, c.want)
		}
	}
}
