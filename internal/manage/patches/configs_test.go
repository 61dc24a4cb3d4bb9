package patches_test

import (
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestAConfigThatWouldBreakAServerIsRefused(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1", "spare-1") // spare-1 is in no cluster and must not be affected
	_, err := l.SaveConfig(t.Context(), "test", fleet.Config{Name: "base", Contents: patchForAll("machine:\n  nonsense: 1\n")})
	refused(t, "a patch that Talos does not know", err, fleet.Invalid, "nonsense", itself)
	_, err = l.SaveConfig(t.Context(), "test", fleet.Config{Name: "Base"})
	refused(t, "no DNS label", err, fleet.Invalid, "DNS label", "63")

	c := ok(l.SaveConfig(t.Context(), "ada", fleet.Config{Name: "base", Contents: patchForAll("machine:\n  sysctls:\n    vm.max_map_count: \"262144\"\n")}))(t)
	if got := l.LastEvent(t, "config.create"); !strings.HasPrefix(got, "ada: base, revision ") {
		t.Error(got)
	}
	l.AddCluster(t, "prod", "worker-1")
	ok(l.Assign(t.Context(), "test", "worker-1", client.AssignmentChange{Config: &c.Name}))(t)
	c.SetPatchText(fleet.PatchWorker, "machine:\n  network:\n    hostname: ${nobody}\n")
	_, err = l.SaveConfig(t.Context(), "test", c)
	refused(t, "a variable nobody knows", err, fleet.Invalid, "nobody", "")
	refused(t, "it is in use", l.DeleteConfig(t.Context(), "test", "base"), fleet.Refused, "worker-1", "--config NAME")
	ok(l.Assign(t.Context(), "test", "worker-1", client.AssignmentChange{Config: ptr("")}))(t)
	must(t, l.DeleteConfig(t.Context(), "test", "base"))
}

func patchForAll(text string) (c fleet.Contents) {
	c.SetPatchText(fleet.PatchAll, text)
	return c
}

func TestKubernetesVersionOfARunningClusterOverridesTheConfig(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.RentServers(t, "worker-1")
	c := l.AddCluster(t, "prod", "worker-1")
	ok(l.SaveConfig(t.Context(), "test", fleet.Config{Name: "older", Contents: fleet.Contents{KubernetesVersion: "v1.35.0"}}))(t)
	ok(l.Assign(t.Context(), "test", "worker-1", client.AssignmentChange{Config: ptr("older")}))(t)
	version := func() string {
		cfg := ok(l.Renderer.MachineConfig(t.Context(), ok(l.Store.Server(t.Context(), "worker-1"))(t)))(t)
		if !strings.Contains(string(cfg.YAML), "kubelet:"+cfg.Input.KubernetesVersion) {
			t.Errorf("no kubelet of %s in the config", cfg.Input.KubernetesVersion)
		}
		return cfg.Input.KubernetesVersion
	}
	if got := version(); got != "v1.35.0" {
		t.Errorf("a new cluster: %s", got)
	}
	must(t, l.Store.MarkBootstrapped(t.Context(), c.ID, time.Now()))
	if got := version(); got != c.KubernetesVersion {
		t.Errorf("a running one: %s, it runs %s", got, c.KubernetesVersion)
	}
}
