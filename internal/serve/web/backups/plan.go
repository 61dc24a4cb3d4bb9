package backups

import (
	"cmp"
	"context"
	"net/http"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/agekey"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

const (
	planFormName = "backup"
	day          = 24 * time.Hour
)

// The values of the field "where".
const (
	toDisk    = "disk"
	toBucket  = "bucket"
	toNowhere = "nowhere"
)

// planForm holds the initial values of the forms that set up and change a plan.
type planForm struct {
	Cluster               fleet.Cluster
	Plan                  fleet.BackupPlan
	Where, Folder, Bucket string
	Files                 page.FileParts
}

func (s *Site) newPlanForm(r *http.Request, c fleet.Cluster, plan fleet.BackupPlan) planForm {
	f := planForm{Cluster: c, Plan: plan, Where: toDisk, Folder: cmp.Or(plan.Destination, s.defaultFolder())}
	if fleet.IsBucket(plan.Destination) {
		f.Where, f.Folder, f.Bucket = toBucket, s.defaultFolder(), plan.Destination
	}
	if r.URL.Query().Get("where") == toBucket {
		f.Where = toBucket
	}
	return f
}

func (s *Site) defaultFolder() string {
	dir, _ := filepath.Abs(filepath.Join(s.Settings.DataDir, "backups")) // after an error, the form asks for a folder
	return dir
}

func defaultRetention(interval time.Duration) time.Duration {
	if interval <= time.Hour {
		return 14 * day
	}
	return 90 * day
}

func (f planForm) field(name, label, value, hint string) page.Field {
	return page.Field{Form: planFormName, Name: name, Label: label, Value: value, Hint: hint}
}

func (f planForm) destinationChoices() []page.Choice {
	all := []page.Choice{
		{Value: toDisk, Name: "The manager’s disk", Meaning: f.Folder + ". Lost if this machine is lost."},
		{Value: toBucket, Name: "S3 bucket", Meaning: "Hetzner Object Storage or compatible"},
	}
	if f.Plan.Destination != "" {
		all = append(all, page.Choice{Value: toNowhere, Name: "None", Meaning: "Disables backups. Existing files are kept."})
	}
	return all
}

// intervalField offers the usual intervals and the plan's own.
func (f planForm) intervalField() page.Field {
	field := f.field("every", "Frequency", formatInterval(f.Plan.Interval), "")
	all := []time.Duration{0, time.Hour, 3 * time.Hour, 6 * time.Hour, 12 * time.Hour, day, f.Plan.Interval}
	slices.Sort(all)
	for _, d := range slices.Compact(all) {
		name := "Every " + fleet.FormatDuration(d)
		if d == 0 {
			name = "On demand only"
		}
		field.Options = append(field.Options, page.Option{Value: formatInterval(d), Name: name})
	}
	return field
}

func formatInterval(d time.Duration) string {
	if d == 0 {
		return ""
	}
	return d.String()
}

// formatLimit returns "" for 0, which means no limit.
func formatLimit(n float64) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatFloat(n, 'f', -1, 64)
}

// hasErrorUnderMore reports whether the form was rejected at a field that is folded away.
func hasErrorUnderMore(ctx context.Context) bool {
	n, _ := page.NoticeFrom(ctx)
	return slices.Contains([]string{"recipient", "folder", "keep"}, strings.TrimPrefix(n.Field, planFormName+"-"))
}

func planCommand(c fleet.Cluster) page.Command {
	return page.Command{
		Label: "Set the backup schedule", CLI: "cluster backup schedule " + page.ShellQuote(c.Name) + " --to /var/lib/talos-manager/backups --recipient age1... --every 6h",
		API: "PUT /api/v1/clusters/" + c.Name + `/backup-plan {"to": "/var/lib/talos-manager/backups", "recipient": "age1...", "every": "6h"}`,
	}
}

// LoadPlanPage loads the page that changes a backup plan.
func (s *Site) LoadPlanPage(r *http.Request) (page.View, error) {
	c, plan, err := s.loadPlan(r)
	if err != nil {
		return page.View{}, err
	}
	if plan.Destination == "" {
		return s.LoadBackupPage(r)
	}
	f := s.newPlanForm(r, c, plan)
	f.Files, err = s.Store.FileParts(r.Context(), c.ID)
	return newView(c, "/backup-plan", "Backup schedule", planPage(f), planCommand(c)), err
}

