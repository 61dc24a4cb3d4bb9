package node

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

func TestTalosBefore110GetsNoTrial(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]string{"v1.9.6": "Try mode is unavailable before Talos v1.10", "v1.10.0": "It is applied in try mode"} {
		l := applyPlan{mode: talos.ApplyNow}
		l.Diff = &diff.Diff{Documents: []diff.Document{{Kind: "NetworkRuleConfig"}}}
		l.Prediction = &diff.Prediction{TalosVersion: version}
		if got := l.networkNote(); !strings.Contains(got, want) {
			t.Errorf("%s: %s", version, got)
		}
	}
}
