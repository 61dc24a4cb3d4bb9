// Package resourceplan builds and reads client.ResourcePlan, the plan of every change that buys or deletes resources.
// Features fill in its rows; term.WritePlan and page.ResourcePlan render it. It does no I/O.
package resourceplan

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// The kinds of rows, besides those of provider.ResourceKind.
const (
	Server       = "server"
	ControlPlane = "control-plane"
	Worker       = "worker"
)

// Owned is the state afterwards of a resource that another manager has created.
const Owned = "owned by this manager"

// KindOf returns the kind of a server with a role, which may be empty.
func KindOf(role fleet.Role) string {
	return cmp.Or(map[fleet.Role]string{fleet.ControlPlane: ControlPlane, fleet.Worker: Worker}[role], Server)
}

// Describe returns "cpx22 in fsn1", or "cpx22 in fsn1 or nbg1".
func Describe(serverType string, locations ...string) string {
	if where := strings.Join(locations, " or "); where != "" {
		return serverType + " in " + where
	}
	return serverType
}

// DescribeSet describes identical servers, such as "3 × cpx22 in fsn1, nbg1".
func DescribeSet(count int, serverType string, locations []string) string {
	return fmt.Sprintf("%d × %s in %s", count, serverType, strings.Join(locations, ", "))
}

// AutoRepairNote says what a node pool does with a node that is down for this long.
func AutoRepairNote(after time.Duration) string {
	return "Auto-repair: a node that is down for " + fleet.FormatDuration(after) + " is replaced, and its server deleted."
}

// Price rounds a price for a row. An unknown price stays unknown.
func Price(p fleet.Price) client.Price {
	if p == (fleet.Price{}) {
		return client.Price{}
	}
	return client.Price(p.Rounded())
}

// FormatPrice returns "7.49 EUR", "free", or "" for an unknown price.
func FormatPrice(p client.Price) string {
	if p.Net != "" && !fleet.IsAmount(p.Net) {
		return "free"
	}
	return strings.TrimSpace(p.Net + " " + p.Currency)
}

// KindTitle returns a row's kind in words.
func KindTitle(row client.ResourceChange) string {
	return strings.NewReplacer("-ip", " IP", "-", " ").Replace(row.Kind)
}

// Rows returns the rows that have an action.
func Rows(p client.ResourcePlan, action string) []client.ResourceChange {
	return lists.Filter(p.Rows, func(row client.ResourceChange) bool { return row.Action == action })
}

// Sum returns the monthly price of rows.
func Sum(rows []client.ResourceChange) (sum fleet.Price) {
	for _, row := range rows {
		if row.Monthly != (client.Price{}) {
			sum = sum.Add(fleet.Price(row.Monthly))
		}
	}
	return sum
}

// Added returns the monthly price of what a plan creates.
func Added(p client.ResourcePlan) fleet.Price {
	sum := Sum(Rows(p, client.ActionCreate))
	if sum.Net == p.Consent.Monthly.Net { // its gross price is rounded once, not in each row
		return fleet.Price(p.Consent.Monthly)
	}
	return sum
}

// Total returns the price below a plan's rows. It is zero if the plan also replaces servers: their prices change too,
// and its notes have the cost of the whole.
func Total(p client.ResourcePlan) fleet.Price {
	if len(Rows(p, client.ActionReplace)) > 0 {
		return fleet.Price{}
	}
	return Added(p)
}

// Bought returns the monthly price of what the plans create, and of the successors of what they replace.
func Bought(plans []client.ResourcePlan) fleet.Price {
	var rows []client.ResourceChange
	for _, p := range plans {
		rows = slices.Concat(rows, Rows(p, client.ActionCreate), Rows(p, client.ActionReplace))
	}
	return Sum(rows)
}

// Sentences returns a plan as text, for the released fields that have no rows.
func Sentences(p client.ResourcePlan) []string {
	all := append([]string{p.Summary}, p.Notes...)
	isBilled := func(row client.ResourceChange) bool { return fleet.IsAmount(row.Monthly.Net) }
	if created := lists.Filter(Rows(p, client.ActionCreate), isBilled); len(created) > 0 {
		all = append(all, fmt.Sprintf("It orders %d now, adding up to %s per month.", len(created), Added(p)))
	}
	all = slices.Concat(all, lists.Map(p.Rows, sentence), p.Workloads, p.Warnings, []string{p.Consent.Approval})
	return slices.DeleteFunc(all, func(text string) bool { return text == "" })
}

func sentence(row client.ResourceChange) string {
	switch row.Action {
	case client.ActionReplace:
		return fmt.Sprintf("%s (%s) will be deleted, with all data on its disk. Its successor is a %s.", row.Name, row.Before, row.After)
	case client.ActionDelete:
		return fmt.Sprintf("%s (%s) will be deleted, with all data on its disk.", row.Name, row.Before)
	case client.ActionWipe:
		return row.Name + " is wiped and detached from the cluster."
	case client.ActionInstall:
		return "Talos is installed on " + row.Name + ", which overwrites a disk."
	case client.ActionDetach:
		return row.Name + " is detached from the cluster."
	case client.ActionRemove:
		return row.Name + " no longer exists at Hetzner, so its record is removed."
	case client.ActionCancel:
		return fmt.Sprintf("The order for %s (%s) is cancelled.", row.Name, row.Before)
	case client.ActionAdopt:
		if row.After == Owned {
			return "This manager takes ownership of " + row.Name + "."
		}
		return row.Name + " joins the pool."
	}
	return ""
}

// OfQuote returns the plan of a quote. Earlier managers send none, so it is built from the other fields.
func OfQuote(q client.Quote) client.ResourcePlan {
	if q.Plan != nil {
		return *q.Plan
	}
	p := client.ResourcePlan{Warnings: q.Notes, Consent: client.Consent{Monthly: q.Monthly, TokenWarning: q.TokenWarning}}
	for _, s := range q.Servers {
		p.Rows = append(p.Rows, client.ResourceChange{
			Kind: KindOf(fleet.Role(s.Role)), Name: s.Name, Action: client.ActionCreate,
			After: Describe(s.Type, s.Location), Monthly: s.Monthly,
		})
	}
	for _, r := range q.Resources {
		p.Rows = append(p.Rows, client.ResourceChange{
			Kind: r.Kind, Name: r.Name, Action: client.ActionCreate, After: r.Details, Monthly: r.Monthly,
		})
	}
	p.Rows = append(p.Rows, lists.Map(q.Replaces, Cancel)...)
	if len(q.Servers) > 0 {
		p.Notes = []string{"Account " + q.Account + " is billed by the hour until you delete them. Prices include IPv4 addresses."}
	}
	if q.Limits != "" {
		p.Notes = append(p.Notes, q.Limits)
	}
	return p
}

// Cancel returns the row for an order that is given up before it has a server.
func Cancel(o client.Order) client.ResourceChange {
	return client.ResourceChange{
		Kind: KindOf(fleet.Role(o.Role)), Name: o.Name, Action: client.ActionCancel, Before: Describe(o.Type, o.Location),
	}
}
