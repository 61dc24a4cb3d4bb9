package home

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/condition"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/patches"
	"github.com/talos-manager/talos-manager/internal/store"
	"github.com/talos-manager/talos-manager/internal/web/page"
	"github.com/talos-manager/talos-manager/internal/web/progress"
	"github.com/talos-manager/talos-manager/internal/web/records"
)

// need is something that needs a person.
type need struct {
	Status page.Status
	Title  string
	Href   string
	Next   string // what to do
	Since  time.Time
}

// id keeps the focus with a need when others come and go.
func (n need) id() string { return "need-" + page.HashKey([]string{n.Href, n.Title, n.Status.Label}) }

// needWay is the button that deals with operations from the overview.
type needWay struct {
	Retry  []progress.StopRow // those that it takes up again
	Answer string             // what the link that leads to it says
	To     string             // where that link leads, if not to the need's own address
}

// needs gathers what waits for a person, the most urgent first.
func (s *Site) needs(r *http.Request, d *overviewData, briefs []store.ServerBrief, accounts []fleet.Account) error {
	ctx := r.Context()
	asked, err := s.operationNeeds(ctx, d)
	if err != nil {
		return err
	}

	configs, tried, err := s.configNeeds(r, briefs)
	if err != nil {
		return err
	}
	spent, err := s.budgetNeeds(ctx, accounts)
	if err != nil {
		return err
	}

	d.Untried = !tried
	for _, kind := range []struct {
		needs []need
		all   string // where all of them are
	}{
		{asked, "/operations"},
		{lostNeeds(d), records.ServerFilter{State: string(condition.NotReady)}.URL()},
		{troubleNeeds(d), "/clusters"},
		{accountNeeds(accounts), "/accounts"},
		{spent, "/accounts"},
		{alike(goneNeeds(briefs), problemAddress(fleet.ProblemGone)), problemAddress(fleet.ProblemGone)},
		{alike(uuidNeeds(briefs), problemAddress(fleet.ProblemUUID)), problemAddress(fleet.ProblemUUID)},
		{configs, "/configs"},
		{alike(differingNeeds(briefs), problemAddress(fleet.ProblemConfig)), problemAddress(fleet.ProblemConfig)},
		{alike(waitingNeeds(briefs), problemAddress(fleet.ProblemReboot)), problemAddress(fleet.ProblemReboot)},
		{alike(draftNeeds(briefs), problemAddress(fleet.ProblemDraft)), problemAddress(fleet.ProblemDraft)},
	} {
		d.Needs = append(d.Needs, few(kind.needs, kind.all)...)
	}

	return nil
}

func problemAddress(p fleet.ServerProblem) string {
	return records.ServerFilter{Problem: string(p)}.URL()
}

// alikeShown is how many servers with one trouble have a line each.
const alikeShown = 2

// alike makes one line of many servers that have the same trouble.
func alike(all []need, where string) []need {
	if len(all) <= alikeShown {
		return all
	}
	one := all[0]
	one.Status.Detail = all[0].Title + ", " + all[1].Title + " and " + strconv.Itoa(len(all)-alikeShown) + " more"
	one.Title, one.Href = page.FormatCount(len(all), "server"), where
	return []need{one}
}

// few keeps the first of many needs of one kind, and says how many more there are, and where.
func few(all []need, where string) []need {
	if len(all) <= overviewNeeds {
		return all
	}
	more := need{Status: all[0].Status, Title: fmt.Sprintf("%d more like these", len(all)-overviewNeeds), Href: where, Next: "All of them are there"}
	more.Status.Detail = ""
	return append(all[:overviewNeeds:overviewNeeds], more)
}

// operationNeeds are questions, and failures nobody has dealt with: those that are alike are one.
func (s *Site) operationNeeds(ctx context.Context, shown *overviewData) ([]need, error) {
	stops, err := s.Operations.StopGroups(ctx, "")
	if err != nil {
		return nil, err
	}
	all, err := s.ops.LoadStops(ctx, stops[:min(len(stops), overviewNeeds+1)], "/")
	out := make([]need, 0, len(all))
	shown.Ways = map[string]needWay{}

	for _, d := range all {
		op := d.Run.Op
		n := need{Status: page.OperationStatus(op), Since: progress.StoppedAt(op), Title: page.KindTitle(op.Kind) + " on " + d.Run.Recovery.Name, Href: "/operations/" + op.ID, Next: "Answer the question, or cancel"}
		way := needWay{Answer: "Answer"}
		if op.ServerID == "" {
			n.Title = page.KindTitle(op.Kind) + " of " + d.Run.Recovery.Name
		}
		if d.IsGroup() {
			n.Title, n.Href, way.Answer = d.Title(), d.Href(), "Look, and answer all "+strconv.Itoa(len(d.Rows))
		}
		if op.State == fleet.Failed {
			n.Next, way = "Look at the step it stopped at, then retry", needWay{Retry: d.Rows}
		}
		shown.Ways[n.Href] = way
		out = append(out, n)
	}

	return out, err
}

