package store

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Helpers for what all records have in common: IDs, names, and the errors about them.

// fillIDAndTime sets a new record's ID and creation time if they are empty.
func (s *Store) fillIDAndTime(id *string, at *time.Time) {
	if *id == "" {
		*id = fleet.NewID()
	}
	if at.IsZero() {
		*at = s.now()
	}
	*at = at.UTC().Truncate(time.Microsecond)
}

// getByRef returns the record that the from clause finds for ref, which is an ID or a name. A match by ID wins over a match by
// name. Where names are unique, there is at most one of each.
func getByRef[T any](ctx context.Context, s *Store, kind, ref string, columnsOf func(*T) columns, from string) (T, error) {
	var none T
	all, err := selectAll(ctx, s.reader, columnsOf, from+` ORDER BY CASE WHEN id = $1 THEN 0 ELSE 1 END LIMIT 1`, ref)
	if err != nil {
		return none, s.wrapError("read "+kind+" "+ref, err)
	}
	if len(all) == 0 {
		return none, s.suggestSimilarNames(ctx, notFoundError(kind, ref), kind, ref)
	}
	return all[0], nil
}

// requireRow returns NotFound if a statement that should have changed one row changed none.
func requireRow(n int64, err error, kind, ref string) error {
	if err == nil && n == 0 {
		return notFoundError(kind, ref)
	}
	return err
}

// wrapNameTaken turns a unique violation into a Conflict about the name. Other errors pass through.
func wrapNameTaken(err error, kind, name string) error {
	if !isUniqueViolation(err) {
		return err
	}
	return nameTakenError(kind, name)
}

func nameTakenError(kind, name string) error {
	return fleet.Errorf(fleet.Conflict, "%s %q already exists", kind, name).WithHint("choose another name")
}

func scanText(r row) (text string, err error) {
	err = r.Scan(&text)
	return text, err
}

// joinFewNames lists about five names and counts the rest.
func joinFewNames(names []string) string { return fleet.JoinTruncated(names, 5) }
