package cloud

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/store"
)

// Installs checks and estimates installs. Package install implements it.
type Installs interface {
	Preflight(ctx context.Context, s fleet.Server) (imageReady bool, err error)
	EstimateCloudInstall(ctx context.Context, c fleet.Cluster) (time.Duration, error)
}

// Stand-ins for what Hetzner assigns when it creates a server.
const (
	exampleIPv4    = "203.0.113.1"
	exampleIPv6    = "2001:db8::1"
	exampleIPv6Net = "2001:db8::/64"
	exampleMAC     = "86:00:00:00:00:01"
)

// diskBytesPerGB converts the disk size of a server type: a disk of 40 GB has 38.1 GiB.
const diskBytesPerGB = 1_024_000_000

// CheckPurchase refuses a server that could not join its cluster. It accepts an image that the factory is still
// building, because the order waits for that image before it is sent.
func (o *Operations) CheckPurchase(ctx context.Context, p Purchase) error {
	if err := o.checkNotRebuilding(ctx, p); err != nil {
		return err
	}
	if _, err := o.preflight(ctx, p); err != nil {
		return err
	}
	return o.checkClusterAnswers(ctx, p)
}

// checkNotRebuilding keeps node pools from ordering before a recovery has restored etcd.
func (o *Operations) checkNotRebuilding(ctx context.Context, p Purchase) error {
	isRebuilding, err := o.Store.IsRebuilding(ctx, p.Cluster)
	if err != nil || !isRebuilding || p.Role == fleet.ControlPlane || p.WithControlPlane {
		return err
	}
	return fleet.Errorf(fleet.Refused, "no worker is ordered until etcd of %s is restored", p.Cluster.Name).
		WithCause(fleet.Cause{Code: fleet.CodeAPIUnreachable}).
		WithHint("see how far its recovery is: %s", fleet.Command("cluster health", p.Cluster.Name))
}

// checkClusterAnswers refuses a worker for a cluster that is down. A control plane may be what its recovery needs.
func (o *Operations) checkClusterAnswers(ctx context.Context, p Purchase) error {
	c := p.Cluster
	if c.BootstrappedAt.IsZero() || p.Role == fleet.ControlPlane || p.WithControlPlane {
		return nil
	}
	planes, err := o.Store.ControlPlanes(ctx, c, fleet.Ready, fleet.Unhealthy)
	if err != nil || len(planes) == 0 { // its API has yet to start
		return err
	}
	err = probe.RetryMissed(ctx, func() error {
		return operation.QueryKubernetes(ctx, o.Runner, c.ID, func(ctx context.Context, k *kube.Cluster) error { return k.CheckReady(ctx) })
	})
	if err == nil {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "no worker is ordered while the Kubernetes API of %s is unreachable: %w", c.Name, err).
		WithCause(fleet.Cause{Code: fleet.CodeAPIUnreachable}).
		WithHint("new servers need it to join. Find the cause: %s", fleet.Command("cluster health", c.Name))
}

// preflight assigns a stand-in for the server in a copy of the records, and runs the checks of an install on it.
func (o *Operations) preflight(ctx context.Context, p Purchase) (imageReady bool, err error) {
	s, err := standInServer(p)
	if err != nil {
		return false, err
	}
	if err := o.checkHasControlPlane(ctx, p); err != nil {
		return false, err
	}
	records, err := o.stageServer(ctx, p, &s)
	if err == nil && !records.Firewalls[p.Cluster.ID].Settings.On {
		if err := o.checkNoUnmanagedFirewall(ctx, p.Cluster); err != nil {
			return false, err
		}
	}
	if err == nil {
		imageReady, err = o.installs.Preflight(o.Renderer.WithRecords(ctx, records), s)
	}
	return imageReady, explainPreflight(p, err)
}

// standInServer returns the record that a new server has at the start of its install, with the hardware of its type.
func standInServer(p Purchase) (fleet.Server, error) {
	offers, err := p.Catalog.FindOffers(p.Type, p.Locations)
	if err != nil {
		return fleet.Server{}, err
	}
	for _, offer := range offers {
		if err := p.Cluster.CheckNewServer(p.Role, p.AccountID, offer.Location, offer.Zone); err != nil {
			return fleet.Server{}, err
		}
	}

	t, err := p.Catalog.FindType(p.Type)
	disk := fleet.Disk{Name: "sda", Model: "QEMU HARDDISK", Transport: "scsi", SizeBytes: int64(t.DiskGB) * diskBytesPerGB}
	return fleet.Server{
		ID: fleet.NewID(), Name: p.Name, AccountID: p.AccountID, Provider: fleet.HetznerCloud, ProviderID: "1",
		Product: t.Name, Location: p.Locations[0], Architecture: t.Architecture, State: fleet.Known,
		IPv4: exampleIPv4, IPv6: exampleIPv6, IPv6Net: exampleIPv6Net,
		Facts: fleet.Facts{Cores: t.Cores, MemoryBytes: int64(t.MemoryGB * (1 << 30)), Disks: []fleet.Disk{disk}},
		Assignment: fleet.Assignment{
			ClusterID: p.Cluster.ID, Role: p.Role, ConfigID: p.Pool.ConfigID, SchematicID: p.Pool.SchematicID,
		},
	}, err
}

