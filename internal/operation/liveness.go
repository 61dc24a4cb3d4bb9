package operation

import (
	"cmp"
	"context"
	"net"
	"slices"
	"strconv"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// PoolActor is the actor of everything that a node pool does automatically.
const PoolActor = "talos-manager"

// AnswersSSH reports whether the server accepts connections on its SSH port, which Talos never does.
func (r *Runner) AnswersSSH(ctx context.Context, s fleet.Server) bool {
	port := strconv.Itoa(cmp.Or(s.SSHPort(), r.SSHPort, 22))
	return slices.ContainsFunc(slices.Compact([]string{s.RescueAddress(), s.Address()}), func(address string) bool {
		ctx, cancel := context.WithTimeout(ctx, max(r.PacedTimeout(ProbeTimeout), 300*time.Millisecond))
		defer cancel()
		conn, err := r.Dial(ctx, "tcp", net.JoinHostPort(address, port))
		if err == nil {
			_ = conn.Close() // nothing was sent
		}
		return err == nil
	})
}

// PresentsCertificate reports whether the server's Talos port presents any TLS certificate: of its own cluster, of
// another one, or of maintenance mode.
func (r *Runner) PresentsCertificate(ctx context.Context, s fleet.Server) bool {
	return r.ProbeTalos(ctx, s).Err == nil
}

// IsDeletedAtProvider reports whether the Cloud API returns 404 for the server. Addresses are reused, so whatever
// responds at its address is then another server.
func (r *Runner) IsDeletedAtProvider(ctx context.Context, s fleet.Server) bool {
	if s.Provider != fleet.HetznerCloud {
		return false
	}
	driver, err := r.Drivers.Driver(ctx, s.AccountID)
	if err != nil {
		return false
	}
	_, err = driver.Server(ctx, s.ProviderID)
	return fleet.KindOf(err) == fleet.NotFound
}
