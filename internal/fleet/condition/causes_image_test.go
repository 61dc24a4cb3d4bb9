package condition

import (
	"slices"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

func TestAMissingExtensionIsNoCauseWhileARolloutBringsIt(t *testing.T) {
	node := fleet.Server{ID: "1", Name: "db-1", State: fleet.Ready, Assignment: fleet.Assignment{ClusterID: "c"}}
	node.ImageDrift.MissingOwn = []string{"hello.1111111111111111"}
	for kind, want := range map[string]bool{verb.ApplyCluster.Kind: true, verb.UpgradeCluster.Kind: false, verb.InstallClusterExtension.Kind: false} {
		causes := Causes(Snapshot{
			Now: time.Now(), Clusters: []fleet.Cluster{{ID: "c", Name: "prod"}}, Servers: map[string]fleet.Server{node.ID: node},
			Active: []fleet.Operation{{ID: "o", Kind: kind, ClusterID: "c", State: fleet.Running}},
		})
		if got := slices.ContainsFunc(causes, func(c Cause) bool { return c.Kind == KindImage && len(c.Alarms) == 0 }); got != want {
			t.Errorf("during %s: causes %+v", kind, causes)
		}
	}
}
