package servers

import (
	"cmp"
	"net/http"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

func describeRelease(t actionTarget) actionData {
	d := actionData{
		Name: "release", Title: "Detach " + t.Name + " from " + t.Cluster,
		Summary: "Only its record changes. The server and its disks are not modified.",
		Steps:   []string{"Its role, node name, install disk and server patches are removed. The history keeps the patches.", t.Name + " becomes unassigned: you can assign and install it again."},
		Command: serverCommand("Detach it from its cluster", t.Server, "assign", "--cluster ''", formatServerCall("PATCH", "/assignment", t.Server, map[string]any{"cluster": ""})),
	}
	if !t.Assignment.Assigned() {
		d.Title, d.Problem = "Detach "+t.Name+" from its cluster", t.Name+" is not in a cluster."
	}
	if !mayRunTalos(t.Server) {
		return d
	}

	d.LossHeading = "Impact"
	d.Losses = []string{"Talos Manager no longer manages this node. Talos continues to run on it, as a member of " + t.Cluster + ", until you wipe it."}
	if t.Assignment.Role == fleet.ControlPlane {
		d.Refusals = []string{"A control plane that is still an etcd member is not detached, unless you allow it under “More”."}
		d.More = page.CheckField(page.Field{Form: "release", Name: "force", Label: "Detach even if it is still an etcd member"})
	}
	return d
}

// mayRunTalos reports whether the server is a node, or an install has begun to make it one.
func mayRunTalos(s fleet.Server) bool { return s.State != fleet.Known }

// ReleaseServer takes the server out of its cluster.
func (s *Site) ReleaseServer(w http.ResponseWriter, r *http.Request) error {
	ctx, load := r.Context(), s.actionLoader(describeRelease)
	v, err := s.Store.Server(ctx, r.PathValue("ref"))
	if err != nil {
		return err
	}
	if mayRunTalos(v) {
		if err := page.CheckServerConfirmation(r, "detach server "+v.Name+" from its cluster", v); err != nil {
			return s.RejectForm(w, r, load, err)
		}
	}
	change := client.AssignmentChange{Cluster: new(""), Force: r.PostFormValue("force") == "true"}
	released, err := s.Manager.Assign(ctx, access.Actor(ctx), v.ID, change)
	if err != nil {
		return s.RejectForm(w, r, load, err)
	}
	return s.RedirectDone(w, r, "/servers/"+v.ID, strings.TrimSuffix(v.Name+" is now unassigned. "+released.StateReason, ". "))
}

func describeAdopt(t actionTarget) actionData {
	call := "POST /api/v1/clusters/" + cmp.Or(t.Assignment.ClusterID, "CLUSTER") + "/adopt " + formatJSONBody(map[string]any{"servers": []string{t.ID}})
	d := actionData{
		Name: "adopt", Title: "Adopt " + t.Name,
		Summary: "It already runs as a node of " + t.Cluster + ". Nothing on the server changes.",
		Steps:   []string{"Talos Manager reads its machine config.", "Settings that differ from the Talos defaults are imported as patches.", "Talos Manager manages the node from then on."},
		Command: serverCommand("Adopt it", t.Server, "adopt", "", call),
	}
	if !t.Assignment.Assigned() {
		d.Problem = t.Name + " is unassigned. First assign it to the cluster that it runs in."
	}
	return d
}

// AdoptServer takes over a server that already runs as a node of its cluster.
func (s *Site) AdoptServer(w http.ResponseWriter, r *http.Request) error {
	v, err := s.Store.Server(r.Context(), r.PathValue("ref"))
	if err != nil {
		return err
	}
	return s.AdoptAndRedirect(w, r, v.Assignment.ClusterID, s.actionLoader(describeAdopt), v.ID)
}
