package install

import (
	"context"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A manually added server has no provider to arm its rescue system or restart it. Either its rescue system is already up, or a
// person is asked to boot it. A Talos in maintenance mode works too: it reports its facts and takes its config by push.

const (
	manualPollInterval     = 5 * time.Second  // a boot takes under a minute, and probing a closed port is free
	manualSlowPollInterval = 30 * time.Second // if SSH rejects us or an installed system answers; sshd penalises retries
	manualBootTimeout      = 24 * time.Hour   // a person must act
)

func (o *Operations) logManualAddress(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	run.Log(ctx, "%s was added manually: expecting its rescue system, or Talos in maintenance mode, at %s", s.Name, s.ProviderID)
	return ctx.Err()
}

// waitForManualBoot waits for a person to boot the server, unless it is ready already.
func (o *Operations) waitForManualBoot(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	p, err := o.probeServer(ctx, s, false)
	if err != nil {
		return err
	}
	switch p.Found {
	case FoundRescue:
		run.Log(ctx, "%s", p.Text)
		return rescueStateKey.Set(ctx, run, rescueState{ResetAt: o.Now()})
	case FoundMaintenance:
		run.Log(ctx, "%s, with certificate %s", p.Text, p.Certificate)
		return rescueStateKey.Set(ctx, run, rescueState{ResetAt: o.Now(), MaintenanceFingerprint: p.Certificate})
	}
	return o.manualBootPause(run, s, p)
}

// manualBootPause returns the pause that tells a person what to do.
func (o *Operations) manualBootPause(run *workflow.Run, s fleet.Server, p ProbeResult) error {
	interval := manualPollInterval
	if p.Found == FoundNoAccess || p.Found == FoundInstalled {
		interval = manualSlowPollInterval
	}
	return o.WaitAtMost("someone to boot the rescue system of "+s.Name+": "+p.Text, interval, manualBootTimeout).
		WithCause(fleet.Cause{Code: fleet.CodeRescueUnreachable, Address: s.Address()}).WithHint("%s. Then: %s", p.Hint, operation.RetryCommand(run))
}

// pinManualHostKey pins the rescue system's host key: the key that the operator gave, or else the first one presented.
func (o *Operations) pinManualHostKey(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	boot, err := rescueStateKey.Get(run)
	if err != nil || boot.MaintenanceFingerprint != "" {
		return err
	}
	p := o.probeSSH(ctx, s)
	if p.Found != FoundRescue {
		return o.manualBootPause(run, s, p)
	}
	if s.HostKey == "" {
		run.Warn(ctx, "no host key is set for %s: trusting the first one seen", s.Name)
	}
	run.Log(ctx, "rescue system responds at %s with host key %s", s.ProviderID, p.HostKey)
	boot.HostKeys = []string{p.HostKey}
	return rescueStateKey.Set(ctx, run, boot)
}
