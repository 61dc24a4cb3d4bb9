package up

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/resourceplan"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// confirm shows what will happen, and asks once. A token in the cluster needs a consent of its own.
func (u *upRun) confirm(ctx context.Context, w upWork) error {
	plan, err := u.describePlan(ctx, w)
	if err != nil {
		return err
	}
	u.Notef("\n%s\n", term.StripControlChars(plan))
	if err := u.confirmToken(ctx, w.tokenWarning()); err != nil {
		return err
	}

	servers := w.restartedServers()
	sum, ordered := w.addedCost()
	switch {
	case u.flags.Yes:
		return nil
	case ordered+len(servers)+len(w.toRetry()) == 0: // it only drops unfilled orders, which needs no confirmation
		return nil
	case !u.IsInteractive():
		return missingConfirmation(ordered > 0)
	case ordered > 0:
		what := fleet.FormatCount(ordered, "server")
		if slices.ContainsFunc(w.quote.Resources, func(r client.QuotedResource) bool { return r.Kind == fleet.BalancerOrder }) {
			what += " and a load balancer"
		}
		return u.ConfirmYes(ctx, fmt.Sprintf("Create %s for %s per month?", what, sum))
	}
	return u.ConfirmYes(ctx, "Install Talos on "+fleet.FormatCount(len(servers)+len(w.toRetry()), "server")+"?")
}

// restartedServers returns the IDs of the existing servers that get a new or retried install.
func (w upWork) restartedServers() []string {
	return append(serverIDs(w.toInstall()), lists.Map(w.stopped, func(o client.Operation) string { return o.Server.ID })...)
}

func (u *upRun) describePlan(ctx context.Context, w upWork) (string, error) {
	note, err := u.findDeliveryNote(ctx, w, w.restartedServers())
	if note != "" && u.local != nil { // a server waits in maintenance mode until it gets its config
		note += " Keep this machine awake until the servers have joined."
	}
	return u.describeWork(w, note), err
}

// findDeliveryNote returns what it means for safety if a machine config is pushed, or "".
func (u *upRun) findDeliveryNote(ctx context.Context, w upWork, servers []string) (note string, err error) {
	if u.local != nil && len(w.quote.Servers) > 0 { // no plan knows them yet, but they cannot reach this computer
		note = fleet.Push.Note()
	}
	if len(servers) == 0 {
		return note, nil
	}
	plan, err := u.planInstalls(ctx, servers)
	for _, s := range plan.Servers { // the plan's own note leaves out servers that are not assigned yet
		note = cmp.Or(note, fleet.Delivery(s.Delivery).Note())
	}
	return note, err
}

func (u *upRun) describeWork(w upWork, deliveryNote string) string {
	lines := planLines{"Cluster " + u.cluster.Name}
	if u.cluster.ID == "" {
		lines[0] = "New cluster " + u.cluster.Name
	}
	if u.cluster.Endpoint != "" && u.cluster.Endpoint != fleet.PendingEndpoint {
		lines[0] += ", at " + u.cluster.Endpoint
	}
	lines.add("control planes", namesOf(w.withRole(client.ControlPlane, w.toInstall()))...)
	lines.add("workers", namesOf(w.withRole(client.Worker, w.toInstall()))...)
	if u.cluster.ID == "" {
		lines.addSetup(u.flags.Setup)
	}
	lines.add("retry", lists.Map(w.stopped, func(o client.Operation) string {
		return fmt.Sprintf("%s (%s at %q)", o.Subject(), o.State, verb.StepTitle(o.Step))
	})...)
	for _, o := range w.toRetry() {
		lines.add("retry", describeStoppedOrder(o))
	}

	plan := w.resourcePlan()
	plan.Notes = slices.Concat(plan.Notes, []string{u.describeRestarts(w), deliveryNote}, w.preview.Notes)
	if silent := filterServers(w.toInstall(), u.isSilent); len(silent) > 0 {
		plan.Warnings = append(plan.Warnings, describeSilent(silent))
	}
	if warning := fleet.SingleEndpointWarning(u.cluster.Name); u.installsBehindOneAddress(w) && !slices.Contains(plan.Warnings, warning) {
		plan.Warnings = append(plan.Warnings, warning)
	}
	u.addRoleWarnings(&plan, w)

	var text strings.Builder
	fmt.Fprintln(&text, strings.Join(lines, "\n"))
	if len(plan.Rows) == 0 {
		fmt.Fprintln(&text)
	}
	term.WritePlan(&text, plan)
	return strings.TrimSpace(text.String())
}

// resourcePlan returns the quote's plan, with the orders that this run cancels or tries again.
func (w orderWork) resourcePlan() client.ResourcePlan {
	plan := resourceplan.OfQuote(w.quote)
	rows := lists.Map(w.replaced, resourceplan.Cancel)
	for _, o := range withoutServer(w.toRetry()) {
		rows = append(rows, client.ResourceChange{
			Kind: resourceplan.KindOf(fleet.Role(o.Role)), Name: o.Name, Action: client.ActionCreate,
			After: resourceplan.Describe(o.Type, o.Location), Monthly: o.Agreed,
		})
	}
	plan.Rows = append(rows, resourceplan.Rows(plan, client.ActionCreate)...)
	return plan
}

// installsBehindOneAddress reports whether the run installs one of three or more control planes, while the endpoint is
// the address of one. For new Cloud servers, the quote has the warning.
func (u *upRun) installsBehindOneAddress(w upWork) bool {
	endpoint, err := url.Parse(u.cluster.Endpoint)
	if err != nil || w.countRole(client.ControlPlane) < 3 || len(w.withRole(client.ControlPlane, w.toInstall())) == 0 {
		return false
	}
	isEndpoint := func(s client.Server) bool { return s.Address() == endpoint.Hostname() }
	return slices.ContainsFunc(w.withRole(client.ControlPlane, w.members, w.added), isEndpoint)
}

// describeRestarts returns what happens to the servers that exist, or "" if the run touches none.
func (u *upRun) describeRestarts(w upWork) string {
	names := append(namesOf(w.toInstall()), lists.Map(w.stopped, func(o client.Operation) string { return o.Subject() })...)
	if len(names) == 0 {
		return ""
	}
	subject := "These servers"
	if len(w.quote.Servers)+len(w.toRetry()) > 0 {
		subject = "Your existing servers (" + term.SummarizeNames(names) + ")"
	}
	return subject + " will restart, which stops everything running on them. Talos overwrites one disk on each. " + u.describeDiskPolicy(w)
}

// describeDiskPolicy names the most permissive policy that may apply.
func (u *upRun) describeDiskPolicy(w upWork) string {
	policies := []string{u.flags.DiskPolicy}
	if u.flags.DiskPolicy == "" {
		policies = []string{u.cluster.DiskPolicy}
		for _, s := range w.unstarted {
			policies = append(policies, s.Assignment.DiskPolicy)
		}
	}
	switch {
	case slices.Contains(policies, client.WipeAll):
		return "The disk policy wipe-all erases that disk without confirmation."
	case slices.Contains(policies, client.WipeOurs):
		return "The disk policy wipe-ours erases this manager's earlier Talos installs without confirmation; other data requires the disk's serial number."
	case len(w.stopped) > 0:
		return "A retried install keeps its disk policy and earlier answers."
	}
	return "If that disk contains data, it is erased only after you enter its serial number."
}
