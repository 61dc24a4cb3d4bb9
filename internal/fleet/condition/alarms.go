package condition

import (
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// An alarm is the key of one problem, such as a node that is down. It stays the same when the problem moves to another cause, so
// alerts are compared by their alarms. Alarms are stored. The keys of faults and operations are also the keys of the notices of
// earlier releases, which had one notice for each.

// urgentSuffix turns an alarm into a second one, which is raised only while the problem is urgent.
const urgentSuffix = "/urgent"

func faultIDPrefix(clusterID string) string { return "trouble/" + clusterID + "/" }

func faultKey(f fleet.Fault) string {
	return faultIDPrefix(f.ClusterID) + f.ServerID + "/" + f.Node + "/" + f.Check
}

func nodeKey(serverID string) string { return "node/" + serverID }

func operationKey(op fleet.Operation) string {
	if op.Kind == verb.Firewall.Kind { // it is tried again every hour
		return "operation/firewall/" + op.ClusterID
	}
	key := "operation/" + op.ID + "/" + op.Step
	if op.FinishedAt.IsZero() {
		return key
	}
	return key + op.FinishedAt.UTC().Format("/20060102T150405") // a failure after a retry is a new failure
}

// isNodeFailure reports whether a fault can mean that its node is down.
func isNodeFailure(f fleet.Fault) bool {
	return f.ServerID != "" && hasCheck(fleet.FaultTalos, fleet.FaultNode, fleet.FaultService)(f)
}

func isConfirmed(f fleet.Fault) bool { return f.Stage == fleet.StageConfirmed }

func isUrgent(f fleet.Fault) bool { return f.Urgent }

func (c *Cause) raise(key string, urgent bool) {
	c.Alarms = append(c.Alarms, key)
	if urgent {
		c.Alarms, c.Urgent = append(c.Alarms, key+urgentSuffix), true
	}
}

// raiseIfConfirmed raises an alarm if one of its faults is confirmed.
func (c *Cause) raiseIfConfirmed(key string, faults ...fleet.Fault) {
	if confirmed := lists.Filter(faults, isConfirmed); len(confirmed) > 0 {
		c.raise(key, slices.ContainsFunc(confirmed, isUrgent))
	}
}

// raiseStop raises the alarm of an operation that has failed or asks.
func (c *Cause) raiseStop(op fleet.Operation) {
	key := operationKey(op)
	c.Covers = append(c.Covers, key)
	if op.State == fleet.Asking { // a question after an answer is a new question
		key = fmt.Sprint(key, "/", op.UpdatedAt.UnixMicro())
	}
	c.raise(key, verb.AwaitsApproval(op)) // somebody waits for the reader, perhaps at night
}

// MayHide reports whether c is an outage that may have absorbed the earlier cause with this ID, or keeps it from being checked.
func (c Cause) MayHide(id string) bool {
	return c.IsOutage() && strings.HasPrefix(id, faultIDPrefix(c.ClusterID))
}

// InferAlarms returns the alarms of a notice that an earlier release has stored without any.
func InferAlarms(n fleet.Notice) []string {
	var c Cause
	c.raise(n.Key, n.Urgent)
	switch parts := strings.SplitN(n.Key, "/", 5); {
	case parts[0] == "operation":
		c.raise(fmt.Sprint(n.Key, "/", n.Severity), false) // the severity of a question is its time
	case parts[0] == "trouble" && len(parts) == 5 && isNodeFailure(fleet.Fault{ServerID: parts[2], Check: parts[4]}):
		c.raise(nodeKey(parts[2]), n.Urgent)
	}
	return c.Alarms
}
