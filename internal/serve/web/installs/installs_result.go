package installs

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// installResult says how many installs are done and, once all are, how their cluster is.
type installResult struct {
	Done, Total        int
	ClusterID, Cluster string // "" until all are done, and for installs of several clusters
	Healthy            bool
	Warning            string // why no ordinary pod can start
}

func (s *Site) loadResult(ctx context.Context, d *installsData, all []fleet.Operation) (err error) {
	d.Result.Total = len(all)
	for _, op := range all {
		if op.State == fleet.Succeeded {
			d.Result.Done++
		}
	}
	var c fleet.Cluster
	if len(all) > 0 && d.Result.Done == len(all) && !slices.ContainsFunc(all, func(op fleet.Operation) bool { return op.ClusterID != all[0].ClusterID }) {
		if c, err = s.Store.Cluster(ctx, all[0].ClusterID); err != nil && fleet.KindOf(err) != fleet.NotFound {
			return err
		}
	}
	if c.BootstrappedAt.IsZero() {
		d.Causes = page.CausesPart(nil, "") // empty parts, so that the stream can fill them
		d.Checklist, err = s.ChecklistPart(ctx)
		return err
	}

	causes, err := manage.LoadCauses(ctx, s.Store, c.ID)
	if err != nil {
		return err
	}
	d.Result.ClusterID, d.Result.Cluster = c.ID, c.Name
	d.Result.Healthy = len(causes) == 0 || causes[0].IsCapacityWarning() // these come last
	d.Result.Warning = c.Health.SchedulingWarning
	d.Causes = page.CausesPart(causes, c.ID)
	d.Checklist, err = s.FullChecklistPart(ctx, c)
	return err
}
