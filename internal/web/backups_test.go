package web_test

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// The backup destination and the key are tested before anything is saved.
func TestBackupsArePlannedOnAPage(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c := l.createProdCluster(t)
	at, plan := "/clusters/"+c.ID+"/backups", "/clusters/"+c.ID+"/backup-plan"
	p := l.get(t, at, http.StatusOK)
	p.assertText(t, "There are none. If the cluster loses its etcd")

	dir := filepath.Join(t.TempDir(), "backups")
	const key = "age14rx5zcyu476a3dqakeqyt0s9mnwpuzcnmtz6wvxvgqke0c6qyyds6z8358"
	l.submit(t, p, plan, url.Values{"to": {"backups"}, "recipient": {key}}, http.StatusUnprocessableEntity).assertText(t, "name a folder")
	l.submit(t, p, plan, url.Values{"to": {dir}, "recipient": {"AGE-SECRET-KEY-1KTG"}}, http.StatusUnprocessableEntity).assertText(t, "secret key of the recipient")
	l.submit(t, p, plan, url.Values{"to": {dir}, "recipient": {key}, "every": {"often"}}, http.StatusUnprocessableEntity).assertText(t, "is no number")
	l.submit(t, p, plan, url.Values{"to": {dir}, "recipient": {key}, "every": {"6"}, "days": {"90"}}, http.StatusOK).assertText(t, "One is made every 6 h, and goes to "+dir)
	if files, err := os.ReadDir(dir); err != nil || len(files) != 1 { // the file that marks the folder as a plan's
		t.Errorf("its try has left %v: %v", files, err)
	}
	saved, err := l.store.BackupPlan(t.Context(), c.ID)
	if err != nil || saved.KeepFor.Hours() != 90*24 || saved.Recipient != key {
		t.Errorf("saved is %+v, %v", saved, err)
	}

	b := fleet.Backup{ID: fleet.NewID(), ClusterID: c.ID, At: time.Now(), Name: "prod-1.tar.age", Destination: dir}
	must(t, l.store.AddBackup(t.Context(), b))
	l.get(t, at, http.StatusOK).assertText(t, "No drill has passed yet")
	for _, d := range []fleet.Drill{{Result: fleet.DrillPassed, Nodes: 3, Namespaces: 12, Secrets: 45}, {Result: fleet.DrillFailed, Reason: "its keys do not fit"}} {
		_, err := l.app.Manager.RecordDrill(t.Context(), "maria", "prod", b.ID, d)
		must(t, err)
	}
	l.get(t, at, http.StatusOK).assertText(t, "The last drill passed", "by maria: a cluster of 3 nodes", "The last drill failed", "its keys do not fit")
}
