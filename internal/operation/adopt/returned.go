package adopt

import (
	"context"
	"errors"
	"slices"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
)

// abandonRebuild takes back the adopted control planes that a recovery has given up, unless it may have started another
// etcd. Their data is newer than its backup.
func (ad *Adopter) abandonRebuild(ctx context.Context, c fleet.Cluster) error {
	if isRebuilding, err := ad.Store.IsRebuilding(ctx, c); err != nil || !isRebuilding {
		return err
	}
	planes, err := ad.Store.ControlPlanes(ctx, c, fleet.NodeStates...)
	if err != nil || !slices.ContainsFunc(planes, func(s fleet.Server) bool { return s.IsLost() }) {
		return err
	}
	var errs []error
	for _, s := range slices.DeleteFunc(slices.Clone(planes), func(s fleet.Server) bool { return s.IsLost() }) {
		if service, err := ad.Etcd.Service(ctx, &c, s); err != nil || etcd.HasData(service) || service.HasData {
			return ctx.Err()
		}
	}
	for _, s := range planes {
		errs = append(errs, ad.Store.SetLost(ctx, s.ID, fleet.LostRecord{}))
	}
	return errors.Join(append(errs, ad.Store.SetRebuilding(ctx, c, false))...)
}
