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
	stoppable       bool                  // over the API
	isProcess       bool                  // has its own process
}

// service is one service of a node in this boot.
type service struct {
	serviceDef
	state           string
	events          []*machine.ServiceEvent
	pid             int32
	healthUnknown   bool
	healthy         bool
	message         string
	healthChangedAt time.Time
	cancel          context.CancelFunc
	done            chan struct{} // closed when its run has ended
}

func (s *service) isRunning() bool { return s.state == "Running" }
func (s *service) isUp() bool      { return s.isRunning() && s.healthy }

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
	node    *node
	mu      sync.Mutex
	all     []*service
	lastPID int32
	changed chan struct{}
	closed  bool // no more services may start
}

func newServiceManager(n *node) *serviceManager {
	return &serviceManager{node: n, lastPID: 60, changed: make(chan struct{})}
}

func (v *serviceManager) find(id string) *service {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.findLocked(id)
}

// snapshot returns a copy of a service's current state.
func (v *serviceManager) snapshot(id string) (service, bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if s := v.findLocked(id); s != nil {
		return *s, true
	}
	return service{}, false
}

func (v *serviceManager) findLocked(id string) *service {
	for _, s := range v.all {
		if s.id == id {
			return s
		}
	}
	return nil
}

// isUp reports whether a service is running and healthy.
func (v *serviceManager) isUp(id string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	s := v.findLocked(id)
	return s != nil && s.isUp()
}

// isSettled reports whether the boot can stop waiting for a service: it is up, finished, skipped or not loaded.
func (v *serviceManager) isSettled(id string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	s := v.findLocked(id)
	return s == nil || s.isUp() || s.state == "Finished" || s.state == "Skipped"
}

// waitUntil rechecks met after every service change. It returns false if ctx ends first.
func (v *serviceManager) waitUntil(ctx context.Context, met func() bool) bool {
	for {
		v.mu.Lock()
		changed := v.changed
		v.mu.Unlock()
		if met() {
			return true
		}
		select {
		case <-ctx.Done():
			return false
		case <-changed:
		}
	}
}

func (v *serviceManager) broadcast() {
	close(v.changed)
	v.changed = make(chan struct{})
}

// start loads a service and runs it, unless it is already running.
func (v *serviceManager) start(d serviceDef) {
	v.mu.Lock()
	s := v.findLocked(d.id)
	if v.closed || s != nil && s.cancel != nil {
		v.mu.Unlock()
		return
	}
	if s == nil {
		s = &service{healthUnknown: true, state: "Initialized"}
		v.all = append(v.all, s)
	}
	s.serviceDef = d
	ctx, cancel := context.WithCancel(v.node.ctx)
	done := make(chan struct{})
	s.cancel, s.done = cancel, done
	v.mu.Unlock()
	v.setState(s, "Starting", "Starting service")
	v.node.spawn(func() {
		defer close(done)
		v.runLifecycle(ctx, s)
	})
}

// runLifecycle takes a service through waiting, preparing, running and finishing.
func (v *serviceManager) runLifecycle(ctx context.Context, s *service) {
	if s.waitMessage != "" {
		v.setState(s, "Waiting", s.waitMessage)
	}
	if s.wait != nil && !s.wait(ctx, func(m string) { v.setState(s, "Waiting", m) }) {
		v.markFinished(ctx, s)
		return
	}

	v.setState(s, "Preparing", "Running pre state")
	if s.prepare != nil {
		if err := s.prepare(ctx); err != nil {
			if ctx.Err() == nil {
				v.markEnded(s, "Failed", "Failed to run pre stage: "+err.Error())
				return
			}
			v.markFinished(ctx, s)
			return
		}
	}

	v.setState(s, "Preparing", "Creating service runner")
	if !v.node.sleep(ctx, stepTime/2) {
		v.markFinished(ctx, s)
		return
	}
	v.runAndMonitor(ctx, s)
	v.markFinished(ctx, s)
}

