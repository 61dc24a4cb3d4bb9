package talos

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// KubeletCertificateExpiry returns when the certificate that the kubelet has made for itself expires. It needs no access to the
// kubelet's port.
func (n *Node) KubeletCertificateExpiry(ctx context.Context) (time.Time, error) {
	const path = "/var/lib/kubelet/pki/kubelet.crt"
	text, err := n.ReadFile(ctx, path)
	if err != nil {
		return time.Time{}, err
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return time.Time{}, fleet.Errorf(fleet.NotFound, "%s has no certificate", path)
	}
	certificate, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return time.Time{}, err
	}
	return certificate.NotAfter, nil
}
