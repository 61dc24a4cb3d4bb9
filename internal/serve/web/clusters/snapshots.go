package clusters

import (
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

type snapshotList struct {
	ClusterID string
	Snapshots []fleet.EtcdSnapshot
}

// UploadSnapshot stores an uploaded etcd snapshot.
func (s *Site) UploadSnapshot(w http.ResponseWriter, r *http.Request) error {
	c, err := s.Store.Cluster(r.Context(), r.PathValue("ref"))
	if err != nil {
		return err
	}
	kept, err := s.importSnapshot(r, c.ID)
	if err != nil {
		return s.RejectForm(w, r, s.LoadBackupsPage, err)
	}
	return s.RedirectDone(w, r, "/clusters/"+c.ID+"/backups", fmt.Sprintf("Uploaded %s, revision %d: you can restore %s from it", kept.Source, kept.Revision, c.Name))
}

func (s *Site) importSnapshot(r *http.Request, cluster string) (kept fleet.EtcdSnapshot, err error) {
	file, err := page.UploadedFile(r)
	if err != nil {
		return kept, err
	}
	if file == nil {
		return kept, fleet.Errorf(fleet.Invalid, "no snapshot was provided").WithHint("choose a file created by talosctl etcd snapshot")
	}
	return s.ClusterOps.ImportSnapshot(r.Context(), access.Actor(r.Context()), cluster, file.FileName(), time.Time{}, file)
}

// DownloadSnapshot sends a stored etcd snapshot.
func (s *Site) DownloadSnapshot(w http.ResponseWriter, r *http.Request) error {
	kept, data, err := s.ClusterOps.ReadSnapshot(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), r.PathValue("id"))
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", `attachment; filename="etcd-`+kept.ID+`.db"`)
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Length", strconv.FormatInt(kept.Size, 10)) // lets the browser detect a truncated file
	if _, err := io.Copy(w, data); err != nil {
		s.Log.Warn("the download of an etcd snapshot was interrupted", "snapshot", kept.ID, "error", err)
	}
	return nil
}
