package page

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/verb"
)

// buttonOf is where a page does what a way on has a command for; an empty option where only a terminal can.
func buttonOf(w fleet.Remedy) Option {
	server, cluster := "/servers/"+w.Target, "/clusters/"+w.Target
	if w.Target == "" {
		server, cluster = "/servers", "/clusters"
	}
	name := cmp.Or(w.Target, "a server")
	switch w.Action {
	case "server install":
		if w.Target == "" {
			return Option{"/install", "Install Talos…"}
		}
		return Option{"/install?" + url.Values{"server": {w.Target}}.Encode(), "Install Talos on " + name + "…"}
	case "server adopt":
		return Option{server + "#at-adopt", "Take over " + name + "…"}
	case "cluster adopt":
		return Option{cluster + "/adopt", "Take over its nodes…"}
	case "server assign":
		if w.IsUnassign() {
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
		return Option{"/operations/" + w.Target + "#at-skip", "Skip this step…"}
	case "operation show", "operation retry", "operation cancel":
		return Option{"/operations/" + w.Target, "To that operation"}
	case "operation list":
		return Option{"/operations", "To the operations"}
	}

	return describedRemedy(w)
}

// ButtonsOf are the pages that ways on lead to, each once.
func ButtonsOf(ways []fleet.Remedy) (all []Option) {
	for _, w := range ways {
		if o := buttonOf(w); o.Value != "" && !slices.Contains(all, o) {
			all = append(all, o)
		}
	}
	return all
}

// HintPiece is a piece of a hint: words, or a command that only a terminal takes.
type HintPiece struct{ Words, Command string }

// Advised is the hint of a stopped operation for a page: a command that has a button there is called as the button is.
func Advised(op fleet.Operation) (all []HintPiece) {
	rest := Upper(op.Hint)
	for _, w := range op.Cause.Remedies {
		before, after, found := strings.Cut(rest, w.Command)
		if !found {
			continue
		}
		if strings.HasSuffix(before, "`") && strings.HasPrefix(after, "`") {
			before, after = before[:len(before)-1], after[1:]
		}
		piece := HintPiece{Words: Quoted(strings.TrimSuffix(buttonOf(w).Name, "…"))}
		if w.Action == "operation retry" && w.Target == op.ID {
			piece.Words = Quoted("Retry")
		} else if buttonOf(w).Value == "" {
			piece = HintPiece{Command: w.Command}
		}
		all, rest = append(all, HintPiece{Words: before}, piece), after
	}
	return append(all, HintPiece{Words: rest})
}

// WaysOf are the ways on from where an operation stopped, but to take it up again: that is the box's own button.
func WaysOf(op fleet.Operation) []fleet.Remedy {
	ways := op.Cause.Remedies
	if op.Cause.Empty() {
		ways = waysOfEarlierRelease(op.Hint)
	}
	return slices.DeleteFunc(slices.Clone(ways), func(w fleet.Remedy) bool { return w.Action == "operation retry" && w.Target == op.ID })
}

// describedRemedy is the form for a command of such an operation, an empty option if it is none.
func describedRemedy(w fleet.Remedy) Option {
	for _, v := range verb.All() {
		if v.Command() != w.Action || v.HandWritten || w.Target == "" {
			continue
		}
		page := "/servers/" + w.Target
		if v.Target() == verb.Cluster {
			page = "/clusters/" + w.Target + "/settings"
		}
		return Option{page + "#at-" + v.Name(), v.Phrase(v.Title, w.Target) + "…"}
	}
	return Option{}
}
