// Package verb describes what can be done to servers and clusters: one description an operation, in a file of its own. Engine,
// retry, REST, commands and pages read it, so that none of them knows an operation by its name.
//
// It is data and decides nothing: what an operation does, step by step, is package operation's.
package verb

import (
	"cmp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// On is what an operation is done to.
type On string

// A server or a whole cluster.
const (
	Server  On = "server"
	Cluster On = "cluster"
)

// Verb describes an operation.
type Verb struct {
	// Kind is what it is done to, a dot, and the name of its command and route: "server.reboot". What is done to a part of a cluster has
	// the part between them: "cluster.etcd.defragment". It is stored, and promised to clients: never rename one, never reuse one.
	Kind  string
	Title string // what is to be done, as on a button: "Reboot"
	Doing string // while it runs: "Rebooting"
	Noun  string // "reboot", as in "its reboot stopped"
	Short string // what it does, for lists of commands: "Reboot a server"
	Alias string // another name of its command, "" if it has none

	// Options are what it can be told, as the zero value of a struct: see Option for the tags. nil: nothing.
	Options any
	// What it does, in sentences, first to last; what is lost by it, and who loses that; what protects you.
	Does   []string
	Takes  string
	Guards []string

	// Phases are the stretches of its steps that a timeline shows; none: it is drawn in one piece.
	Phases []Phase
	// Cancelled is what stopping it leaves behind, from a step on; the last that was begun counts.
	Cancelled []Leaves
	// ResumesAt is the step at which it is taken up when it is tried again, "" where it stood; Resumes says more than that, in sentences.
	ResumesAt, Resumes string

	ForNodes    bool     // only for servers that run as nodes
	ForPlanes   bool     // only for control planes
	ForRented   bool     // only for servers that have a provider
	StopsNode   bool     // the server does not run as a node meanwhile
	Wipes       bool     // it can delete or overwrite data of the server
	InRescue    []string // steps that leave the server in the rescue system if it stops at them
	EndsRescued bool     // the server is in the rescue system when it is done
	Aside       bool     // what other operations saw of the server stays true
	Part        string   // of the cluster or server that it is about: "etcd"
	WhileTrying bool     // only while the server tries a machine config: its page has the buttons then

	// Now says that its command is one of several about the same: "cluster backup now".
	Now bool
	// ByHand says that route, command and form are older than descriptions, and written by hand.
	ByHand bool
}

// Phase is a stretch of an operation's steps.
type Phase struct {
	Name, Hint string
	From       []string // steps that it begins with, or all of its steps
}

// Leaves is what an operation that is stopped leaves behind once it has begun one of these steps; none: from its start on.
type Leaves struct {
	From []string
	Text string
}

// all are the operations, in the order in which lists show them.
var all = []Verb{Install, Rescue, Bootstrap, RecoverUUID, VSwitch, Endpoint, Boot, Reboot, RebootCluster, Apply, ApplyCluster, Keep, Revert, Encrypt, EncryptCluster, Upgrade, UpgradeCluster, Kubernetes, Rollback, Drain, Uncordon, Shutdown, Power, RenewEtcd, Reset, Leave, Replace, Defragment, Recover, RotateCA, Backup}

// All lists the operations.
func All() []Verb { return slices.Clone(all) }

// Kinds lists the kinds of all operations.
func Kinds() []string {
	kinds := make([]string, len(all))
	for i, v := range all {
		kinds[i] = v.Kind
	}
	return kinds
}

// Of describes an operation by its kind. One that a later release has begun goes by its kind alone.
func Of(kind string) Verb {
	if i := slices.IndexFunc(all, func(v Verb) bool { return v.Kind == kind }); i >= 0 {
		return all[i]
	}
	return Verb{Kind: kind, Title: kind, Doing: kind, Noun: kind}
}

// Described lists the operations on servers, or on clusters, whose routes, commands and forms are made from their descriptions.
func Described(on On) []Verb {
	return slices.DeleteFunc(All(), func(v Verb) bool { return v.ByHand || v.On() != on })
}

// For lists the described operations that can be done to a server as it is.
func For(s fleet.Server) []Verb {
	return slices.DeleteFunc(Described(Server), func(v Verb) bool {
		return v.WhileTrying || v.ForNodes && !s.IsNode() || v.ForPlanes && s.Assignment.Role != fleet.ControlPlane || v.ForRented && s.Provider == fleet.Manual
	})
}

// On is what it is done to.
func (v Verb) On() On {
	on, _, _ := strings.Cut(v.Kind, ".")
	return On(on)
}

// Name is that of its command: "reboot".
func (v Verb) Name() string { return v.Kind[strings.LastIndex(v.Kind, ".")+1:] }

// Path is its route below what it is done to: "reboot", "etcd/defragment".
func (v Verb) Path() string {
	_, path, _ := strings.Cut(v.Kind, ".")
	return strings.ReplaceAll(path, ".", "/")
}

// Command is what it is called at a terminal: "server reboot", "etcd defragment".
func (v Verb) Command() string {
	words := strings.Split(v.Kind, ".")
	command := strings.Join(words[max(0, len(words)-2):], " ")
	if v.Now {
		command += " now"
	}
	return command
}

// To says what is done, or being done, to whom: "Reboot db-1", "Defragment etcd of prod".
func (v Verb) To(does, name string) string {
	if v.Part != "" {
		return does + " of " + name
	}
	return does + " " + name
}

// PhaseOf is the phase that a step begins or is named in, as an index of Phases; -1: none, it goes on with the phase before.
func (v Verb) PhaseOf(step string) int { return phaseWith(v.Phases, step) }

// InstallPhaseOf is the phase that a step of an install belongs to, as an index of InstallPhases. What a later release does goes by
// the first.
func InstallPhaseOf(step string) int { return max(0, phaseWith(InstallPhases(), step)) }

func phaseWith(phases []Phase, step string) int {
	return slices.IndexFunc(phases, func(p Phase) bool { return slices.Contains(p.From, step) })
}

// Left is what it leaves behind if it is stopped now.
func (v Verb) Left(op fleet.Operation) string {
	text := ""
	for _, l := range v.Cancelled {
		begun := func(s fleet.OperationStep) bool { return s.State != fleet.Pending && slices.Contains(l.From, s.Name) }
		if len(l.From) == 0 || slices.ContainsFunc(op.Steps, begun) {
			text = l.Text
		}
	}
	return cmp.Or(text, "nothing.")
}

// Rescued says whether an operation has left its server in the rescue system.
func Rescued(op fleet.Operation) bool {
	v := Of(op.Kind)
	return v.EndsRescued && op.State == fleet.Succeeded || StoppedInRescue(op)
}

// StoppedInRescue says whether an operation stopped at a step that leaves its server in the rescue system.
func StoppedInRescue(op fleet.Operation) bool {
	return (op.State == fleet.Failed || op.State == fleet.Cancelled) && slices.Contains(Of(op.Kind).InRescue, op.Step)
}
