package node

import (
	"context"
	"errors"
	"net/url"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/etcd"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A node that another tool installed may boot with talos.config=URL, which no reset removes. Once wiped, it polls that URL for
// hours, never reaches maintenance mode, and opens no port. A node with a machine config opens its API seconds after its network
// is up. So a server that is up and refuses connections for minutes has no config. Source: talos
// internal/app/machined/pkg/controllers/config/acquire.go.

const (
	refusedProbeInterval = 10 * time.Second
	// minRefusedProbes is how many consecutive probes must find the port closed, which takes three minutes. A failing reset
	// closes the API for up to a minute for each volume that it cannot lock.
	minRefusedProbes = 18
)

// externalConfigHost returns the host from which the node will request a machine config after its reset, or "" if there is none
// or the manager recognizes the request. The rest of the URL is omitted because it may contain secrets.
func (o *Operations) externalConfigHost(ctx context.Context, s fleet.Server, p wipePlan) string {
	if !slices.Contains(p.Volumes, stateVolume) {
		return ""
	}
	booted, _ := o.BootInfo(ctx, s) // without an answer, only the other checks count

	source := configSourceOf(booted.KernelArgs)
	if o.isOwnConfigURL(source) {
		return ""
	}
	return urlHost(source)
}

func urlHost(source string) string {
	_, rest, _ := strings.Cut(source, "://")
	if u, err := url.Parse("//" + rest); err == nil {
		return u.Host
	}
	return ""
}

// isOwnConfigURL reports whether source is this manager's config URL.
func (o *Operations) isOwnConfigURL(source string) bool {
	return o.URL != "" && strings.HasPrefix(source, o.URL+"/config?")
}

// inferWipeFromClosedPort waits until the server has been up without an API for so long that it cannot have a machine config. It
// counts probes rather than time, because the server was not observed while the manager was down.
func (o *Operations) inferWipeFromClosedPort(
	ctx context.Context, run *workflow.Run, req operation.Request, handshake probe.Handshake, before preResetState,
) error {
	s, previous := req.Server, before.RefusedProbes
	before.RefusedProbes = 0
	if errors.Is(handshake.Err, syscall.ECONNREFUSED) {
		before.RefusedProbes = previous + 1
	}

	what := "to show that it is wiped: it then asks " + before.ConfigHost + " for a machine config, and stays up without an API for " + fleet.FormatDuration(minRefusedProbes*refusedProbeInterval)
	if before.RefusedProbes >= minRefusedProbes {
		doubt := o.wipeUnconfirmedReason(ctx, req)
		if doubt == "" {
			run.Log(ctx, "%s is wiped: it is up without an API, as when Talos waits for a machine config", s.Name)
			if before.ConfigHost != urlHost(o.URL) {
				run.Warn(ctx, "%s keeps requesting a machine config from %s until it is reinstalled: if it gets one, it rejoins the cluster", s.Name, before.ConfigHost)
			}
			return nil
		}
		what = "to show that it is wiped (" + doubt + ")"
	}
	if before.RefusedProbes != previous {
		if err := preResetKey.Set(ctx, run, before); err != nil {
			return err
		}
	}
	return o.wipePause(run, s, what, refusedProbeInterval)
}

// wipeUnconfirmedReason explains why the machine that refuses connections at the server's address may not be its wiped Talos, or returns "".
func (o *Operations) wipeUnconfirmedReason(ctx context.Context, req operation.Request) string {
	s := req.Server
	if o.Prober.SSH(ctx, s) == nil {
		return "SSH responds at " + s.Address() + ", but Talos has no SSH"
	}
	if power, err := operation.QueryPower(ctx, o.Runner, s); err != nil || power == fleet.PowerOff {
		return "its provider does not report it as powered on"
	}
	signOfLife, err := o.Etcd.MaybeAliveReason(ctx, req.Cluster, etcd.Member{Hostname: s.Hostname()})
	switch {
	case signOfLife != "":
		return "Kubernetes reports its node as Ready"
	case err != nil && !req.Options.(disruptionOptions).AllowsQuorumLoss():
		return "Kubernetes does not report whether its node is still running"
	}
	return ""
}

// rejoinedAfterWipeError returns the error for a wiped server that got a machine config from another source.
func rejoinedAfterWipeError(s fleet.Server, run *workflow.Run) error {
	return fleet.Errorf(fleet.Refused, "server %s was wiped but is a node again: it got a machine config from its user data, or from the tool that installed it", s.Name).
		WithCause(fleet.Cause{Code: fleet.CodeIsNode}).
		WithHint("remove the config there, then: %s. Or wipe Talos as well: %s, then %s", operation.RetryCommand(run), fleet.Command("server reset", s.Ref(), "--whole-disk"), fleet.UnassignCommand(s.Ref()))
}
