package install

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/fleet/verdict"
	"github.com/talos-manager/talos-manager/internal/manage/duplicate"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/privatelink"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Options configures an install.
type Options struct {
	// Wipe allows the disk to hold data. Without it, an install asks before it overwrites anything that it did not write.
	Wipe bool `json:"wipe,omitempty"`
	// DiskPolicy defines what may be overwritten without asking; "" uses the server's or cluster's policy. Wipe implies WipeAll.
	DiskPolicy fleet.DiskPolicy `json:"diskPolicy,omitempty"`
	Delivery   fleet.Delivery   `json:"delivery,omitempty"`
	Boot       fleet.BootMethod `json:"boot,omitempty"`
	// OverrideUUID gives the machine a UUID in META if its board's is invalid or shared with another server.
	OverrideUUID bool `json:"overrideUUID,omitempty"`
	// StaticNetwork stores the rescue system's addresses in META, for machines without DHCP.
	StaticNetwork bool `json:"staticNetwork,omitempty"`
	// ViaManager makes the machine download its image from the manager, so that one download from the factory serves all.
	ViaManager bool `json:"viaManager,omitempty"`
	// ImageSHA256 is the hex checksum of the image file, or "" if unknown.
	ImageSHA256 string `json:"imageSHA256,omitempty"`
	// Confirmed is the DiskOutcome.Confirmation that a person saw and accepted. The install still asks if it finds other disks or
	// other contents.
	Confirmed string `json:"confirmed,omitempty"`
}

// Check rejects invalid or contradictory options.
func (o Options) Check() error {
	if o.Wipe && o.DiskPolicy != "" && o.DiskPolicy != fleet.WipeAll {
		return fleet.Errorf(fleet.Invalid, "wipe conflicts with the disk policy %s", o.DiskPolicy).WithHint("omit one of them")
	}
	if err := o.DiskPolicy.Check(); err != nil {
		return err
	}
	if err := o.Delivery.Check(); err != nil {
		return err
	}
	if err := o.Boot.Check(); err != nil {
		return err
	}
	return fleet.CheckImageSHA256(o.ImageSHA256)
}

func (o Options) effectiveDiskPolicy(s fleet.Server, c fleet.Cluster) fleet.DiskPolicy {
	if o.Wipe {
		return fleet.WipeAll
	}
	return cmp.Or(o.DiskPolicy, s.Assignment.DiskPolicy, c.DiskPolicy, fleet.CleanOnly)
}

// Install starts an operation that puts Talos on a server and makes it a node of its cluster. It refuses any problem in the
// records up front, before anything changes.
func (o *Operations) Install(ctx context.Context, actor, ref string, options Options) (fleet.Operation, error) {
	if err := options.Check(); err != nil {
		return fleet.Operation{}, err
	}
	s, err := o.serverToInstall(ctx, ref)
	if err != nil {
		return fleet.Operation{}, err
	}
	if err := o.CheckMayStart(ctx, verb.Install.Kind, s.Assignment.ClusterID, options); err != nil {
		return fleet.Operation{}, err
	}

	options = o.withDelivery(s, options)
	if err := o.checkCanStart(ctx, s, options.Delivery); err != nil {
		return fleet.Operation{}, err
	}
	if options.Boot == fleet.BootKexec {
		if err := o.checkKexecPossible(s); err != nil {
			return fleet.Operation{}, err
		}
	}
	if s.Provider != fleet.Manual { // a manual server may be in maintenance mode and need no image; "choose the disk" checks it
		if err := o.checkTalosVersion(ctx, s, options.Boot == fleet.BootKexec); err != nil {
			return fleet.Operation{}, err
		}
	}

	op, err := o.Enqueue(ctx, workflow.Request{Kind: verb.Install.Kind, ServerID: s.ID, ClusterID: s.Assignment.ClusterID, Actor: actor, Input: options})
	if err != nil {
		return op, err
	}
	if err := o.clusters.EnsureBootstrap(ctx, actor, s); err != nil { // the first step tries again
		o.Log.Warn("cannot start the bootstrap yet", "server", s.ID, "error", err)
	}
	return op, o.AuditRequested(ctx, op, "install Talos on "+s.Name)
}

