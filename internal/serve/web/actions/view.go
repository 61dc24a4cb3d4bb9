package actions

import (
	"fmt"
	"net/http"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/serve/web/records"
)

// actionData is the view model of an action's page.
type actionData struct {
	Form       page.ActionForm
	Main, More []input
	MoreOpen   bool // it holds a choice that differs from its default
	Plan       plan
	Lint       records.PatchLint
	Loss       loss
	Lost       string // what is lost although no name is typed, for "More"
	Guards     []string
	OrderURL   string // orders a Cloud server instead of choosing an unassigned one; "" if that is not offered
	DetachURL  string // the page that only unassigns the node; "" if it is not offered
}

// loss is the section "What is lost". It is empty if no name has to be typed.
type loss struct {
	Form, Name string
	Items      []string
	Shown      string // the questionKey of the dry run on the page; "" if there is none yet
}

// verbLoader returns the loader of a verb's page.
func (s *Site) verbLoader(v verb.Verb) page.Loader {
	return func(r *http.Request) (page.View, error) {
		req, err := s.loadRequest(r, v)
		if err != nil {
			return page.View{}, err
		}
		if o, ok := req.optionOf(verb.UploadedExtensions); ok && req.values[o.Name] == "" {
			return page.View{}, page.RedirectError{To: req.uploadURL()}
		}
		d := actionData{Guards: req.Guards, MoreOpen: slices.ContainsFunc(req.chosenOptions(), func(o verb.Option) bool { return !o.Main })}
		if d.Main, d.More, err = s.loadInputs(r.Context(), req); err != nil {
			return page.View{}, err
		}

		if o, ok := req.optionOf(verb.InstalledExtensions); ok && req.values[o.Name] == "" {
			return req.noExtensionView(), nil
		}

		d.OrderURL = req.orderURL()
		dryRun, refresh := s.checkRequest(r, req)
		if d.Plan, err = s.loadPlan(r.Context(), req, dryRun); err != nil {
			return page.View{}, err
		}
		if err := s.addRemoval(r.Context(), req, &d); err != nil {
			return page.View{}, err
		}
		var lintRefresh time.Duration
		if d.Lint, lintRefresh = s.lintPatches(r, req); lintRefresh > 0 && lintRefresh < refresh {
			refresh = lintRefresh
		}
		d.Form, d.Loss = describeForm(req, d), describeLoss(req, dryRun)
		if slices.ContainsFunc(d.Plan.Rows, func(row planRow) bool { return row.Abridged }) {
			d.Loss.Shown = "" // the run asks the whole question
		}
		if !req.Wipes {
			d.Lost = req.Loses
		}

		view := req.inFrame(newView(r, d, refresh))
		view.Address, view.Commands = req.address(), []page.Command{req.command(d.Form.Title)}
		return view, nil
	}
}

// orderURL returns the form that orders the successor of a control plane. That joins first, so etcd must be healthy.
func (req request) orderURL() string {
	v := req.server
	_, replaces := req.optionOf(verb.FreeServers)
	if !replaces || v.Assignment.Role != fleet.ControlPlane || v.State != fleet.Ready {
		return ""
	}
	return page.CreateServersPath + "?cluster=" + req.cluster.ID + "&replace=" + v.ID
}

// inFrame gives a view the title of the request's verb, and the breadcrumb of its target.
func (req request) inFrame(view page.View) page.View {
	section := page.Crumb{Name: fleet.Capitalize(string(req.Target())) + "s", Href: "/" + string(req.Target()) + "s"}
	view.Title, view.Section, view.Crumbs = req.Label(), section.Href, []page.Crumb{section, {Name: req.targetName(), Href: req.targetURL()}}
	return view
}

// checkRequest returns the dry run of req, or nil if there is none yet.
func (s *Site) checkRequest(r *http.Request, req request) (*operation.DryRunResult, time.Duration) {
	if req.missingChoice() != nil {
		return nil, 0
	}
	results, refresh := s.check(r, req.Kind, []string{req.targetID()}, req.optionsJSON(false))
	if result, done := results[req.targetID()]; done {
		return &result, refresh
	}
	return nil, refresh
}

// newView returns the parts of a view that all action pages share.
func newView(r *http.Request, d actionData, refresh time.Duration) page.View {
	view := page.View{Body: func([]fleet.LogLine) templ.Component { return actionPage(d) }, RefreshInterval: refresh}
	view = view.WithLiveParts(append(page.ActionParts(d.Form), page.NewPart("act-plan", d.Plan, planSection), records.PatchLintPart(d.Lint), page.NewPart("act-loss", d.Loss, lossSection))...)
	// After a changed choice the browser takes only the new stream from this response. A stream that has seen no part sends all.
	if r.Header.Get("HX-Request") != "" {
		view.Parts = nil
	}
	return view
}

func describeForm(req request, d actionData) page.ActionForm {
	heading, summary := req.Heading(req.targetName()), req.Page.Summary
	if req.IsPower() {
		heading, summary = powerTexts(req)
	}
	for _, o := range req.chosenOptions() {
		if o.Summary != "" {
			summary = o.Summary
		}
	}
	if req.values["pods"] == "stop" {
		summary += " Draining is skipped, so pods stop with their node."
	}

	address := page.ActionURL(req.pageVerb(), req.targetID(), nil)
	f := page.ActionForm{
		Name: req.formName(), Title: heading, Summary: strings.TrimSpace(req.describeVersionChange() + " " + summary), Button: heading,
		Post: address, Refresh: address, Back: req.targetURL(),
		LosesData: len(req.losses()) > 0, Small: len(d.Main) == 0 && req.Target() == verb.Server, Disabled: d.Plan.Problem != nil,
	}
	if d.Plan.Changing > 0 {
		f.Button = fmt.Sprintf(req.Page.Button, fleet.FormatCount(d.Plan.Changing, "node"))
	}
	if req.IsRollout() {
		f.Hint = "You can pause after each node."
	}
	if total := d.Plan.duration(); total > 0 && req.IsRollout() {
		f.Hint = "About " + fleet.FormatDuration(total) + " in total. " + f.Hint
	}
	return f
}

func describeLoss(req request, dryRun *operation.DryRunResult) loss {
	l := loss{Form: req.formName(), Name: req.targetName(), Items: req.losses()}
	for _, d := range knownDisks(req.server) {
		switch o, _ := req.optionOf(verb.Disks); {
		case !req.Wipes:
		case isSystemDisk(req.server, d):
			l.Items = append(l.Items, "Its system disk is "+d.Name+": "+describeDisk(d)+".")
		case slices.ContainsFunc(strings.Split(req.values[o.Name], ","), d.MatchesID):
			l.Items = append(l.Items, "Everything on "+d.Name+": "+describeDisk(d)+".")
		}
	}
	if dryRun != nil && dryRun.Problem == nil {
		l.Shown = questionKey(req, dryRun.Question)
	}
	return l
}

// splitAtDocLinks splits text into plain pieces, and links that are named after their page.
func splitAtDocLinks(text string) (pieces []page.Option) {
	const docs = "https://docs.siderolabs.com/"
	for {
		before, after, found := strings.Cut(text, docs)
		pieces = append(pieces, page.Option{Name: before})
		if !found {
			return pieces
		}
		link, _, _ := strings.Cut(after, " ")
		link = strings.TrimRight(link, ".,")
		name := strings.NewReplacer("-", " ", "%27", "’").Replace(path.Base(link))
		pieces, text = append(pieces, page.Option{Value: docs + link, Name: name}), after[len(link):]
	}
}
