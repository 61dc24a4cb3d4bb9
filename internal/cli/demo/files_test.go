package demo

import (
	"strings"
	"testing"
)

func TestADemoWithoutACloudProjectDoesNotSuggestHcloud(t *testing.T) {
	sim, inventory, err := startSimulator(Options{Servers: 1}.withDefaults())
	if err != nil {
		t.Fatal(err)
	}
	defer sim.Close()
	r := &runner{opts: Options{Expose: true}, sim: sim, inventory: inventory}
	if text := r.formatNextSteps(); strings.Contains(text, "hcloud") || !strings.Contains(text, "kubectl") {
		t.Error(text)
	}
}
