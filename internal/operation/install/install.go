package install

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/verdict"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Options are how to install.
type Options struct {
	// Wipe says that the disk may hold data: without it an install stops and asks before it overwrites something
	// it did not write.
	Wipe bool `json:"wipe,omitempty"`
	// DiskPolicy is what may be overwritten without asking; "" as the server or its cluster has it. Wipe is WipeAll.
	DiskPolicy fleet.DiskPolicy `json:"diskPolicy,omitempty"`
	Delivery   fleet.Delivery   `json:"delivery,omitempty"`
	Boot       fleet.BootMethod `json:"boot,omitempty"`
	// OverrideUUID gives the machine a UUID in META if its board's is none or another server's.
	OverrideUUID bool `json:"overrideUUID,omitempty"`
	// StaticNetwork has META carry the addresses the rescue system had, for machines that no DHCP serves.
	StaticNetwork bool `json:"staticNetwork,omitempty"`
	// ViaManager has the machine fetch its image from us: one download from the factory serves all.
	ViaManager bool `json:"viaManager,omitempty"`
	// ImageSHA256 is the checksum of the image file, hex; "" if unknown.
	ImageSHA256 string `json:"imageSHA256,omitempty"`
}

// Check refuses options that contradict each other or mean nothing, before anything changes.
func (o Options) Check() error {
	if o.Wipe && o.DiskPolicy != "" && o.DiskPolicy != fleet.WipeAll {
		return fleet.Errorf(fleet.Invalid, "wipe and the disk policy %s contradict each other", o.DiskPolicy).WithHint("leave out one of them")
	}
	return cmp.Or(o.DiskPolicy.Check(), o.Delivery.Check(), o.Boot.Check(), fleet.CheckImageSHA256(o.ImageSHA256))
}

// policy is what may be overwritten on the server's disk without asking.
func (o Options) policy(s fleet.Server, c fleet.Cluster) fleet.DiskPolicy {
	if o.Wipe {
		return fleet.WipeAll
	}
	return cmp.Or(o.DiskPolicy, s.Assignment.DiskPolicy, c.DiskPolicy, fleet.CleanOnly)
}

// Install puts Talos on a server and makes it a node of its cluster. Everything that can be wrong with the
// records is refused here, before anything changes.
func (o *Operations) Install(ctx context.Context, actor, ref string, options Options) (fleet.Operation, error) {
	if err := options.Check(); err != nil {
		return fleet.Operation{}, err
	}
	s, err := o.Store.Server(ctx, ref)
	if err != nil {
		return fleet.Operation{}, err
	}

	if err := cmp.Or(o.mayInstall(ctx, s), o.reachableBy(s, options.Delivery)); err != nil {
		return fleet.Operation{}, err
	}
	if options.Boot == fleet.BootKexec {
		if err := o.mayKexec(s); err != nil {
			return fleet.Operation{}, err
		}
	}
	if s.Provider != fleet.Manual { // else it may be in maintenance mode, and need no image: "choose the disk" knows
		if err := o.checkVersion(ctx, s, options.Boot == fleet.BootKexec); err != nil {
			return fleet.Operation{}, err
		}
	}

	op, err := o.Engine.Enqueue(ctx, workflow.New{Kind: verb.Install.Kind, ServerID: s.ID, ClusterID: s.Assignment.ClusterID, Actor: actor, Input: options})
	if err != nil {
		return op, err
	}
	if err := o.EnsureBootstrap(ctx, actor, s); err != nil { // the first step sees to it again
		o.Log.Warn("bootstrap not ordered yet", "server", s.ID, "error", err)
	}
	return op, o.Audit(ctx, actor, verb.Install.Kind, "server", s.ID, "install Talos on "+s.Name)
}

func (o *Operations) mayInstall(ctx context.Context, s fleet.Server) error {
	if err := o.installable(s); err != nil {
		return err
	}
	v, err := o.Renderer.Judge(ctx, s)
	return cmp.Or(err, v.Refusal)
}