// stageServer returns the records as they are once an order has assigned its server.
func (o *Operations) stageServer(ctx context.Context, p Purchase, s *fleet.Server) (records *store.Records, err error) {
	if records = p.Records; records == nil {
		if records, err = o.Renderer.Records(rights.Unscoped(ctx)); err != nil { // errors are redacted with all secrets
			return nil, err
		}
	}
	c := p.Cluster
	if c.Endpoint == fleet.PendingEndpoint {
		c.Endpoint = fleet.EndpointAt(s.Address())
	}
	records = records.Clone()
	records.Clusters[c.ID] = c

	if c.CloudNetwork != "" {
		if err := o.stageNetwork(ctx, p, records, s); err != nil {
			return nil, err
		}
	}
	return records, o.Manager.CheckNewAssignment(ctx, records, *s)
}

// stageNetwork is useNetwork for a stand-in.
func (o *Operations) stageNetwork(ctx context.Context, p Purchase, records *store.Records, s *fleet.Server) (err error) {
	if s.Assignment.PrivateIP, err = examplePrivateIP(ctx, p); err != nil {
		return err
	}
	subnet, err := o.nodeSubnet(ctx, p.Cluster)
	if err != nil {
		return err
	}
	cfg, err := o.Renderer.MachineConfig(o.Renderer.WithRecords(ctx, records), *s)
	if err != nil {
		return err
	}
	if p.Cluster.AwaitsNetwork() {
		if err := machineconfig.CheckNoOverlap(cfg.YAML, netip.MustParsePrefix(fleet.NewNetworkRange)); err != nil {
			return err
		}
	}
	added, err := machineconfig.CloudNetworkPatches(cfg.Input, cfg.YAML, exampleMAC, subnet)
	records.SetContents(fleet.ScopeServer, s.ID, fleet.Contents{Patches: added})
	return err
}

// examplePrivateIP returns an address in the subnet that new servers of the cluster join.
func examplePrivateIP(ctx context.Context, p Purchase) (string, error) {
	if p.Cluster.AwaitsNetwork() {
		return netip.MustParsePrefix(fleet.NewNetworkSubnet).Addr().Next().String(), nil
	}
	driver, ok := p.Driver.(provider.NetworkDriver)
	if !ok {
		return "", fleet.Errorf(fleet.Invalid, "the provider of account %s has no networks", p.AccountID)
	}
	networks, err := driver.Networks(ctx)
	if err != nil {
		return "", err
	}
	c := p.Cluster
	i := slices.IndexFunc(networks, func(n provider.Network) bool { return n.ID == c.Cloud.Network.ID })
	if i < 0 || !networks[i].ServerSubnet.IsValid() {
		return "", fleet.Errorf(fleet.Refused, "network %s was deleted, or has no subnet for Cloud servers", c.CloudNetwork).
			WithHint("add a subnet in the Hetzner Console, or choose another network: %s",
				fleet.Command("cluster update", c.Name, "--cloud-network", fleet.NamePlaceholder))
	}
	return networks[i].ServerSubnet.Addr().Next().String(), nil
}

// explainPreflight says that nothing was bought, and adds a remedy that needs no server.
func explainPreflight(p Purchase, err error) error {
	if err == nil {
		return nil
	}
	hint := fleet.AdviceOf(err)
	if at := fleet.LocationsOf(err); len(at) > 0 && at[0].Patch != "" && at[0].Layer.Scope != fleet.ScopeServer {
		hint = fleet.Advicef("%s.\nIf the patch is only for dedicated servers: %s", hint,
			fleet.Command("patch update", at[0].Layer.Name(), at[0].Patch, "--provider", string(fleet.HetznerRobot)))
	}
	return fleet.Errorf(fleet.KindOf(err), "cannot order a %s, because its install would fail: %w", p.Type, err).WithHint("%s", hint)
}
