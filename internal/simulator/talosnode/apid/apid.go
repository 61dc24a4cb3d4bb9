// Package apid is the API front end of a simulated Talos node: gRPC over TLS 1.3 on port 50000, authorization, and forwarding to
// other nodes. It does not interpret methods. The node's services are registered on an inner server, like Talos' machined behind
// its apid, and calls reach them as raw bytes.
//
//	client --TLS--> roles of the certificate --> director --> this node's services (rights are checked here)
//	                                                     \--> another node's apid, as os:impersonator
//
// Like a real node, it rejects callers without a certificate from the machine CA, methods that a role may not call, and
// forwarding by a worker. It keeps no state other than its connections.
package apid

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"time"

	"google.golang.org/grpc"
)

// Port is the port of every node's API.
const Port = "50000"

// Options configures an API server. Its functions are called for every handshake or call, so certificates, CAs and addresses may
// change while it serves.
type Options struct {
	// Register adds the node's services. They get the caller's roles from Roles.
	Register func(grpc.ServiceRegistrar)

	// Maintenance serves without client certificates. Anyone may read and apply a configuration, and calls are never forwarded.
	Maintenance bool

	// LegacyMaintenance simulates Talos before 1.13, whose maintenance mode identifies the node only through resources.
	LegacyMaintenance bool

	// Certificate returns the server's certificate.
	Certificate func() (*tls.Certificate, error)

	// ClientCAs returns the CAs for client certificates. Maintenance mode does not call it.
	ClientCAs func() *x509.CertPool

	// Delay, if set, returns the real time that a call waits before it is served.
	Delay func() time.Duration

	// CanForward allows forwarding calls to other nodes. A worker answers only for itself.
	CanForward bool

	// IsLocal reports whether a target in the "node" or "nodes" metadata is this node. 127.0.0.1 and ::1 always are.
	IsLocal func(target string) bool

	// Dial opens a connection to another node's port 50000.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)

	// RemoteTLS returns the TLS config for calling another node: a client certificate with the role os:impersonator, and the
	// machine CAs as roots.
	RemoteTLS func() (*tls.Config, error)

	// RealDuration converts a real node's backoff (1 to 15 s between attempts to reach a node that is down) to wall-clock time.
	// If nil, durations are unchanged.
	RealDuration func(time.Duration) time.Duration
	// ConnectTimeout is the constant of that name in wall-clock time; 0 converts it with RealDuration.
	ConnectTimeout time.Duration
}

func (o Options) toRealDuration(d time.Duration) time.Duration {
	if o.RealDuration == nil {
		return d
	}
	return o.RealDuration(d)
}

func (o Options) isLocalTarget(target string) bool {
	// Not all of 127.0.0.0/8: in an exposed world the machines' own addresses are loopback addresses.
	if target == "127.0.0.1" || target == "::1" {
		return true
	}
	return o.IsLocal != nil && o.IsLocal(target)
}
