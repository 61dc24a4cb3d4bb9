package client

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"
)

// Event is an update from Follow. Exactly one field is set.
type Event struct {
	Line      *LogLine   // a new log line
	Operation *Operation // the state, step or progress changed
	Lost      error      // the connection broke; Follow reconnects and misses nothing
}

const (
	minReconnectDelay = 300 * time.Millisecond // doubles with each attempt
	maxReconnectDelay = 5 * time.Second
	streamIdleTimeout = 45 * time.Second // the server sends a heartbeat every 15 s
)

// Follow calls onEvent for each log line of an operation with a sequence number greater than after, and for each change of the
// operation. It returns nil when the operation finishes, and an error if ctx is done or the server rejects the request.
//
// If the connection breaks, for example when the manager restarts, Follow reconnects without losing or repeating a line. The
// first connection is retried for about five seconds if the manager responds that it is unavailable, and not at all if nothing
// responds.
func (c *Client) Follow(ctx context.Context, id string, after int64, onEvent func(Event)) error {
	s := &stream{client: c, id: id, lastSeq: after, onEvent: onEvent}
	return c.streamWithRetry(ctx, func() (int, error) {
		before := s.events
		err := s.readConnection(ctx)
		return s.events - before, err
	}, func(err error) { onEvent(Event{Lost: err}) })
}

// errStreamDone signals the normal end of a stream.
var errStreamDone = errors.New("the stream has ended")

// streamWithRetry calls connect until the stream ends normally, ctx is done or the server rejects the request. connect returns
// the number of events that it received.
func (c *Client) streamWithRetry(ctx context.Context, connect func() (events int, err error), onLost func(error)) error {
	delay, total := minReconnectDelay, 0
	for {
		events, err := connect()
		if errors.Is(err, errStreamDone) {
			return nil
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if total += events; isRejected(err) || total == 0 && err != nil && (!isTemporarilyUnavailable(err) || delay == maxReconnectDelay) {
			return err
		}
		if events > 0 {
			delay = minReconnectDelay
		}
		onLost(err)
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(delay):
		}
		delay = min(2*delay, maxReconnectDelay)
	}
}

// isRejected reports whether the server rejected the request, as opposed to being unreachable.
func isRejected(err error) bool {
	var e *Error
	return errors.As(err, &e) && e.Status >= 400 && e.Kind != Unavailable
}

// isTemporarilyUnavailable reports whether the manager responded with 503, for example while its database restarts.
func isTemporarilyUnavailable(err error) bool {
	var e *Error
	return errors.As(err, &e) && e.Status == http.StatusServiceUnavailable
}

// WaitOperation follows an operation until it finishes and returns its final state. If onEvent is not nil, it receives each
// event. The error reports only a failure to follow; use Operation.Err to see whether the operation succeeded.
func (c *Client) WaitOperation(ctx context.Context, id string, onEvent func(Event)) (Operation, error) {
	var last Operation
	err := c.Follow(ctx, id, 0, func(event Event) {
		if event.Operation != nil {
			last = *event.Operation
		}
		if onEvent != nil {
			onEvent(event)
		}
	})
	return last, err
}

// stream holds the state of one Follow call across reconnects.
type stream struct {
	client  *Client
	id      string
	lastSeq int64 // of the last log line received
	events  int
	onEvent func(Event)
}

// readConnection connects once and reads events until the connection ends.
func (s *stream) readConnection(ctx context.Context) error {
	header := http.Header{"Last-Event-Id": {strconv.FormatInt(s.lastSeq, 10)}}
	return s.client.readEvents(ctx, apiPath("/operations/%s/follow", s.id), nil, header, s.dispatch)
}

// readEvents passes the server-sent events of one connection to handle. It returns errStreamDone when handle reports done.
func (c *Client) readEvents(ctx context.Context, path string, query url.Values, header http.Header, handle func(message) (done bool, err error)) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if header == nil {
		header = http.Header{}
	}
	header.Set("Accept", "text/event-stream")
	resp, err := c.send(ctx, http.MethodGet, path, query, nil, header)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	idleTimer := time.AfterFunc(streamIdleTimeout, func() { cancel(errors.New("the manager stopped responding")) })
	defer idleTimer.Stop()

	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, 4<<20)
	var e message
	for lines.Scan() {
		idleTimer.Reset(streamIdleTimeout)
		if line := lines.Text(); line != "" {
			e.parseLine(line)
			continue
		}
		if done, err := handle(e); done {
			return errStreamDone
		} else if err != nil {
			return err
		}
		e = message{}
	}
	if err := lines.Err(); err != nil {
		return c.transportError(ctx, err)
	}
	return errors.New("the manager closed the connection")
}

// message is a server-sent event: https://html.spec.whatwg.org/multipage/server-sent-events.html
type message struct {
	id, name, data string
}

func (m *message) parseLine(line string) {
	field, value, _ := strings.Cut(line, ":")
	value = strings.TrimPrefix(value, " ")
	switch field {
	case "id":
		m.id = value
	case "event":
		m.name = value
	case "data":
		if m.data != "" {
			m.data += "\n"
		}
		m.data += value
	}
}

// dispatch decodes an event and passes it to the callback. It ignores unknown event names, because the server may be newer.
func (s *stream) dispatch(e message) (done bool, err error) {
	var event Event
	switch e.name {
	case "log":
		event.Line = &LogLine{}
		err = json.Unmarshal([]byte(e.data), event.Line)
	case "state":
		event.Operation = &Operation{}
		err = json.Unmarshal([]byte(e.data), event.Operation)
	default:
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("event %s of operation %s: %w", e.name, s.id, err)
	}
	s.events++
	if event.Line != nil {
		s.lastSeq = event.Line.Seq
	}
	s.onEvent(event)
	return event.Operation != nil && event.Operation.Final(), nil
}
