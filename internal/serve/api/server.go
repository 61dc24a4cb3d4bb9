package api

import (
	"context"
	"errors"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/store"
)

func (a *api) listServers(ctx context.Context, in *client.ServerFilter) (*body[client.List[client.Server]], error) {
	f := store.ServerFilter{
		Unassigned: in.Unassigned, Role: fleet.Role(in.Role), States: convertStrings[fleet.State](in.States), Location: in.Location, Problem: fleet.ServerProblem(in.Problem), Search: in.Search, IncludeMissing: in.Missing,
		Sort: in.Sort, Limit: in.Limit, Offset: in.Offset, WithoutFacts: true,
	}
	var err error
	if f.AccountID, err = a.accountID(ctx, in.Account); err != nil {
		return nil, err
	}

	if f.ClusterID, err = a.clusterID(ctx, in.Cluster); err != nil {
		return nil, err
	}
	if err := a.filterByCondition(ctx, &f, convertStrings[condition.Code](in.Conditions)); err != nil {
		return nil, err
	}

	status, err := manage.LoadFleetStatus(ctx, a.store)
	if err != nil {
		return nil, err
	}
	all, err := a.store.Servers(ctx, f)
	if err != nil {
		return nil, err
	}

	total, err := a.store.CountServers(ctx, f)
	if err != nil {
		return nil, err
	}
	n, err := a.loadNames(ctx)
	if err != nil {
		return nil, err
	}

	active, err := a.activeOperations(ctx, store.OperationFilter{ClusterID: f.ClusterID})
	list := toList(all, func(s fleet.Server) client.Server { return toServer(s, n, active[s.ID], status) })
	list.Total = total
	return respond(list, err)
}

// convertStrings converts request values, which huma has validated, to their internal string type.
func convertStrings[T ~string](all []string) (out []T) {
	for _, w := range all {
		out = append(out, T(w))
	}
	return out
}

func (a *api) accountID(ctx context.Context, ref string) (string, error) {
	if ref == "" {
		return "", nil
	}
	v, err := a.store.Account(ctx, ref)
	return v.ID, err
}

func (a *api) clusterID(ctx context.Context, ref string) (string, error) {
	if ref == "" {
		return "", nil
	}
	v, err := a.store.Cluster(ctx, ref)
	return v.ID, err
}

func (a *api) serverID(ctx context.Context, ref string) (string, error) {
	if ref == "" {
		return "", nil
	}
	v, err := a.store.Server(ctx, ref)
	return v.ID, err
}

func (a *api) showServer(ctx context.Context, in *ByRef) (*body[client.Server], error) {
	s, err := a.store.Server(ctx, in.Ref)
	if err != nil {
		return nil, err
	}
	return respond(a.toServerDetails(ctx, s))
}

// toServerDetails converts a server, including the fields that lists omit.
func (a *api) toServerDetails(ctx context.Context, s fleet.Server) (client.Server, error) {
	n, err := a.loadNames(ctx)
	if err != nil {
		return client.Server{}, err
	}
	active, err := a.activeOperations(ctx, store.OperationFilter{ServerID: s.ID})
	if err != nil {
		return client.Server{}, err
	}

	status, err := manage.LoadFleetStatus(ctx, a.store)
	if err != nil {
		return client.Server{}, err
	}
	out := toServer(s, n, active[s.ID], status)
	if out.Assignment != nil {
		layer, err := a.store.Layer(ctx, fleet.ScopeServer, s.ID)
		if err != nil {
			return out, err
		}
		if _, err := a.Manager.RedactContents(ctx, &layer.Contents); err != nil {
			return out, err
		}
		out.Assignment.Patch = layer.PatchText(fleet.PatchOwn)
	}
	if s.IsNode() && out.Assignment != nil {
		c, err := a.store.Cluster(ctx, s.Assignment.ClusterID)
		if err != nil {
			return out, err
		}
		_, out.WantedTalosVersion = c.NodeTalosVersions(&s)
		if out.Assignment.SchematicNote, err = a.Manager.Renderer.SchematicNote(ctx, s); err != nil {
			return out, err
		}
	}

	if at, err := a.store.UnansweredConfigRequest(ctx, s, a.Manager.Now()); err != nil {
		return out, err
	} else if !at.IsZero() && out.Operation == nil {
		out.ConfigRequest = &client.ConfigRequest{At: at, Hint: s.ConfigRequestAdvice().Text}
	}

	if trial, active, err := a.Operations.ActiveTrial(ctx, s.ID); err != nil {
		return out, err
	} else if active {
		out.Trial = &client.Trial{Until: trial.Until, Patch: trial.Patch, Layer: trial.Layer}
	}

	if err := a.addInstallHistory(ctx, s, &out); err != nil || s.Facts.At.IsZero() {
		return out, err
	}
	out.Facts = toFacts(s.CurrentFacts())
	if err := fleet.CheckUUID(s.Ref(), s.NodeUUID()); err != nil {
		out.UUIDProblem, out.UUIDMail = err.Error(), fleet.UUIDSupportMail(s.Facts)
	}
	return out, nil
}

