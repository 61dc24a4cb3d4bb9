package web_test

import (
	"net/http"
	"testing"
)

// The health page shows what is wrong, since when, what changed just before, and what helps.
func TestAPageSaysWhatIsWrongAndWhatChangedBefore(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c := l.addBigCluster(t)
	p := l.get(t, "/clusters/"+c.ID+"/health", http.StatusOK)
	p.assertText(t, "etcd: 2 of 3 members run", "Changed just before", "Created big at", "Talos does not answer", "/var is 91 % full", "Kubernetes API: it did not answer", "Over")
	p.assertText(t, "talos-manager server reboot big-3 --hard")
	l.get(t, "/clusters/"+c.ID, http.StatusOK).assertText(t, "What is wrong")
}
