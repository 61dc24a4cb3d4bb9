package page

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// remedyButton returns the link to the page that performs a remedy. The option is empty if only the CLI can perform it.
func remedyButton(remedy fleet.Remedy) Option {
	server, cluster := "/servers/"+remedy.Target, "/clusters/"+remedy.Target
	if remedy.Target == "" {
		server, cluster = "/servers", "/clusters"
	}
	name := cmp.Or(remedy.Target, "a server")
	switch remedy.Action {
	case "server install":
		if remedy.Target == "" {
			return Option{"/install", "Install Talos…"}
		}
		return Option{"/install?" + url.Values{"server": {remedy.Target}}.Encode(), "Install Talos on " + name + "…"}
	case "server adopt":
		return Option{server + "#at-adopt", "Take over " + name + "…"}
	case "cluster adopt":
		return Option{cluster + "/adopt", "Take over its nodes…"}
	case "server assign":
		if remedy.IsUnassign() {
			return Option{server + "#at-release", "Take " + name + " out of its cluster…"}
		}
		return Option{server + "#at-assign", "Change the assignment of " + name + "…"}
	case "server rescue":
		return Option{server + "#at-rescue", "Boot the rescue system of " + name + "…"}
	case "server recover-uuid":
		return Option{server + "#at-recover-uuid", "Give Talos its UUID back…"}
	case "server probe":
		return Option{server + "#at-probe", "Check what answers there…"}
	case "server show", "server boot":
		return Option{server, "To " + name}
	case "server sync", "account check":
		return Option{"/accounts", "To the accounts"}
	case "cluster endpoint":
		return Option{cluster + "/settings", "Change the endpoint…"}
	case "cluster update":
		return Option{cluster + "/settings", "Change the cluster…"}
	case "cluster create":
		return Option{"/clusters", "To the clusters"}
	case "cluster health":
		return Option{cluster + "/nodes", "Ask the nodes"}
	case "schematic create":
		return Option{"/schematics/new", "Make a schematic…"}
	case "schematic show", "schematic extensions":
		return Option{"/schematics", "To the schematics"}
	case "config list":
		return Option{"/configs", "To the configs"}
	case "config modernise":
		return Option{"/modernise", "Update old patches…"}
	case "ssh-key show":
		return Option{"/accounts#ssh-key", "Show the public key"}
	case "operation skip":
		return Option{"/operations/" + remedy.Target + "#at-skip", "Skip this step…"}
	case "operation show", "operation retry", "operation cancel":
		return Option{"/operations/" + remedy.Target, "To that operation"}
	case "operation list":
		return Option{"/operations", "To the operations"}
	}

	return verbRemedyButton(remedy)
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

// HintPiece is a part of a hint: either text or a command that has no equivalent in the UI.
type HintPiece struct{ Text, Command string }

// SplitHint splits the hint of a stopped operation for display. It replaces each command that has a button with the button's label.
func SplitHint(op fleet.Operation) (all []HintPiece) {
	rest := Capitalize(op.Hint)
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

// verbRemedyButton returns the link to the generated form of the verb that the remedy runs, or an empty option.
func verbRemedyButton(remedy fleet.Remedy) Option {
	for _, v := range verb.All() {
		if v.Command() != remedy.Action || v.HandWritten || remedy.Target == "" {
			continue
		}
		page := "/servers/" + remedy.Target
		if v.Target() == verb.Cluster {
			page = "/clusters/" + remedy.Target + "/settings"
		}
		return Option{page + "#at-" + v.Name(), v.TitleWithTarget(v.Title, remedy.Target) + "…"}
	}
	return Option{}
}
