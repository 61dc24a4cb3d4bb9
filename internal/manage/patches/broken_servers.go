package patches

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// BrokenServersError lists the servers whose configs would fail to render after a change. It is wrapped in a fleet.Error.
type BrokenServersError struct {
	Subject string // the thing being changed, such as "config base"
	Total   int    // number of servers that the change affects
	Groups  []BrokenGroup
}

// BrokenGroup is a group of servers that fail for the same reason.
type BrokenGroup struct {
	Servers   []string              // as fleet.Server.Ref names them
	Reason    string                // names the patch, line and field
	Hint      string                // suggested fix; may be empty
	Remedies  []fleet.Remedy        // the next steps that Hint mentions
	Locations []fleet.PatchLocation // the locations that Reason mentions

	harmsRunningNodes bool // the nodes are running and would not survive the change
}

func (b *BrokenServersError) ServerCount() (n int) {
	for _, g := range b.Groups {
		n += len(g.Servers)
	}
	return n
}

// shownLocations returns the locations that Error mentions.
func (b *BrokenServersError) shownLocations() (all []fleet.PatchLocation) {
	for _, g := range b.Groups[:min(maxReasonsShown, len(b.Groups))] {
		all = append(all, g.Locations...)
	}
	return all
}

const (
	maxNamesShown   = 5
	maxReasonsShown = 4
)

// Error lists the first servers and reasons, and counts the rest.
func (b *BrokenServersError) Error() string {
	var out strings.Builder
	n := b.ServerCount()
	switch {
	case n == 1:
		fmt.Fprintf(&out, "%s would break server %s: %s", b.Subject, b.Groups[0].Servers[0], b.Groups[0].Reason)
		return out.String()
	case n == b.Total:
		fmt.Fprintf(&out, "%s would break all %d servers that use it", b.Subject, n)
	default:
		fmt.Fprintf(&out, "%s would break %d of %d servers", b.Subject, n, b.Total)
	}
	for i, g := range b.Groups {
		if i == maxReasonsShown {
			fmt.Fprintf(&out, "; %d more reasons", len(b.Groups)-i)
			break
		}
		out.WriteString([]string{": ", "; "}[min(i, 1)])
		out.WriteString(fleet.JoinTruncated(g.Servers, maxNamesShown) + ": " + g.Reason)
	}
	return out.String()
}

// groupByReason groups servers that fail for the same reason, largest group first.
func groupByReason(t *Trial, broken []trialServer, errs []error) []BrokenGroup {
	var groups []BrokenGroup
	indexByReason := map[string]int{}
	for i, s := range broken {
		cause := t.explainUnmigrated(errs[i])
		raw := serverNeutralReason(s, cause)
		k, ok := indexByReason[raw]
		if !ok {
			k = len(groups)
			indexByReason[raw] = k
			c, _ := t.after.cluster(s.after.Assignment.ClusterID)
			err := t.redactError(c, cause)
			advice := fleet.AdviceOf(err)
			groups = append(groups, BrokenGroup{Reason: serverNeutralReason(s, err), Hint: advice.Text, Remedies: advice.Remedies, Locations: fleet.LocationsOf(err), harmsRunningNodes: errors.Is(err, errNodeRunning)})
		}
		groups[k].Servers = append(groups[k].Servers, s.after.Ref())
	}
	slices.SortStableFunc(groups, func(a, b BrokenGroup) int { return cmp.Compare(len(b.Servers), len(a.Servers)) })
	for i, g := range groups {
		slices.SortFunc(g.Servers, fleet.CompareNames)
		if len(g.Servers) > 1 {
			groups[i].Locations = withoutServerOwner(g.Locations)
		}
	}
	return groups
}

// withoutServerOwner clears the owner of server-scoped locations, because each server in a group has its own patch.
func withoutServerOwner(locations []fleet.PatchLocation) []fleet.PatchLocation {
	all := slices.Clone(locations)
	for i := range all {
		if all[i].Layer.Scope == fleet.ScopeServer {
			all[i].Layer.Owner = ""
		}
	}
	return all
}

// serverNeutralReason returns the text of err without the server's name, so that equal failures compare equal.
func serverNeutralReason(s trialServer, err error) string {
	text := strings.TrimPrefix(err.Error(), "server "+s.after.Name+": ")
	return strings.ReplaceAll(text, "server "+s.after.Name+", patch ", "the server's patch ")
}

// newBrokenServersError returns the redacted error for users. A trial of a single server returns that server's own error.
func newBrokenServersError(t *Trial, broken []trialServer, errs []error) error {
	if t.singleServer && len(broken) == 1 {
		c, _ := t.after.cluster(broken[0].after.Assignment.ClusterID)
		return t.offerDraft(t.redactError(c, errs[0]))
	}
	b := &BrokenServersError{Subject: t.subject, Total: len(t.servers), Groups: groupByReason(t, broken, errs)}
	return t.offerDraft(fleet.Errorf(fleet.Invalid, "%w", b).WithHint("%s", fleet.Advice{Text: b.Groups[0].Hint, Remedies: b.Groups[0].Remedies}).WithLocations(b.shownLocations()...))
}

// offerDraft is like withDraftHint, unless the change cannot be saved as a draft.
func (t *Trial) offerDraft(err error) error {
	if t.noDraft {
		return err
	}
	return withDraftHint(err)
}

// withDraftHint extends the hint of err with the option to save a draft.
func withDraftHint(err error) error {
	const draft = "or save it as a draft: it has no effect until you publish it"
	e := fleet.Errorf(fleet.KindOf(err), "%w", err)
	advice := fleet.AdviceOf(err)
	advice.Text = cmp.Or(advice.Text, "correct it")
	return e.WithHint("%s; %s", advice, draft)
}
