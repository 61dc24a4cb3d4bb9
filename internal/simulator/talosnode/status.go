package talosnode

import (
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
)

// unmetCondition is a reason why a node is not ready.
type unmetCondition struct{ name, reason string }

// machineStatus is the content of the MachineStatus resource.
type machineStatus struct {
	stage machine.MachineStatusEvent_MachineStage
	unmet []unmetCondition
}

// statusTracker derives the machine status from the sequences, like Talos' MachineStatusController.
type statusTracker struct {
	node *node

	mu              sync.Mutex
	stage           machine.MachineStatusEvent_MachineStage
	runningSequence string
	last            machineStatus
	published       bool
}

func newStatusTracker(n *node) *statusTracker { return &statusTracker{node: n} }

func (s *statusTracker) onSequenceEvent(name string, a machine.SequenceEvent_Action, fatal bool) {
	if name == "initialize" && a == machine.SequenceEvent_START {
		s.recompute() // publish the initial UNKNOWN
	}
	s.mu.Lock()
	switch a {
	case machine.SequenceEvent_START:
		s.runningSequence = name
		s.stage = stageForSequence(name, s.stage)
	case machine.SequenceEvent_NOOP:
		if fatal && s.stage != machine.MachineStatusEvent_SHUTTING_DOWN {
			s.stage = machine.MachineStatusEvent_REBOOTING
		}
	case machine.SequenceEvent_STOP:
		if name == "boot" && s.runningSequence == "boot" {
			s.stage = machine.MachineStatusEvent_RUNNING
		}
		s.runningSequence = ""
	}
	s.mu.Unlock()
	s.refresh()
}

func stageForSequence(sequence string, current machine.MachineStatusEvent_MachineStage) machine.MachineStatusEvent_MachineStage {
	switch sequence {
	case "boot", "initialize":
		return machine.MachineStatusEvent_BOOTING
	case "shutdown":
		return machine.MachineStatusEvent_SHUTTING_DOWN
	case "upgrade", "stageUpgrade", "maintenanceUpgrade":
		return machine.MachineStatusEvent_UPGRADING
	case "reset":
		return machine.MachineStatusEvent_RESETTING
	case "reboot":
		return machine.MachineStatusEvent_REBOOTING
	}
	return current
}

func (s *statusTracker) onPhaseStart(name string) {
	s.mu.Lock()
	if name == "kexec" && (s.runningSequence == "upgrade" || s.runningSequence == "stageUpgrade") {
		s.stage = machine.MachineStatusEvent_REBOOTING
	}
	s.mu.Unlock()
	s.refresh()
}

func (s *statusTracker) setMaintenance(on bool) {
	s.mu.Lock()
	s.stage = machine.MachineStatusEvent_BOOTING
	if on {
		s.stage = machine.MachineStatusEvent_MAINTENANCE
	}
	s.mu.Unlock()
	s.refresh()
}

func (s *statusTracker) current() machineStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.last
}

// refresh re-evaluates the status after a change and republishes the resources.
func (s *statusTracker) refresh() {
	s.recompute()
	s.node.schedulePublish()
}

// refreshIfChanged re-evaluates the status and republishes the resources only if it changed.
func (s *statusTracker) refreshIfChanged() {
	if s.recompute() {
		s.node.schedulePublish()
	}
}

// recompute updates the status and reports whether it changed. A change publishes an event. Once the node is running and ready,
// it also drops the upgrade fallback.
func (s *statusTracker) recompute() bool {
	n := s.node
	if n.ctx == nil || n.ctx.Err() != nil {
		return false
	}
	s.mu.Lock()
	next := machineStatus{stage: s.stage}
	if s.stage == machine.MachineStatusEvent_BOOTING || s.stage == machine.MachineStatusEvent_RUNNING {
		next.unmet = n.unmetConditions()
	}
	if s.published && reflect.DeepEqual(next, s.last) {
		s.mu.Unlock()
		return false
	}
	s.last, s.published = next, true
	e := &machine.MachineStatusEvent{Stage: next.stage, Status: &machine.MachineStatusEvent_MachineStatus{Ready: len(next.unmet) == 0}}
	for _, u := range next.unmet {
		e.Status.UnmetConditions = append(e.Status.UnmetConditions,
			&machine.MachineStatusEvent_MachineStatus_UnmetCondition{Name: u.name, Reason: u.reason})
	}
	n.events.publish(e, "")
	s.mu.Unlock()
	if next.stage == machine.MachineStatusEvent_RUNNING && len(next.unmet) == 0 {
		n.dropUpgradeFallback()
	}
	return true
}

// unmetConditions returns why the node is not ready, in the wording of Talos' MachineStatusController.
func (n *node) unmetConditions() []unmetCondition {
	var list []unmetCondition
	n.mu.Lock()
	synced, online := n.timeSynced, n.online
	n.mu.Unlock()
	if !synced {
		list = append(list, unmetCondition{"time", "resource TimeStatuses.v1alpha1.talos.dev(runtime/node@undefined) doesn't exist"})
	}
	if !online {
		list = append(list, unmetCondition{"network", "waiting on: address, connectivity"})
	}
	if p := n.serviceProblems(); len(p) > 0 {
		list = append(list, unmetCondition{"services", strings.Join(p, ", ")})
	}
	if p := n.kube.podProblems(); len(p) > 0 {
		list = append(list, unmetCondition{"staticPods", strings.Join(p, ", ")})
	}
	if p := n.kube.nodeProblem(); p != "" {
		list = append(list, unmetCondition{"nodeReady", p})
	}
	return list
}

func (n *node) serviceProblems() []string {
	required := []string{"apid", "machined", "kubelet"}
	if n.isControlPlane() {
		required = append(required, "etcd", "trustd")
	}
	sm := n.services
	sm.mu.Lock()
	defer sm.mu.Unlock()
	var problems []string
	for _, s := range sm.services {
		if s.isRunning() && !s.healthUnknown && !s.healthy {
			problems = append(problems, s.id+" not healthy")
		}
	}
	slices.Sort(problems)
	for _, id := range required {
		if !slices.ContainsFunc(sm.services, func(s *service) bool { return s.id == id && s.isRunning() }) {
			problems = append(problems, id+" not running")
		}
	}
	return problems
}
