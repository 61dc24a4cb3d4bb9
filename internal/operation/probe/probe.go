// Package probe finds out whether a server answers, and owns the timeouts of all calls to nodes: to their Talos API,
// their Kubernetes API and their SSH port.
//
// All timeouts grow in proportion to one setting. A simulator's pace never shortens them, because a handshake takes
// the same CPU time in a fast world.
//
// The package does not decide what a missing answer means. It returns the error, and its callers do.
package probe

import (
	"cmp"
	"context"
	"net"
	"strconv"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// Prober probes servers. It is safe for concurrent use.
type Prober struct {
	Timeouts
	Dial talos.Dialer
	// DialerFor returns the dialer for a server's Talos port. It may refuse an address that the server has lost.
	DialerFor func(context.Context, fleet.Server) talos.Dialer
	SSHPort   int // of servers without their own; 0 means 22
}

// Handshake is the result of a TLS handshake with a Talos port.
type Handshake struct {
	Fingerprint string // of the server certificate
	Configured  bool   // the node requires its cluster's client certificates
	Err         error  // nil if it presents any certificate: of any cluster, or of maintenance mode
}

// Talos makes a TLS handshake with the server's Talos port. It sends no request.
func (p *Prober) Talos(ctx context.Context, s fleet.Server) Handshake {
	return p.handshake(ctx, Query, s.Address(), p.DialerFor(ctx, s))
}

// Ping is like Talos, but gives up sooner. It is for callers that try again.
func (p *Prober) Ping(ctx context.Context, address string) Handshake {
	return p.handshake(ctx, Ping, address, p.Dial)
}

func (p *Prober) handshake(ctx context.Context, l Limit, address string, dial talos.Dialer) Handshake {
	ctx, cancel := p.WithTimeout(ctx, l)
	defer cancel()
	fingerprint, configured, err := talos.FetchFingerprint(ctx, address, dial)
	if configured {
		err = nil // a configured node is expected to abort the handshake
	}
	return Handshake{fingerprint, configured, err}
}

// SSH returns nil if one of the server's addresses accepts connections on its SSH port, which Talos never does.
func (p *Prober) SSH(ctx context.Context, s fleet.Server) error {
	port := strconv.Itoa(cmp.Or(s.SSHPort(), p.SSHPort, 22))
	err := p.TCP(ctx, net.JoinHostPort(s.RescueAddress(), port))
	if err == nil || s.Address() == s.RescueAddress() {
		return err
	}
	return p.TCP(ctx, net.JoinHostPort(s.Address(), port))
}

// TCP opens a connection to host:port, and sends nothing.
func (p *Prober) TCP(ctx context.Context, address string) error {
	ctx, cancel := p.WithTimeout(ctx, Query)
	defer cancel()
	conn, err := p.Dial(ctx, "tcp", address)
	if err != nil {
		return err
	}
	_ = conn.Close() // nothing was sent, so nothing can be lost
	return nil
}
