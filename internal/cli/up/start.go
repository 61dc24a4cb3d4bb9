package up

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/progress"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// upWork is what is left to do in a cluster.
type upWork struct {
	serverChoice
	orderWork
	unstarted   []client.Server    // members that need an install
	stopped     []client.Operation // installs to retry
	running     []string           // IDs of installs
	unavailable []client.Server    // members that up never installs

	wasDestroyed bool
	acceptsPods  bool                // a node accepts ordinary pods, or will
	setsEndpoint bool                // the cluster has none, and gets it from this run
	preview      client.AssignResult // set with setsEndpoint
}

func (w upWork) hasChanges() bool {
	return len(w.added)+len(w.unstarted)+len(w.stopped)+len(w.quote.Servers)+len(w.toRetry())+len(w.replaced) > 0
}

func (w upWork) tokenWarning() string { return cmp.Or(w.quote.TokenWarning, w.preview.TokenWarning) }

// planWork asks for what is missing, and checks what is left to do. It changes no cluster and no server.
func (u *upRun) planWork(ctx context.Context) (upWork, error) {
	w, err := u.findWork(ctx)
	if err != nil {
		return w, err
	}
	if w.wasDestroyed, err = u.checkDestroyed(ctx); err != nil {
		return w, err
	}
	isNew := u.cluster.BootstrappedAt.IsZero() && len(w.unstarted) == w.size()
	if err := u.findGivenAccount(ctx); err != nil {
		if isNew || u.flags.addsServers() || len(w.unstarted)+len(w.stopped)+len(w.toRetry()) > 0 {
			return w, err
		}
		u.NoteWrapped("note: " + err.Error()) // nothing would use them
	}
	if err := u.chooseServersOrOrders(ctx, &w, isNew); err != nil {
		return w, err
	}
	for _, s := range filterServers(w.named, func(s client.Server) bool { return containsServer(w.unavailable, s) }) {
		u.NoteWrapped("Skipped: " + s.Name + ". " + s.Condition.Why)
	}
	u.dropUnnamedMembers(&w)
	if err := u.dropUnwantedRetry(&w); err != nil {
		return w, err
	}
	if err := u.resolveAnswers(ctx); err != nil {
		return w, err
	}
	u.wantedSize = w.size() + len(w.added) + len(w.quote.Servers)

	if w.hasChanges() {
		err = u.checkWork(ctx, &w)
	}
	return w, err
}

func (u *upRun) checkWork(ctx context.Context, w *upWork) error {
	if u.cluster.ID != "" && u.manager.ClusterSetup { // an earlier run may have chosen it
		layer, err := u.client.Layer(ctx, client.LayerRef{Scope: client.ScopeCluster, Owner: u.cluster.Name})
		if err != nil {
			return err
		}
		w.acceptsPods = w.acceptsPods || hasPatch(layer, fleet.RecipeControlPlanePods)
	}
	if err := u.checkControlPlanes(ctx, w); err != nil {
		return err
	}
	if err := u.checkAssignable(ctx, *w); err != nil {
		return err
	}
	if err := u.checkNoSecondControlPlane(*w); err != nil {
		return err
	}
	if err := u.checkUnstarted(ctx, w.unstarted); err != nil {
		return err
	}
	cost, _ := w.addedCost()
	return fleet.CheckMaxMonthly(cost, u.flags.MaxMonthly)
}

// startInstalls starts the planned orders and installs after confirmation, and returns them with the running ones.
func (u *upRun) startInstalls(ctx context.Context, w upWork) (installs []progress.Operation, err error) {
	for _, id := range w.running {
		op, err := u.watchFromNow(ctx, id, u.client.Operation)
		if err != nil {
			return nil, err
		}
		installs = append(installs, op)
	}
	if w.hasChanges() {
		started, err := u.confirmAndStartWork(ctx, &w)
		if installs = append(installs, started...); err != nil {
			return installs, err
		}
	}
	if w.operation.ID != "" {
		installs = append(installs, progress.Operation{Operation: w.operation})
	}
	return installs, nil
}

// chooseServersOrOrders adds to w either the servers that exist and are chosen, or the quote of new ones.
func (u *upRun) chooseServersOrOrders(ctx context.Context, w *upWork, isNew bool) (err error) {
	if !u.flags.Cloud.isSet() && !u.createsResources() {
		if w.serverChoice, err = u.chooseAdditions(ctx, w.members, isNew); !errors.Is(err, errWantsNewServers) {
			u.proposeScheduling(w.countRole(client.Worker))
			return err
		}
	}
	return u.quoteMissingServers(ctx, w)
}

func (u *upRun) confirmAndStartWork(ctx context.Context, w *upWork) (started []progress.Operation, err error) {
	if err := u.confirm(ctx, *w); err != nil {
		return nil, err
	}
	if w.wasDestroyed {
		if err := u.removeDeadContexts(ctx); err != nil {
			return nil, err
		}
	}
	if err := u.assign(ctx, *w); err != nil {
		return nil, err
	}
	if started, err = u.start(ctx, *w); err != nil {
		return started, err
	}
	w.operation, err = u.startOrders(ctx, *w)
	return started, err
}

