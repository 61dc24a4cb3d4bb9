package orders

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/operation/cloud"
	"github.com/talos-manager/talos-manager/internal/operation/nodepool"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

const groupForm = "group"

// maxCandidates limits the workers that the form offers to add to a pool.
const maxCandidates = 100

// groupData is the form of a group of workers.
type groupData struct {
	Form       page.ActionForm
	Group      client.WorkerGroup // zero for a new one
	Catalog    catalog            // zero if the viewer may not spend money
	Values     url.Values
	Candidates []fleet.Server // the workers that could join

	Configs, Schematics []page.Option
}

func groupPath(c fleet.Cluster) string { return "/clusters/" + c.ID + "/workers" }

// LoadGroupPage loads the form of the group that the address names, or its preview. With ?new=true, or if there is no such
// group, it is the form for a new one. Other parameters are the flags of `cluster workers`, and prefill the form.
func (s *Site) LoadGroupPage(r *http.Request) (page.View, error) {
	ctx, given := r.Context(), page.RequestValues(r)
	c, err := s.Store.Cluster(ctx, r.PathValue("ref"))
	if err != nil {
		return page.View{}, err
	}
	if wantsPreview(r, groupForm) {
		return s.loadGroupPreview(r, c)
	}
	groups, err := s.Pools.List(ctx, c.ID)
	if err != nil {
		return page.View{}, err
	}

	d := groupData{Values: given, Form: page.ActionForm{
		Name: groupForm, Title: "New node pool in " + c.Name, Post: groupPath(c), Back: "/clusters/" + c.ID, Button: "Preview changes", Hint: "Nothing is ordered or deleted yet.",
		Summary: "A node pool keeps a set number of Cloud workers. The manager orders missing workers, and auto-repair replaces failed ones.",
	}}
	if !field.IsTrue(given.Get("new")) {
		d.Group = findGroup(groups, cmp.Or(given.Get("group"), fleet.DefaultGroup))
	}
	if d.Group.Name != "" {
		d.Form.Title = "Edit node pool " + d.Group.Name + " of " + c.Name
	}
	if d.Group.Paused {
		d.Form.Title = "Resume node pool " + d.Group.Name + " of " + c.Name
	}

	if err := s.loadGroupChoices(ctx, c, groups, &d); err != nil {
		return page.View{}, err
	}
	if err := s.loadSettingsOptions(ctx, &d); err != nil {
		return page.View{}, err
	}
	if r.Method != http.MethodPost {
		d.Values = d.propose(given, groups)
		proposeSettings(d.Values, d.Group)
	}
	if d.Catalog.Problem != nil && d.Group.Name == "" {
		return groupView(c, d.Form, problemPage(d.Form, d.Catalog)), nil
	}
	return groupView(c, d.Form, groupPage(d)), nil
}

func findGroup(all []client.WorkerGroup, name string) client.WorkerGroup {
	if i := slices.IndexFunc(all, func(g client.WorkerGroup) bool { return g.Name == name }); i >= 0 {
		return all[i]
	}
	return client.WorkerGroup{}
}

// loadGroupChoices reads the types, and the workers that are in no group.
func (s *Site) loadGroupChoices(ctx context.Context, c fleet.Cluster, groups []client.WorkerGroup, d *groupData) (err error) {
	isNew := d.Group.Name == ""
	switch {
	case !page.May(ctx, page.OrderAction, rights.Everywhere):
		if isNew {
			d.Form.Refusal = "A new node pool incurs costs. " + page.WhomToAsk(ctx, page.OrderAction, page.CreateServersPath)
		}
		return nil
	case isNew:
		d.Catalog, err = s.loadCatalog(ctx, d.Values.Get("account"), c.ID, func(id string) string { return groupPath(c) + "?new=true&account=" + url.QueryEscape(id) })
	default:
		d.Catalog, err = s.loadCatalog(ctx, d.Group.Account, c.ID, nil)
	}
	if err != nil || d.Catalog.Account.ID == "" {
		return err
	}

	inGroup := map[string]bool{}
	for _, g := range groups {
		for _, m := range g.Members {
			inGroup[m.ServerID] = true
		}
	}
	workers, err := s.Store.Servers(ctx, store.ServerFilter{
		ClusterID: c.ID, AccountID: d.Catalog.Account.ID, Role: fleet.Worker, States: fleet.NodeStates,
		WithoutFacts: true, Limit: len(inGroup) + maxCandidates,
	})
	workers = slices.DeleteFunc(workers, func(v fleet.Server) bool { return inGroup[v.ID] })
	d.Candidates = workers[:min(len(workers), maxCandidates)]
	return err
}

