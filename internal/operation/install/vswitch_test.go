package install

import (
	"fmt"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Hundreds of operations that wait for the first one read only its input.
func TestFindingTheFirstMoveReadsNoOtherInputs(t *testing.T) {
	var active []fleet.Operation
	servers, inputs := map[string]fleet.Server{}, map[string]string{}
	for i := range 300 { // newest first
		id := fmt.Sprint(300 - i)
		active = append(active, fleet.Operation{ID: id, ServerID: "s" + id})
		servers["s"+id], inputs[id] = fleet.Server{ID: "s" + id}, `{"vswitchID": "lan"}`
	}
	inputs["1"] = `{"vswitchID": "san"}`
	for _, tc := range []struct{ most, found, read int }{{1, 1, 2}, {100, 100, 101}, {500, 299, 300}} {
		read := 0
		all, err := filterMoves(active, servers, "lan", tc.most, func(id string) ([]byte, error) { read++; return []byte(inputs[id]), nil })
		if err != nil || len(all) != tc.found || all[0].operationID != "2" || read != tc.read {
			t.Errorf("of %d: found %d, read %d, %v", tc.most, len(all), read, err)
		}
	}
}
