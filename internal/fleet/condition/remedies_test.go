package condition

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestARemedyIsLabelledWithTheCommandThatItRuns(t *testing.T) {
	r := labelRemedy(fleet.Command("server orders", "", "--drop", "w-1"))
	if r.Label != "Order cancel" || r.Command != "talos-manager order cancel w-1" {
		t.Errorf("got %+v", r)
	}
}
