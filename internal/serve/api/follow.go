package api

import (
	"bytes"
	"context"
	"encoding/json"
	"reflect"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
	"github.com/talos-manager/talos-manager/internal/store"
)

const pollInterval = time.Second // catches changes that sent no notification

// operationStreamResponse documents the response of followOperation.
func operationStreamResponse(h huma.API) func(*huma.Operation) {
	schemas := h.OpenAPI().Components.Schemas
	data := func(name string, t reflect.Type) *huma.Schema {
		return &huma.Schema{Type: "object", Title: "Event " + name, Required: []string{"event", "data"}, Properties: map[string]*huma.Schema{
			"event": {Type: "string", Enum: []any{name}},
			"id":    {Type: "integer", Description: "sequence number of the last log line sent; Last-Event-ID resumes after it"},
			"data":  schemas.Schema(t, true, ""),
		}}
	}
	return func(o *huma.Operation) {
		o.Description = "Server-sent events: log for each log line, state for each state change. The last event is a final state."
		o.Responses["200"] = &huma.Response{Description: "OK", Content: map[string]*huma.MediaType{"text/event-stream": {Schema: &huma.Schema{
			Type: "array", Items: &huma.Schema{OneOf: []*huma.Schema{data("log", reflect.TypeFor[client.LogLine]()), data("state", reflect.TypeFor[client.Operation]())}},
		}}}}
	}
}

func (a *api) followOperation(ctx context.Context, in *struct {
	ByID
	After  int64 `query:"after" minimum:"0" doc:"return only lines after this sequence number"`
	Resume int64 `header:"Last-Event-ID" minimum:"0" doc:"the same as after, as browsers send it; takes precedence"`
},
) (*huma.StreamResponse, error) {
	o, err := a.store.Operation(ctx, in.ID)
	if err != nil {
		return nil, err
	}
	n, err := a.loadOperationNames(ctx, o)
	if err != nil {
		return nil, err
	}

	after := in.After
	if in.Resume > 0 {
		after = in.Resume
	}
	return &huma.StreamResponse{Body: func(c huma.Context) {
		_, w := humago.Unwrap(c)
		convert := func(o fleet.Operation) (client.Operation, error) { return a.toOperationDetails(c.Context(), o, n) }
		s := &stream{store: a.store, id: o.ID, convert: convert, lastSeq: after, events: httpd.NewEventWriter(w)}
		if err := s.run(c.Context()); err != nil && c.Context().Err() == nil {
			a.Log.Debug("event stream", "operation", o.ID, "error", err)
		}
	}}, nil
}

// stream sends the log and the state of an operation to one client.
type stream struct {
	store     *store.Store
	id        string
	convert   func(fleet.Operation) (client.Operation, error)
	lastSeq   int64  // of the last log line sent
	lastState []byte // JSON of the operation as last sent
	events    *httpd.EventWriter
}

// run sends events until the operation finishes, ctx is done or the client disconnects.
func (s *stream) run(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	changes := s.store.Changes(ctx)
	poll, heartbeat := time.NewTicker(pollInterval), time.NewTicker(httpd.HeartbeatInterval)
	defer poll.Stop()
	defer heartbeat.Stop()

	for {
		if err := access.Reauthenticate(ctx); err != nil {
			return err
		}
		finished, err := s.sendUpdates(ctx)
		if finished || err != nil {
			return err
		}
		for relevant := false; !relevant; {
			select {
			case change, open := <-changes:
				if !open {
					return ctx.Err()
				}
				relevant = change == store.Change{} || change.Table == "operations" && change.ID == s.id
			case <-poll.C:
				relevant = true
			case <-heartbeat.C:
				s.events.Heartbeat()
				if err := s.events.Flush(); err != nil {
					return err
				}
			}
		}
	}
}

// sendUpdates sends new log lines and state changes. It reads the operation before its log, so that no line is missing once the
// operation has finished.
func (s *stream) sendUpdates(ctx context.Context) (finished bool, err error) {
	o, err := s.store.Operation(ctx, s.id)
	if err != nil {
		return false, err
	}
	lines, err := s.store.OperationLog(ctx, s.id, s.lastSeq, 0)
	if err != nil {
		return false, err
	}

	for _, l := range lines {
		s.lastSeq = l.Seq
		s.events.SetID(s.lastSeq)
		s.events.JSON("log", toLogLine(l))
	}

	current, err := s.convert(o)
	if err != nil {
		return false, err
	}
	if changed, err := s.updateLastState(current); err != nil {
		return false, err
	} else if changed {
		s.events.SetID(s.lastSeq)
		s.events.JSON("state", current)
	}

	return o.State.IsFinal(), s.events.Flush()
}

// updateLastState remembers o and reports whether it differs from the state sent last. It ignores UpdatedAt, which every log line changes.
func (s *stream) updateLastState(o client.Operation) (bool, error) {
	o.UpdatedAt = time.Time{}
	state, err := json.Marshal(o)
	if err != nil || bytes.Equal(state, s.lastState) {
		return false, err
	}
	s.lastState = state
	return true, nil
}
