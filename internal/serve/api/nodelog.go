package api

import (
	"cmp"
	"context"
	"encoding/json"
	"reflect"
	"slices"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
	"github.com/talos-manager/talos-manager/internal/serve/logs"
	"github.com/talos-manager/talos-manager/internal/store"
)

func (a *api) logRoutes(h huma.API) {
	addRoute(a, h, "search-logs", "GET /logs", "Search node logs", a.searchLogs)
	addRoute(a, h, "follow-logs", "GET /logs/follow", "Follow node logs", a.followLogs, logStreamResponse(h))
	addRoute(a, h, "show-log-status", "GET /logs/status", "Show statistics of received and lost node logs", a.showLogStatus)
}

// logStreamResponse documents the response of followLogs.
func logStreamResponse(h huma.API) func(*huma.Operation) {
	line := h.OpenAPI().Components.Schemas.Schema(reflect.TypeFor[client.NodeLine](), true, "")
	event := func(name string, data *huma.Schema) *huma.Schema {
		return &huma.Schema{Type: "object", Title: "Event " + name, Required: []string{"event", "data"}, Properties: map[string]*huma.Schema{"event": {Type: "string", Enum: []any{name}}, "data": data}}
	}
	return func(o *huma.Operation) {
		o.Description = "Server-sent events: line for each recent and each new line, missed for the number of lines dropped because the client read too slowly."
		o.Responses["200"] = &huma.Response{Description: "OK", Content: map[string]*huma.MediaType{"text/event-stream": {Schema: &huma.Schema{
			Type: "array", Items: &huma.Schema{OneOf: []*huma.Schema{event("line", line), event("missed", &huma.Schema{Type: "integer"})}},
		}}}}
	}
}

// newLogQuery converts a filter, resolving server names to IDs. Senders that are not servers keep their names.
func (a *api) newLogQuery(ctx context.Context, in *client.NodeLogFilter) (q logs.Query, err error) {
	if a.Logs == nil {
		return q, fleet.Errorf(fleet.Conflict, "node log collection is disabled").WithHint("start the manager with node-logs-listen (NODE_LOGS_LISTEN), like :5044")
	}
	q = logs.Query{
		Filter: logs.Filter{Services: in.Services, Since: in.Since, Until: in.Until, Text: in.Text, Regexp: in.Regexp, Level: in.Level},
		Limit:  cmp.Or(in.Limit, 200), After: in.After, Before: in.Before, PreferOldest: in.Oldest,
	}
	if q.Visible, err = a.store.VisibleServers(ctx); err != nil {
		return q, err
	}
	for _, ref := range in.Nodes {
		id, err := a.serverID(ctx, ref)
		if err != nil && fleet.KindOf(err) != fleet.NotFound {
			return q, err
		}
		if err != nil && (q.Visible != nil || !a.Logs.Store.HasNode(ref)) {
			return q, err
		}
		q.Nodes = append(q.Nodes, cmp.Or(id, ref))
	}
	return q, q.Validate()
}

func (a *api) searchLogs(ctx context.Context, in *client.NodeLogFilter) (*body[client.NodeLines], error) {
	q, err := a.newLogQuery(ctx, in)
	if err != nil {
		return nil, err
	}
	found, err := a.Logs.Store.Search(ctx, q)
	if err != nil {
		return nil, err
	}
	convert, err := a.newLineConverter(ctx)
	return respond(client.NodeLines{Items: lists.Map(found.Lines, convert), More: found.More}, err)
}

// newLineConverter returns a function that converts log lines using the current server names.
func (a *api) newLineConverter(ctx context.Context) (func(logs.Line) client.NodeLine, error) {
	names, err := a.store.AllServerNames(ctx)
	return func(l logs.Line) client.NodeLine {
		out := client.NodeLine{ID: l.ID(), At: l.At, Node: nodeRef(l.Node, names), Service: l.Service, Level: l.Level, Text: l.Text}
		if l.Fields != "" {
			_ = json.Unmarshal([]byte(l.Fields), &out.Fields) // validated on receipt
		}
		return out
	}, err
}

