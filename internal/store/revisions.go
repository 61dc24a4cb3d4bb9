package store

import "context"

// markChangedForReaders publishes a change after the commit, like markChanged, but leaves rendered machine configs valid. Use it
// for changes that do not affect them.
func (t *tx) markChangedForReaders(table, id string) {
	t.changes = append(t.changes, Change{Table: table, ID: id})
}

// bumpServerRevisions increments the revision of every changed server, so that a config rendered earlier is no longer served;
// see MarkConfigServed. It runs last, except for the counters, which other writers wait for.
func (t *tx) bumpServerRevisions(ctx context.Context) error {
	if len(t.changedServers) == 0 {
		return nil
	}
	_, err := t.ExecContext(ctx, `UPDATE servers SET revision = revision + 1 WHERE id IN (SELECT key FROM json_each($1))`, mustJSON(t.changedServers))
	clear(t.changedServers)
	return err
}

func (t *tx) beforeCommit(ctx context.Context) error {
	if err := t.saveWatched(ctx); err != nil {
		return err
	}
	if err := t.bumpServerRevisions(ctx); err != nil {
		return err
	}
	if err := t.bumpCounters(ctx); err != nil {
		return err
	}
	return t.appendEntries(ctx)
}
