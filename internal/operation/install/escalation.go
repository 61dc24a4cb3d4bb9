package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A server that does not come back is restarted by increasingly forceful means, each with time to work:
//
//	SSH reboot ──▶ soft reset ──▶ hard reset ──▶ power cycle ──▶ a person
//
// Resets that a provider does not offer are skipped, and a server that is off is powered on. A technician is never ordered. An
// install starts with a hard reset unless our own rescue system is running; other systems are not asked to reboot.

// resetAttempt is one requested reset.
type resetAttempt struct {
	Kind provider.Reset `json:"kind"`
	At   time.Time      `json:"at"`
}

// resetHistory lists the resets requested for one boot, oldest first.
type resetHistory struct {
	Attempts   []resetAttempt   `json:"done,omitempty"`
	Offered    []provider.Reset `json:"offered,omitempty"`  // by the provider at the last request
	NotBefore  time.Time        `json:"notBefore,omitzero"` // the budget allows no reset before then
	ManualOnly bool             `json:"byHand,omitempty"`   // only a person can restart the server
}

func (history resetHistory) last() resetAttempt {
	if len(history.Attempts) == 0 {
		return resetAttempt{}
	}
	return history.Attempts[len(history.Attempts)-1]
}

func (history resetHistory) withAttempt(kind provider.Reset, at time.Time, offered []provider.Reset) resetHistory {
	return resetHistory{Attempts: append(slices.Clone(history.Attempts), resetAttempt{kind, at}), Offered: offered}
}

// predictNext returns the reset that will probably follow. A server that is off offers more resets once it is on.
func (history resetHistory) predictNext() provider.Reset {
	if slices.Contains(history.Offered, provider.PowerOn) {
		return provider.HardReset
	}
	return nextReset(history.Offered, history.Attempts)
}

// nextReset picks the next reset after the earlier ones failed: a more forceful one or, if there was only one attempt, the same
// again, because a reset can get lost. It returns "" if none is left.
func nextReset(offered []provider.Reset, attempts []resetAttempt) provider.Reset {
	count, strongest := map[provider.Reset]int{}, -1
	for _, d := range attempts {
		count[d.Kind]++
		strongest = max(strongest, resetSeverity(d.Kind))
	}
	if slices.Contains(offered, provider.PowerOn) {
		if count[provider.PowerOn] < 2 {
			return provider.PowerOn
		}
		return ""
	}
	for _, kind := range offered {
		if resetSeverity(kind) > strongest {
			return kind
		}
	}
	if len(attempts) == 1 && slices.Contains(offered, attempts[0].Kind) {
		return attempts[0].Kind
	}
	return ""
}

func resetSeverity(kind provider.Reset) int {
	return slices.Index([]provider.Reset{provider.PowerOn, operation.SSHReboot, provider.SoftReset, provider.HardReset, provider.PowerCycle}, kind)
}

// Boot timeouts. A dedicated server typically reaches the rescue system in 86 s, and 5 min 30 s is normal on some boards. A
// Cloud server takes 17 s, but a boot already in progress may use up the armed rescue system. The Cluster API provider waits 8
// min after an SSH reboot and 10 min after a reset.
const (
	sshRebootTimeout     = 8 * time.Minute
	resetTimeout         = 10 * time.Minute
	cloudResetTimeout    = 4 * time.Minute
	lastResetTimeout     = 10 * time.Minute // at least, because no reset follows and a slow boot may still finish
	manualRestartTimeout = 60 * time.Minute // a person must act
)

// timeoutAfterReset returns how long to wait for a server after a reset.
func timeoutAfterReset(p fleet.Provider, kind provider.Reset) time.Duration {
	switch {
	case p == fleet.HetznerCloud:
		return cloudResetTimeout
	case kind == operation.SSHReboot:
		return sshRebootTimeout
	}
	return resetTimeout
}

