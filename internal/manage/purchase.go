package manage

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// LimitsURL is where users see and raise the limits of their Cloud projects.
const LimitsURL = "https://console.hetzner.cloud/limits"

// Purchase describes a Cloud server for the preflight checks, which run before it is bought.
type Purchase struct {
	fleet.OrderSpec
	Name      string
	Cluster   fleet.Cluster // need not be saved
	AccountID string
	Driver    provider.CloudDriver
	Catalog   provider.Catalog
	Pool      fleet.NodeSettings // zero outside a node pool

	// WithControlPlane is set if the same request orders a control plane.
	WithControlPlane bool
	// Records and Servers replace the saved ones unless they are nil. Only a plan of files sets Servers.
	Records *store.Records
	Servers []fleet.Server
}

// PoolPurchase describes the next server of a node pool.
func (m *Manager) PoolPurchase(ctx context.Context, driver provider.Driver, c fleet.Cluster, g fleet.WorkerGroup) (Purchase, error) {
	cloud, ok := driver.(provider.CloudDriver)
	if !ok {
		return Purchase{}, fleet.Errorf(fleet.Invalid, "a node pool requires a Hetzner Cloud project")
	}
	prefix := c.Name + "-" + g.Name
	highest, err := m.Store.HighestNumber(ctx, prefix)
	if err != nil {
		return Purchase{}, err
	}
	catalog, err := cloud.Catalog(ctx)
	return Purchase{
		OrderSpec: fleet.OrderSpec{Role: fleet.Worker, Type: g.Type, Locations: g.Locations},
		Name:      fmt.Sprintf("%s-%d", prefix, highest+1), Cluster: c, AccountID: g.AccountID, Driver: cloud, Catalog: catalog,
		Pool: g.NodeSettings,
	}, err
}

// checkPurchases checks the next server of each changed node pool against the staged records.
func (a *applier) checkPurchases(ctx context.Context) {
	for _, p := range a.groupPlans {
		if p.purchase == nil {
			continue
		}
		purchase := *p.purchase
		purchase.Cluster, purchase.Records = a.after.Clusters[p.cluster.ID], a.after.Records
		purchase.Servers = slices.AppendSeq([]fleet.Server{}, maps.Values(a.after.servers))
		if err := a.m.CheckPurchase(ctx, purchase); err != nil {
			a.refuse(a.sources[p.group.ID].At(""), err)
		}
	}
}

// PreviewCluster returns the cluster that CreateCluster would store, with throwaway secrets, which are faster to generate.
func (m *Manager) PreviewCluster(ctx context.Context, n client.NewCluster) (fleet.Cluster, error) {
	secrets, err := machineconfig.QuickSecrets(machineconfig.NewestTalos(), m.Now())
	if err != nil {
		return fleet.Cluster{}, err
	}
	n.Secrets, n.Firewall, n.Setup = string(secrets), false, nil
	return m.BuildCluster(ctx, n, time.Time{})
}

// CheckNewAssignment runs the checks of Assign that need no rendering, for a server that is not stored.
func (m *Manager) CheckNewAssignment(ctx context.Context, records *store.Records, s fleet.Server) error {
	c := records.Clusters[s.Assignment.ClusterID]
	schematicID := cmp.Or(s.Assignment.SchematicID, c.SchematicID)
	if err := checkAssignment(s, s.Assignment, c); err != nil || schematicID == "" {
		return err
	}
	return m.checkSchematicBuildable(ctx, "server "+s.Name, records.Schematics[schematicID], c.NextTalos(), s.Architecture)
}
