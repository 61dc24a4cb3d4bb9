package clusters

import (
	"context"
	"net/http"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/access"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

type approvalData struct {
	ClusterID string
	client.Approval
}

func (s *Site) loadApprovalPart(ctx context.Context, c fleet.Cluster) (page.Part, error) {
	setting, err := s.Operations.ApprovalSetting(ctx, c.ID)
	return page.NewPart("cluster-approval", approvalData{c.ID, setting}, approvalCard), err
}

// SetApproval switches a cluster's approvals on or off.
func (s *Site) SetApproval(w http.ResponseWriter, r *http.Request) error {
	c, err := s.loadCluster(r)
	if err != nil {
		return err
	}
	required, done := r.PostFormValue("required") != "false", c.Name+" requires approvals"
	if !required {
		done = c.Name + " no longer requires approvals"
	}
	if err := s.Operations.RequireApproval(r.Context(), access.Actor(r.Context()), c, required); err != nil {
		return s.RejectForm(w, r, s.LoadSettingsPage, err)
	}
	return s.RedirectDone(w, r, settingsURL(c.ID), done)
}
