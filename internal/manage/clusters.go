package manage

import (
	"cmp"
	"context"
	"net/netip"
	"net/url"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/field"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/store"
)

// CreateCluster stores a new cluster and generates its secrets unless n.Secrets holds a bundle. The Talos version defaults to
// DefaultTalos, and the Kubernetes version to that Talos release's default.
func (m *Manager) CreateCluster(ctx context.Context, actor string, n client.NewCluster) (fleet.Cluster, error) {
	if n.Setup == nil {
		return m.CreateClusterWith(ctx, actor, n, Setup{}, nil)
	}
	setup, err := m.previewSetup(ctx, n, "")
	if err != nil {
		return fleet.Cluster{}, err
	}
	return m.CreateClusterWith(ctx, actor, n, setup, nil)
}

// CreateClusterWith is like CreateCluster, with n.Setup already prepared. Unless also is nil, it calls it in the
// transaction that stores the cluster.
func (m *Manager) CreateClusterWith(
	ctx context.Context, actor string, n client.NewCluster, setup Setup, also func(*store.Edit, fleet.Cluster) error,
) (fleet.Cluster, error) {
	if err := setup.authorize(ctx); err != nil {
		return fleet.Cluster{}, err
	}
	c, err := m.BuildCluster(ctx, n, time.Time{})
	if err != nil {
		return c, err
	}
	text := "created " + c.Name
	if c.Endpoint != fleet.PendingEndpoint {
		text += " at " + c.Endpoint
	}
	if n.Firewall {
		text += ", with a firewall"
	}
	for _, p := range setup.contents.Patches {
		text += ", patch " + p.Name
	}
	firewall := fleet.FirewallSettings{On: true}
	if n.Setup != nil && n.Setup.CNI == fleet.Cilium {
		firewall.CNI = fleet.Cilium
	}

	err = m.Store.Edit(ctx, "create cluster "+c.Name, nil, func(e *store.Edit) (err error) {
		if c, err = e.CreateCluster(ctx, c); err != nil {
			return err
		}
		if n.Firewall {
			if err := e.SetFirewallSettings(ctx, c.ID, firewall); err != nil {
				return err
			}
		}
		if err := setup.save(ctx, e, actor, c); err != nil || also == nil {
			return err
		}
		return also(e, c)
	})
	if err != nil {
		return c, err
	}
	return c, m.Store.Audit(ctx, actor, "cluster.create", "cluster", c.ID, text)
}

// BuildCluster validates the request and builds the cluster, generating secrets if the request has none. It writes nothing.
// bootstrappedAt is zero unless the cluster is already running.
func (m *Manager) BuildCluster(ctx context.Context, n client.NewCluster, bootstrappedAt time.Time) (fleet.Cluster, error) {
	c := fleet.Cluster{ID: fleet.NewID(), VSwitchID: n.VSwitch, CreatedAt: m.Now(), BootstrappedAt: bootstrappedAt}
	if err := m.LinkCloud(ctx, &c, &n.LoadBalancer, &n.CloudNetwork); err != nil {
		return c, err
	}
	n.LoadBalancer, n.CloudNetwork, n.Endpoint = c.LoadBalancer, c.CloudNetwork, cmp.Or(n.Endpoint, c.Cloud.Balancer.Endpoint)
	field.Copy(&c, n)
	if n.Firewall && n.Secrets != "" {
		return c, fleet.Errorf(fleet.Invalid, "cluster %s has existing secrets, so its nodes may be running, and a firewall could close ports that they use", n.Name).
			WithHint("create it without the firewall, then enable it to preview which ports close")
	}
	if n.Setup != nil && n.Secrets != "" {
		return c, fleet.Errorf(fleet.Invalid, "cluster %s has existing secrets, but setup is only for new clusters", n.Name).
			WithHint("create it without setup, then add the patches and add-ons")
	}
	if n.TalosVersion == "" {
		n.TalosVersion = m.DefaultTalos(ctx)
	}
	c.TalosVersion = m.talosRelease(ctx, n.TalosVersion)
	c.KubernetesVersion = machineconfig.KubernetesRelease(cmp.Or(n.KubernetesVersion, machineconfig.DefaultKubernetesFor(c.TalosVersion)))
	if err := CheckCluster(c); err != nil {
		return c, err
	}

	if err := m.resolveClusterRefs(ctx, &c, n); err != nil {
		return c, err
	}
	err := m.CheckBuildable(ctx, "cluster "+c.Name, c.SchematicID, c.TalosVersion, "")
	if err != nil {
		return c, err
	}

	if n.Secrets == "" {
		c.Secrets, err = m.GenerateSecrets(c.TalosVersion)
	} else {
		c.Secrets = []byte(n.Secrets)
		err = machineconfig.CheckSecrets(c.Secrets, c.TalosVersion)
	}

	return c, err
}

