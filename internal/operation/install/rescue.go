package install

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/remote/rescue"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Rescue starts an operation that boots a server into the rescue system and reads its facts.
func (o *Operations) Rescue(ctx context.Context, actor, ref string) (fleet.Operation, error) {
	s, err := o.Store.Server(ctx, ref)
	if err != nil {
		return fleet.Operation{}, err
	}
	if err := o.checkRescuable(ctx, s); err != nil {
		return fleet.Operation{}, err
	}
	if err := o.checkQuorumForRescue(ctx, s); err != nil {
		return fleet.Operation{}, err
	}
	op, err := o.Enqueue(ctx, workflow.Request{Kind: verb.Rescue.Kind, ServerID: s.ID, ClusterID: s.Assignment.ClusterID, Actor: actor})
	if err != nil {
		return op, err
	}
	return op, o.AuditRequested(ctx, op, "boot "+s.Name+" into the rescue system")
}

func (o *Operations) checkRescuable(ctx context.Context, s fleet.Server) error {
	if (s.State == fleet.Ready || s.State == fleet.Configured) && !o.isOff(ctx, s) {
		return fleet.Errorf(fleet.Refused, "server %s is a node of its cluster; the rescue system would stop it without warning", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeIsNode}).
			WithHint("shut it down first: %s. If you have done that, wait a minute until it is no longer ready", fleet.Command("server shutdown", s.Ref(), "--wait"))
	}
	if s.IsUnadopted() && !s.WasNode() {
		return unadoptedNodeError(s)
	}
	return nil
}

// isOff reports whether the provider confirms that the server is off. Its node counts as ready for a minute after a shutdown.
func (o *Operations) isOff(ctx context.Context, s fleet.Server) bool {
	driver, err := o.Drivers.Driver(ctx, s.AccountID)
	if err != nil {
		return false
	}
	power, err := driver.Power(ctx, s.ProviderID)
	return err == nil && power == fleet.PowerOff
}

func (o *Operations) rescueDefinition() operation.Definition {
	steps := o.rescueSteps()
	return operation.Definition{
		Verb: verb.Rescue, Steps: operation.FixedSteps(steps...), RetryPoint: o.rescueRetryPoint(verb.Rescue), OnFail: o.cleanUpRescue, OnCancel: o.cleanUpRescue, NeedsNoCleanup: nothingToDisarmFunc(steps),
		Precheck: func(ctx context.Context, req operation.Request) error { return o.checkRescuable(ctx, req.Server) },
	}
}

// rescueRetryPoint returns the retry function of an operation that needs the rescue system, which is booted again.
func (o *Operations) rescueRetryPoint(v verb.Verb) operation.RetryFunc {
	return func(ctx context.Context, _ fleet.Operation, s fleet.Server) (string, []workflow.Edit, error) {
		return v.RetryStep, workflow.Clear(rescueStateKey, rebootedAtKey, talosResetsKey), o.checkRescuable(ctx, s)
	}
}

const (
	stepArmRescue  = "ask for the rescue system"
	stepBootRescue = "boot the rescue system"
	stepReach      = "reach the rescue system"
)

// nothingToDisarmFunc returns a predicate that reports whether an operation with these steps has no armed rescue system still waiting
// for its restart.
func nothingToDisarmFunc(steps []workflow.Step) func(fleet.Operation) bool {
	return func(op fleet.Operation) bool {
		switch op.Step {
		case "":
			return true
		case stepArmRescue:
			return op.State == fleet.Pending // otherwise it may be armed without a record
		case stepBootRescue:
			return false
		}
		return slices.ContainsFunc(steps, func(s workflow.Step) bool { return s.Name == op.Step })
	}
}

// rescueSteps returns the steps that boot a server into the rescue system and read its facts. They do not touch its disks, but
// stop the running system by force.
func (o *Operations) rescueSteps() []workflow.Step {
	return []workflow.Step{
		{Name: stepArmRescue, Do: o.DriverStep(o.prepareRescue), Timeout: operation.RestartStepTimeout},
		{Name: stepBootRescue, Do: o.DriverStep(o.bootRescue), Timeout: operation.RestartStepTimeout},
		{Name: stepReach, Do: o.DriverStep(o.waitForRescueSSH), Timeout: operation.RestartStepTimeout},
		{Name: "read the facts", Do: o.DriverStep(o.readFacts), Timeout: rescueStepTimeout},
	}
}

