package web_test

import (
	"bytes"
	"io"
	"net/http"
	"net/url"
	"testing"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// An etcd snapshot is uploaded with a form and downloaded from the same page. Other files are rejected.
func TestSnapshotsAreTakenAndSaved(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	c := l.addBigCluster(t)
	at := "/clusters/" + c.ID
	l.get(t, at+"/backups", http.StatusOK).assertText(t, "No snapshots")
	l.upload(t, at+"/snapshots", []byte("no database"), url.Values{}, http.StatusUnprocessableEntity).assertText(t, "ot a valid etcd snapshot")

	data := bytes.Repeat([]byte("of etcd "), 300_000) // exceeds the limit of other forms
	l.upload(t, at+"/snapshots", data, url.Values{}, http.StatusUnprocessableEntity).assertText(t, "ot a valid etcd snapshot")
	kept, err := l.store.SaveEtcdSnapshot(t.Context(), fleet.EtcdSnapshot{ClusterID: c.ID, Source: "control-plane-7", Revision: 4711, Size: int64(len(data))}, bytes.NewReader(data))
	must(t, err)
	l.get(t, at+"/backups", http.StatusOK).assertText(t, "control-plane-7", "4711", "2.4 MB")
	r, err := l.browser.Get(l.server.URL + at + "/snapshots/" + kept.ID)
	must(t, err)
	defer r.Body.Close()
	if got, err := io.ReadAll(r.Body); err != nil || !bytes.Equal(got, data) {
		t.Errorf("%s: %d bytes, %v", r.Status, len(got), err)
	}
	l.get(t, at+"/snapshots/none", http.StatusNotFound)
}
