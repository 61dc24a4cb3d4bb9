package progress

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

type OperationRow struct {
	ID, Kind           string
	Status             page.Status
	ServerID, Server   string
	ClusterID, Cluster string
	Actor              string
	Created, Finished  time.Time
	CheckboxName       string // selects the row for a bulk retry or answer; "" if neither applies
}

// Title returns the operation's kind and its target.
func (r OperationRow) Title() string { return page.OperationTitle(r.Kind, r.Server, r.Cluster) }

// OperationRows builds table rows and looks up the names of their servers and clusters. known holds server names that need no lookup.
func (s *Site) OperationRows(ctx context.Context, all []fleet.Operation, known page.Names) ([]OperationRow, error) {
	clusters, err := s.ClusterNames(ctx)
	if err != nil {
		return nil, err
	}
	var unknown []string
	for _, op := range all {
		if _, ok := known[op.ServerID]; !ok {
			unknown = append(unknown, op.ServerID)
		}
	}

	servers, err := s.ServerNames(ctx, unknown)
	if err != nil {
		return nil, err
	}
	rows := make([]OperationRow, 0, len(all))
	for _, op := range all {
		row := OperationRow{
			ID: op.ID, Kind: op.Kind, Status: rowStatus(op), ServerID: op.ServerID, Server: known[op.ServerID],
			ClusterID: op.ClusterID, Cluster: clusters[op.ClusterID], Actor: op.Actor, Created: op.CreatedAt, Finished: op.FinishedAt,
		}
		if row.Server == "" {
			row.Server = servers[op.ServerID]
		}
		switch {
		case !page.May(ctx, verb.ByKind(op.Kind).Action(), op.ClusterID):
		case op.State == fleet.Failed || op.State == fleet.Cancelled:
			row.CheckboxName = "stopped"
		case op.State == fleet.Asking && op.Kind == verb.Install.Kind:
			row.CheckboxName = "operation"
		}
		rows = append(rows, row)
	}

	return rows, nil
}

// rowStatus returns the operation's status, with its current step as the detail.
func rowStatus(op fleet.Operation) page.Status {
	st := page.OperationStatus(op)
	if op.State == fleet.Running || op.State == fleet.Waiting {
		st.Detail = condition.DescribeProgress(op)
	}
	return st
}
