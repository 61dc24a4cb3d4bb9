package web_test

import (
	"errors"
	"html"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/managetest"
	"github.com/talos-manager/talos-manager/internal/operation/operationtest"
	"github.com/talos-manager/talos-manager/internal/remote/backup"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func TestTheIncidentLeadsToTheRecoveryOfALostCluster(t *testing.T) {
	t.Parallel()
	l := newLabWithNodes(t, "control-plane-1")
	l.nodes.StartEngine(t, workflow.Options{})
	ctx, c := t.Context(), l.nodes.ClusterRecord(t)
	secret, recipient, err := backup.GenerateKey()
	must(t, err)
	managetest.OK(l.nodes.Manager.SetBackupPlan(ctx, "test", c.ID, fleet.BackupPlan{Destination: t.TempDir(), Recipient: recipient}))(t)
	l.nodes.WaitSuccess(t, l.nodes.Start(t, verb.Backup, c.ID, "{}").ID)
	l.nodes.Machine(t, "control-plane-1").CutPower()

	var link string
	operationtest.Eventually(t, "the incident", func() error {
		must(t, l.nodes.Reconciler.SyncAll(ctx))
		_ = l.nodes.Reconciler.ReconcileNodes(ctx) // the cluster is down
		if p := l.get(t, "/clusters/prod", http.StatusOK); strings.Contains(p.text(), "Restore a backup…") {
			link = p.linkWithText(t, "Restore a backup…")
			return nil
		}
		return errors.New("it offers no recovery")
	})
	p := l.get(t, link, http.StatusOK)
	other, _, err := backup.GenerateKey()
	must(t, err)
	p = l.submit(t, p, p.actionContaining(t, "/restore-backup"), url.Values{"text": {other}}, http.StatusPreconditionFailed)
	p = l.submit(t, p, p.actionContaining(t, "/restore-backup"), url.Values{"text": {secret}}, http.StatusOK)
	p = l.get(t, p.path+"&ask=now", http.StatusOK)
	p.assertText(t, "prod-control-plane-1", "EUR")

	run := l.submit(t, p, p.actionEndingIn(t, "/recover"), oneValue("confirm", "prod"), http.StatusOK)
	l.nodes.WaitForReason(t, path.Base(run.path), "prod-control-plane-1 to be created")
}

func TestAnOrphanedVolumeIsDeletedByItsTypedName(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.addAccounts(t)
	l.leaveVolumeOver(t, "pvc-left")
	p := l.get(t, l.get(t, "/accounts?ask=now", http.StatusOK).linkWithText(t, "Delete…"), http.StatusOK)
	p = l.submit(t, p, p.actionContaining(t, "/delete"), oneValue("confirm", "yes"), http.StatusUnprocessableEntity)
	if len(l.sim.Cloud.Volumes(cloudToken)) != 1 {
		t.Fatal("the volume is deleted without its name")
	}
	l.submit(t, p, p.actionContaining(t, "/delete"), oneValue("confirm", "pvc-left"), http.StatusOK)
	if left := l.sim.Cloud.Volumes(cloudToken); len(left) > 0 {
		t.Errorf("it still exists: %+v", left)
	}
}

// actionContaining returns the address, with its query, of the first form that has a text in it.
func (p *parsedPage) actionContaining(t *testing.T, text string) string {
	t.Helper()
	m := regexp.MustCompile(`action="([^"]*` + regexp.QuoteMeta(text) + `[^"]*)"`).FindStringSubmatch(p.source)
	if m == nil {
		t.Fatalf("no form posts to %s:\n%s", text, p.text())
	}
	return html.UnescapeString(m[1])
}
