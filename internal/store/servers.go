package store

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// isNodeSQL matches servers that run as nodes. For other servers, earlier node observations are meaningless.
const isNodeSQL = `state IN ('configured', 'ready', 'unhealthy')`

// serverIdentityColumns lists the columns that a sync writes only for a new server.
func serverIdentityColumns(v *fleet.Server) columns {
	return columns{
		{"id", &v.ID},
		{"account_id", &v.AccountID},
		{"provider_id", &v.ProviderID},
		{"state", &v.State},
	}
}

// serverListingColumns lists the columns that a sync takes from the provider's listing.
func serverListingColumns(v *fleet.Server) columns {
	return columns{
		{"provider", &v.Provider},
		{"name", &v.Name},
		{"product", &v.Product},
		{"location", &v.Location},
		{"architecture", &v.Architecture},
		{"status", &v.Status},
		{"power", &v.Power},
		{"locked", &v.Locked},
		{"ipv4", &v.IPv4},
		{"ipv6", &v.IPv6},
		{"ipv6_net", &v.IPv6Net},
		{"vswitch_id", nullStringAdapter{&v.VSwitchID}},
		{"in_network", &v.InNetwork},
		{"cancelled", &v.Cancelled},
		{"created_at", timeAdapter{&v.CreatedAt}},
		{"seen_at", timeAdapter{&v.SeenAt}},
		{"missing_at", timeAdapter{&v.MissingAt}},
	}
}

// serverColumns lists all columns except the facts, which are most of a row.
func serverColumns(v *fleet.Server) columns {
	return slices.Concat(serverIdentityColumns(v), serverListingColumns(v), assignmentColumns(&v.Assignment), lostRecordColumns(&v.Lost), columns{
		{nameSharedSQL, &v.NameShared},
		{"uuid_override", &v.UUIDOverride},
		{"installed", jsonAdapter{&v.Installed}},
		{"host_key", &v.HostKey},
		{"monthly_price", &v.MonthlyPrice},
		{"ran_as", &v.LastNodeUUID},
		{"talos_version", &v.TalosVersion},
		{"kubernetes_version", &v.KubernetesVersion},
		{"runs", &v.ConfigHash},
		{"runs_without_image", &v.ConfigHashWithoutImage},
		{stateSinceSQL, timeAdapter{&v.StateSince}},
		{stateReasonSQL, &v.StateReason},
		{ifNodeSQL("differs", "0"), &v.DriftedFields},
		{ifNodeSQL("differs_since", "0"), timeAdapter{&v.DriftedSince}},
		{ifNodeSQL("waits", "''"), jsonAdapter{&v.PendingReboot}},
		{ifNodeSQL("config_form", "''"), &v.ConfigForm},
		{ifNodeSQL("observed", "''"), jsonAdapter{&v.Observed}},
		{ifNodeSQL("image", "''"), jsonAdapter{&v.Image}},
		{ifNodeSQL("image_drift", "''"), jsonAdapter{&v.ImageDrift}},
	})
}

func serverColumnsWithFacts(v *fleet.Server) columns {
	return append(serverColumns(v), column{"facts", jsonAdapter{&v.Facts}})
}

// The time and reason of a state are valid only for the state that they were written with, state_of.
const (
	stateSinceSQL  = `CASE WHEN state_of = state THEN state_since ELSE 0 END`
	stateReasonSQL = `CASE WHEN state_of = state THEN state_why ELSE '' END`
)

// ifNodeSQL returns an expression that reads a column for nodes, and zero for other servers.
func ifNodeSQL(name, zero string) string {
	return `CASE WHEN ` + isNodeSQL + ` THEN ` + name + ` ELSE ` + zero + ` END`
}

// ServerFilter selects servers. The zero value matches all that are not missing.
type ServerFilter struct {
	AccountID      string
	ClusterID      string
	ConfigID       string // only servers that use this config, by their own assignment or their cluster's
	Unassigned     bool   // only servers without a cluster
	Ordered        bool   // only servers that the manager has created, and is done installing
	LostFrom       string // only servers that the cluster with this ID has given up as lost
	IDs            []string
	Role           fleet.Role
	Location       string
	Architecture   fleet.Architecture
	Problem        fleet.ServerProblem
	ConfigDiffers  bool // only nodes whose machine config differs; fleet.ProblemConfig includes their images
	States         []fleet.State
	Condition      *ConditionFilter
	Search         string // substring of name, hostname, address, product, location or provider ID; case is ignored
	IncludeMissing bool
	Sort           string // name (default), trouble, or another key of serverOrderBy; a "-" prefix reverses
	Limit          int    // 0: all
	Offset         int
	WithoutFacts   bool // leaves Facts empty, which are most of a server's size
}

