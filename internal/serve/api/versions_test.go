package api_test

import (
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// For older clients, talosVersion is still the running version.
func TestRunningAndWantedVersionsAreSeparateFields(t *testing.T) {
	l := newLab(t)
	l.addClusterWithControlPlane()
	old, err := l.CreateCluster(l.Context(), client.NewCluster{Name: "old", Endpoint: "https://203.0.113.11:6443", TalosVersion: "v1.13.9", KubernetesVersion: "v1.35.1", Secrets: l.secrets()})
	l.must(err)
	s, err := l.AssignServer(l.Context(), "worker-1", client.AssignmentChange{Cluster: &old.Name})
	l.must(err)
	l.must(l.app.Store.MarkBootstrapped(l.Context(), old.ID, time.Now()))
	l.must(l.app.Store.SetState(l.Context(), s.ID, fleet.Known, fleet.Ready))
	l.must(l.app.Store.SetNodeVersions(l.Context(), s.ID, "v1.13.9", "v1.35.1"))

	_, err = l.UpdateCluster(l.Context(), "old", client.ClusterChange{TalosVersion: new("v1.12.0")})
	l.assertError(err, client.Invalid, 422, "", "")
	c, err := l.UpdateCluster(l.Context(), "old", client.ClusterChange{TalosVersion: new("v1.14.1")})
	if err != nil || c.TalosVersion != "v1.13.9" || c.WantedTalosVersion != "v1.14.1" || c.WantedKubernetesVersion != "" {
		t.Errorf("the cluster is %+v, %v", c, err)
	}
	s, err = l.Server(l.Context(), "worker-1")
	if err != nil || s.TalosVersion != "v1.13.9" || s.WantedTalosVersion != "v1.14.1" || s.KubernetesVersion != "v1.35.1" {
		t.Errorf("its node runs %q and should run %q, Kubernetes %q, %v", s.TalosVersion, s.WantedTalosVersion, s.KubernetesVersion, err)
	}
	if free, err := l.Server(l.Context(), "cp-1"); err != nil || free.TalosVersion+free.WantedTalosVersion != "" {
		t.Errorf("a server that is no node runs %q, %v", free.TalosVersion, err)
	}
}
