package up

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/placement"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// CloudFlags describe the Cloud servers that up creates. Questions fill in what is missing.
type CloudFlags struct {
	ServerType, Account string
	Locations           []string
	Count               int // of all servers of the cluster, so that a second run orders nothing twice
}

func (f CloudFlags) isSet() bool {
	return f.ServerType != "" || f.Account != "" || len(f.Locations) > 0 || f.Count != 0
}

// orderWork is what is left to do for a cluster's Cloud servers.
type orderWork struct {
	orders    []client.Order   // the open ones
	replaced  []client.Order   // unfilled ones that this run drops; they are not in orders
	operation client.Operation // the active one, or else the last that stopped; without an ID if no order is unfinished
	request   client.NewServers
	quote     client.Quote // of request; without servers if up orders none
}

func (w orderWork) unfinished() []client.Order {
	return slices.DeleteFunc(slices.Clone(w.orders), func(o client.Order) bool { return !fleet.OrderState(o.State).IsUnfinished() })
}

// toRetry returns the orders that up tries again.
func (w orderWork) toRetry() []client.Order {
	if w.operation.Err() == nil {
		return nil
	}
	addsControlPlane := len(w.quotedNames(client.ControlPlane)) > 0 // its order resumes the one that waits for it
	return slices.DeleteFunc(w.unfinished(), func(o client.Order) bool { return o.AwaitsControlPlane && addsControlPlane })
}

// isOrderOf also compares names, because a server may be assigned between the reading of its order and of its record.
func isOrderOf(s client.Server) func(client.Order) bool {
	return func(o client.Order) bool { return o.Server == s.ID || o.Server == "" && o.Name == s.Name }
}

func isControlPlaneOrder(o client.Order) bool { return o.Role == client.ControlPlane }

