package provider

import (
	"context"
	"net/netip"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// NetworkDriver is implemented by drivers whose provider has load balancers and private networks. It changes only targets.
type NetworkDriver interface {
	Networks(ctx context.Context) ([]Network, error)
	// Attachments returns a server's places in private networks.
	Attachments(ctx context.Context, serverID string) ([]Attachment, error)
	LoadBalancers(ctx context.Context) ([]LoadBalancer, error)
	// LoadBalancer returns NotFound only if the provider says that there is no such balancer.
	LoadBalancer(ctx context.Context, id string) (LoadBalancer, error)
	// AddTarget returns nil if the balancer has the target already. With private, it reaches a Cloud server at its private address.
	AddTarget(ctx context.Context, balancerID string, t fleet.TargetAddress, private bool) error
	RemoveTarget(ctx context.Context, balancerID string, t fleet.TargetAddress) error
	// UpdateAPICheck gives a service the health check of a new API load balancer.
	UpdateAPICheck(ctx context.Context, balancerID string, listenPort int) error
}

// AsNetworkDriver returns an error if d is no NetworkDriver.
func AsNetworkDriver(d Driver) (NetworkDriver, error) {
	if n, ok := d.(NetworkDriver); ok {
		return n, nil
	}
	return nil, fleet.Errorf(fleet.Invalid, "the account has no load balancers or networks")
}

// Network is a private network of a Cloud project.
type Network struct {
	ID, Name string
	Range    netip.Prefix
	Zone     string // "" if it has no subnet for Cloud servers
	// ServerSubnet is where new Cloud servers get their addresses: the last subnet that is not on a vSwitch.
	ServerSubnet netip.Prefix
}

// Attachment is the place of a server or a load balancer in a private network.
type Attachment struct {
	NetworkID string
	IP        string
	MAC       string // "" for a load balancer
}

// LoadBalancer is a load balancer of a Cloud project.
type LoadBalancer struct {
	ID, Name string
	Zone     string
	Address  string // its public IPv4 address, or its first private one if it has no public interface
	Networks []Attachment
	Services []BalancerService
	Targets  []Target
}

// BalancerService is a port of a load balancer.
type BalancerService struct {
	ListenPort, TargetPort int
	PlainTCP               bool // it passes connections on unchanged: no HTTP, no PROXY protocol
	// HasOldCheck is set if its health check is the one that release 0.4.0 created, which passes without etcd.
	HasOldCheck bool
}

// Target is a target of a load balancer.
type Target struct {
	fleet.TargetAddress
	Health map[int]fleet.TargetHealth // by listen port
	Reason map[int]string             // why it is unhealthy, by listen port
}

// KubernetesPort is the port on which the API server of a control plane listens.
const KubernetesPort = 6443

// KubernetesService returns the port at which the balancer offers the Kubernetes API, or an error that says what is missing.
func (b LoadBalancer) KubernetesService() (listenPort int, err error) {
	problem := "has no service"
	for _, s := range b.Services {
		if s.TargetPort != KubernetesPort {
			continue
		}
		if s.PlainTCP {
			return s.ListenPort, nil
		}
		problem = "has only a service with HTTP or the PROXY protocol"
	}
	return 0, fleet.Errorf(fleet.Refused, "load balancer %s %s for port %d of its targets", b.Name, problem, KubernetesPort).
		WithHint("at Hetzner, add a TCP service without the PROXY protocol, from port %d to port %[1]d", KubernetesPort)
}
