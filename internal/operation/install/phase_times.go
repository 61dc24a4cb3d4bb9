package install

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/store"
)

// kexecSuffix marks the phases that differ with kexec: a kernel is loaded, the firmware is skipped, and Talos installs itself
// and restarts before it becomes a node.
const kexecSuffix = " (kexec)"

// kexecPhases lists the phases whose duration differs with kexec.
func kexecPhases() []string { return []string{PhaseWrite, PhaseBoot, PhaseNode} }

// maintenanceSuffix marks the phases that differ when a Talos in maintenance mode installs itself: it only gets its config and restarts.
const maintenanceSuffix = " (maintenance mode)"

// maintenancePhases lists the phases whose duration differs in maintenance mode.
func maintenancePhases() []string { return []string{PhaseBoot, PhaseNode} }

// typicalDurations returns the phase durations to use until enough are measured. Booting the rescue system or an installed
// system takes 2 to 4 minutes on dedicated servers, mostly in the firmware, and 30 to 60 s in the Cloud. Writing an image takes
// 1 to 3 minutes. A Talos in maintenance mode became a node in half a minute. The etcd and Kubernetes times are for Talos 1.14
// on such machines, including image pulls.
func typicalDurations() map[fleet.Provider]map[string]time.Duration {
	dedicated := map[string]time.Duration{
		PhasePrepare: 5 * time.Second, PhaseRescue: 150 * time.Second, PhaseWrite: 90 * time.Second, PhaseBoot: 150 * time.Second, PhaseWrite + kexecSuffix: 25 * time.Second, PhaseBoot + kexecSuffix: 45 * time.Second, PhaseNode + kexecSuffix: 130 * time.Second,
		PhaseNode: 40 * time.Second, PhaseJoin: 60 * time.Second, PhaseBootstrap: 15 * time.Second, PhaseAPI: 90 * time.Second,
	}
	cloud := map[string]time.Duration{
		PhasePrepare: 10 * time.Second, PhaseRescue: 45 * time.Second, PhaseWrite: 60 * time.Second, PhaseBoot: 45 * time.Second, PhaseWrite + kexecSuffix: 20 * time.Second, PhaseBoot + kexecSuffix: 30 * time.Second, PhaseNode + kexecSuffix: 100 * time.Second,
		PhaseNode: 30 * time.Second, PhaseJoin: 60 * time.Second, PhaseBootstrap: 15 * time.Second, PhaseAPI: 90 * time.Second,
	}
	manual := map[string]time.Duration{ // its rescue system is assumed to be up
		PhasePrepare: 2 * time.Second, PhaseRescue: 5 * time.Second, PhaseWrite: 90 * time.Second, PhaseBoot: 150 * time.Second, PhaseWrite + kexecSuffix: 25 * time.Second, PhaseBoot + kexecSuffix: 45 * time.Second, PhaseNode + kexecSuffix: 130 * time.Second,
		PhaseNode: 40 * time.Second, PhaseJoin: 60 * time.Second, PhaseBootstrap: 15 * time.Second, PhaseAPI: 90 * time.Second,
		PhaseBoot + maintenanceSuffix: 3 * time.Second, PhaseNode + maintenanceSuffix: 30 * time.Second,
	}
	for _, durations := range []map[string]time.Duration{dedicated, cloud, manual} {
		durations[PhaseUpgrade] = time.Minute + durations[PhaseBoot] // an estimate: send the installer, run it, and boot again
	}
	return map[fleet.Provider]map[string]time.Duration{fleet.HetznerRobot: dedicated, fleet.HetznerCloud: cloud, fleet.Manual: manual}
}

// allPhases lists the phases of installs, with their variants, and of clusters.
func allPhases() []string {
	all := Phases()
	for _, phase := range kexecPhases() {
		all = append(all, phase+kexecSuffix)
	}
	for _, phase := range maintenancePhases() {
		all = append(all, phase+maintenanceSuffix)
	}
	return append(all, PhaseUpgrade, PhaseBootstrap, PhaseAPI)
}

// minSamples is how many measured operations outweigh the typical duration. maxSamples is how many recent ones are read.
const (
	minSamples = 3
	maxSamples = 60
)

