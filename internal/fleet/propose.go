package fleet

import (
	"slices"
	"strconv"
	"strings"
)

// AutomaticRole leaves a server's role to ResolveRoles, because it depends on which other servers are chosen.
const AutomaticRole Role = "auto"

// HasOtherControlPlanes reports whether members include a control plane that is neither missing nor among except.
func HasOtherControlPlanes(members, except []Server) bool {
	return slices.ContainsFunc(members, func(s Server) bool {
		isExcepted := slices.ContainsFunc(except, func(other Server) bool { return other.ID == s.ID })
		return s.Assignment.Role == ControlPlane && s.MissingAt.IsZero() && !isExcepted
	})
}

// DefaultRoles returns each server's assigned role, or the role that its name suggests. If that leaves the cluster without a
// control plane, the roles of unassigned servers are automatic.
func DefaultRoles(servers []Server, hasPlanes bool) []Role {
	roles := make([]Role, len(servers))
	for i, v := range servers {
		if roles[i] = v.Assignment.Role; !v.Assignment.Assigned() {
			roles[i] = GuessRole(v.Name)
		}
	}
	if hasPlanes || slices.Contains(roles, ControlPlane) {
		return roles
	}
	for i, v := range servers {
		if !v.Assignment.Assigned() {
			roles[i] = AutomaticRole
		}
	}
	return roles
}

// ResolveRoles replaces the automatic roles. A cluster without control planes gets three, or one if it has fewer than three
// servers: two survive no more losses than one.
func ResolveRoles(roles []Role, hasPlanes bool) {
	missing := 3
	switch {
	case hasPlanes:
		missing = 0
	case len(roles) < 3:
		missing = 1
	}
	for _, role := range roles {
		if role == ControlPlane {
			missing--
		}
	}

	for i, role := range roles {
		if role != AutomaticRole {
			continue
		}
		if roles[i] = Worker; missing > 0 {
			roles[i] = ControlPlane
			missing--
		}
	}
}

// FreeNodeName derives a DNS label that is not taken from a server's name.
func FreeNodeName(taken map[string]bool, server string) string {
	name := ""
	for _, name = range NodeNameCandidates(server) {
		if !taken[name] {
			return name
		}
	}
	name = strings.TrimRight(name[:min(len(name), 60)], "-")
	free := name
	for n := 2; taken[free]; n++ {
		free = name + "-" + strconv.Itoa(n)
	}
	return free
}
