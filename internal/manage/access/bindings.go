package access

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
)

// maxBindings limits the bindings of one person or token, because each of their requests reads them.
const maxBindings = 200

// ResolveBindings returns the set that the bindings of a request describe. The error is fleet.NotFound for a cluster that the
// caller may not see. It does not check that the caller may give the set: see CheckCovers.
func (a *Access) ResolveBindings(ctx context.Context, bindings []client.RoleBinding) (rights.Set, error) {
	if len(bindings) > maxBindings {
		return nil, fleet.Errorf(fleet.Invalid, "%d roles exceed the limit of %d", len(bindings), maxBindings).WithHint("grant a global role instead")
	}
	var set rights.Set
	for _, b := range bindings {
		role, err := rights.ParseRole(b.Role)
		if err != nil {
			return nil, err
		}
		resolved := rights.Binding{Level: rights.Level{Role: role, Secrets: b.Secrets}}
		if b.Cluster != "" {
			cluster, err := a.store.Cluster(ctx, b.Cluster)
			if err != nil {
				return nil, err
			}
			resolved.ClusterID = cluster.ID
		}
		if !slices.Contains(set, resolved) {
			set = append(set, resolved)
		}
	}
	return set, nil
}

// CheckCovers returns a fleet.Forbidden error unless the caller has every right in set. Nobody gives more than they have.
func CheckCovers(ctx context.Context, set rights.Set) error {
	for _, b := range set {
		if err := rights.Check(ctx, b.Level, b.ClusterID); err != nil {
			return err
		}
	}
	return nil
}

// NameBindings returns set with the names of its clusters. names is the result of Store.ClusterNames, so the bindings in clusters
// that are deleted, or that the caller may not see, are left out.
func NameBindings(set rights.Set, names map[string]string) []client.RoleBinding {
	bindings := []client.RoleBinding{}
	for _, b := range set {
		if name := names[b.ClusterID]; name != "" || b.ClusterID == rights.Everywhere {
			bindings = append(bindings, client.RoleBinding{Role: string(b.Role), Cluster: name, Secrets: b.Secrets})
		}
	}
	slices.SortStableFunc(bindings, func(a, b client.RoleBinding) int { return cmp.Compare(a.Cluster, b.Cluster) })
	return bindings
}

// DescribeBindings returns bindings in words: "reader everywhere; operator in prod, staging".
func DescribeBindings(bindings []client.RoleBinding) string {
	var parts []string
	partOf := map[rights.Level]int{}
	for _, b := range bindings {
		level := rights.Level{Role: rights.Role(b.Role), Secrets: b.Secrets}
		i, seen := partOf[level]
		switch {
		case b.Cluster == "":
			parts = append(parts, level.String()+" globally")
		case seen:
			parts[i] += ", " + b.Cluster
		default:
			partOf[level] = len(parts)
			parts = append(parts, level.String()+" in "+b.Cluster)
		}
	}
	return cmp.Or(strings.Join(parts, "; "), "no role")
}