// rescueState is the stored state of an operation's rescue boot.
type rescueState struct {
	ArmedAt           time.Time    `json:"armed,omitzero"`   // when the rescue system was last armed; zero if it may be used up
	ResetAt           time.Time    `json:"ordered,omitzero"` // just before the last reset
	Resets            resetHistory `json:"orders,omitzero"`
	RunningHostKeys   []string     `json:"ours,omitempty"`    // host keys of a running rescue system that accepts our key and can be rebooted
	HostKeys          []string     `json:"pins,omitempty"`    // pinned for this boot
	HostKeyMismatches int          `json:"strange,omitempty"` // probes that met an unpublished host key
	// UnconfirmedStep is the step that recorded the last reset, until it records that the reset was accepted. A crash in between
	// may have prevented the reset.
	UnconfirmedStep string `json:"unsure,omitempty"`
	// MaintenanceFingerprint is the certificate of a Talos in maintenance mode that is used instead of a rescue system.
	MaintenanceFingerprint string `json:"maintenance,omitempty"`

	ArmedCheckedAt time.Time `json:"looked,omitzero"`  // when the provider was last asked whether an unreachable server has booted
	BootReportedAt time.Time `json:"usedUp,omitzero"`  // when the provider first reported the armed rescue system as used up
	Booted         bool      `json:"booted,omitempty"` // the reported boot entered the rescue system, as far as is known
	NeedsReset     bool      `json:"lost,omitempty"`   // the rescue system cannot come without another reset

	missedRescue bool // the running system booted while no rescue system was armed
}

const rescueStateKey workflow.Key[rescueState] = "rescue"

// armedRescueTTL is how long an armed rescue system is relied on. It expires after 60 minutes, and a restart may wait that long
// for its budget.
const armedRescueTTL = 45 * time.Minute

func (o *Operations) prepareRescue(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver) error {
	if err := o.firewalls.WaitForUpdate(ctx, run, s.Assignment.ClusterID); err != nil {
		return err
	}
	if s.Provider == fleet.Manual {
		return o.logManualAddress(ctx, run, s)
	}
	if reused, err := o.tryReuseRescue(ctx, run, s); reused || err != nil {
		return err
	}
	boot, err := rescueStateKey.Get(run)
	if err != nil {
		return err
	}
	if boot.ArmedAt.IsZero() { // arming makes Robot forget the running system's host keys
		if boot.RunningHostKeys, err = o.runningRescueHostKeys(ctx, s, driver); err != nil {
			return err
		}
	}
	_, err = o.armRescue(ctx, run, s, driver, boot)
	return err
}

// tryReuseRescue reports whether the rescue system to reuse is still running. If not, it clears the state so that a new one is booted.
func (o *Operations) tryReuseRescue(ctx context.Context, run *workflow.Run, s fleet.Server) (bool, error) {
	reuse, err := reuseRescueKey.Get(run)
	if err != nil || !reuse {
		return false, err
	}
	session, err := o.openPinnedRescue(ctx, run, s)
	if err == nil {
		run.Log(ctx, "the rescue system from the last attempt is still running: no restart is needed")
		return true, session.Close()
	}
	if err := reuseRescueKey.Set(ctx, run, false); err != nil {
		return false, err
	}
	return false, rescueStateKey.Set(ctx, run, rescueState{})
}

// runningRescueHostKeys returns the host keys of a dedicated server's rescue system if it is running and accepts our key.
// Rebooting it over SSH saves one of 50 resets an hour. The Cloud publishes no keys and counts no resets.
func (o *Operations) runningRescueHostKeys(ctx context.Context, s fleet.Server, driver provider.Driver) ([]string, error) {
	if s.Provider != fleet.HetznerRobot || !o.isSSHListening(ctx, s) {
		return nil, nil
	}
	hostKeys, err := driver.RescueHostKeys(ctx, s.ProviderID, time.Time{})
	if err != nil || len(hostKeys) == 0 {
		return nil, err
	}
	session, err := o.openRescue(ctx, s, hostKeys)
	if err != nil {
		return nil, nil //nolint:nilerr // something else runs
	}
	return hostKeys, session.Close()
}

