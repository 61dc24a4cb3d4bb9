package manage

import (
	"cmp"
	"context"
	"net/netip"
	"net/url"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/store"
)

// NewCluster holds the settings of a new cluster. The Talos version defaults to DefaultTalos, and the Kubernetes version to
// that Talos release's default.
type NewCluster struct {
	Name              string
	Endpoint          string
	TalosVersion      string
	KubernetesVersion string
	Config            string // name or id, "" for none
	Schematic         string // name or id, "" for the plain one
	VSwitchID         string
	PrivateNetwork    string // of its servers, "10.0.0.0/16"; "" if it is not known
	PrivateMTU        int    // 0: what the provider has
	DiskPolicy        fleet.DiskPolicy
	Secrets           []byte // secrets bundle to take over; nil makes one
	// Runs says that it runs already: its endpoint is what its nodes have.
	Runs bool
	// Running is the machine config of a control plane, of which Secrets are: see TakeOverCluster. Other texts say nothing.
	Running []byte
	// Suggested is an endpoint that nobody typed: it gives way to that of Running.
	Suggested string
}

// CreateCluster keeps a new cluster, with secrets of its own unless some are brought along.
func (m *Manager) CreateCluster(ctx context.Context, actor string, n NewCluster) (fleet.Cluster, error) {
	c, err := m.newCluster(ctx, n)
	if err != nil {
		return c, err
	}
	if c, err = m.Store.CreateCluster(ctx, c); err != nil {
		return c, err
	}
	return c, m.Store.Audit(ctx, actor, "cluster.create", "cluster", c.ID, "created "+c.Name+" at "+c.Endpoint)
}

// newCluster checks what a cluster is to be made from, and makes its secrets if none are brought along. Nothing is written.
func (m *Manager) newCluster(ctx context.Context, n NewCluster) (fleet.Cluster, error) {
	c := fleet.Cluster{
		ID: fleet.NewID(), Name: n.Name, Endpoint: n.Endpoint, VSwitchID: n.VSwitchID, Secrets: n.Secrets, CreatedAt: m.Now(),
		PrivateNetwork: n.PrivateNetwork, PrivateMTU: n.PrivateMTU, DiskPolicy: n.DiskPolicy,
	}
	if n.Runs {
		c.BootstrappedAt = m.Now()
	}
	if n.TalosVersion == "" {
		n.TalosVersion = m.DefaultTalos(ctx)
	}
	c.TalosVersion = machineconfig.Release(n.TalosVersion)
	c.KubernetesVersion = machineconfig.Release(cmp.Or(n.KubernetesVersion, machineconfig.KubernetesOf(c.TalosVersion)))
	if err := checkCluster(c); err != nil {
		return c, err
	}

	if err := m.clusterReferences(ctx, &c, n); err != nil {
		return c, err
	}
	err := m.offered(ctx, "cluster "+c.Name, c.SchematicID, c.TalosVersion, "")
	if err != nil {
		return c, err
	}

	if c.Secrets == nil {
		secretsOf := machineconfig.NewSecrets
		if m.QuickSecrets {
			secretsOf = machineconfig.QuickSecrets
		}
		c.Secrets, err = secretsOf(c.TalosVersion, m.Now())
	} else {
		err = machineconfig.CheckSecrets(c.Secrets, c.TalosVersion)
	}

	return c, err
}

// DefaultTalos returns the Talos version of a new cluster: that of the image that the settings name, because no other can be
// installed from it, else the newest known.
func (m *Manager) DefaultTalos(ctx context.Context) string {
	for _, arch := range []fleet.Architecture{fleet.AMD64, fleet.ARM64} {
		if m.Images[arch] == "" {
			continue
		}
		if version := m.Factory.ImageVersion(ctx, m.Images[arch]); machineconfig.CheckTalos(version) == nil {
			return version
		}
	}
	return machineconfig.NewestTalos()
}