// escalation describes the wait for a server to boot, with further resets if it does not.
type escalation struct {
	awaited     string        // such as "the rescue system"
	code        fleet.Code    // the cause code if it never comes
	hint        fleet.Advice  // what a person can do when no reset is left
	minTimeout  time.Duration // the minimum wait after each reset
	history     resetHistory
	hasDeadline bool // the step's wait has a timeout
	// missedRescue is set if the last reset booted something other than the armed rescue system. The reset is then repeated at once.
	missedRescue bool
	// ignoredRescue is set if a Cloud server has booted and left its rescue system armed. It is then power cycled at once.
	ignoredRescue bool
	// saveAndReset stores the history and then sends its last reset. save only stores it.
	saveAndReset func(ctx context.Context, l resetHistory) error
	save         func(ctx context.Context, l resetHistory) error
}

func (o *Operations) nextResetTime(s fleet.Server, esc escalation) time.Time {
	if esc.ignoredRescue || esc.missedRescue && len(esc.history.Attempts) < maxImmediateResets {
		return esc.history.NotBefore
	}
	last := esc.history.last()
	timeout := max(timeoutAfterReset(s.Provider, last.Kind), esc.minTimeout)
	if esc.history.predictNext() == "" {
		timeout = max(timeout, lastResetTimeout)
	}
	at := last.At.Add(o.PacedTimeout(timeout))
	if esc.history.NotBefore.After(at) {
		return esc.history.NotBefore
	}
	return at
}

// maxImmediateResets limits the resets that follow each other without a wait.
const maxImmediateResets = 4

const manualRestartSuffix = "; restart the server manually"

// escalateIfDue sends the next reset if the server has not booted in time. It returns a clause to append to the wait message,
// describing what happens next and when.
func (o *Operations) escalateIfDue(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver, esc escalation) (nextAction string, err error) {
	if esc.history.ManualOnly {
		return manualRestartSuffix, nil
	}
	if due := o.nextResetTime(s, esc); o.Now().Before(due) {
		if s.Provider == fleet.Manual {
			return "; if it does not start by " + due.Format(time.TimeOnly) + ", restart it manually", nil
		}
		return esc.describeNext(due), nil
	}

	offered, err := driver.AvailableResets(ctx, s.ProviderID)
	if err != nil {
		return o.postponeReset(ctx, run, s, esc, err)
	}

	kind := nextReset(offered, esc.history.Attempts)
	if esc.missedRescue && len(esc.history.Attempts) < maxImmediateResets {
		kind = operation.ChooseForcedReset(offered)
	}
	if esc.ignoredRescue && !slices.Contains(offered, provider.PowerOn) {
		kind = provider.PowerCycle
	}
	if kind == "" && len(offered) == 0 {
		esc.history.ManualOnly = true
		run.Warn(ctx, "%s did not start, and the manager cannot restart %s: restart it manually", esc.awaited, s.Name)
		return manualRestartSuffix, esc.save(ctx, esc.history)
	}

	if kind == "" {
		return "", workflow.Permanent(noBootError(s, esc))
	}
	lastAttempt := esc.history.last()
	history := esc.history.withAttempt(kind, o.Now(), offered)
	if err := esc.saveAndReset(ctx, history); err != nil {
		return o.postponeReset(ctx, run, s, esc, err)
	}

	esc.history, esc.missedRescue, esc.ignoredRescue = history, false, false
	nextAction = esc.describeNext(o.nextResetTime(s, esc))
	why := fmt.Sprintf("%s did not start within %s of the %s", esc.awaited, fleet.FormatDuration(o.unpaced(o.Now().Sub(lastAttempt.At))), lastAttempt.Kind)
	run.Warn(ctx, "%s: %s requested%s%s", why, kind, operation.FormatResetCost(s.Provider, kind), nextAction)
	return nextAction, o.RecordRestart(run, s.Provider, kind, why)
}

// unpaced is the inverse of Paced, rounded to seconds for display.
func (o *Operations) unpaced(d time.Duration) time.Duration {
	return time.Duration(float64(d) * o.Pace).Round(time.Second)
}

// describeNext describes what happens, and when, if the server does not boot.
func (esc escalation) describeNext(due time.Time) string {
	next := esc.history.predictNext()
	switch {
	case next == "":
		return fmt.Sprintf("; times out at %s, after %s", due.Format(time.TimeOnly), esc.history.last().Kind)
	case esc.history.NotBefore.Equal(due):
		return fmt.Sprintf("; it can be restarted again (%s) at %s, when the rate limit resets", next, due.Format(time.TimeOnly))
	}
	return fmt.Sprintf("; %s at %s if it does not start", next, due.Format(time.TimeOnly))
}