func (o ServerFilter) filter() filter {
	f, clusterColumn := filter{}, "cluster_id"
	if o.Search != "" {
		clusterColumn = "COALESCE(cluster_id, '')" // makes SQLite scan servers_list instead of reading each row of the cluster
	}
	for _, equal := range []struct{ column, value string }{
		{"account_id", o.AccountID},
		{clusterColumn, o.ClusterID},
		{"location", o.Location},
		{"architecture", string(o.Architecture)},
		{"lost_cluster_id", o.LostFrom},
	} {
		if equal.value != "" {
			f.and(equal.column+" = $?", equal.value)
		}
	}

	if o.Role == fleet.ControlPlane { // a parameter that may select a partial index makes SQLite compile the statement at each run
		f.and("role = 'controlplane'")
	} else if o.Role != "" {
		f.and("role = $?", string(o.Role))
	}
	whereIn(&f, "state", o.States)
	whereIDIn(&f, "id", o.IDs)
	if o.ConfigID != "" { // COALESCE makes SQLite scan servers_configs instead of reading each row
		f.and(`COALESCE(cluster_id, '') <> '' AND (config_id = $? OR config_id IS NULL AND cluster_id IN (SELECT id FROM clusters WHERE config_id = $?))`,
			o.ConfigID, o.ConfigID)
	}
	if o.Ordered {
		f.and("(account_id, provider_id) IN (SELECT account_id, provider_id FROM orders WHERE state = 'joined')")
	}
	if o.Unassigned {
		f.and("cluster_id IS NULL")
	}
	if !o.IncludeMissing && !o.Problem.AppliesToMissingServers() {
		f.and("missing_at = 0")
	}

	if o.Condition != nil {
		o.Condition.addTo(&f)
	}
	if o.Problem != "" {
		f.and(problemSQL(o.Problem))
	}
	if o.ConfigDiffers {
		f.and(`differs > 0 AND ` + isNodeSQL)
	}
	if o.Search != "" {
		f.and(searchTextSQL+` LIKE $? ESCAPE '!'`, containsPattern(o.Search))
	}
	return f
}

// searchTextSQL is the text that a search looks in. The index servers_list stores it.
const searchTextSQL = `LOWER(name || ' ' || hostname || ' ' || ipv4 || ' ' || ipv6 || ' ' || private_ip || ' ' || product || ' ' || location || ' ' || provider_id)`

// nodeUUIDSQL is the SQL form of fleet.Server.NodeUUID.
const nodeUUIDSQL = `(CASE WHEN uuid_override = '' THEN uuid ELSE uuid_override END)`

// problemSQL returns the condition for servers with a problem. An unknown problem matches none.
func problemSQL(p fleet.ServerProblem) string {
	switch p {
	case fleet.ProblemUUID: // an override is never bad, but two servers may share one
		return `((uuid_override = '' AND uuid_bad) OR ` + nodeUUIDSQL + ` IN (
			SELECT ` + nodeUUIDSQL + ` FROM "servers" WHERE missing_at = 0 AND ` + nodeUUIDSQL + ` <> '' GROUP BY 1 HAVING COUNT(*) > 1))`
	case fleet.ProblemGone:
		return `cluster_id IS NOT NULL AND (cancelled OR missing_at <> 0)`
	case fleet.ProblemConfig:
		return `(differs > 0 OR image_drift <> '') AND ` + isNodeSQL
	case fleet.ProblemReboot:
		return `waits <> '' AND ` + isNodeSQL
	case fleet.ProblemDraft:
		return `cluster_id IS NOT NULL AND draft`
	}
	return `1 = 0`
}

func (s *Store) Servers(ctx context.Context, o ServerFilter) ([]fleet.Server, error) {
	order, err := s.serverOrderBy(o.Sort)
	if err != nil {
		return nil, err
	}
	columnsOf := serverColumnsWithFacts
	if o.WithoutFacts {
		columnsOf = serverColumns
	}
	f := o.filter()
	from := `servers` + f.where() + order + f.limitOffset(o.Limit, o.Offset)
	if o.Limit > 0 { // an index finds the IDs, so only the rows of the result are read
		from = `servers WHERE id IN (SELECT id FROM ` + from + `)` + order
	}
	all, err := selectAll(ctx, s.reader, columnsOf, from, f.args...)
	return all, s.wrapError("list servers", err)
}

