package provider

import (
	"context"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ResourceDriver is a CloudDriver that knows what a project has besides its servers.
type ResourceDriver interface {
	CloudDriver
	// Resources lists everything that costs money and can outlive a server. It also lists what a cluster leaves behind
	// for free: networks with ManagerLabel, and certificates with ServiceLabel. These come last.
	Resources(ctx context.Context) ([]Resource, error)
	// Billed returns the prices of servers, and the Resources that cost money.
	Billed(ctx context.Context) (fleet.PriceList, []Resource, error)
	// ResourceNamed returns a network or a load balancer without its price, or a NotFound error.
	ResourceNamed(ctx context.Context, kind ResourceKind, name string) (Resource, error)
	// CreateResource creates a network, or an API load balancer that joins networkID unless that is "". Only a
	// *NotCreatedError proves that the call created nothing.
	CreateResource(ctx context.Context, o fleet.ResourceOrder, manager, networkID string) error
	// DeleteResource deletes a load balancer, a volume or a network. It returns nil if there is no such resource.
	DeleteResource(ctx context.Context, r Resource) error
	// SetLabels adds labels to a load balancer, a volume or a network, and keeps those in r.Labels.
	SetLabels(ctx context.Context, r Resource, labels map[string]string) error
	// DetachVolume detaches a volume from whichever server has it. It returns Conflict if that takes long.
	DetachVolume(ctx context.Context, r Resource) error
	// DeleteEmptySpreadGroups deletes the placement groups that the manager has created and that hold no server.
	DeleteEmptySpreadGroups(ctx context.Context, manager string) error
	// DeleteUnusedFirewalls deletes the firewalls of an owner (see FirewallDriver) that protect no server. It returns
	// ErrFirewallPending while the provider is still detaching one from a deleted server.
	DeleteUnusedFirewalls(ctx context.Context, owner string) error
}

// ResourceKind is the kind of a Resource.
type ResourceKind string

const (
	Volume       ResourceKind = "volume"
	FloatingIP   ResourceKind = "floating-ip"
	PrimaryIP    ResourceKind = "primary-ip"
	Snapshot     ResourceKind = "snapshot"
	Balancer     ResourceKind = fleet.BalancerOrder
	CloudNetwork ResourceKind = fleet.NetworkOrder
	Certificate  ResourceKind = "certificate"
	// WholeServer is a server that outlives its cluster. Resources does not list it.
	WholeServer ResourceKind = "server"
)

// Resource is something that stays and costs money when its server is deleted.
type Resource struct {
	Kind     ResourceKind
	ID, Name string
	Detail   string // "100 GB", or an address
	Location string
	ServerID string      // of the server that uses it, or that a snapshot was taken of; "" if none
	Targets  []string    // of a load balancer: server IDs and IP addresses; of a network: server IDs
	Monthly  fleet.Price // zero if the provider names none

	Labels    map[string]string
	Protected bool      // against deletion
	Balancers []string  // IDs of the load balancers that use a network or a certificate
	Zone      string    // of a network or a load balancer
	Address   string    // of a load balancer
	CreatedAt time.Time // of a load balancer
}

// Title returns the kind and the name: "load balancer prod-api".
func (r Resource) Title() string {
	return strings.NewReplacer("-ip", " IP", "-", " ").Replace(string(r.Kind)) + " " + r.Name
}

// Is reports whether r and other describe the same resource.
func (r Resource) Is(other Resource) bool { return r.Kind == other.Kind && r.ID == other.ID }

// Fills reports whether an order has created r. After a lost response, the order has only the name.
func (r Resource) Fills(o fleet.ResourceOrder) bool {
	isSame := r.ID == o.ProviderID || o.ProviderID == "" && r.Name == o.Name
	return isSame && string(r.Kind) == o.Kind && r.Labels[ClusterLabel] == o.ClusterID
}

// WriteChecker is a driver whose credentials may be limited to reading.
type WriteChecker interface {
	// CheckWritable returns a fleet.Forbidden error if they are. It changes nothing.
	CheckWritable(ctx context.Context) error
}
