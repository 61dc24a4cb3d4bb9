package store

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Server returns the server that ref means: an ID, a server's or a node's name, an address or a short ID. fleet.MatchServers has
// the rules. If ref means several, the error is a fleet.AmbiguousError. A whole ID never does.
func (s *Store) Server(ctx context.Context, ref string) (fleet.Server, error) {
	v, err := s.readServer(ctx, s.reader, ref)
	if fleet.KindOf(err) != fleet.NotFound || fleet.IsID(ref) {
		return v, err
	}
	all, queryErr := selectAll(ctx, s.reader, func(v *fleet.Server) columns {
		return columns{{"name", &v.Name}, {"hostname", &v.Assignment.Hostname}}
	}, `servers`)
	if near := fleet.SimilarServerNames(ref, all); queryErr == nil && len(near) > 0 {
		err = fleet.Errorf(fleet.NotFound, "%w", err).WithHint("did you mean %s?", strings.Join(near, " or "))
	}
	return v, err
}

// ServerIn is like Server, within a cluster unless clusterID is "". It suggests no similar names, which takes a scan of all names.
func (s *Store) ServerIn(ctx context.Context, clusterID, ref string) (fleet.Server, error) {
	return s.pickServer(ctx, s.reader, clusterID, ref)
}

// CheckUnambiguous returns an error if a word of a comma-separated list means several servers, within a cluster unless clusterID
// is "". Unknown names pass.
func (s *Store) CheckUnambiguous(ctx context.Context, clusterID, list string) error {
	for ref := range strings.SplitSeq(list, ",") {
		if _, err := s.ServerIn(ctx, clusterID, strings.TrimSpace(ref)); err != nil && fleet.KindOf(err) != fleet.NotFound {
			return err
		}
	}
	return nil
}

// ServerAddresses returns refs with an address in place of each name or ID of a server, within a cluster unless clusterID is "".
// Addresses and unknown names stay.
func (s *Store) ServerAddresses(ctx context.Context, clusterID string, refs []string) ([]string, error) {
	addresses := slices.Clone(refs)
	for i, ref := range refs {
		if fleet.CanonicalAddress(ref) != "" {
			continue
		}
		v, err := s.ServerIn(ctx, clusterID, ref)
		if err != nil && fleet.KindOf(err) != fleet.NotFound {
			return nil, err
		}
		addresses[i] = cmp.Or(v.Address(), ref)
	}
	return addresses, nil
}

// MatchServers returns the servers that ref means, within a cluster unless clusterID is "". No match is no error.
func (s *Store) MatchServers(ctx context.Context, clusterID, ref string) ([]fleet.Server, error) {
	return s.matchServers(ctx, s.reader, clusterID, ref)
}

func (s *Store) readServer(ctx context.Context, q queryer, ref string) (fleet.Server, error) {
	return s.pickServer(ctx, q, "", ref)
}

func (s *Store) pickServer(ctx context.Context, q queryer, clusterID, ref string) (fleet.Server, error) {
	all, err := s.matchServers(ctx, q, clusterID, ref)
	switch {
	case err != nil:
		return fleet.Server{}, err
	case len(all) == 0:
		return fleet.Server{}, notFoundError("server", ref)
	case len(all) == 1:
		return all[0], nil
	}
	clusters, err := s.ClusterNames(ctx)
	if err != nil {
		return fleet.Server{}, err
	}
	return fleet.Server{}, fleet.AmbiguousError(ref, fleet.Candidates(all, clusters))
}

func (s *Store) matchServers(ctx context.Context, q queryer, clusterID, ref string) ([]fleet.Server, error) {
	for _, query := range serverRefQueries(clusterID, ref) {
		all, err := selectAll(ctx, q, serverColumnsWithFacts, `servers`+query.sql, query.args...)
		if found := fleet.MatchServers(all, ref); err != nil || len(found) > 0 {
			return found, s.wrapError("read server "+ref, err)
		}
	}
	return nil, nil
}

// maxShortIDMatches limits the servers that are read for a short ID. Thousands may have the same beginning.
const maxShortIDMatches = 20

// serverRefQueries returns the clauses that select the servers that ref may mean, in the order of the rules. Each uses indexes.
func serverRefQueries(clusterID, ref string) (all []expression) {
	add := func(limit int, condition string, args ...any) {
		f := filter{}
		f.and(condition, args...)
		if clusterID != "" {
			f.and(`COALESCE(cluster_id, '') = $?`, clusterID) // COALESCE keeps the planner from reading the whole cluster
		}
		where := f.where()
		if limit > 0 {
			where += f.limitOffset(limit, 0)
		}
		all = append(all, expression{where, f.args})
	}
	if ref == "" { // it would select every server without a node name
		return nil
	}

	add(0, `id = $?`, ref)
	const byName = `LOWER(name) = LOWER($?) OR LOWER(hostname) = LOWER($?)`
	if ip := fleet.CanonicalAddress(ref); ip != "" { // earlier releases stored a private address as it was typed
		add(0, `(`+byName+` OR ipv4 = $? OR ipv6 = $? OR private_ip = $? OR private_ip = $?)`, ref, ref, ip, ip, ip, ref)
	} else {
		add(0, `(`+byName+`)`, ref, ref)
	}
	if fleet.IsShortID(ref) {
		add(maxShortIDMatches, `(SUBSTR(id, 15) = $? AND id LIKE $? OR id > $? AND id < $?)`, ref[len(ref)-fleet.ShortIDLength:], "%"+ref, ref, ref+"w")
	}
	return all
}

// nameSharedSQL is true if a server's name also means another server, or only another one, by the rules of fleet.MatchServers.
const nameSharedSQL = `(EXISTS (SELECT 1 FROM servers other WHERE other.name = servers.name AND other.id <> servers.id
		AND (other.missing_at = 0 OR servers.missing_at <> 0))
	OR EXISTS (SELECT 1 FROM servers other WHERE LOWER(other.hostname) = LOWER(servers.name) AND other.name <> servers.name))`
