package talosnode

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/protobuf/types/known/timestamppb"
)

// maxServiceEvents is how many events Talos keeps per service.
const maxServiceEvents = 16

// serviceDef describes how a service starts and runs.
type serviceDef struct {
	id              string
	waitMessage     string                                           // initial "Waiting" message; "": none
	wait            func(ctx context.Context, say func(string)) bool // blocks until the service may start
	prepare         func(context.Context) error                      // its "pre state"
	startMessage    string                                           // %d is the process ID
	health          func() error                                     // nil: healthy once it is up
	firstCheckDelay time.Duration
	work            func(context.Context) // runs while the service does; may be nil
	controllable    bool                  // may be started and stopped over the API
	isProcess       bool                  // has its own process
	noHealthCheck   bool                  // its health stays unknown, and it is up while it runs
}

// service is one service of a node in this boot.
type service struct {
	serviceDef
	state           string
	events          []*machine.ServiceEvent
	pid             int32
	hasRun          bool // in this boot
	healthUnknown   bool
	healthy         bool
	message         string
	healthChangedAt time.Time
	cancel          context.CancelFunc
	done            chan struct{} // closed when its run has ended
}

func (s *service) isRunning() bool { return s.state == "Running" }
func (s *service) isUp() bool      { return s.isRunning() && (s.healthy || s.noHealthCheck) }

func (s *service) toProto() *machine.ServiceInfo {
	return &machine.ServiceInfo{
		Id: s.id, State: s.state,
		Events: &machine.ServiceEvents{Events: append([]*machine.ServiceEvent(nil), s.events...)}, Health: s.healthToProto(),
	}
}

func (s *service) healthToProto() *machine.ServiceHealth {
	h := &machine.ServiceHealth{Unknown: s.healthUnknown, Healthy: s.healthy, LastMessage: s.message}
	h.LastChange = timestamppb.New(s.healthChangedAt)
	return h
}

// serviceManager holds the services of one boot, in load order.
type serviceManager struct {
	node     *node
	mu       sync.Mutex
	services []*service
	lastPID  int32
	changed  chan struct{}
	closed   bool // no more services may start
}

func newServiceManager(n *node) *serviceManager {
	return &serviceManager{node: n, lastPID: 60, changed: make(chan struct{})}
}

func (sm *serviceManager) find(id string) *service {
	sm.mu.Lock()
	defer sm.mu.Unlock()
	return sm.findLocked(id)
}

// snapshot returns a copy of a service's current state.
func (sm *serviceManager) snapshot(id string) (service, bool) {
	sm.mu.Lock()
	defer sm.mu.Unlock()
	if s := sm.findLocked(id); s != nil {
		return *s, true
	}
	return service{}, false
}

func (sm *serviceManager) findLocked(id string) *service {
	for _, s := range sm.services {
		if s.id == id {
			return s
		}
	}
	return nil
}

// isUp reports whether a service is running and healthy.
func (sm *serviceManager) isUp(id string) bool {
	sm.mu.Lock()
	defer sm.mu.Unlock()
	s := sm.findLocked(id)
	return s != nil && s.isUp()
}

// isSettled reports whether the boot can stop waiting for a service: it is or was up, or is finished, skipped or not loaded.
func (sm *serviceManager) isSettled(id string) bool {
	sm.mu.Lock()
	defer sm.mu.Unlock()
	s := sm.findLocked(id)
	return s == nil || s.isUp() || s.noHealthCheck && s.hasRun || s.state == "Finished" || s.state == "Skipped"
}

// waitUntil rechecks cond after every service change. It returns false if ctx ends first.
func (sm *serviceManager) waitUntil(ctx context.Context, cond func() bool) bool {
	for {
		sm.mu.Lock()
		changed := sm.changed
		sm.mu.Unlock()
		if cond() {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-changed:
		}
	}
}

func (sm *serviceManager) broadcast() {
	close(sm.changed)
	sm.changed = make(chan struct{})
}

// wakeWaiters makes waitUntil recheck conditions that do not depend on services.
func (sm *serviceManager) wakeWaiters() {
	sm.mu.Lock()
	defer sm.mu.Unlock()
	sm.broadcast()
}

// start loads a service and runs it, unless it is already running.
func (sm *serviceManager) start(d serviceDef) {
	sm.mu.Lock()
	s := sm.findLocked(d.id)
	if sm.closed || s != nil && s.cancel != nil {
		sm.mu.Unlock()
		return
	}
	if s == nil {
		s = &service{healthUnknown: true, state: "Initialized"}
		sm.services = append(sm.services, s)
	}
	s.serviceDef = d
	ctx, cancel := context.WithCancel(sm.node.ctx)
	done := make(chan struct{})
	s.cancel, s.done = cancel, done
	sm.mu.Unlock()
	sm.setState(s, "Starting", "Starting service")
	sm.node.spawn(func() {
		defer close(done)
		sm.runLifecycle(ctx, s)
	})
}

// runLifecycle takes a service through waiting, preparing, running and finishing.
func (sm *serviceManager) runLifecycle(ctx context.Context, s *service) {
	if s.waitMessage != "" {
		sm.setState(s, "Waiting", s.waitMessage)
	}
	if s.wait != nil && !s.wait(ctx, func(m string) { sm.setState(s, "Waiting", m) }) {
		sm.markFinished(ctx, s)
		return
	}

	sm.setState(s, "Preparing", "Running pre state")
	if s.prepare != nil {
		if err := s.prepare(ctx); err != nil {
			if ctx.Err() == nil {
				sm.markEnded(s, "Failed", "Failed to run pre stage: "+err.Error())
				return
			}
			sm.markFinished(ctx, s)
			return
		}
	}

	sm.setState(s, "Preparing", "Creating service runner")
	if !sm.node.sleep(ctx, stepTime/2) {
		sm.markFinished(ctx, s)
		return
	}
	sm.runAndMonitor(ctx, s)
	sm.markFinished(ctx, s)
}

