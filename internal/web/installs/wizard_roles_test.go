package installs

import (
	"slices"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestRolesThatNobodyChanged(t *testing.T) {
	const c, w = fleet.ControlPlane, fleet.Worker
	for _, tc := range []struct {
		why, names string
		hasPlanes  bool
		want       []fleet.Role
	}{
		{"a new cluster gets three control planes", "a b c d", false, []fleet.Role{c, c, c, w}},
		{"two servers get one", "a b", false, []fleet.Role{c, w}},
		{"names decide", "a cp-1 b", false, []fleet.Role{w, c, w}},
		{"a cluster with control planes gets workers", "a b c", true, []fleet.Role{w, w, w}},
	} {
		var servers []fleet.Server
		for name := range strings.FieldsSeq(tc.names) {
			servers = append(servers, fleet.Server{Name: name})
		}
		roles := defaultRoles(servers, tc.hasPlanes)
		if resolveRoles(roles, tc.hasPlanes); !slices.Equal(roles, tc.want) {
			t.Errorf("%s: got %v, want %v", tc.why, roles, tc.want)
		}
	}
}