func (o *Operations) installable(s fleet.Server) error {
	switch {
	case !s.Assignment.Assigned():
		return fleet.Errorf(fleet.Invalid, "server %s belongs to no cluster", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("%s", fleet.Command("server assign", s.Name, "--cluster", fleet.NamePlaceholder, "--role", string(fleet.GuessRole(s.Name))))
	case s.Assignment.Draft:
		return fleet.Errorf(fleet.Refused, "the assignment of server %s is a draft", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("publish it first: %s", fleet.Command("server assign", s.Name, "--cluster", fleet.NamePlaceholder))
	case !s.MissingAt.IsZero():
		return fleet.Errorf(fleet.Refused, "the account of server %s no longer lists it", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeGone}).WithHint("read the account again: %s", fleet.Command("server sync", ""))
	case s.IsNode():
		return fleet.Errorf(fleet.Refused, "server %s is a node of its cluster already; an install would wipe it", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeIsNode}).WithHint("wipe it first: %s. If it does not answer, take it out of its cluster: %s", fleet.Command("server reset", s.Name), operation.UnassignCommand(s))
	case s.IsUnadopted() && !s.WasNode():
		return runsAlready(s)
	case s.Address() == "":
		return fleet.Errorf(fleet.Refused, "server %s has no address", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNoAddress}).WithHint("order one for it at Hetzner, then %s", fleet.Command("server sync", ""))
	}
	return nil
}

func (o *Operations) installWork() operation.Definition {
	return operation.Definition{
		Verb:           verb.Install,
		Steps:          o.stepsOfInstall,
		OnFail:         o.installStopped,
		OnCancel:       o.installStopped,
		SkippableSteps: o.nodeSkips(),
		Precheck:       func(_ context.Context, in operation.Request) error { return o.installable(in.Server) },
		RetryPoint:     o.retryInstall,
		WritesImage:    true,
	}
}

func (o *Operations) stepsOfInstall(run *workflow.Run) ([]workflow.Step, error) {
	options, err := installOptions(run)
	if err != nil {
		return nil, err
	}
	var p plan
	if _, err := run.Get(planKey, &p); err != nil {
		return nil, err
	}
	steps := o.installSteps(bootMethod(options, p))
	if p.Installer != "" {
		steps = o.withUpgrade(steps)
	}
	hold, err := o.HoldSteps(run)
	chosen := slices.IndexFunc(steps, func(s workflow.Step) bool { return s.Name == "choose the disk" })
	return slices.Insert(steps, chosen+1, hold...), err
}

// installSteps lists what an install does, in order. Nothing is lost before "write the image", or "load Talos' kernel";
// after it, the old system is gone. The first step decides what follows where that was left open (BootAuto).
func (o *Operations) installSteps(boot fleet.BootMethod) []workflow.Step {
	steps := []workflow.Step{{Name: "check the records", Do: o.checkRecords}}
	steps = append(steps, o.rescueSteps()...)
	steps = append(steps, workflow.Step{Name: "choose the disk", Do: o.fitFiles(o.chooseDisk)})
	switch boot {
	case fleet.BootAuto:
		return steps
	case fleet.BootKexec:
		steps = append(steps, o.kexecSteps()...)
	default:
		steps = append(steps, o.imageSteps()...)
	}
	return append(steps,
		workflow.Step{Name: "hand over the config", Do: o.handOverConfig, Long: operation.RestartStepTimeout},
		workflow.Step{Name: "wait for the control plane", Do: o.waitControlPlane},
		workflow.Step{Name: "check the node", Do: o.checkNode},
		workflow.Step{Name: stepWaitKubernetes, Do: o.waitKubernetes},
		workflow.Step{Name: stepLabel, Do: o.labelNode},
	)
}

// imageSteps put Talos' image on the disk and boot it.
func (o *Operations) imageSteps() []workflow.Step {
	return []workflow.Step{
		{Name: "release the disk", Do: o.inRescueOnly(o.releaseDisk), Long: longFacts},
		{Name: stepWriteImage, Do: o.inRescueOnly(o.writeImage), Long: longFacts},
		{Name: "write the boot data", Do: o.inRescueOnly(o.writeBootData), Long: longFacts},
		{Name: "clear the way for the boot", Do: o.inRescueOnly(o.clearBoot), Long: longFacts},
		{Name: "boot Talos", Do: o.inRescueOnly(o.bootTalos), Long: longFacts},
	}
}