// ChangePlan saves a plan. A new destination or key gets its first backup at once.
func (s *Site) ChangePlan(w http.ResponseWriter, r *http.Request) error {
	c, old, err := s.loadPlan(r)
	if err != nil {
		return err
	}
	if old.Destination == "" {
		return s.rejectPlanForm(w, r, s.LoadBackupPage, fleet.Errorf(fleet.Conflict, "%s has no backup schedule to change", c.Name))
	}
	plan, err := s.readPlanForm(r, old)
	if err != nil {
		return s.rejectPlanForm(w, r, s.LoadPlanPage, err)
	}
	if plan, err = s.Manager.SetBackupPlan(r.Context(), access.Actor(r.Context()), c.ID, plan); err != nil {
		return s.rejectPlanForm(w, r, s.LoadPlanPage, atDestinationField(plan, err))
	}
	if plan.Destination != "" && (plan.Destination != old.Destination || plan.Recipient != old.Recipient) {
		return s.startBackup(w, r, c)
	}
	return s.RedirectDone(w, r, tabURL(c), "Saved. "+records.DescribeBackupPlan(plan))
}

// readPlanForm returns the plan in r's form. Its key is old's unless the form has one. Each error names its field.
func (s *Site) readPlanForm(r *http.Request, old fleet.BackupPlan) (p fleet.BackupPlan, err error) {
	value := func(name string) string { return strings.TrimSpace(r.PostFormValue(name)) }
	switch where := value("where"); {
	case where == toNowhere && old.Destination != "":
		return p, nil
	case where == toDisk:
		p.Destination = cmp.Or(value("folder"), s.defaultFolder())
		if !filepath.IsAbs(p.Destination) {
			return p, invalidField("folder", "enter an absolute path, such as "+s.defaultFolder())
		}
	case where == toBucket:
		p = fleet.BackupPlan{Destination: strings.TrimSuffix(value("to"), "/"), Region: value("region"), KeyID: value("key"), Secret: value("secret")}
		if err := checkBucketFields(p, old); err != nil {
			return p, err
		}
	default:
		return p, invalidField("where", "choose a backup destination")
	}

	p.Recipient = cmp.Or(value("recipient"), old.Recipient)
	if _, err := agekey.ParseRecipient(p.Recipient); err != nil && p.Recipient != "" {
		return p, page.AtField("recipient", fleet.Errorf(fleet.Invalid, "%w", err).WithHint("enter a public key that starts with age1 or ssh-, or leave the field empty"))
	}
	if p.Interval, err = fleet.ParseDuration(value("every")); err != nil {
		return p, page.AtField("every", err)
	}
	days, err := strconv.ParseFloat(cmp.Or(strings.ReplaceAll(value("days"), ",", "."), "0"), 64)
	if err != nil || !(days >= 0 && days <= 100*365) {
		return p, invalidField("days", "enter a number of days, such as 90, or leave the field empty")
	}
	p.KeepFor = time.Duration(days * float64(day))
	if p.Keep, err = strconv.Atoi(cmp.Or(value("keep"), "0")); err != nil || p.Keep < 0 {
		return p, invalidField("keep", "enter a whole number, such as 30, or leave the field empty")
	}
	return p, nil
}

func checkBucketFields(p, old fleet.BackupPlan) error {
	_, bucket, _, _, _ := p.ParseS3()
	switch {
	case bucket == "":
		return invalidField("to", "enter the bucket URL, such as https://fsn1.your-objectstorage.com/BUCKET")
	case p.KeyID == "":
		return invalidField("key", "a bucket needs an access key")
	case p.Secret == "" && (p.Destination != old.Destination || p.KeyID != old.KeyID):
		return invalidField("secret", "the secret key is required")
	}
	return nil
}

func invalidField(name, text string) error {
	return page.AtField(name, fleet.Errorf(fleet.Invalid, "%s", text))
}

// atDestinationField assigns the error from testing p's destination to a field.
func atDestinationField(p fleet.BackupPlan, err error) error {
	switch {
	case !fleet.IsBucket(p.Destination):
		return page.AtField("folder", err)
	case fleet.KindOf(err) == fleet.Forbidden:
		return page.AtField("key", err)
	}
	return page.AtField("to", err)
}

// rejectPlanForm first removes secrets from the form, because a rejected form is stored.
func (s *Site) rejectPlanForm(w http.ResponseWriter, r *http.Request, load page.Loader, reason error) error {
	for name, values := range r.PostForm {
		if name == "secret" || slices.ContainsFunc(values, agekey.ContainsSecret) {
			r.PostForm.Del(name)
		}
	}
	return s.RejectForm(w, r, load, reason)
}
