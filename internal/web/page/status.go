package page

import (
	"fmt"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/condition"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// Tone is how much something wants a person. Each has an icon and is always said in words too.
type Tone = condition.Level

const (
	Ok        = condition.OK
	Working   = condition.Working
	Attention = condition.Attention
	Broken    = condition.Broken
	Skipped   = Tone("skipped") // of a step: a person had it left out
)

// Status is a tone and its words.
type Status struct {
	Tone   Tone
	Word   string // "Ready"
	Detail string // "Waiting for the rescue system to answer SSH", "" if there is nothing to add
}

// Said is a condition as a status. Since when is told beside it.
func Said(c condition.Condition) Status { return Status{c.Level, c.Word, c.Reason} }

// OperationStatus says how an operation does.
func OperationStatus(op fleet.Operation) Status { return Said(condition.OfOperation(op)) }

// StepStatus says how a step does.
func StepStatus(s fleet.OperationStep) Status {
	switch s.State {
	case fleet.Pending:
		return Status{"", "To do", ""}
	case fleet.Skipped:
		return Status{Skipped, "Skipped", ""}
	}
	return OperationStatus(fleet.Operation{State: s.State})
}

// StepDetail is where an operation stands, and what for it waits or asks.
func StepDetail(op fleet.Operation) string { return condition.DescribeProgress(op) }

func WithoutSteps(op fleet.Operation) string { return condition.DescribeSkippedSteps(op) }

func WaitingFor(op fleet.Operation) string { return condition.DescribeWait(op) }

func KindTitle(kind string) string { return verb.ByKind(kind).Title }

func PowerStatus(p fleet.Power) string {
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
		return "Added by hand"
	}
	return string(p)
}

// AccountTitle is Hetzner's name for where such an account is.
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

// Day and clock are moments in words that need no ticking; times are in UTC, as in the logs.
func Day(t time.Time) string   { return t.UTC().Format("2 January 2006, 15:04") }
func Clock(t time.Time) string { return t.UTC().Format("15:04:05") }

// Exact is a moment as machines and careful people read it.
func Exact(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05 UTC") }

// Age is how long ago something was, in one unit. app.js knows the same words.
func Age(d time.Duration) string {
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

// Span is how long something took, in two units. app.js knows the same words.
func Span(d time.Duration) string {
	d = d.Truncate(time.Second)
	switch {
	case d < time.Second:
		return "< 1 s"
	case d < time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	case d < time.Hour:
		return fmt.Sprintf("%d min %d s", int(d.Minutes()), int(d.Seconds())%60)
	}
	return fmt.Sprintf("%d h %d min", int(d.Hours()), int(d.Minutes())%60)
}

// size is a disk's or a memory's size; disks are sold in powers of ten, memory in powers of two.
func size(n int64, unit int64, names ...string) string {
	v, i := float64(n), 0
	for v >= float64(unit) && i < len(names)-1 {
		v, i = v/float64(unit), i+1
	}
	if v >= 100 || i == 0 || v == float64(int64(v)) {
		return fmt.Sprintf("%.0f %s", v, names[i])
	}
	return fmt.Sprintf("%.1f %s", v, names[i])
}

func DiskSize(n int64) string   { return size(n, 1000, "B", "kB", "MB", "GB", "TB", "PB") }
func MemorySize(n int64) string { return size(n, 1024, "B", "KiB", "MiB", "GiB", "TiB") }

// Progress says how far a step is.
func Progress(op fleet.Operation) string {
	one := func(n int64) string {
		if op.Unit == "bytes" {
			return DiskSize(n)
		}
		return strings.TrimSpace(fmt.Sprintf("%d %s", n, op.Unit))
	}
	if op.Total > 0 {
		return fmt.Sprintf("%s of %s", one(op.Done), one(op.Total))
	}
	return one(op.Done)
}

// Upper begins a sentence; errors and steps are written in lower case.
func Upper(s string) string { return fleet.Capitalize(s) }

func Quoted(s string) string { return "“" + s + "”" }

// Count says how many, in the right number.
func Count(n int, one string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprintf("%d %ss", n, one)
}

// Agreed is the form of a word for one or for several.
func Agreed(n int, one, several string) string {
	if n == 1 {
		return one
	}
	return several
}
