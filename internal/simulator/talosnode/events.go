package talosnode

import (
	"sync"
	"time"

	"github.com/rs/xid"
	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
)

// maxEvents is the size of Talos' event buffer.
const maxEvents = 1000

// eventLog is a node's stream of events since its boot.
type eventLog struct {
	mu      sync.Mutex
	events  []*machine.Event
	first   int // sequence number of events[0]
	changed chan struct{}
}

func newEventLog() *eventLog { return &eventLog{changed: make(chan struct{})} }

// publish appends an event. The actor is the ID of the API call that caused it, or "".
func (l *eventLog) publish(payload proto.Message, actor string) {
	e := newEvent(payload, actor)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events = append(l.events, e)
	if excess := len(l.events) - maxEvents; excess > 0 {
		l.events = append([]*machine.Event(nil), l.events[excess:]...)
		l.first += excess
	}
	close(l.changed)
	l.changed = make(chan struct{})
}

func newEvent(payload proto.Message, actor string) *machine.Event {
	e := &machine.Event{Id: xid.New().String(), ActorId: actor, Data: &anypb.Any{}}
	if payload != nil {
		e.Data.TypeUrl = "talos/runtime/" + string(payload.ProtoReflect().Descriptor().FullName())
		e.Data.Value, _ = proto.Marshal(payload)
	}
	return e
}

// readFrom returns the events from pos on, the next position, and a channel that is closed when more arrive.
func (l *eventLog) readFrom(pos int) ([]*machine.Event, int, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	pos = max(pos, l.first)
	return append([]*machine.Event(nil), l.events[pos-l.first:]...), l.first + len(l.events), l.changed
}

// startPosition returns the position of a new reader. It uses the first argument that is set: tailEvents (negative means all
// events), afterID, or tailDuration. Without any, the reader starts at the end.
func (l *eventLog) startPosition(tailEvents int, tailDuration time.Duration, afterID xid.ID) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	start := len(l.events)
	switch {
	case tailEvents < 0:
		start = 0
	case tailEvents > 0:
		start = max(0, start-tailEvents)
	case !afterID.IsZero():
		for start > 0 && isEventAfter(l.events[start-1], afterID) {
			start--
		}
	case tailDuration > 0:
		for start > 0 && isEventSince(l.events[start-1], time.Now().Add(-tailDuration)) {
			start--
		}
	}
	return l.first + start
}

func isEventAfter(e *machine.Event, id xid.ID) bool {
	eventID, err := xid.FromString(e.GetId())
	return err == nil && eventID.Compare(id) > 0
}

func isEventSince(e *machine.Event, since time.Time) bool {
	eventID, err := xid.FromString(e.GetId())
	return err == nil && !eventID.Time().Before(since.Truncate(time.Second))
}
