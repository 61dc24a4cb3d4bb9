package machineconfig

import (
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

func TestImageVersionIsReadFromTheTag(t *testing.T) {
	for image, want := range map[string]string{
		"registry.k8s.io/kube-apiserver:v1.36.3":        "v1.36.3",
		"ghcr.io/siderolabs/kubelet:v1.36.3-slim":       "v1.36.3",
		"registry.example:5000/kubelet":                 "",
		"registry.example:5000/kubelet:latest":          "",
		"registry.example/kubelet:v1.37.0@sha256:00aa1": "v1.37.0",
	} {
		if got := ImageVersion(image); got != want {
			t.Errorf("%s has version %q, not %q", image, got, want)
		}
	}
}

func TestKubernetesIsUpgradedMinorByMinor(t *testing.T) {
	for _, way := range [][3]string{
		{"v1.36.3", "v1.37.0", "v1.37.0"},
		{"v1.36.3", "v1.36.4", "v1.36.4"},
		{"v1.35.4", "v1.37.0", "v1.36.3"},
		{"v1.33.6", "v1.36.3", "v1.34.1"},
	} {
		if got := NextKubernetes(way[0], way[1]); got != way[2] {
			t.Errorf("from %s to %s, the next is %s, not %s", way[0], way[1], got, way[2])
		}
	}
}

// Upgraded components get the new version in every config form, whichever registry serves their image.
func TestUpgradedComponentsGetTheNewVersion(t *testing.T) {
	secrets, err := QuickSecrets("v1.14.1", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	for _, form := range []string{"v1.14.1", "v1.12.0"} {
		in := Input{
			Server: "a", ClusterName: "prod", Endpoint: "https://203.0.113.1:6443", Secrets: secrets, TalosVersion: "v1.14.1", Form: form, KubernetesVersion: "v1.36.3",
			Role: fleet.ControlPlane, Ahead: fleet.KubernetesUpgrade{Version: "v1.37.0", Components: []string{fleet.APIServer, fleet.Proxy}}, InstallImage: InstallImage("v1.14.1"),
		}
		text, err := Render(in)
		if err != nil {
			t.Fatal(form, err)
		}
		images, err := KubernetesImages(text)
		if err != nil {
			t.Fatal(form, err)
		}
		for part, want := range map[string]string{fleet.APIServer: "v1.37.0", fleet.Proxy: "v1.37.0", fleet.Scheduler: "v1.36.3", fleet.ControllerManager: "v1.36.3", fleet.Kubelet: "v1.36.3"} {
			if got := ImageVersion(images[part]); got != want {
				t.Errorf("in the form of %s, %s is %s, not %s", form, part, got, want)
			}
		}
	}
}
