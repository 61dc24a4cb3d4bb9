package verb

import "slices"

// Install puts Talos on a server and makes it a node of its cluster.
var Install = Verb{
	Kind: "server.install", Title: "Install Talos", Doing: "Installing", Noun: "install", ByHand: true, StopsNode: true, Wipes: true,
	Phases: []Phase{
		{"to rescue", "until the rescue system has told of the machine", stepsOf(PhasePrepare, PhaseRescue)},
		{"image", "the disk is chosen and written", stepsOf(PhaseWrite)},
		{"boot", "until Talos has its config", stepsOf(PhaseBoot)},
		{"Kubernetes", "until the node is Ready", stepsOf(PhaseNode, PhaseJoin)},
	},
	Cancelled: []Leaves{
		{nil, "nothing on the disks. The server stays where it is: in the rescue system, once that was booted."},
		{[]string{"write the image", "load Talos' kernel"}, "the disk is being overwritten or was: the old system on it is gone, and the server does not run before the install is done."},
	},
	Resumes:  "A node that runs by now is only checked. Otherwise the records are checked again and the rescue system is booted once more; the disk stays the one that was agreed to.",
	InRescue: []string{"read the facts", "choose the disk", "release the disk", "write the image", "write the boot data"},
}

// The phases that an install is planned by, in order. Its timeline joins some of them.
const (
	PhasePrepare = "prepare"                // the records are checked, the rescue system is armed
	PhaseRescue  = "boot the rescue system" // from the restart until the facts are read. Waits for the budget
	PhaseWrite   = "write the image"        // the disk is chosen, image and boot data are written
	PhaseBoot    = "boot Talos"             // until it has its config
	PhaseNode    = "start the node"         // until it answers with its cluster's certificates. Workers wait for the bootstrap
	PhaseJoin    = "join Kubernetes"        // until the node is Ready. Waits for the Kubernetes API
)

// InstallPhases are the phases that an install is planned by, each with all of its steps.
func InstallPhases() []Phase {
	return []Phase{
		{Name: PhasePrepare, From: []string{"check the records", "ask for the rescue system"}},
		{Name: PhaseRescue, From: []string{"boot the rescue system", "reach the rescue system", "read the facts"}},
		{Name: PhaseWrite, From: []string{"choose the disk", "release the disk", "write the image", "write the boot data", "load Talos' kernel", "clear the way for the boot"}},
		{Name: PhaseBoot, From: []string{"boot Talos", "start Talos' kernel", "hand over the config"}},
		{Name: PhaseNode, From: []string{"wait for the control plane", "check the node"}},
		{Name: PhaseJoin, From: []string{"wait for Kubernetes", "upgrade the installed Talos", "label the node"}},
	}
}

// stepsOf are the steps of some phases of an install.
func stepsOf(phases ...string) (all []string) {
	for _, p := range InstallPhases() {
		if slices.Contains(phases, p.Name) {
			all = append(all, p.From...)
		}
	}
	return all
}