// lostNeeds are nodes that were Ready: one line for each cluster.
func lostNeeds(d *overviewData) (out []need) {
	for _, c := range d.Clusters {
		lost := c.Lost
		if len(lost) == 0 {
			continue
		}
		n := need{Status: lost[0].Status, Title: lost[0].Name + " of " + c.Name, Href: "/servers/" + lost[0].ID, Since: lost[0].Since, Next: "Ask the nodes what is wrong"}
		if len(lost) > 1 {
			n.Title, n.Href = page.FormatCount(len(lost), "node")+" of "+c.Name, records.ServerFilter{Cluster: c.ID, State: string(condition.NotReady)}.URL()
			n.Status.Detail = lostNames(lost)
		}
		d.Ways[n.Href] = needWay{Answer: "Ask the nodes", To: "/clusters/" + c.ID + "/nodes?ask=now"}
		out = append(out, n)
	}
	return out
}

// troubleNeeds are what else is not well with clusters: one line for each.
func troubleNeeds(d *overviewData) (out []need) {
	for _, c := range d.Clusters {
		all := slices.DeleteFunc(slices.Clone(d.standing.Faults(c.ID)), c.tellsOf)
		if len(all) == 0 {
			continue
		}
		first := all[0]
		n := need{
			Status: page.Status{Tone: page.Attention, Label: "Trouble", Detail: first.String()}, Title: c.Name,
			Href: "/clusters/" + c.ID + "/health", Since: first.Since, Next: "See since when, and what helps",
		}
		if first.Urgent {
			n.Status.Tone, n.Status.Label = page.Broken, "Urgent"
		}
		if len(all) > 1 {
			n.Status.Detail += ", and " + strconv.Itoa(len(all)-1) + " more"
		}
		d.Ways[n.Href] = needWay{Answer: "What is wrong"}
		out = append(out, n)
	}
	return out
}

// tellsOf says whether a trouble is only that a node is lost, which has a line already.
func (c clusterCapacity) tellsOf(t fleet.Fault) bool {
	return (t.Check == fleet.FaultNode || t.Check == fleet.FaultTalos) && slices.ContainsFunc(c.Lost, func(n lostNode) bool { return n.ID == t.ServerID })
}

// lostNames names the first of several nodes, and says what is wrong with all of them, if that is the same.
func lostNames(lost []lostNode) string {
	var called []string
	why := lost[0].Status.Detail
	for i, n := range lost {
		if i < alikeShown {
			called = append(called, n.Name)
		}
		if n.Status.Detail != why {
			why = ""
		}
	}
	text := strings.Join(called, ", ")
	if more := len(lost) - alikeShown; more > 0 {
		text += " and " + strconv.Itoa(more) + " more"
	}
	if why != "" {
		return why + ": " + text
	}
	return "Among them " + text
}

func accountNeeds(accounts []fleet.Account) (out []need) {
	for _, a := range accounts {
		if a.Problem != "" {
			out = append(out, need{Status: records.AccountStatus(a), Title: "Account " + a.Name, Href: "/accounts", Next: "Check the credentials"})
		}
	}
	return out
}

// goneNeeds are servers of clusters that their provider has taken back, or will.
func goneNeeds(briefs []store.ServerBrief) (out []need) {
	for _, v := range briefs {
		switch {
		case v.ClusterID == "":
		case v.Missing:
			out = append(out, need{page.Status{Tone: page.Attention, Label: "Missing", Detail: "Its account does not list it any more, and it belongs to a cluster"}, v.Name, "/servers/" + v.ID, "Take it out of its cluster, or find out who gave it back", v.MissingAt})
		case v.Cancelled:
			out = append(out, need{page.Status{Tone: page.Attention, Label: "Cancelled", Detail: "It was cancelled at its provider, and belongs to a cluster"}, v.Name, "/servers/" + v.ID, "Put another in its place before it is switched off", time.Time{}})
		}
	}
	return out
}

// differingNeeds are nodes that run another machine config than the settings make.
func differingNeeds(briefs []store.ServerBrief) (out []need) {
	for _, v := range briefs {
		if v.DriftedFields > 0 && !v.PendingReboot.Staged {
			out = append(out, need{page.Status{Tone: page.Attention, Label: "Config", Detail: "It runs another machine config than the settings make"}, v.Name, "/servers/" + v.ID + "/config?running=true", "Look what differs, then apply it", v.DriftedSince})
		}
	}
	return out
}

// waitingNeeds are nodes with settings that they do not follow before their next boot.
func waitingNeeds(briefs []store.ServerBrief) (out []need) {
	for _, v := range briefs {
		if v.PendingReboot.IsPending() {
			out = append(out, need{page.Status{Tone: page.Attention, Label: "Reboot", Detail: "It has settings that take effect with its next reboot: " + v.PendingReboot.Summary()}, v.Name, "/servers/" + v.ID + "#at-reboot", "Reboot it when that suits you", v.PendingReboot.Since})
		}
	}
	return out
}

