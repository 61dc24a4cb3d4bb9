package up

import (
	"testing"

	"github.com/talos-manager/talos-manager/client"
)

func TestUpIsCompleteOnlyWithReadyAddons(t *testing.T) {
	healthy := client.ClusterHealth{
		Nodes:      []client.NodeHealth{{Hostname: "a"}},
		Kubernetes: client.KubernetesHealth{Nodes: []client.KubernetesNode{{Name: "a", Ready: true}}},
	}
	noCNI := client.ClusterHealth{Problems: []string{"no CNI"}, Kubernetes: client.KubernetesHealth{Awaits: []string{"CNI"}}}
	unready := []string{"0 of 1 pods are ready"}
	for _, c := range []struct {
		why    string
		health client.ClusterHealth
		addon  client.Addon
		want   bool
	}{
		{"ready", healthy, client.Addon{State: client.AddonInstalled}, true},
		{"not applied", healthy, client.Addon{State: client.AddonPending}, false},
		{"its pods are starting", healthy, client.Addon{State: client.AddonInstalled, Problems: unready}, false},
		{"it waits for the user's CNI", noCNI, client.Addon{State: client.AddonInstalled, Problems: unready}, true},
		{"a CNI would not fix it", noCNI, client.Addon{State: client.AddonFailed}, false},
		{"it is the CNI", noCNI, client.Addon{Name: client.AddonCilium, State: client.AddonPending}, false},
	} {
		if got := isComplete(withAddonProblems(c.health, []client.Addon{c.addon})); got != c.want {
			t.Errorf("%s: complete is %t", c.why, got)
		}
	}
}
