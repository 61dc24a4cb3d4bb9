package operation

import (
	"context"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/panics"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/rights"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/manage/cloudproject"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/store"
)

// PoolActor is the actor of everything that a node pool does automatically.
const PoolActor = "talos-manager"

// RunsConfiguredTalos probes whether a server runs as a node of any cluster. Silence is no proof of the contrary, because a
// firewall may block the manager. It takes maintenance mode, SSH, which Talos lacks, the provider's word that it is off,
// or a wipe.
func RunsConfiguredTalos(ctx context.Context, r *Runner, s fleet.Server) fleet.ProbeResult {
	if s.Address() == "" {
		return fleet.ProbeNo
	}
	handshake := r.Prober.Talos(ctx, s)
	if handshake.Err != nil {
		var hasSSH, isOff bool
		var others panics.WaitGroup
		others.Go(func() { hasSSH = r.Prober.SSH(ctx, s) == nil })
		others.Go(func() { isOff = s.AccountID == "" && s.Power == fleet.PowerOff || IsConfirmedOff(ctx, r, s) })
		handshake = r.Prober.Talos(ctx, s)
		others.Wait()
		if !handshake.Configured && (hasSSH || isOff || r.WaitsForConfig(ctx, s, handshake) || wasJustWiped(ctx, r, s)) {
			return fleet.ProbeNo
		}
	}
	switch {
	case handshake.Configured:
		return fleet.ProbeYes
	case handshake.Err == nil:
		return fleet.ProbeNo
	}
	return fleet.ProbeUnknown
}

// The steps that verify a wipe, and that unassign a server that has left its cluster.
const (
	WaitWipedStep  = "wait until it is wiped"
	NoteWipedStep  = "note that it is wiped"
	FreeServerStep = "free the server"
)

// LastOperationOn returns a server's newest operation with its steps, or the zero value. It skips a destroy that has not
// succeeded, which would otherwise hide the evidence from its own checks.
func LastOperationOn(ctx context.Context, r *Runner, s fleet.Server) (fleet.Operation, error) {
	if s.ID == "" {
		return fleet.Operation{}, nil
	}
	ctx = rights.Unscoped(ctx)
	last, err := r.Store.Operations(ctx, store.OperationFilter{ServerID: s.ID})
	last = slices.DeleteFunc(last, func(op fleet.Operation) bool {
		return op.Kind == verb.DestructionVerb().Kind && op.State != fleet.Succeeded
	})
	if len(last) == 0 {
		return fleet.Operation{}, err
	}
	return r.Store.Operation(ctx, last[0].ID)
}

// HasFreedServer reports whether an operation has removed its server from the cluster, or has wiped its machine config.
func HasFreedServer(op fleet.Operation) bool {
	hasLeft := HasReachedStep(op, FreeServerStep) || HasReachedStep(op, NoteWipedStep)
	return op.State == fleet.Succeeded && hasLeft
}

// wasJustWiped covers the time until WaitsForConfig has its evidence.
func wasJustWiped(ctx context.Context, r *Runner, s fleet.Server) bool {
	op, err := LastOperationOn(ctx, r, s)
	isRecent := r.Now().Sub(op.FinishedAt) < 3*time.Hour
	return err == nil && HasFreedServer(op) && HasReachedStep(op, WaitWipedStep) && isRecent
}

// IsReadyIn asks a cluster whether it has a Ready node with the server's address.
func IsReadyIn(ctx context.Context, r *Runner, c fleet.Cluster, s fleet.Server) fleet.ProbeResult {
	if c.BootstrappedAt.IsZero() {
		return fleet.ProbeNo
	}
	var nodes []kube.Node
	err := QueryKubernetes(ctx, r, c.ID, func(ctx context.Context, k *kube.Cluster) (err error) {
		nodes, err = k.Nodes(ctx)
		return err
	})
	switch {
	case err != nil:
		return fleet.ProbeUnknown
	case slices.ContainsFunc(nodes, func(n kube.Node) bool { return n.Ready && slices.ContainsFunc(n.IPs, s.HasAddress) }):
		return fleet.ProbeYes
	}
	return fleet.ProbeNo
}

// PowerOf asks the provider. A Cloud server that is deleted is off.
func PowerOf(ctx context.Context, r *Runner, s fleet.Server) (fleet.Power, error) {
	return cloudproject.PowerOf(ctx, r.Drivers, s)
}

// IsConfirmedOff reports whether the provider says that the server is off.
func IsConfirmedOff(ctx context.Context, r *Runner, s fleet.Server) bool {
	power, err := PowerOf(ctx, r, s)
	return err == nil && power == fleet.PowerOff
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

// ResultOfLogin reports whether a node has accepted a cluster's credentials.
func ResultOfLogin(err error) fleet.ProbeResult {
	switch {
	case err == nil:
		return fleet.ProbeYes
	case talos.IsUnknownCA(err):
		return fleet.ProbeNo
	}
	return fleet.ProbeUnknown
}
