package backups

import (
	"mime"
	"net/http"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/remote/backup"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// The manager must not store the secret key, but the request that generates it ends with a redirect. So the browser holds the key
// until the download, in a session cookie that it sends to the download's address only. No page or stream ever contains the key.
const keyCookie = "backup-key"

// setKeyCookie deletes the cookie if secret is empty.
func setKeyCookie(w http.ResponseWriter, r *http.Request, c fleet.Cluster, secret string) {
	cookie := http.Cookie{
		Name: keyCookie, Value: secret, Path: records.BackupKeyFileURL(c.ID), HttpOnly: true, Secure: access.IsHTTPS(r), SameSite: http.SameSiteStrictMode,
	}
	if secret == "" {
		cookie.MaxAge = -1
	}
	http.SetCookie(w, &cookie)
}

// DownloadKey turns the key in the browser's cookie into a file. If the response is lost, the cookie stays for another try.
func (s *Site) DownloadKey(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	c, err := s.Store.Cluster(ctx, r.PathValue("ref"))
	if err != nil {
		return err
	}
	var secret string
	if cookie, err := r.Cookie(keyCookie); err == nil {
		secret = cookie.Value
	}
	err = s.Manager.MarkBackupKeySaved(ctx, access.Actor(ctx), c, secret)
	if err != nil && fleet.KindOf(err) == fleet.NotFound {
		return s.RejectForm(w, r, s.LoadKeyPage, fleet.Errorf(fleet.NotFound, "this browser does not have the key, and the manager has no copy").
			WithHint("Only the browser that requested the key has it, until you save it or close the browser. If you do not have %s, create a new key.", records.BackupKeyFileName(c.Name)))
	}
	if err != nil {
		return err
	}

	setKeyCookie(w, r, c, "")
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", mime.FormatMediaType("attachment", map[string]string{"filename": records.BackupKeyFileName(c.Name)}))
	w.Header().Set("Cache-Control", "no-store")
	_, _ = w.Write(backup.FormatKeyFile(c.Name, secret)) // fails only if the client is gone
	return nil
}

// LoadKeyPage loads the page that replaces the key of a cluster's backups.
func (s *Site) LoadKeyPage(r *http.Request) (page.View, error) {
	c, plan, err := s.loadPlan(r)
	if err != nil {
		return page.View{}, err
	}
	if plan.Destination == "" {
		return s.LoadBackupPage(r)
	}
	return newView(c, "/backup-key", "New backup key", keyPage(c, plan), planCommand(c)), nil
}

// ReplaceKey generates a new key and starts a backup for it.
func (s *Site) ReplaceKey(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	c, err := s.Store.Cluster(ctx, r.PathValue("ref"))
	if err != nil {
		return err
	}
	secret, err := s.Manager.ReplaceBackupKey(ctx, access.Actor(ctx), c, r.PostFormValue("base"))
	if secret != "" {
		setKeyCookie(w, r, c, secret)
	}
	if err != nil {
		return s.RejectForm(w, r, s.LoadKeyPage, err)
	}
	return s.startBackup(w, r, c)
}
