package page

import (
	"context"
	"net/url"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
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

	rule string // its action in the table of package rights; "" if only its address says
}

// Subject is the target of actions: a server or a cluster.
type Subject struct {
	Server   *fleet.Server
	Cluster  *fleet.Cluster
	Cordoned bool // the server's node accepts no new pods
	InRescue bool // the server's last operation left it in the rescue system
	Busy     bool // an operation runs on the server, so no other can start

	HasExtension bool // its own settings have an own extension
	HasOrder     bool // the manager has created the server, or one of the cluster
}

func (s Subject) clusterID() string {
	if s.Server != nil {
		return s.Server.Assignment.ClusterID
	}
	return s.Cluster.ID
}

// lacksArgumentOf reports whether v works on an installed extension, and the subject has none.
func (s Subject) lacksArgumentOf(v verb.Verb) bool {
	return v.TargetFlag && !s.HasExtension && v.PositionalOption().Source == verb.InstalledExtensions
}

// offer is an action, and whether it applies to its subject now.
type offer struct {
	Action
	applies bool
}

// Actions returns what the viewer may do with subject now. Menus, buttons, the palette and causes all take their actions from it.
func Actions(ctx context.Context, subject Subject) (all []Action) {
	for _, o := range offersFor(subject) {
		if o.applies && May(ctx, o.rule, subject.clusterID()) {
			all = append(all, o.Action)
		}
	}
	return all
}

// FindAction returns the action with this command, or the zero Action.
func FindAction(all []Action, command string) Action {
	if i := slices.IndexFunc(all, func(a Action) bool { return a.Command == command }); i >= 0 {
		return all[i]
	}
	return Action{}
}

// IsAllowed reports whether the viewer may take a. The results of Actions and RemedyAction have been checked already.
func (a Action) IsAllowed(ctx context.Context) bool {
	if a.Immediate {
		return a.rule != "" || MayPost(ctx, a.Href)
	}
	return a.rule != "" || MayOpen(ctx, a.Href)
}

// AsLink returns a plain link to a's page.
func (a Action) AsLink(label string) Action { return Action{Label: label, Href: a.Href, rule: a.rule} }

// offersFor returns the actions of subject, in any state and for any viewer.
func offersFor(subject Subject) (all []offer) {
	if subject.Server != nil {
		all = serverOffers(subject)
	}
	if subject.Cluster != nil {
		all = append(all, clusterOffers(subject)...)
	}
	return all
}

// ActionURL returns the address of a verb's page for the server or cluster ref. options prefill it.
func ActionURL(v verb.Verb, ref string, options url.Values) string {
	return WithQuery("/"+string(v.Target())+"s/"+url.PathEscape(ref)+"/"+v.Path(), options)
}

// AddonChangeURL returns the page that previews an action on an add-on.
func AddonChangeURL(cluster, action, name string) string {
	return WithQuery("/clusters/"+url.PathEscape(cluster)+"/addons/change", url.Values{"do": {action}, "name": {name}})
}

// WithQuery returns path with the query, if it has any values.
func WithQuery(path string, query url.Values) string {
	return strings.TrimSuffix(path+"?"+query.Encode(), "?")
}

// verbAction returns the action that opens the page of a generated verb. An operation without options or a question starts at once.
func verbAction(v verb.Verb, id, name string) Action {
	a := Action{
		Command: v.Command(), Label: v.Label() + "…", Title: v.Heading(name), Href: ActionURL(v, id, nil),
		LosesData: v.Wipes || v.Page.Dangerous, Common: v.Page.Common, Keywords: strings.Fields(v.Page.Keywords), rule: v.Action(),
	}
	if v.TargetFlag && v.PositionalOption().Source == verb.UploadedExtensions { // its first page is the upload
		a.rule = "add-extension"
	}
	if v.Target() == verb.Server && !v.HasOptions() {
		a.Label, a.Immediate = v.Label(), true
	}
	return a
}

type actionGroup struct {
	Heading string
	Actions []Action
}

// groupActions splits actions into the groups of a menu, and omits empty groups.
func groupActions(all []Action) []actionGroup {
	return slices.DeleteFunc([]actionGroup{
		{"Common", lists.Filter(all, func(a Action) bool { return a.Common && !a.LosesData })},
		{"Manage", lists.Filter(all, func(a Action) bool { return !a.Common && !a.LosesData })},
		{"Danger zone", lists.Filter(all, func(a Action) bool { return a.LosesData })},
	}, func(g actionGroup) bool { return len(g.Actions) == 0 })
}
