package manage

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/store"
)

// RemainingAccess lists the access to clusters that does not end with a person or token: keys that they could have copied, and
// files that last. It is derived from the age of each CA, so a rotation clears it. Secrets read from Talos' manifests stay listed.
func (m *Manager) RemainingAccess(ctx context.Context, f client.RemainingAccessFilter) (all []client.RemainingAccess, err error) {
	clusters, err := m.clustersOrAll(ctx, f.Cluster)
	if err != nil {
		return nil, err
	}
	holders, err := m.Store.KeyHolders(ctx)
	if err != nil {
		return nil, err
	}
	holders = slices.DeleteFunc(holders, func(h store.HeldRights) bool { return f.Person != "" && h.Holder != f.Person })
	isOfOthers := func(a client.RemainingAccess) bool {
		return f.Person != "" && a.Holder != f.Person && a.Holder != "token "+f.Person
	}

	for _, c := range clusters {
		grants, err := m.Store.Grants(ctx, c.ID)
		if err != nil {
			return nil, err
		}
		readers, err := m.formerManifestReaders(ctx, &c, grants)
		if err != nil {
			return nil, err
		}

		all = append(all, knownKeys(&c, holders)...)
		all = append(all, slices.DeleteFunc(readers, isOfOthers)...)
		for _, g := range grants {
			if g.ExpiresAt.After(m.Now()) && (f.Person == "" || slices.Contains([]string{g.Holder, g.IssuedBy, g.Person}, f.Person)) {
				all = append(all, client.RemainingAccess{
					Cluster: c.Name, Holder: g.Holder, Through: client.ThroughFile, Opens: []string{string(g.API)},
					As: cmp.Or(strings.Join(g.Roles, ", "), "no group"), Until: g.ExpiresAt,
				})
			}
		}
	}
	return all, nil
}

// formerManifestReaders lists who could read the cluster's manifests with a limited Talos role: through their login without the
// permission to read secrets, or with a talosconfig that no longer works.
func (m *Manager) formerManifestReaders(ctx context.Context, c *fleet.Cluster, grants []fleet.Grant) (all []client.RemainingAccess, err error) {
	add := func(holder, role string, expired time.Time) {
		all = append(all, client.RemainingAccess{
			Cluster: c.Name, Holder: holder, Through: client.ThroughManifests, Opens: []string{string(fleet.KubernetesAPI)},
			As: role, Left: expired, Until: time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC), // zero would look expired
		})
	}
	holders, err := m.Store.UnprivilegedTalosHolders(ctx, c.ID)
	for _, h := range holders {
		add(h.Name, "os:reader", h.LastIssued.Add(CertificateLifetime))
	}
	for _, g := range grants {
		readsManifests := slices.Contains(g.Roles, "os:reader") || slices.Contains(g.Roles, "os:operator")
		if g.API == fleet.TalosAPI && readsManifests && !g.ExpiresAt.After(m.Now()) {
			add(g.Holder, strings.Join(g.Roles, ", "), g.ExpiresAt)
		}
	}
	return all, err
}

func (m *Manager) clustersOrAll(ctx context.Context, ref string) ([]fleet.Cluster, error) {
	if ref == "" {
		return m.Store.Clusters(ctx)
	}
	c, err := m.Store.Cluster(ctx, ref)
	return []fleet.Cluster{c}, err
}

// knownKeys lists the holders who may know the key of a CA that the cluster trusts. Those who have lost their rights come first.
func knownKeys(c *fleet.Cluster, holders []store.HeldRights) []client.RemainingAccess {
	cas, err := machineconfig.OldestTrustedCAs(c)
	if err != nil {
		return nil // its secrets have no CA, and must not hide the other clusters
	}

	var former, present []client.RemainingAccess
	listed := map[string]bool{}
	for _, h := range holders {
		level := h.Roles.In(c.ID)
		if !level.ReachesKeys() || listed[h.Holder] {
			continue
		}
		listed[h.Holder] = true

		entry := client.RemainingAccess{Cluster: c.Name, Holder: h.Holder, Through: client.ThroughKeys, As: level.String(), Left: h.Until}
		for _, ca := range cas {
			if h.Until.IsZero() || existedAt(c, ca, h.Until) {
				entry.Opens = append(entry.Opens, string(ca.API))
				entry.Until = fleet.Latest(entry.Until, ca.NotAfter)
			}
		}
		switch {
		case h.Until.IsZero():
			present = append(present, entry)
		case len(entry.Opens) > 0:
			former = append(former, entry)
		}
	}
	return append(former, present...)
}

// existedAt reports whether the manager had the key of a CA at t. The time of a CA lacks fractions of a second, so within its
// first second only a rotation counts as later: it hands out no key that early.
func existedAt(c *fleet.Cluster, ca machineconfig.TrustedCA, t time.Time) bool {
	rotated := ca.NotBefore.After(c.CreatedAt)
	return t.After(c.CreatedAt) && (!rotated || t.Truncate(time.Second).After(ca.NotBefore))
}