func (m *Manager) GenerateSecrets(talosVersion string) ([]byte, error) {
	if m.QuickSecrets {
		return machineconfig.QuickSecrets(talosVersion, m.Now())
	}
	return machineconfig.NewSecrets(talosVersion, m.Now())
}

// DefaultTalos returns the Talos version for a new cluster. If the settings name a disk image, that is the image's version,
// since it can install no other. Otherwise it is the newest known version.
func (m *Manager) DefaultTalos(ctx context.Context) string {
	return cmp.Or(m.imageTalos(ctx), machineconfig.NewestTalos())
}

// imageTalos returns the Talos version of the disk image that the settings name, or "".
func (m *Manager) imageTalos(ctx context.Context) string {
	for _, arch := range []fleet.Architecture{fleet.AMD64, fleet.ARM64} {
		if m.Images[arch] == "" {
			continue
		}
		if version := m.Factory.ImageVersion(ctx, m.Images[arch]); machineconfig.CheckTalosVersion(version) == nil {
			return version
		}
	}
	return ""
}

func CheckCluster(c fleet.Cluster) error {
	if err := fleet.CheckName("cluster", c.Name); err != nil {
		return err
	}
	if err := fleet.CheckEndpoint(c.Name, EndpointWithPort(c)); err != nil {
		return err
	}
	if err := c.DiskPolicy.Check(); err != nil {
		return err
	}
	if err := CheckPrivateNetwork(c); err != nil {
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
	return machineconfig.CheckUpgradeTarget(c.TalosVersion, c.NextTalos(), c.KubernetesVersion, c.NextKubernetes())
}

// EndpointWithPort returns the cluster's endpoint, adding port 443 if a running cluster's endpoint has no port. An adopted
// cluster may be behind a load balancer on that port; for a new cluster, a missing port is a mistake.
func EndpointWithPort(c fleet.Cluster) string {
	if u, err := url.Parse(c.Endpoint); err == nil && u.Port() == "" && !c.BootstrappedAt.IsZero() {
		u.Host += ":443"
		return u.String()
	}
	return c.Endpoint
}

func CheckPrivateNetwork(c fleet.Cluster) error {
	if c.PrivateNetwork != "" {
		if p, err := netip.ParsePrefix(c.PrivateNetwork); err != nil || p != p.Masked() {
			return fleet.Errorf(fleet.Invalid, "cluster %s: invalid private network %q", c.Name, c.PrivateNetwork).WithHint("use a CIDR like 10.0.0.0/16")
		}
	}
	if c.PrivateMTU != 0 && (c.PrivateMTU < 576 || c.PrivateMTU > 9000) {
		return fleet.Errorf(fleet.Invalid, "cluster %s: invalid MTU %d", c.Name, c.PrivateMTU).WithHint("use 1400 for a vSwitch, 1450 for a Cloud network, 0 for the default")
	}
	return cloudproject.CheckLinks(c)
}

func (m *Manager) resolveClusterRefs(ctx context.Context, c *fleet.Cluster, n client.NewCluster) error {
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
	if n.VSwitch != "" {
		if _, err := m.Store.VSwitch(ctx, n.VSwitch); err != nil {
			return err
		}
	}
	return nil
}

// DeleteCluster deletes a cluster and its secrets. It fails while servers belong to the cluster.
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
			WithHint("detach them first. To remove the cluster with its servers: %s. To unassign a server and leave it running: %s. "+
				"Without the cluster's secrets you cannot access its nodes",
				fleet.Command("down", c.Name), fleet.UnassignCommand(servers[0].Ref()))
	}
	loss := "Its secrets, patches and stored snapshots are deleted."
	return m.WithApproval(ctx, actor, c.ID, "delete-cluster", "deleting cluster "+c.Name, loss, func(ctx context.Context) error {
		if err := m.Store.RemoveCluster(ctx, c.ID); err != nil {
			return err
		}
		return m.Store.Audit(ctx, actor, "cluster.delete", "cluster", c.ID, "deleted "+c.Name)
	})
}

// IssueAdminTalosconfig issues an admin talosconfig with the cluster's control planes as endpoints. Its default node is one of them, a
// ready one if possible.
func (m *Manager) IssueAdminTalosconfig(ctx context.Context, actor, ref string) ([]byte, error) {
	return m.IssueGrant(ctx, actor, ref, GrantRequest{API: fleet.TalosAPI})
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

// RanElsewhereKey names the setting that is not empty if a cluster had nodes before its import. Only a person may then bootstrap it.
func RanElsewhereKey(c fleet.Cluster) string { return "ran-elsewhere." + c.ID }
