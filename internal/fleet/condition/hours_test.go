package condition_test

import (
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
)

func TestAShortOutageIsOnTheStrip(t *testing.T) {
	began := time.Date(2026, 5, 1, 9, 0, 5, 0, time.UTC)
	for _, c := range []struct {
		fault fleet.Fault
		down  bool
	}{
		{fleet.Fault{Check: fleet.FaultEtcd, Stage: fleet.StageSeen, Detail: fleet.FaultDetail{Code: fleet.NoQuorum}}, true},
		{fleet.Fault{Check: fleet.FaultDatabase, Detail: fleet.FaultDetail{Code: fleet.DatabaseFull}}, true},
		{fleet.Fault{Check: fleet.FaultAPI, Stage: fleet.StageSeen}, true},
		{fleet.Fault{Check: fleet.FaultEndpoint, Stage: fleet.StageSeen}, true},
		{fleet.Fault{Check: fleet.FaultAPI, Stage: fleet.StageExpected}, false},
	} {
		var hours condition.Hours
		c.fault.Since, c.fault.Urgent = began, true
		hours.AddFault(c.fault, began, began.Add(43*time.Second))
		if got := condition.Outages(hours.List()); (len(got) == 1 && got[0].Down) != c.down {
			t.Errorf("%s at stage %q: %v", c.fault.Check, c.fault.Stage, got)
		}
	}
}