// ServerIDs is like Servers, but returns only the IDs.
func (s *Store) ServerIDs(ctx context.Context, o ServerFilter) ([]string, error) {
	order, err := s.serverOrderBy(o.Sort)
	if err != nil {
		return nil, err
	}
	f := o.filter()
	query := `SELECT id FROM servers` + f.where() + order + f.limitOffset(o.Limit, o.Offset)
	ids, err := queryAll(ctx, s.reader, scanText, query, f.args...)
	return ids, s.wrapError("list servers", err)
}

// CountServers counts the servers that match the filter, ignoring its limit and offset.
func (s *Store) CountServers(ctx context.Context, o ServerFilter) (n int, err error) {
	f := o.filter()
	err = s.reader.QueryRowContext(ctx, `SELECT COUNT(*) FROM servers`+f.where(), f.args...).Scan(&n)
	return n, s.wrapError("count servers", err)
}

// ServersByUUID lists the servers with this UUID, which is the board's unless META overrides it. More than one result means that
// the UUID is ambiguous.
func (s *Store) ServersByUUID(ctx context.Context, uuid string) ([]fleet.Server, error) {
	all, err := selectAll(ctx, s.reader, serverColumnsWithFacts, `servers
			WHERE (uuid = $1 AND uuid <> '' AND uuid_override = '') OR (uuid_override = $1 AND uuid_override <> '') ORDER BY id`,
		strings.ToLower(strings.TrimSpace(uuid)))
	return all, s.wrapError("look up servers with UUID "+uuid, err)
}

// SetUUIDOverride records the UUID override in a server's META; "" clears it.
func (s *Store) SetUUIDOverride(ctx context.Context, id, uuid string) error {
	return s.write(ctx, "record the UUID override of server "+id, func(t *tx) error {
		t.watch(ctx, "servers", id)
		n, err := rowsAffected(t.ExecContext(ctx, `UPDATE servers SET uuid_override = $2 WHERE id = $1`, id, strings.ToLower(uuid)))
		t.markChanged("servers", id)
		return requireRow(n, err, "server", id)
	})
}

// SetLastNodeUUID records the UUID that a server's Talos reported.
func (s *Store) SetLastNodeUUID(ctx context.Context, id, uuid string) error {
	return s.write(ctx, "record the UUID of the node on server "+id, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `UPDATE servers SET ran_as = $2 WHERE id = $1`, id, strings.ToLower(uuid)))
		t.markChangedForReaders("servers", id)
		return requireRow(n, err, "server", id)
	})
}

// SetNodeVersions records the versions that a server's node was seen to run.
func (s *Store) SetNodeVersions(ctx context.Context, id, talos, kubernetes string) error {
	return s.write(ctx, "record what server "+id+" runs", func(t *tx) error {
		// An upgrade or a rollback outdates every check of machine configs. The first versions of a new node were known before.
		if err := t.QueryRowContext(ctx, `
			SELECT EXISTS (SELECT 1 FROM servers WHERE id = $1 AND (talos_version NOT IN ('', $2) OR kubernetes_version NOT IN ('', $3)))`,
			id, talos, kubernetes).Scan(&t.assignmentsChanged); err != nil {
			return err
		}
		n, err := rowsAffected(t.ExecContext(ctx, `UPDATE servers SET talos_version = $2, kubernetes_version = $3 WHERE id = $1`, id, talos, kubernetes))
		t.markChanged("servers", id) // its machine config is rendered for these versions
		return requireRow(n, err, "server", id)
	})
}

// SetInstalled records what an install wrote on a server, and clears what was known about its previous node.
func (s *Store) SetInstalled(ctx context.Context, id string, install fleet.InstallRecord) error {
	return s.write(ctx, "record what was installed on server "+id, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `UPDATE servers SET installed = $2, differs = 0, differs_since = 0, runs = '', runs_without_image = '', waits = '', config_form = '', volumes = NULL, observed = '', image = '', image_drift = '' WHERE id = $1`, id, mustJSON(install)))
		t.markChanged("servers", id) // the config of a self-installing server names the disk
		if err := requireRow(n, err, "server", id); err != nil {
			return err
		}
		return setLost(ctx, t, id, fleet.LostRecord{}) // the old system is gone
	})
}

// SetState moves a server from one state to another. The error is fleet.Conflict if it is not in state from.
func (s *Store) SetState(ctx context.Context, id string, from, to fleet.State) error {
	return s.SetStateWithReason(ctx, id, from, to, "")
}

