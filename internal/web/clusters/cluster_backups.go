package clusters

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// backupsShown is how many backups the page lists.
const backupsShown = 5

// backupsData are the backups of a cluster, and what is planned.
type backupsData struct {
	ID, Name string // of the cluster
	Plan     fleet.BackupPlan
	Warning  string // what has to be seen to, so that all backups are there when they are needed
	Made     []fleet.Backup
	Drills   []fleet.Drill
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
		return s.RejectForm(w, r, s.ClusterSettings, err)
	}
	if p.KeepFor, err = number("days", 24*time.Hour); err != nil {
		return s.RejectForm(w, r, s.ClusterSettings, err)
	}
	keep, err := number("keep", 1)
	if err != nil {
		return s.RejectForm(w, r, s.ClusterSettings, err)
	}
	p.Keep = int(keep)
	if p, err = s.Manager.SetBackupPlan(r.Context(), access.Actor(r.Context()), r.PathValue("ref"), p); err != nil {
		return s.RejectForm(w, r, s.ClusterSettings, err)
	}
	d := backupsData{Plan: p}
	return s.RedirectDone(w, r, "/clusters/"+p.ClusterID+"/settings", "Saved. "+d.says())
}
