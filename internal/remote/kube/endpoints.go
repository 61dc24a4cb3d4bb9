package kube

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"time"

	utilnet "k8s.io/apimachinery/pkg/util/net"
)

// Dial opens a connection, as net.Dialer does.
type Dial func(ctx context.Context, network, addr string) (net.Conn, error)

// apiEndpoints dials one API server: at the kubeconfig's address, or at a control plane if that address is down or wrong.
type apiEndpoints struct {
	dial      Dial
	tlsConfig *tls.Config
	fallbacks []string // host:port
	timeout   time.Duration
}

// headStart is how long one address is tried alone before the next is dialed too.
const headStart = 300 * time.Millisecond

// errClosedAtOnce replaces errors that client-go retries for ten seconds, although every address has been tried.
var errClosedAtOnce = errors.New("the endpoint closed the connection: a load balancer may have no healthy target")

// dialFirst returns the first connection whose peer presents the API server's certificate.
func (e *apiEndpoints) dialFirst(ctx context.Context, network, addr string) (net.Conn, error) {
	type opened struct {
		conn *tls.Conn
		err  error
	}
	ctx, cancel := context.WithTimeout(ctx, e.timeout)
	defer cancel()
	all := append([]string{addr}, e.fallbacks...)
	results := make(chan opened)
	next := time.NewTimer(0)
	defer next.Stop()
	var firstErr error
	for started, ended := 0, 0; ended < len(all); {
		select {
		case <-next.C:
			if started == len(all) {
				continue
			}
			target := all[started]
			started++
			go func() {
				conn, err := e.dialTLS(ctx, network, addr, target)
				select {
				case results <- opened{conn, err}:
				case <-ctx.Done(): // another address won
					if conn != nil {
						conn.Close()
					}
				}
			}()
			next.Reset(headStart)
		case r := <-results:
			if r.err == nil {
				return r.conn, nil
			}
			if ended++; firstErr == nil {
				firstErr = r.err
			}
			next.Reset(0)
		case <-ctx.Done():
			if firstErr == nil {
				firstErr = context.Cause(ctx)
			}
			return nil, firstErr
		}
	}

	if utilnet.IsProbableEOF(firstErr) || utilnet.IsConnectionReset(firstErr) {
		return nil, errClosedAtOnce
	}
	return nil, firstErr
}

// dialTLS connects to target and verifies that the API server of addr answers. The certificate may name either host: after an
// endpoint change, it may name only target.
func (e *apiEndpoints) dialTLS(ctx context.Context, network, addr, target string) (*tls.Conn, error) {
	conn, err := e.dial(ctx, network, target)
	if err != nil {
		return nil, err
	}
	config := e.tlsConfig.Clone()
	endpoint, _, _ := net.SplitHostPort(addr)
	targetHost, _, _ := net.SplitHostPort(target)
	names := []string{cmp.Or(config.ServerName, endpoint), targetHost}
	config.ServerName, config.NextProtos = names[0], []string{"h2", "http/1.1"}
	config.InsecureSkipVerify = true // crypto/tls checks only one name; VerifyConnection does the whole check
	config.VerifyConnection = func(s tls.ConnectionState) error { return verifyPeer(s, e.tlsConfig.RootCAs, names) }
	c := tls.Client(conn, config)
	if err := c.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return c, nil
}

// verifyPeer checks that the peer's certificate chains to roots and is valid for one of the names. Nil roots mean the system's.
func verifyPeer(s tls.ConnectionState, roots *x509.CertPool, names []string) error {
	intermediates := x509.NewCertPool()
	for _, c := range s.PeerCertificates[1:] {
		intermediates.AddCert(c)
	}
	var err error
	for _, name := range names {
		if _, err = s.PeerCertificates[0].Verify(x509.VerifyOptions{DNSName: name, Roots: roots, Intermediates: intermediates}); err == nil {
			return nil
		}
	}
	return &tls.CertificateVerificationError{UnverifiedCertificates: s.PeerCertificates, Err: err}
}
