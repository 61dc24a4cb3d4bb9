package simulator

import (
	"fmt"
	"net"
	"net/netip"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

// addressRange is the range of addresses for a world's machines. Exposed worlds share the host's loopback addresses with each
// other, and its ports with other programs.
type addressRange struct {
	first, second byte         // first two bytes for dedicated machines; Cloud machines use the next /16
	lock          net.Listener // reserves the range against other worlds
}

// reserveAddressRange returns the benchmarking range 198.18.0.0/15 (RFC 2544), or for an exposed world the first free range of
// 127.18.0.0/15, 127.20.0.0/15, and so on. If port 22 cannot be bound, it sets o.Unprivileged, so that the world uses 2222.
func reserveAddressRange(o *world.Options) (*addressRange, error) {
	if !o.Expose {
		return &addressRange{first: 198, second: 18}, nil
	}
	var err error
	for second := byte(18); second < 250; second += 2 {
		r := &addressRange{first: 127, second: second}
		if r.lock, err = net.Listen("tcp", r.spareAddr(50001)); err != nil {
			continue
		}
		if ssh, err := net.Listen("tcp", r.spareAddr(22)); err != nil {
			o.Unprivileged = true
		} else {
			ssh.Close()
		}
		return r, nil
	}
	return nil, fmt.Errorf("no loopback addresses for the machines: %w", err)
}

// spareAddr returns host:port for an address in the range that no machine uses.
func (r *addressRange) spareAddr(port uint16) string {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{r.first, r.second, 255, 254}), port).String()
}

func (r *addressRange) ipv4Prefix(k world.Kind) [2]byte {
	if k == world.Cloud {
		return [2]byte{r.first, r.second + 1}
	}
	return [2]byte{r.first, r.second}
}

func (r *addressRange) release() {
	if r.lock != nil {
		r.lock.Close()
	}
}
