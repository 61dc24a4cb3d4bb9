package install

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/provider"
	"github.com/talos-manager/talos-manager/internal/rescue"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Rescue boots a server into the rescue system and asks it what it is.
func (o *Operations) Rescue(ctx context.Context, actor, ref string) (fleet.Operation, error) {
	s, err := o.Store.Server(ctx, ref)
	if err != nil {
		return fleet.Operation{}, err
	}
	if err := mayRescue(s); err != nil {
		return fleet.Operation{}, err
	}
	if err := o.mayStop(ctx, s); err != nil {
		return fleet.Operation{}, err
	}
	op, err := o.Engine.Enqueue(ctx, workflow.New{Kind: verb.Rescue.Kind, ServerID: s.ID, ClusterID: s.Assignment.ClusterID, Actor: actor})
	if err != nil {
		return op, err
	}
	return op, o.Audit(ctx, actor, verb.Rescue.Kind, "server", s.ID, "boot "+s.Name+" into the rescue system")
}

func mayRescue(s fleet.Server) error {
	if s.State == fleet.Ready || s.State == fleet.Configured {
		return fleet.Errorf(fleet.Refused, "server %s is a node of its cluster; the rescue system would stop it without warning", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeIsNode}).WithHint("take it out of its cluster first: %s", operation.UnassignCommand(s))
	}
	if s.IsUnadopted() && !s.WasNode() {
		return runsAlready(s)
	}
	return nil
}

func (o *Operations) rescueWork() operation.Definition {
	steps := o.rescueSteps()
	return operation.Definition{
		Verb: verb.Rescue, Steps: operation.FixedSteps(steps...), RetryPoint: rescueAgain(verb.Rescue), OnFail: o.rescueStopped, OnCancel: o.rescueStopped, NeedsNoCleanup: unarmed(steps),
	}
}

// rescueAgain boots the rescue system anew when an operation that needs it is tried again.
func rescueAgain(v verb.Verb) func(context.Context, fleet.Operation, fleet.Server) (string, map[string]any, error) {
	return func(_ context.Context, _ fleet.Operation, s fleet.Server) (string, map[string]any, error) {
		return v.ResumesAt, operation.ClearValues(bootKey, rebootKey, talosOrdersKey), mayRescue(s)
	}
}

const (
	stepAskRescue  = "ask for the rescue system"
	stepBootRescue = "boot the rescue system"
	stepReach      = "reach the rescue system"
)

// unarmed says where an operation with these steps has no rescue system armed that no restart was ordered for yet.
func unarmed(steps []workflow.Step) func(fleet.Operation) bool {
	return func(op fleet.Operation) bool {
		switch op.Step {
		case "":
			return true
		case stepAskRescue:
			return op.State == fleet.Pending // else it may be armed, though nobody has written that down
		case stepBootRescue:
			return false
		}
		return slices.ContainsFunc(steps, func(s workflow.Step) bool { return s.Name == op.Step })
	}
}

// rescueSteps bring a server into the rescue system and read its facts. Nothing on its disks is touched; the
// system that ran is stopped by force.
func (o *Operations) rescueSteps() []workflow.Step {
	return []workflow.Step{
		{Name: stepAskRescue, Do: o.askRescue, Long: operation.RestartStepTimeout},
		{Name: stepBootRescue, Do: o.bootRescue, Long: operation.RestartStepTimeout},
		{Name: stepReach, Do: o.reachRescue, Long: operation.RestartStepTimeout},
		{Name: "read the facts", Do: o.readFacts, Long: longFacts},
	}
}

// boot is what is remembered of the rescue boot an operation ordered.
type boot struct {
	Armed   time.Time `json:"armed,omitzero"`    // when the next boot was last made to enter rescue; zero: perhaps used up
	Ordered time.Time `json:"ordered,omitzero"`  // just before the last order
	Orders  orders    `json:"orders,omitzero"`   // of restarts
	Ours    []string  `json:"ours,omitempty"`    // host keys of a rescue system that runs and knows our key: it can be told to reboot
	Pins    []string  `json:"pins,omitempty"`    // host keys of this boot
	Strange int       `json:"strange,omitempty"` // looks that met another host key than the published ones
	// Unsure is the step that noted the last order, until it notes that it was taken: a program that died in between may not have
	// given it.
	Unsure string `json:"unsure,omitempty"`
	// Maintenance is the fingerprint of the certificate of a Talos in maintenance mode that does instead of a rescue system.
	Maintenance string `json:"maintenance,omitempty"`

	Looked time.Time `json:"looked,omitzero"`  // when the provider was last asked whether a silent server has booted
	UsedUp time.Time `json:"usedUp,omitzero"`  // when it first said so
	Booted bool      `json:"booted,omitempty"` // that boot entered the rescue system, as far as is known
	Lost   bool      `json:"lost,omitempty"`   // the rescue system cannot come without another restart

	missed bool // what runs came by a boot that found no rescue system armed
}

