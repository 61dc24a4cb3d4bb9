package actions

import (
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// powerChoices offers only switching on for a server that is off. A server that was given up as lost can only be switched off.
func powerChoices(server fleet.Server, state verb.Option) []page.Choice {
	return slices.DeleteFunc(enumChoices(state), func(c page.Choice) bool {
		return server.IsLost() && c.Value != "off" || !server.IsLost() && server.Power == fleet.PowerOff && c.Value != "on"
	})
}

// powerTexts returns the heading and the summary for the chosen direction.
func powerTexts(req request) (heading, summary string) {
	switch req.values[req.PositionalOption().Name] {
	case "on":
		return "Power on " + req.server.Name, "The provider powers it on. No data is lost."
	case "off":
		return "Power off " + req.server.Name, req.Page.Summary
	}
	return "Power-cycle " + req.server.Name, req.Page.Summary
}

const lostServerReason = "it was marked as lost, and would boot with stale data"

// bulkPower switches servers on. Switching off is done one server at a time.
func (s *Site) bulkPower() bulkAction {
	b := s.bulkVerb(verb.Power, map[string]string{"state": "on"})
	b.title, b.summary, b.noun, b.donePrefix = "Power on servers", "Their providers power them on. No data is lost.", "server", "Powering on "
	b.command = page.Command{Label: b.title, CLI: "server poweron SERVER SERVER", API: `POST /api/v1/servers/SERVER/power {"state": "on"}`}
	b.describe = func(v fleet.Server, row *planRow) {
		switch {
		case v.IsLost():
			row.Skipped = lostServerReason
		case v.Provider == fleet.Manual:
			row.Skipped = "it has no provider that can power it on"
		}
	}
	return b
}
