package provider

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// ResourceDriver is a CloudDriver that knows what a project has besides its servers.
type ResourceDriver interface {
	CloudDriver
	// Resources lists everything that costs money and can outlive a server.
	Resources(ctx context.Context) ([]Resource, error)
	// DeleteEmptySpreadGroups deletes the placement groups that the manager has created and that hold no server.
	DeleteEmptySpreadGroups(ctx context.Context, manager string) error
	// DeleteUnusedFirewalls deletes the firewalls of an owner (see FirewallDriver) that protect no server. It returns
	// ErrFirewallPending while the provider is still detaching one from a deleted server.
	DeleteUnusedFirewalls(ctx context.Context, owner string) error
}

// ResourceKind is the kind of a Resource.
type ResourceKind string

const (
	Volume     ResourceKind = "volume"
	FloatingIP ResourceKind = "floating-ip"
	PrimaryIP  ResourceKind = "primary-ip"
	Snapshot   ResourceKind = "snapshot"
	Balancer   ResourceKind = "load-balancer"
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
	Targets  []string    // of a load balancer: server IDs and IP addresses
	Monthly  fleet.Price // zero if the provider names none
}
