package store

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// runsAsNode is the condition of servers that run as nodes: what was seen of others before says nothing.
const runsAsNode = `state IN ('configured', 'ready', 'unhealthy')`

// serverIdentity lists the columns that a sync writes only for a new server.
func serverIdentity(v *fleet.Server) columns {
	return columns{
		{"id", &v.ID},
		{"account_id", &v.AccountID},
		{"provider_id", &v.ProviderID},
		{"state", &v.State},
	}
}

// serverListing lists the columns that a sync takes from the provider's listing.
func serverListing(v *fleet.Server) columns {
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
		{"vswitch_id", optional{&v.VSwitchID}},
		{"cancelled", &v.Cancelled},
		{"created_at", moment{&v.CreatedAt}},
		{"seen_at", moment{&v.SeenAt}},
		{"missing_at", moment{&v.MissingAt}},
	}
}

// serverColumns lists all columns except the facts, which are most of a row.
func serverColumns(v *fleet.Server) columns {
	return slices.Concat(serverIdentity(v), serverListing(v), assignmentColumns(&v.Assignment), lossColumns(&v.Lost), columns{
		{"uuid_override", &v.UUIDOverride},
		{"installed", document{&v.Installed}},
		{"host_key", &v.HostKey},
		{"ran_as", &v.LastNodeUUID},
		{"talos_version", &v.TalosVersion},
		{"kubernetes_version", &v.KubernetesVersion},
		{"runs", &v.ConfigHash},
		{stateSince, moment{&v.StateSince}},
		{stateWhy, &v.StateReason},
		{ifNode("differs", "0"), &v.DriftedFields},
		{ifNode("differs_since", "0"), moment{&v.DriftedSince}},
		{ifNode("waits", "''"), document{&v.PendingReboot}},
		{ifNode("config_form", "''"), &v.ConfigForm},
		{ifNode("observed", "''"), document{&v.Observed}},
	})
}

func serverColumnsWithFacts(v *fleet.Server) columns {
	return append(serverColumns(v), column{"facts", document{&v.Facts}})
}

// The time and reason of a state are valid only for the state that they were written with, state_of.
const (
	stateSince = `CASE WHEN state_of = state THEN state_since ELSE 0 END`
	stateWhy   = `CASE WHEN state_of = state THEN state_why ELSE '' END`
)

// ifNode returns an expression that reads a column for nodes, and zero for other servers.
func ifNode(name, zero string) string {
	return `CASE WHEN ` + runsAsNode + ` THEN ` + name + ` ELSE ` + zero + ` END`
}

// Server reads one by id or name. A name that several servers have is a fleet.Conflict listing their ids; a
// server that is listed by its provider beats missing ones of its name.
func (s *Store) Server(ctx context.Context, ref string) (fleet.Server, error) {
	v, err := s.server(ctx, s.reader, ref)
	return v, s.nearest(ctx, err, "server", ref)
}

func (s *Store) server(ctx context.Context, q queryer, ref string) (fleet.Server, error) {
	all, err := selectAll(ctx, q, serverColumnsWithFacts, `servers WHERE id = $1 OR name = $1 ORDER BY id`, ref)
	if err != nil {
		return fleet.Server{}, s.explain("read server "+ref, err)
	}
	return choose(all, ref)
}

// choose decides which of the servers that have ref as id or name is meant.
func choose(all []fleet.Server, ref string) (fleet.Server, error) {
	var listed []fleet.Server
	for _, v := range all {
		if v.ID == ref {
			return v, nil
		}
		if v.MissingAt.IsZero() {
			listed = append(listed, v)
		}
	}

	if len(listed) > 0 {
		all = listed
	}
	switch len(all) {
	case 0:
		return fleet.Server{}, missing("server", ref)
	case 1:
		return all[0], nil
	}

	ids := make([]string, len(all))
	for i, v := range all {
		ids[i] = v.ID
	}
	return fleet.Server{}, fleet.Errorf(fleet.Conflict, "%d servers are named %q", len(all), ref).
		WithHint("name one by its id: %s", strings.Join(ids, ", "))
}

// ServerFilter chooses servers; zero fields choose all that are not missing.
type ServerFilter struct {
	AccountID      string
	ClusterID      string
	Unassigned     bool   // only servers without a cluster
	LostFrom       string // only servers that the cluster with this id has given up as lost
	IDs            []string
	Role           fleet.Role
	Location       string
	Problem        fleet.ServerProblem
	Power          fleet.Power
	States         []fleet.State
	Search         string // part of name, hostname, address, product, location or provider id, in any case
	IncludeMissing bool
	Sort           string // name (default), trouble, or another key of serverOrder; "-name" backwards
	Limit          int    // 0: all
	Offset         int
	WithoutFacts   bool // leaves Facts empty: they are most of a server's size
}

