// Package talos is a client for the gRPC API of Talos nodes, also in maintenance mode, built on Siderolabs' own client. One Node
// is one connection to one machine. Only the probes of paths are proxied, so any other answer comes from the machine that was
// addressed. The package only makes calls: it decides nothing, waits for nothing, and never bootstraps or applies unless asked.
package talos

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"regexp"
	"sync/atomic"
	"time"

	"github.com/siderolabs/crypto/x509"
	"github.com/siderolabs/talos/pkg/machinery/client"
	clientconfig "github.com/siderolabs/talos/pkg/machinery/client/config"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Dialer opens connections to nodes. Nil means the system's network.
type Dialer func(ctx context.Context, network, addr string) (net.Conn, error)

// Node is a connection to one machine that runs Talos. The caller must close it.
type Node struct {
	Address string // as it was opened, without port
	// Verify is called with the node's identity right before each call that deletes, writes or stops something. If it returns an
	// error, the call is not made. Nil accepts any node.
	Verify      func(context.Context, Identity) error
	c           *client.Client
	pinMismatch atomic.Bool // the peer's certificate did not match the pin
}

// Open connects to a configured node with the cluster's credentials. Nothing is sent before the first call.
func Open(ctx context.Context, talosconfig []byte, address string, dial Dialer) (*Node, error) {
	config, err := clientconfig.FromBytes(talosconfig)
	if err != nil {
		return nil, fmt.Errorf("talosconfig: %w", err)
	}
	n := &Node{Address: address}
	if n.c, err = client.New(ctx, append(dialOptions(dial), n.verifyOption(), client.WithConfig(config), client.WithEndpoints(address))...); err != nil {
		return nil, fmt.Errorf("node %s: %w", address, err)
	}
	return n, nil
}

// OpenMaintenance connects to a node that has no config yet, and therefore a self-signed certificate. pin is its fingerprint
// from FetchFingerprint; calls fail with fleet.Refused if the node presents another. An empty pin accepts any peer: use it only
// to read, never to send a config.
func OpenMaintenance(ctx context.Context, address, pin string, dial Dialer) (*Node, error) {
	n := &Node{Address: address}
	config := &tls.Config{InsecureSkipVerify: true} //nolint:gosec // a maintenance certificate is self-signed; the pin below is the check
	if pin != "" {
		config.VerifyConnection = func(s tls.ConnectionState) error {
			if got := peerFingerprint(s); got != pin {
				n.pinMismatch.Store(true)
				return fmt.Errorf("its certificate is %s, but %s was pinned: another machine has this address", got, pin)
			}
			return nil
		}
	}
	var err error
	if n.c, err = client.New(ctx, append(dialOptions(dial), client.WithTLSConfig(config), client.WithEndpoints(address))...); err != nil {
		return nil, fmt.Errorf("node %s: %w", address, err)
	}
	return n, nil
}

// FetchFingerprint returns the fingerprint of the node's current certificate, as its console shows it in maintenance mode and
// talosctl --cert-fingerprint takes it (SHA-256 of the public key, in base64). configured is true if the node asks for a client
// certificate, which means that it has left maintenance mode.
func FetchFingerprint(ctx context.Context, address string, dial Dialer) (pin string, configured bool, err error) {
	if dial == nil {
		dial = (&net.Dialer{}).DialContext
	}
	raw, err := dial(ctx, "tcp", net.JoinHostPort(address, "50000"))
	if err != nil {
		return "", false, unreachableError(address, err)
	}
	defer raw.Close()
	config := &tls.Config{InsecureSkipVerify: true, NextProtos: []string{"h2"}, //nolint:gosec // only looks
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			configured = true
			return &tls.Certificate{}, nil
		}}
	conn := tls.Client(raw, config)
	if err := conn.HandshakeContext(ctx); err != nil {
		return "", configured, unreachableError(address, err)
	}
	return peerFingerprint(conn.ConnectionState()), configured, nil
}