// findWork sorts the cluster's servers by the state of their installs. Nodes need nothing, whatever their health.
func (u *upRun) findWork(ctx context.Context) (w upWork, err error) {
	if u.cluster.ID == "" {
		return w, nil
	}
	if w.orderWork, err = u.findOrders(ctx); err != nil { // first, or an order that ends meanwhile could be missing in both lists
		return w, err
	}
	l, err := u.client.Servers(ctx, client.ServerFilter{Cluster: u.cluster.ID})
	if err != nil {
		return w, err
	}
	w.members = l.Items
	destruction, err := u.findDestruction(ctx, client.Succeeded)
	if err != nil {
		return w, err
	}

	for _, s := range w.members {
		state := fleet.State(s.State)
		if s.Operation != nil && s.Operation.Kind == verb.Install.Kind {
			w.running = append(w.running, s.Operation.ID)
			continue
		}
		if state == fleet.Ready || state == fleet.Unhealthy {
			w.markJoined(s)
			continue
		}
		if w.isLeftToOrders(s) {
			continue
		}
		if s.Condition != nil && (s.Assignment.Draft || s.Condition.Code == "runs-already") {
			w.unavailable = append(w.unavailable, s)
			continue
		}

		last, err := u.client.Operations(ctx, client.OperationFilter{Server: s.ID, Limit: 1})
		switch {
		case err != nil:
			return w, err
		case len(last.Items) > 0 && u.isStoppedInstall(last.Items[0]) && last.Items[0].CreatedAt.After(destruction.FinishedAt):
			w.stopped = append(w.stopped, last.Items[0])
		case state != fleet.Configured:
			w.unstarted = append(w.unstarted, s)
		}
	}
	return w, nil
}

// dropUnnamedMembers keeps a running cluster's unstarted and cancelled installs only if a flag names their servers. Somebody may
// have assigned, reset or stopped them on purpose.
func (u *upRun) dropUnnamedMembers(w *upWork) {
	if u.cluster.BootstrappedAt.IsZero() {
		return
	}
	left := filterServers(w.members, func(s client.Server) bool {
		cancelled := slices.ContainsFunc(w.stopped, func(o client.Operation) bool { return o.Server.ID == s.ID && o.State == client.Cancelled })
		return (cancelled || containsServer(w.unstarted, s)) && !containsServer(w.named, s)
	})
	if len(left) == 0 {
		return
	}

	w.unstarted = slices.DeleteFunc(w.unstarted, func(s client.Server) bool { return containsServer(left, s) })
	w.stopped = slices.DeleteFunc(w.stopped, func(o client.Operation) bool { return containsServer(left, client.Server{ID: o.Server.ID}) })
	u.NoteWrapped("Assigned, but not installed: " + term.SummarizeNames(namesOf(left)) + ". To install one, pass it to --servers.")
}

// checkUnstarted refuses members that are nodes of another cluster, as checkFree does for other servers.
func (u *upRun) checkUnstarted(ctx context.Context, members []client.Server) error {
	if len(members) == 0 {
		return nil
	}
	problems := []error{u.findForeignNodes(ctx)}
	for _, s := range filterServers(members, u.isForeignNode) {
		problems = append(problems, fleet.Errorf(fleet.Refused, "server %s is not installed, but is running a Talos node", s.Name).
			WithHint("%s\n%s", freeNodeHint(s.Arg()), dropServerHint(s.Arg())))
	}
	return errors.Join(problems...)
}

func dropServerHint(server string) string {
	return "To continue without it, omit it from --servers after running: talos-manager server assign " + term.QuoteForShell(server) + " --cluster ''"
}

func (u *upRun) isStoppedInstall(o client.Operation) bool {
	return o.Kind == verb.Install.Kind && o.Err() != nil && o.Cluster != nil && o.Cluster.ID == u.cluster.ID
}

// withRole returns the servers that are, or become, control planes or workers.
func (w upWork) withRole(role string, servers ...[]client.Server) []client.Server {
	return slices.DeleteFunc(slices.Concat(servers...), func(s client.Server) bool {
		if s.Assignment != nil {
			return s.Assignment.Role != role
		}
		return containsServer(w.planes, s) != (role == client.ControlPlane)
	})
}

// toInstall returns the servers that get a new install, control planes first.
func (w upWork) toInstall() []client.Server {
	return slices.Concat(w.withRole(client.ControlPlane, w.unstarted, w.added), w.withRole(client.Worker, w.unstarted, w.added))
}