// phaseTimes returns the measured median of each phase, or its typical duration if there are too few samples.
func (o *Operations) phaseTimes(ctx context.Context) ([]PhaseTime, error) {
	installs, err := o.Store.StepTimes(ctx, verb.Install.Kind, maxSamples)
	if err != nil {
		return nil, err
	}
	bootstraps, err := o.Store.StepTimes(ctx, verb.Bootstrap.Kind, maxSamples)
	if err != nil {
		return nil, err
	}

	measured := measurePhases(append(installs, bootstraps...), o.Paced(time.Second))
	var all []PhaseTime
	for _, kind := range []fleet.Provider{fleet.HetznerRobot, fleet.HetznerCloud, fleet.Manual} {
		for _, phase := range allPhases() {
			if typicalDurations()[kind][phase] == 0 { // this provider has no such phase
				continue
			}
			t := PhaseTime{Provider: kind, Phase: phase, Duration: o.Paced(typicalDurations()[kind][phase])}
			sampleProvider := kind
			if phase == PhaseBootstrap || phase == PhaseAPI {
				sampleProvider = "" // a cluster's servers may be at any provider
			}
			if m := measured[phaseKey{sampleProvider, phase}]; len(m) >= minSamples {
				t.Duration, t.Samples = median(m), len(m)
			}
			all = append(all, t)
		}
	}

	return all, nil
}

type phaseKey struct {
	provider fleet.Provider
	phase    string
}

// stepSpan defines a phase by its steps. The phase begins when afterStep ends or, if that is empty, when firstStep starts. It
// ends with lastStep.
type stepSpan struct {
	afterStep, firstStep, lastStep string
}

// phaseSpans maps phases to operation steps. The spans exclude waits for a person or a budget.
func phaseSpans() map[string]stepSpan {
	return map[string]stepSpan{
		PhasePrepare:             {firstStep: "check the records", lastStep: "ask for the rescue system"},
		PhaseRescue:              {afterStep: "boot the rescue system", lastStep: "read the facts"},
		PhaseWrite:               {firstStep: "write the image", lastStep: "write the boot data"},
		PhaseBoot:                {firstStep: "boot Talos", lastStep: "hand over the config"},
		PhaseNode:                {firstStep: "check the node", lastStep: "check the node"},
		PhaseWrite + kexecSuffix: {firstStep: "load Talos' kernel", lastStep: "clear the way for the boot"},
		PhaseBoot + kexecSuffix:  {firstStep: "start Talos' kernel", lastStep: "hand over the config"},
		PhaseUpgrade:             {firstStep: stepUpgrade, lastStep: stepJoin},
		PhaseJoin:                {firstStep: stepWaitKubernetes, lastStep: stepLabel},
		PhaseBootstrap:           {afterStep: "choose the control plane", lastStep: "bootstrap etcd"},
		PhaseAPI:                 {firstStep: "wait for etcd", lastStep: "wait for the Kubernetes API"},
	}
}

// measurePhases returns the phase durations of past operations. An image write faster than minWriteTime means that there was
// none: a Talos in maintenance mode installed itself.
func measurePhases(steps []store.StepTime, minWriteTime time.Duration) map[phaseKey][]time.Duration {
	operations := map[string]map[string]store.StepTime{}
	for _, s := range steps {
		if operations[s.OperationID] == nil {
			operations[s.OperationID] = map[string]store.StepTime{}
		}
		operations[s.OperationID][s.Step] = s
	}

	all := map[phaseKey][]time.Duration{}
	for _, op := range operations {
		write := op["write the image"]
		selfInstalled := !write.Finished.IsZero() && write.Finished.Sub(write.Started) < minWriteTime
		for phase, s := range phaseSpans() {
			first, last := op[s.firstStep], op[s.lastStep]
			start := first.Started
			if s.afterStep != "" {
				first = op[s.afterStep]
				start = first.Finished
			}
			switch {
			case start.IsZero() || last.Finished.IsZero() || last.Finished.Before(start):
				continue
			case phase == PhaseJoin && start.Before(first.Bootstrapped):
				continue // it waited for the cluster
			case selfInstalled && (phase == PhaseRescue || phase == PhaseWrite):
				continue
			case selfInstalled && slices.Contains(maintenancePhases(), phase):
				phase += maintenanceSuffix
			}
			if phase == PhaseNode && !op["start Talos' kernel"].Finished.IsZero() {
				phase += kexecSuffix
			}
			key := phaseKey{first.Provider, phase}
			all[key] = append(all[key], last.Finished.Sub(start))
		}
	}

	return all
}

func median(all []time.Duration) time.Duration {
	all = slices.Sorted(slices.Values(all))
	return all[len(all)/2]
}
