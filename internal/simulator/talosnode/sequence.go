package talosnode

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/siderolabs/talos/pkg/machinery/api/common"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
)

// task is one step of a phase.
type task struct {
	name string
	run  func(context.Context) error
}

// phase is a group of tasks that run at the same time.
type phase struct {
	name  string
	tasks []task
}

// sequencer runs one sequence at a time.
type sequencer struct {
	node *node

	startMu sync.Mutex // serializes the starts of sequences
	mu      sync.Mutex
	current string
	cancel  context.CancelFunc
	done    chan struct{}
}

func newSequencer(n *node) *sequencer { return &sequencer{node: n} }

// canInterrupt reports whether the wanted sequence may interrupt the running one (Talos' pkg/runtime/sequencer.go).
func canInterrupt(running, wanted string) bool {
	switch running {
	case "":
		return true
	case "initialize":
		return wanted == "maintenanceUpgrade" || wanted == "reboot"
	case "boot":
		return wanted == "reboot" || wanted == "reset" || wanted == "upgrade"
	case "reboot", "reset":
		return wanted == "reboot"
	}
	return false
}

type actorKey struct{}

func actorID(ctx context.Context) string {
	id, _ := ctx.Value(actorKey{}).(string)
	return id
}

// run runs a sequence. If it may not interrupt the running one, run only publishes an event and returns an error.
func (q *sequencer) run(ctx context.Context, name string, force bool, phases func() []phase) error {
	seq, release, err := q.acquire(ctx, name, force)
	if err != nil {
		q.node.events.publish(&machine.SequenceEvent{
			Sequence: name, Action: machine.SequenceEvent_NOOP,
			Error: &common.Error{Code: common.Code_LOCKED, Message: "sequence not started: locked"},
		}, "")
		return err
	}
	defer release()

	if err = q.runPhases(seq, name, phases()); err == nil || q.node.ctx.Err() != nil {
		return err
	}
	code := common.Code_FATAL
	if errors.Is(err, context.Canceled) {
		code = common.Code_CANCELED
	}

	q.node.status.onSequenceEvent(name, machine.SequenceEvent_NOOP, code == common.Code_FATAL)
	q.node.events.publish(&machine.SequenceEvent{
		Sequence: name, Action: machine.SequenceEvent_NOOP,
		Error: &common.Error{Code: code, Message: "sequence failed: " + err.Error()},
	}, actorID(ctx))

	if code == common.Code_FATAL {
		q.node.world.Log.Warn("talos sequence failed", "machine", q.node.machine.Name, "sequence", name, "error", err)
		q.handleFatalError()
	}
	return err
}

// acquire cancels the running sequence, if allowed, and waits for it to end. It returns the new sequence's context and a release function.
func (q *sequencer) acquire(ctx context.Context, name string, force bool) (context.Context, func(), error) {
	q.startMu.Lock()
	defer q.startMu.Unlock()
	q.mu.Lock()
	if !force && !canInterrupt(q.current, name) {
		q.mu.Unlock()
		return nil, nil, errors.New("locked")
	}

	cancel, done := q.cancel, q.done
	q.mu.Unlock()
	if cancel != nil {
		cancel()
		<-done
	}

	q.mu.Lock()
	defer q.mu.Unlock()
	seq, stop := context.WithCancel(ctx)
	ended := make(chan struct{})
	q.current, q.cancel, q.done = name, stop, ended
	return seq, func() {
		q.mu.Lock()
		q.current, q.cancel, q.done = "", nil, nil
		q.mu.Unlock()
		stop()
		close(ended)
	}, nil
}

func (q *sequencer) runPhases(ctx context.Context, name string, phases []phase) error {
	q.publishSequenceEvent(ctx, name, machine.SequenceEvent_START)
	defer q.publishSequenceEvent(ctx, name, machine.SequenceEvent_STOP)
	for i, p := range phases {
		if err := q.runPhase(ctx, p); err != nil {
			return fmt.Errorf("error running phase %d in %s sequence: %w", i+1, name, err)
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return nil
}

func (q *sequencer) publishSequenceEvent(ctx context.Context, name string, a machine.SequenceEvent_Action) {
	if q.node.ctx.Err() != nil {
		return
	}
	q.node.events.publish(&machine.SequenceEvent{Sequence: name, Action: a}, actorID(ctx))
	q.node.log("machined", "%s sequence: %s", name, a)
	q.node.status.onSequenceEvent(name, a, false)
}

func (q *sequencer) runPhase(ctx context.Context, p phase) error {
	n := q.node
	n.events.publish(&machine.PhaseEvent{Phase: p.name, Action: machine.PhaseEvent_START}, actorID(ctx))
	n.status.onPhaseStart(p.name)
	defer func() {
		if n.ctx.Err() == nil {
			n.events.publish(&machine.PhaseEvent{Phase: p.name, Action: machine.PhaseEvent_STOP}, actorID(ctx))
		}
	}()
	failures := make(chan error, len(p.tasks))
	for i, t := range p.tasks {
		n.spawn(func() {
			err := q.runTask(ctx, t)
			if err != nil {
				err = fmt.Errorf("task %d/%d: failed, %w", i+1, len(p.tasks), err)
			}
			failures <- err
		})
	}

	var first error
	for range p.tasks {
		if err := <-failures; err != nil && first == nil {
			first = err
		}
	}
	return first
}

func (q *sequencer) runTask(ctx context.Context, t task) error {
	n := q.node
	n.events.publish(&machine.TaskEvent{Task: t.name, Action: machine.TaskEvent_START}, actorID(ctx))
	err := t.run(ctx)
	if n.ctx.Err() == nil {
		n.events.publish(&machine.TaskEvent{Task: t.name, Action: machine.TaskEvent_STOP}, actorID(ctx))
	}
	return err
}

// handleFatalError reacts to a failed sequence like machined: it stops the API at once, reverts an unconfirmed upgrade, and
// reboots after 10 s.
func (q *sequencer) handleFatalError() {
	n := q.node
	n.api.shutDown()
	n.revertUpgrade()
	if n.sleep(n.ctx, fatalRebootDelay) {
		n.halt(haltReboot)
	}
}
