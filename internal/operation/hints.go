package operation

import (
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// RetryCommand returns the command that retries the running operation, for use in hints.

func RetryCommand(run *workflow.Run) fleet.Remedy { return fleet.Command("operation retry", run.ID()) }

func ServiceLogsCommand(s fleet.Server, service string) fleet.Remedy {
	return fleet.ExternalCommand("talosctl -n %s logs %s", s.Address(), service)
}

// DescribeOutcome describes how an operation ended, such as "cancelled" or "failed: no route to host".
func DescribeOutcome(op fleet.Operation) string {
	if op.Error == "" {
		return string(op.State)
	}
	return string(op.State) + ": " + op.Error
}