// propose returns the form's first values: the group's settings, changed by flags.
func (d groupData) propose(flags url.Values, groups []client.WorkerGroup) url.Values {
	list := func(flag string) []string { return fleet.SplitList(strings.Join(flags[flag], ","), ",") }
	g := d.Group
	if g.Name == "" {
		g = client.WorkerGroup{Name: fleet.DefaultGroup, Count: 3, ReplaceAfter: "30m", Locations: d.Catalog.Locations[:min(1, len(d.Catalog.Locations))]}
		for n := 2; findGroup(groups, g.Name).Name != ""; n++ {
			g.Name = "group" + strconv.Itoa(n)
		}
	}
	if flags.Has("location") {
		g.Locations = list("location")
	}
	return url.Values{
		"group": {cmp.Or(flags.Get("group"), g.Name)}, "count": {cmp.Or(flags.Get("count"), strconv.Itoa(g.Count))}, "type": {cmp.Or(flags.Get("type"), g.Type)},
		"location": g.Locations, "replaceAfter": {cmp.Or(flags.Get("replace-after"), g.ReplaceAfter)},
		"add": list("add"), "remove": list("remove"), "end": flags["end"], "cancelRoll": flags["cancel-roll"],
	}
}

// removable returns the members that can be ticked to go.
func (d groupData) removable() []client.GroupMember {
	return slices.DeleteFunc(slices.Clone(d.Group.Members), func(m client.GroupMember) bool { return m.State == client.MemberLeaving })
}

// replaceOptions returns the usual times, and the current one if it is another.
func replaceOptions(current string) []page.Option {
	all := []page.Option{
		{Value: "10m", Name: "After 10 minutes"},
		{Value: "30m", Name: "After 30 minutes"},
		{Value: "1h", Name: "After 1 hour"},
		{Value: "4h", Name: "After 4 hours"},
		{Value: "never", Name: "Never"},
	}
	if page.OptionNames(all)[current] == "" {
		all = append(all, page.Option{Value: current, Name: "After " + current})
	}
	return all
}

func groupView(c fleet.Cluster, form page.ActionForm, body templ.Component) page.View {
	return page.View{
		Title: form.Title, Section: "/clusters", Crumbs: []page.Crumb{{Name: "Clusters", Href: "/clusters"}, {Name: c.Name, Href: "/clusters/" + c.ID}}, Address: groupPath(c),
		Body:     func([]fleet.LogLine) templ.Component { return body },
		Commands: []page.Command{{Label: "List the node pools", CLI: "pool list " + c.Name, API: "GET /api/v1/clusters/" + c.Name + "/workers"}},
	}
}

func parseGroupChange(form url.Values) (change client.WorkerGroupChange, err error) {
	if end, destroy := field.IsTrue(form.Get("end")), field.IsTrue(form.Get("delete")); end || destroy {
		return client.WorkerGroupChange{End: end, Delete: destroy}, nil
	}
	if pause, cancel := field.IsTrue(form.Get("pause")), field.IsTrue(form.Get("cancelRoll")); pause || cancel {
		return client.WorkerGroupChange{Pause: pause, CancelRoll: cancel}, nil
	}
	change = client.WorkerGroupChange{
		Account: form.Get("account"), Type: form.Get("type"), Locations: form["location"], ReplaceAfter: strings.TrimSpace(form.Get("replaceAfter")), Add: form["add"],
	}
	change.Remove, change.Roll = form["remove"], field.IsTrue(form.Get("roll"))
	if err := parseSettings(form, &change); err != nil {
		return change, err
	}
	if strings.TrimSpace(form.Get("count")) == "" { // 0 would delete all
		return change, page.AtField("count", fleet.Errorf(fleet.Invalid, "the number of workers is required"))
	}
	count, err := parseCount(form, "count")
	if err != nil {
		return change, err
	}
	// A number that was left as it was follows the members that are ticked, and does not undo what somebody else has set since.
	if form.Get("count") != form.Get("was") {
		change.Count = &count
	}
	if form.Has("account") { // only a form with the catalog has it
		err = checkTypeAndLocation(form)
	}
	return change, err
}