func nodeRef(key string, names map[string]string) client.Ref {
	id, name := logs.SplitNodeKey(key)
	return client.Ref{ID: id, Name: cmp.Or(names[id], name)}
}

func (a *api) showLogStatus(ctx context.Context, _ *empty) (*body[client.NodeLogStatus], error) {
	q, err := a.newLogQuery(ctx, &client.NodeLogFilter{})
	if err != nil {
		return nil, err
	}
	names, err := a.store.AllServerNames(ctx)
	if err != nil {
		return nil, err
	}
	s := a.Logs.Status().For(q.Visible)
	out := client.NodeLogStatus{
		Connections: s.Connections, Received: s.Received, Kept: s.Stored, Lost: s.Lost, LostWhy: s.LostReason, Refused: s.Rejected, Bytes: s.Bytes, MaxBytes: s.MaxBytes, Oldest: s.Oldest,
		Nodes: toList(s.Nodes, func(n logs.NodeUsage) client.NodeLogs {
			return client.NodeLogs{Node: nodeRef(n.Node, names), Bytes: n.Bytes, Last: n.Last}
		}).Items,
		Strangers: listOf(s.RejectedSenders).Items, Forward: s.Forward,
	}
	if s.DroppedKnown {
		out.Dropped = &s.Dropped
	}
	return &body[client.NodeLogStatus]{out}, nil
}

func (a *api) followLogs(ctx context.Context, in *client.NodeLogFilter) (*huma.StreamResponse, error) {
	q, err := a.newLogQuery(ctx, in)
	if err != nil {
		return nil, err
	}
	convert, err := a.newLineConverter(ctx)
	if err != nil {
		return nil, err
	}
	return &huma.StreamResponse{Body: func(c huma.Context) {
		_, w := humago.Unwrap(c)
		s := &lineFollower{store: a.store, events: httpd.NewEventWriter(w), convert: convert}
		if err := s.run(c.Context(), a.Logs.Store, q); err != nil && c.Context().Err() == nil {
			a.Log.Debug("stream of logs", "error", err)
		}
	}}, nil
}

// lineFollower streams node logs to one client.
type lineFollower struct {
	store   *store.Store
	events  *httpd.EventWriter
	convert func(logs.Line) client.NodeLine
}

func (s *lineFollower) run(ctx context.Context, from *logs.Store, q logs.Query) error {
	found, f, err := from.Follow(ctx, q)
	if err != nil {
		return err
	}
	defer f.Close()
	missed := int64(0)
	if found.More && q.After != "" { // more lines arrived during the disconnect than the limit allows
		missed = 1
	}
	if err := s.writeLines(found.Lines, missed); err != nil {
		return err
	}
	for {
		waitCtx, cancel := context.WithTimeout(ctx, httpd.HeartbeatInterval)
		lines, missed, err := f.Next(waitCtx)
		cancel()
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			lines, missed = nil, 0
		}
		if err := s.checkStillAllowed(ctx, q.Visible); err != nil {
			return err
		}
		if err := s.writeLines(lines, missed); err != nil {
			return err
		}
	}
}

// checkStillAllowed returns an error if the caller's rights have changed, or if a server has entered or left the caller's clusters.
// The client then connects again.
func (s *lineFollower) checkStillAllowed(ctx context.Context, visible logs.Visible) error {
	if err := access.Reauthenticate(ctx); err != nil || visible == nil {
		return err
	}
	ids, err := s.store.ServerIDs(ctx, store.ServerFilter{IncludeMissing: true})
	isNew := func(id string) bool { _, ok := visible[id]; return !ok }
	if err == nil && (len(ids) != len(visible) || slices.ContainsFunc(ids, isNew)) {
		return fleet.Errorf(fleet.Conflict, "cluster membership has changed")
	}
	return err
}

// writeLines sends the lines, or a heartbeat if there are none.
func (s *lineFollower) writeLines(lines []logs.Line, missed int64) error {
	for _, l := range lines {
		s.events.JSON("line", s.convert(l))
	}
	if missed > 0 {
		s.events.JSON("missed", missed)
	}
	if s.events.Buffered() == 0 {
		s.events.Heartbeat()
	}
	return s.events.Flush()
}
