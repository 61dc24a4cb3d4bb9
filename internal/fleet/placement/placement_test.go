package placement

import (
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestControlPlanesAreSpreadWithinOneNetworkZone(t *testing.T) {
	for locations, want := range map[string]string{
		"FSN1-DC1 FSN1-DC1 FSN1-DC2 nbg1 hel1": "cwccw",
		"fsn1 ash nbg1 sin hel1":               "cwcwc",
		"ash ash ash fsn1 nbg1":                "cccww",
		"fsn1 nbg1":                            "cw",
	} {
		var servers []fleet.Server
		for location := range strings.FieldsSeq(locations) {
			servers = append(servers, fleet.Server{Location: location})
		}
		roles := fleet.DefaultRoles(servers, false)
		SpreadRoles(roles, servers)
		fleet.ResolveRoles(roles, false)
		for i, role := range roles {
			if role[0] != want[i] {
				t.Fatalf("%s: got %v, want %s", locations, roles, want)
			}
		}
	}
}