func (o ServerFilter) filter() filter {
	f := filter{}
	for _, equal := range []struct{ column, value string }{
		{"account_id", o.AccountID},
		{"cluster_id", o.ClusterID},
		{"role", string(o.Role)},
		{"location", o.Location},
		{"power", string(o.Power)},
		{"lost_cluster_id", o.LostFrom},
	} {
		if equal.value != "" {
			f.and(equal.column+" = $?", equal.value)
		}
	}

	in(&f, "state", o.States)
	among(&f, "id", o.IDs)
	if o.Unassigned {
		f.and("cluster_id IS NULL")
	}
	if !o.IncludeMissing && !o.Problem.IncludesMissing() {
		f.and("missing_at = 0")
	}

	if o.Problem != "" {
		f.and(havingProblem(o.Problem))
	}
	if o.Search != "" {
		f.and(`LOWER(name || ' ' || hostname || ' ' || ipv4 || ' ' || ipv6 || ' ' || private_ip || ' ' || product || ' ' || location || ' ' || provider_id)
			LIKE $? ESCAPE '!'`, like(o.Search))
	}
	return f
}

// goesBy is the UUID that a server's Talos goes by.
const goesBy = `(CASE WHEN uuid_override = '' THEN uuid ELSE uuid_override END)`

// havingProblem is the condition of servers with a problem; one that nobody knows has no server.
func havingProblem(p fleet.ServerProblem) string {
	switch p {
	case fleet.ProblemUUID: // an override is never a bad one; but two may have the same
		return `((uuid_override = '' AND uuid_bad) OR ` + goesBy + ` IN (
			SELECT ` + goesBy + ` FROM servers WHERE missing_at = 0 AND ` + goesBy + ` <> '' GROUP BY 1 HAVING COUNT(*) > 1))`
	case fleet.ProblemGone:
		return `cluster_id IS NOT NULL AND (cancelled OR missing_at <> 0)`
	case fleet.ProblemConfig:
		return `differs > 0 AND ` + runsAsNode
	case fleet.ProblemReboot:
		return `waits <> '' AND ` + runsAsNode
	case fleet.ProblemDraft:
		return `cluster_id IS NOT NULL AND draft`
	}
	return `1 = 0`
}

// Servers lists servers.
func (s *Store) Servers(ctx context.Context, o ServerFilter) ([]fleet.Server, error) {
	order, err := s.serverOrder(o.Sort)
	if err != nil {
		return nil, err
	}
	columnsOf := serverColumnsWithFacts
	if o.WithoutFacts {
		columnsOf = serverColumns
	}
	f := o.filter()
	where := f.where()
	all, err := selectAll(ctx, s.reader, columnsOf, `servers`+where+order+f.page(o.Limit, o.Offset), f.args...)
	return all, s.explain("list servers", err)
}

// CountServers counts the servers that the filter chooses, whatever its limit and offset.
func (s *Store) CountServers(ctx context.Context, o ServerFilter) (n int, err error) {
	f := o.filter()
	err = s.reader.QueryRowContext(ctx, `SELECT COUNT(*) FROM servers`+f.where(), f.args...).Scan(&n)
	return n, s.explain("count servers", err)
}

// ServersByUUID lists the servers that go by the UUID, which is the board's unless META overrides it: more than one
// means that they cannot be told apart by it.
func (s *Store) ServersByUUID(ctx context.Context, uuid string) ([]fleet.Server, error) {
	all, err := selectAll(ctx, s.reader, serverColumnsWithFacts, `servers
			WHERE (uuid = $1 AND uuid <> '' AND uuid_override = '') OR (uuid_override = $1 AND uuid_override <> '') ORDER BY id`,
		strings.ToLower(strings.TrimSpace(uuid)))
	return all, s.explain("look for servers with UUID "+uuid, err)
}

// SetUUIDOverride notes the UUID that META gives to the machine; "" if it gives none any more.
func (s *Store) SetUUIDOverride(ctx context.Context, id, uuid string) error {
	return s.write(ctx, "note the UUID override of server "+id, func(t *tx) error {
		n, err := affected(t.ExecContext(ctx, `UPDATE servers SET uuid_override = $2 WHERE id = $1`, id, strings.ToLower(uuid)))
		t.changed("servers", id)
		return one(n, err, "server", id)
	})
}

// SetRanAs notes the UUID by which a server's Talos was seen to run.
func (s *Store) SetRanAs(ctx context.Context, id, uuid string) error {
	return s.write(ctx, "note the UUID of the node on server "+id, func(t *tx) error {
		n, err := affected(t.ExecContext(ctx, `UPDATE servers SET ran_as = $2 WHERE id = $1`, id, strings.ToLower(uuid)))
		t.told("servers", id)
		return one(n, err, "server", id)
	})
}

// SetVersions notes what the node of a server was seen to run.
func (s *Store) SetVersions(ctx context.Context, id, talos, kubernetes string) error {
	return s.write(ctx, "note what server "+id+" runs", func(t *tx) error {
		n, err := affected(t.ExecContext(ctx, `UPDATE servers SET talos_version = $2, kubernetes_version = $3 WHERE id = $1`, id, talos, kubernetes))
		t.changed("servers", id) // its machine config is made for them
		return one(n, err, "server", id)
	})
}