func (o *Operations) checkServerAndConfig(ctx context.Context, s fleet.Server) error {
	if err := o.checkInstallable(s); err != nil {
		return err
	}
	records, err := o.Renderer.Records(ctx) // the cluster of a quote is not stored
	if err != nil {
		return err
	}
	if err := duplicate.CheckIsOriginal(ctx, o.Store, o.Drivers, records.Clusters[s.Assignment.ClusterID]); err != nil {
		return err
	}
	v, err := o.Renderer.CheckConfig(ctx, s)
	if err := cmp.Or(err, v.Refusal); err != nil {
		return err
	}
	if err := o.firewalls.CheckAdmitsManager(ctx, s); err != nil {
		return err
	}
	if err := o.checkCIDRs(ctx, s); err != nil {
		return err
	}
	return o.checkExtensions(ctx, s)
}

// checkCIDRs keeps out a node with CIDRs that an apply would refuse. It passes if it cannot tell: a recovery installs while
// the cluster is down, and a patch may need facts that only the install reads.
func (o *Operations) checkCIDRs(ctx context.Context, s fleet.Server) error {
	c, err := o.Store.Cluster(ctx, s.Assignment.ClusterID)
	if fleet.KindOf(err) == fleet.NotFound { // the quote of a new cluster
		return nil
	}
	if err != nil || c.BootstrappedAt.IsZero() || c.Health.API.Failing() {
		return err
	}
	planes, err := o.Store.ControlPlanes(ctx, c, fleet.Ready)
	if len(planes) == 0 {
		return err
	}
	var running []byte
	readErr := o.WithClusterNode(ctx, &c, planes[0], func(ctx context.Context, node *talos.Node) (err error) {
		running, err = node.MachineConfig(ctx)
		return err
	})
	wanted, renderErr := o.Renderer.MachineConfig(ctx, s)
	if readErr != nil || renderErr != nil {
		return ctx.Err()
	}
	if err := operation.CheckCIDRChange(ctx, o.Runner, c, running, wanted.YAML); fleet.KindOf(err) == fleet.Refused {
		return err
	}
	return nil
}

// checkCanStart has the checks that a new install and its dry run share.
func (o *Operations) checkCanStart(ctx context.Context, s fleet.Server, delivery fleet.Delivery) error {
	if err := o.checkInstallableInNetwork(ctx, s); err != nil {
		return err
	}
	if err := o.checkServerAndConfig(ctx, s); err != nil {
		return err
	}
	if err := o.precheckDelivery(s, delivery); err != nil {
		return err
	}
	return o.checkNotAwaitingRetry(ctx, s)
}

func (o *Operations) checkInstallable(s fleet.Server) error {
	switch {
	case !s.Assignment.Assigned():
		return fleet.Errorf(fleet.Invalid, "server %s is not assigned to a cluster", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("%s", fleet.Command("server assign", s.Ref(), "--cluster", fleet.NamePlaceholder, "--role", string(fleet.GuessRole(s.Name))))
	case s.Assignment.Draft:
		return fleet.Errorf(fleet.Refused, "the assignment of server %s is a draft", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeAssignment}).WithHint("publish it first: %s", fleet.Command("server assign", s.Ref(), "--cluster", fleet.NamePlaceholder))
	case !s.MissingAt.IsZero():
		return fleet.Errorf(fleet.Refused, "the account of server %s no longer lists it", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeGone}).WithHint("sync the account: %s", fleet.Command("server sync", ""))
	case s.IsNode():
		return fleet.Errorf(fleet.Refused, "server %s is already a node of its cluster; an install would wipe it", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeIsNode}).WithHint("wipe it first: %s. If it is unreachable, detach it from its cluster: %s", fleet.Command("server reset", s.Ref()), fleet.UnassignCommand(s.Ref()))
	case s.IsUnadopted() && !s.WasNode():
		return unadoptedNodeError(s)
	case s.Address() == "":
		return fleet.Errorf(fleet.Refused, "server %s has no address", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeNoAddress}).WithHint("order one for it at Hetzner, then %s", fleet.Command("server sync", ""))
	}
	return nil
}

func (o *Operations) installDefinition() operation.Definition {
	return operation.Definition{
		Verb:           verb.Install,
		Steps:          o.stepsForRun,
		OnFail:         o.cleanUpInstall,
		OnCancel:       o.cleanUpInstall,
		SkippableSteps: o.joinSkipRules(),
		Precheck: func(ctx context.Context, req operation.Request) error {
			return o.checkInstallableInNetwork(ctx, req.Server)
		},
		CheckRights: o.checkMayOverwrite,
		RetryPoint:  o.installRetryPoint,
		WritesImage: true,
	}
}

