package servers

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
	"github.com/talos-manager/talos-manager/internal/store"
)

// maxChartMarks keeps the charts of a node in a reboot loop readable.
const maxChartMarks = 20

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

// loadMarks returns the node's latest reboots, upgrades and config changes. Reboots come from samples, so they need no
// operation.
func (s *Site) loadMarks(ctx context.Context, v fleet.Server, since time.Time) (marks []page.ChartMark, err error) {
	ops, err := s.Store.Operations(ctx, store.OperationFilter{ServerID: v.ID, FinishedSince: since})
	if err != nil {
		return nil, err
	}
	parents, err := s.Store.OperationsByID(ctx, lists.Map(ops, func(op fleet.Operation) string { return op.ParentID }))
	if err != nil {
		return nil, err
	}
	parentsByID := lists.KeyBy(parents, func(op fleet.Operation) string { return op.ID })
	for _, op := range ops {
		kind := cmp.Or(verb.ByKind(parentsByID[op.ParentID].Kind).Page.ChartMark, verb.ByKind(op.Kind).Page.ChartMark)
		if kind == "" {
			continue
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
