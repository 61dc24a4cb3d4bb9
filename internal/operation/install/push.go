package install

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/remote/rescue"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// A config is pushed to machines that cannot reach us, and to machines already in maintenance mode. There Talos has no config,
// serves its API to anyone, and accepts one. So we verify the machine first: its certificate is pinned, its facts are compared
// with the server's, and a different machine gets nothing. /config serves nothing to a server whose config is pushed.
//
//	nothing answers ──▶ maintenance mode ──▶ it is the server: pinned ──▶ sent ──▶ it wants the cluster's certificates
//	   restarts         another machine: refused   another certificate: refused

// skipInMaintenanceMode wraps a rescue system step so that it does nothing if the machine runs Talos in maintenance mode
// instead. That Talos installs itself from the config's install section, or is upgraded later.
func (o *Operations) skipInMaintenanceMode(do workflow.StepFunc) workflow.StepFunc {
	return func(ctx context.Context, run *workflow.Run) error {
		boot, err := rescueStateKey.Get(run)
		if err != nil {
			return err
		}
		if boot.MaintenanceFingerprint != "" {
			return run.NotNeeded(nil)
		}
		return do(ctx, run)
	}
}

// writePushBootData writes the META values of a machine that will wait for its config in maintenance mode. They include no code
// and no URL of ours.
func (o *Operations) writePushBootData(ctx context.Context, run *workflow.Run, session *rescue.Session, s fleet.Server, state installState) error {
	values, err := o.metaValues(ctx, run, s)
	if err != nil || len(values) == 0 {
		return err
	}
	meta, err := session.WriteMeta(ctx, state.Disk, values)
	if err != nil {
		return err
	}
	run.Log(ctx, "META holds %s", meta)
	return nil
}

// pushState is the stored progress of a config push.
type pushState struct {
	FirstSeenAt time.Time `json:"seen,omitzero"`    // when maintenance mode first answered
	Fingerprint string    `json:"pin,omitempty"`    // certificate of the verified machine
	SendingAt   time.Time `json:"sending,omitzero"` // just before the config was sent
	Sent        bool      `json:"sent,omitempty"`   // the machine confirmed it
	LostAt      time.Time `json:"lost,omitzero"`    // when it was first found without its config again
}

const pushKey workflow.Key[pushState] = "push"

// pushConfig sends the config to the machine once. It first checks the result of an interrupted attempt: a machine that has a
// config has left maintenance mode.
func (o *Operations) pushConfig(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver) error {
	p, err := pushKey.Get(run)
	if err != nil || p.Sent {
		return err
	}
	boot, err := rescueStateKey.Get(run)
	if err != nil {
		return err
	}

	if p.Fingerprint == "" {
		p.Fingerprint = boot.MaintenanceFingerprint // verified when its facts were read
	}
	probe := o.Prober.Talos(ctx, s)
	switch {
	case !p.SendingAt.IsZero() && (probe.Configured || probe.Err != nil && o.Now().Sub(p.SendingAt) > o.Paced(pushAcceptedAfter)):
		return o.recordConfigSent(ctx, run, s, p, "it has left maintenance mode")
	case probe.Configured:
		return fleet.Errorf(fleet.Refused, "the machine at %s already has a config that is not from this install", s.Address()).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos, Address: s.Address()}).
			WithHint("an older Talos may have booted from another disk, or it is a different machine: check the server's screen, and wipe its other disks. Then: %s", operation.RetryCommand(run))
	case probe.Err != nil:
		return o.waitForMaintenanceMode(ctx, run, s, driver, p)
	case p.Fingerprint != "" && p.Fingerprint != probe.Fingerprint:
		return fleet.Errorf(fleet.Refused, "the machine at %s presents certificate %s instead of the pinned %s: it has rebooted, or it is a different machine", s.Address(), probe.Fingerprint, p.Fingerprint).
			WithCause(fleet.Cause{Code: fleet.CodeOtherMachine, Address: s.Address()}).WithHint("nothing was sent to it. To check it again: %s", operation.RetryCommand(run))
	case p.Fingerprint == "":
		if p.FirstSeenAt.IsZero() {
			p.FirstSeenAt = o.Now()
			if err := pushKey.Set(ctx, run, p); err != nil {
				return err
			}
		}
		if err := o.verifyMaintenanceMachine(ctx, run, s, probe.Fingerprint, p.FirstSeenAt); err != nil {
			return err
		}
		p.Fingerprint = probe.Fingerprint
	}

	return o.sendConfig(ctx, run, s, p)
}

const (
	pushPollInterval = 2 * time.Second
	// pushAcceptedAfter is how long the API must stay unreachable after a push for the config to count as accepted. Talos
	// restarts its API within 10 s (recorded), but a worker's API answers again only once a control plane gives it a
	// certificate.
	pushAcceptedAfter = time.Minute
)