func (o *Operations) armRescue(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver, boot rescueState) (rescueState, error) {
	if _, err := o.refreshAddresses(ctx, run, s, driver); err != nil {
		return boot, err
	}
	replaced, err := driver.ArmRescue(ctx, s.ProviderID, o.Key.PublicKey())
	if err != nil {
		return boot, o.waitForProvider(err, s)
	}
	if replaced != "" {
		run.Warn(ctx, "deactivated %s, which was active for the next boot", replaced)
	}
	boot.ArmedAt, boot.BootReportedAt = o.Now(), time.Time{}
	run.Log(ctx, "rescue system activated for the next boot")
	return boot, rescueStateKey.Set(ctx, run, boot)
}

func (o *Operations) bootRescue(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver) error {
	if s.Provider == fleet.Manual {
		return o.waitForManualBoot(ctx, run, s)
	}

	if reuse, err := reuseRescueKey.Get(run); reuse || err != nil {
		return run.NotNeeded(err)
	}
	boot, err := rescueStateKey.Get(run)
	if err != nil {
		return err
	}

	if boot.UnconfirmedStep == run.Operation().Step || run.StepStarted().Before(boot.ResetAt) { // resumed after a crash; another reset would discard this boot's host keys
		if sent, err := o.wasResetSent(ctx, s, driver, boot); sent || err != nil {
			return err
		}
		boot = boot.withoutLastReset()
	}

	if err := o.waitUntilSafeToReset(ctx, run, s); err != nil {
		return err
	}
	offered, err := driver.AvailableResets(ctx, s.ProviderID)
	if err != nil {
		return o.waitForProvider(err, s)
	}
	if len(boot.RunningHostKeys) > 0 {
		err := o.resetIntoRescue(ctx, run, s, driver, boot, resetHistory{}.withAttempt(operation.SSHReboot, o.Now(), offered))
		if err == nil {
			run.Log(ctx, "rebooting the running rescue system")
			return o.RecordRestart(run, s.Provider, operation.SSHReboot, "")
		}
		run.Warn(ctx, "cannot reboot the running rescue system: %v", err)
		boot.RunningHostKeys = nil
	}

	kind := operation.ChooseForcedReset(offered)
	if kind == "" {
		run.Warn(ctx, "the manager cannot restart %s: boot its rescue system manually. Its address is %s", s.Name, s.RescueAddress())
		boot.ResetAt, boot.Resets.ManualOnly = o.Now(), true
		return rescueStateKey.Set(ctx, run, boot)
	}

	if err := o.resetIntoRescue(ctx, run, s, driver, boot, resetHistory{}.withAttempt(kind, o.Now(), offered)); err != nil {
		return err
	}
	run.Log(ctx, "%s requested at %s%s", kind, s.Provider, operation.FormatResetCost(s.Provider, kind))
	return o.RecordRestart(run, s.Provider, kind, "")
}

// firstProbeDelay is how long after a reset the rescue system can first be expected. probeInterval spaces the later probes,
// because sshd penalises rapid connections.
var (
	firstProbeDelay = map[fleet.Provider]time.Duration{fleet.HetznerRobot: 75 * time.Second, fleet.HetznerCloud: 12 * time.Second}
	probeInterval   = map[fleet.Provider]time.Duration{fleet.HetznerRobot: 7 * time.Second, fleet.HetznerCloud: 3 * time.Second}
)

// maxHostKeyMismatches is how often an unpublished host key is seen before it counts as a real mismatch. The keys change with
// every boot and are published some time later.
const maxHostKeyMismatches = 3

