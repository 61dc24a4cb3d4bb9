package fleet

import "strings"

// Name returns the layer's name in commands and the API: config/base, cluster/prod, role/prod/worker, server/db-1.
func (r LayerRef) Name() string {
	if r.Scope == ScopeRole {
		return string(r.Scope) + "/" + r.Owner + "/" + string(r.Role)
	}
	return string(r.Scope) + "/" + r.Owner
}

// ParseLayerRef is the inverse of LayerRef.Name.
func ParseLayerRef(name string) (LayerRef, error) {
	parts := strings.Split(name, "/")
	scope := Scope(parts[0])
	switch {
	case len(parts) == 2 && (scope == ScopeCluster || scope == ScopeConfig || scope == ScopeServer) && parts[1] != "":
		return LayerRef{Scope: scope, Owner: parts[1]}, nil
	case len(parts) == 3 && scope == ScopeRole && parts[1] != "":
		return LayerRef{Scope: scope, Owner: parts[1], Role: Role(parts[2])}, nil
	}
	return LayerRef{}, Errorf(Invalid, "invalid layer %q", name).
		WithHint("use config/NAME, cluster/NAME, role/CLUSTER/controlplane, role/CLUSTER/worker or server/NAME")
}
