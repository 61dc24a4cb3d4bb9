package httpd

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"time"
)

const (
	// EventStreamType is the media type of server-sent events.
	EventStreamType = "text/event-stream"
	// HeartbeatInterval is how often an idle stream must send something, so that proxies and clients keep it open.
	HeartbeatInterval = 15 * time.Second

	eventWriteTimeout = 10 * time.Second // for a client that stops reading
)

// EventWriter buffers server-sent events for one client. Flush sends them, and reports any error.
type EventWriter struct {
	w   http.ResponseWriter
	buf bytes.Buffer
	err error
}

// NewEventWriter sets the headers of an event stream on w.
func NewEventWriter(w http.ResponseWriter) *EventWriter {
	w.Header().Set("Content-Type", EventStreamType)
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Accel-Buffering", "no") // nginx would buffer the events
	return &EventWriter{w: w}
}

// SetID sets the ID of the next event. A client that reconnects sends it as Last-Event-ID.
func (e *EventWriter) SetID(id int64) { fmt.Fprintf(&e.buf, "id: %d\n", id) }

// Text adds an event whose data may have several lines.
func (e *EventWriter) Text(name, data string) {
	fmt.Fprintf(&e.buf, "event: %s\n", name)
	for line := range strings.SplitSeq(strings.ReplaceAll(data, "\r", "\n"), "\n") {
		fmt.Fprintf(&e.buf, "data: %s\n", line)
	}
	e.buf.WriteString("\n")
}

// JSON adds an event whose data is the JSON encoding of v.
func (e *EventWriter) JSON(name string, v any) {
	data, err := json.Marshal(v)
	if err != nil {
		e.err = err
		return
	}
	e.Text(name, string(data))
}

// Heartbeat adds a comment, which clients ignore.
func (e *EventWriter) Heartbeat() { e.buf.WriteString(": still here\n\n") }

// Buffered returns the number of bytes that Flush would send.
func (e *EventWriter) Buffered() int { return e.buf.Len() }

// Flush sends the buffered events, if there are any.
func (e *EventWriter) Flush() error {
	if e.err != nil || e.buf.Len() == 0 {
		return e.err
	}
	events := e.buf.Bytes()
	e.buf = bytes.Buffer{} // an idle stream must not retain its largest batch

	control := http.NewResponseController(e.w)
	_ = control.SetWriteDeadline(time.Now().Add(eventWriteTimeout)) // not every writer supports deadlines
	if _, err := e.w.Write(events); err != nil {
		return err
	}
	return control.Flush()
}
