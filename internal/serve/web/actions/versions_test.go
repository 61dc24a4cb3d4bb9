package actions

import (
	"slices"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestTalosChoicesStartWithTheBestVersion(t *testing.T) {
	releases := []string{"v1.14.1", "v1.14.0", "v1.13.9", "v1.13.2", "v1.12.4"}
	for _, tc := range []struct {
		why     string
		cluster fleet.Cluster
		want    []string
	}{
		{"the newest of each minor", fleet.Cluster{TalosVersion: "v1.13.2", KubernetesVersion: "v1.36.3"}, []string{"v1.14.1", "v1.13.9"}},
		{"an unfinished upgrade comes first", fleet.Cluster{TalosVersion: "v1.13.9", WantedTalos: "v1.14.0", KubernetesVersion: "v1.36.3"}, []string{"v1.14.0", "v1.14.1"}},
		{"the newest needs a later Kubernetes", fleet.Cluster{TalosVersion: "v1.13.2", KubernetesVersion: "v1.31.4"}, []string{"v1.13.9", "v1.14.1"}},
		{"nothing is newer", fleet.Cluster{TalosVersion: "v1.14.1", KubernetesVersion: "v1.37.0"}, []string{"v1.14.1"}},
	} {
		var got []string
		for _, c := range talosChoices(request{cluster: tc.cluster}, releases, nil) {
			got = append(got, c.Value)
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: got %q, want %q", tc.why, got, tc.want)
		}
	}
}

func TestATalosThatAnExtensionDoesNotFitComesLastAndSaysWhy(t *testing.T) {
	req := request{cluster: fleet.Cluster{TalosVersion: "v1.13.2", KubernetesVersion: "v1.36.3"}}
	got := talosChoices(req, []string{"v1.14.1", "v1.13.9"}, []fleet.Extension{{Name: "hello", TalosVersions: "< v1.14.0"}})
	if len(got) != 2 || got[0].Value != "v1.13.9" || got[1].Meaning != "Not yet: extension hello is for Talos < v1.14.0" {
		t.Errorf("got %+v", got)
	}
}
