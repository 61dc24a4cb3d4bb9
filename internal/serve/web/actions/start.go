package actions

import (
	"net/http"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// startVerb starts the operation that a form describes, and redirects to its run.
func (s *Site) startVerb(w http.ResponseWriter, r *http.Request, v verb.Verb) error {
	req, err := s.loadRequest(r, v)
	if err != nil {
		return err
	}
	if r.PostForm.Has("dry") { // a page of the previous release, still open, asks only what would happen
		http.Redirect(w, r, req.address(), http.StatusSeeOther)
		return nil
	}

	op, err := s.start(r, req)
	if err != nil {
		return s.RejectForm(w, r, withDryRun(s.verbLoader(v), err), rewriteHint(req, err))
	}
	return s.RedirectToRun(w, r, op)
}

func (s *Site) start(r *http.Request, req request) (fleet.Operation, error) {
	if err := req.missingChoice(); err != nil {
		return fleet.Operation{}, err
	}
	confirmed, err := s.isConfirmed(r, req)
	if err != nil {
		return fleet.Operation{}, err
	}
	ctx, options := r.Context(), req.optionsJSON(confirmed.given)
	if confirmed.given {
		return s.Operations.StartPreviewed(ctx, access.Actor(ctx), req.Kind, req.targetID(), options,
			confirmed.unreachable, confirmed.losses...)
	}
	return s.Operations.Start(ctx, access.Actor(ctx), req.Kind, req.targetID(), options)
}

// confirmation is what a click has confirmed.
type confirmation struct {
	given       bool
	unreachable []string // the nodes that the page showed as skipped
	losses      []string
}

// isConfirmed reports whether the click answers the operation's first question. If something is lost, it does so only if the
// page showed that very question; otherwise the operation asks it on the page of its run. The name is required in both cases.
// If nothing is lost, the page must have shown the warnings.
func (s *Site) isConfirmed(r *http.Request, req request) (confirmation, error) {
	if len(req.losses()) == 0 {
		return s.checkWarningsShown(r, req, req.targetID())
	}
	if err := req.checkTypedName(r); err != nil {
		return confirmation{}, err
	}
	shown := r.PostFormValue("shown")
	if shown == "" {
		return confirmation{}, nil
	}
	now, err := s.Operations.DryRun(r.Context(), req.Kind, req.targetID(), req.optionsJSON(false))
	return confirmation{shown == questionKey(req, now.Question), now.Plan.Unreachable, now.Losses}, err
}

func (req request) checkTypedName(r *http.Request) error {
	if req.server.ID != "" {
		return page.CheckServerConfirmation(r, req.Heading(req.server.Name), req.server)
	}
	return page.CheckConfirmation(r, req.Heading(req.cluster.Name), req.cluster.Name)
}

// questionKey identifies a question together with the options that it is about.
func questionKey(req request, q fleet.Question) string {
	return page.HashKey([]string{string(req.optionsJSON(false)), q.Text})
}

// rewriteHint returns err with a hint that names fields and buttons instead of commands and flags.
func rewriteHint(req request, err error) error {
	advice := fleet.AdviceOf(err)
	if advice.Text == "" {
		return err
	}

	rewritten := fleet.Advice{Text: advice.Text}
	remedies := slices.Clone(advice.Remedies)
	slices.SortStableFunc(remedies, func(a, b fleet.Remedy) int { return len(b.Command) - len(a.Command) }) // one may begin with another
	for _, remedy := range remedies {
		words := describeChoices(req, remedy)
		if links := page.RemedyLinks([]fleet.Remedy{remedy}); words == "" && len(links) > 0 {
			words = page.Quote(strings.TrimSuffix(links[0].Name, "…"))
			rewritten.Remedies = append(rewritten.Remedies, remedy)
		}
		if words != "" {
			rewritten.Text = strings.NewReplacer("`"+remedy.Command+"`", words, remedy.Command, words).Replace(rewritten.Text)
		}
	}
	for _, o := range req.OptionList() {
		if o.Label != "" {
			rewritten.Text = strings.ReplaceAll(rewritten.Text, " --"+o.Flag(), " "+page.Quote(o.Label))
		}
	}
	return fleet.Errorf(fleet.KindOf(err), "%w", err).WithHint("%s", rewritten)
}

// describeChoices says what to change on this page to apply a remedy. It returns "" if the remedy needs another page.
func describeChoices(req request, remedy fleet.Remedy) string {
	if remedy.Action != req.Command() || remedy.Target != req.targetRef() {
		return ""
	}
	advised := req.ParseArgs(remedy.Args)
	var changes []string
	for _, o := range req.OptionList() {
		value := advised.Get(o.Name)
		if value == "" || value == req.values[o.Name] {
			continue
		}
		change := "select " + page.Quote(o.Label)
		if value != "true" {
			change = "choose " + page.Quote(choiceName(o, value)) + " for " + page.Quote(o.Label)
		}
		if !o.Main {
			change += " under " + page.Quote("More")
		}
		changes = append(changes, change)
	}
	return strings.Join(changes, ", and ")
}

func choiceName(o verb.Option, value string) string {
	for _, c := range o.Choices() {
		if c.Value == value {
			return c.Name
		}
	}
	return value
}
