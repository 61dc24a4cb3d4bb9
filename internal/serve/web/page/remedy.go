package page

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// RemedyAction returns the action that applies a remedy, with the advised options filled in. It reports false if no page can
// apply it, or if the viewer may not.
func RemedyAction(ctx context.Context, remedy condition.Remedy) (Action, bool) {
	a, ok := remedyAction(remedy)
	return a, ok && whomToAskFor(ctx, remedy.Remedy) == ""
}

// whomToAskFor is WhomToAsk for the page or button of a remedy.
func whomToAskFor(ctx context.Context, remedy fleet.Remedy) string {
	if hasAllRights(ctx) {
		return ""
	}
	if a, ok := actionOfRemedy(remedy); ok {
		return WhomToAsk(ctx, a.rule, a.targetURL(remedy.Target))
	}
	switch address := remedyPage(remedy).Value; {
	case address == "":
		return ""
	case remedy.Action == "operation retry" || remedy.Action == "operation skip":
		return WhomToAskToContinue(ctx, remedy.Target)
	case remedy.Action == "node service":
		return WhomToAsk(ctx, "change-node-service", address)
	case remedy.Action == "cluster update":
		return WhomToAsk(ctx, "update-cluster", address)
	default:
		_, e := memoOf(ctx).resolve(http.MethodGet, address)
		return WhomToAsk(ctx, e.action, address)
	}
}

// whomToAskToAnswer returns "" unless c is a question that the viewer may read, but not answer.
func whomToAskToAnswer(ctx context.Context, c condition.Cause) string {
	if c.Kind != condition.KindQuestion {
		return ""
	}
	return WhomToAskToContinue(ctx, c.Remedies[0].Target)
}

// targetURL returns a page of a's server or cluster. The wizard has its server only in the query, which decides no rights.
func (a Action) targetURL(ref string) string {
	if strings.HasPrefix(a.Href, "/install") {
		return "/servers/" + url.PathEscape(ref)
	}
	return a.Href
}

func remedyAction(remedy condition.Remedy) (Action, bool) {
	a, ok := actionOfRemedy(remedy.Remedy)
	if !ok {
		link := remedyPage(remedy.Remedy)
		a = Action{Command: remedy.Action, Label: cmp.Or(remedy.Label, link.Name), Title: link.Name, Href: link.Value}
		if remedy.Action == "node service" && slices.Equal(remedy.Args, []string{"restart", "kubelet"}) { // pods keep running
			a.Href, a.Immediate = a.Href+"?do=restart&service=kubelet", true
		}
		return a, link.Value != ""
	}

	switch v, _ := verb.ByCommand(remedy.Action); {
	case len(remedy.Servers) < 2:
	case !v.Page.Several || v.IsPower() && !a.Immediate:
		remedy.Label = a.Title // the page is for the first server only
	default:
		query := v.ParseArgs(remedy.Args)
		query["server"] = remedy.Servers
		a.Href = WithQuery("/"+v.Path(), query)
	}
	a.Label, a.LosesData = cmp.Or(strings.TrimSuffix(remedy.Label, "…"), a.Title), a.LosesData || remedy.LosesData
	if !a.Immediate && a.Command != "node logs" {
		a.Label += "…"
	}
	return a, true
}

// actionOfRemedy returns the action whose command a remedy runs. The remedy's author has checked that it applies.
func actionOfRemedy(remedy fleet.Remedy) (Action, bool) {
	if remedy.Target == "" {
		return Action{}, false
	}
	command := remedy.Action
	if remedy.IsUnassign() {
		command = releaseCommand
	}
	offers := offersFor(Subject{
		Server:  &fleet.Server{ID: remedy.Target, Name: remedy.Target, Assignment: fleet.Assignment{ClusterID: "any"}},
		Cluster: &fleet.Cluster{ID: remedy.Target, Name: remedy.Target},
	})
	i := slices.IndexFunc(offers, func(o offer) bool { return o.Command == command })
	if i < 0 {
		return Action{}, false
	}

	a := offers[i].Action
	if command == "node logs" && len(remedy.Args) > 0 {
		a.Href = WithQuery(a.Href, url.Values{"log": remedy.Args[:1]})
	}
	if command == "server install" && slices.Contains(remedy.Args, "--delivery") {
		a.Title, a.Href = "Reinstall and push the config", WithQuery("/install/plan", url.Values{
			"server": {remedy.Target}, "delivery": {string(fleet.Push)}, "staticNetwork": {TrueOrEmpty(slices.Contains(remedy.Args, "--static-network"))},
		})
	}
	if v, ok := verb.ByCommand(command); ok && !v.HandWritten {
		options := v.ParseArgs(remedy.Args)
		a.Href = ActionURL(v, remedy.Target, options)
		if slices.Contains(remedy.Args, "--identity") { // the key comes first
			a.Title, a.Href = "Restore a backup", RestoreBackupURL(remedy.Target, options)
		}
		if v.IsPower() && options.Get("state") != "on" {
			a.Title, a.Immediate = v.Heading(remedy.Target), false
		}
	}
	return a, true
}

// remedyButton returns the link to the page that performs a remedy. The option is empty if only the CLI can perform it.
func remedyButton(remedy fleet.Remedy) Option {
	if a, ok := actionOfRemedy(remedy); ok {
		return Option{a.Href, a.Title + "…"}
	}
	return remedyPage(remedy)
}