const bootKey = "rescue"

// armedFor is how long an armed rescue system is relied on: it lapses after 60 minutes, and a restart may have to
// wait for its budget as long.
const armedFor = 45 * time.Minute

func (o *Operations) askRescue(ctx context.Context, run *workflow.Run) error {
	s, driver, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	if s.Provider == fleet.Manual {
		return o.askManual(ctx, run, s)
	}
	if still, err := o.stillInRescue(ctx, run, s); still || err != nil {
		return err
	}
	var b boot
	if _, err := run.Get(bootKey, &b); err != nil {
		return err
	}
	if b.Armed.IsZero() { // arming makes Robot forget the keys of what runs
		if b.Ours, err = o.runningRescue(ctx, s, driver); err != nil {
			return err
		}
	}
	_, err = o.arm(ctx, run, s, driver, b)
	return err
}

// keepsRescue says whether the rescue system of an earlier attempt is used on.
func keepsRescue(run *workflow.Run) (kept bool, err error) {
	_, err = run.Get(keptKey, &kept)
	return kept, err
}

// stillInRescue looks whether the rescue system of an earlier attempt that is to be used on runs still.
func (o *Operations) stillInRescue(ctx context.Context, run *workflow.Run, s fleet.Server) (bool, error) {
	kept, err := keepsRescue(run)
	if err != nil || !kept {
		return false, err
	}
	session, err := o.session(ctx, run, s)
	if err == nil {
		run.Log(ctx, "the rescue system of the last attempt still runs: no restart is needed")
		return true, session.Close()
	}
	if err := run.Set(ctx, keptKey, false); err != nil {
		return false, err
	}
	return false, run.Set(ctx, bootKey, boot{})
}

// runningRescue gives the host keys of a dedicated server's rescue system if it runs since its last boot and knows our
// key: telling it to reboot saves one of 50 resets an hour. The Cloud publishes no keys, and counts no resets.
func (o *Operations) runningRescue(ctx context.Context, s fleet.Server, driver provider.Driver) ([]string, error) {
	if s.Provider != fleet.HetznerRobot || !o.answers(ctx, s) {
		return nil, nil
	}
	pins, err := driver.RescueHostKeys(ctx, s.ProviderID, time.Time{})
	if err != nil || len(pins) == 0 {
		return nil, err
	}
	session, err := o.open(ctx, s, pins)
	if err != nil {
		return nil, nil //nolint:nilerr // something else runs
	}
	return pins, session.Close()
}

func (o *Operations) arm(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver, b boot) (boot, error) {
	if _, err := o.refreshAddresses(ctx, run, s, driver); err != nil {
		return b, err
	}
	replaced, err := driver.ArmRescue(ctx, s.ProviderID, o.Key.PublicKey())
	if err != nil {
		return b, o.WaitIfBusy(err, "server "+s.Name+" to be free")
	}
	if replaced != "" {
		run.Warn(ctx, "armed before was %s: it was taken away", replaced)
	}
	b.Armed, b.UsedUp = o.Now(), time.Time{}
	run.Log(ctx, "rescue system armed for the next boot")
	return b, run.Set(ctx, bootKey, b)
}

func (o *Operations) bootRescue(ctx context.Context, run *workflow.Run) error {
	s, driver, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	if s.Provider == fleet.Manual {
		return o.bootManual(ctx, run, s)
	}

	if kept, err := keepsRescue(run); kept || err != nil {
		return err
	}
	var b boot
	if _, err := run.Get(bootKey, &b); err != nil {
		return err
	}

	if b.Unsure == run.Operation().Step || run.StepStarted().Before(b.Ordered) { // we died since: another restart would throw away this boot's host keys
		if sent, err := o.wasOrdered(ctx, s, driver, b); sent || err != nil {
			return err
		}
		b = b.unsent()
	}

	if err := o.awaitTurn(ctx, run, s); err != nil {
		return err
	}
	offered, err := driver.Resets(ctx, s.ProviderID)
	if err != nil {
		return o.WaitIfBusy(err, "server "+s.Name+" to be free")
	}
	if len(b.Ours) > 0 {
		err := o.restart(ctx, run, s, driver, b, orders{}.with(operation.SSHReboot, o.Now(), offered))
		if err == nil {
			run.Log(ctx, "the rescue system that runs was told to reboot")
			return o.RecordRestart(run, s.Provider, operation.SSHReboot, "")
		}
		run.Warn(ctx, "the rescue system that ran cannot be told to reboot: %v", err)
		b.Ours = nil
	}

	kind := operation.ChooseForcedReset(offered)
	if kind == "" {
		run.Warn(ctx, "%s cannot be restarted from here: boot its rescue system yourself. Its address is %s", s.Name, s.RescueAddress())
		b.Ordered, b.Orders.ByHand = o.Now(), true
		return run.Set(ctx, bootKey, b)
	}

	if err := o.restart(ctx, run, s, driver, b, orders{}.with(kind, o.Now(), offered)); err != nil {
		return err
	}
	run.Log(ctx, "%s ordered at %s%s", kind, s.Provider, operation.FormatResetCost(s.Provider, kind))
	return o.RecordRestart(run, s.Provider, kind, "")
}

