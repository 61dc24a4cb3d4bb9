package operation

import (
	"errors"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// SSHReboot is the mildest reset: our rescue system reboots on an SSH command, which uses no budget.
const SSHReboot provider.Reset = "SSH reboot"

// TalosReboot is a restart through the Talos API.
const TalosReboot provider.Reset = "restart by Talos"

// ChooseForcedReset picks the first reset to try when the server's operating system is bypassed. It returns "" if none is offered.
func ChooseForcedReset(offered []provider.Reset) provider.Reset {
	for _, kind := range []provider.Reset{provider.PowerOn, provider.HardReset, provider.PowerCycle, provider.SoftReset} {
		if slices.Contains(offered, kind) {
			return kind
		}
	}
	return ""
}

// FormatResetCost describes a reset's share of the account's budget, with a leading space. It returns "" for a free reset.
func FormatResetCost(p fleet.Provider, kind provider.Reset) string {
	return []string{"", " (one of the account's 50 resets per hour)", " (two of the account's 50 resets per hour)"}[resetCost(p, kind)]
}

// resetCost returns how many of a Robot account's hourly resets the given reset uses.
func resetCost(p fleet.Provider, kind provider.Reset) int {
	switch {
	case p != fleet.HetznerRobot || kind == SSHReboot || kind == TalosReboot:
		return 0
	case kind == provider.PowerCycle:
		return 2
	}
	return 1
}

// WasRejected reports whether err proves that a request had no effect. After any other error the outcome is unknown.
func WasRejected(err error) bool {
	if _, pause := errors.AsType[*workflow.Pause](err); pause { // the provider is busy
		return true
	}
	switch fleet.KindOf(err) {
	case fleet.Exhausted, fleet.Conflict, fleet.Invalid, fleet.Refused, fleet.NotFound, fleet.Unauthorized, fleet.Forbidden:
		return true
	}
	return false
}

// BusyTimeout is how long to wait for a provider that is busy with a resource.
const BusyTimeout = 15 * time.Minute

// WaitIfBusy turns a conflict error, which means that the provider is busy with the resource, into a pause. It returns other
// errors unchanged.
func (r *Runner) WaitIfBusy(err error, waitingFor string) error {
	if fleet.KindOf(err) == fleet.Conflict {
		return r.WaitAtMost(waitingFor+" ("+err.Error()+")", 5*time.Second, BusyTimeout).
			WithCause(fleet.Cause{Code: fleet.CodeBusy}).WithHint("%s", fleet.AdviceOf(err))
	}
	return err
}