// postponeReset handles a reset that the provider did not accept. If the budget is exhausted, it records when the next reset is
// allowed. The server may boot by itself in the meantime.
func (o *Operations) postponeReset(ctx context.Context, run *workflow.Run, s fleet.Server, esc escalation, err error) (string, error) {
	if until := provider.ExhaustedUntil(err); !until.IsZero() {
		esc.history.NotBefore = until
		return esc.describeNext(until), esc.save(ctx, esc.history)
	}
	err = o.waitForProvider(err, s)
	if pause, ok := errors.AsType[*workflow.Pause](err); ok && esc.hasDeadline { // the time waited so far does not count as busy time
		err = pause.WithTimeout(o.pauseTimeoutAfter(run, o.nextResetTime(s, esc), operation.BusyTimeout))
	}
	return "", err
}

// pauseTimeoutAfter returns the pause timeout that expires d after start. Use it only in steps whose pauses all have a timeout,
// because the engine counts from the first pause.
func (o *Operations) pauseTimeoutAfter(run *workflow.Run, start time.Time, d time.Duration) time.Duration {
	return o.PacedTimeout(d) + max(0, start.Sub(run.StepStarted()))
}

// noBootError returns the final error, which lists the resets that were tried.
func noBootError(s fleet.Server, esc escalation) error {
	var tried []string
	for _, d := range esc.history.Attempts {
		tried = append(tried, fmt.Sprintf("%s at %s", d.Kind, d.At.Format(time.TimeOnly)))
	}
	return fleet.Errorf(fleet.Unavailable, "%s on %s did not respond after %s: %s", esc.awaited, s.Name, formatRestartCount(len(tried)), strings.Join(tried, ", ")).
		WithCause(fleet.Cause{Code: esc.code, Address: s.Address()}).WithHint("%s", esc.hint)
}

func formatRestartCount(n int) string {
	if n == 1 {
		return "a restart"
	}
	return fmt.Sprintf("%d restarts", n)
}

const talosResetsKey workflow.Key[resetHistory] = "restarts"

// minTalosBootTimeout allows for Talos' first boot, which creates file systems and requests its config.
const minTalosBootTimeout = 8 * time.Minute

// escalateTalosBoot sends increasingly forceful resets to a machine that should boot Talos from its disk and shows no sign of
// it. It returns a clause for the wait message and the time of the last reset.
func (o *Operations) escalateTalosBoot(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver, hint fleet.Advice) (nextAction string, lastReset time.Time, err error) {
	state, err := installStateKey.Get(run)
	if err != nil || state.Boot == fleet.BootKexec {
		return "", lastReset, err // its disk has nothing to boot yet
	}

	boot, err := rescueStateKey.Get(run)
	if err != nil {
		return "", lastReset, err
	}
	rebootedAt, err := rebootedAtKey.Get(run)
	if err != nil {
		return "", lastReset, err
	}

	history, err := talosResetsKey.Get(run)
	if err != nil {
		return "", lastReset, err
	}
	if len(history.Attempts) == 0 {
		history = resetHistory{}.withAttempt(operation.SSHReboot, rebootedAt, boot.Resets.Offered)
		history.ManualOnly = boot.Resets.ManualOnly
	}

	nextAction, err = o.escalateIfDue(ctx, run, s, driver, escalation{
		awaited: "Talos", code: fleet.CodeTalosUnreachable, hint: hint, minTimeout: minTalosBootTimeout, history: history, hasDeadline: true,
		saveAndReset: func(ctx context.Context, history resetHistory) error {
			if err := talosResetsKey.Set(ctx, run, history); err != nil {
				return err
			}
			err := o.ResetServer(ctx, s, driver, history.last().Kind)
			if err != nil {
				before := resetHistory{Attempts: history.Attempts[:len(history.Attempts)-1], Offered: history.Offered}
				return cmp.Or(talosResetsKey.Set(ctx, run, before), err)
			}
			return nil
		},
		save: func(ctx context.Context, history resetHistory) error { return talosResetsKey.Set(ctx, run, history) },
	})

	return nextAction, history.last().At, err
}