// firstLook is when the first look at a rescue boot is worth it, and nextLook how long after one the next: sshd
// penalises hammering.
var (
	firstLook = map[fleet.Provider]time.Duration{fleet.HetznerRobot: 75 * time.Second, fleet.HetznerCloud: 12 * time.Second}
	nextLook  = map[fleet.Provider]time.Duration{fleet.HetznerRobot: 7 * time.Second, fleet.HetznerCloud: 3 * time.Second}
)

// maxStrange is how often another host key than the published ones is met before it is believed: the keys change when
// somebody boots the machine once more, and are published some time later.
const maxStrange = 3

// reachRescue waits until the rescue system of our boot answers SSH with a host key that is pinned from then on. The
// provider is asked for its keys only when something answers: Robot allows 500 such calls an hour for all servers of
// an account.
func (o *Operations) reachRescue(ctx context.Context, run *workflow.Run) error {
	s, driver, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	if s.Provider == fleet.Manual {
		return o.reachManual(ctx, run, s)
	}

	if kept, err := keepsRescue(run); kept || err != nil {
		return err
	}
	var b boot
	if _, err := run.Get(bootKey, &b); err != nil {
		return err
	}

	if b.Unsure == run.Operation().Step { // we died since
		sent, err := o.wasOrdered(ctx, s, driver, b)
		if err != nil {
			return err
		}
		if b.Unsure = ""; !sent {
			b = b.unsent()
		}
		if err := run.Set(ctx, bootKey, b); err != nil {
			return err
		}
	}

	if worth := b.Ordered.Add(o.Paced(firstLook[s.Provider])); o.Now().Before(worth) && !b.Orders.ByHand {
		return workflow.WaitUntil("the rescue system to boot", worth)
	}
	if !o.answers(ctx, s) {
		if b, err = o.checkLost(ctx, run, s, driver, b); err != nil {
			return err
		}
		return o.rescueNotYet(ctx, run, s, driver, b, "the rescue system to answer SSH")
	}

	pins, err := driver.RescueHostKeys(ctx, s.ProviderID, b.Ordered)
	switch {
	case errors.Is(err, provider.ErrNoHostKeys):
		return o.trustFirst(ctx, run, s, driver, b)
	case err != nil:
		return err
	case len(pins) == 0:
		if b.missed, err = o.missed(ctx, run, s, driver); err != nil {
			return err
		}
		return o.rescueNotYet(ctx, run, s, driver, b, "the provider to publish the host keys of the rescue system")
	}

	return o.trustPublished(ctx, run, s, driver, b, pins)
}

// trustPublished pins the host keys that the provider publishes once the rescue system presents one of them. Another key may be that of the
// installed system, after somebody's restart: the server is restarted once more before the operation fails for it.
func (o *Operations) trustPublished(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver, b boot, pins []string) error {
	session, err := o.open(ctx, s, pins)
	switch {
	case errors.Is(err, rescue.ErrHostKey) && (b.Strange+1 < maxStrange || len(b.Orders.Done) == 1):
		b.Strange++
		b.Lost = b.Strange >= maxStrange
		run.Warn(ctx, "%v", err)
		if err := run.Set(ctx, bootKey, b); err != nil {
			return err
		}
		return o.rescueNotYet(ctx, run, s, driver, b, "the rescue system to present the host key that the provider publishes")
	case fleet.KindOf(err) == fleet.Unavailable:
		return o.rescueNotYet(ctx, run, s, driver, b, "the rescue system to answer SSH")
	case err != nil:
		return err
	}
	defer session.Close()

	return o.pin(ctx, run, s, b, session, pins)
}

// answers says whether something listens on the machine's SSH port.
func (o *Operations) answers(ctx context.Context, s fleet.Server) bool {
	ctx, cancel := context.WithTimeout(ctx, max(o.Paced(operation.ProbeTimeout), 100*time.Millisecond))
	defer cancel()
	return rescue.Answers(ctx, o.rescueOptions(s, nil))
}

