package api_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/client"
)

// A plan that was read can be sent back unchanged.
func TestABackupPlanComesBackAsItWasGiven(t *testing.T) {
	l := newLab(t)
	l.addClusterWithControlPlane()
	p := client.BackupPlan{To: t.TempDir(), Recipient: "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p", Warning: "as it was read"}
	for given, want := range map[string]string{
		"30m": "30m", "1h30m": "1h30m", "10h": "10h", "90m": "1h30m", "6h0m": "6h", "10m30s": "10m30s", "1h0m10s": "1h0m10s", "100h": "100h", "48h": "2d", "30d": "30d",
	} {
		p.Every, p.KeepFor = given, given
		_, err := l.SetBackupPlan(t.Context(), "prod", p)
		l.must(err)
		got, err := l.BackupPlan(t.Context(), "prod")
		if err != nil || got.Every != want || got.KeepFor != want {
			t.Errorf("%s comes back as %q and %q, %v", given, got.Every, got.KeepFor, err)
		}
	}
}
