package api

import (
	"context"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
)

func (a *api) backupRoutes(h huma.API) {
	addRoute(a, h, "show-backup-plan", "GET /clusters/{ref}/backup-plan", "Show the backup schedule of a cluster", a.showBackupPlan)
	addRoute(a, h, "set-backup-plan", "PUT /clusters/{ref}/backup-plan", "Set the backup schedule of a cluster, after a test write to its destination", a.setBackupPlan)
	addRoute(a, h, "list-backups", "GET /clusters/{ref}/backups", "List the backups of a cluster, newest first", a.listBackups)
	addRoute(a, h, "list-drills", "GET /clusters/{ref}/drills", "List the restore tests of a cluster, newest first", a.listDrills)
	addRoute(a, h, "note-drill", "POST /clusters/{ref}/backups/{id}/drills", "Record the result of a restore test", a.recordDrill)
	addRoute(a, h, "get-backup", "GET /clusters/{ref}/backups/{id}", "Download a backup, which only its recipient can decrypt", a.downloadBackup, func(o *huma.Operation) {
		o.Responses["200"] = &huma.Response{Description: "OK", Content: map[string]*huma.MediaType{"application/octet-stream": {Schema: &huma.Schema{Type: "string", Format: "binary"}}}}
	})
}

func (a *api) toBackupPlan(p fleet.BackupPlan) client.BackupPlan { // omits the secret
	return client.BackupPlan{
		To: p.Destination, Region: p.Region, KeyID: p.KeyID, Recipient: p.Recipient, Every: fleet.DurationText(p.Interval), Keep: p.Keep, KeepFor: fleet.DurationText(p.KeepFor),
		Warning: a.Manager.BackupWarning(p),
	}
}

func (a *api) showBackupPlan(ctx context.Context, in *ByRef) (*body[client.BackupPlan], error) {
	c, err := a.store.Cluster(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	p, err := a.store.BackupPlan(ctx, c.ID)
	return respond(a.toBackupPlan(p), err)
}

func (a *api) setBackupPlan(ctx context.Context, in *struct {
	ByRef
	Body client.BackupPlan
},
) (*body[client.BackupPlan], error) {
	b := in.Body
	every, err := fleet.ParseDuration(b.Every)
	if err != nil {
		return nil, err
	}
	keepFor, err := fleet.ParseDuration(b.KeepFor)
	if err != nil {
		return nil, err
	}
	p, err := a.Manager.SetBackupPlan(ctx, access.Actor(ctx), in.Ref, fleet.BackupPlan{
		Destination: b.To, Region: b.Region, KeyID: b.KeyID, Secret: b.Secret, Recipient: b.Recipient, Interval: every, Keep: b.Keep, KeepFor: keepFor,
	})
	return respond(a.toBackupPlan(p), err)
}

func (a *api) listBackups(ctx context.Context, in *ByRef) (*body[client.List[client.Backup]], error) {
	c, err := a.store.Cluster(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	all, err := a.Manager.Backups(ctx, c)
	if err != nil {
		return nil, err
	}
	drills, err := a.store.Drills(ctx, c.ID)
	return respond(toList(all, func(b fleet.Backup) client.Backup {
		out := client.Backup{ID: b.ID, Name: b.Name, To: b.Destination, At: b.At, Revision: b.Revision, Source: b.Source, Members: b.Members, Size: b.Size, SHA256: b.Sum}
		if i := slices.IndexFunc(drills, func(d fleet.Drill) bool { return d.BackupID == b.ID }); i >= 0 {
			last := toDrill(drills[i])
			out.Drill = &last
		}
		return out
	}), err)
}

func toDrill(d fleet.Drill) client.Drill {
	return client.Drill{
		ID: d.ID, At: d.At, Backup: d.BackupID, Name: d.Name, Actor: d.Actor, Result: client.DrillResult(d.Result), Why: d.Reason,
		Nodes: d.Nodes, Namespaces: d.Namespaces, Secrets: d.Secrets,
	}
}

func (a *api) listDrills(ctx context.Context, in *ByRef) (*body[client.List[client.Drill]], error) {
	c, err := a.store.Cluster(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	all, err := a.store.Drills(ctx, c.ID)
	return respond(toList(all, toDrill), err)
}

func (a *api) recordDrill(ctx context.Context, in *struct {
	ByRef
	ByID
	Body client.Drill
},
) (*body[client.Drill], error) {
	b := in.Body
	d, err := a.Manager.RecordDrill(ctx, access.Actor(ctx), in.Ref, in.ID, fleet.Drill{
		Result: fleet.DrillResult(b.Result), Reason: b.Why, Nodes: b.Nodes, Namespaces: b.Namespaces, Secrets: b.Secrets,
	})
	return respond(toDrill(d), err)
}

func (a *api) downloadBackup(ctx context.Context, in *struct {
	ByRef
	ByID
},
) (*huma.StreamResponse, error) {
	b, dest, err := a.Manager.OpenBackup(ctx, access.Actor(ctx), in.Ref, in.ID)
	if err != nil {
		return nil, err
	}
	data, size, err := dest.Open(ctx, b.Name)
	if err != nil {
		return nil, err
	}
	return a.fileResponse("backup "+b.Name, size, data), nil
}
