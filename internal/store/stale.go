package store

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Prefixes of settings, followed by an account's ID.
const (
	revisionSetting = "orders.revision."
	intentSetting   = "orders.intent."
)

// RevisionIntent returns the intent that was passed to AdvanceRevision for an account's current revision.
func (s *Store) RevisionIntent(ctx context.Context, accountID string) (string, error) {
	return s.Setting(ctx, intentSetting+accountID)
}

// AdvanceRevision returns an account's revision, after incrementing it if intent has changed. published is the revision
// that the provider had before this call. Revisions are stored before they are published, so a higher one proves that
// the database is an older copy. In that case, all work that could buy or delete is stopped.
func (s *Store) AdvanceRevision(ctx context.Context, accountID, intent string, published int64) (revision int64, stale bool, err error) {
	err = s.Edit(ctx, "advance the revision of an account", nil, func(e *Edit) error {
		if err := e.t.lockCounter(ctx, "revisions"); err != nil {
			return err
		}
		var storedIntent string
		err := e.t.QueryRowContext(ctx, `SELECT COALESCE((SELECT value FROM settings WHERE name = $1), '0'),
			COALESCE((SELECT value FROM settings WHERE name = $2), '')`,
			revisionSetting+accountID, intentSetting+accountID).Scan(&revision, &storedIntent)
		if err != nil {
			return err
		}

		switch stale = published > revision; {
		case stale:
			const cause = "the database is older than the state at Hetzner"
			text := fmt.Sprintf("%s (revision %d, not %d): paused all node pools, and stopped all operations", cause, revision, published)
			revision = published
			if err := e.stopStaleWork(ctx, cause); err != nil {
				return err
			}
			err = e.Audit(ctx, "talos-manager", "database.stale", "account", accountID, text)
		case intent != storedIntent:
			revision++
			err = e.SetSetting(ctx, intentSetting+accountID, intent)
		default:
			return nil
		}
		if err != nil {
			return err
		}
		return e.SetSetting(ctx, revisionSetting+accountID, strconv.FormatInt(revision, 10))
	})
	return revision, stale, err
}

// stopStaleWork pauses all pools, and stops all orders and operations. cause completes "paused because".
func (e *Edit) stopStaleWork(ctx context.Context, cause string) error {
	if err := e.pauseGroups(ctx, cause); err != nil {
		return err
	}
	if err := e.stopOrders(ctx, cause); err != nil {
		return err
	}
	if err := e.stopAddons(ctx, cause); err != nil {
		return err
	}
	// The list of servers is stale too, so make a sync due.
	if _, err := e.t.ExecContext(ctx, `UPDATE accounts SET synced_at = 0`); err != nil {
		return err
	}
	// No intent is left. That must not count as a change, or a trial restore would pause the original manager.
	if _, err := e.t.ExecContext(ctx, `UPDATE settings SET value = '' WHERE name LIKE $1`, intentSetting+"%"); err != nil {
		return err
	}
	return e.s.failActiveOperations(ctx, e.t, cause+", so this operation may be out of date")
}

func (e *Edit) pauseGroups(ctx context.Context, cause string) error {
	ids, err := queryAll(ctx, e.t, scanText, `SELECT id FROM worker_groups ORDER BY id`)
	if err != nil {
		return err
	}
	for _, id := range ids {
		g, err := e.LockWorkerGroup(ctx, id)
		if err != nil {
			return err
		}
		if g.Hold.Paused && !g.Hold.ByUser {
			continue
		}
		g.Revision++
		g.Removals, g.Silence, g.Deleting, g.Roll = nil, fleet.GroupSilence{}, false, fleet.GroupRoll{}
		g.Hold = g.PausedHold(displayName(ctx, e.t, "clusters", g.ClusterID), cause)
		if err := e.UpdateWorkerGroup(ctx, g); err != nil {
			return err
		}
	}
	return nil
}

func (e *Edit) stopOrders(ctx context.Context, cause string) error {
	orders, err := e.Orders(ctx, OrderFilter{Open: true})
	if err != nil {
		return err
	}
	for _, o := range orders {
		from, now, event := o.State, e.s.now(), "stopped the order of "
		switch {
		case from == fleet.OrderWanted:
			o.State, o.ClosedAt, event = fleet.OrderDropped, now, "cancelled the order of "
		case from == fleet.OrderLeaving || from == fleet.OrderDeleting:
			o.State, event = fleet.OrderJoined, "cancelled the removal of "
		case from.IsUnfinished() && !o.Cancelled:
			o.Cancelled, o.Problem, o.StoppedAt, o.RetryAt = true, "it was stopped because "+cause, now, time.Time{}
			if from == fleet.OrderSent { // its server is still looked for, but not ordered again
				o.RetryAt = now
			}
		default:
			continue
		}
		if err := e.UpdateOrder(ctx, from, o); err != nil {
			return err
		}
		if err := e.Audit(ctx, "talos-manager", "order.update", "cluster", o.ClusterID, event+o.Name+": "+cause); err != nil {
			return err
		}
	}
	return nil
}
