package verb

import (
	"reflect"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ApprovalStep is the step at which an operation asks for a second person's yes.
const ApprovalStep = "ask a second person"

// Request asks a second person about a change that is no operation, such as the deletion of a cluster. It changes nothing itself.
var Request = Verb{
	Kind: "cluster.request", Title: "Approval request", ProgressTitle: "Asking for approval",
	Noun: "approval request", ReleasedNoun: "request for approval",
	Routine: true, HandWritten: true, ReadOnly: true, KeepsState: true,
	RetryHelp: "Requests approval again.",
}

// AwaitsApproval reports whether op asks for a second person's yes.
func AwaitsApproval(op fleet.Operation) bool {
	return op.State == fleet.Asking && op.Step == ApprovalStep
}

// NeedsApproval reports whether the operation waits for a second person before it begins, in a cluster that requires that. s is
// its server, if it has one. An install does not: it asks later, if it finds data on the disk.
func (v Verb) NeedsApproval(s fleet.Server, options any) bool {
	switch {
	case v.Kind == Install.Kind:
		return false
	case v.Wipes, v.Kind == Request.Kind, v.optionsLose(options):
		return true
	}
	off, switches := options.(interface{ StaysOff() bool })
	staysDown := switches && off.StaysOff() || v.EndsInRescue || v.Kind == RecoverUUID.Kind // a cancel leaves that one in the rescue system
	return staysDown && s.Assignment.Role == fleet.ControlPlane && MayHoldClusterData(s)
}

// optionsLose reports whether an option with the tag "loses" is set.
func (v Verb) optionsLose(options any) bool {
	return slices.ContainsFunc(v.OptionList(), func(o Option) bool {
		return o.Loses != "" && !reflect.ValueOf(options).FieldByName(o.GoName).IsZero()
	})
}

// MayHoldClusterData reports whether an assigned server is a node, or may have been one.
func MayHoldClusterData(s fleet.Server) bool {
	return s.Assignment.Assigned() && (s.IsNode() || s.IsUnadopted() || s.WasNode() || s.State == fleet.Broken)
}

// ConfirmationStep is the step in which an operation asks for confirmation, or logs the confirmation of its request.
const ConfirmationStep = "ask before it begins"
