// Package verb describes the operations on servers and clusters, each in its own file. The engine, retries, REST, commands and
// pages read these descriptions, so none of them knows an operation by name.
//
// The package is only data. Package operation implements the steps.
package verb

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Target is the type of record that an operation acts on.
type Target string

const (
	Server  Target = "server"
	Cluster Target = "cluster"
)

// Verb describes an operation.
type Verb struct {
	// Kind is the target, a dot, and the name of the command and route: "server.reboot". An operation on part of a cluster has
	// the part in between: "cluster.etcd.defragment". Kinds are stored and part of the API: never rename or reuse one.
	Kind          string
	Title         string // button label: "Reboot"
	ProgressTitle string // while it runs: "Rebooting"
	Noun          string // "reboot", as in "its reboot stopped"
	ReleasedNoun  string // an earlier Noun that the word of a condition keeps, because clients of the API read it
	Short         string // summary for command lists: "Reboot a server"
	Alias         string // optional second name of the command

	// Options is the zero value of the options struct, or nil. See Option for the tags.
	Options any
	// Help text, in sentences: what the operation does, in order; what is lost, and by whom; and the safeguards.
	Does   []string
	Loses  string
	Guards []string
	Page   Page

	// Duration is the usual time for one node. It is zero if the operation takes only seconds.
	Duration time.Duration

	// Phases groups the steps for the timeline. Without phases the timeline is one bar.
	Phases []Phase
	// CancelEffects describes what a cancel leaves behind. The last entry whose step has begun applies.
	CancelEffects []CancelEffect
	// RetryStep is the step at which a retry starts; "" means the current step. RetryHelp explains the retry in sentences.
	RetryStep, RetryHelp string
	// FollowUp is offered for each server once the operation has succeeded.
	FollowUp FollowUp

	Routine           bool // operators may start it; the others need an administrator
	NodesOnly         bool
	ControlPlanesOnly bool
	CordonedOnly      bool
	UncordonedOnly    bool
	ProviderOnly      bool     // not for manually added servers
	CloudOnly         bool     // menus offer it only for Cloud servers
	StopsNode         bool     // the node is down meanwhile
	Wipes             bool     // can delete or overwrite data on its servers
	RescueSteps       []string // stopping at these leaves the server in the rescue system
	EndsInRescue      bool
	ReadOnly          bool   // changes nothing on its target
	OnlyBoots         bool   // does no more than boot the server from its disks, or switch it off
	AppliesSettings   bool   // gives the node its saved machine config
	Reconfigures      bool   // changes the configs of all nodes, without an operation on each
	Upgrades          bool   // installs a newer Talos or Kubernetes
	RollsOutImages    bool   // gives all nodes the images of their settings
	KeepsState        bool   // what other operations observed of the server stays valid
	Part              string // the affected part of the target, e.g. "etcd"
	BindsPlan         bool   // it buys and deletes only what its confirmed preview has listed
	TrialOnly         bool   // offered only during a config trial, by its own buttons

	// HiddenCommand omits the command from help, because a flag of another command starts the operation.
	HiddenCommand bool
	// NowSubcommand appends "now" to a command that has siblings: "cluster backup now".
	NowSubcommand bool
	// TargetFlag marks operations on servers and on clusters that share a command, which names the target with --server or
	// --cluster. That command is not generated.
	TargetFlag bool
	// HandWritten marks operations whose route, command and form predate these descriptions and are not generated.
	HandWritten bool
}

// Page holds what menus and the operation's page say.
type Page struct {
	Label        string // in menus; "" means Title
	Heading      string // with %s for the target's name; "" joins Label and the name
	Button       string // with %s for the number of nodes or servers, if it works on several
	Summary      string // one or two sentences: what happens, and what is lost
	Keywords     string // other words that people search it by
	Common       bool   // menus list it first
	Dangerous    bool   // menus list it in red, like the operations that wipe
	WorksWhenOff bool   // offered for a server that is switched off
	Several      bool   // also has a page for several servers, at /NAME
	RemovalMode  string // set if the operation is a choice on the page "Remove node", and has no page of its own
	ChartMark    string // marks the operation, or its children, in a node's usage charts
	AddsBalancer bool   // not offered once a load balancer is the endpoint
}

// The removal modes say what happens to a removed node's server.
const (
	DeleteServer = "delete"
	KeepServer   = "keep"
)

// ByRemovalMode returns the operation that removes a node with DeleteServer or KeepServer.
func ByRemovalMode(mode string) Verb {
	return registry[slices.IndexFunc(registry, func(v Verb) bool { return v.Page.RemovalMode == mode })]
}

// Label returns the operation's name in menus.
func (v Verb) Label() string { return cmp.Or(v.Page.Label, v.Title) }

// Heading returns the label with the target's name: "Reboot db-1".
func (v Verb) Heading(name string) string {
	if v.Page.Heading != "" {
		return fmt.Sprintf(v.Page.Heading, name)
	}
	return v.TitleWithTarget(v.Label(), name)
}

// FollowUp is the action on a server that usually comes after an operation.
type FollowUp struct {
	Command        string // "" if there is none
	Title, Meaning string
	WorkersOnly    bool
	CordonedOnly   bool
}

// Phase is a group of consecutive steps.
type Phase struct {
	Name, Hint string
	Steps      []string // its possible first steps, or all of its steps
}

// CancelEffect describes what a cancel leaves behind once one of Steps has begun. Without steps, it applies from the start.
type CancelEffect struct {
	Steps []string
	Text  string
}

