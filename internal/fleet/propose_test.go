package fleet

import (
	"slices"
	"strings"
	"testing"
)

func TestRolesThatNobodyChanged(t *testing.T) {
	const c, w = ControlPlane, Worker
	for _, tc := range []struct {
		why, names string
		hasPlanes  bool
		want       []Role
	}{
		{"a new cluster gets three control planes", "a b c d", false, []Role{c, c, c, w}},
		{"two servers get one", "a b", false, []Role{c, w}},
		{"names decide", "a cp-1 b", false, []Role{w, c, w}},
		{"a cluster with control planes gets workers", "a b c", true, []Role{w, w, w}},
	} {
		var servers []Server
		for name := range strings.FieldsSeq(tc.names) {
			servers = append(servers, Server{Name: name})
		}
		roles := DefaultRoles(servers, tc.hasPlanes)
		if ResolveRoles(roles, tc.hasPlanes); !slices.Equal(roles, tc.want) {
			t.Errorf("%s: got %v, want %v", tc.why, roles, tc.want)
		}
	}
}
