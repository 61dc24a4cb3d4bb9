package page

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// Tone is the severity of a status. Each tone has an icon and is always accompanied by text.
type Tone = condition.Level

const (
	Ok        = condition.OK
	Working   = condition.Working
	Attention = condition.Attention
	Broken    = condition.Broken
	Skipped   = Tone("skipped") // a step that a user skipped
)

// Status is a tone with its text.
type Status struct {
	Tone   Tone
	Label  string // e.g. "Ready"
	Detail string // e.g. "Waiting for the rescue system to answer SSH"; optional
	Word   string // the released name, for exports; optional if it equals Label
}

// Exported returns the value for CSV and JSON exports, which must not change when the label is reworded.
func (s Status) Exported() string { return cmp.Or(s.Word, s.Label) }

// ConditionStatus converts a condition to a status. Callers show the condition's start time separately.
func ConditionStatus(c condition.Condition) Status {
	return Status{Tone: c.Level, Label: condition.Label(c.Word), Detail: c.Reason, Word: c.Word}
}

func OperationStatus(op fleet.Operation) Status { return ConditionStatus(condition.OfOperation(op)) }

func StepStatus(s fleet.OperationStep) Status {
	switch {
	case s.State == fleet.Pending:
		return Status{Label: "Pending"}
	case s.WasSkipped():
		return Status{Tone: Skipped, Label: "Skipped"}
	}
	return OperationStatus(fleet.Operation{State: s.State})
}

func KindTitle(kind string) string { return verb.ByKind(kind).Title }

func StepTitle(name string) string { return fleet.Capitalize(verb.StepTitle(name)) }
func QuoteStep(name string) string { return Quote(verb.StepTitle(name)) }

// ValueTitle returns the label for a value of an API enum, such as an audit entry's source or a user's login.
func ValueTitle(value string) string { return cmp.Or(valueTitles[value], fleet.Capitalize(value)) }

var valueTitles = map[string]string{
	"page": "Console", "api": "API", "command": "CLI", "password and code": "Password and 2FA", "switched off": "Disabled",
}

func PowerTitle(p fleet.Power) string {
	switch p {
	case fleet.PowerOn:
		return "On"
	case fleet.PowerOff:
		return "Off"
	}
	return "Unknown"
}

func ProviderTitle(p fleet.Provider) string {
	switch p {
	case fleet.HetznerCloud:
		return "Cloud"
	case fleet.HetznerRobot:
		return "Dedicated"
	case fleet.Manual:
		return "Added manually"
	}
	return string(p)
}

// AccountTitle returns Hetzner's product name for an account of provider p.
func AccountTitle(p fleet.Provider) string {
	if p == fleet.HetznerRobot {
		return "Robot"
	}
	return ProviderTitle(p)
}

func RoleTitle(r fleet.Role) string {
	switch r {
	case fleet.ControlPlane:
		return "Control plane"
	case fleet.Worker:
		return "Worker"
	}
	return string(r)
}

// FormatDateTime formats t in UTC, like the logs, to the minute.
func FormatDateTime(t time.Time) string { return t.UTC().Format("2 January 2006, 15:04") }
func FormatClock(t time.Time) string    { return t.UTC().Format("15:04:05") }

func FormatTimestamp(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }

// FormatAge formats d in one unit, e.g. "5 min ago". Keep it in sync with app.js.
func FormatAge(d time.Duration) string {
	switch {
	case d < 5*time.Second:
		return "just now"
	case d < time.Minute:
		return fmt.Sprintf("%d s ago", int(d.Seconds()))
	case d < time.Hour:
		return fmt.Sprintf("%d min ago", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h ago", int(d.Hours()))
	}
	return fmt.Sprintf("%d d ago", int(d.Hours()/24))
}

// FormatDuration formats d in at most two units. Keep it in sync with app.js.
func FormatDuration(d time.Duration) string {
	d = d.Truncate(time.Second)
	switch {
	case d < time.Second:
		return "< 1 s"
	case d < time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	case d < time.Hour:
		return fmt.Sprintf("%d min %d s", int(d.Minutes()), int(d.Seconds())%60)
	case d >= 48*time.Hour:
		return fmt.Sprintf("%d d", int(d.Hours()/24))
	}
	return fmt.Sprintf("%d h %d min", int(d.Hours()), int(d.Minutes())%60)
}

// FormatLocation returns a location in upper case. Robot writes FSN1-DC2, and the Cloud writes fsn1 for the same site.
func FormatLocation(location string) string { return strings.ToUpper(location) }

// FormatProgress formats the progress of the current step, e.g. "1 GB of 4 GB".
func FormatProgress(op fleet.Operation) string {
	formatAmount := func(n int64) string {
		if op.Unit == "bytes" {
			return fleet.FormatBytes(n)
		}
		return strings.TrimSpace(fmt.Sprintf("%d %s", n, op.Unit))
	}
	switch {
	case op.Total > 0 && op.Unit != "bytes":
		return fmt.Sprintf("%d of %s", op.Done, formatAmount(op.Total))
	case op.Total > 0:
		return fmt.Sprintf("%s of %s", formatAmount(op.Done), formatAmount(op.Total))
	}
	return formatAmount(op.Done)
}

func Quote(s string) string { return "“" + s + "”" }