// plan is what an install decided; kept so that every step goes by the same.
type plan struct {
	TalosVersion string `json:"talosVersion"`
	Image        string `json:"image"`
	// Architecture is what Image is for; "": begun by a version that did not note it.
	Architecture fleet.Architecture `json:"architecture,omitempty"`
	Plain        bool               `json:"plain,omitempty"`        // an image of our settings, not the factory's
	PlainVersion string             `json:"plainVersion,omitempty"` // of Talos in a plain image; "": unknown
	Sector       int                `json:"sector,omitempty"`       // bytes, of the disks that the image is for; 0: unknown
	Disk         fleet.Disk         `json:"disk,omitzero"`
	Writing      bool               `json:"writing,omitempty"` // from here on the disk holds what we wrote
	Failed       int                `json:"failed,omitempty"`  // writes that failed
	Attempt      string             `json:"attempt,omitempty"` // names this attempt of the operation: see token
	Firmware     string             `json:"firmware,omitempty"`
	// Boot is how Talos gets to run, once that is decided; Kernel, Initramfs and CommandLine (the schematic's) are for
	// BootKexec, in place of Image.
	Boot        fleet.BootMethod `json:"boot,omitempty"`
	Kernel      string           `json:"kernel,omitempty"`
	Initramfs   string           `json:"initramfs,omitempty"`
	CommandLine string           `json:"commandLine,omitempty"`
	NoKexec     bool             `json:"noKexec,omitempty"` // the machine cannot start another kernel: the next attempt decides anew
	// Installer is the image to upgrade to if a Talos in maintenance mode is installed already; "" otherwise.
	Installer string `json:"installer,omitempty"`
	// Rivals are what on other disks would win over Talos, Agreed is the question that was answered with yes.
	Rivals []verdict.Rival `json:"rivals,omitempty"`
	Agreed string          `json:"agreed,omitempty"`
}

const planKey = "plan"

// installs says whether a node's Talos is the one that is installed. Plans of older releases have the version as somebody typed it.
func (p *plan) installs(tag string) bool {
	return machineconfig.NormalizeVersion(p.TalosVersion) == tag
}

func (o *Operations) checkRecords(ctx context.Context, run *workflow.Run) error {
	s, driver, err := o.ServerAndDriver(ctx, run)
	if err != nil {
		return err
	}
	options, err := installOptions(run)
	if err != nil {
		return err
	}

	if err := cmp.Or(o.installable(s), o.reachableBy(s, options.Delivery)); err != nil { // what was true when it was ordered may not be any more
		return err
	}
	if s, err = o.refreshAddresses(ctx, run, s, driver); err != nil {
		return err
	}
	if err := o.CheckNotEtcdMember(ctx, s); err != nil {
		return err
	}
	if err := o.noLiveNode(ctx, s); err != nil {
		return err
	}

	if err := o.EnsureBootstrap(ctx, run.Operation().Actor, s); err != nil {
		return err
	}
	made, err := o.Renderer.MachineConfig(ctx, s)
	if err != nil {
		return err
	}

	var p plan
	if _, err := run.Get(planKey, &p); err != nil { // of an earlier attempt: what it wrote may be overwritten
		return err
	}
	if decided, err := o.chooseBoot(ctx, run, s, options, &p); err != nil {
		return err
	} else if decided { // the list of steps is another one now
		return workflow.Wait("the steps that follow", time.Millisecond)
	}

	if err := o.chooseFiles(ctx, run, s, made, options, &p); err != nil {
		return err
	}
	for _, w := range o.warnings(ctx, s) {
		run.Warn(ctx, "%s (%s)", w.Text, w.Hint)
	}
	if s.Provider != fleet.Manual {
		if err := p.checkVersion(s, made, false); err != nil {
			return err
		}
	}
	p.Attempt = fleet.NewID()
	if err := run.Set(ctx, planKey, p); err != nil {
		return err
	}
	return o.SetServerState(ctx, s, fleet.Installing)
}

// token names a write in the rescue system: what an earlier attempt wrote there, perhaps something else to another disk,
// is not taken for this one's.
func (p plan) token(run *workflow.Run) string {
	return strings.TrimSuffix(fmt.Sprintf("%s-%d-%s", run.ID(), p.Failed, p.Attempt), "-") // one begun by an older version has no Attempt
}

// configURL is what a machine fetches its config from: Talos fills in the variables. Source: talos
// internal/app/machined/pkg/runtime/v1alpha1/platform/metal.
func (o *Operations) configURL() string { return o.URL + "/config?uuid=${uuid}&code=${code}" }
