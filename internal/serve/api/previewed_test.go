package api_test

import (
	"slices"
	"testing"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestARolloutGetsTheUnreachableNodesOfItsPreview(t *testing.T) {
	l := newLab(t)
	l.addClusterWithControlPlane()
	for _, names := range [][]string{nil, {"a", "b"}} {
		op, err := l.StartPreviewed(t.Context(), client.OperationPreview{Kind: "cluster.apply", Unreachable: names}, "prod", nil)
		l.must(err)
		stored, err := l.app.Store.Operation(t.Context(), op.ID)
		if err != nil || stored.Unreachable == nil || !slices.Equal(stored.Unreachable, names) {
			t.Errorf("stored %#v, want %q: %v", stored.Unreachable, names, err)
		}
		l.finishOperation(op.ID, fleet.Succeeded)
	}
}