// remedyPage returns the link for a remedy that is not an action of one server or cluster.
func remedyPage(remedy fleet.Remedy) Option {
	server, cluster := "/servers/"+remedy.Target, "/clusters/"+remedy.Target
	if remedy.Target == "" {
		server, cluster = "/servers", "/clusters"
	}
	switch remedy.Action {
	case "server install":
		return Option{"/install", "Install Talos…"}
	case "server show", "server assign", "server rescue":
		return Option{server, "View " + cmp.Or(remedy.Target, "servers")}
	case "server list":
		flags := parseFlags(remedy.Args)
		return Option{WithQuery("/servers", url.Values{"problem": flags["problem"], "state": flags["state"]}), "View servers"}
	case "node service", "node services":
		return Option{server + "/services", "View services"}
	case "server sync", "account check", "account rotate":
		return Option{"/accounts", "View providers"}
	case "cluster health", "cluster show":
		return Option{cluster, "View " + cmp.Or(remedy.Target, "clusters")}
	case "cluster create":
		return Option{"/clusters", "View clusters"}
	case "cluster adopt":
		return Option{"/clusters/adopt", "Adopt cluster…"}
	case "cluster update":
		return Option{cluster + "/settings", "Edit cluster…"}
	case "etcd status", "etcd members", "etcd alarms", "etcd remove":
		return Option{cluster + "/settings#cluster-etcd", "View etcd members"}
	case "addon list", "addon install", "addon upgrade", "addon remove", "addon detach":
		if len(remedy.Args) == 0 {
			return Option{cluster + "/addons", "View add-ons"}
		}
		action, name := strings.TrimPrefix(remedy.Action, "addon "), remedy.Args[0]
		return Option{AddonChangeURL(remedy.Target, action, name), fleet.Capitalize(action) + " " + name + "…"}
	case "cluster firewall":
		return firewallRemedyPage(remedy)
	case "cluster backup plan", "cluster backup list":
		return Option{cluster + "/backups", "View backups"}
	case "schematic create":
		return Option{"/schematics/new", "Create a schematic…"}
	case "schematic show", "schematic extensions":
		return Option{"/schematics", "View schematics"}
	case "recipe apply":
		return Option{recipeURL(remedy), "Use recipe…"}
	case "config list":
		return Option{"/configs", "View configs"}
	case "config modernise":
		return Option{"/modernise", "Migrate patches…"}
	case "ssh-key show":
		return Option{"/accounts#ssh-key", "View public key"}
	case "operation skip":
		return Option{"/operations/" + remedy.Target + "#at-skip", "Skip this step…"}
	case "operation approve", "operation show", "operation retry", "operation cancel":
		return Option{"/operations/" + remedy.Target, "View operation"}
	case "operation list":
		return Option{"/operations", "View operations"}
	}

	return cloudRemedyPage(remedy)
}

// recipeURL returns the address of a recipe's page, filled in as the command "recipe apply" advises.
func recipeURL(remedy fleet.Remedy) string {
	query := url.Values{}
	for pair := range slices.Chunk(remedy.Args, 2) {
		query.Add(strings.TrimPrefix(pair[0], "--"), pair[len(pair)-1])
	}
	return WithQuery("/recipes/"+url.PathEscape(remedy.Target), query)
}

// RemedyLinks returns the links for the given remedies, without duplicates.
func RemedyLinks(remedies []fleet.Remedy) (all []Option) {
	for _, remedy := range remedies {
		if o := remedyButton(remedy); o.Value != "" && !slices.Contains(all, o) {
			all = append(all, o)
		}
	}
	return all
}

// AllowedRemedies returns the remedies that the viewer may apply, and whom to ask for the first of the others.
func AllowedRemedies(ctx context.Context, all []fleet.Remedy) (allowed []fleet.Remedy, ask string) {
	for _, remedy := range all {
		if whom := whomToAskFor(ctx, remedy); whom == "" {
			allowed = append(allowed, remedy)
		} else if ask == "" {
			ask = Quote(strings.TrimSuffix(remedyButton(remedy).Name, "…")) + ": " + whom
		}
	}
	return allowed, ask
}

// HintPiece is a part of a hint: either text or a command that has no equivalent in the UI.
type HintPiece struct{ Text, Command string }

// SplitHint splits the hint of a stopped operation for display. It replaces each command that has a button with the button's label.
func SplitHint(op fleet.Operation) (all []HintPiece) {
	rest := fleet.Capitalize(op.Hint)
	for _, remedy := range op.Cause.Remedies {
		before, after, found := strings.Cut(rest, remedy.Command)
		if !found {
			continue
		}
		if strings.HasSuffix(before, "`") && strings.HasPrefix(after, "`") {
			before, after = before[:len(before)-1], after[1:]
		}
		piece := HintPiece{Text: Quote(strings.TrimSuffix(remedyButton(remedy).Name, "…"))}
		if remedy.Action == "operation retry" && remedy.Target == op.ID {
			piece.Text = Quote("Retry")
		} else if remedyButton(remedy).Value == "" {
			piece = HintPiece{Command: remedy.Command}
		}
		all, rest = append(all, HintPiece{Text: before}, piece), after
	}
	return append(all, HintPiece{Text: rest})
}

// OperationRemedies returns the remedies of a stopped operation. It omits retry, which has its own button.
func OperationRemedies(op fleet.Operation) []fleet.Remedy {
	remedies := op.Cause.Remedies
	if op.Cause.Empty() {
		remedies = parseLegacyRemedies(op.Hint)
	}
	return slices.DeleteFunc(slices.Clone(remedies), func(remedy fleet.Remedy) bool { return remedy.Action == "operation retry" && remedy.Target == op.ID })
}

// RestoreBackupURL returns the page that decrypts a backup. It passes the options of verb.Recover on to that action.
func RestoreBackupURL(clusterRef string, options url.Values) string {
	return WithQuery("/clusters/"+url.PathEscape(clusterRef)+"/restore-backup", options)
}
