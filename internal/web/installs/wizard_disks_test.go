package installs

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/install"
)

func TestADiskWithAnInstalledTalosIsNeitherBlankNorOverwritten(t *testing.T) {
	old := []install.DiskLoss{{Disk: "B1"}}
	for _, c := range []install.DiskOutcome{{Policy: fleet.CleanOnly}, {Policy: fleet.CleanOnly, Losses: old, ToConfirm: []string{"B1"}}, {Policy: fleet.WipeAll, Losses: old}} {
		c.Installed = true
		l := install.DiskChoice{Disk: fleet.Disk{Serial: "B1", Contents: []string{"META"}}, Outcomes: []install.DiskOutcome{c}}
		if got := verdict(l, c.Policy).Text; !strings.HasPrefix(got, "Talos is installed on it already") {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
