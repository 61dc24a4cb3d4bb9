package condition

import (
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Cause is one reason why a person is needed, with its effects and its remedies. Pages, commands and alerts all show the same
// sentence and the same first remedy.
type Cause struct {
	ID          string // the same for as long as the cause lasts
	Level       Level  // Broken if a cluster is down, Working while a remedy runs, and otherwise Attention
	ClusterID   string // "" if it concerns no cluster
	Cluster     string
	ServerIDs   []string
	OperationID string // the operation that stopped, is late, or applies the remedy

	Impact   string    // follows the cluster's name: "is down", "is running"
	Fact     string    // "cp-2 and cp-3 have been off"
	Since    time.Time // zero if the sentence has no time
	Meaning  string    // whole sentences: "etcd needs one of them."
	Remedies []Remedy  // the gentlest first
	Effects  []Note    // the faults that follow from it
	Before   []Note    // what changed just before

	Kind  Kind
	Code  Code      // the condition that it gives its cluster; "" if the cluster stays healthy
	Began time.Time // like Since, but also set if the sentence has no time

	isPoolHold bool // a node pool needs input

	Alarms []string // keys of its problems that have lasted long enough for an alert; a new key needs a new alert
	Covers []string // keys of all faults, nodes and operations that it explains; an alert for one of them is not over
	Urgent bool     // one of Alarms is failing now, and not on purpose
}

// Kind is the machine-readable type of a cause. Kinds are part of the API: never rename or reuse one.
type Kind string

// The kinds of causes.
const (
	KindOff           Kind = "off"
	KindSilent        Kind = "silent" // Talos does not answer, and the server is not known to be off
	KindGone          Kind = "gone"   // its account does not list the server any more
	KindLost          Kind = "lost"
	KindLostRuns      Kind = "lost-runs"
	KindInRescue      Kind = "in-rescue"
	KindService       Kind = "service"
	KindNotReady      Kind = "not-ready"
	KindNoCNI         Kind = "no-cni"
	KindUninitialized Kind = "uninitialized" // nodes wait for a cloud controller
	KindRecovering    Kind = "recovering"    // an operation is bringing nodes back
	KindLate          Kind = "late"          // an operation keeps a node down for longer than planned
	KindNoQuorum      Kind = "no-quorum"
	KindNoAPI         Kind = "no-api"
	KindUnreachable   Kind = "unreachable" // nothing in the cluster answers
	KindDatabase      Kind = "database"
	KindEndpoint      Kind = "endpoint"
	KindManifest      Kind = "manifest"
	KindAddon         Kind = "addon"
	KindBalancer      Kind = "load-balancer"
	KindFirewall      Kind = "firewall"
	KindDisk          Kind = "disk"
	KindDiskForecast  Kind = "disk-forecast"
	KindPendingPods   Kind = "pending-pods"
	KindWaiting       Kind = "waiting" // pods, claims or Services stay Pending
	KindPrivateLink   Kind = "private-link"
	KindController    Kind = "controller"
	KindHeadroom      Kind = "headroom"
	KindCordoned      Kind = "cordoned"
	KindCertificate   Kind = "certificate"
	KindBackup        Kind = "backup"
	KindSettings      Kind = "settings"
	KindImage         Kind = "image" // nodes lack the schematic or the extensions of their settings
	KindReboot        Kind = "reboot"
	KindCancelled     Kind = "cancelled"
	KindStopped       Kind = "stopped"
	KindQuestion      Kind = "question"
	KindAlone         Kind = "alone" // somebody went on without a second person
	KindProviderAway  Kind = "provider-away"
	KindAccount       Kind = "account"
	KindPanic         Kind = "panic"
	KindOther         Kind = "other"

	kindPlanned Kind = "planned" // a node that is down as planned; never a cause
)

// IsOutage reports whether the cluster is down, even if a remedy is running.
func (c Cause) IsOutage() bool { return c.Code == NoQuorum || c.Code == NoAPI }

// Headline returns the cluster's name with the impact, or "" if the cause concerns no cluster.
func (c Cause) Headline() string {
	if c.Cluster == "" {
		return ""
	}
	return c.Cluster + " " + c.Impact
}

// Remedy is an action that ends a cause.
type Remedy struct {
	fleet.Remedy
	Servers   []string // the names of all targets, if the command has several
	Label     string   // "Switch both on"
	Note      string   // whole sentences: "Takes about 3 min. Nothing is lost."
	LosesData bool
}

// Note is a line of text with its time.
type Note struct {
	Text string
	At   time.Time
}

// Sentence returns the fact with its time, in the time zone of now.
func (c Cause) Sentence(now time.Time) string {
	if c.Since.IsZero() {
		return c.Fact + "."
	}
	return c.Fact + " since " + FormatMoment(c.Since, now) + "."
}

// FormatMoment formats a past time as briefly as its age allows, in the time zone of now. Keep it in sync with app.js.
func FormatMoment(t, now time.Time) string {
	t = t.In(now.Location())
	switch age := now.Sub(t); {
	case age < 20*time.Hour:
		return t.Format("15:04 MST")
	case age < 6*24*time.Hour:
		return t.Format("Monday, 15:04 MST")
	}
	return t.Format("2 January")
}
