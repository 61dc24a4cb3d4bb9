package configs

import (
	"net/http"

	"github.com/a-h/templ"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// ruleSwitchData is a rule as it would be after the switch, and what that does to nodes.
type ruleSwitchData struct {
	Rule    fleet.Rule
	Effects []fleet.RuleEffect
}

func onOff(off bool) string {
	if off {
		return "off"
	}
	return "on"
}

func switchVerb(off bool) string {
	if off {
		return "Disable"
	}
	return "Enable"
}

// switchURL names the new state, so that a second click does not switch the rule back.
func switchURL(id string, off bool) string { return "/rules/" + id + "/" + onOff(off) }

// RuleSwitchPage returns the loader of the page that shows what switching a rule off or on would do.
func (s *Site) RuleSwitchPage(off bool) func(*http.Request) (page.View, error) {
	return func(r *http.Request) (page.View, error) {
		v, err := s.Store.Rule(r.Context(), r.PathValue("id"))
		if err != nil {
			return page.View{}, err
		}
		v.Off = off
		effects, err := s.Operations.PreviewRule(r.Context(), v)
		if err != nil {
			return page.View{}, err
		}

		command, body := fleet.CommandLine("rule "+onOff(off), v.Name), formatJSON(map[string]any{"off": off})
		return page.View{
			Title: switchVerb(off) + " rule " + v.Name, Section: "/configs", Address: switchURL(v.ID, off),
			Crumbs: []page.Crumb{{Name: "Configs", Href: "/configs"}, {Name: "Rules", Href: "/rules"}, {Name: v.Name, Href: "/rules/" + v.ID}},
			Body:   func([]fleet.LogLine) templ.Component { return ruleSwitchPage(ruleSwitchData{v, effects}) },
			Commands: []page.Command{
				{Label: "Preview the change", CLI: command + " --dry-run", API: "POST /api/v1/rules/" + v.Name + "/preview " + body},
				{Label: switchVerb(off) + " it", CLI: command, API: "PATCH /api/v1/rules/" + v.Name + " " + body},
			},
		}, nil
	}
}

// SwitchRule returns the handler that switches a rule off or on.
func (s *Site) SwitchRule(off bool) page.Handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		v, err := s.Manager.ChangeRule(r.Context(), access.Actor(r.Context()), r.PathValue("id"), manage.RuleChange{Off: &off})
		if err != nil {
			return s.RejectForm(w, r, s.RuleSwitchPage(off), err)
		}
		return s.RedirectDone(w, r, "/rules", switchVerb(off)+"d the rule “"+v.Name+"”. Nodes are updated within a minute")
	}
}
