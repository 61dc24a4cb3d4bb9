package records

import (
	"context"
	"net/http"
	"net/url"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

// maxFleetChecklistRows limits the checklist of several clusters.
const maxFleetChecklistRows = 5

// checklist is the card "Production checklist".
type checklist struct {
	Rows    []ChecklistRow
	Done    int  // rows that are done
	Omitted int  // missing items that did not fit
	Open    bool // unfolded at first
}

// ChecklistRow is an item of a checklist with its button.
type ChecklistRow struct {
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
	return s.checklistPart(ctx, checklist{Rows: rows, Open: true}, c)
}

// ChecklistPart returns the live part with the missing precautions of the clusters that can be taken now. The part is hidden if
// there are none.
func (s *Site) ChecklistPart(ctx context.Context, clusters ...fleet.Cluster) (page.Part, error) {
	rows, err := s.loadChecklistRows(ctx, clusters...)
	if err != nil {
		return page.Part{}, err
	}
	list := checklist{Rows: slices.DeleteFunc(rows, func(row ChecklistRow) bool { return row.Done || row.Blocked != "" })}
	if len(clusters) > 1 {
		list = shortenChecklist(list.Rows)
	}
	return s.checklistPart(ctx, list, clusters...)
}

// BackupFollowUps returns the missing precautions of c that a backup makes possible.
func (s *Site) BackupFollowUps(ctx context.Context, c fleet.Cluster) ([]ChecklistRow, error) {
	rows, err := s.loadChecklistRows(ctx, c)
	if err != nil {
		return nil, err
	}
	rows = slices.DeleteFunc(rows, func(row ChecklistRow) bool {
		return row.Done || row.Blocked != "" || row.Precaution != fleet.PrecautionRestoreTest && row.Precaution != fleet.PrecautionSecondPlace
	})
	return rows, s.addChecklistActions(ctx, rows, c)
}

// AffectsChecklist reports whether a page with a checklist should reload. Such pages already reload when servers change.
func AffectsChecklist(c store.Change) bool {
	return c.Table == "backups" || c.Table == "notifiers" || c.Table == "dismissed_precautions"
}

func (s *Site) loadChecklistRows(ctx context.Context, clusters ...fleet.Cluster) (rows []ChecklistRow, err error) {
	precautions, err := s.Store.Precautions(ctx)
	for _, c := range clusters {
		if p := precautions[c.ID]; p != nil {
			for _, item := range condition.Checklist(c, *p) {
				rows = append(rows, ChecklistRow{ChecklistItem: item, ClusterID: c.ID})
			}
		}
	}
	return rows, err
}

// shortenChecklist keeps the most important rows of several clusters. The alert channel appears once, and is never omitted.
func shortenChecklist(rows []ChecklistRow) checklist {
	isAlertChannel := func(row ChecklistRow) bool { return row.Precaution == fleet.PrecautionAlertChannel }
	var shared []ChecklistRow
	if i := slices.IndexFunc(rows, isAlertChannel); i >= 0 {
		shared = append(shared, rows[i])
	}
	rows = slices.DeleteFunc(rows, isAlertChannel)

	order := []fleet.Precaution{
		fleet.PrecautionSavedKey, fleet.PrecautionBackup, fleet.PrecautionSecondPlace, fleet.PrecautionRestoreTest, fleet.PrecautionControlPlanes,
		fleet.PrecautionEndpoint, fleet.PrecautionDataCentres, fleet.PrecautionHeadroom,
	}
	slices.SortStableFunc(rows, func(a, b ChecklistRow) int {
		return slices.Index(order, a.Precaution) - slices.Index(order, b.Precaution)
	})
	shown := min(len(rows), maxFleetChecklistRows-len(shared))
	return checklist{Rows: slices.Concat(rows[:shown], shared), Omitted: len(rows) - shown}
}

func (s *Site) checklistPart(ctx context.Context, list checklist, clusters ...fleet.Cluster) (page.Part, error) {
	for _, row := range list.Rows {
		if row.Done {
			list.Done++
		}
	}
	err := s.addChecklistActions(ctx, list.Rows, clusters...)
	return page.NewPart("checklist", list, checklistCard), err
}

// addChecklistActions adds the buttons to rows. Each row belongs to one of clusters.
func (s *Site) addChecklistActions(ctx context.Context, rows []ChecklistRow, clusters ...fleet.Cluster) (err error) {
	for i, row := range rows {
		if row.Done {
			continue
		}
		c := clusters[slices.IndexFunc(clusters, func(c fleet.Cluster) bool { return c.ID == row.ClusterID })]
		if rows[i].Action, err = s.checklistAction(ctx, c, row.ChecklistItem); err != nil {
			return err
		}
	}
	return nil
}

func (s *Site) checklistAction(ctx context.Context, c fleet.Cluster, item condition.ChecklistItem) (page.Action, error) {
	if !page.May(ctx, precautionRule(item.Precaution), c.ID) {
		return page.Action{}, nil
	}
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
	case fleet.PrecautionHeadroom:
		if a, ok := page.RemedyAction(ctx, item.Cause.Remedies[0]); ok {
			return a, nil
		}
		return page.Action{}, nil
	case fleet.PrecautionEndpoint:
		return linkToAction(ctx, page.Subject{Cluster: &c}, "cluster endpoint", "Change endpoint…"), nil
	case fleet.PrecautionControlPlanes:
		return linkToAction(ctx, page.Subject{Cluster: &c}, "server install", "Add control planes…"), nil
	}
	server, err := s.Store.Server(ctx, item.ServerID)
	if item.Surplus {
		return linkToAction(ctx, page.Subject{Server: &server}, "server leave", "Remove one…"), err
	}
	return linkToAction(ctx, page.Subject{Server: &server}, "server replace", "Replace one…"), err
}

