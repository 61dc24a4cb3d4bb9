package install

import (
	"context"
	"net/netip"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/remote/rescue"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// openRescue connects to a server's rescue system and refuses another machine. Every SSH session comes from here. The host keys
// identify dedicated and manually added servers. The Cloud publishes none, so its servers are checked by serial number.
func (o *Operations) openRescue(ctx context.Context, s fleet.Server, hostKeys []string) (*rescue.Session, error) {
	session, err := rescue.Open(ctx, o.rescueOptions(s, hostKeys))
	if err != nil || s.Provider != fleet.HetznerCloud {
		return session, err
	}
	serial, err := session.Serial(ctx)
	if err == nil {
		err = operation.CheckSerial(s, serial)
	}
	if err != nil {
		session.Close()
		return nil, err
	}
	return session, nil
}

// refreshAddresses reads a Cloud server's addresses from its provider and returns the updated server. Primary IPs can move to
// another server between two syncs.
func (o *Operations) refreshAddresses(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver) (fleet.Server, error) {
	if s.Provider != fleet.HetznerCloud {
		return s, nil
	}
	listed, err := driver.Server(ctx, s.ProviderID)
	if err != nil || listed.IPv4 == s.IPv4 && listed.IPv6Net == s.IPv6Net {
		return s, o.waitForProvider(err, s)
	}

	moved := s
	moved.IPv4, moved.IPv6Net, moved.IPv6 = listed.IPv4, listed.IPv6Net, ""
	if network, err := netip.ParsePrefix(listed.IPv6Net); err == nil {
		moved.IPv6 = network.Masked().Addr().Next().String()
	}
	if moved.Address() == "" {
		return s, fleet.Errorf(fleet.Refused, "server %s no longer has an address", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNoAddress}).WithHint("assign it a Primary IP at Hetzner, then %s", operation.RetryCommand(run))
	}
	if moved.Address() != s.Address() {
		run.Warn(ctx, "the address of %s is now %s (was %s)", s.Name, moved.Address(), s.Address())
	}
	return moved, o.Store.SetPublicAddresses(ctx, moved)
}