// checkControlPlanes refuses a new cluster that could not work, and finds the endpoint of one that has none.
func (u *upRun) checkControlPlanes(ctx context.Context, w *upWork) error {
	if !u.cluster.BootstrappedAt.IsZero() {
		return nil
	}
	planes := w.withRole(client.ControlPlane, w.members, w.added)
	if w.countRole(client.ControlPlane) > len(planes) || slices.ContainsFunc(w.toRetry(), isControlPlaneOrder) { // its order sets the endpoint
		return nil
	}
	if len(planes) == 0 {
		return fleet.Errorf(fleet.Invalid, "cluster %s has no control plane", u.cluster.Name).WithHint("specify an unassigned server with --control-planes")
	}
	installsWithoutEndpoint := u.cluster.Endpoint == fleet.PendingEndpoint && len(w.toInstall()) > 0
	if w.setsEndpoint = u.cluster.ID == "" || installsWithoutEndpoint; w.setsEndpoint {
		if err := u.previewEndpoint(ctx, w, planes[0]); err != nil {
			return err
		}
	}

	current, err := url.Parse(u.cluster.Endpoint)
	if err != nil {
		return err
	}
	for _, s := range slices.Concat(w.members, w.free) {
		if s.Address() == current.Hostname() && !containsServer(planes, s) {
			return fleet.Errorf(fleet.Conflict, "the endpoint of cluster %s is the address of %s, which is not one of its control planes", u.cluster.Name, s.Name).
				WithHint("make it one, or change the endpoint: talos-manager cluster endpoint %s %s",
					u.cluster.Name, fleet.EndpointAt(planes[0].Address()))
		}
	}
	return nil
}

func (u *upRun) planInstalls(ctx context.Context, servers []string) (client.InstallPlan, error) {
	return u.client.PlanInstalls(ctx, u.installRequest(servers))
}

func (u *upRun) installRequest(servers []string) client.InstallPlanRequest {
	return client.InstallPlanRequest{Servers: servers, InstallOptions: client.InstallOptions{DiskPolicy: u.flags.DiskPolicy}}
}

// start starts nothing if the manager knows that a new install would be refused, or would ask a script something.
func (u *upRun) start(ctx context.Context, w upWork) (started []progress.Operation, err error) {
	servers := serverIDs(w.toInstall())
	if err := u.checkPlan(ctx, servers); err != nil {
		return nil, err
	}

	for _, o := range w.stopped {
		op, err := u.watchFromNow(ctx, o.ID, u.client.RetryOperation)
		if err != nil {
			return nil, err
		}
		started = append(started, op)
	}
	if len(servers) == 0 {
		return started, nil
	}

	l, err := u.client.InstallServers(ctx, u.installRequest(servers))
	problems := []error{err}
	for _, o := range l.Items {
		if o.Error != nil {
			problems = append(problems, o.Error)
			continue
		}
		started = append(started, progress.Operation{Operation: *o.Operation})
	}
	return started, errors.Join(problems...)
}

func (u *upRun) checkPlan(ctx context.Context, servers []string) error {
	if len(servers) == 0 {
		return nil
	}
	plan, err := u.planInstalls(ctx, servers)
	if err != nil {
		return err
	}

	var problems []error
	for _, s := range plan.Servers {
		for _, problem := range s.Problems {
			problems = append(problems, &client.Error{Kind: client.Refused, Message: problem.Text, Hint: strings.TrimSpace(problem.Hint + "\n" + dropServerHint(s.Server.Arg()))})
		}
		if len(s.Questions) > 0 && len(s.Problems) == 0 && !u.IsInteractive() && !u.answers.hasAnyFor(s.Server.ID) {
			problems = append(problems, u.checkAsksNothing(ctx, s.Server))
		}
	}
	if err := errors.Join(problems...); err != nil {
		return err
	}
	if !plan.End.IsZero() {
		u.Notef("This takes about %s. Ctrl-C stops only this command, not the installs.", term.FormatDuration(plan.End.Sub(plan.At)))
	}
	return nil
}

// checkAsksNothing returns the question that an install would ask, if the server's disks are known already.
func (u *upRun) checkAsksNothing(ctx context.Context, server client.Ref) error {
	v, err := u.client.PreviewInstall(ctx, server.ID, u.installRequest(nil).InstallOptions)
	if err != nil || v.Question == "" {
		return err
	}
	return unansweredError(server.Name, v.Question, "to confirm, add --answer "+term.QuoteForShell(server.Arg()+"=SERIAL")+" with a serial number from the prompt\n"+dropServerHint(server.Arg()))
}

// watchFromNow calls get, which may also continue the operation, and prepares to follow only the new log lines.
func (u *upRun) watchFromNow(ctx context.Context, id string, get func(context.Context, string) (client.Operation, error)) (op progress.Operation, err error) {
	if op.AfterSeq, err = progress.LastLogSeq(ctx, u.client, id); err != nil {
		return op, err
	}
	op.Operation, err = get(ctx, id)
	return op, err
}