// waitForMaintenanceMode waits for maintenance mode, and restarts a machine that does not get there.
func (o *Operations) waitForMaintenanceMode(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver, p pushState) error {
	if !p.SendingAt.IsZero() {
		return o.Wait("Talos to restart its API with the config", pushPollInterval)
	}
	if err := o.liftLimitIfLockedOut(ctx, run, s); err != nil {
		return err
	}
	hint := fleet.Advicef("check that port 50000 of %s is open to the manager, and that its screen shows maintenance mode. Then: %s", s.Address(), operation.RetryCommand(run))
	cause := fleet.Cause{Code: fleet.CodeTalosUnreachable, Address: s.Address()}
	what := "Talos on " + s.Name + " to enter maintenance mode"
	if p.Fingerprint != "" { // it has answered before
		return o.Wait(what, pushPollInterval).
			WithTimeout(o.pauseTimeoutAfter(run, p.FirstSeenAt, configFetchTimeout)).WithCause(cause).WithHint("%s", hint)
	}
	nextAction, last, err := o.escalateTalosBoot(ctx, run, s, driver, hint)
	if err != nil {
		return err
	}
	return o.Wait(what+nextAction, pushPollInterval).
		WithTimeout(o.pauseTimeoutAfter(run, last, configFetchTimeout)).WithCause(cause).WithHint("%s", hint)
}

// verifyMaintenanceMachine checks that the machine in maintenance mode is the installed server and runs the Talos that was written.
func (o *Operations) verifyMaintenanceMachine(ctx context.Context, run *workflow.Run, s fleet.Server, fingerprint string, firstSeen time.Time) error {
	state, err := installStateKey.Get(run)
	if err != nil {
		return err
	}
	version, facts, err := o.queryMaintenance(ctx, s, fingerprint)
	if err != nil {
		return o.waitIfFactsPending(run, err, firstSeen)
	}

	if err := operation.CheckSameMachine(s, facts); err != nil {
		return o.waitIfDiscovering(err, firstSeen)
	}
	if version.Tag == "" { // only Talos before 1.10 hides its version in maintenance mode
		version.Tag = "older than v1.10"
		if fleet.IsNewerMinor("v1.10.0", state.TalosVersion) {
			version.Tag = state.TalosVersion
		}
	}

	boot, err := rescueStateKey.Get(run)
	if err != nil {
		return err
	}
	if !state.isPlannedVersion(version.Tag) && boot.MaintenanceFingerprint == "" { // if nothing was written, any Talos installs the wanted one or is upgraded to it
		return wrongTalosError(s, version.Tag, state.TalosVersion)
	}
	run.Log(ctx, "Talos %s is in maintenance mode on %s with certificate %s: its UUID, network interfaces and disks match", version.Tag, s.Name, fingerprint)
	return nil
}

func wrongTalosError(s fleet.Server, running, installed string) error {
	return fleet.Errorf(fleet.Refused, "server %s runs Talos %s, but %s was installed", s.Name, running, installed).
		WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).
		WithHint("another disk with an older Talos boots first, or the image is mislabeled: wipe the other disks in the rescue system (%s) and install again", fleet.Command("server rescue", s.Ref()))
}

// queryMaintenance reads the version and facts of the machine in maintenance mode with the given certificate.
func (o *Operations) queryMaintenance(ctx context.Context, s fleet.Server, fingerprint string) (version talos.Version, facts fleet.Facts, err error) {
	err = o.WithMaintenanceNode(ctx, s, fingerprint, func(ctx context.Context, node *talos.Node) error {
		if version, err = node.Version(ctx); err != nil {
			return err
		}
		facts, err = node.Facts(ctx)
		return err
	})
	facts.At, facts.Architecture = o.Now(), fleet.Architecture(version.Arch)
	return version, facts, err
}

// waitIfFactsPending turns an incomplete answer into a pause, because Talos discovers the hardware while it boots.
func (o *Operations) waitIfFactsPending(run *workflow.Run, err error, firstSeen time.Time) error {
	switch fleet.KindOf(err) {
	case fleet.Unavailable, fleet.NotFound:
		return o.Wait("the machine to report its hardware ("+err.Error()+")", pushPollInterval).
			WithTimeout(o.pauseTimeoutAfter(run, firstSeen, diskDiscoveryTimeout))
	}
	return err
}

// waitIfDiscovering returns the mismatch error err only after the machine has had time to discover all its hardware, and a pause
// until then.
func (o *Operations) waitIfDiscovering(err error, firstSeen time.Time) error {
	if o.Now().Sub(firstSeen) < o.PacedTimeout(diskDiscoveryTimeout) {
		return o.Wait("the machine to detect its hardware ("+err.Error()+")", pushPollInterval)
	}
	return err
}

