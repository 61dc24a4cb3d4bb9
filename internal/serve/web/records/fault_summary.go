package records

import (
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// symptomMargin allows for checks that notice a cause and its symptoms at different times.
const symptomMargin = 2 * time.Minute

// summarizeFaults drops the symptoms of unreachable nodes, and replaces raw connection errors.
func summarizeFaults(all []fleet.Fault) (summary []fleet.Fault) {
	for _, f := range all {
		if slices.ContainsFunc(all, func(cause fleet.Fault) bool { return canCause(cause, f) && coincide(cause, f) }) {
			continue
		}
		switch {
		case f.Check == fleet.FaultTalos && f.Detail.Code != fleet.OtherCluster:
			f.Reason = "the Talos API is unreachable"
		case f.Check == fleet.FaultAPI:
			f.Reason = "unavailable"
		case f.Check == fleet.FaultEndpoint:
			f.Reason = "The endpoint is unreachable"
		}
		summary = append(summary, f)
	}
	return summary
}

func canCause(cause, f fleet.Fault) bool {
	lacksMembers := f.Check == fleet.FaultEtcd && f.Detail.Code != fleet.NoQuorum
	isSameNodeNotReady := f.Check == fleet.FaultNode && f.ServerID == cause.ServerID
	return cause.Check == fleet.FaultTalos && (lacksMembers || isSameNodeNotReady)
}

// coincide reports whether f began with cause and did not outlast it. An old cause must not hide new faults.
func coincide(cause, f fleet.Fault) bool {
	endedInTime := cause.Until.IsZero() || !f.Until.IsZero() && f.Until.Before(cause.Until.Add(symptomMargin))
	return endedInTime && f.Since.Sub(cause.Since).Abs() < symptomMargin
}
