package page

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
)

func TestConditionStatusKeepsTheReleasedWordForExports(t *testing.T) {
	if got := ConditionStatus(condition.Condition{Word: "Free"}); got.Label != "Unassigned" || got.Word != "Free" {
		t.Errorf("got %+v", got)
	}
}

func TestFormatProgress(t *testing.T) {
	for want, op := range map[string]fleet.Operation{
		"4 of 5 servers": {Done: 4, Total: 5, Unit: "servers"},
		"4 servers":      {Done: 4, Unit: "servers"},
		"1 MB of 4 MB":   {Done: 1e6, Total: 4e6, Unit: "bytes"},
	} {
		if got := FormatProgress(op); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