// sendConfig sends the config to the machine in maintenance mode. It records the attempt first, so that a second attempt knows of it.
func (o *Operations) sendConfig(ctx context.Context, run *workflow.Run, s fleet.Server, p pushState) error {
	s, err := o.recordSelfInstallDisk(ctx, run, s)
	if err != nil {
		return err
	}
	config, err := o.Renderer.FirstConfig(ctx, s, run.ID())
	if err != nil {
		return err
	}

	if p.SendingAt.IsZero() {
		run.Log(ctx, "%s", fleet.Push.Note())
	}
	p.SendingAt = o.Now()
	if err := pushKey.Set(ctx, run, p); err != nil {
		return err
	}
	node, err := talos.OpenMaintenance(ctx, s.Address(), p.Fingerprint, o.ClientDialer())
	if err != nil {
		return err
	}
	defer node.Close()

	reply := ""
	err = o.Prober.Write(ctx, func(ctx context.Context) error {
		reply, err = node.ApplyAuto(ctx, config)
		return err
	})
	switch kind := fleet.KindOf(err); {
	case err == nil:
		return o.recordConfigSent(ctx, run, s, p, reply)
	case kind == fleet.Unavailable: // it may have received the config
		return o.Wait("Talos to acknowledge the config ("+err.Error()+")", pushPollInterval).
			WithTimeout(o.pauseTimeoutAfter(run, p.FirstSeenAt, configFetchTimeout))
	}

	p.SendingAt = time.Time{}
	if setErr := pushKey.Set(ctx, run, p); setErr != nil {
		return setErr
	}
	if e, ok := errors.AsType[*fleet.Error](err); ok && e.Hint == "" {
		return e.WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).WithHint("Talos rejected the config: fix it, then %s", operation.RetryCommand(run))
	}
	return err
}

func (o *Operations) recordConfigSent(ctx context.Context, run *workflow.Run, s fleet.Server, p pushState, reply string) error {
	if err := o.RecordNodeUUID(ctx, s, s.NodeUUID()); err != nil {
		return err
	}
	run.Log(ctx, "config delivered to UUID %s: %s", s.NodeUUID(), reply)
	p.Sent = true
	return pushKey.Set(ctx, run, p)
}

// readMaintenanceFacts reads the facts of a machine in maintenance mode and verifies that it is the server. An unknown machine
// must be confirmed by a person, because it will get the cluster's secrets.
func (o *Operations) readMaintenanceFacts(ctx context.Context, run *workflow.Run, s fleet.Server, fingerprint string) error {
	version, facts, err := o.queryMaintenance(ctx, s, fingerprint)
	if err != nil {
		return o.waitIfFactsPending(run, err, run.StepStarted())
	}

	doubt := fmt.Sprintf("server %s has no recorded hardware to compare it with", s.Name)
	if !s.Facts.At.IsZero() {
		if err := operation.CheckSameMachine(s, facts); err != nil {
			if o.Now().Sub(run.StepStarted()) < o.PacedTimeout(diskDiscoveryTimeout) {
				return o.waitIfDiscovering(err, run.StepStarted())
			}
			doubt = err.Error()
		} else {
			doubt = ""
		}
	}

	if doubt != "" {
		if answer, ok := run.Answer(); !ok || !strings.EqualFold(strings.TrimSpace(answer), facts.UUID) {
			return workflow.Ask(fleet.Question{Title: "Is the machine in maintenance mode at " + s.Address() + " server " + s.Name + "?", Answers: []string{facts.UUID}, Text: fmt.Sprintf("The machine in maintenance mode at %s would receive the cluster secrets, but %s. It reports: %s %s, UUID %s, %s, disks %s. Compare its certificate, %s, with its screen. If it is the server, answer with its UUID",
				s.Address(), doubt, facts.Manufacturer, facts.Product, facts.UUID, formatNICs(facts), fleet.DescribeDisks(facts.Disks), fingerprint)})
		}
		s.Facts = fleet.Facts{} // they belong to another machine
	}

	facts = mergeRescueFacts(facts, s)
	run.Log(ctx, "Talos %s in maintenance mode: %s %s, %d cores, %d GB memory, UUID %s, disks %s", version.Tag, facts.Manufacturer, facts.Product, facts.Cores, fleet.RoundToGiB(facts.MemoryBytes), facts.UUID, fleet.DescribeDisks(facts.Disks))
	return o.Store.SetFacts(ctx, s.ID, facts)
}

// mergeRescueFacts fills in the facts that Talos does not report from the server's earlier rescue system facts.
func mergeRescueFacts(facts fleet.Facts, s fleet.Server) fleet.Facts {
	old := s.Facts
	if s.UUIDOverride != "" { // Talos reports the override
		facts.UUID = old.UUID
	}
	facts.Architecture = cmp.Or(facts.Architecture, old.Architecture)
	facts.Board, facts.Firmware, facts.SecureBoot, facts.UEFI = old.Board, old.Firmware, old.SecureBoot, old.UEFI
	facts.Gateway, facts.Gateway6, facts.DHCP, facts.Dmidecode = old.Gateway, old.Gateway6, old.DHCP, old.Dmidecode
	return facts
}

func formatNICs(f fleet.Facts) string {
	all := lists.Map(f.NICs, func(n fleet.NIC) string { return n.MAC })
	return "network interfaces " + strings.Join(all, ", ")
}
