package talos

import (
	"context"
	"crypto/tls"
	"net"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// CertificateExpiry returns when the certificate served at a node's port expires. It does not verify the certificate.
func CertificateExpiry(ctx context.Context, address, port string, dial Dialer) (expiry time.Time, err error) {
	if dial == nil {
		dial = (&net.Dialer{}).DialContext
	}
	raw, err := dial(ctx, "tcp", net.JoinHostPort(address, port))
	if err != nil {
		return expiry, unreachableError(address, err)
	}
	defer raw.Close()
	conn := tls.Client(raw, &tls.Config{InsecureSkipVerify: true}) //nolint:gosec // only looks
	if err := conn.HandshakeContext(ctx); err != nil {
		return expiry, unreachableError(address, err)
	}
	all := conn.ConnectionState().PeerCertificates
	if len(all) == 0 {
		return expiry, fleet.Errorf(fleet.Unavailable, "port %s of %s presents no certificate", port, address)
	}
	return all[0].NotAfter, nil
}
