package demo

import (
	"bytes"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/base/tier"
)

func TestDemosOfEverySizeAndFaultSeedBecomeHealthy(t *testing.T) {
	tier.Integration(t, tier.Slow)
	for _, c := range []struct {
		why     string
		servers int
		faults  uint64
	}{
		{"a control plane alone", 1, 0},
		{"misfortune", 5, 1},
	} {
		t.Run(c.why, func(t *testing.T) {
			var out bytes.Buffer
			err := Run(t.Context(), Options{
				Once: true, Servers: c.servers, FaultSeed: c.faults, Dir: filepath.Join(t.TempDir(), "demo"), Speed: 60 / raceSlowdown, Listen: "127.0.0.1:0", Out: &out, Log: discardLog,
			})
			if err != nil || !strings.Contains(out.String(), fmt.Sprintf("all %d nodes are Ready", c.servers)) {
				t.Errorf("%v\n%s", err, out.String())
			}
		})
	}
}