// precautionRule returns the action that a precaution takes in the end. Its button may only lead to a page that everybody can open.
func precautionRule(p fleet.Precaution) string {
	switch p {
	case fleet.PrecautionSavedKey, fleet.PrecautionBackup, fleet.PrecautionSecondPlace:
		return "set-backup-plan"
	case fleet.PrecautionAlertChannel:
		return "add-notifier"
	case fleet.PrecautionRestoreTest:
		return "note-drill"
	}
	return "assign-server"
}

// linkToAction returns a link with the given label to the page of one of subject's actions, or the zero Action.
func linkToAction(ctx context.Context, subject page.Subject, command, label string) page.Action {
	if a := page.FindAction(page.Actions(ctx, subject), command); a.Href != "" {
		return a.AsLink(label)
	}
	return page.Action{}
}

// dismissedItems is the card that restores a cluster's dismissed checklist items.
type dismissedItems struct {
	ClusterID string
	Items     []fleet.Precaution
}

// DismissedItemsPart returns the live part with the dismissed items of a cluster. The part is hidden if there are none.
func (s *Site) DismissedItemsPart(ctx context.Context, clusterID string) (page.Part, error) {
	d := dismissedItems{ClusterID: clusterID}
	precautions, err := s.Store.Precautions(ctx)
	if p := precautions[clusterID]; p != nil {
		d.Items = slices.Sorted(slices.Values(p.Dismissed))
	}
	return page.NewPart("checklist-dismissed", d, dismissedItemsCard), err
}

func mayDismiss(ctx context.Context, p fleet.Precaution, clusterID string) bool {
	return p.Goal() != "" && page.May(ctx, "update-cluster", clusterID) && page.May(ctx, precautionRule(p), clusterID)
}

// DismissChecklistItem dismisses or restores an item, and returns to its page. That affects all users, so it needs the same
// permission as completing the item.
func (s *Site) DismissChecklistItem(w http.ResponseWriter, r *http.Request) error {
	ctx, p, dismiss := r.Context(), fleet.Precaution(r.PostFormValue("item")), r.PostFormValue("restore") == ""
	c, err := s.Store.Cluster(ctx, r.PathValue("ref"))
	if err != nil {
		return err
	}
	if err := rights.CheckAction(ctx, precautionRule(p), c.ID); err != nil {
		return err
	}
	if err := s.Manager.SetPrecautionDismissed(ctx, access.Actor(ctx), c, p, dismiss); err != nil {
		return err
	}

	back := "/"
	if from, err := url.Parse(r.Referer()); err == nil {
		back = page.SafeRedirectURL(from.RequestURI())
	}
	if !dismiss {
		return s.RedirectDone(w, r, back, "The checklist recommends "+p.Goal()+" again.")
	}
	return s.RedirectDone(w, r, back, "The checklist no longer recommends "+p.Goal()+". You can undo this in the cluster’s settings.")
}
