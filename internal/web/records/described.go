package records

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strings"

	"github.com/talos-manager/talos-manager/internal/access"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// Operations that package verb describes have their form, their button and their commands from there: DescribedPanels draws them on
// the page of a server and on the settings of a cluster.

// DescribedActions are where their forms go.
func (s *Site) DescribedActions() map[string]page.Handler {
	actions := map[string]page.Handler{}
	for _, v := range verb.Generated(verb.Server) {
		actions["POST /servers/{ref}/"+v.Path()] = s.startOnServer(v)
	}
	for _, v := range verb.Generated(verb.Cluster) {
		actions["POST /clusters/{ref}/"+v.Path()] = s.startOnCluster(v)
	}
	return actions
}

func (s *Site) startOnServer(v verb.Verb) page.Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		server, err := s.Store.Server(r.Context(), r.PathValue("ref"))
		if err != nil {
			return err
		}
		if OnlyTried(r) {
			load, _ := s.FindPage(r, "/servers/"+server.ID)
			return s.Preview(w, r, "/servers/"+server.ID, load)
		}
		return s.startDescribed(w, r, v, server.Name, "/servers/"+server.ID)
	}
}

func (s *Site) startOnCluster(v verb.Verb) page.Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		c, err := s.Store.Cluster(r.Context(), r.PathValue("ref"))
		if err != nil {
			return err
		}
		back := "/clusters/" + c.ID + "/settings"
		if OnlyTried(r) {
			load, _ := s.FindPage(r, back)
			return s.Preview(w, r, back, load)
		}
		return s.startDescribed(w, r, v, c.Name, back)
	}
}

// TriedDescribed says what the form of such an operation would do, if that is all it asks; nil if it does not. on is what the page is of.
func (s *Site) TriedDescribed(r *http.Request, on verb.Target) (*Trial, error) {
	if !page.IsPreview(r) || !OnlyTried(r) {
		return nil, nil
	}
	form := r.PostFormValue("form")
	for _, v := range verb.Generated(on) {
		if v.Name() == form {
			f, err := s.Operations.DryRun(r.Context(), v.Kind, r.PathValue("ref"), ToldBy(r, v))
			f.Problem = InForm(v, f.Problem)
			return &Trial{Form: form, Forecast: &f}, err
		}
	}
	return nil, nil
}

// startDescribed begins the operation. Who typed the name need not be asked again.
func (s *Site) startDescribed(w http.ResponseWriter, r *http.Request, v verb.Verb, name, back string) error {
	load, _ := s.FindPage(r, back)
	if v.NeedsConfirmation() {
		if err := page.CheckConfirmation(r, strings.ToLower(v.Phrase(v.Title, name)), name); err != nil {
			return s.RejectForm(w, r, load, err)
		}
		r.PostForm.Set("yes", "true")
	}
	if _, err := s.Operations.Start(r.Context(), access.Actor(r.Context()), v.Kind, r.PathValue("ref"), ToldBy(r, v)); err != nil {
		return s.RejectForm(w, r, load, InForm(v, err))
	}
	return s.RedirectStarted(w, r, back, v.Phrase(v.ProgressTitle, name))
}

// TryPatch has a node run its machine config with a patch that is not saved yet, for a while.
func (s *Site) TryPatch(r *http.Request, server, layer, name, text string) error {
	options, err := json.Marshal(verb.ApplyOptions{Confirmation: verb.Confirmation{Yes: true}, Mode: verb.ApplyTry, Patch: text, As: name, Layer: layer})
	if err != nil {
		return err
	}
	_, err = s.Operations.Start(r.Context(), access.Actor(r.Context()), verb.ConfigApplyVerb().Kind, server, options)
	return err
}

