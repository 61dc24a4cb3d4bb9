package store

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// SyncResult is what a listing changed.
type SyncResult struct {
	Added    []fleet.Server
	Changed  []fleet.Server // in their new state
	Returned []fleet.Server // were missing, and are listed again
	Missing  []fleet.Server // newly missing
	// Empty is set if the provider listed no server although the account had some. Nothing is then marked missing, because a
	// wrong login or an outage is more likely than a vanished fleet.
	Empty bool
}

// SyncServers writes a complete listing of an account in one transaction. Servers are matched by ProviderID. Their VSwitchID is
// the provider's ID in the input, and ours in the result. Absent servers are never deleted: they get a MissingAt, which is
// cleared when they return. State, Facts and Assignment are unchanged, except that a new server is fleet.Known. The account's
// SyncedAt is set and its problem cleared.
func (s *Store) SyncServers(ctx context.Context, accountID string, servers []fleet.Server, vswitches []fleet.VSwitch, now time.Time) (result SyncResult, err error) {
	err = s.Edit(ctx, "sync account "+accountID, nil, func(e *Edit) error {
		result, err = e.SyncServers(ctx, accountID, servers, vswitches, now)
		return err
	})
	return result, err
}

// SyncServers is like Store.SyncServers, within the edit. A new server or vSwitch keeps an ID that it already has.
func (e *Edit) SyncServers(ctx context.Context, accountID string, servers []fleet.Server, vswitches []fleet.VSwitch, now time.Time) (SyncResult, error) {
	now = now.UTC().Truncate(time.Microsecond)
	// This also serializes two syncs of one account.
	n, err := rowsAffected(e.t.ExecContext(ctx, `UPDATE accounts SET synced_at = $2, problem = '' WHERE id = $1`, accountID, toMicros(now)))
	if err := requireRow(n, err, "account", accountID); err != nil {
		return SyncResult{}, err
	}
	e.t.markChanged("accounts", accountID)

	ids, err := e.s.syncVSwitches(ctx, e.t, accountID, vswitches, len(servers) > 0 || len(vswitches) > 0, now)
	if err != nil {
		return SyncResult{}, err
	}
	known, err := selectAll(ctx, e.t, serverColumnsWithFacts, `servers WHERE account_id = $1 ORDER BY id`, accountID)
	if err != nil {
		return SyncResult{}, err
	}
	if known, err = e.withoutUnlistedNewServers(ctx, accountID, known, servers); err != nil {
		return SyncResult{}, err
	}
	listed, err := e.withoutDeletedServers(ctx, accountID, normalizeListing(accountID, servers, ids), now)
	if err != nil {
		return SyncResult{}, err
	}
	result := diffListing(known, listed, now)
	return result, e.s.writeSync(ctx, e.t, accountID, result, now)
}

// normalizeListing turns a listing into records. It drops duplicates, which appear when pages shift while they are read.
func normalizeListing(accountID string, servers []fleet.Server, vswitches map[string]string) []fleet.Server {
	var all []fleet.Server
	seen := map[string]bool{}
	for _, v := range servers {
		if seen[v.ProviderID] {
			continue
		}
		seen[v.ProviderID] = true
		v.AccountID, v.VSwitchID = accountID, vswitches[v.VSwitchID]
		v.Name, v.Status, v.Product, v.Location = sanitize(v.Name), sanitize(v.Status), sanitize(v.Product), sanitize(v.Location)
		v.CreatedAt = v.CreatedAt.UTC().Truncate(time.Microsecond)
		all = append(all, v)
	}
	return all
}

// diffListing computes what a listing changes in the known servers. It has no side effects.
func diffListing(known, listed []fleet.Server, now time.Time) SyncResult {
	var r SyncResult
	before := map[string]fleet.Server{}
	present := 0
	for _, v := range known {
		before[v.ProviderID] = v
		if v.MissingAt.IsZero() {
			present++
		}
	}

	for _, v := range listed {
		old, ok := before[v.ProviderID]
		delete(before, v.ProviderID)
		merged := mergeServer(old, v, now)
		switch {
		case !ok:
			r.Added = append(r.Added, merged)
		case !old.MissingAt.IsZero():
			r.Returned = append(r.Returned, merged)
		case providerFieldsOf(old) != providerFieldsOf(merged):
			r.Changed = append(r.Changed, merged)
		}
	}

	if r.Empty = len(listed) == 0 && present > 0; r.Empty {
		return r
	}
	for _, v := range known {
		if _, absent := before[v.ProviderID]; absent && v.MissingAt.IsZero() {
			v.MissingAt = now
			r.Missing = append(r.Missing, v)
		}
	}

	return r
}

// mergeServer combines a listed server with our own fields of the old record. It keeps the known power state and architecture:
// Robot's listings lack the first, and the second is only guessed from the product name.
func mergeServer(old, v fleet.Server, now time.Time) fleet.Server {
	v.State, v.Facts, v.Assignment = old.State, old.Facts, old.Assignment
	v.SeenAt, v.MissingAt = now, time.Time{}
	v.Architecture = cmp.Or(old.Facts.Architecture, v.Architecture)
	if v.Power == fleet.PowerUnknown || v.Power == "" {
		v.Power = old.Power
	}

	if v.Power == "" {
		v.Power = fleet.PowerUnknown
	}
	if old.ID != "" {
		v.ID = old.ID
		if v.CreatedAt.IsZero() {
			v.CreatedAt = old.CreatedAt
		}
		return v
	}

	if v.ID == "" {
		v.ID = fleet.NewID()
	}
	if v.CreatedAt.IsZero() {
		v.CreatedAt = now
	}
	v.State = fleet.Known
	return v
}