// registry holds all operations in display order.
var registry = []Verb{
	Install, Rescue, Bootstrap, RecoverUUID, VSwitch, Endpoint, Boot, Reboot, RebootCluster, Apply,
	ApplyCluster, Keep, Revert, Encrypt, EncryptCluster, Upgrade, UpgradeCluster, Kubernetes, Rollback,
	InstallServerExtension, RemoveServerExtension, InstallClusterExtension, RemoveClusterExtension, Cordon,
	Drain, Uncordon, Shutdown, Power, RenewEtcd, Reset, Leave, Destroy, Replace, Defragment, Recover,
	DestroyCluster, RotateCA, Firewall, Addons, Order, ReplaceWorker, Backup, LoadBalance, ControlPlanes,
	TakeOwnership, Request,
}

// All returns all operations in display order.
func All() []Verb { return slices.Clone(registry) }

func Kinds() []string {
	return lists.Map(registry, func(v Verb) string { return v.Kind })
}

// ByKind returns the description of a kind. For an unknown kind, e.g. from a later release, it uses the kind as every title.
func ByKind(kind string) Verb {
	if i := slices.IndexFunc(registry, func(v Verb) bool { return v.Kind == kind }); i >= 0 {
		return registry[i]
	}
	return Verb{Kind: kind, Title: kind, ProgressTitle: kind, Noun: kind}
}

// ByCommand returns the operation that a command starts, and whether it starts one.
func ByCommand(command string) (Verb, bool) {
	if i := slices.IndexFunc(registry, func(v Verb) bool { return v.Command() == command }); i >= 0 {
		return registry[i], true
	}
	return Verb{}, false
}

// GeneratedFor returns the operations on a target whose routes, commands and forms are generated from their descriptions.
func GeneratedFor(target Target) []Verb {
	return slices.DeleteFunc(All(), func(v Verb) bool { return v.HandWritten || v.Target() != target })
}

// AvailableFor returns the generated operations that apply to s in its current state.
func AvailableFor(s fleet.Server) []Verb {
	return slices.DeleteFunc(GeneratedFor(Server), func(v Verb) bool {
		return v.TrialOnly || v.NodesOnly && !s.IsNode() || v.ControlPlanesOnly && s.Assignment.Role != fleet.ControlPlane || v.ProviderOnly && s.Provider == fleet.Manual ||
			v.CloudOnly && s.Provider != fleet.HetznerCloud
	})
}

func (v Verb) Target() Target {
	target, _, _ := strings.Cut(v.Kind, ".")
	return Target(target)
}

// Action returns the name of the rule for starting the operation, in package rights.
func (v Verb) Action() string {
	if v.Routine {
		return "start-routine-operation"
	}
	return "start-operation"
}

// Name returns the last part of the kind, e.g. "reboot".
func (v Verb) Name() string { return v.Kind[strings.LastIndex(v.Kind, ".")+1:] }

// Path returns the route below the target, e.g. "reboot" or "etcd/defragment".
func (v Verb) Path() string {
	_, path, _ := strings.Cut(v.Kind, ".")
	return strings.ReplaceAll(path, ".", "/")
}

// Command returns the words of the CLI command before the target's name: "server reboot", "etcd defragment" or
// "extension install --cluster".
func (v Verb) Command() string {
	words := strings.Split(v.Kind, ".")
	command := strings.Join(words[max(0, len(words)-2):], " ")
	if v.NowSubcommand {
		command += " now"
	}
	if v.TargetFlag {
		command += " --" + string(v.Target())
	}
	return command
}

// TitleWithTarget joins a title and a target's name: "Reboot db-1", "Defragment etcd of prod".
func (v Verb) TitleWithTarget(title, name string) string {
	if v.Part != "" {
		return title + " of " + name
	}
	return title + " " + name
}

// PhaseIndex returns the index of the phase that lists step. It returns -1 if none does; the step then belongs to the preceding phase.
func (v Verb) PhaseIndex(step string) int { return findPhase(v.Phases, step) }

// InstallPhaseIndex returns the index in InstallPhases of a step's phase. Unknown steps, from a later release, map to the first.
func InstallPhaseIndex(step string) int { return max(0, findPhase(InstallPhases(), step)) }

func findPhase(phases []Phase, step string) int {
	return slices.IndexFunc(phases, func(p Phase) bool { return slices.Contains(p.Steps, step) })
}

// DescribeCancel describes what op leaves behind if it is cancelled now.
func (v Verb) DescribeCancel(op fleet.Operation) string {
	text := ""
	for _, effect := range v.CancelEffects {
		begun := func(s fleet.OperationStep) bool {
			return s.State != fleet.Pending && slices.Contains(effect.Steps, s.Name)
		}
		if len(effect.Steps) == 0 || slices.ContainsFunc(op.Steps, begun) {
			text = effect.Text
		}
	}
	return cmp.Or(text, "nothing.")
}

// LeftInRescue reports whether op left its server in the rescue system.
func LeftInRescue(op fleet.Operation) bool {
	v := ByKind(op.Kind)
	return v.EndsInRescue && op.State == fleet.Succeeded || StoppedInRescue(op)
}

// StoppedInRescue reports whether op stopped at a step that leaves its server in the rescue system.
func StoppedInRescue(op fleet.Operation) bool {
	return (op.State == fleet.Failed || op.State == fleet.Cancelled) && slices.Contains(ByKind(op.Kind).RescueSteps, op.Step)
}
