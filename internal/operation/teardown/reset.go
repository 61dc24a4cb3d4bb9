package teardown

import (
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// finalResetRequest returns the reset of a node whose cluster is being destroyed, so pods and quorum no longer matter.
func finalResetRequest(s fleet.Server) workflow.Request {
	return workflow.Request{
		Kind: verb.Reset.Kind, Key: s.ID, ServerID: s.ID, ClusterID: s.Assignment.ClusterID,
		Input: verb.ResetOptions{Confirmation: verb.Confirmation{Yes: true}, Pods: "stop", LoseQuorum: true},
	}
}
