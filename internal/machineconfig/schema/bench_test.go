package schema_test

import (
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// BenchmarkLint checks a patch of 200 lines, as the editor does on each keystroke. The baseline only parses it.
func BenchmarkLint(b *testing.B) {
	text := longPatch()
	bestMicroseconds := func(f func()) float64 {
		best := time.Hour
		for range 200 {
			start := time.Now()
			f()
			best = min(best, time.Since(start))
		}
		return float64(best.Microseconds())
	}
	for b.Loop() {
		b.ReportMetric(bestMicroseconds(func() { schema.Lint(text, "v1.14") }), "µs-lint(<1000)")
		b.ReportMetric(bestMicroseconds(func() {
			if err := yaml.Unmarshal(text, new(yaml.Node)); err != nil {
				b.Fatal(err)
			}
		}), "µs-parse")
	}
}

func longPatch() []byte {
	var b strings.Builder
	b.WriteString("machine:\n  network:\n    interfaces:\n")
	for range 25 {
		b.WriteString(`      - interface: eth0
        mtu: 1400
        addresses:
          - 10.0.0.1/24
        routes:
          - network: 0.0.0.0/0
            gateway: 10.0.0.254
`)
	}
	b.WriteString("  sysctls:\n")
	for i := range 26 {
		b.WriteString("    net.core.value" + string(rune('a'+i)) + ": \"65535\"\n")
	}
	return []byte(b.String())
}
