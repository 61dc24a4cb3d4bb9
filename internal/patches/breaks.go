package patches

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Breaks is why a change is refused: the servers whose configs could not be rendered with it. It is the cause of a
// fleet.Error.
type Breaks struct {
	What   string // is changed: "config base"
	Of     int    // so many servers would have been changed
	Groups []BrokenGroup
}

// BrokenGroup are servers that break for the same reason.
type BrokenGroup struct {
	Servers []string              // names
	Reason  string                // names patch, line and field
	Hint    string                // what to write instead; may be empty
	Ways    []fleet.Remedy        // on, as Hint has them
	Places  []fleet.PatchLocation // that Reason names

	runs bool // the nodes run, and would not survive it
}

// Servers counts the servers that would break.
func (b *Breaks) Servers() (n int) {
	for _, g := range b.Groups {
		n += len(g.Servers)
	}
	return n
}

// places are those that the text names.
func (b *Breaks) places() (all []fleet.PatchLocation) {
	for _, g := range b.Groups[:min(reasonsShown, len(b.Groups))] {
		all = append(all, g.Places...)
	}
	return all
}

const (
	namesShown   = 5
	reasonsShown = 4
)

// Error names some servers and reasons, and how many more there are.
func (b *Breaks) Error() string {
	var out strings.Builder
	n := b.Servers()
	switch {
	case n == 1:
		fmt.Fprintf(&out, "%s would break server %s: %s", b.What, b.Groups[0].Servers[0], b.Groups[0].Reason)
		return out.String()
	case n == b.Of:
		fmt.Fprintf(&out, "%s would break all %d servers that use it", b.What, n)
	default:
		fmt.Fprintf(&out, "%s would break %d of %d servers", b.What, n, b.Of)
	}
	for i, g := range b.Groups {
		if i == reasonsShown {
			fmt.Fprintf(&out, "; %d more reasons", len(b.Groups)-i)
			break
		}
		out.WriteString([]string{": ", "; "}[min(i, 1)])
		out.WriteString(fleet.JoinTruncated(g.Servers, namesShown) + ": " + g.Reason)
	}
	return out.String()
}

// group puts servers that break for the same reason together, the largest group first.
func group(t *Trial, broken []tried, errs []error) []BrokenGroup {
	var groups []BrokenGroup
	at := map[string]int{}
	for i, s := range broken {
		cause := t.explainKept(errs[i])
		raw := reasonOf(s, cause)
		k, ok := at[raw]
		if !ok {
			k = len(groups)
			at[raw] = k
			c, _ := t.after.cluster(s.is.Assignment.ClusterID)
			err := t.hide(c, cause)
			advice := fleet.AdviceOf(err)
			groups = append(groups, BrokenGroup{Reason: reasonOf(s, err), Hint: advice.Text, Ways: advice.Remedies, Places: fleet.LocationsOf(err), runs: errors.Is(err, errNodeRuns)})
		}
		groups[k].Servers = append(groups[k].Servers, s.is.Name)
	}
	slices.SortStableFunc(groups, func(a, b BrokenGroup) int { return cmp.Compare(len(b.Servers), len(a.Servers)) })
	for i, g := range groups {
		slices.SortFunc(g.Servers, fleet.CompareNames)
		if len(g.Servers) > 1 {
			groups[i].Places = ofEach(g.Places)
		}
	}
	return groups
}

// ofEach are places of one server as those of several: a patch of a server is another one on each.
func ofEach(places []fleet.PatchLocation) []fleet.PatchLocation {
	all := slices.Clone(places)
	for i := range all {
		if all[i].Layer.Scope == fleet.ScopeServer {
			all[i].Layer.Owner = ""
		}
	}
	return all
}

// reasonOf is an error about a server, said so that it is the same for all servers that it is the same for.
func reasonOf(s tried, err error) string {
	text := strings.TrimPrefix(err.Error(), "server "+s.is.Name+": ")
	return strings.ReplaceAll(text, "server "+s.is.Name+", patch ", "the server's patch ")
}

// breaks is the error for a person.
func breaks(t *Trial, broken []tried, errs []error) error {
	if t.alone && len(broken) == 1 {
		c, _ := t.after.cluster(broken[0].is.Assignment.ClusterID)
		return orDraft(t.hide(c, errs[0]))
	}
	b := &Breaks{What: t.what, Of: len(t.servers), Groups: group(t, broken, errs)}
	err := fleet.Errorf(fleet.Invalid, "%w", b).WithHint("%s", fleet.Advice{Text: b.Groups[0].Hint, Remedies: b.Groups[0].Ways}).WithLocations(b.places()...)
	if t.final {
		return err
	}
	return orDraft(err)
}

// orDraft adds to what somebody may do about an error that a draft would be kept.
func orDraft(err error) error {
	const draft = "or save it as a draft: it has no effect until you publish it"
	e := fleet.Errorf(fleet.KindOf(err), "%w", err)
	advice := fleet.AdviceOf(err)
	advice.Text = cmp.Or(advice.Text, "correct it")
	return e.WithHint("%s; %s", advice, draft)
}
