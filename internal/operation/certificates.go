package operation

import (
	"context"
	"sync"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

const KubeletPort = "10250"

// closedPorts caches the node ports that we cannot reach. A firewall that drops packets costs seconds per attempt.
type closedPorts struct{ since sync.Map }

const closedPortTTL = time.Hour

// CertificateExpiry returns when the certificate on a port of a node expires. known is false if it cannot be read.
// It asks Talos for the kubelet's certificate if its port is closed to the manager, as with the cluster's firewall.
func (r *Runner) CertificateExpiry(ctx context.Context, s fleet.Server, port string) (until time.Time, known bool) {
	if until, known = r.servedCertificateExpiry(ctx, s, port); known || port != KubeletPort {
		return until, known
	}
	err := r.WithNode(ctx, s, func(ctx context.Context, node *talos.Node) (err error) {
		until, err = node.KubeletCertificateExpiry(ctx)
		return err
	})
	return until, err == nil
}

func (r *Runner) servedCertificateExpiry(ctx context.Context, s fleet.Server, port string) (until time.Time, known bool) {
	addr := s.Address() + ":" + port
	if since, closed := r.closedPorts.since.Load(addr); closed && r.Now().Sub(since.(time.Time)) < closedPortTTL {
		return until, false
	}
	err := r.Prober.Query(ctx, func(ctx context.Context) (err error) {
		until, err = talos.CertificateExpiry(ctx, s.Address(), port, r.Dial)
		return err
	})
	if err != nil {
		if ctx.Err() == nil {
			r.closedPorts.since.Store(addr, r.Now())
		}
		return until, false
	}
	return until, true
}