// checkCloudFlags refuses contradictory flags. If up cannot ask, it also reports the missing flags.
func (u *upRun) checkCloudFlags() error {
	f := u.flags.Cloud
	switch {
	case !f.isSet():
		return nil
	case u.flags.namesServers():
		return &term.UsageError{
			Text: "up: existing and new servers cannot be combined in one run",
			Hint: "run it once with --servers, and once with --type, --location and --count, in either order",
		}
	case u.mayAskForOrders():
		return nil
	}

	var missing []string
	for flag, given := range map[string]bool{"--type": f.ServerType != "", "--location": len(f.Locations) > 0, "--count": f.Count > 0} {
		if !given {
			missing = append(missing, flag)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	slices.Sort(missing)
	return &term.UsageError{Text: "up: new servers also need " + strings.Join(missing, ", "), Hint: "for example: --type cpx32 --location fsn1 --count 5"}
}

// mayAskForOrders is false with --yes, which must never agree to a sum that follows from questions.
func (u *upRun) mayAskForOrders() bool {
	return u.IsInteractive() && !u.flags.Yes && !u.flags.PrintFile
}

func (u *upRun) findOrders(ctx context.Context) (w orderWork, err error) {
	l, err := u.client.Orders(ctx, u.cluster.ID)
	if clierr.IsMissingRoute(err) { // an earlier release orders nothing
		return w, nil
	}
	if w.orders = l.Items; err != nil || len(w.unfinished()) == 0 {
		return w, err
	}
	all, err := u.client.Operations(ctx, client.OperationFilter{Cluster: u.cluster.ID, Kind: verb.Order.Kind, States: []string{"active", client.Failed, client.Cancelled}})
	if len(all.Items) > 0 {
		w.operation = all.Items[max(0, slices.IndexFunc(all.Items, func(o client.Operation) bool { return !o.Final() }))]
	}
	return w, err
}

// isLeftToOrders reports whether the operation of the orders installs a member. While it runs, it takes up no install that has stopped.
func (w orderWork) isLeftToOrders(s client.Server) bool {
	return slices.ContainsFunc(w.unfinished(), func(o client.Order) bool {
		return isOrderOf(s)(o) && (o.Problem == "" || w.operation.Final())
	})
}

// markJoined corrects the order of a node whose install was retried by itself. The manager does that only some time later.
func (w orderWork) markJoined(node client.Server) {
	if i := slices.IndexFunc(w.orders, isOrderOf(node)); i >= 0 && w.orders[i].Problem != "" && w.orders[i].State == string(fleet.OrderCreated) {
		w.orders[i].State = string(fleet.OrderJoined)
	}
}

// size returns the number of the cluster's servers, including ordered ones.
func (w upWork) size() int { return len(w.members) + len(w.unassignedOrders()) }

func (w upWork) unassignedOrders() []client.Order {
	return slices.DeleteFunc(w.unfinished(), func(o client.Order) bool {
		return slices.ContainsFunc(w.members, func(s client.Server) bool { return isOrderOf(s)(o) })
	})
}

// countRole returns how many servers of a role the cluster has after this run.
func (w upWork) countRole(role string) int {
	n := len(w.withRole(role, w.members, w.added)) + len(w.quotedNames(role))
	for _, o := range w.unassignedOrders() {
		if o.Role == role {
			n++
		}
	}
	return n
}

func (w orderWork) quotedNames(role string) (names []string) {
	for _, s := range w.quote.Servers {
		if s.Role == role {
			names = append(names, s.Name)
		}
	}
	return names
}

// missingRoles returns how many control planes and workers bring the cluster to count servers. It fills
// the control planes up to three, unless the user chose them, or keepsSingle is set and there is one.
func (w upWork) missingRoles(count int, keepsSingle bool) (planes, workers int) {
	missing, has := max(0, count-w.size()), w.countRole(client.ControlPlane)
	chosenByHand := slices.ContainsFunc(w.withRole(client.ControlPlane, w.members), func(s client.Server) bool { return !slices.ContainsFunc(w.orders, isOrderOf(s)) })
	replacesPlanes := slices.ContainsFunc(w.replaced, isControlPlaneOrder)
	switch {
	case !replacesPlanes && (chosenByHand || keepsSingle && has != 2):
	case count >= placement.ControlPlanes && has+missing >= placement.ControlPlanes:
		planes = max(0, placement.ControlPlanes-has)
	case has == 0:
		planes = min(1, missing)
	}
	return planes, missing - planes
}

// quoteMissingServers asks the manager what the servers cost that the cluster lacks.
func (u *upRun) quoteMissingServers(ctx context.Context, w *upWork) (err error) {
	f := &u.flags.Cloud
	if i := slices.IndexFunc(w.toRetry(), isUnanswered); i >= 0 {
		return u.checkRepeatsOrders(*w, w.toRetry()[i])
	}
	if w.replaceUnfilled(); len(w.replaced) > 0 {
		f.Count = cmp.Or(f.Count, w.size()+len(w.replaced))
	}
	u.noteIgnoredFlags(*w)
	if f.Count > 0 && f.Count <= w.size() {
		if f.Count < w.size() {
			u.NoteWrapped(fmt.Sprintf("note: cluster %s has %d servers, more than --count. up never removes servers: use server destroy.", u.cluster.Name, w.size()))
		}
		return nil
	}
	if err := u.inspectBeforeOrdering(ctx, w); err != nil {
		return err
	}
	if err := u.ensureAccount(ctx); err != nil {
		return err
	}
	if err := u.askForMissingCloudFlags(ctx, w.size()); err != nil {
		return u.explainMissingRoute(err)
	}

	n := client.NewServers{Cluster: u.cluster.ID, Account: u.payingAccount(), Type: f.ServerType, Locations: f.Locations}
	if u.manager.ClusterSpec {
		n.Total = f.Count
	}
	wantsThree := u.flags.Setup.Production && u.cluster.LoadBalancer != "" // also after a recovery has left one
	n.ControlPlanes, n.Workers = w.missingRoles(f.Count, !u.cluster.BootstrappedAt.IsZero() && !wantsThree)
	w.request = n
	u.proposeScheduling(n.Workers)
	if err := u.quote(ctx, &w.orderWork, u.flags.Setup); err != nil {
		return err
	}
	return u.proposeProduction(ctx, &w.orderWork)
}

// inspectBeforeOrdering checks that a bootstrapped cluster needs new servers and can admit them. It sets w.acceptsPods.
func (u *upRun) inspectBeforeOrdering(ctx context.Context, w *upWork) error {
	if u.cluster.BootstrappedAt.IsZero() {
		return nil
	}
	h, err := u.client.ClusterHealth(ctx, u.cluster.ID)
	if err != nil {
		return err
	}
	k := h.Kubernetes
	mayBeStarting := len(w.running) > 0 || w.operation.ID != "" && w.operation.Err() == nil
	if k.Problem != "" && !mayBeStarting {
		return fleet.Errorf(fleet.Refused, "up: nothing was ordered, because the Kubernetes API of %s is unreachable: %s",
			u.cluster.Name, k.Problem).
			WithHint("new servers need it to join. Find the cause: %s", fleet.Command("cluster health", u.cluster.Name))
	}
	w.acceptsPods = w.acceptsPods || len(k.Nodes) > 0 && k.SchedulingWarning == ""
	return u.checkNoUncountedNodes(*w, k.Nodes)
}

// checkNoUncountedNodes keeps --count from ordering servers again that the records lack, as after a restore. It ignores
// nodes that are not named like ordered ones.
func (u *upRun) checkNoUncountedNodes(w upWork, nodes []client.KubernetesNode) error {
	var names []string
	for _, n := range nodes {
		isCounted := slices.ContainsFunc(w.members, func(s client.Server) bool { return s.Assignment.Hostname == n.Name })
		if n.Ready && n.Server == nil && !isCounted && strings.HasPrefix(n.Name, u.cluster.Name+"-") {
			names = append(names, n.Name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "up: nothing was ordered, because --count would miss unmanaged nodes of %s: %s",
		u.cluster.Name, term.SummarizeNames(names)).
		WithHint("adopt them first: %s. Or add servers with server create", fleet.AdoptAdvice(u.cluster.Name))
}

func (u *upRun) payingAccount() string { return cmp.Or(u.flags.Cloud.Account, u.account.ID) }

// dropUnwantedRetry keeps --yes alone from creating the servers of stopped orders. A running cluster goes on without them.
func (u *upRun) dropUnwantedRetry(w *upWork) error {
	missing := withoutServer(w.toRetry())
	if u.flags.Files != nil { // they ask for these servers
		missing = slices.DeleteFunc(missing, func(o client.Order) bool { return o.InPool || isControlPlaneOrder(o) })
	}
	if !u.flags.Yes || u.flags.Cloud.isSet() || len(missing) == 0 {
		return nil
	}
	o := missing[0]
	text := fmt.Sprintf("--yes alone does not order servers, and cluster %s is missing %s", u.cluster.Name, describeStoppedOrder(o))
	hint := fmt.Sprintf("to retry: talos-manager up %s --type %s --location %s --count %d", u.cluster.Name, o.Type, o.Location, w.size())
	if u.cluster.BootstrappedAt.IsZero() {
		return fleet.Errorf(fleet.Refused, "up: %s", text).WithHint("%s\n%s", hint, dropOrderHint(o))
	}
	u.NoteWrapped("note: " + text + "; " + hint)
	w.operation = client.Operation{}
	return nil
}

// findOrderFailure returns why the cluster lacks servers after the operation of its orders has ended. That operation also fails for
// an install that up has retried since, and succeeds without the stopped orders of an earlier one.
func (u *upRun) findOrderFailure(ctx context.Context, op client.Operation) error {
	w, err := u.findWork(ctx)
	left := w.unfinished()
	if err != nil || len(left) == 0 && w.size() >= u.wantedSize {
		return err
	}

	e, failed := errors.AsType[*client.Error](op.Err())
	if !failed {
		e = &client.Error{Kind: client.OperationFailed, Message: "cluster " + u.cluster.Name + " is missing servers"}
		if len(left) > 0 {
			e.Message += ": " + term.SummarizeNames(lists.Map(left, describeStoppedOrder))
		}
	}
	if i := slices.IndexFunc(left, isUnfilled); i >= 0 {
		e.Hint, u.hasUnfilledOrders = u.describeChoices(w, left[i]), true
		return e
	}
	e.Hint = "existing servers are billed in the meantime."
	if slices.ContainsFunc(left, func(o client.Order) bool { return !o.RetryAt.IsZero() }) {
		e.Hint += " The manager checks again later."
	}
	switch missing := withoutServer(left); {
	case len(missing) > 0 && missing[0].InPool: // its pool would order it again
		e.Hint += "\nTo choose another type, location or count, change its node pool: talos-manager pool list " + u.cluster.Name
	case len(missing) > 0:
		e.Hint += "\n" + dropOrderHint(missing[0])
	}
	return e
}

func withoutServer(orders []client.Order) []client.Order {
	return slices.DeleteFunc(slices.Clone(orders), func(o client.Order) bool { return o.ProviderID != "" })
}

func describeStoppedOrder(o client.Order) string {
	return o.Name + " (" + cmp.Or(o.Problem, "not finished") + ")"
}

func dropOrderHint(o client.Order) string {
	return "To continue without it: talos-manager order cancel " + o.Name
}

// addedCost returns what the yes to this run adds to the bill of a month, and for how many servers.
func (w orderWork) addedCost() (sum fleet.Price, servers int) {
	sum, servers = fleet.Price(w.quote.Monthly), len(w.quote.Servers)
	for _, o := range withoutServer(w.toRetry()) {
		sum, servers = sum.Add(fleet.Price(o.Agreed)), servers+1
	}
	return sum, servers
}

// startOrders tries stopped orders again and makes the new ones. It returns the operation that works them off.
func (u *upRun) startOrders(ctx context.Context, w upWork) (op client.Operation, err error) {
	op = w.operation
	if len(w.quote.Servers) > 0 {
		if err := u.checkSizeUnchanged(ctx, w); err != nil {
			return op, err
		}
	}
	if err := u.dropReplaced(ctx, w); err != nil { // first, or the retry would buy them
		return op, err
	}
	if len(w.toRetry()) > 0 {
		u.retriedOrders = w.toRetry()
		if op, err = u.client.RetryOperation(ctx, op.ID); err != nil {
			return op, err
		}
	}
	if len(w.quote.Servers) == 0 {
		return op, nil
	}

	if w.request.NewCluster != nil { // the token consent comes after the quote
		w.request.NewCluster = u.flags.Setup.newCluster(u.cluster.Name)
	}
	ordered, err := u.client.CreateServers(ctx, w.request)
	if err != nil {
		if !clierr.HasKind(err, client.Refused) && !clierr.HasKind(err, client.Forbidden) && !clierr.HasKind(err, client.Invalid) {
			err = errors.Join(err, fleet.Errorf(fleet.Unavailable, "the servers may have been ordered").WithHint("nothing is ordered twice; %s", u.continueHint()))
		}
		return op, err
	}
	u.Notef("%s", strings.TrimSpace(term.DescribeDuration(w.quote)+" Ctrl-C stops only this command, not the orders and installs."))
	u.cluster, err = u.client.Cluster(ctx, u.cluster.Name)
	return ordered.Operation, err
}

// checkSizeUnchanged refuses to order if somebody else has added servers while the question was open.
func (u *upRun) checkSizeUnchanged(ctx context.Context, asked upWork) error {
	now, err := u.findWork(ctx)
	if err == nil && now.size() != asked.size()+len(asked.replaced) {
		return fleet.Errorf(fleet.Conflict, "cluster %s has %s now, so nothing was ordered", u.cluster.Name, fleet.FormatCount(now.size(), "server")).WithHint("%s", u.continueHint())
	}
	return err
}