func (o *Operations) stepsForRun(run *workflow.Run) ([]workflow.Step, error) {
	options, err := installOptions(run)
	if err != nil {
		return nil, err
	}
	state, err := installStateKey.Get(run)
	if err != nil {
		return nil, err
	}
	steps := o.installSteps(bootMethod(options, state))
	standalone, err := patches.StandaloneKey.Get(run)
	if err != nil {
		return nil, err
	}
	if standalone {
		steps = o.withUpgradeSteps(steps)
	} else if state.LegacyInstaller != "" {
		steps = slices.Insert(steps, len(steps)-1, workflow.Step{Name: stepUpgrade, Do: o.finishLegacyUpgrade})
	}
	approval, err := o.LateApprovalSteps(run)
	if err != nil {
		return nil, err
	}
	hold, err := o.HoldSteps(run)
	chosen := slices.IndexFunc(steps, func(s workflow.Step) bool { return s.Name == "choose the disk" })
	return slices.Insert(steps, chosen+1, append(approval, hold...)...), err
}

// installSteps lists what an install does, in order. Nothing is lost before "write the image" or "load Talos' kernel"; after
// that, the old system is gone. With BootAuto, the first step decides which steps follow.
func (o *Operations) installSteps(boot fleet.BootMethod) []workflow.Step {
	steps := []workflow.Step{{Name: "check the records", Do: o.DriverStep(o.prepareInstall)}}
	steps = append(steps, o.rescueSteps()...)
	steps = append(steps, workflow.Step{
		Name: "choose the disk", Do: o.withBootFilesForArchitecture(o.ServerStep(o.chooseDisk)),
	})
	switch boot {
	case fleet.BootAuto:
		return steps
	case fleet.BootKexec:
		steps = append(steps, o.kexecSteps()...)
	default:
		steps = append(steps, o.imageSteps()...)
	}
	return append(steps,
		workflow.Step{Name: "hand over the config", Do: o.DriverStep(o.deliverConfig), Timeout: operation.RestartStepTimeout},
		workflow.Step{Name: "wait for the control plane", Do: o.ServerStep(o.waitForBootstrap)},
		workflow.Step{Name: "check the node", Do: o.ServerStep(o.verifyInstalledNode)},
		workflow.Step{Name: stepWaitKubernetes, Do: o.ServerStep(o.waitForNodeReady), Timeout: privatelink.StepTimeout},
		workflow.Step{Name: stepLabel, Do: o.ServerStep(o.labelNode)},
	)
}

// imageSteps returns the steps that write Talos' image to the disk and boot it.
func (o *Operations) imageSteps() []workflow.Step {
	return []workflow.Step{
		{Name: "release the disk", Do: o.skipInMaintenanceMode(o.releaseDisk), Timeout: rescueStepTimeout},
		{Name: stepWriteImage, Do: o.skipInMaintenanceMode(o.ServerStep(o.writeImage)), Timeout: rescueStepTimeout},
		{Name: "write the boot data", Do: o.skipInMaintenanceMode(o.ServerStep(o.writeBootData)), Timeout: rescueStepTimeout},
		{Name: "clear the way for the boot", Do: o.skipInMaintenanceMode(o.resolveBootConflicts), Timeout: rescueStepTimeout},
		{Name: "boot Talos", Do: o.skipInMaintenanceMode(o.bootTalos), Timeout: rescueStepTimeout},
	}
}

