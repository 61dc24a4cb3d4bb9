package diff_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/machineconfig/diff"
)

// The settings may have differed from the node for a long time. A change is fatal only if the node itself loses a volume through it.
func TestFatalReasonDependsOnTheRunningConfig(t *testing.T) {
	const (
		a, b  = "{slot: 0, nodeID: {}}", "{slot: 1, tpm: {}}"
		state = "machine: {type: worker, token: hush, systemDiskEncryption: {state: {provider: luks2, keys: [" + a + "]}}}"
	)
	ephemeral := func(keys ...string) string {
		return configWithVolume("VolumeConfig EPHEMERAL", "\nencryption: {provider: luks2, keys: ["+strings.Join(keys, ", ")+"]}\n")
	}
	for _, tc := range []struct{ why, runs, now, next, want string }{
		{"encrypted by the change", workerConfig, workerConfig, ephemeral(a), "EPHEMERAL is unencrypted on disk"},
		{"taken back before it came true", workerConfig, ephemeral(a), workerConfig, ""},
		{"other keys before it came true", workerConfig, ephemeral(a), ephemeral(b), ""},
		{"taken away after it came true", ephemeral(a), ephemeral(a), workerConfig, "EPHEMERAL is encrypted on disk"},
		{"one volume more", workerConfig, ephemeral(a), strings.Replace(ephemeral(a), workerConfig, state, 1), "STATE is unencrypted on disk"},
		{"the old key goes before the node has the new one", ephemeral(a), ephemeral(a, b), ephemeral(b), "EPHEMERAL is encrypted with other keys"},
		{"the old key goes when the node has the new one", ephemeral(a, b), ephemeral(a, b), ephemeral(b), ""},
		{"the older field", state, state, workerConfig, "STATE is encrypted on disk"},
	} {
		part, err := diff.ExtractVolumes([]byte(tc.runs))
		if err != nil || len(part) == 0 || bytes.Contains(part, []byte("hush")) {
			t.Errorf("%s: of the volumes is known %q, %v", tc.why, part, err)
		}
		for _, runs := range []string{tc.runs, string(part)} {
			reason, err := diff.FatalReason([]byte(runs), []byte(tc.now), []byte(tc.next))
			if err != nil || (reason == "") != (tc.want == "") || !strings.HasPrefix(reason, tc.want) || strings.Contains(reason, ";") {
				t.Errorf("%s: %q, %v, want %q", tc.why, reason, err, tc.want)
			}
		}
	}
}
