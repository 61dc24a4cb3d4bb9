package clusters

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// backupsShown is how many backups the page lists.
const backupsShown = 5

// backupsData are the backups of a cluster, and what is planned.
type backupsData struct {
	ID, Name  string // of the cluster
	Plan      fleet.BackupPlan
	Warning   string // what has to be seen to, so that all backups are there when they are needed
	Made      []fleet.Backup
	Snapshots []fleet.EtcdSnapshot
	Drills    []fleet.Drill
}

// LoadBackupsPage loads the tab with a cluster's backups and snapshots of etcd.
func (s *Site) LoadBackupsPage(r *http.Request) (page.View, error) {
	ctx := r.Context()
	f, err := s.loadFrame(r)
	if err != nil {
		return page.View{}, err
	}
	d := backupsData{ID: f.Cluster.ID, Name: f.Cluster.Name}
	if d.Plan, err = s.Store.BackupPlan(ctx, d.ID); err != nil {
		return page.View{}, err
	}
	d.Warning = s.Manager.BackupWarning(d.Plan)
	if d.Made, err = s.Store.Backups(ctx, d.ID); err != nil {
		return page.View{}, err
	}
	if d.Drills, err = s.Store.Drills(ctx, d.ID); err != nil {
		return page.View{}, err
	}
	if d.Snapshots, err = s.Store.EtcdSnapshots(ctx, d.ID); err != nil {
		return page.View{}, err
	}

	v := f.view("/backups", templ.Join(backupsCard(d), snapshotsCard(d)), page.NewPart("cluster-backups", d, backupsCard), page.NewPart("cluster-snapshots", d, snapshotsCard))
	v.ReloadOn = reloadOn("backups")
	v.Commands = []page.Command{{
		Label: "Say where backups go", CLI: "cluster backup plan " + d.Name + " --to /var/lib/talos-manager/backups --recipient age1... --every 6h",
		API: "PUT /api/v1/clusters/" + d.Name + `/backup-plan {"to": "/var/lib/talos-manager/backups", "recipient": "age1...", "every": "6h"}`,
	}}
	return v, nil
}

func orNothing(text string, present bool) string {
	if !present {
		return ""
	}
	return text
}

// lastDrill is the newest one with a result; nil if there was none.
func (d backupsData) lastDrill(result fleet.DrillResult) *fleet.Drill {
	i := slices.IndexFunc(d.Drills, func(d fleet.Drill) bool { return d.Result == result })
	if i < 0 {
		return nil
	}
	return &d.Drills[i]
}

// failed is the last drill, if it has failed: one that was not started says nothing.
func (d backupsData) failed() *fleet.Drill {
	failed, passed := d.lastDrill(fleet.DrillFailed), d.lastDrill(fleet.DrillPassed)
	if failed == nil || passed != nil && passed.At.After(failed.At) {
		return nil
	}
	return failed
}

// says is the plan in a sentence.
func (d backupsData) says() string {
	if d.Plan.Destination == "" {
		return "There are none. If the cluster loses its etcd, all that Kubernetes knows is lost."
	}
	when := "when you say so"
	if d.Plan.Interval > 0 {
		when = "every " + fleet.FormatDuration(d.Plan.Interval)
	}
	return fmt.Sprintf("One is made %s, and goes to %s.", when, d.Plan.Destination)
}

// hoursOf writes a duration for a form, in hours; daysOf in days.
func hoursOf(d time.Duration) string {
	return orNothing(strconv.FormatFloat(d.Hours(), 'f', -1, 64), d > 0)
}

func daysOf(d time.Duration) string {
	return orNothing(strconv.FormatFloat(d.Hours()/24, 'f', -1, 64), d > 0)
}

// SetBackupPlan says where backups of a cluster go.
func (s *Site) SetBackupPlan(w http.ResponseWriter, r *http.Request) error {
	typed := func(name string) string { return strings.TrimSpace(r.PostFormValue(name)) }
	p := fleet.BackupPlan{Destination: typed("to"), Region: typed("region"), KeyID: typed("key"), Secret: typed("secret"), Recipient: typed("recipient")}
	number := func(name string, unit time.Duration) (time.Duration, error) {
		text := typed(name)
		if text == "" {
			return 0, nil
		}
		n, err := strconv.ParseFloat(strings.ReplaceAll(text, ",", "."), 64)
		if err != nil || n < 0 || n > 1e6 {
			return 0, fleet.Errorf(fleet.Invalid, "%q is no number", text).WithHint("write it as 6 or 0.5, or leave it empty")
		}
		return time.Duration(n * float64(unit)), nil
	}
	var err error
	if p.Interval, err = number("every", time.Hour); err != nil {
		return s.RejectForm(w, r, s.LoadBackupsPage, err)
	}
	if p.KeepFor, err = number("days", 24*time.Hour); err != nil {
		return s.RejectForm(w, r, s.LoadBackupsPage, err)
	}
	keep, err := number("keep", 1)
	if err != nil {
		return s.RejectForm(w, r, s.LoadBackupsPage, err)
	}
	p.Keep = int(keep)
	if p, err = s.Manager.SetBackupPlan(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), p); err != nil {
		return s.RejectForm(w, r, s.LoadBackupsPage, err)
	}
	d := backupsData{Plan: p}
	return s.RedirectDone(w, r, "/clusters/"+p.ClusterID+"/backups", "Saved. "+d.says())
}