// SetStateWithReason is like SetState, and also stores a reason. StateSince is unchanged if the state is.
func (s *Store) SetStateWithReason(ctx context.Context, id string, from, to fleet.State, reason string) error {
	return s.write(ctx, "set the state of server "+id, func(t *tx) error { return s.setState(ctx, t, id, from, to, reason) })
}

// SetStateWithReason is like Store.SetStateWithReason, within the edit.
func (e *Edit) SetStateWithReason(ctx context.Context, id string, from, to fleet.State, reason string) error {
	return e.s.setState(ctx, e.t, id, from, to, reason)
}

func (s *Store) setState(ctx context.Context, t *tx, id string, from, to fleet.State, reason string) error {
	n, err := rowsAffected(t.ExecContext(ctx, `
		UPDATE servers SET state = $3, state_of = $3, state_why = $4, state_since = CASE WHEN state = $3 AND state_of = $3 THEN state_since ELSE $5 END
		WHERE id = $1 AND state = $2`, id, from, to, sanitize(reason), toMicros(s.now())))
	if err != nil {
		return err
	}
	if n == 0 {
		return s.stateConflictError(ctx, t, id, from, to)
	}
	t.markChangedForReaders("servers", id)
	if from == fleet.Installing && to == fleet.Configured { // also covers a Talos that installed itself
		return setLost(ctx, t, id, fleet.LostRecord{})
	}
	return nil
}

func (s *Store) stateConflictError(ctx context.Context, t *tx, id string, from, to fleet.State) error {
	v, err := s.readServer(ctx, t, id)
	if err != nil {
		return err
	}
	return fleet.Errorf(fleet.Conflict, "server %s is %s, not %s: cannot change it to %s", v.Name, v.State, from, to).
		WithHint("it was modified concurrently: check its operations")
}

// SetProviderStatus stores what the provider reports about one server between two syncs. A missing server stays missing,
// because the caller may have read it before the sync.
func (s *Store) SetProviderStatus(ctx context.Context, id, name, status string, power fleet.Power, locked bool, at time.Time) error {
	return s.write(ctx, "record the status of server "+id, func(t *tx) error {
		t.watch(ctx, "servers", id)
		n, err := t.update(ctx, "servers", id, columns{
			{"name", name},
			{"status", status},
			{"power", power},
			{"locked", locked},
			{"seen_at", toMicros(at)},
		})
		t.markChanged("servers", id)
		return requireRow(n, err, "server", id)
	})
}

// SetVSwitch records a server's vSwitch by our ID; "" means none.
func (s *Store) SetVSwitch(ctx context.Context, id, vswitchID string) error {
	return s.write(ctx, "record the vSwitch of server "+id, func(t *tx) error {
		n, err := rowsAffected(t.ExecContext(ctx, `UPDATE servers SET vswitch_id = $2 WHERE id = $1`, id, nullIfEmpty(vswitchID)))
		t.markChanged("servers", id)
		return requireRow(n, err, "server", id)
	})
}

// RemoveServer deletes a server that its provider no longer lists, or that was added manually. The error is fleet.Conflict while
// it is listed, is in a cluster or has an active operation.
func (s *Store) RemoveServer(ctx context.Context, id string) error {
	return s.Edit(ctx, "remove server "+id, nil, func(e *Edit) error { return e.RemoveServer(ctx, id) })
}

// RemoveServer is like Store.RemoveServer, within the edit.
func (e *Edit) RemoveServer(ctx context.Context, id string) error {
	e.t.watch(ctx, "servers", id)
	n, err := rowsAffected(e.t.ExecContext(ctx, `
		DELETE FROM servers WHERE id = $1 AND (missing_at > 0 OR provider = $2) AND cluster_id IS NULL AND id NOT IN (
			SELECT server_id FROM operations WHERE state NOT IN ('succeeded', 'failed', 'cancelled'))`, id, fleet.Manual))
	if err != nil {
		return err
	}
	e.t.markChanged("servers", id)
	if n > 0 {
		return removeLayer(ctx, e.t, fleet.ScopeServer, id)
	}
	v, err := e.s.readServer(ctx, e.t, id)
	if err != nil {
		return err
	}
	reason := "is still listed by its account"
	switch {
	case v.Assignment.Assigned():
		reason = "belongs to a cluster"
	case !v.MissingAt.IsZero() || v.Provider == fleet.Manual:
		reason = "has an active operation"
	}
	return fleet.Errorf(fleet.Conflict, "server %s %s", v.Name, reason)
}
