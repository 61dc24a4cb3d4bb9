package operation_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// An earlier release recorded restarts only in the log. Each is found there, with its cost to the budget.
func TestRestartsOfAnEarlierReleaseAreFoundInItsLog(t *testing.T) {
	at := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	late := fmt.Sprintf("%s did not come within %s of the %s: %s ordered%s%s", "the rescue system", fleet.FormatDuration(10*time.Minute), provider.HardReset, provider.PowerCycle, operation.FormatResetCost(fleet.HetznerRobot, provider.PowerCycle), "; somebody has to restart it")
	var lines []fleet.LogLine
	for _, text := range []string{
		"rescue system armed for the next boot",
		fmt.Sprintf("%s ordered at %s%s", provider.HardReset, fleet.HetznerRobot, operation.FormatResetCost(fleet.HetznerRobot, provider.HardReset)),
		late, fmt.Sprintf("%s ordered at %s%s", provider.HardReset, fleet.HetznerCloud, operation.FormatResetCost(fleet.HetznerCloud, provider.HardReset)),
		"somebody says a hard reset ordered nothing", "the rescue system that runs was told to reboot", "rebooting into Talos",
	} {
		lines = append(lines, fleet.LogLine{At: at, Text: text})
	}
	want := []operation.Restart{
		{at, "hard reset", 1, ""},
		{at, "power cycle", 2, "the rescue system did not come within 10 min of the hard reset"},
		{at, "hard reset", 0, ""},
		{at, "SSH reboot", 0, ""},
		{at, "SSH reboot", 0, ""},
	}
	if diff := cmp.Diff(want, operation.ParseLegacyRestarts(lines)); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestARestartThatIsLoggedAndRecordedIsListedOnce(t *testing.T) {
	at := time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)
	beforeUpgrade := operation.Restart{At: at.Add(-time.Minute), Kind: "hard reset"}
	logged, recorded := operation.Restart{At: at.Add(-time.Second), Kind: "SSH reboot"}, operation.Restart{At: at, Kind: "SSH reboot"}

	got := operation.MergeRestarts([]operation.Restart{beforeUpgrade, logged}, []operation.Restart{recorded})
	if diff := cmp.Diff([]operation.Restart{beforeUpgrade, recorded}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
