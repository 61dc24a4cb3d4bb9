package up

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

func isUnfilled(o client.Order) bool { return o.Unfilled }

func orderNames(orders []client.Order) []string {
	return lists.Map(orders, func(o client.Order) string { return o.Name })
}

// replaceUnfilled takes the unfilled orders out of the cluster's size, so that only the flags decide what is bought.
func (w *orderWork) replaceUnfilled() {
	w.replaced = slices.DeleteFunc(slices.Clone(w.orders), func(o client.Order) bool { return !o.Unfilled })
	w.orders = slices.DeleteFunc(slices.Clone(w.orders), isUnfilled)
	if len(w.unfinished()) == 0 {
		w.operation = client.Operation{}
	}
}

// heldControlPlane returns the order of a second control plane that waits for a third one.
func (w orderWork) heldControlPlane() (order client.Order, found bool) {
	if i := slices.IndexFunc(w.orders, func(o client.Order) bool { return o.AwaitsControlPlane }); i >= 0 {
		return w.orders[i], true
	}
	return order, false
}

// checkNoSecondControlPlane refuses a --count that would drop the third control plane, and install the second.
func (u *upRun) checkNoSecondControlPlane(w upWork) error {
	held, found := w.heldControlPlane()
	if !found || w.countRole(client.ControlPlane) != 2 {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "up: cluster %s would have two control planes, and stop if either is lost", u.cluster.Name).
		WithHint("for one control plane, delete the unused server and run this again: %s\nFor three, use --count %d or more",
			fleet.Command("server destroy", held.Name, "--wait"), w.size()+1)
}

// isUnanswered reports whether Hetzner may have created an order's server without saying so.
func isUnanswered(o client.Order) bool { return o.State == string(fleet.OrderSent) }

func (f CloudFlags) matches(o client.Order) bool {
	sameType := f.ServerType == "" || f.ServerType == o.Type
	return sameType && (len(f.Locations) == 0 || slices.Contains(f.Locations, o.Location))
}

// checkRepeatsOrders refuses new flags while a failed order is unanswered. That order cannot be replaced, and a retry
// would buy its old type.
func (u *upRun) checkRepeatsOrders(w upWork, unanswered client.Order) error {
	f := u.flags.Cloud
	sameCount := f.Count == 0 || f.Count == w.size()
	if others := slices.DeleteFunc(withoutServer(w.toRetry()), f.matches); sameCount && len(others) == 0 {
		return nil
	}
	return fleet.Errorf(fleet.Conflict, "up: a response from Hetzner was lost, so %s (%s in %s) may exist and cannot be replaced yet",
		unanswered.Name, unanswered.Type, unanswered.Location).
		WithHint("nothing was ordered. The manager finds out within 15 minutes; then repeat this command")
}

// noteIgnoredFlags names the orders that may still get a server of another type or location than the flags name.
func (u *upRun) noteIgnoredFlags(w upWork) {
	others := slices.DeleteFunc(withoutServer(w.unfinished()), u.flags.Cloud.matches)
	if len(others) > 0 {
		u.NoteWrapped("note: --type and --location do not apply to orders that are in progress or belong to a node pool: " + term.SummarizeNames(orderNames(others)))
	}
}

func (u *upRun) dropReplaced(ctx context.Context, w upWork) error {
	for _, o := range w.replaced {
		if _, err := u.client.DropOrder(ctx, o.ID); err != nil {
			return err
		}
	}
	return nil
}

// describeChoices lists the ways to continue after the order o and others were not filled.
func (u *upRun) describeChoices(w upWork, o client.Order) string {
	up := func(serverType, location string, count int) string {
		command := fmt.Sprintf("talos-manager up %s --type %s --location %s --count %d", u.cluster.Name, serverType, location, count)
		if account := u.flags.Cloud.Account; account != "" {
			command += " --account " + term.QuoteForShell(account)
		}
		return command
	}
	billed := "Existing servers are billed."
	if u.cluster.BalancerEndpoint != "" {
		billed = "Existing servers and the load balancer " + u.cluster.LoadBalancer + " are billed."
	}
	lines := []string{
		"the missing servers are not ordered until you choose an option. " + billed,
		"For another type or location: " + up("TYPE", "LOCATION", w.size()),
	}
	w.replaceUnfilled()
	waitsInPool := slices.ContainsFunc(withoutServer(w.unfinished()), func(o client.Order) bool { return o.InPool })
	if u.flags.Files != nil {
		lines[1] = "For another type or location, change the file and repeat the command."
	} else if held, found := w.heldControlPlane(); found {
		lines = append(lines, fmt.Sprintf("For one control plane and workers: %s && %s",
			fleet.Command("server destroy", held.Name, "--wait"), up(o.Type, o.Location, w.size())))
	} else if w.size() > 0 && !waitsInPool && !slices.ContainsFunc(w.orders, isUnanswered) {
		lines = append(lines, "To stay at "+fleet.FormatCount(w.size(), "server")+": "+up(o.Type, o.Location, w.size()))
	}
	return strings.Join(append(lines, "To delete the cluster and its servers: talos-manager down "+u.cluster.Name), "\n")
}

// saveKubeconfigOfPartialCluster makes a cluster usable that runs without some of its ordered servers.
func (u *upRun) saveKubeconfigOfPartialCluster(ctx context.Context) (err error) {
	if u.cluster, err = u.client.Cluster(ctx, u.cluster.ID); err != nil || u.cluster.BootstrappedAt.IsZero() {
		return err
	}
	kubectl, err := u.ensureKubeconfig(ctx)
	if err == nil {
		u.Notef("Cluster %s is running with the nodes that have joined: %s get nodes\n", u.cluster.Name, kubectl)
	}
	return err
}