func (s *Site) planGroup(ctx context.Context, c fleet.Cluster, form url.Values) (client.WorkerGroupPlan, error) {
	name := strings.TrimSpace(form.Get("group"))
	if err := fleet.CheckName("node pool", name); err != nil {
		return client.WorkerGroupPlan{}, page.AtField("group", err)
	}
	groups, err := s.Pools.List(ctx, c.ID)
	if err != nil {
		return client.WorkerGroupPlan{}, err
	}
	g := findGroup(groups, name)
	if field.IsTrue(form.Get("new")) && g.Name != "" {
		return client.WorkerGroupPlan{}, page.AtField("group", fleet.Errorf(fleet.Conflict, "%s already has a node pool %q", c.Name, name))
	}
	change, err := parseGroupChange(form)
	if err != nil {
		return client.WorkerGroupPlan{}, err
	}
	liftsHold := g.NeedsPerson && !nodepool.SetsNodeSettings(change)
	switch {
	case change.Count != nil || change.End || change.Delete || change.Pause || change.CancelRoll:
	case len(g.Replacing) > 0 && len(change.Remove) > 0: // the roll orders another server
		change.Count = new(g.Count + len(change.Add))
	case liftsHold || g.Paused: // repeating the count resumes a pool, and confirms its cost
		change.Count = new(max(0, g.Count+len(change.Add)-len(change.Remove)))
	}
	plan, err := s.Pools.Preview(ctx, c.ID, name, change)
	if err != nil && change.Count != nil && *change.Count > cloud.MaxServers {
		err = page.AtField("count", err)
	}
	return plan, err
}

func (s *Site) loadGroupPreview(r *http.Request, c fleet.Cluster) (page.View, error) {
	plan, err := s.planGroup(r.Context(), c, r.PostForm)
	if err != nil {
		return page.View{}, page.RejectedFormError{Load: s.LoadGroupPage, Err: err}
	}
	form := page.ActionForm{
		Name: groupForm, Title: "Node pool " + plan.Name + " of " + c.Name, Post: groupPath(c), Back: editURL(r, groupPath(c)), Small: true,
		Summary: plan.Plan.Summary, Button: groupButton(plan), LosesData: destroysMembers(plan),
	}
	if plan.Change.Monthly != "" {
		form.Hint = "Net, at current prices."
	}
	return groupView(c, form, groupPreviewPage(form, plan, choicesOf(r.PostForm))), nil
}

func destroysMembers(plan client.WorkerGroupPlan) bool {
	return len(plan.Change.Remove)+len(plan.Change.Replace) > 0
}

func groupButton(plan client.WorkerGroupPlan) string {
	monthly := plan.Change.Monthly + " " + plan.Currency
	switch change := plan.Change; {
	case change.End:
		return "Delete pool, keep servers"
	case change.Delete:
		return "Delete pool and servers"
	case change.Pause:
		return "Pause node pool"
	case change.CancelRoll:
		return "Cancel roll"
	case len(change.Replace) > 0:
		return fmt.Sprintf("Replace %s, and pay up to %s per month", fleet.FormatCount(len(change.Replace), "worker"), monthly)
	case len(change.Remove) > 0 && change.Monthly != "":
		return fmt.Sprintf("Remove %s, and pay up to %s per month", fleet.FormatCount(len(change.Remove), "worker"), monthly)
	case len(change.Remove) > 0:
		return "Remove " + fleet.FormatCount(len(change.Remove), "worker")
	case change.Monthly != "" && change.Count != nil:
		return fmt.Sprintf("Run %s for up to %s per month", fleet.FormatCount(*change.Count, "worker"), monthly)
	}
	return "Save node pool"
}

// SetGroup leads to the preview of the form. From the preview it saves the change, if that still does what was shown.
func (s *Site) SetGroup(w http.ResponseWriter, r *http.Request) error {
	ctx := context.WithoutCancel(r.Context()) // a second click cancels the first request, and is itself ignored
	c, err := s.Store.Cluster(ctx, r.PathValue("ref"))
	if err != nil {
		return err
	}
	if !r.PostForm.Has(shownField) {
		return s.RedirectToPreview(w, r, groupPath(c), s.LoadGroupPage)
	}
	first, err := s.TakePreview(ctx, r.PostForm)
	if err != nil {
		return err
	}
	if !first {
		return s.RedirectStarted(w, r, "/clusters/"+c.ID, "This form was already submitted, or has expired. No further change was made.")
	}

	plan, err := s.planGroup(ctx, c, r.PostForm)
	if err == nil && page.HashKey(plan) != r.PostForm.Get(shownField) {
		return s.previewAgain(w, r, groupPath(c), "Nothing was saved, because the node pool or its price has changed. Review the new preview.")
	}
	if err == nil && destroysMembers(plan) {
		err = page.CheckConfirmation(r, "remove workers from "+c.Name, c.Name)
	}
	if err == nil {
		_, err = s.Pools.Set(ctx, access.Actor(ctx), c.ID, plan.Name, plan.Change)
	}
	if err != nil {
		return s.RejectForm(w, r, s.LoadGroupPage, err)
	}
	return s.RedirectStarted(w, r, "/clusters/"+c.ID, plan.Plan.Summary)
}
