package condition

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestACommandThatChangesSomethingIsNotLabeledAsAView(t *testing.T) {
	for command, isView := range map[string]bool{"describe node": true, "delete node": false, "certificate approve": false} {
		if got := labelRemedy(fleet.Remedy{Command: "kubectl " + command + " a"}).Label; (got == "View details") != isView {
			t.Errorf("kubectl %s has the label %q", command, got)
		}
	}
}