// waitForRescueSSH waits until the rescue system of our boot answers SSH, and pins its host key. It asks the provider for the
// keys only once something answers, because Robot allows 500 such calls an hour per account.
func (o *Operations) waitForRescueSSH(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver) error {
	if s.Provider == fleet.Manual {
		return o.pinManualHostKey(ctx, run, s)
	}

	if reuse, err := reuseRescueKey.Get(run); reuse || err != nil {
		return run.NotNeeded(err)
	}
	boot, err := rescueStateKey.Get(run)
	if err != nil {
		return err
	}

	if boot.UnconfirmedStep == run.Operation().Step { // resumed after a crash
		sent, err := o.wasResetSent(ctx, s, driver, boot)
		if err != nil {
			return err
		}
		if boot.UnconfirmedStep = ""; !sent {
			boot = boot.withoutLastReset()
		}
		if err := rescueStateKey.Set(ctx, run, boot); err != nil {
			return err
		}
	}

	if earliest := boot.ResetAt.Add(o.Paced(firstProbeDelay[s.Provider])); o.Now().Before(earliest) && !boot.Resets.ManualOnly {
		return workflow.WaitUntil("the rescue system to boot", earliest)
	}
	if !o.isSSHListening(ctx, s) {
		if boot, err = o.detectMissedRescue(ctx, run, s, driver, boot); err != nil {
			return err
		}
		return o.escalateRescueBoot(ctx, run, s, driver, boot, "the rescue system to respond to SSH")
	}

	hostKeys, err := driver.RescueHostKeys(ctx, s.ProviderID, boot.ResetAt)
	switch {
	case errors.Is(err, provider.ErrNoHostKeys):
		return o.pinFirstHostKey(ctx, run, s, driver, boot)
	case err != nil:
		return err
	case len(hostKeys) == 0:
		if boot.missedRescue, err = o.hasMissedRescue(ctx, run, s, driver); err != nil {
			return err
		}
		return o.escalateRescueBoot(ctx, run, s, driver, boot, "the provider to publish the host keys of the rescue system")
	}

	return o.pinPublishedHostKeys(ctx, run, s, driver, boot, hostKeys)
}

// pinPublishedHostKeys pins the provider's published host keys once the rescue system presents one of them. Another key may
// belong to the installed system after an external restart, so the server is reset once more before the operation fails.
func (o *Operations) pinPublishedHostKeys(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver, boot rescueState, hostKeys []string) error {
	session, err := o.openRescue(ctx, s, hostKeys)
	switch {
	case errors.Is(err, rescue.ErrHostKey) && (boot.HostKeyMismatches+1 < maxHostKeyMismatches || len(boot.Resets.Attempts) == 1):
		boot.HostKeyMismatches++
		boot.NeedsReset = boot.HostKeyMismatches >= maxHostKeyMismatches
		run.Warn(ctx, "%v", err)
		if err := rescueStateKey.Set(ctx, run, boot); err != nil {
			return err
		}
		return o.escalateRescueBoot(ctx, run, s, driver, boot, "the rescue system to present the host key that the provider publishes")
	case fleet.KindOf(err) == fleet.Unavailable:
		return o.escalateRescueBoot(ctx, run, s, driver, boot, "the rescue system to respond to SSH")
	case err != nil:
		return err
	}
	defer session.Close()

	return o.saveHostKeys(ctx, run, s, boot, session, hostKeys)
}

func (o *Operations) isSSHListening(ctx context.Context, s fleet.Server) bool {
	ctx, cancel := o.Prober.WithTimeout(ctx, probe.Query)
	defer cancel()
	return rescue.IsListening(ctx, o.rescueOptions(s, nil))
}

// pinFirstHostKey pins the first host key of a rescue system whose provider publishes none. The previously installed system may
// answer and even accept our key, and must not be pinned.
func (o *Operations) pinFirstHostKey(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver, boot rescueState) error {
	session, err := o.openRescue(ctx, s, boot.HostKeys)
	if err == nil {
		defer session.Close()
		_, err = session.Facts(ctx)
	}
	switch kind := fleet.KindOf(err); {
	case err == nil:
		return o.saveHostKeys(ctx, run, s, boot, session, []string{session.HostKeyFingerprint})
	case fleet.CauseOf(err).Code == fleet.CodeOtherMachine:
		moved, otherErr := o.refreshAddresses(ctx, run, s, driver)
		if otherErr != nil || moved.Address() == s.Address() {
			return cmp.Or(otherErr, err)
		}
		return o.Wait("the rescue system to respond at "+moved.RescueAddress(), probeInterval[s.Provider])
	case kind == fleet.Unauthorized, kind == fleet.Refused && !errors.Is(err, rescue.ErrHostKey):
		missed, otherErr := o.hasMissedRescue(ctx, run, s, driver)
		if otherErr != nil {
			return otherErr
		}
		boot.missedRescue = missed
		return o.escalateRescueBoot(ctx, run, s, driver, boot, "the rescue system to respond to SSH ("+err.Error()+")")
	case kind == fleet.Unavailable:
		return o.escalateRescueBoot(ctx, run, s, driver, boot, "the rescue system to respond to SSH ("+err.Error()+")")
	}
	return err
}

