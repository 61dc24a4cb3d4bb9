package verb

import (
	"slices"
	"time"
)

// Install puts Talos on a server and makes it a node of its cluster.
var Install = Verb{
	Kind: "server.install", Title: "Install Talos", ProgressTitle: "Installing", Noun: "install", Routine: true, HandWritten: true, StopsNode: true, Wipes: true,
	Phases: []Phase{
		{"to rescue", "until the rescue system has reported the hardware", installSteps(PhasePrepare, PhaseRescue)},
		{"image", "the disk is selected and written", installSteps(PhaseWrite)},
		{"boot", "until Talos has its config", installSteps(PhaseBoot)},
		{"Kubernetes", "until the node is Ready", installSteps(PhaseNode, PhaseJoin)},
	},
	CancelEffects: []CancelEffect{
		{nil, "nothing on the disks. If the rescue system was booted, the server stays in it."},
		{[]string{"write the image", "load Talos' kernel"}, "the old system is lost: its disk is partly or fully overwritten. The server is unusable until the install completes."},
	},
	RetryHelp:   "A node that is already running is only verified. Otherwise the prechecks run again and the rescue system is rebooted; the confirmed disk stays the same.",
	RescueSteps: []string{"read the facts", "choose the disk", ApprovalStep, "release the disk", "write the image", "write the boot data"},
	Duration:    10 * time.Minute,
}

// The phases of an install plan, in order. The timeline merges some of them.
const (
	PhasePrepare = "prepare"                // check the records and activate the rescue system
	PhaseRescue  = "boot the rescue system" // from the restart until the facts are read; waits for API budget
	PhaseWrite   = "write the image"        // choose the disk, write image and boot data
	PhaseBoot    = "boot Talos"             // until Talos has its config
	PhaseNode    = "start the node"         // until it responds with the cluster's certificates; workers wait for the bootstrap
	PhaseJoin    = "join Kubernetes"        // until the node is Ready; waits for the Kubernetes API
)

// InstallPhases returns the phases of an install plan, each with all of its steps.
func InstallPhases() []Phase {
	return []Phase{
		{Name: PhasePrepare, Steps: []string{"check the records", "ask for the rescue system"}},
		{Name: PhaseRescue, Steps: []string{"boot the rescue system", "reach the rescue system", "read the facts"}},
		{Name: PhaseWrite, Steps: []string{"choose the disk", ApprovalStep, "release the disk", "write the image", "write the boot data", "load Talos' kernel", "clear the way for the boot"}},
		{Name: PhaseBoot, Steps: []string{"boot Talos", "start Talos' kernel", "hand over the config"}},
		{Name: PhaseNode, Steps: []string{"wait for the control plane", "check the node", "upgrade the installed Talos", "join the cluster"}},
		{Name: PhaseJoin, Steps: []string{"wait for Kubernetes", "label the node"}},
	}
}

// installSteps returns the steps of the given install phases.
func installSteps(phases ...string) (all []string) {
	for _, p := range InstallPhases() {
		if slices.Contains(phases, p.Name) {
			all = append(all, p.Steps...)
		}
	}
	return all
}
