// Package rights decides who may do what. A person or token has a Set of roles, each everywhere or in one cluster. Every action
// has a Rule. A request carries its Caller in its context, and the Scope of the clusters that the store shows to it.
//
// A context without a Caller is the manager's own work, which may do everything. The package does no I/O: package access finds
// the caller of a request, and words the refusals.
package rights

import (
	"cmp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Role is a rank. Each role includes the ones before it.
type Role string

const (
	Reader        Role = "reader"        // sees everything but secrets
	Operator      Role = "operator"      // also runs what loses no data, and writes drafts
	Administrator Role = "administrator" // also changes settings, deletes data, and gives rights
)

// Roles returns the roles, the lowest first.
func Roles() []Role { return []Role{Reader, Operator, Administrator} }

// ParseRole returns the role with this name. It also accepts "admin".
func ParseRole(name string) (Role, error) {
	role := Role(strings.ToLower(name))
	if role == "admin" {
		role = Administrator
	}
	if role.rank() == 0 {
		return "", fleet.Errorf(fleet.Invalid, "unknown role %q", name).WithHint("choose reader, operator or administrator")
	}
	return role, nil
}

// rank is 0 for no role, and for an unknown role of a later release.
func (r Role) rank() int {
	switch r {
	case Reader:
		return 1
	case Operator:
		return 2
	case Administrator:
		return 3
	}
	return 0
}

// Includes reports whether r is at least other.
func (r Role) Includes(other Role) bool { return r.rank() >= other.rank() }

// Level is a role, with or without the right to read secrets. The zero Level allows nothing, and everybody has it.
type Level struct {
	Role    Role `json:"role"`
	Secrets bool `json:"secrets,omitempty"`
}

// Includes reports whether l is at least other.
func (l Level) Includes(other Level) bool {
	return l.Role.Includes(other.Role) && (l.Secrets || !other.Secrets)
}

// ReachesKeys reports whether l is enough to copy the keys of a cluster's CAs. Machine configs contain them, and an administrator
// can publish a patch that sends them anywhere.
func (l Level) ReachesKeys() bool { return l.Secrets || l.Role.Includes(Administrator) }

// String returns "operator" or "operator with secrets".
func (l Level) String() string {
	if l.Secrets {
		return string(l.Role) + " with secrets"
	}
	return cmp.Or(string(l.Role), "no role")
}

// Everywhere stands in place of a cluster's ID for all clusters, and for what belongs to none, such as accounts and free servers.
const Everywhere = ""

// Binding gives a level in one cluster, or everywhere.
type Binding struct {
	Level
	ClusterID string `json:"cluster,omitempty"`
}

// Set holds the bindings of a person or token. They add up.
type Set []Binding

// All returns the set that allows everything.
func All() Set { return Set{{Level: Level{Administrator, true}}} }

// In returns the level in a cluster, or Everywhere.
func (s Set) In(clusterID string) (l Level) {
	for _, b := range s {
		if b.ClusterID != Everywhere && b.ClusterID != clusterID || b.Role.rank() == 0 {
			continue
		}
		if !l.Role.Includes(b.Role) {
			l.Role = b.Role
		}
		l.Secrets = l.Secrets || b.Secrets
	}
	return l
}

// Allows reports whether s has the level in a cluster, or Everywhere.
func (s Set) Allows(need Level, clusterID string) bool { return s.In(clusterID).Includes(need) }

// Covers reports whether s allows everything that other does.
func (s Set) Covers(other Set) bool {
	return !slices.ContainsFunc(other, func(b Binding) bool { return !s.Allows(b.Level, b.ClusterID) })
}

// Intersect returns the set that allows what both s and other allow.
func (s Set) Intersect(other Set) (out Set) {
	for _, id := range slices.Concat(s, other).clusterIDs() {
		a, b := s.In(id), other.In(id)
		if !b.Role.Includes(a.Role) {
			a.Role = b.Role
		}
		a.Secrets = a.Secrets && b.Secrets
		if a.Role != "" && !out.Allows(a, id) {
			out = append(out, Binding{a, id})
		}
	}
	return out
}

// clusterIDs returns the distinct ClusterIDs in order, so Everywhere comes first.
func (s Set) clusterIDs() []string {
	ids := lists.Map(s, func(b Binding) string { return b.ClusterID })
	slices.Sort(ids)
	return slices.Compact(ids)
}

// Scope returns the clusters in which s has the level.
func (s Set) Scope(need Level) Scope {
	if s.Allows(need, Everywhere) {
		return Scope{}
	}
	return Scope{Limited: true, ClusterIDs: slices.DeleteFunc(s.clusterIDs(), func(id string) bool { return !s.Allows(need, id) })}
}

// Describe returns the set in words: "reader everywhere, operator in staging". names has the names of clusters by ID; bindings
// in other clusters are left out.
func (s Set) Describe(names map[string]string) string {
	var parts []string
	for _, b := range s {
		switch name := names[b.ClusterID]; {
		case b.ClusterID == Everywhere:
			parts = append(parts, b.Level.String()+" globally")
		case name != "":
			parts = append(parts, b.Level.String()+" in "+name)
		}
	}
	return cmp.Or(strings.Join(parts, ", "), "no role")
}
