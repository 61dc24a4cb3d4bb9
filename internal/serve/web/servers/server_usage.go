package servers

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

// maxChartMarks keeps the charts of a node in a reboot loop readable.
const maxChartMarks = 20

// markKinds names the operations that charts mark. Reboots come from samples, which also show those without an operation.
var markKinds = map[string]string{
	verb.Upgrade.Kind:  "Talos upgrade",
	verb.Rollback.Kind: "Talos rollback",
	verb.Apply.Kind:    "Config apply",
	verb.Revert.Kind:   "Config revert",
}

func (s *Site) loadUsage(ctx context.Context, d *overviewData) error {
	h, id := &d.Usage, d.Server.ID
	if !d.Server.IsNode() || h.Disabled {
		return nil
	}
	current, err := s.Store.NodeUsages(ctx, "", id)
	if err != nil {
		return err
	}
	h.Current = current[id]
	if h.Samples, err = s.Store.UsageHistory(ctx, id, h.Range); err != nil {
		return err
	}
	if h.Marks, err = s.loadMarks(ctx, d.Server, h.Samples[0].Time); err != nil {
		return err
	}
	d.Pods, err = s.Store.NodePods(ctx, id)
	return err
}

// loadMarks returns the node's latest reboots, upgrades and config changes.
func (s *Site) loadMarks(ctx context.Context, v fleet.Server, since time.Time) (marks []page.ChartMark, err error) {
	ops, err := s.Store.Operations(ctx, store.OperationFilter{ServerID: v.ID, FinishedSince: since})
	if err != nil {
		return nil, err
	}
	upgrades, err := s.Store.Operations(ctx, store.OperationFilter{ClusterID: v.Assignment.ClusterID, Kind: verb.Kubernetes.Kind})
	if err != nil {
		return nil, err
	}
	for _, op := range ops {
		kind, isMarked := markKinds[op.Kind]
		if !isMarked {
			continue
		}
		if slices.ContainsFunc(upgrades, func(u fleet.Operation) bool { return u.ID == op.ParentID }) {
			kind = "Kubernetes upgrade"
		}
		if op.State != fleet.Succeeded { // it may still have changed the node
			kind += " (" + string(op.State) + ")"
		}
		marks = append(marks, page.ChartMark{At: op.FinishedAt, Kind: kind, Href: page.RunURL(op)})
	}

	boots, err := s.Store.NodeBoots(ctx, v.ID)
	kind := "Boot" // the earliest may be that of the install
	for _, at := range boots {
		if at.After(since) {
			marks = append(marks, page.ChartMark{At: at, Kind: kind})
		}
		kind = "Reboot"
	}
	slices.SortStableFunc(marks, func(a, b page.ChartMark) int { return b.At.Compare(a.At) })
	return marks[:min(len(marks), maxChartMarks)], err
}
