package api

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/condition"
	"github.com/talos-manager/talos-manager/internal/manage"
	"github.com/talos-manager/talos-manager/internal/store"
)

func toCondition(c condition.Condition) *client.Condition {
	return &client.Condition{Level: string(c.Level), Code: string(c.Code), Word: c.Word, Why: c.Reason, Since: c.Since}
}

func toVital(status fleet.HealthStatus) *client.Vital {
	if !status.Known() {
		return nil
	}
	return &client.Vital{OK: status.OK, Since: status.Since, Why: status.Reason}
}

func toVitals(h fleet.ClusterHealth) *client.Vitals {
	if !h.API.Known() && !h.Etcd.Known() {
		return nil
	}
	out := &client.Vitals{API: toVital(h.API), Endpoint: toVital(h.Endpoint), Etcd: toVital(h.Etcd), Talos: toVital(h.Talos)}
	for _, m := range h.Members {
		out.Members = append(out.Members, client.EtcdVoter{Name: m.Name, Running: m.Running, Leader: m.Leader, Learner: m.Learner})
	}
	return out
}

// filterByCondition restricts f to the servers whose condition has one of the codes.
func (a *api) filterByCondition(ctx context.Context, f *store.ServerFilter, codes []condition.Code) error {
	if len(codes) == 0 {
		return nil
	}
	return manage.FilterByCondition(ctx, a.store, f, codes)
}
