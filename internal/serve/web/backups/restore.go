package backups

import (
	"errors"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/restoretest"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

const restoreFormName = "restore"

// restoreForm is the page that starts a restore test.
type restoreForm struct {
	Cluster     fleet.Cluster
	Backup      fleet.Backup // zero if there is none
	EarlierKey  bool
	Unsupported error
	BackUp      page.Action
}

// restoreRun is the page of a restore test that has started.
type restoreRun struct {
	fleet.RestoreRun
	ID, Name             string // of the cluster
	Running, Interrupted bool
	Again, BackUp        page.Action
}

func drillCommand(cluster string) page.Command {
	return page.Command{
		Label: "Test a restore on a Linux machine that has the key",
		CLI:   "cluster backup test " + page.ShellQuote(cluster) + " --identity " + page.ShellQuote(records.BackupKeyFileName(cluster)),
	}
}

// LoadRestoreTestPage loads the page that asks for the key.
func (s *Site) LoadRestoreTestPage(r *http.Request) (page.View, error) {
	ctx := r.Context()
	c, plan, err := s.loadPlan(r)
	if err != nil {
		return page.View{}, err
	}
	run, err := s.Store.RestoreRun(ctx, c.ID)
	if err != nil {
		return page.View{}, err
	}
	if run.IsRunning(time.Now()) {
		return page.View{}, page.RedirectError{To: records.RestoreRunURL(c.ID)}
	}
	all, err := s.Store.Backups(ctx, c.ID)
	if err != nil {
		return page.View{}, err
	}

	f := restoreForm{Cluster: c, Unsupported: restoretest.CheckPlatform(), BackUp: records.BackupAction(ctx, c, "Back up…")}
	if len(all) > 0 {
		f.Backup = fleet.MoveFutureDatedLast(all, time.Now())[0]
		f.EarlierKey = f.Backup.HasEarlierKey(plan)
	}
	return newView(c, "/restore-test", "Restore test", restorePage(f), drillCommand(c.Name)), nil
}

// StartRestoreTest starts a test with the uploaded or pasted key.
func (s *Site) StartRestoreTest(w http.ResponseWriter, r *http.Request) error {
	ctx := r.Context()
	key, field, keyErr := takeKey(r)
	c, err := s.Store.Cluster(ctx, r.PathValue("ref"))
	if err != nil {
		return err
	}
	if keyErr != nil {
		return s.RejectForm(w, r, s.LoadRestoreTestPage, page.AtField(field, keyErr))
	}
	err = s.restoreTests.Start(ctx, access.Actor(ctx), c, key)
	if errors.Is(err, restoretest.ErrBadKey) {
		err = page.AtField(field, err)
	}
	if err != nil && !s.isRestoreTestRunning(r, c) { // a form that was sent twice leads to its run
		return s.RejectForm(w, r, s.LoadRestoreTestPage, err)
	}
	s.DeleteSentForm(r)
	http.Redirect(w, r, records.RestoreRunURL(c.ID), http.StatusSeeOther)
	return nil
}

func (s *Site) isRestoreTestRunning(r *http.Request, c fleet.Cluster) bool {
	run, err := s.Store.RestoreRun(r.Context(), c.ID)
	return err == nil && run.IsRunning(time.Now())
}

// takeKey returns the key in r's form and the name of its field. It empties the form, because a rejected form is stored.
func takeKey(r *http.Request) (key []byte, field string, err error) {
	defer func() { r.Form, r.PostForm = url.Values{}, url.Values{"form": {restoreFormName}} }()
	// The body is limited to the same size, so no part of it is written to a temporary file.
	if err := r.ParseMultipartForm(page.MaxFormBytes); err != nil && !errors.Is(err, http.ErrNotMultipart) {
		return nil, "file", fleet.Errorf(fleet.Invalid, "the file is incomplete, or too large for a key").WithHint("choose the key, not the backup")
	}
	if file, _, err := r.FormFile("file"); err == nil {
		defer file.Close()
		key, err = io.ReadAll(file)
		return key, "file", err
	}
	if text := r.PostFormValue("text"); strings.TrimSpace(text) != "" {
		return []byte(text), "text", nil
	}
	return nil, "file", fleet.Errorf(fleet.Invalid, "choose the key file, or paste the key")
}

// LoadRestoreRunPage loads the progress or the result of the last restore test that a manager ran for a cluster.
func (s *Site) LoadRestoreRunPage(r *http.Request) (page.View, error) {
	ctx := r.Context()
	c, err := s.Store.Cluster(ctx, r.PathValue("ref"))
	if err != nil {
		return page.View{}, err
	}
	run, err := s.Store.RestoreRun(ctx, c.ID)
	if err != nil {
		return page.View{}, err
	}
	if run.StartedAt.IsZero() {
		return page.View{}, page.RedirectError{To: clusterURL(c, "/restore-test")}
	}

	now := time.Now()
	part := page.NewPart("restore-run", restoreRun{
		RestoreRun: run, ID: c.ID, Name: c.Name, Running: run.IsRunning(now), Interrupted: run.WasInterrupted(now),
		Again: records.RestoreTestAction(ctx, c), BackUp: records.BackupAction(ctx, c, "Back up again…"),
	}, restoreRunPage)
	v := newView(c, "/restore-test/last", "Restore test", part.Component, drillCommand(c.Name))
	v.Parts, v.ReloadOn = []page.Part{part}, page.MatchTables("backups")
	if run.IsRunning(now) {
		v.RefreshInterval = run.AliveUntil.Sub(now) // a killed manager writes nothing
	}
	return v, nil
}