func (a *api) changeServer(ctx context.Context, in *struct {
	ByRef
	Body client.ServerChange
},
) (*body[client.Server], error) {
	s, err := a.store.Server(ctx, in.Ref)
	if err != nil {
		return nil, err
	}

	actor := access.Actor(ctx)
	if price := in.Body.MonthlyPrice; price != nil {
		if _, err := a.Manager.SetServerPrice(ctx, actor, s.ID, *price); err != nil {
			return nil, err
		}
	}

	if name := in.Body.Name; name != nil && *name != s.Name {
		if _, err := a.Manager.RenameServer(ctx, actor, s.ID, *name); err != nil {
			return nil, err
		}
	}

	if v := in.Body.VSwitch; v != nil && *v != s.VSwitchID {
		if _, err := a.InstallOps.SetVSwitch(ctx, actor, s.ID, *v); err != nil {
			return nil, err
		}
	}

	if in.Body.UUID != nil && *in.Body.UUID != s.UUIDOverride {
		if _, err := a.InstallOps.OverrideUUID(ctx, actor, s.ID, *in.Body.UUID); err != nil {
			return nil, err
		}
	}

	if in.Body.Address != nil || in.Body.HostKey != nil {
		if _, err := a.Manager.ChangeServerAddress(ctx, actor, s.ID, in.Body); err != nil {
			return nil, err
		}
	}

	if s, err = a.store.Server(ctx, s.ID); err != nil {
		return nil, err
	}
	return respond(a.toServerDetails(ctx, s))
}

func (a *api) addServer(ctx context.Context, in *body[client.NewServer]) (*body[client.Server], error) {
	s, err := a.Manager.AddServer(ctx, access.Actor(ctx), in.Body)
	if err != nil {
		return nil, err
	}
	return respond(a.toServerDetails(ctx, s))
}

func (a *api) removeServer(ctx context.Context, in *ByRef) (*empty, error) {
	return nil, a.Manager.RemoveServer(ctx, access.Actor(ctx), in.Ref)
}

func (a *api) probeServer(ctx context.Context, in *ByRef) (*body[client.Probed], error) {
	p, err := a.InstallOps.Probe(ctx, access.Actor(ctx), in.Ref)
	out := client.Probed{Found: string(p.Found), Text: p.Text, Hint: p.Hint, HostKey: p.HostKey, Certificate: p.Certificate}
	if !p.Facts.At.IsZero() {
		out.Facts = toFacts(p.Facts)
	}
	return respond(out, err)
}

func (a *api) assignServer(ctx context.Context, in *struct {
	ByRef
	Body client.AssignmentChange
},
) (*body[client.Server], error) {
	s, err := a.Manager.Assign(ctx, access.Actor(ctx), in.Ref, in.Body)
	if err != nil {
		return nil, err
	}
	return respond(a.toServerDetails(ctx, s))
}