// InForm is a refusal with the fields of the form in place of a command that does the same with more flags.
func InForm(v verb.Verb, err error) error {
	advice := fleet.AdviceOf(err)
	instead := fleet.Advice{Text: advice.Text}
	for _, w := range advice.Remedies {
		if fields := fieldsFor(v, w); fields != "" {
			instead.Text = strings.Replace(instead.Text, w.Command, fields, 1)
			continue
		}
		instead.Remedies = append(instead.Remedies, w)
	}

	if len(instead.Remedies) == len(advice.Remedies) {
		return err
	}
	return fleet.Errorf(fleet.KindOf(err), "%w", err).WithHint("%s", instead)
}

// fieldsFor says which fields of the form do what a command does by its flags; "" if none does.
func fieldsFor(v verb.Verb, w fleet.Remedy) string {
	if w.Action != v.Command() {
		return ""
	}
	var ticks, choices []string
	for _, o := range v.OptionList() {
		for _, word := range w.Args {
			switch flag, value, chosen := strings.Cut(word, "="); {
			case flag != "--"+o.Flag():
			case o.FreeServer && value != fleet.NamePlaceholder: // it is chosen already
			case o.FreeServer:
				choices = append(choices, "choose one for "+page.Quote(toldLabel(o)))
			case chosen:
				choices = append(choices, "choose "+page.Quote(page.Capitalize(value))+" for "+page.Quote(toldLabel(o)))
			case o.Kind == reflect.Bool:
				ticks = append(ticks, page.Quote(toldLabel(o)))
			}
		}
	}

	if len(ticks) > 0 {
		choices = append(choices, "tick "+strings.Join(ticks, " and "))
	}
	return strings.Join(choices, ", ")
}

// ToldBy reads the options of an operation from its form, as JSON.
func ToldBy(r *http.Request, v verb.Verb) []byte {
	options := map[string]any{}
	for _, o := range v.OptionList() {
		switch value := strings.TrimSpace(r.PostFormValue(o.Name)); {
		case o.Kind == reflect.Bool:
			options[o.Name] = value == "true"
		case value != "":
			options[o.Name] = value
		}
	}
	text, err := json.Marshal(options)
	if err != nil {
		return nil // of strings and truths it never fails
	}
	return text
}

// toldLabel and toldHint are what a form says of an option: what it means, and behind a colon when one wants it.
func toldLabel(o verb.Option) string {
	label, _, _ := strings.Cut(o.Doc, ": ")
	return page.Capitalize(label)
}

func toldHint(o verb.Option) string {
	_, hint, _ := strings.Cut(o.Doc, ": ")
	return page.Capitalize(hint)
}

func toldOptions(o verb.Option) []page.Option {
	return page.BuildOptions(nil, o.Values, func(value string) page.Option { return page.Option{Value: value, Name: page.Capitalize(value)} })
}

// DescribedCommands do at a terminal what the forms do.
func DescribedCommands(verbs []verb.Verb, id, name string) (all []page.Command) {
	for _, v := range verbs {
		command, options := v.Command()+" "+page.ShellQuote(name), "{}"
		if last := v.LastArgument(); len(last.Values) > 0 {
			command, options = command+" "+last.Values[0], fmt.Sprintf("{%q: %q}", last.Name, last.Values[0])
		}
		for _, o := range v.OptionList() {
			if o.FreeServer {
				command, options = command+" --"+o.Flag()+" "+fleet.NamePlaceholder, fmt.Sprintf("{%q: %q}", o.Name, fleet.NamePlaceholder)
			}
		}
		all = append(all, page.Command{Label: v.Title, CLI: command + " --wait", API: "POST /api/v1/" + string(v.Target()) + "s/" + id + "/" + v.Path() + " " + options})
	}
	return all
}

// Trial is what a form of a server would do, when it was only tried.
type Trial struct {
	Form     string // "assign", "install", or the name of an operation that is described
	Plan     *patches.Plan
	Install  *install.Preview
	Forecast *operation.DryRunResult
}

// OnlyTried says whether a form asks what would be done, and nothing else.
func OnlyTried(r *http.Request) bool { return r.PostFormValue("dry") == "true" }
