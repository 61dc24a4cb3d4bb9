package backups

import (
	"net/http"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

// LoadBackupPage loads the page that backs up a cluster now. For a cluster without a plan, the page also sets one up.
func (s *Site) LoadBackupPage(r *http.Request) (page.View, error) {
	c, plan, err := s.loadPlan(r)
	if err != nil {
		return page.View{}, err
	}
	now := page.Command{Label: "Create a backup", CLI: "cluster backup create " + page.ShellQuote(c.Name) + " --wait", API: "POST /api/v1/clusters/" + c.Name + "/backup {}"}
	if plan.Destination == "" {
		if ask := page.WhomToAsk(r.Context(), "set-backup-plan", tabURL(c)); ask != "" {
			form := page.ActionForm{Title: "Back up " + c.Name, Back: tabURL(c), Refusal: "Set up backups first. " + ask}
			return newView(c, "/backup", form.Title, page.ActionPage(form), planCommand(c), now), nil
		}
		return newView(c, "/backup", "Back up "+c.Name, setupPage(s.newPlanForm(r, c, plan)), planCommand(c), now), nil
	}
	return newView(c, "/backup", "Back up "+c.Name, backupPage(c, plan), now), nil
}

// BackUp handles both forms of LoadBackupPage.
func (s *Site) BackUp(w http.ResponseWriter, r *http.Request) error {
	c, plan, err := s.loadPlan(r)
	if err != nil {
		return err
	}
	switch isSetup := r.PostForm.Has("where"); {
	case isSetup && plan.Destination != "":
		return s.redirectSetUpAlready(w, r, c)
	case isSetup:
		return s.setUp(w, r, c)
	case plan.Destination == "":
		return s.RejectForm(w, r, s.LoadBackupPage, fleet.Errorf(fleet.Invalid, "choose a backup destination for %s", c.Name))
	}
	return s.startBackup(w, r, c)
}

// setUp saves a cluster's first plan, with a new key unless the form has one, and starts the first backup.
func (s *Site) setUp(w http.ResponseWriter, r *http.Request, c fleet.Cluster) error {
	ctx := r.Context()
	if err := rights.CheckAction(ctx, "set-backup-plan", c.ID); err != nil {
		return err
	}
	plan, err := s.readPlanForm(r, fleet.BackupPlan{})
	if err != nil {
		return s.rejectPlanForm(w, r, s.LoadBackupPage, err)
	}
	plan.KeepFor = defaultRetention(plan.Interval)

	var secret string
	if plan.Recipient != "" {
		_, err = s.Manager.SetBackupPlan(ctx, access.Actor(ctx), c.ID, plan)
	} else if secret, err = s.Manager.CreateBackupPlan(ctx, access.Actor(ctx), c.ID, plan); secret != "" {
		setKeyCookie(w, r, c, secret)
	}
	if err != nil && fleet.KindOf(err) == fleet.Conflict {
		return s.redirectSetUpAlready(w, r, c)
	}
	if err != nil {
		return s.rejectPlanForm(w, r, s.LoadBackupPage, atDestinationField(plan, err))
	}
	return s.startBackup(w, r, c)
}

// redirectSetUpAlready answers a setup form that was sent twice. It must not replace the key that the first request made.
func (s *Site) redirectSetUpAlready(w http.ResponseWriter, r *http.Request, c fleet.Cluster) error {
	return s.RedirectStarted(w, r, tabURL(c), "Backups of "+c.Name+" are already set up. Nothing was changed.")
}

// startBackup redirects to the run of a new backup, or of the backup that is being made.
func (s *Site) startBackup(w http.ResponseWriter, r *http.Request, c fleet.Cluster) error {
	ctx := r.Context()
	if c.BootstrappedAt.IsZero() {
		return s.RedirectStarted(w, r, tabURL(c), c.Name+" is not running yet, so there is nothing to back up.")
	}
	op, startErr := s.Operations.Start(ctx, access.Actor(ctx), verb.Backup.Kind, c.ID, nil)
	if startErr == nil {
		return s.RedirectToRun(w, r, op)
	}
	active, err := s.Store.Operations(ctx, store.OperationFilter{ClusterID: c.ID, Kind: verb.Backup.Kind, Active: true, Limit: 1})
	if err != nil || len(active) == 0 {
		return startErr
	}
	return s.RedirectToRun(w, r, active[0])
}

func (s *Site) loadPlan(r *http.Request) (c fleet.Cluster, plan fleet.BackupPlan, err error) {
	if c, err = s.Store.Cluster(r.Context(), r.PathValue("ref")); err != nil {
		return c, plan, err
	}
	plan, err = s.Store.BackupPlan(r.Context(), c.ID)
	return c, plan, err
}
