package fleet_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Forms use an error's values to find the field that it is about. Redaction must keep the values and drop the secrets.
func TestARefusalKeepsItsValuesButNoSecret(t *testing.T) {
	t.Parallel()
	err := fleet.Errorf(fleet.Invalid, "rule of %s: %w", "web", fleet.Errorf(fleet.Invalid, "unknown effect %q for %q, %d in all", "Never", "hunter2", 3))
	hidden := fleet.RedactError(err, func(s string) string { return strings.ReplaceAll(s, "hunter2", "[secret]") })
	if got := fleet.RejectedValuesOf(&hidden); !slices.Equal(got, []string{"Never", "3"}) {
		t.Errorf("its values are %q", got)
	}
}