// trustFirst takes the first host key of a rescue system whose provider publishes none. The system that was installed
// before may answer, and even know our key: it is not to be pinned.
func (o *Operations) trustFirst(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver, b boot) error {
	session, err := o.open(ctx, s, b.Pins)
	if err == nil {
		defer session.Close()
		_, err = session.Facts(ctx)
	}
	switch kind := fleet.KindOf(err); {
	case err == nil:
		return o.pin(ctx, run, s, b, session, []string{session.HostKey})
	case fleet.CauseOf(err).Code == fleet.CodeOtherMachine:
		moved, failed := o.refreshAddresses(ctx, run, s, driver)
		if failed != nil || moved.Address() == s.Address() {
			return cmp.Or(failed, err)
		}
		return workflow.Wait("the rescue system to answer at "+moved.RescueAddress(), o.Paced(nextLook[s.Provider]))
	case kind == fleet.Unauthorized, kind == fleet.Refused && !errors.Is(err, rescue.ErrHostKey):
		missed, failed := o.missed(ctx, run, s, driver)
		if failed != nil {
			return failed
		}
		b.missed = missed
		return o.rescueNotYet(ctx, run, s, driver, b, "the rescue system to answer SSH ("+err.Error()+")")
	case kind == fleet.Unavailable:
		return o.rescueNotYet(ctx, run, s, driver, b, "the rescue system to answer SSH ("+err.Error()+")")
	}
	return err
}

func (o *Operations) pin(ctx context.Context, run *workflow.Run, s fleet.Server, b boot, session *rescue.Session, pins []string) error {
	b.Pins = pins
	run.Log(ctx, "rescue system answers at %s with host key %s", s.RescueAddress(), session.HostKey)
	return run.Set(ctx, bootKey, b)
}

// rescueNotYet waits, and orders rougher restarts when the earlier ones led nowhere.
func (o *Operations) rescueNotYet(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver, b boot, what string) error {
	if len(b.Orders.Done) == 0 && !b.Orders.ByHand { // begun by a version that did not write orders down
		b.Orders.Done = []order{{provider.HardReset, b.Ordered}}
	}
	next, err := o.rouse(ctx, run, s, driver, rouse{
		what: "the rescue system", code: fleet.CodeRescueUnreachable, l: b.Orders, missed: b.missed || b.Lost,
		hint: fleet.Advicef("look at the server's screen (KVM or vKVM at Robot, console at the Cloud): the network must be first in its boot order. Then: %s", operation.RetryCommand(run)),
		press: func(ctx context.Context, l orders) error {
			if err := o.restart(ctx, run, s, driver, b, l); err != nil {
				return err
			}
			return run.Set(ctx, bootKey, boot{Ordered: l.last().At, Orders: l})
		},
		keep: func(ctx context.Context, l orders) error { b.Orders = l; return run.Set(ctx, bootKey, b) },
	})
	if err != nil {
		return err
	}

	pause := workflow.Wait(what+next, max(o.Paced(nextLook[s.Provider]), o.Now().Sub(b.Ordered)/20))
	if b.Orders.ByHand {
		pause = workflow.Wait(what+next, o.Paced(handLook)).Within(o.Paced(handPatience)).
			Because(fleet.Cause{Code: fleet.CodeNoRestart, Address: s.RescueAddress()}).
			WithHint("start its rescue system by hand with our public key (%s) as an authorized key of root; it is reached at %s. Then: %s", fleet.Command("ssh-key show", ""), s.RescueAddress(), operation.RetryCommand(run))
	}
	return pause
}

// handLook is how often it is looked for what somebody does by hand.
const handLook = 5 * time.Second

func (o *Operations) rescueOptions(s fleet.Server, pins []string) rescue.Options {
	return rescue.Options{Server: s.Name, Address: s.RescueAddress(), Port: cmp.Or(s.SSHPort(), o.SSHPort), Key: o.Key, Pins: pins, AnyMake: s.Provider == fleet.Manual, Dial: o.Dial}
}

// session connects to the rescue system this operation booted, and to no other.
func (o *Operations) session(ctx context.Context, run *workflow.Run, s fleet.Server) (*rescue.Session, error) {
	var b boot
	if _, err := run.Get(bootKey, &b); err != nil {
		return nil, err
	}
	if len(b.Pins) == 0 {
		return nil, fleet.Errorf(fleet.Refused, "server %s: no host key is pinned for its rescue system", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeRescueLost}).WithHint("boot it again: %s", operation.RetryCommand(run))
	}
	return o.open(ctx, s, b.Pins)
}
