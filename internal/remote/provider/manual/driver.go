// Package manual is the provider.Driver for servers that an operator added by address. No API describes them, and only a person
// can start their rescue system or reset them. The driver makes no connections and keeps no state.
package manual

import (
	"context"
	"net/netip"
	"strings"
	"time"

	"golang.org/x/crypto/ssh"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
)

// Driver is the driver for manually added servers. The zero value is ready to use.
type Driver struct{}

var _ provider.Driver = Driver{}

// Check implements provider.Driver. There are no credentials to check.
func (Driver) Check(ctx context.Context) error { return ctx.Err() }

// List implements provider.Driver. The listing is always empty, so a sync must not treat it as complete.
func (Driver) List(ctx context.Context) (provider.Listing, error) {
	return provider.Listing{}, ctx.Err()
}

// Server implements provider.Driver. It returns only what follows from the address.
func (d Driver) Server(ctx context.Context, id string) (provider.Server, error) {
	addrPort, err := parseID(ctx, id)
	if err != nil {
		return provider.Server{}, err
	}
	s := provider.Server{ProviderID: id, Name: id, Power: fleet.PowerUnknown}
	if addrPort.Addr().Is4() {
		s.IPv4 = addrPort.Addr().String()
	} else {
		s.IPv6Net = netip.PrefixFrom(addrPort.Addr(), 128).String()
	}
	return s, nil
}

// Rename implements provider.Driver: the name is in our records only.
func (Driver) Rename(ctx context.Context, id, _ string) error { return checkID(ctx, id) }

// SetVSwitch implements provider.Driver.
func (Driver) SetVSwitch(ctx context.Context, ids []string, _ string) ([]string, error) {
	for _, id := range ids {
		if err := checkID(ctx, id); err != nil {
			return nil, err
		}
	}
	return nil, fleet.Errorf(fleet.Invalid, "server %s was added manually: it cannot be in a vSwitch", strings.Join(ids, ", ")).
		WithHint("vSwitches connect dedicated servers of one Robot account")
}

// ArmRescue implements provider.Driver.
func (Driver) ArmRescue(ctx context.Context, id string, _ ssh.PublicKey) (string, error) {
	return "", noPowerControlError(ctx, id)
}

// DisarmRescue implements provider.Driver: nothing can be armed.
func (Driver) DisarmRescue(ctx context.Context, id string, _ ssh.PublicKey) error {
	return checkID(ctx, id)
}

// RescueArmed implements provider.Driver: nothing can be armed.
func (Driver) RescueArmed(ctx context.Context, id string) (bool, error) {
	return false, checkID(ctx, id)
}

// RescueHostKeys implements provider.Driver. Keys that the operator gave are in the server's record instead.
func (Driver) RescueHostKeys(ctx context.Context, id string, _ time.Time) ([]string, error) {
	if err := checkID(ctx, id); err != nil {
		return nil, err
	}
	return nil, provider.ErrNoHostKeys
}

// Power implements provider.Driver. The state is always unknown.
func (Driver) Power(ctx context.Context, id string) (fleet.Power, error) {
	return fleet.PowerUnknown, checkID(ctx, id)
}

// AvailableResets implements provider.Driver. There are none.
func (Driver) AvailableResets(ctx context.Context, id string) ([]provider.Reset, error) {
	return nil, checkID(ctx, id)
}

// Reset implements provider.Driver.
func (Driver) Reset(ctx context.Context, id string, _ provider.Reset) error {
	return noPowerControlError(ctx, id)
}

func noPowerControlError(ctx context.Context, id string) error {
	if err := checkID(ctx, id); err != nil {
		return err
	}
	return provider.ErrNoPowerControl
}

func checkID(ctx context.Context, id string) error {
	_, err := parseID(ctx, id)
	return err
}

// parseID parses a server ID, which is its SSH address and port.
func parseID(ctx context.Context, id string) (netip.AddrPort, error) {
	if err := ctx.Err(); err != nil {
		return netip.AddrPort{}, err
	}
	addrPort, err := netip.ParseAddrPort(id)
	if err != nil {
		return addrPort, fleet.Errorf(fleet.Invalid, "%q is not the address and port of a manually added server", id)
	}
	return addrPort, nil
}
