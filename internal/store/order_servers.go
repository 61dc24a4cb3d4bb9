package store

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// HighestNumber returns the highest N for which an order, a server or a node has ever been named PREFIX-N in the records, or 0.
// Outside node pools, an order that was dropped without a server frees its number. The names in except are ignored.
func (s *Store) HighestNumber(ctx context.Context, prefix string, except ...string) (int, error) {
	n, err := highestNumber(ctx, s.reader, prefix, except...)
	return n, s.wrapError("number the servers "+prefix, err)
}

// HighestNumber is like Store.HighestNumber. No other edit takes a number until this one ends.
func (e *Edit) HighestNumber(ctx context.Context, prefix string) (int, error) {
	if err := e.t.lockCounter(ctx, "orders"); err != nil {
		return 0, err
	}
	return highestNumber(ctx, e.t, prefix)
}

func highestNumber(ctx context.Context, q queryer, prefix string, except ...string) (highest int, err error) {
	names, err := queryAll(ctx, q, scanText, `SELECT name FROM orders WHERE name LIKE $1
		AND NOT (state = 'dropped' AND provider_id = '' AND group_id = '')
		UNION ALL SELECT name FROM servers WHERE name LIKE $1
		UNION ALL SELECT hostname FROM servers WHERE hostname LIKE $1`, prefix+"-%")
	for _, name := range names {
		if n, err := strconv.ParseUint(strings.TrimPrefix(name, prefix+"-"), 10, 20); err == nil && !slices.Contains(except, name) {
			highest = max(highest, int(n))
		}
	}
	return highest, err
}

// RecordServer writes one server of an account as a sync would, and leaves the others alone.
func (e *Edit) RecordServer(ctx context.Context, accountID string, v fleet.Server, now time.Time) (fleet.Server, error) {
	// This waits for a sync of the account, which may be adding the same server.
	n, err := rowsAffected(e.t.ExecContext(ctx, `UPDATE accounts SET name = name WHERE id = $1`, accountID))
	if err := requireRow(n, err, "account", accountID); err != nil {
		return v, err
	}
	known, err := selectAll(ctx, e.t, serverColumnsWithFacts, `servers WHERE account_id = $1 AND provider_id = $2`, accountID, v.ProviderID)
	if err != nil {
		return v, err
	}

	var old fleet.Server
	if len(known) > 0 {
		old = known[0]
	}
	v = mergeServer(old, normalizeListing(accountID, []fleet.Server{v}, nil)[0], now.UTC().Truncate(time.Microsecond))
	if old.ID == "" {
		if err := e.markFormerOwnersMissing(ctx, v, now); err != nil {
			return v, err
		}
	}
	return v, e.s.upsertServer(ctx, e.t, v)
}

// withoutUnlistedNewServers removes the servers that are being created and that a listing lacks. The listing may be older than they
// are, so it does not show that they are missing.
func (e *Edit) withoutUnlistedNewServers(ctx context.Context, accountID string, known, listed []fleet.Server) ([]fleet.Server, error) {
	orders, err := selectAll(ctx, e.t, orderColumns, `orders WHERE account_id = $1 AND state = $2`, accountID, fleet.OrderCreated)
	if err != nil || len(orders) == 0 {
		return known, err
	}
	unlisted := map[string]bool{}
	for _, o := range orders {
		unlisted[o.ProviderID] = o.Problem == ""
	}
	for _, v := range listed {
		delete(unlisted, v.ProviderID)
	}
	return slices.DeleteFunc(known, func(v fleet.Server) bool { return unlisted[v.ProviderID] }), nil
}

// checkNoOpenOrders refuses to remove a cluster or an account, as noun says, while its orders cost money or may come to. A server
// that is missing at its provider does not count, nor does one that is in a cluster.
func (e *Edit) checkNoOpenOrders(ctx context.Context, noun, id string) error {
	if err := e.t.lockCounter(ctx, "orders"); err != nil {
		return err
	}
	names, err := queryAll(ctx, e.t, scanText, `SELECT name FROM orders WHERE `+noun+`_id = $1 AND (state IN ('wanted', 'sent')
		OR state NOT IN ('gone', 'dropped') AND server_id IN (SELECT id FROM servers WHERE missing_at = 0 AND cluster_id IS NULL))
		ORDER BY created_at, id`, id)
	if err != nil || len(names) == 0 {
		return err
	}
	name := displayName(ctx, e.t, noun+"s", id)
	refusal := fleet.Errorf(fleet.Refused, "%s %s has Cloud server orders that are or will be billed: %s", noun, name, joinFewNames(names))
	if noun == "cluster" {
		return refusal.WithHint("to remove the cluster with its orders: %s. To cancel one order: %s",
			fleet.Command("down", name), fleet.Command("server orders", "", "--drop", names[0]))
	}
	return refusal.WithHint("destroy the existing servers. To cancel an order but keep its server, if any: %s", fleet.Command("server orders", "", "--drop", names[0]))
}
