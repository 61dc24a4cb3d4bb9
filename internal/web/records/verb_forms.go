package records

import (
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/install"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/web/page"
)

// Forms, buttons and commands are generated for the operations that package verb describes. VerbPanels renders them on a
// server's page and in a cluster's settings.

// DryRunVerb previews the operation of a generated form. It returns nil unless the form requests a dry run. target is the kind
// of record that the page shows.
func (s *Site) DryRunVerb(r *http.Request, target verb.Target) (*DryRunResult, error) {
	if !page.IsPreview(r) || !IsDryRun(r) {
		return nil, nil
	}
	form := r.PostFormValue("form")
	for _, v := range verb.GeneratedFor(target) {
		if v.Name() == form {
			f, err := s.Operations.DryRun(r.Context(), v.Kind, r.PathValue("ref"), FormOptionsJSON(r, v))
			f.Problem = RewriteHintForForm(v, f.Problem)
			return &DryRunResult{Form: form, Forecast: &f}, err
		}
	}
	return nil, nil
}

// RewriteHintForForm returns err with a hint that names the form's fields instead of the equivalent command flags.
func RewriteHintForForm(v verb.Verb, err error) error {
	advice := fleet.AdviceOf(err)
	rewritten := fleet.Advice{Text: advice.Text}
	for _, remedy := range advice.Remedies {
		if fields := describeFieldsForRemedy(v, remedy); fields != "" {
			rewritten.Text = strings.Replace(rewritten.Text, remedy.Command, fields, 1)
			continue
		}
		rewritten.Remedies = append(rewritten.Remedies, remedy)
	}

	if len(rewritten.Remedies) == len(advice.Remedies) {
		return err
	}
	return fleet.Errorf(fleet.KindOf(err), "%w", err).WithHint("%s", rewritten)
}

// describeFieldsForRemedy describes the form inputs that match the flags of the remedy's command, or returns "".
func describeFieldsForRemedy(v verb.Verb, remedy fleet.Remedy) string {
	if remedy.Action != v.Command() {
		return ""
	}
	var ticks, choices []string
	for _, o := range v.OptionList() {
		for _, word := range remedy.Args {
			switch flag, value, chosen := strings.Cut(word, "="); {
			case flag != "--"+o.Flag():
			case o.FreeServer && value != fleet.NamePlaceholder: // already selected
			case o.FreeServer:
				choices = append(choices, "choose one for "+page.Quote(optionLabel(o)))
			case chosen:
				choices = append(choices, "choose "+page.Quote(page.Capitalize(value))+" for "+page.Quote(optionLabel(o)))
			case o.Kind == reflect.Bool:
				ticks = append(ticks, page.Quote(optionLabel(o)))
			}
		}
	}

	if len(ticks) > 0 {
		choices = append(choices, "tick "+strings.Join(ticks, " and "))
	}
	return strings.Join(choices, ", ")
}

// FormOptionsJSON returns the operation options in r's form as JSON.
func FormOptionsJSON(r *http.Request, v verb.Verb) []byte {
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
		return nil // cannot fail for strings and bools
	}
	return text
}

// optionLabel returns the part of an option's doc before the colon. The rest is its hint.
func optionLabel(o verb.Option) string {
	label, _, _ := strings.Cut(o.Doc, ": ")
	return page.Capitalize(label)
}

func optionHint(o verb.Option) string {
	_, hint, _ := strings.Cut(o.Doc, ": ")
	return page.Capitalize(hint)
}

func optionChoices(o verb.Option) []page.Option {
	return page.BuildOptions(nil, o.Values, func(value string) page.Option { return page.Option{Value: value, Name: page.Capitalize(value)} })
}

// VerbCommands returns the CLI and REST equivalents of the generated forms.
func VerbCommands(verbs []verb.Verb, id, name string) (all []page.Command) {
	for _, v := range verbs {
		command, options := v.Command()+" "+page.ShellQuote(name), "{}"
		if last := v.PositionalOption(); len(last.Values) > 0 {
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

// DryRunResult is the preview of a server's form.
type DryRunResult struct {
	Form     string // "assign", "install", or the name of a verb
	Plan     *patches.Plan
	Install  *install.Preview
	Forecast *operation.DryRunResult
}

func IsDryRun(r *http.Request) bool { return r.PostFormValue("dry") == "true" }
