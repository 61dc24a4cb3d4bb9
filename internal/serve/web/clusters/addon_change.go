package clusters

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

func addonsURL(cluster string) string { return "/clusters/" + url.PathEscape(cluster) + "/addons" }

// readAddonChange reads a change without its consent.
func readAddonChange(fields url.Values) (name string, change client.AddonChange) {
	text := func(name string) string { return strings.TrimSpace(fields.Get(name)) }
	change.Action = cmp.Or(text("do"), client.AddonInstall)
	change.Repository, change.Chart = text("repository"), text("chart")
	change.Version, change.Namespace = text("version"), text("namespace")
	if fields.Has("values") {
		change.Values = new(string(incoming.Normalize([]byte(fields.Get("values")))))
	}
	return text("name"), change
}

// addonChangeData is the page of one action: its settings, and then its plan.
type addonChangeData struct {
	Action string
	Addon  client.Addon      // as it is saved
	Plan   *client.AddonPlan // nil until the settings were previewed
}

func (d addonChangeData) command(cluster string) page.Command {
	name := cmp.Or(d.Addon.Name, client.AddonMetricsServer)
	return page.Command{
		Label: fleet.Capitalize(d.Action) + " " + name, CLI: fmt.Sprintf("addon %s %s %s", d.Action, cluster, name),
		API: fmt.Sprintf(`POST /api/v1/clusters/%s/addons/%s {"action": %q}`, cluster, name, d.Action),
	}
}

// LoadAddonChangePage loads the page that installs, upgrades, removes or detaches an add-on.
func (s *Site) LoadAddonChangePage(r *http.Request) (page.View, error) {
	c, err := s.loadCluster(r)
	if err != nil {
		return page.View{}, err
	}
	all, err := s.Manager.Addons(r.Context(), c.ID)
	if err != nil {
		return page.View{}, err
	}
	fields := page.RequestValues(r)
	name, change := readAddonChange(fields)
	hasSettings := change.Action == client.AddonInstall || change.Action == client.AddonUpgrade
	if !hasSettings && !addon.EndsManagement(change.Action) {
		return page.View{}, page.RedirectError{To: addonsURL(c.ID)}
	}
	d := addonChangeData{Action: change.Action}
	if i := slices.IndexFunc(all, func(a client.Addon) bool { return a.Name == name }); i >= 0 {
		d.Addon = all[i]
	}

	form := page.ActionForm{
		Name: "addon", Title: addon.DescribeChange(d.Action, cmp.Or(d.Addon.Name, "an add-on"), c.Name),
		Summary: "Nothing is saved until you have reviewed the changes.", Button: "Preview changes",
		Post: addonsURL(c.ID) + "/change", Back: addonsURL(c.ID), LosesData: d.Action == client.AddonRemove,
	}
	if !hasSettings {
		change = client.AddonChange{Action: d.Action} // a link must not make the manager fetch a chart
	}
	if wasConfirmed := r.PostForm.Has("plan"); !hasSettings || wasConfirmed || page.IsPreview(r) {
		switch plan, err := s.Manager.PlanAddon(r.Context(), c.ID, name, change); {
		case err == nil:
			d.Plan, form.Button = &plan, fleet.Capitalize(d.Action)+" "+name
			form.Summary = addon.DescribeSource(plan.Addon.AddonSource)
		case !hasSettings:
			form.Refusal = fleet.AsSentence(page.ErrorNotice(err).Text)
		case page.IsPreview(r):
			return page.View{}, page.RejectedFormError{Load: s.LoadAddonChangePage, Err: err}
		}
	}
	v := actionView(c, form, addonChangePage(form, d), d.command(c.Name))
	v.Address = page.AddonChangeURL(c.ID, d.Action, d.Addon.Name)
	return v, nil
}

// ChangeAddon previews a change, and saves it when it comes back with the ID of that plan.
func (s *Site) ChangeAddon(w http.ResponseWriter, r *http.Request) error {
	token := strings.TrimSpace(r.PostFormValue("token"))
	consent := client.TokenConsent{ShareToken: field.IsTrue(r.PostFormValue("shareToken")), Token: token}
	// A previewed or rejected form is stored. The consent goes too, or a retry would share the account's token instead.
	r.PostForm.Del("token")
	r.PostForm.Del("shareToken")

	cluster := r.PathValue("ref")
	name, change := readAddonChange(r.PostForm)
	if change.Plan = r.PostFormValue("plan"); change.Plan == "" || r.PostForm.Has("preview") {
		return s.RedirectToPreview(w, r, page.AddonChangeURL(cluster, change.Action, name), s.LoadAddonChangePage)
	}
	op, err := s.saveAddon(r.Context(), cluster, name, change, consent)
	switch {
	case err != nil:
		return s.RejectForm(w, r, s.LoadAddonChangePage, err)
	case op.ID != "":
		return s.RedirectToRun(w, r, op)
	case change.Action == client.AddonDetach:
		return s.RedirectDone(w, r, addonsURL(cluster), "Detached "+name)
	}
	return s.RedirectDone(w, r, addonsURL(cluster), "Saved the change to "+name)
}

func (s *Site) saveAddon(
	ctx context.Context, cluster, name string, change client.AddonChange, consent client.TokenConsent,
) (op fleet.Operation, err error) {
	// The token is entered after the preview, and would change the plan's ID. So the plan is compared without it.
	plan, err := s.Manager.PlanAddon(ctx, cluster, name, change)
	switch sharesToken := plan.TokenWarning != "" || consent.Token != ""; {
	case err != nil:
		return op, err
	case plan.ID != change.Plan:
		return op, fleet.Errorf(fleet.Conflict, "nothing was saved: the plan has changed").WithHint("review it again")
	case sharesToken && !consent.ShareToken:
		return op, fleet.Errorf(fleet.Refused, "nothing was saved: storing the Hetzner API token needs your consent").
			WithHint("select the checkbox below; if you use a separate token, enter it again")
	case consent.Token != "":
		change.Plan = ""
	}
	change.TokenConsent = consent
	_, op, err = s.Manager.ChangeAddon(ctx, access.Actor(ctx), cluster, name, change)
	return op, err
}
