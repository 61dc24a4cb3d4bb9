package web_test

import (
	"testing"

	"github.com/talos-manager/talos-manager/internal/serve/web/webtest"
)

func TestTheFirstBackupTakesThreeClicks(t *testing.T) {
	t.Parallel()
	l := newBackupLab(t)
	b := l.openTab(t, webtest.Options{}, "/")
	b.ClickText("Back up…")
	b.ClickText("Back up now, then every 6 hours")
	b.ClickText("Save prod-backup.key")
	b.WaitForText("prod-backup.key was downloaded")
	if b.Clicks() != 3 {
		t.Errorf("it takes %d clicks", b.Clicks())
	}
}
