package backups

import (
	"context"
	"io"
	"net/http"
	"net/url"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/remote/backup"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// loadRestoreForm selects the backup in the query, or else the newest.
func (s *Site) loadRestoreForm(r *http.Request) (restoreForm, error) {
	c, plan, err := s.loadPlan(r)
	if err != nil {
		return restoreForm{}, err
	}
	all, err := s.Manager.Backups(r.Context(), c)
	all = fleet.MoveFutureDatedLast(all, time.Now())
	f, id := restoreForm{Cluster: c}, r.URL.Query().Get("backup")
	if i := slices.IndexFunc(all, func(b fleet.Backup) bool { return id == "" || b.ID == id }); i >= 0 {
		f.Backup, f.EarlierKey = all[i], all[i].HasEarlierKey(plan)
	}
	return f, err
}

// recoverOptions returns the options in r's query that a remedy has filled in.
func recoverOptions(r *http.Request) url.Values {
	options := url.Values{}
	for _, o := range verb.Recover.OptionList() {
		if value := r.URL.Query().Get(o.Name); value != "" {
			options.Set(o.Name, value)
		}
	}
	return options
}

// LoadRestoreBackupPage loads the page that asks for the key of a backup, before the plan of the recovery.
func (s *Site) LoadRestoreBackupPage(r *http.Request) (page.View, error) {
	f, err := s.loadRestoreForm(r)
	if err != nil {
		return page.View{}, err
	}
	c, query := f.Cluster, recoverOptions(r)
	if f.Backup.ID != "" {
		query.Set("backup", f.Backup.ID) // a newer one may appear meanwhile
	}
	address := page.RestoreBackupURL(c.ID, query)
	v := newView(c, "", "Restore a backup", restoreBackupPage(f, address), page.Command{
		Label: "Restore the latest backup",
		CLI:   "cluster recover " + page.ShellQuote(c.Name) + " --identity " + page.ShellQuote(records.BackupKeyFileName(c.Name)),
	})
	v.Address = address
	return v, nil
}

// RestoreBackup stores the etcd snapshot of a backup, and leads to the recovery from it. It does not keep the key.
func (s *Site) RestoreBackup(w http.ResponseWriter, r *http.Request) error {
	key, field, keyErr := takeKey(r)
	f, err := s.loadRestoreForm(r)
	if err != nil {
		return err
	}
	if keyErr == nil {
		keyErr = backup.CheckKey(key)
	}
	if keyErr != nil {
		return s.RejectForm(w, r, s.LoadRestoreBackupPage, page.AtField(field, keyErr))
	}
	stored, err := s.importBackup(r.Context(), f, key)
	if err != nil {
		return s.RejectForm(w, r, s.LoadRestoreBackupPage, err)
	}

	options := recoverOptions(r)
	options.Set("snapshot", stored.ID)
	s.DeleteSentForm(r)
	http.Redirect(w, r, page.ActionURL(verb.Recover, f.Cluster.ID, options), http.StatusSeeOther)
	return nil
}

func (s *Site) importBackup(ctx context.Context, f restoreForm, key []byte) (stored fleet.EtcdSnapshot, err error) {
	b, destination, err := s.Manager.OpenBackup(ctx, access.Actor(ctx), f.Cluster.ID, f.Backup.ID)
	if err != nil {
		return stored, err
	}
	file, _, err := destination.Open(ctx, b.Name)
	if err != nil {
		return stored, err
	}
	defer func() { _ = file.Close() }()
	err = backup.ReadSnapshot(file, key, func(data io.Reader) (err error) {
		stored, err = s.ClusterOps.ImportSnapshot(ctx, access.Actor(ctx), f.Cluster.ID, b.Name, b.At, data)
		return err
	})
	return stored, err
}
