package page

import (
	"net/http"
	"net/url"

	"github.com/talos-manager/talos-manager/internal/condition"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// Action is something that a person can do with a server or a cluster.
type Action struct {
	Command   string   // the equivalent command, as in fleet.Remedy.Action
	Label     string   // "Reboot…"; the ellipsis means that a page comes first
	Title     string   // with its target: "Reboot worker-2"
	Href      string   // its page, or the address to post to if it is Immediate
	Immediate bool     // starts without a page
	LosesData bool     // menus list it last, in red
	Common    bool     // menus list it first, and the menu of a row has only these
	Keywords  []string // other words that people search it by
}

// Subject is the target of actions: a server or a cluster.
type Subject struct {
	Server   *fleet.Server
	Cluster  *fleet.Cluster
	Cordoned bool // the server's node accepts no new pods
}

// Actions returns what viewer may do with subject now. Menus, buttons, the palette and causes all take their actions from it.
// Every logged-in viewer may do everything.
func Actions(viewer string, subject Subject) (all []Action) {
	if viewer == "" {
		return nil
	}
	add := func(verbs []verb.Verb, base, name string) {
		for _, v := range verbs {
			all = append(all, Action{Command: v.Command(), Label: v.Title + "…", Title: v.TitleWithTarget(v.Title, name), Href: base + "/" + v.Path(), LosesData: v.Wipes})
		}
	}
	if s := subject.Server; s != nil {
		add(verb.AvailableFor(*s), "/servers/"+s.ID, s.Name)
	}
	if c := subject.Cluster; c != nil {
		add(verb.GeneratedFor(verb.Cluster), "/clusters/"+c.ID, c.Name)
	}
	return all
}

// RemedyAction returns the action that applies a remedy, with the advised options filled in. It reports false if no page can
// apply it, or if viewer may not.
func RemedyAction(viewer string, remedy condition.Remedy) (Action, bool) {
	button := remedyButton(remedy.Remedy)
	return Action{Command: remedy.Action, Label: remedy.Label + "…", Href: button.Value, LosesData: remedy.LosesData}, viewer != "" && button.Value != ""
}

// RedirectToRun redirects to the page that shows the operations that a form has just started.
func (s *Site) RedirectToRun(w http.ResponseWriter, r *http.Request, ops ...fleet.Operation) error {
	s.DeleteSentForm(r)
	http.Redirect(w, r, RunURL(ops...), http.StatusSeeOther)
	return nil
}

// RunURL returns the address of the page that shows ops.
func RunURL(ops ...fleet.Operation) string {
	if len(ops) == 1 {
		return "/operations/" + ops[0].ID
	}
	q := url.Values{}
	for _, op := range ops {
		q.Add("op", op.ID)
	}
	return "/run?" + q.Encode()
}

// groupActions splits actions into the groups of a menu, and omits empty groups.
func groupActions(all []Action) (groups [][]Action) {
	var common, other, destructive []Action
	for _, a := range all {
		switch {
		case a.LosesData:
			destructive = append(destructive, a)
		case a.Common:
			common = append(common, a)
		default:
			other = append(other, a)
		}
	}
	for _, group := range [][]Action{common, other, destructive} {
		if len(group) > 0 {
			groups = append(groups, group)
		}
	}
	return groups
}
