package records

import (
	"context"
	"net/url"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

// EventRow is a row of the list of events.
type EventRow struct {
	ID, Actor, Verb, Subject, Text string
	Name, Href                     string // the event's target
	FilterURL                      string // lists all events of the target
	Removed                        bool   // the target no longer exists
	At                             time.Time
}

// EventRows builds table rows and looks up the names of the events' targets.
func (s *Site) EventRows(ctx context.Context, all []fleet.Event) ([]EventRow, error) {
	known, err := s.loadTargetNames(ctx, all)
	if err != nil {
		return nil, err
	}
	rows := make([]EventRow, 0, len(all))
	for _, e := range all {
		row := EventRow{ID: e.ID, Actor: e.Actor, Verb: e.Verb, Subject: e.Subject, Text: e.Text, At: e.At}
		if e.TargetID != "" {
			row.FilterURL = "/events?" + url.Values{"subject": {e.Subject}, "target": {e.TargetID}}.Encode()
			row.Name, row.Href = known[e.Subject][e.TargetID], eventTargetURL(e)
		}
		if row.Name == "" {
			row.Href, row.Removed = "", known[e.Subject] != nil
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// loadTargetNames returns the names of the events' targets, by subject.
func (s *Site) loadTargetNames(ctx context.Context, all []fleet.Event) (map[string]page.Names, error) {
	ids := map[string][]string{}
	for _, e := range all {
		ids[e.Subject] = append(ids[e.Subject], e.TargetID)
	}
	servers, err := s.ServerNames(ctx, ids["server"])
	if err != nil {
		return nil, err
	}
	clusters, err := s.ClusterNames(ctx)
	if err != nil {
		return nil, err
	}
	operations := page.Names{}
	for _, id := range ids["operation"] {
		if op, err := s.Store.Operation(ctx, id); err == nil {
			operations[id] = page.KindTitle(op.Kind)
		} else if fleet.KindOf(err) != fleet.NotFound {
			return nil, err
		}
	}
	out := map[string]page.Names{"server": servers, "cluster": clusters, "operation": operations}
	return out, s.addSmallTableNames(ctx, out)
}

// addSmallTableNames adds the names of all accounts, configs, schematics, rules and tokens. These tables are small enough to read whole.
func (s *Site) addSmallTableNames(ctx context.Context, out map[string]page.Names) error {
	accounts, err := s.Store.Accounts(ctx)
	if err != nil {
		return err
	}
	configs, err := s.Store.Configs(ctx)
	if err != nil {
		return err
	}

	schematics, err := s.Store.Schematics(ctx)
	if err != nil {
		return err
	}
	rules, err := s.Store.Rules(ctx, "")
	if err != nil {
		return err
	}

	tokens, err := s.Store.Tokens(ctx)
	out["token"] = page.OptionNames(page.BuildOptions(nil, tokens, func(v store.Token) page.Option { return page.Option{Value: v.ID, Name: v.Name} }))
	out["rule"] = page.OptionNames(page.BuildOptions(nil, rules, func(v fleet.Rule) page.Option { return page.Option{Value: v.ID, Name: "Rule " + v.Name} }))
	out["account"] = page.OptionNames(page.BuildOptions(nil, accounts, func(a fleet.Account) page.Option { return page.Option{Value: a.ID, Name: a.Name} }))
	out["config"] = page.OptionNames(page.BuildOptions(nil, configs, func(c fleet.Config) page.Option { return page.Option{Value: c.ID, Name: c.Name} }))
	out["schematic"] = page.OptionNames(page.BuildOptions(nil, schematics, func(c fleet.Schematic) page.Option { return page.Option{Value: c.ID, Name: c.Name} }))
	return err
}

// eventTargetURL returns the page of the event's target, or "".
func eventTargetURL(e fleet.Event) string {
	switch e.Subject {
	case "server":
		return "/servers/" + url.PathEscape(e.TargetID)
	case "cluster":
		return "/clusters/" + url.PathEscape(e.TargetID)
	case "operation":
		return "/operations/" + url.PathEscape(e.TargetID)
	case "schematic":
		return "/schematics/" + url.PathEscape(e.TargetID)
	case "rule":
		return "/rules/" + url.PathEscape(e.TargetID)
	case "token":
		return "/tokens"
	case "account":
		return "/accounts"
	}
	return ""
}
