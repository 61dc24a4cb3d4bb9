package api

import (
	"context"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/manage/audit"
)

func (a *api) auditRoutes(h huma.API) {
	addRoute(a, h, "list-audit", "GET /audit", "Search the audit log, newest first", a.listAudit)
	addRoute(a, h, "export-audit", "GET /audit/export", "Export the audit log as JSON lines, oldest first", a.exportAudit, func(o *huma.Operation) {
		o.Responses["200"] = &huma.Response{Description: "OK", Content: map[string]*huma.MediaType{"application/x-ndjson": {Schema: &huma.Schema{Type: "string"}}}}
	})
	addRoute(a, h, "show-audit-entry", "GET /audit/{seq}", "Show an audit log entry with its patch changes", a.showAuditEntry)
}

func (a *api) listAudit(ctx context.Context, in *struct {
	client.AuditFilter
	Limit int `query:"limit" minimum:"1" maximum:"1000" default:"100"`
},
) (*body[client.List[client.AuditEntry]], error) {
	all, err := audit.List(ctx, a.store, in.AuditFilter, in.Limit)
	return respond(client.List[client.AuditEntry]{Items: all}, err)
}

func (a *api) exportAudit(ctx context.Context, in *client.AuditFilter) (*huma.StreamResponse, error) {
	if _, err := audit.List(ctx, a.store, client.AuditFilter{}, 1); err != nil { // an error can still be told
		return nil, err
	}
	return &huma.StreamResponse{Body: func(h huma.Context) {
		_, w := humago.Unwrap(h)
		audit.ServeExport(ctx, a.store, *in, w)
	}}, nil
}

func (a *api) showAuditEntry(ctx context.Context, in *struct {
	Seq int64 `path:"seq" minimum:"1"`
},
) (*body[client.AuditEntry], error) {
	return respond(audit.Show(ctx, a.Manager.Layers, in.Seq))
}
