package talos

import (
	"context"
	"net/netip"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/constants"
	"google.golang.org/grpc"
	"google.golang.org/grpc/peer"
)

// Callers returns our end of the connection, and the other ends of all connections to Talos' API as the node sees them.
func (n *Node) Callers(ctx context.Context) (local netip.AddrPort, seen []netip.AddrPort, err error) {
	var connection peer.Peer
	resp, err := n.c.Netstat(ctx, &machine.NetstatRequest{
		Filter: machine.NetstatRequest_CONNECTED, Feature: &machine.NetstatRequest_Feature{},
		L4Proto: &machine.NetstatRequest_L4Proto{Tcp: true, Tcp6: true}, Netns: &machine.NetstatRequest_NetNS{Hostnetwork: true},
	}, grpc.Peer(&connection))
	if err != nil {
		return local, nil, n.wrapError("connections", err)
	}
	if connection.LocalAddr != nil {
		local, _ = netip.ParseAddrPort(connection.LocalAddr.String()) // stays invalid unless it is TCP
	}

	for _, m := range resp.GetMessages() {
		for _, c := range m.GetConnectrecord() {
			if a, err := netip.ParseAddr(c.GetRemoteip()); err == nil && c.GetLocalport() == constants.ApidPort && c.GetState() == machine.ConnectRecord_ESTABLISHED {
				seen = append(seen, netip.AddrPortFrom(a.Unmap(), uint16(c.GetRemoteport())))
			}
		}
	}
	return netip.AddrPortFrom(local.Addr().Unmap(), local.Port()), seen, nil
}
