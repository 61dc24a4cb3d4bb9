package machineconfig

import "testing"

func TestAMinorVersionMeansItsNewestRelease(t *testing.T) {
	for _, tc := range []struct{ why, got, want string }{
		{"patch numbers are compared as numbers", TalosRelease("1.12"), "v1.12.11"},
		{"a full version stays", TalosRelease(" 1.12.0"), "v1.12.0"},
		{"a later release is in use", TalosRelease("v1.13", "v1.13.40", "v1.14.1", ""), "v1.13.40"},
		{"Kubernetes as Talos ships it", KubernetesRelease("1.36", "v1.36.1"), "v1.36.3"},
		{"v1.3 is no prefix of v1.36", KubernetesRelease("v1.3"), "v1.3.0"},
		{"a pre-release comes before its release", NewestRelease("v1.15", "v1.15.0-alpha.0"), "v1.15.0"},
		{"a word is left to the caller", KubernetesRelease("newest"), "newest"},
		{"no version", KubernetesRelease(""), ""},
	} {
		if tc.got != tc.want {
			t.Errorf("%s: %q, want %q", tc.why, tc.got, tc.want)
		}
	}
}
