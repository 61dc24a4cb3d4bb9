package fleet_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestCapitalizeLeavesNamesAndAddressesAlone(t *testing.T) {
	for text, want := range map[string]string{
		"":                          "",
		"wait for worker-2":         "Wait for worker-2",
		"refused: it is a node":     "Refused: it is a node",
		"worker-2 is unhealthy":     "worker-2 is unhealthy",
		"db1, db2":                  "db1, db2",
		"https://docs.example.com":  "https://docs.example.com",
		"machine.sysctls: not here": "machine.sysctls: not here",
		"etcd: no quorum":           "etcd: no quorum",
	} {
		if got := fleet.Capitalize(text); got != want {
			t.Errorf("Capitalize(%q) = %q, want %q", text, got, want)
		}
	}
}
