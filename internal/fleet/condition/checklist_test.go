package condition_test

import (
	"strings"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
)

func TestTheChecklistAsksForWhatIsMissing(t *testing.T) {
	const bucket = "https://storage.example.com/backups"
	day := time.Date(2026, 5, 1, 0, 0, 0, 0, time.UTC)
	planesIn := func(locations ...string) (all []fleet.Server) {
		for _, l := range locations {
			all = append(all, fleet.Server{State: fleet.Ready, Location: l})
		}
		return all
	}
	type precautions = fleet.Precautions
	for _, tc := range []struct {
		why    string
		change func(*precautions)
		want   string
	}{
		{"all is done", func(*precautions) {}, ""},
		{"no control plane has run yet", func(p *precautions) { p.ControlPlanes = []fleet.Server{{State: fleet.Installing}} }, ""},
		{"no backup", func(p *precautions) { p.LastBackup = fleet.Backup{} }, "backup, restore-test (blocked)"},
		{"no backup is wanted", func(p *precautions) {
			p.LastBackup, p.Dismissed = fleet.Backup{}, []fleet.Precaution{fleet.PrecautionBackup}
		}, ""},
		{"backups were stopped", func(p *precautions) { p.Plan = fleet.BackupPlan{} }, "backup"},
		{"the bucket has no backup yet", func(p *precautions) { p.LastBackup.Destination = "/data/backups" }, "second-place"},
		{"the key was not saved", func(p *precautions) { p.Plan.KeyMadeAt = day }, "saved-key, restore-test (blocked)"},
		{"the backup has an earlier key", func(p *precautions) { p.Plan.Recipient = "age1new" }, "backup, restore-test (blocked)"},
		{"the test had an earlier key", func(p *precautions) { p.Plan.KeyMadeAt, p.Plan.KeySavedAt = day.Add(time.Hour), day.Add(time.Hour) }, "restore-test"},
		{"no alert channel", func(p *precautions) { p.HasAlertChannel = false }, "alert-channel"},
		{"two control planes", func(p *precautions) { p.ControlPlanes = planesIn("fsn1", "fsn1") }, "control-planes"},
		{"one data centre", func(p *precautions) { p.ControlPlanes = planesIn("fsn1", "fsn1", "fsn1") }, "data-centres"},
		{"the majority in one", func(p *precautions) { p.ControlPlanes = planesIn("FSN1-DC1", "hel1", "FSN1-DC1") }, "data-centres"},
		{"half in one", func(p *precautions) { p.ControlPlanes = planesIn("fsn1", "fsn1", "hel1", "nbg1") }, "data-centres"},
		{"a minority in one", func(p *precautions) { p.ControlPlanes = planesIn("fsn1", "fsn1", "hel1", "hel1", "nbg1") }, ""},
		{"unknown locations", func(p *precautions) { p.ControlPlanes = planesIn("", "", "fsn1") }, ""},
	} {
		p := precautions{
			Plan: fleet.BackupPlan{Destination: bucket, Recipient: "age1"}, LastBackup: fleet.Backup{ID: "b", Destination: bucket, Recipient: "age1"},
			TestPassedAt: day, HasAlertChannel: true, ControlPlanes: planesIn("FSN1-DC1", "FSN1-DC2", "hel1"),
		}
		tc.change(&p)
		var missing []string
		for _, item := range condition.Checklist(fleet.Cluster{Name: "prod", BootstrappedAt: day}, p) {
			if item.Blocked != "" {
				missing = append(missing, string(item.Precaution)+" (blocked)")
			} else if !item.Done {
				missing = append(missing, string(item.Precaution))
			}
		}
		if got := strings.Join(missing, ", "); got != tc.want {
			t.Errorf("%s: it asks for %q, want %q", tc.why, got, tc.want)
		}
	}
}
