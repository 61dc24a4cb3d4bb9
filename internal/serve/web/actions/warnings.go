package actions

import (
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

const (
	warnedField = "warned" // the keys of the warnings that the page showed
	maxWarnings = 20
	maxNames    = 3 // in one sentence
)

var errWarningsNotShown = errors.New("there are new warnings")

// checkWarningsShown runs the dry run, and returns errWarningsNotShown if it has other warnings than the page showed. If the dry
// run fails, the click confirms nothing: the operation is then refused, or asks by itself.
func (s *Site) checkWarningsShown(r *http.Request, req request, target string) (confirmation, error) {
	if !req.NeedsConfirmation() || req.IsPower() && req.values[req.PositionalOption().Name] == "on" { // there is no question
		return confirmation{given: true}, nil
	}
	now, err := s.Operations.DryRun(r.Context(), req.Kind, target, req.optionsJSON(false))
	if err != nil || now.Problem != nil {
		return confirmation{}, err
	}
	if key := warningsKey(now); key != "" && !slices.Contains(strings.Fields(r.PostFormValue(warnedField)), key) {
		return confirmation{}, fleet.Errorf(fleet.Conflict, "nothing has started on %s: %w", now.Name, errWarningsNotShown).
			WithHint("review them below, then submit again")
	}
	return confirmation{true, now.Plan.Unreachable, now.Losses}, nil
}

// withDryRun returns a loader for a rejected form. If warnings are among the reasons, its page comes with the dry run.
func withDryRun(load page.Loader, reasons ...error) page.Loader {
	if !errors.Is(errors.Join(reasons...), errWarningsNotShown) {
		return load
	}
	return func(r *http.Request) (page.View, error) {
		view, err := load(r)
		path, rawQuery, _ := strings.Cut(view.Address, "?")
		query, _ := url.ParseQuery(rawQuery) // the loader has encoded it
		query.Set("ask", "now")
		view.Address = path + "?" + query.Encode()
		return view, err
	}
}

// warningsKey identifies the warnings of a dry run. It returns "" if there are none.
func warningsKey(result operation.DryRunResult) string {
	var all nodeTexts
	if all.addWarnings(result); len(all.texts) == 0 {
		return ""
	}
	return page.HashKey(all.names)
}

// addWarnings adds a notice for each distinct warning of the dry runs.
func (p *plan) addWarnings(results ...operation.DryRunResult) {
	if i := slices.IndexFunc(results, func(result operation.DryRunResult) bool { return result.Approval != "" }); i >= 0 {
		p.Warnings = append(p.Warnings, page.Notice{Tone: page.Attention, Text: results[i].Approval})
	}
	var all nodeTexts
	for _, result := range results {
		if key := warningsKey(result); key != "" {
			all.addWarnings(result)
			p.WarningKeys = append(p.WarningKeys, key)
		}
	}
	for _, line := range all.lines(maxWarnings, "warnings") {
		p.Warnings = append(p.Warnings, page.Notice{Tone: page.Attention, Text: line})
	}
}

// withoutWarnings returns a question's text without the sentences that have a notice of their own.
func withoutWarnings(text string, result operation.DryRunResult) string {
	for _, warning := range result.Warnings {
		text = strings.Replace(text, " "+warning, "", 1)
		text = strings.TrimSuffix(text, "\n"+warning)
	}
	return strings.TrimSpace(text)
}

// nodeTexts holds distinct texts, each with the names of the nodes that it is about.
type nodeTexts struct {
	texts []string            // in the order of their first use
	names map[string][]string // by text
}

func (t *nodeTexts) add(name string, texts ...string) {
	if t.names == nil {
		t.names = map[string][]string{}
	}
	for _, text := range texts {
		if text == "" {
			continue
		}
		if t.names[text] == nil {
			t.texts = append(t.texts, text)
		}
		t.names[text] = append(t.names[text], name)
	}
}

func (t *nodeTexts) addWarnings(result operation.DryRunResult) {
	if result.Problem != nil {
		return
	}
	t.add(result.Name, result.Warnings...)
	for _, name := range result.Plan.Unreachable {
		t.add(name, "Unreachable, and will be skipped.")
	}
	for _, step := range result.Plan.Steps {
		t.add(step.Name, step.Warnings...)
	}
}

// lines returns the first limit texts, each after its names. A last line counts the nodes of the rest; noun says what the texts are.
func (t *nodeTexts) lines(limit int, noun string) (all []string) {
	omitted := map[string]bool{}
	for i, text := range t.texts {
		if i < limit {
			all = append(all, fleet.JoinTruncated(t.names[text], maxNames)+": "+text)
			continue
		}
		for _, name := range t.names[text] {
			omitted[name] = true
		}
	}
	if len(omitted) > 0 {
		all = append(all, fmt.Sprintf("Not shown: the %s of %s.", noun, fleet.FormatCount(len(omitted), "node")))
	}
	return all
}
