package store

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ConditionFilter selects servers by a condition that the caller derives, without a list of all servers. The zero value matches none.
type ConditionFilter struct {
	ExceptionalIDs []string // the ExceptionalServers that match
	// Every other server matches by its state.
	Assigned, Unassigned []fleet.State
}

func (c ConditionFilter) addTo(f *filter) {
	const isIn = ` IN (SELECT key FROM json_each($?))`
	if len(c.Assigned)+len(c.Unassigned) == 0 {
		f.and(`id`+isIn, jsonSet(c.ExceptionalIDs))
		return
	}
	f.and(`CASE WHEN id IN (`+exceptionalIDsSQL+`) THEN id`+isIn+` WHEN cluster_id IS NOT NULL THEN state`+isIn+` ELSE state`+isIn+` END`,
		jsonSet(c.ExceptionalIDs), jsonSet(c.Assigned), jsonSet(c.Unassigned))
}

// ExceptionalServers lists the servers whose condition may depend on more than their state and on whether they are assigned.
func (s *Store) ExceptionalServers(ctx context.Context) ([]ServerBrief, error) {
	all, err := selectAll(ctx, s.reader, briefColumns, `servers WHERE id IN (`+exceptionalIDsSQL+`)`)
	return all, s.wrapError("list exceptional servers", err)
}