func peerFingerprint(s tls.ConnectionState) string {
	if len(s.PeerCertificates) == 0 {
		return ""
	}
	return x509.SPKIFingerprint(s.PeerCertificates[0]).String()
}

// MaxConnectTime limits a connection attempt with its handshake, whatever the deadline of the call.
const MaxConnectTime = 30 * time.Second

func dialOptions(dial Dialer) []client.OptionFunc {
	options := []grpc.DialOption{
		grpc.WithReadBufferSize(0), // TLS has a buffer already
		grpc.WithConnectParams(grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: MaxConnectTime}),
	}
	if dial != nil {
		options = append(options, grpc.WithContextDialer(
			func(ctx context.Context, addr string) (net.Conn, error) { return dial(ctx, "tcp", addr) }))
	}
	return []client.OptionFunc{client.WithGRPCDialOptions(options...)}
}

func (n *Node) Close() error { return n.c.Close() }

// callError is a failed call to a node.
type callError struct {
	action, node string
	err          error
}

func (e *callError) Error() string { return e.action + " of node " + e.node + ": " + e.err.Error() }
func (e *callError) Unwrap() error { return e.err }

// UnwrapCallError returns the underlying error of a failed call, without the action and the node's address.
func UnwrapCallError(err error) error {
	if callErr, ok := errors.AsType[*callError](err); ok {
		return callErr.err
	}
	return err
}

// IsRejectedByNode reports whether the node itself answered with an error, which means that nothing was started. Talos gives
// such errors no gRPC code.
func IsRejectedByNode(err error) bool {
	if err == nil {
		return false
	}
	s, ok := status.FromError(findStatusError(err))
	return ok && s.Code() == codes.Unknown
}

// IsTransportError reports whether a call failed before the node had answered.
func IsTransportError(err error) bool {
	code := status.Code(findStatusError(err))
	return code == codes.Unavailable || code == codes.DeadlineExceeded || code == codes.Canceled
}

// temporaryRefusal matches refusals that will pass: the container runtime or the clock is not ready, the same action is already
// running, or the node is going down. Source: talos internal/app/machined/internal/server/v1alpha1/v1alpha1_server.go.
var temporaryRefusal = regexp.MustCompile(`\byet\b|already in progress|is rebooting`)

// wrapError adds the action and the node's address to err, and gives it a kind. It returns nil for nil.
func (n *Node) wrapError(action string, err error) error {
	if err == nil {
		return nil
	}
	if verifyErr, ok := errors.AsType[verifyError](err); ok {
		return verifyErr.error
	}
	if n.pinMismatch.Load() {
		return fleet.Errorf(fleet.Refused, "%w", &callError{action, n.Address, err}).
			WithHint("its certificate changes at every boot: check the fingerprint again, and compare it with the one on its screen")
	}
	kind := fleet.Unavailable
	switch status.Code(findStatusError(err)) {
	case codes.PermissionDenied, codes.Unauthenticated:
		kind = fleet.Forbidden
	case codes.FailedPrecondition:
		if !temporaryRefusal.MatchString(err.Error()) {
			kind = fleet.Invalid
		}
	case codes.InvalidArgument:
		kind = fleet.Invalid
	case codes.AlreadyExists:
		kind = fleet.Conflict
	case codes.NotFound:
		kind = fleet.NotFound
	case codes.Unimplemented:
		kind = fleet.Refused
	}
	return fleet.Errorf(kind, "%w", &callError{action, n.Address, err})
}

func findStatusError(err error) error {
	for {
		if _, ok := status.FromError(err); ok {
			return err
		}
		inner := errors.Unwrap(err)
		if inner == nil {
			return err
		}
		err = inner
	}
}

func unreachableError(address string, err error) error {
	return fleet.Errorf(fleet.Unavailable, "node %s: %w", address, err)
}

// Kubeconfig fetches an admin kubeconfig from a control plane. It works before etcd is up.
func (n *Node) Kubeconfig(ctx context.Context) ([]byte, error) {
	out, err := n.c.Kubeconfig(ctx)
	return out, n.wrapError("kubeconfig", err)
}