func (v *serviceManager) runAndMonitor(ctx context.Context, s *service) {
	message := s.startMessage
	if s.isProcess {
		v.mu.Lock()
		v.lastPID += int32(1 + len(s.id)%5)
		s.pid = v.lastPID
		v.mu.Unlock()
		message = fmt.Sprintf(s.startMessage, s.pid)
	}

	v.setState(s, "Running", message)
	if s.work != nil {
		v.node.spawn(func() { s.work(ctx) })
	}
	if !v.node.sleep(ctx, s.firstCheckDelay) {
		return
	}

	for {
		var err error
		if s.health != nil {
			err = s.health()
		}
		v.recordHealth(s, err)
		if s.health == nil {
			<-ctx.Done()
			return
		}
		period := healthRetryInterval
		if err == nil {
			period = healthCheckInterval
		}
		if !v.node.waitPollInterval(ctx, period) {
			return
		}
	}
}

// recordHealth stores the result of a health check. Only a change produces an event.
func (v *serviceManager) recordHealth(s *service, err error) {
	v.mu.Lock()
	message := ""
	if err != nil {
		message = err.Error()
	}
	if !s.healthUnknown && s.healthy == (err == nil) && s.message == message {
		v.mu.Unlock()
		return
	}
	s.healthUnknown, s.healthy, s.message, s.healthChangedAt = false, err == nil, message, time.Now()
	v.mu.Unlock()
	if err != nil {
		v.setState(s, "Running", "Health check failed: "+message)
		return
	}
	v.setState(s, "Running", "Health check successful")
}

// markFinished marks a cancelled service as finished, except after a power cut.
func (v *serviceManager) markFinished(_ context.Context, s *service) {
	if v.node.ctx.Err() != nil {
		return
	}
	v.markEnded(s, "Finished", "Service finished successfully")
}

func (v *serviceManager) markEnded(s *service, state, message string) {
	v.mu.Lock()
	s.cancel()
	s.cancel, s.pid, s.healthUnknown, s.healthy, s.message = nil, 0, true, false, ""
	v.mu.Unlock()
	v.setState(s, state, message)
}

// stop stops a service and waits for it.
func (v *serviceManager) stop(ctx context.Context, id string) {
	v.mu.Lock()
	s := v.findLocked(id)
	if s == nil || s.cancel == nil {
		v.mu.Unlock()
		return
	}
	cancel, done, runs, pid := s.cancel, s.done, s.isRunning(), s.pid
	v.mu.Unlock()
	if runs {
		v.setState(s, "Stopping", fmt.Sprintf("Sending SIGTERM to task %s (PID %d, container %s)", id, pid, id))
	}
	cancel()
	select {
	case <-done:
	case <-ctx.Done():
	}
}

// stopAll stops all services in reverse order and prevents new starts.
func (v *serviceManager) stopAll(ctx context.Context) {
	v.mu.Lock()
	v.closed = true
	ids := make([]string, 0, len(v.all))
	for _, s := range v.all {
		ids = append(ids, s.id)
	}
	v.mu.Unlock()
	for i := len(ids) - 1; i >= 0; i-- {
		v.stop(ctx, ids[i])
	}
}

// setState sets a service's state and publishes an event.
func (v *serviceManager) setState(s *service, state, message string) {
	v.mu.Lock()
	s.state = state
	s.events = append(s.events, &machine.ServiceEvent{Msg: message, State: state, Ts: timestamppb.Now()})
	if over := len(s.events) - maxServiceEvents; over > 0 {
		s.events = s.events[over:]
	}
	e := &machine.ServiceStateEvent{Service: s.id, Message: message, Action: serviceStateAction(state), Health: s.healthToProto()}
	v.broadcast()
	v.mu.Unlock()
	v.node.events.publish(e, "")
	v.node.log(s.id, "service[%s](%s): %s", s.id, state, message)
	v.node.status.refresh()
}

// listProtos returns the services sorted by name, like ServiceList.
func (v *serviceManager) listProtos() []*machine.ServiceInfo {
	v.mu.Lock()
	defer v.mu.Unlock()
	list := make([]*machine.ServiceInfo, 0, len(v.all))
	for _, s := range v.all {
		list = append(list, s.toProto())
	}
	sortServices(list)
	return list
}

// listRunning returns copies of the running services.
func (v *serviceManager) listRunning() []service {
	v.mu.Lock()
	defer v.mu.Unlock()
	var list []service
	for _, s := range v.all {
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