// draftNeeds are servers whose assignment is a draft.
func draftNeeds(briefs []store.ServerBrief) (out []need) {
	for _, v := range briefs {
		if v.Draft && v.ClusterID != "" {
			out = append(out, need{page.Status{Tone: page.Attention, Label: "Draft", Detail: "Its assignment is a draft. Publish it before you install"}, v.Name, "/servers/" + v.ID, "Assign it again", time.Time{}})
		}
	}
	return out
}

// uuidNeeds are UUIDs that tell no machines apart: of servers that are still to be installed, and those that two have.
func uuidNeeds(briefs []store.ServerBrief) (out []need) {
	same := map[string][]store.ServerBrief{}
	for _, v := range briefs {
		if v.Missing || !v.HasFacts {
			continue
		}
		if err := fleet.CheckUUID(v.Name, v.UUID); err != nil {
			if v.State == fleet.Known || v.State == fleet.Broken {
				out = append(out, need{page.Status{Tone: page.Attention, Label: "UUID", Detail: err.Error()}, v.Name, "/servers/" + v.ID, "The mail to Hetzner is on its page; or have Talos given another UUID", time.Time{}})
			}
			continue
		}
		same[strings.ToLower(v.UUID)] = append(same[strings.ToLower(v.UUID)], v)
	}

	for _, v := range briefs { // in their order
		all := same[strings.ToLower(v.UUID)]
		if len(all) < 2 || all[0].ID != v.ID {
			continue
		}
		called := make([]string, len(all))
		for i, o := range all {
			called[i] = o.Name
		}
		out = append(out, need{
			page.Status{Tone: page.Attention, Label: "UUID", Detail: "They have the same UUID " + v.UUID + ": a machine that asks for its config cannot be told from the others by it"},
			strings.Join(called, ", "), "/servers/" + v.ID, "Install with its own UUID, or ask Hetzner to correct it",
			time.Time{},
		})
	}

	return out
}

// budgetNeeds are restarts, or other scarce calls, that an account has none of for a while.
func (s *Site) budgetNeeds(ctx context.Context, accounts []fleet.Account) ([]need, error) {
	var out []need
	for _, a := range accounts {
		if a.Provider == fleet.Manual || a.Problem != "" {
			continue
		}
		budgets, err := s.Manager.Budgets(ctx, a.ID)
		if err != nil {
			return nil, err
		}
		for _, b := range budgets {
			if b.Remaining() > 0 {
				continue
			}
			detail := fmt.Sprintf("%s: all %d are used", b.Description, b.Limit.Calls)
			if !b.RefilledAt.IsZero() {
				detail += "; all are back at " + page.FormatDateTime(b.RefilledAt) + " UTC"
			}
			out = append(out, need{page.Status{Tone: page.Attention, Label: "Budget used up", Detail: detail}, "Account " + a.Name, "/accounts", "Installs and restarts wait until then by themselves", time.Time{}})
		}
	}
	return out, nil
}

// configTrial keeps which machine configs could not be made, and of which records that was.
type configTrial struct {
	mu     sync.Mutex
	tried  bool
	of     store.Version
	groups []patches.BrokenGroup
}

// triedAtOnce is how many machine configs are made while a page waits; more are made for its stream.
const triedAtOnce = 50

// configNeeds are servers whose machine config cannot be made. Trying takes long for many: the stream of the page does
// it, or somebody who asks for it; tried is false while nobody has since the records changed.
func (s *Site) configNeeds(r *http.Request, briefs []store.ServerBrief) (out []need, tried bool, err error) {
	assigned := 0
	for _, v := range briefs {
		if v.ClusterID != "" {
			assigned++
		}
	}

	if assigned == 0 {
		return nil, true, nil
	}
	now, err := s.Store.Version(r.Context())
	if err != nil {
		return nil, false, err
	}

	patient := assigned <= triedAtOnce || strings.HasPrefix(r.URL.Path, page.LivePrefix+"/") || r.URL.Query().Get("configs") == "try"
	t := s.configs
	if patient {
		t.mu.Lock()
	} else if !t.mu.TryLock() {
		return nil, false, nil // somebody is at it
	}
	defer t.mu.Unlock()

	if patient && (!t.tried || t.of != now) {
		if t.groups, err = s.Manager.BrokenConfigs(r.Context()); err != nil {
			return nil, false, err
		}
		t.tried, t.of = true, now
	}

	for _, g := range t.groups {
		what := page.FormatCount(len(g.Servers), "server")
		if len(g.Servers) == 1 {
			what = g.Servers[0]
		}
		out = append(out, need{page.Status{Tone: page.Broken, Label: "Config", Detail: g.Reason}, "Machine config of " + what, "/servers?" + url.Values{"search": {g.Servers[0]}}.Encode(), nextOf(g), time.Time{}})
	}
	return out, t.tried && t.of == now, nil
}

func nextOf(g patches.BrokenGroup) string {
	if g.Hint != "" {
		return page.Capitalize(g.Hint)
	}
	return "Correct the patch: an install would be refused"
}
