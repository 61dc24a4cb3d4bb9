package records

import (
	"context"
	"net/http"
	"net/url"
	"path"
	"slices"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/condition"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// maxFleetChecklistRows limits the checklist of several clusters.
const maxFleetChecklistRows = 5

// checklist is the card "Before the first bad night".
type checklist struct {
	Rows    []checklistRow
	Done    int // rows that are done
	Omitted int // missing items that did not fit
}

type checklistRow struct {
	condition.ChecklistItem
	ClusterID string
	Action    page.Action // zero if there is no button
}

// FullChecklistPart returns the live part with a cluster's whole checklist, including what is done.
func (s *Site) FullChecklistPart(ctx context.Context, c fleet.Cluster) (page.Part, error) {
	rows, err := s.loadChecklistRows(ctx, c)
	if err != nil {
		return page.Part{}, err
	}
	return s.checklistPart(ctx, checklist{Rows: rows}, c)
}

// ChecklistPart returns the live part with the missing precautions of the clusters that can be taken now. The part is hidden if
// there are none.
func (s *Site) ChecklistPart(ctx context.Context, clusters ...fleet.Cluster) (page.Part, error) {
	rows, err := s.loadChecklistRows(ctx, clusters...)
	if err != nil {
		return page.Part{}, err
	}
	list := checklist{Rows: slices.DeleteFunc(rows, func(row checklistRow) bool { return row.Done || row.Blocked != "" })}
	if len(clusters) > 1 {
		list = shortenChecklist(list.Rows)
	}
	return s.checklistPart(ctx, list, clusters...)
}

// AffectsChecklist reports whether a page with a checklist should reload. Such pages already reload when servers change.
func AffectsChecklist(c store.Change) bool {
	return c.Table == "backups" || c.Table == "notifiers" || c.Table == "dismissed_precautions"
}

func (s *Site) loadChecklistRows(ctx context.Context, clusters ...fleet.Cluster) (rows []checklistRow, err error) {
	precautions, err := s.Store.Precautions(ctx)
	for _, c := range clusters {
		if p := precautions[c.ID]; p != nil {
			for _, item := range condition.Checklist(c, *p) {
				rows = append(rows, checklistRow{ChecklistItem: item, ClusterID: c.ID})
			}
		}
	}
	return rows, err
}

// shortenChecklist keeps the most important rows of several clusters. The alert channel appears once, and is never omitted.
func shortenChecklist(rows []checklistRow) checklist {
	isAlertChannel := func(row checklistRow) bool { return row.Precaution == fleet.PrecautionAlertChannel }
	var shared []checklistRow
	if i := slices.IndexFunc(rows, isAlertChannel); i >= 0 {
		shared = append(shared, rows[i])
	}
	rows = slices.DeleteFunc(rows, isAlertChannel)

	order := []fleet.Precaution{
		fleet.PrecautionSavedKey, fleet.PrecautionBackup, fleet.PrecautionSecondPlace, fleet.PrecautionRestoreTest, fleet.PrecautionControlPlanes, fleet.PrecautionDataCentres,
	}
	slices.SortStableFunc(rows, func(a, b checklistRow) int {
		return slices.Index(order, a.Precaution) - slices.Index(order, b.Precaution)
	})
	shown := min(len(rows), maxFleetChecklistRows-len(shared))
	return checklist{Rows: slices.Concat(rows[:shown], shared), Omitted: len(rows) - shown}
}

// checklistPart adds the buttons to list. Each row belongs to one of clusters.
func (s *Site) checklistPart(ctx context.Context, list checklist, clusters ...fleet.Cluster) (_ page.Part, err error) {
	for i, row := range list.Rows {
		if row.Done {
			list.Done++
			continue
		}
		c := clusters[slices.IndexFunc(clusters, func(c fleet.Cluster) bool { return c.ID == row.ClusterID })]
		if list.Rows[i].Action, err = s.checklistAction(ctx, c, row.ChecklistItem); err != nil {
			return page.Part{}, err
		}
	}
	return page.NewPart("checklist", list, checklistCard), nil
}

func (s *Site) checklistAction(ctx context.Context, c fleet.Cluster, item condition.ChecklistItem) (page.Action, error) {
	switch item.Precaution {
	case fleet.PrecautionSavedKey:
		return page.Action{Label: "Save the key…", Href: "/clusters/" + c.ID + "/backups"}, nil
	case fleet.PrecautionBackup:
		return BackupAction(ctx, c, "Back up…"), nil
	case fleet.PrecautionSecondPlace:
		return page.Action{Label: "Choose a bucket…", Href: "/clusters/" + c.ID + "/backup-plan?where=bucket"}, nil
	case fleet.PrecautionAlertChannel:
		return page.Action{Label: "Add an alert channel…", Href: "/notifiers"}, nil
	case fleet.PrecautionRestoreTest:
		return RestoreTestAction(ctx, c), nil
	case fleet.PrecautionControlPlanes:
		return page.Action{Label: "Add control planes…", Href: "/install?cluster=" + c.ID}, nil
	}
	server, err := s.Store.Server(ctx, item.ServerID)
	return findAction(ctx, page.Subject{Server: &server}, verb.Replace.Path(), "Replace one…"), err
}

// BackupAction returns the action that backs up c, or the zero Action if the viewer may not.
func BackupAction(ctx context.Context, c fleet.Cluster, label string) page.Action {
	return findAction(ctx, page.Subject{Cluster: &c}, verb.Backup.Path(), label)
}

// RestoreTestAction returns the action that tests a backup of c, or the zero Action if the viewer may not.
func RestoreTestAction(ctx context.Context, c fleet.Cluster) page.Action {
	return findAction(ctx, page.Subject{Cluster: &c}, "restore-test", "Test a restore…")
}

// findAction returns a link with the given label to the page of one of subject's actions. name is the last element of its address.
func findAction(ctx context.Context, subject page.Subject, name, label string) page.Action {
	for _, a := range page.Actions(access.Actor(ctx), subject) {
		if path.Base(a.Href) == name {
			return page.Action{Label: label, Href: a.Href}
		}
	}
	return page.Action{}
}

// DismissChecklistItem handles "Fine as it is", and returns to the page that has the checklist.
func (s *Site) DismissChecklistItem(w http.ResponseWriter, r *http.Request) error {
	p := fleet.Precaution(r.PostFormValue("item"))
	if err := s.Manager.DismissPrecaution(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), p); err != nil {
		return err
	}
	back := "/"
	if from, err := url.Parse(r.Referer()); err == nil {
		back = page.SafeRedirectURL(from.RequestURI())
	}
	return s.RedirectDone(w, r, back, "The list no longer asks for "+p.Goal()+".")
}