func checkCluster(c fleet.Cluster) error {
	if err := fleet.CheckName("cluster", c.Name); err != nil {
		return err
	}
	if err := fleet.CheckEndpoint(c.Name, withPort(c)); err != nil {
		return err
	}
	if err := c.DiskPolicy.Check(); err != nil {
		return err
	}
	if err := checkPrivateNetwork(c); err != nil {
		return err
	}
	if c.ConfigForm != "" {
		if err := machineconfig.CheckForm(c.ConfigForm, c.TalosVersion); err != nil {
			return err
		}
	}
	if err := machineconfig.CheckVersions(c.TalosVersion, c.KubernetesVersion); err != nil || c.WantedTalos+c.WantedKubernetes == "" {
		return err
	}
	return machineconfig.CheckWanted(c.TalosVersion, c.NextTalos(), c.KubernetesVersion, c.NextKubernetes())
}

// withPort is the endpoint of a cluster. Where somebody else made the cluster, a load balancer may take its requests at the port of all web pages;
// for a new one, a missing port is a mistake.
func withPort(c fleet.Cluster) string {
	if u, err := url.Parse(c.Endpoint); err == nil && u.Port() == "" && !c.BootstrappedAt.IsZero() {
		u.Host += ":443"
		return u.String()
	}
	return c.Endpoint
}

func checkPrivateNetwork(c fleet.Cluster) error {
	if c.PrivateNetwork != "" {
		if p, err := netip.ParsePrefix(c.PrivateNetwork); err != nil || p != p.Masked() {
			return fleet.Errorf(fleet.Invalid, "cluster %s: private network %q", c.Name, c.PrivateNetwork).WithHint("write it as 10.0.0.0/16")
		}
	}
	if c.PrivateMTU != 0 && (c.PrivateMTU < 576 || c.PrivateMTU > 9000) {
		return fleet.Errorf(fleet.Invalid, "cluster %s: MTU %d", c.Name, c.PrivateMTU).WithHint("use 1400 for a vSwitch, 1450 for a Cloud network, 0 for the usual one")
	}
	return nil
}

func (m *Manager) clusterReferences(ctx context.Context, c *fleet.Cluster, n NewCluster) error {
	if n.Config != "" {
		config, err := m.Store.Config(ctx, n.Config)
		if err != nil {
			return err
		}
		c.ConfigID = config.ID
	}
	if n.Schematic != "" {
		schematic, err := m.Store.Schematic(ctx, n.Schematic)
		if err != nil {
			return err
		}
		c.SchematicID = schematic.ID
	}
	if n.VSwitchID != "" {
		if _, err := m.Store.VSwitch(ctx, n.VSwitchID); err != nil {
			return err
		}
	}
	return nil
}

// DeleteCluster forgets a cluster and its secrets. It is refused while servers belong to it.
func (m *Manager) DeleteCluster(ctx context.Context, actor, ref string) error {
	c, err := m.Store.Cluster(ctx, ref)
	if err != nil {
		return err
	}
	servers, err := m.Store.Servers(ctx, store.ServerFilter{ClusterID: c.ID, IncludeMissing: true})
	if err != nil {
		return err
	}
	if len(servers) > 0 {
		return fleet.Errorf(fleet.Refused, "cluster %s has %d servers", c.Name, len(servers)).
			WithHint("take them out first: %s. Without the cluster's secrets nobody can log in to its nodes", fleet.TakeOut(servers[0].Name))
	}
	if err := m.Store.RemoveCluster(ctx, c.ID); err != nil {
		return err
	}
	return m.Store.Audit(ctx, actor, "cluster.delete", "cluster", c.ID, "deleted "+c.Name)
}

// Talosconfig makes an admin talosconfig. Its endpoints are the cluster's control planes; one of them, which is well if any is, is
// the node that talosctl asks when nobody names one.
func (m *Manager) Talosconfig(ctx context.Context, actor, ref string) ([]byte, error) {
	return m.Grant(ctx, actor, ref, NewGrant{Opens: fleet.TalosAPI})
}
