package rollout_test

import (
	"slices"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
)

func TestAQuestionBlocksOnlyTheOperationsThatWaitForIt(t *testing.T) {
	active := []fleet.Operation{
		{ID: "grandchild", ParentID: "child"},
		{ID: "bootstrap", Kind: "cluster.bootstrap", ClusterID: "prod"},
		{ID: "child", ParentID: "upgrade"},
		{ID: "sibling", ParentID: "upgrade"},
		{ID: "upgrade"},
		{ID: "reboot"},
		{ID: "install-1", Kind: "server.install", ClusterID: "prod"},
		{ID: "install-2", Kind: "server.install", ClusterID: "test"},
	}
	for i, want := range [][]string{{"grandchild", "child", "reboot", "upgrade"}, {"bootstrap", "install-1"}} {
		if got := rollout.FindBlocked(active[i], active, map[string]string{"reboot": "grandchild"}); !slices.Equal(got, want) {
			t.Errorf("%s blocks %v, want %v", active[i].ID, got, want)
		}
	}
}
