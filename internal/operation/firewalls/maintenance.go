package firewalls

import (
	"context"
	"net/netip"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// PushSourceKey is the value in which an install stores its PushSource.
const PushSourceKey workflow.Key[PushSource] = "push source"

// PushSource is the manager's address as a server's rescue system saw it.
type PushSource struct {
	Address   netip.Addr `json:"address,omitzero"` // invalid if the Talos API is not limited to it
	AttemptID string     `json:"attempt"`          // of the install
}

// LimitsMaintenanceMode reports whether an install must limit the server's Talos API to its PushSource. The plan relies on
// certificates if it opens that API to everyone, and maintenance mode checks none.
func (p *Plan) LimitsMaintenanceMode(s fleet.Server) bool {
	return s.Provider == fleet.HetznerCloud && !p.Record.Settings.TalosOnly && p.IsTalosAPIPublic()
}

// pushSourceOf returns an invalid address if the operation has stored none.
func (o *Operations) pushSourceOf(ctx context.Context, operationID string) (netip.Addr, error) {
	source, _, err := PushSourceKey.Read(ctx, o.Store, operationID)
	return source.Address, err
}
