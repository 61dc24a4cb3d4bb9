package simulator

import (
	"context"
	"net"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

type dialer = func(ctx context.Context, network, addr string) (net.Conn, error)

// dropReserved wraps the dialer for addresses outside the world. Dials to reserved addresses fail without reaching it.
func dropReserved(n *world.Network, dial dialer) dialer {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		if world.IsReserved(addr) {
			return nil, n.Drop(ctx, addr)
		}
		return dial(ctx, network, addr)
	}
}
