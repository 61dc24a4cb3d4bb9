package store

import (
	"context"
	"maps"
	"slices"
)

// NamedRecord is a search result.
type NamedRecord struct {
	Kind   string // account, cluster, config or schematic
	ID     string
	Name   string
	Detail string // endpoint of a cluster, provider of an account
}

// SearchByName returns up to limit accounts, clusters, configs and schematics whose name or endpoint contains search, ignoring case.
func (s *Store) SearchByName(ctx context.Context, search string, limit int) ([]NamedRecord, error) {
	all, err := queryAll(ctx, s.reader, func(r row) (n NamedRecord, err error) {
		err = r.Scan(&n.Kind, &n.ID, &n.Name, &n.Detail)
		return n, err
	}, `
		SELECT kind, id, name, detail FROM (
		SELECT 'cluster' AS kind, id, name, endpoint AS detail FROM clusters WHERE LOWER(name || ' ' || endpoint) LIKE $1 ESCAPE '!'
		UNION ALL SELECT 'account', id, name, provider FROM accounts WHERE LOWER(name) LIKE $1 ESCAPE '!'
		UNION ALL SELECT 'config', id, name, '' FROM configs WHERE LOWER(name) LIKE $1 ESCAPE '!'
		UNION ALL SELECT 'schematic', id, name, '' FROM schematics WHERE LOWER(name) LIKE $1 ESCAPE '!'
		) AS found ORDER BY kind, `+s.sortKeySQL("name")+` LIMIT $2`, containsPattern(search), limit)
	return all, s.wrapError("search accounts, clusters, configs and schematics", err)
}

// AllServerNames returns the names of all servers, by ID.
func (s *Store) AllServerNames(ctx context.Context) (map[string]string, error) {
	return s.queryNames(ctx, "servers", `SELECT id, name FROM servers`)
}

// ServerNames returns the names of the given servers, by ID. Unknown IDs are left out.
func (s *Store) ServerNames(ctx context.Context, ids []string) (map[string]string, error) {
	if len(ids) == 0 {
		return map[string]string{}, nil
	}
	f := filter{}
	whereIDIn(&f, "id", ids)
	names, err := s.queryNames(ctx, "servers", `SELECT id, name FROM servers`+f.where(), f.args...)
	forgotten := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return id == "" || names[id] != "" })
	if err != nil || len(forgotten) == 0 {
		return names, err
	}

	f = filter{} // the operations of a destroyed server keep its name
	whereIDIn(&f, "server_id", forgotten)
	ordered, err := s.queryNames(ctx, "servers", `SELECT server_id, name FROM orders`+f.where(), f.args...)
	maps.Copy(names, ordered)
	return names, err
}

// ClusterNames returns the names of all clusters, by ID, without unsealing their secrets.
func (s *Store) ClusterNames(ctx context.Context) (map[string]string, error) {
	return s.queryNames(ctx, "clusters", `SELECT id, name FROM clusters`)
}

func (s *Store) queryNames(ctx context.Context, kind, query string, args ...any) (map[string]string, error) {
	all, err := queryAll(ctx, s.reader, func(r row) (n NamedRecord, err error) {
		err = r.Scan(&n.ID, &n.Name)
		return n, err
	}, query, args...)
	names := make(map[string]string, len(all))
	for _, n := range all {
		names[n.ID] = n.Name
	}
	return names, s.wrapError("read the names of "+kind, err)
}
