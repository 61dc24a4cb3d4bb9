package fleet

import (
	"slices"
	"strings"
	"time"
)

// Policy configures what a cluster does by itself in maintenance windows: Talos upgrades, and applies of the saved settings.
type Policy struct {
	ClusterID string         `json:"-"`
	Revision  int64          `json:"-"` // for optimistic locking: a write from an older revision fails
	Progress  PolicyProgress `json:"-"`

	Channel  Channel  `json:"channel,omitempty"`
	Windows  []string `json:"windows,omitempty"` // see ParseWindow
	TimeZone string   `json:"timeZone,omitempty"`
	Freeze   []string `json:"freeze,omitempty"` // see ParseFreeze
	Apply    bool     `json:"apply,omitempty"`  // also apply saved settings to the nodes
	Approve  bool     `json:"approve,omitempty"`
	Nodes    int      `json:"nodes,omitempty"` // nodes started in one window; 0: all
	// Canary selects the nodes that are upgraded first. CanaryCluster is the ID of a cluster that must run a version first. The
	// other nodes then wait for Soak.
	Canary        string        `json:"canary,omitempty"`
	CanaryCluster string        `json:"canaryCluster,omitempty"`
	Soak          time.Duration `json:"soak,omitempty"`
}

// Channel selects the Talos releases that a cluster upgrades to automatically.
type Channel string

// A cluster follows the patch releases of its minor version, follows later minor versions too, or is pinned.
const (
	NoChannel     Channel = ""
	PatchChannel  Channel = "patch"
	MinorChannel  Channel = "minor"
	PinnedChannel Channel = "pinned"
)

// PolicyProgress is the state of a policy's upgrade to one version, and of its apply.
type PolicyProgress struct {
	Talos string `json:"talos,omitempty"` // target version
	PolicyRollouts
	Notified string `json:"told,omitempty"` // why a person is needed, as already recorded in an event

	// Earlier releases ignore these, so they never take an apply for an upgrade.
	ConfigHashes map[string]string `json:"configs,omitempty"` // by server ID, of the machine configs that Apply rolls out
	Apply        PolicyRollouts    `json:"apply,omitzero"`
}

// PolicyRollouts holds the roll-outs that a policy has started for one Talos version, or for one state of the settings.
type PolicyRollouts struct {
	CanaryOperation string    `json:"canary,omitempty"`  // ID of the operation on the canary nodes
	FullOperation   string    `json:"all,omitempty"`     // ID of the operation on all nodes
	LastAttempt     time.Time `json:"tried,omitzero"`    // when it last started an operation, or tried to
	Problem         string    `json:"problem,omitempty"` // why that attempt failed
}

// Upgrades reports whether the policy upgrades Talos.
func (p *Policy) Upgrades() bool { return p.Channel == PatchChannel || p.Channel == MinorChannel }

// PolicyActor is the actor of the operations that a policy starts.
const PolicyActor = "policy"

// Validate rejects a malformed policy, or a policy that could never act.
func (p *Policy) Validate() error {
	if !slices.Contains([]Channel{NoChannel, PatchChannel, MinorChannel, PinnedChannel}, p.Channel) {
		return Errorf(Invalid, "unknown release channel %q", p.Channel).WithHint("use %s, %s or %s", PatchChannel, MinorChannel, PinnedChannel)
	}
	if _, err := time.LoadLocation(p.TimeZone); err != nil || p.TimeZone == "Local" {
		return Errorf(Invalid, "unknown time zone %q", p.TimeZone).WithHint("use a name like Europe/Berlin")
	}
	for _, text := range p.Windows {
		if _, err := ParseWindow(text); err != nil {
			return err
		}
	}
	for _, text := range p.Freeze {
		if _, err := ParseFreeze(text); err != nil {
			return err
		}
	}
	if (p.Upgrades() || p.Apply) && len(p.Windows) == 0 {
		return Errorf(Invalid, "the policy has no maintenance window").WithHint("specify one, such as Sat 02:00-06:00")
	}
	if p.Nodes < 0 || p.Soak < 0 {
		return Errorf(Invalid, "policy values cannot be negative")
	}
	if _, err := ParseNodeSelector(p.Canary); err != nil {
		return err
	}
	if p.Soak > 0 && p.Canary+p.CanaryCluster == "" {
		return Errorf(Invalid, "the policy has a soak time of %s, but no canary", FormatDuration(p.Soak)).WithHint("specify canary nodes or a canary cluster")
	}
	return nil
}

const windowSearchDays = 400

// NextWindow returns the maintenance window that is open at now, or else the next one. found is false if none opens within about a year.
func (p *Policy) NextWindow(now time.Time) (s Span, found bool) {
	zone, err := time.LoadLocation(p.TimeZone)
	if err != nil {
		return s, false
	}
	now = now.In(zone)
	noon := time.Date(now.Year(), now.Month(), now.Day(), 12, 0, 0, 0, zone) // noon exists on every day; midnight may not
	for i := -1; i < windowSearchDays && !found; i++ {
		date := noon.AddDate(0, 0, i)
		for _, text := range p.Windows {
			w, err := ParseWindow(text)
			next, ok := w.spanOn(date)
			if err == nil && ok {
				next, ok = p.trimFrozenDays(next)
			}
			if err == nil && ok && next.To.After(now) && (!found || next.From.Before(s.From)) {
				s, found = next, true
			}
		}
	}
	return s, found
}

// trimFrozenDays removes the frozen days from a window, which may span midnight. It reports whether any time is left.
func (p *Policy) trimFrozenDays(s Span) (Span, bool) {
	for _, text := range p.Freeze {
		f, err := ParseFreeze(text)
		if err != nil {
			continue
		}
		if f.Contains(s.From) {
			s.From = wallClockTime(s.From, day)
		}
		if f.Contains(s.From) {
			return s, false
		}
		if last := s.To.Add(-time.Nanosecond); f.Contains(last) {
			s.To = wallClockTime(last, 0)
		}
	}
	return s, s.To.After(s.From)
}

// Contains reports whether now is in [From, To).
func (s Span) Contains(now time.Time) bool { return !now.Before(s.From) && now.Before(s.To) }

// Summary describes the policy in one line.
func (p *Policy) Summary() string {
	windows := strings.Join(p.Windows, ", ")
	switch {
	case p.Upgrades() && p.Apply:
		return string(p.Channel) + " releases and saved config changes, " + windows
	case p.Upgrades():
		return string(p.Channel) + " releases, " + windows
	case p.Apply:
		return "saved config changes, " + windows
	case p.Channel == PinnedChannel:
		return "pinned: no automatic upgrades"
	}
	return "off"
}