func (a *api) recoverUUID(ctx context.Context, in *struct {
	ByRef
	Body *client.UUIDRecovery
},
) (*body[client.Operation], error) {
	uuid := ""
	if in.Body != nil {
		uuid = in.Body.UUID
	}
	o, err := a.InstallOps.RecoverUUID(ctx, access.Actor(ctx), in.Ref, uuid)
	return a.operationResponse(ctx, o, err)
}

func (a *api) bootServer(ctx context.Context, in *ByRef) (*body[client.Operation], error) {
	o, err := a.InstallOps.BootFromDisk(ctx, access.Actor(ctx), in.Ref)
	return a.operationResponse(ctx, o, err)
}

func (a *api) authorizeSSHKey(ctx context.Context, in *struct {
	ByRef
	Body client.PublicKey
},
) (*body[client.SSHAccess], error) {
	target, err := a.InstallOps.AuthorizeSSHKey(ctx, access.Actor(ctx), in.Ref, in.Body.Key)
	return respond(client.SSHAccess{User: "root", Address: target.Address, Port: target.Port, HostKey: target.HostKey}, err)
}

func (a *api) rescueServer(ctx context.Context, in *ByRef) (*body[client.Operation], error) {
	o, err := a.InstallOps.Rescue(ctx, access.Actor(ctx), in.Ref)
	return a.operationResponse(ctx, o, err)
}

// operationResponse responds with an operation that was just started or loaded, or returns err.
func (a *api) operationResponse(ctx context.Context, o fleet.Operation, err error) (*body[client.Operation], error) {
	if err != nil {
		if o.ID != "" && !errors.Is(err, context.Canceled) { // the operation is running; only a later action failed
			a.Log.Error("an operation started, but a follow-up action failed", "operation", o.ID, "error", err)
		}
		return nil, err
	}
	n, err := a.loadOperationNames(ctx, o)
	if err != nil {
		return nil, err
	}
	return respond(a.toOperationDetails(ctx, o, n))
}

// toServer converts a server without its facts and its patch.
func toServer(s fleet.Server, n names, active *client.Active, status manage.FleetStatus) client.Server {
	out := client.Server{
		ID: s.ID, Name: s.Name, UseID: toServerRef(s).UseID, Account: n.ref(s.AccountID), Provider: string(s.Provider), ProviderID: s.ProviderID,
		Product: s.Product, Location: s.Location, Architecture: string(s.Architecture), State: string(s.State), Condition: toCondition(status.ServerCondition(s)), Status: s.Status,
		Power: string(s.Power), Locked: s.Locked, IPv4: s.IPv4, IPv6: s.IPv6, IPv6Network: s.IPv6Net, VSwitch: n.optionalRef(s.VSwitchID),
		Differs: s.DriftedFields, DiffersSince: s.DriftedSince, Cancelled: s.Cancelled, Operation: active, CreatedAt: s.CreatedAt, SeenAt: s.SeenAt, MissingSince: s.MissingAt,
		MonthlyPrice: s.MonthlyPrice,
	}
	if s.IsNode() {
		out.TalosVersion, out.KubernetesVersion = s.TalosVersion, s.KubernetesVersion
	}
	if !s.ImageDrift.IsZero() {
		out.Upgrade = new(toPendingUpgrade(fleet.PendingUpgrade{Nodes: []fleet.Server{s}}))
	}
	if w := s.PendingReboot; w.IsPending() {
		out.AtReboot = &client.AtReboot{Settings: append([]string{}, w.Settings...), Since: w.Since}
	}
	if out.Power == "" {
		out.Power = string(fleet.PowerUnknown)
	}
	if a := s.Assignment; a.Assigned() {
		out.Assignment = &client.Assignment{
			Cluster: n.ref(a.ClusterID), HostnameNote: s.NodeNameWarning(), Config: n.optionalRef(a.ConfigID), Schematic: n.optionalRef(a.SchematicID),
		}
		field.Copy(out.Assignment, a)
		out.Assignment.Hostname = s.Hostname()
	}
	return out
}