// providerFields is the comparable part of a server that a listing sets.
type providerFields struct {
	provider                        fleet.Provider
	name, product, location, status string
	architecture                    fleet.Architecture
	power                           fleet.Power
	locked, cancelled, inNetwork    bool
	ipv4, ipv6, ipv6Net, vswitch    string
	createdAt                       int64
}

func providerFieldsOf(v fleet.Server) providerFields {
	return providerFields{
		provider: v.Provider, name: v.Name, product: v.Product, location: v.Location, status: v.Status,
		architecture: v.Architecture, power: v.Power, locked: v.Locked, cancelled: v.Cancelled, inNetwork: v.InNetwork,
		ipv4: v.IPv4, ipv6: v.IPv6, ipv6Net: v.IPv6Net, vswitch: v.VSwitchID, createdAt: toMicros(v.CreatedAt),
	}
}

// writeSync writes the rows that changed, and updates seen_at of all others in one statement.
func (s *Store) writeSync(ctx context.Context, t *tx, accountID string, r SyncResult, now time.Time) error {
	for _, group := range [][]fleet.Server{r.Added, r.Changed, r.Returned} {
		for _, v := range group {
			if err := s.upsertServer(ctx, t, v); err != nil {
				return err
			}
		}
	}
	if err := markMissing(ctx, t, r.Missing, now); err != nil {
		return err
	}
	if r.Empty {
		return nil
	}
	_, err := t.ExecContext(ctx, `UPDATE servers SET seen_at = $2 WHERE account_id = $1 AND missing_at = 0`, accountID, toMicros(now))
	return err
}

func (s *Store) upsertServer(ctx context.Context, t *tx, v fleet.Server) error {
	t.markChanged("servers", v.ID)
	return t.upsert(ctx, "servers", "account_id, provider_id", serverIdentityColumns(&v), serverListingColumns(&v))
}

// syncVSwitches upserts the listed vSwitches and returns our IDs by provider ID. With markMissing, it marks absent ones as missing.
func (s *Store) syncVSwitches(ctx context.Context, t *tx, accountID string, all []fleet.VSwitch, markMissing bool, now time.Time) (map[string]string, error) {
	ids := map[string]string{}
	before, err := selectAll(ctx, t, vswitchColumns, `vswitches WHERE account_id = $1`, accountID)
	if err != nil {
		return nil, err
	}

	for _, v := range all {
		v.Name = sanitize(v.Name)
		if i := slices.IndexFunc(before, func(o fleet.VSwitch) bool { return o.ProviderID == v.ProviderID }); i >= 0 {
			if o := before[i]; o.Name == v.Name && o.VLAN == v.VLAN && o.MissingAt.IsZero() {
				ids[v.ProviderID] = o.ID
				continue
			}
		}
		v.ID, v.AccountID, v.MissingAt = cmp.Or(v.ID, fleet.NewID()), accountID, time.Time{}
		insert, args := vswitchColumns(&v).insertInto("vswitches")
		var id string
		err := t.QueryRowContext(ctx, insert+`
			ON CONFLICT (account_id, provider_id) DO UPDATE SET name = excluded.name, vlan = excluded.vlan, missing_at = 0
			RETURNING id`, args...).Scan(&id)
		if err != nil {
			return nil, err
		}
		ids[v.ProviderID] = id
		t.markChanged("vswitches", id)
	}

	if !markMissing {
		return ids, nil
	}
	for _, v := range before {
		if ids[v.ProviderID] != "" || !v.MissingAt.IsZero() {
			continue
		}
		if _, err := t.ExecContext(ctx, `UPDATE vswitches SET missing_at = $2 WHERE id = $1`, v.ID, toMicros(now)); err != nil {
			return nil, err
		}
		t.markChanged("vswitches", v.ID)
	}

	return ids, nil
}

func vswitchColumns(v *fleet.VSwitch) columns {
	return columns{
		{"id", &v.ID},
		{"account_id", &v.AccountID},
		{"provider_id", &v.ProviderID},
		{"name", &v.Name},
		{"vlan", &v.VLAN},
		{"missing_at", timeAdapter{&v.MissingAt}},
	}
}

// VSwitches lists the vSwitches of an account, or of all accounts for "", sorted by name. It includes missing ones.
func (s *Store) VSwitches(ctx context.Context, accountID string) ([]fleet.VSwitch, error) {
	f := filter{}
	if accountID != "" {
		f.and("account_id = $?", accountID)
	}
	all, err := selectAll(ctx, s.reader, vswitchColumns, `vswitches`+f.where()+` ORDER BY `+s.sortKeySQL("name")+`, id`, f.args...)
	return all, s.wrapError("list vSwitches", err)
}

func (s *Store) VSwitch(ctx context.Context, id string) (fleet.VSwitch, error) {
	return getByRef(ctx, s, "vSwitch", id, vswitchColumns, `vswitches WHERE id = $1`)
}
