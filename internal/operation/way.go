package operation

import (
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Ways on that many hints have.

// Again takes the operation up again.
func Again(run *workflow.Run) fleet.Remedy { return fleet.Command("operation retry", run.ID()) }

// TakeOut takes a server out of its cluster.
func TakeOut(s fleet.Server) fleet.Remedy { return fleet.UnassignCommand(s.Name) }

// LogsOf are what a service of a node has written.
func LogsOf(s fleet.Server, service string) fleet.Remedy {
	return fleet.ExternalCommand("talosctl -n %s logs %s", s.Address(), service)
}

// Ending describes how an operation ended, such as "cancelled" or "failed: no route to host".
func Ending(op fleet.Operation) string {
	if op.Error == "" {
		return string(op.State)
	}
	return string(op.State) + ": " + op.Error
}