func (o *Operations) saveHostKeys(ctx context.Context, run *workflow.Run, s fleet.Server, boot rescueState, session *rescue.Session, hostKeys []string) error {
	boot.HostKeys = hostKeys
	run.Log(ctx, "rescue system responds at %s with host key %s", s.RescueAddress(), session.HostKeyFingerprint)
	return rescueStateKey.Set(ctx, run, boot)
}

// escalateRescueBoot returns a pause, after sending a more forceful reset if the earlier ones have timed out.
func (o *Operations) escalateRescueBoot(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver, boot rescueState, waitingFor string) error {
	if len(boot.Resets.Attempts) == 0 && !boot.Resets.ManualOnly { // started by a version that did not record resets
		boot.Resets.Attempts = []resetAttempt{{provider.HardReset, boot.ResetAt}}
	}
	next, err := o.escalateIfDue(ctx, run, s, driver, escalation{
		awaited: "the rescue system", code: fleet.CodeRescueUnreachable, history: boot.Resets, missedRescue: boot.missedRescue || boot.NeedsReset,
		ignoredRescue: o.hasIgnoredRescue(ctx, s, driver, boot),
		hint:          fleet.Advicef("check the server's screen (KVM or vKVM in Robot, the console in Hetzner Cloud): the network must be first in its boot order. Then: %s", operation.RetryCommand(run)),
		saveAndReset: func(ctx context.Context, history resetHistory) error {
			if err := o.resetIntoRescue(ctx, run, s, driver, boot, history); err != nil {
				return err
			}
			return rescueStateKey.Set(ctx, run, rescueState{ResetAt: history.last().At, Resets: history})
		},
		save: func(ctx context.Context, history resetHistory) error {
			boot.Resets = history
			return rescueStateKey.Set(ctx, run, boot)
		},
	})
	if err != nil {
		return err
	}

	pause := workflow.Wait(waitingFor+next, max(o.Paced(probeInterval[s.Provider]), o.Now().Sub(boot.ResetAt)/20))
	if boot.Resets.ManualOnly {
		pause = o.WaitAtMost(waitingFor+next, manualRestartPollInterval, manualRestartTimeout).
			WithCause(fleet.Cause{Code: fleet.CodeNoRestart, Address: s.RescueAddress()}).
			WithHint("boot its rescue system manually, with the manager's public key (%s) authorized for root; the manager connects to %s. Then: %s", fleet.Command("ssh-key show", ""), s.RescueAddress(), operation.RetryCommand(run))
	}
	return pause
}

const manualRestartPollInterval = 5 * time.Second

func (o *Operations) rescueOptions(s fleet.Server, hostKeys []string) rescue.Options {
	return rescue.Options{
		Server: s.Name, Address: s.RescueAddress(), Port: cmp.Or(s.SSHPort(), o.SSHPort), Key: o.Key,
		HostKeyPins: hostKeys, Generic: s.Provider == fleet.Manual, Dial: o.Dial,
		Timeout: o.Prober.Timeout(probe.Series),
	}
}

// openPinnedRescue connects to the rescue system that this operation booted, and to no other.
func (o *Operations) openPinnedRescue(ctx context.Context, run *workflow.Run, s fleet.Server) (*rescue.Session, error) {
	boot, err := rescueStateKey.Get(run)
	if err != nil {
		return nil, err
	}
	if len(boot.HostKeys) == 0 {
		return nil, fleet.Errorf(fleet.Refused, "server %s: no host key is pinned for its rescue system", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeRescueLost}).WithHint("boot it again: %s", operation.RetryCommand(run))
	}
	return o.openRescue(ctx, s, boot.HostKeys)
}
