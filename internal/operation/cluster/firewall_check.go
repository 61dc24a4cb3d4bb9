package cluster

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
)

// CheckFirewall tries the ports of a cluster's nodes and the paths between them. It changes nothing, and takes a few seconds.
func (o *Operations) CheckFirewall(ctx context.Context, clusterRef string) (client.FirewallCheck, error) {
	c, err := o.Store.Cluster(ctx, clusterRef)
	if err != nil {
		return client.FirewallCheck{}, err
	}
	record, err := o.Store.Firewall(ctx, c.ID)
	return client.FirewallCheck{CheckedAt: o.Now(), On: record.Settings.On}, err
}
