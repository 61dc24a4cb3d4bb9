package up

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// assignRequest lists control planes first. If the cluster needs an endpoint, that includes its members.
func (u *upRun) assignRequest(w upWork) client.AssignRequest {
	req := client.AssignRequest{Cluster: u.cluster.ID}
	if u.cluster.ID == "" {
		req.NewCluster = u.flags.Setup.newCluster(u.cluster.Name)
		req.NewCluster.Endpoint = u.cluster.Endpoint
	}
	servers := w.added
	if w.setsEndpoint {
		servers = slices.Concat(w.withRole(client.ControlPlane, w.members), w.added)
	}
	for _, role := range []string{client.ControlPlane, client.Worker} {
		for _, s := range w.withRole(role, servers) {
			req.Servers = append(req.Servers, client.ServerRole{Server: s.ID, Role: role})
		}
	}
	return req
}

// previewEndpoint sets u.cluster.Endpoint to the endpoint that assign will save. It also validates a new cluster.
func (u *upRun) previewEndpoint(ctx context.Context, w *upWork, firstPlane client.Server) error {
	req := u.assignRequest(*w)
	req.DryRun = true
	plan, err := u.client.AssignServers(ctx, req)
	if clierr.IsMissingRoute(err) {
		plan.Endpoint, err = fleet.EndpointAt(firstPlane.Address()), nil
	}
	u.cluster.Endpoint, w.preview = plan.Endpoint, plan
	return err
}

// checkAssignable gets the refusals of assign before the prompt, unless previewEndpoint has done that.
func (u *upRun) checkAssignable(ctx context.Context, w upWork) error {
	if w.setsEndpoint || len(w.added) == 0 {
		return nil
	}
	req := u.assignRequest(w)
	req.DryRun = true
	if _, err := u.client.AssignServers(ctx, req); !clierr.IsMissingRoute(err) {
		return err
	}
	return nil
}

// assign adds the chosen servers to the cluster, which it creates if necessary.
func (u *upRun) assign(ctx context.Context, w upWork) error {
	req := u.assignRequest(w)
	if len(req.Servers) == 0 {
		return nil
	}
	if err := u.checkStillFree(ctx, w.added); err != nil {
		return err
	}
	result, err := u.client.AssignServers(ctx, req)
	if clierr.IsMissingRoute(err) {
		result, err = u.assignOnOlderManager(ctx, w, req)
	}
	if err != nil {
		return err
	}

	var notes []string
	for _, s := range result.Servers {
		if s.HostnameNote != "" {
			notes = append(notes, s.HostnameNote)
		}
	}
	if len(notes) > 1 {
		notes[0] += ". The same applies to " + fleet.FormatCount(len(notes)-1, "more server")
	}
	if len(notes) > 0 {
		u.NoteWrapped("note: " + notes[0])
	}
	if u.cluster.ID == "" {
		u.cluster, err = u.client.Cluster(ctx, result.Cluster.ID)
	}
	return err
}

// checkStillFree refuses servers that somebody else took while the question was open.
func (u *upRun) checkStillFree(ctx context.Context, chosen []client.Server) error {
	now, err := u.client.Servers(ctx, client.ServerFilter{Missing: true})
	problems := []error{err}
	for _, s := range now.Items {
		if containsServer(chosen, s) {
			problems = append(problems, u.checkFree(s))
		}
	}
	return errors.Join(problems...)
}

// assignOnOlderManager uses the routes of release 0.3.0. A local manager keeps running that release after the binary is
// replaced. The result has only the notes.
func (u *upRun) assignOnOlderManager(ctx context.Context, w upWork, req client.AssignRequest) (result client.AssignResult, err error) {
	if req.NewCluster != nil {
		u.cluster, err = u.client.CreateCluster(ctx, *req.NewCluster)
	} else if w.setsEndpoint {
		err = u.saveEndpoint(ctx)
	}
	if err != nil {
		return result, err
	}
	if u.cluster.PrivateNetwork != "" {
		u.NoteWrapped("warning: the manager is too old to choose private addresses, so these servers get none")
	}

	taken := map[string]bool{}
	for _, s := range w.members {
		taken[s.Assignment.Hostname] = true
	}
	for _, role := range []string{client.ControlPlane, client.Worker} {
		for _, s := range w.withRole(role, w.added) {
			hostname := fleet.FreeNodeName(taken, s.Name)
			taken[hostname] = true
			change := client.AssignmentChange{Cluster: &u.cluster.ID, Role: &role, Hostname: &hostname}
			if s, err = u.client.AssignServer(ctx, s.ID, change); err != nil {
				return result, err
			}
			result.Servers = append(result.Servers, client.AssignedServer{HostnameNote: s.Assignment.HostnameNote})
		}
	}
	return result, nil
}

// saveEndpoint stores the endpoint that previewEndpoint has chosen for an existing record.
func (u *upRun) saveEndpoint(ctx context.Context) error {
	op, err := u.client.SetClusterEndpoint(ctx, u.cluster.ID, client.ClusterEndpoint{Endpoint: u.cluster.Endpoint})
	if err != nil {
		return err
	}
	op, err = u.client.WaitOperation(ctx, op.ID, func(client.Event) {})
	return cmp.Or(err, op.Err())
}
