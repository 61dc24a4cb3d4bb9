package operation

import (
	"errors"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/provider"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// SSHReboot is the mildest reset: a rescue system of ours is told to reboot, and no budget is touched.
const SSHReboot provider.Reset = "SSH reboot"

// ByTalos is a restart that a node does itself.
const ByTalos provider.Reset = "restart by Talos"

// Force chooses the first order for a server whose system is not asked.
func Force(offered []provider.Reset) provider.Reset {
	for _, kind := range []provider.Reset{provider.PowerOn, provider.HardReset, provider.PowerCycle, provider.SoftReset} {
		if slices.Contains(offered, kind) {
			return kind
		}
	}
	return ""
}

// Cost says what an order takes from a budget that matters, with a space before it.
func Cost(p fleet.Provider, kind provider.Reset) string {
	return []string{"", " (one of the account's 50 resets an hour)", " (two of the account's 50 resets an hour)"}[takes(p, kind)]
}

// takes is how many resets of a budget that matters an order takes.
func takes(p fleet.Provider, kind provider.Reset) int {
	switch {
	case p != fleet.HetznerRobot || kind == SSHReboot || kind == ByTalos:
		return 0
	case kind == provider.PowerCycle:
		return 2
	}
	return 1
}

// NotTaken says of the answer to an order that nothing is done about it; else nobody can tell.
func NotTaken(err error) bool {
	if _, pause := errors.AsType[*workflow.Pause](err); pause { // it is busy
		return true
	}
	switch fleet.KindOf(err) {
	case fleet.Exhausted, fleet.Conflict, fleet.Invalid, fleet.Refused, fleet.NotFound, fleet.Unauthorized, fleet.Forbidden:
		return true
	}
	return false
}

// BusyPatience is how long a provider may be busy with a thing.
const BusyPatience = 15 * time.Minute

// Busy turns a conflict into a wait: the provider is doing something else with the thing.
func (o *Runner) Busy(err error, what string) error {
	if fleet.KindOf(err) == fleet.Conflict {
		return workflow.Wait(what+" ("+err.Error()+")", o.Paced(5*time.Second)).Within(o.Paced(BusyPatience)).
			Because(fleet.Cause{Code: fleet.CodeBusy}).WithHint("%s", fleet.AdviceOf(err))
	}
	return err
}