func (sm *serviceManager) runAndMonitor(ctx context.Context, s *service) {
	message := s.startMessage
	if s.isProcess {
		sm.mu.Lock()
		sm.lastPID += int32(1 + len(s.id)%5)
		s.pid = sm.lastPID
		sm.mu.Unlock()
		message = fmt.Sprintf(s.startMessage, s.pid)
	}

	sm.setState(s, "Running", message)
	if s.work != nil {
		sm.node.spawn(func() { s.work(ctx) })
	}
	if s.noHealthCheck {
		<-ctx.Done()
		return
	}
	if !sm.node.sleep(ctx, s.firstCheckDelay) {
		return
	}

	for {
		var err error
		if s.health != nil {
			err = s.health()
		}
		sm.recordHealth(s, err)
		if s.health == nil {
			<-ctx.Done()
			return
		}
		period := healthRetryInterval
		if err == nil {
			period = healthCheckInterval
		}
		if !sm.node.sleepPollInterval(ctx, period) {
			return
		}
	}
}

// recordHealth stores the result of a health check. Only a change produces an event.
func (sm *serviceManager) recordHealth(s *service, err error) {
	sm.mu.Lock()
	message := ""
	if err != nil {
		message = err.Error()
	}
	if !s.healthUnknown && s.healthy == (err == nil) && s.message == message {
		sm.mu.Unlock()
		return
	}
	s.healthUnknown, s.healthy, s.message, s.healthChangedAt = false, err == nil, message, time.Now()
	sm.mu.Unlock()
	if err != nil {
		sm.setState(s, "Running", "Health check failed: "+message)
		return
	}
	sm.setState(s, "Running", "Health check successful")
}

// markFinished marks a cancelled service as finished, except after a power cut.
func (sm *serviceManager) markFinished(_ context.Context, s *service) {
	if sm.node.ctx.Err() != nil {
		return
	}
	sm.markEnded(s, "Finished", "Service finished successfully")
}

func (sm *serviceManager) markEnded(s *service, state, message string) {
	sm.mu.Lock()
	s.cancel()
	s.cancel, s.pid, s.healthUnknown, s.healthy, s.message = nil, 0, true, false, ""
	sm.mu.Unlock()
	sm.setState(s, state, message)
}

// stop stops a service and waits for it.
func (sm *serviceManager) stop(ctx context.Context, id string) {
	sm.mu.Lock()
	s := sm.findLocked(id)
	if s == nil || s.cancel == nil {
		sm.mu.Unlock()
		return
	}
	cancel, done, running, pid := s.cancel, s.done, s.isRunning(), s.pid
	sm.mu.Unlock()
	if running {
		sm.setState(s, "Stopping", fmt.Sprintf("Sending SIGTERM to task %s (PID %d, container %s)", id, pid, id))
	}
	cancel()
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// stopAll stops all services in reverse order and prevents new starts.
func (sm *serviceManager) stopAll(ctx context.Context) {
	sm.mu.Lock()
	sm.closed = true
	ids := make([]string, 0, len(sm.services))
	for _, s := range sm.services {
		ids = append(ids, s.id)
	}
	sm.mu.Unlock()
	for i := len(ids) - 1; i >= 0; i-- {
		sm.stop(ctx, ids[i])
	}
}

// setState sets a service's state and publishes an event.
func (sm *serviceManager) setState(s *service, state, message string) {
	sm.mu.Lock()
	s.state = state
	s.hasRun = s.hasRun || s.isRunning()
	s.events = append(s.events, &machine.ServiceEvent{Msg: message, State: state, Ts: timestamppb.Now()})
	if excess := len(s.events) - maxServiceEvents; excess > 0 {
		s.events = s.events[excess:]
	}
	e := &machine.ServiceStateEvent{Service: s.id, Message: message, Action: serviceStateAction(state), Health: s.healthToProto()}
	sm.broadcast()
	sm.mu.Unlock()
	sm.node.events.publish(e, "")
	sm.node.log(s.id, "service[%s](%s): %s", s.id, state, message)
	sm.node.status.refresh()
}

// listProtos returns the services sorted by name, like ServiceList.
func (sm *serviceManager) listProtos() []*machine.ServiceInfo {
	sm.mu.Lock()
	defer sm.mu.Unlock()
	list := make([]*machine.ServiceInfo, 0, len(sm.services))
	for _, s := range sm.services {
		list = append(list, s.toProto())
	}
	sortServices(list)
	return list
}

// listRunning returns copies of the running services.
func (sm *serviceManager) listRunning() []service {
	sm.mu.Lock()
	defer sm.mu.Unlock()
	var list []service
	for _, s := range sm.services {
		if s.isRunning() {
			list = append(list, *s)
		}
	}
	return list
}

func serviceStateAction(state string) machine.ServiceStateEvent_Action {
	switch state {
	case "Preparing":
		return machine.ServiceStateEvent_PREPARING
	case "Waiting":
		return machine.ServiceStateEvent_WAITING
	case "Running":
		return machine.ServiceStateEvent_RUNNING
	case "Stopping":
		return machine.ServiceStateEvent_STOPPING
	case "Finished":
		return machine.ServiceStateEvent_FINISHED
	case "Failed":
		return machine.ServiceStateEvent_FAILED
	case "Skipped":
		return machine.ServiceStateEvent_SKIPPED
	case "Starting":
		return machine.ServiceStateEvent_STARTING
	}
	return machine.ServiceStateEvent_INITIALIZED
}