// SetInstalled notes what an install wrote on a server.
func (s *Store) SetInstalled(ctx context.Context, id string, what fleet.InstallRecord) error {
	return s.write(ctx, "note what was installed on server "+id, func(t *tx) error {
		n, err := affected(t.ExecContext(ctx, `UPDATE servers SET installed = $2, differs = 0, differs_since = 0, runs = '', waits = '', config_form = '', volumes = NULL, observed = '' WHERE id = $1`, id, encode(what)))
		t.changed("servers", id) // the config of a server that installs itself says where to
		if err := one(n, err, "server", id); err != nil {
			return err
		}
		return setLost(ctx, t, id, fleet.LostRecord{}) // the old system is gone
	})
}

// SetState moves a server from one state to another; fleet.Conflict when it is in a third one.
func (s *Store) SetState(ctx context.Context, id string, from, to fleet.State) error {
	return s.SetStateWhy(ctx, id, from, to, "")
}

// SetStateWhy is SetState with what is wrong. A server that is in the state already keeps since when.
func (s *Store) SetStateWhy(ctx context.Context, id string, from, to fleet.State, why string) error {
	return s.write(ctx, "set the state of server "+id, func(t *tx) error { return s.setState(ctx, t, id, from, to, why) })
}

// SetStateWhy is Store.SetStateWhy as a part of an edit.
func (e *Edit) SetStateWhy(ctx context.Context, id string, from, to fleet.State, why string) error {
	return e.s.setState(ctx, e.t, id, from, to, why)
}

// SetState is Store.SetState as a part of an edit.
func (e *Edit) SetState(ctx context.Context, id string, from, to fleet.State) error {
	return e.s.setState(ctx, e.t, id, from, to, "")
}

func (s *Store) setState(ctx context.Context, t *tx, id string, from, to fleet.State, why string) error {
	n, err := affected(t.ExecContext(ctx, `
		UPDATE servers SET state = $3, state_of = $3, state_why = $4, state_since = CASE WHEN state = $3 AND state_of = $3 THEN state_since ELSE $5 END
		WHERE id = $1 AND state = $2`, id, from, to, text(why), micros(s.now())))
	if err != nil {
		return err
	}
	if n == 0 {
		return s.elsewhere(ctx, t, id, from, to)
	}
	t.told("servers", id)
	if from == fleet.Installing && to == fleet.Configured { // also where Talos has installed itself
		return setLost(ctx, t, id, fleet.LostRecord{})
	}
	return nil
}

func (s *Store) elsewhere(ctx context.Context, t *tx, id string, from, to fleet.State) error {
	v, err := s.server(ctx, t, id)
	if err != nil {
		return err
	}
	return fleet.Errorf(fleet.Conflict, "server %s is %s, not %s: it does not become %s", v.Name, v.State, from, to).
		WithHint("somebody was faster: check its operations")
}

// SetObserved writes what one server's provider says now between two syncs.
func (s *Store) SetObserved(ctx context.Context, id, name, status string, power fleet.Power, locked bool, at time.Time) error {
	return s.write(ctx, "note the status of server "+id, func(t *tx) error {
		n, err := t.update(ctx, "servers", id, columns{
			{"name", name},
			{"status", status},
			{"power", power},
			{"locked", locked},
			{"seen_at", micros(at)},
			{"missing_at", 0},
		})
		t.changed("servers", id)
		return one(n, err, "server", id)
	})
}

// SetVSwitch writes which vSwitch a server was put into, by our id; "" is none.
func (s *Store) SetVSwitch(ctx context.Context, id, vswitchID string) error {
	return s.write(ctx, "note the vSwitch of server "+id, func(t *tx) error {
		n, err := affected(t.ExecContext(ctx, `UPDATE servers SET vswitch_id = $2 WHERE id = $1`, id, ref(vswitchID)))
		t.changed("servers", id)
		return one(n, err, "server", id)
	})
}

// RemoveServer forgets a server that its provider does not list any more, or that was added by hand. fleet.Conflict
// while it is listed, has a cluster or an active operation.
func (s *Store) RemoveServer(ctx context.Context, id string) error {
	return s.write(ctx, "forget server "+id, func(t *tx) error {
		n, err := affected(t.ExecContext(ctx, `
			DELETE FROM servers WHERE id = $1 AND (missing_at > 0 OR provider = $2) AND cluster_id IS NULL AND id NOT IN (
				SELECT server_id FROM operations WHERE state NOT IN ('succeeded', 'failed', 'cancelled'))`, id, fleet.Manual))
		if err != nil {
			return err
		}
		t.changed("servers", id)
		if n > 0 {
			return removeLayers(ctx, t, fleet.ScopeServer, id)
		}
		v, err := s.server(ctx, t, id)
		if err != nil {
			return err
		}
		why := "is still listed by its account"
		switch {
		case v.Assignment.Assigned():
			why = "belongs to a cluster"
		case !v.MissingAt.IsZero() || v.Provider == fleet.Manual:
			why = "has an operation that is not finished"
		}
		return fleet.Errorf(fleet.Conflict, "server %s %s", v.Name, why)
	})
}
