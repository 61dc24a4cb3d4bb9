package api

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/health"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/serve/httpd"
)

func (a *api) nodeRoutes(h huma.API) {
	addRoute(a, h, "show-node", "GET /nodes/{ref}", "Show the services, load and other details of a node", a.showNode)
	addRoute(a, h, "show-node-log", "GET /nodes/{ref}/log", "Read or follow a log directly from a node", a.streamNodeLog, nodeLogStreamResponse)
	addRoute(a, h, "read-node-file", "GET /nodes/{ref}/file", "Read a non-secret file from a node", a.readNodeFile)
	addRoute(a, h, "collect-support", "GET /support", "Download a support bundle for nodes, as a ZIP file without secrets", a.downloadSupportBundle, func(o *huma.Operation) {
		o.Responses["200"] = &huma.Response{Description: "OK", Content: map[string]*huma.MediaType{"application/zip": {Schema: &huma.Schema{Type: "string", Format: "binary"}}}}
	})
	addRoute(a, h, "change-node-service", "POST /nodes/{ref}/services/{id}/{do}", "Start, stop or restart a service on a node", a.controlService)
}

func nodeLogStreamResponse(o *huma.Operation) {
	o.Description = "Server-sent events: line for each line, as a JSON string; end when there are no more, with the error if there was one."
	o.Responses["200"] = &huma.Response{Description: "OK", Content: map[string]*huma.MediaType{"text/event-stream": {Schema: &huma.Schema{Type: "string"}}}}
}

// showNode responds with the requested parts. The manager inspects the certificates itself; the node reports the rest.
func (a *api) showNode(ctx context.Context, in *struct {
	ByRef
	Show []string `query:"show" enum:"services,load,processes,disks,network,containers,system,events,certificates" doc:"parts to return, comma-separated; default: services and load"`
},
) (*body[client.NodeInside], error) {
	s, err := a.store.Server(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	if len(in.Show) == 0 {
		in.Show = []string{string(talos.PartServices), string(talos.PartLoad)}
	}
	var parts []talos.Part
	for _, p := range talos.AllParts() {
		if slices.Contains(in.Show, string(p)) {
			parts = append(parts, p)
		}
	}
	out, err := a.Operations.NodeDetails(ctx, s, parts...)
	if err != nil {
		return nil, err
	}
	out.Node = client.Ref{ID: s.ID, Name: s.Name}
	if slices.Contains(in.Show, "certificates") {
		out.Certificates = health.NodeCertificates(ctx, a.Operations, s)
	}
	return &body[client.NodeInside]{out}, nil
}

func (a *api) controlService(ctx context.Context, in *struct {
	ByRef
	ID string `path:"id"`
	Do string `path:"do" enum:"start,stop,restart"`
},
) (*empty, error) {
	s, err := a.store.Server(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	return nil, a.Operations.ControlService(ctx, access.Actor(ctx), s, in.ID, in.Do)
}

func (a *api) downloadSupportBundle(ctx context.Context, in *struct {
	Node []string `query:"node" required:"true" doc:"servers, comma-separated"`
},
) (*huma.StreamResponse, error) {
	var all []fleet.Server
	for _, ref := range in.Node {
		s, err := a.store.Server(ctx, ref)
		if err != nil {
			return nil, err
		}
		all = append(all, s)
	}
	return &huma.StreamResponse{Body: func(c huma.Context) {
		_, w := humago.Unwrap(c)
		w.Header().Set("Content-Type", "application/zip")
		w.Header().Set("Content-Disposition", `attachment; filename="support.zip"`)
		w.Header().Set("Cache-Control", "no-store")
		_ = http.NewResponseController(w).SetWriteDeadline(time.Time{}) // the nodes may take long
		if err := a.Operations.WriteSupportBundle(ctx, access.Actor(ctx), all, w); err != nil {
			a.Log.Warn("support file", "error", err)
			panic(http.ErrAbortHandler) // otherwise a truncated file would look complete
		}
	}}, nil
}

type nodeFile struct {
	Text []byte `json:"text" doc:"contents of the file, in base64"`
}

func (a *api) readNodeFile(ctx context.Context, in *struct {
	ByRef
	Path string `query:"path" required:"true"`
},
) (*body[nodeFile], error) {
	s, err := a.store.Server(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	text, err := a.Operations.ReadNodeFile(ctx, s, in.Path)
	return respond(nodeFile{text}, err)
}

// streamNodeLog streams a node's log. An error before the first line becomes an ordinary error response.
func (a *api) streamNodeLog(ctx context.Context, in *struct {
	ByRef
	Source string `query:"source" required:"true" doc:"kernel, events, a service, or the id of a container"`
	Last   int32  `query:"last" minimum:"-1" doc:"number of lines; 0: 100, -1: all"`
	Follow bool   `query:"follow" doc:"keep streaming new lines"`
},
) (*huma.StreamResponse, error) {
	s, err := a.store.Server(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(ctx)
	lines, ended := make(chan string, 1000), make(chan error, 1)
	go func() {
		ended <- a.Operations.StreamNodeLog(ctx, s, strings.TrimSpace(in.Source), cmp.Or(in.Last, 100), in.Follow, func(line string) error {
			select {
			case lines <- line:
				return nil
			case <-ctx.Done():
				return ctx.Err()
			}
		})
		close(lines)
	}()

	first, hasFirst := "", false
	select {
	case first, hasFirst = <-lines:
		if !hasFirst {
			if err := <-ended; err != nil {
				stop()
				return nil, err
			}
			ended <- nil
		}
	case <-time.After(firstLineTimeout): // no line yet
	}
	return &huma.StreamResponse{Body: func(c huma.Context) {
		defer stop()
		_, w := humago.Unwrap(c)
		events := httpd.NewEventWriter(w)
		if hasFirst {
			events.JSON("line", first)
		}
		if err := sendLines(ctx, events, lines, ended); err != nil && ctx.Err() == nil {
			a.Log.Debug("log of a node", "error", err)
		}
	}}, nil
}

const firstLineTimeout = 2 * time.Second

// sendLines writes the available lines in batches, and a heartbeat while there are none.
func sendLines(ctx context.Context, events *httpd.EventWriter, lines <-chan string, ended <-chan error) error {
	heartbeat := time.NewTicker(httpd.HeartbeatInterval)
	defer heartbeat.Stop()
	for {
		if err := access.Reauthenticate(ctx); err != nil {
			return err
		}
		for more := true; more && events.Buffered() < 1<<16; {
			select {
			case line, open := <-lines:
				if !open {
					e := client.ErrorBody{}
					if err := <-ended; err != nil && fleet.KindOf(err) != fleet.Internal {
						e.Error = newErrorResponse(err).Body
					} else if err != nil {
						e.Error = client.Error{Kind: client.Unavailable, Message: "the log ended: " + err.Error()}
					}
					events.JSON("end", e)
					return events.Flush()
				}
				events.JSON("line", line)
			default:
				more = false
			}
		}
		if err := events.Flush(); err != nil {
			return err
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-heartbeat.C:
			events.Heartbeat()
		case line, open := <-lines:
			if open {
				events.JSON("line", line)
			}
		}
	}
}