// installState stores an install's decisions, so that all steps act on the same ones.
type installState struct {
	TalosVersion string `json:"talosVersion"`
	Image        string `json:"image"`
	// Architecture is the architecture of Image; "" if an earlier release started the install.
	Architecture fleet.Architecture `json:"architecture,omitempty"`
	PlainImage   bool               `json:"plain,omitempty"`        // the image comes from our settings, not the factory
	PlainVersion string             `json:"plainVersion,omitempty"` // Talos version of a plain image; "" if unknown
	SectorBytes  int                `json:"sector,omitempty"`       // of the disks that the image is built for; 0 if unknown
	Disk         fleet.Disk         `json:"disk,omitzero"`
	WriteStarted bool               `json:"writing,omitempty"` // from here on the disk holds what we wrote
	FailedWrites int                `json:"failed,omitempty"`
	AttemptID    string             `json:"attempt,omitempty"` // identifies this attempt; see writeToken
	Firmware     string             `json:"firmware,omitempty"`
	// Boot is the boot method, once decided. With BootKexec, Kernel, Initramfs and the schematic's CommandLine replace Image.
	Boot        fleet.BootMethod `json:"boot,omitempty"`
	Kernel      string           `json:"kernel,omitempty"`
	Initramfs   string           `json:"initramfs,omitempty"`
	CommandLine string           `json:"commandLine,omitempty"`
	KexecFailed bool             `json:"noKexec,omitempty"` // the next attempt chooses the boot method again
	// KeepsTalos is set if the Talos in maintenance mode is already installed. It is upgraded instead.
	KeepsTalos bool `json:"kept,omitempty"`
	// LegacyInstaller is what an earlier release stored instead of KeepsTalos. See finishLegacyUpgrade.
	LegacyInstaller string `json:"installer,omitempty"`
	// BootConflicts are the systems on other disks that would boot instead of Talos. ConfirmedQuestion is the text that a person
	// agreed to.
	BootConflicts     []verdict.BootConflict `json:"rivals,omitempty"`
	ConfirmedQuestion string                 `json:"agreed,omitempty"`
}

const installStateKey workflow.Key[installState] = "plan"

// isPlannedVersion reports whether tag is the Talos version being installed. Older releases stored the version as the user typed it.
func (state *installState) isPlannedVersion(tag string) bool {
	return fleet.NormalizeVersion(state.TalosVersion) == tag
}

func (o *Operations) prepareInstall(ctx context.Context, run *workflow.Run, s fleet.Server, driver provider.Driver) error {
	options, err := installOptions(run)
	if err != nil {
		return err
	}

	// The records may have changed since the request, and an install that another operation starts has had no check yet.
	if err := o.checkServerAndConfig(ctx, s); err != nil {
		return err
	}
	if err := o.precheckDelivery(s, options.Delivery); err != nil {
		return err
	}
	if s, err = o.refreshAddresses(ctx, run, s, driver); err != nil {
		return err
	}
	if err := o.CheckNotEtcdMember(ctx, s); err != nil {
		return err
	}
	if err := o.checkNoLiveNode(ctx, s); err != nil {
		return err
	}
	if err := o.joinNetwork(ctx, run, &s, driver); err != nil {
		return err
	}

	if err := o.clusters.EnsureBootstrap(ctx, run.Operation().Actor, s); err != nil {
		return err
	}
	rendered, err := o.Renderer.MachineConfig(ctx, s)
	if err != nil {
		return err
	}

	state, err := installStateKey.Get(run)
	if err != nil { // from an earlier attempt, whose writes may be overwritten
		return err
	}
	if state.LegacyInstaller != "" { // this attempt plans its own upgrade
		state.LegacyInstaller = ""
		return cmp.Or[error](installStateKey.Set(ctx, run, state), workflow.Wait("the next steps", time.Millisecond))
	}
	if decided, err := o.chooseBootMethod(ctx, run, s, options, &state); err != nil {
		return err
	} else if decided { // the list of steps has changed
		return workflow.Wait("the next steps", time.Millisecond)
	}

	if err := o.chooseBootFiles(ctx, run, s, rendered, options, &state); err != nil {
		return err
	}
	for _, w := range o.installWarnings(ctx, s, options) {
		run.Warn(ctx, "%s (%s)", w.Text, w.Hint)
	}
	if s.Provider != fleet.Manual {
		if err := state.checkTalosVersion(s, rendered, false); err != nil {
			return err
		}
	}
	state.AttemptID = fleet.NewID()
	if err := installStateKey.Set(ctx, run, state); err != nil {
		return err
	}
	return o.SetServerState(ctx, s, fleet.Installing)
}

// writeToken identifies a write in the rescue system, so that an earlier attempt's write, perhaps to another disk, is not
// mistaken for this one.
func (state installState) writeToken(run *workflow.Run) string {
	return strings.TrimSuffix(fmt.Sprintf("%s-%d-%s", run.ID(), state.FailedWrites, state.AttemptID), "-") // installs started by an older version have no AttemptID
}

// configURL returns the URL from which a machine fetches its config. Talos fills in the variables. Source: talos
// internal/app/machined/pkg/runtime/v1alpha1/platform/metal.
func (o *Operations) configURL() string { return o.URL + "/config?uuid=${uuid}&code=${code}" }
