package node

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/imagefactory"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// upgradePlan is decided and stored before an upgrade starts.
type upgradePlan struct {
	UpToDate           bool     `json:"done,omitempty"` // the node already runs the target
	BootID             string   `json:"boot"`           // the boot that the upgrade ends
	From               string   `json:"from"`
	To                 string   `json:"to"`
	FinalVersion       string   `json:"wanted,omitempty"` // set if To is only the next minor on the way
	Image              string   `json:"image"`            // the installer image; its name on the node once that has it
	InstallerPulled    bool     `json:"fetched,omitempty"`
	Schematic          string   `json:"schematic,omitempty"` // of the image; "" if unknown
	Extensions         []string `json:"extensions,omitempty"`
	KernelArgs         []string `json:"arguments,omitempty"` // without Talos' built-in ones
	RemovedExtensions  []string `json:"loses,omitempty"`
	AddedExtensions    []string `json:"gets,omitempty"`
	PatchesToModernise []string `json:"renews,omitempty"` // the new Talos rejects them as they are
	InOneCall          bool     `json:"whole,omitempty"`  // Talos installs and reboots by itself
	ColdBoot           bool     `json:"cold,omitempty"`   // boot through the firmware

	// Base is Image as it was chosen. If there are own extensions, the manager adds them to it. Plans of older releases lack these.
	Base         string             `json:"base,omitempty"`
	Architecture fleet.Architecture `json:"architecture,omitempty"`
	Own          []fleet.Extension  `json:"own,omitempty"`
	PreviousOwn  []string           `json:"ownBefore,omitempty"` // IDs

	otherSchematic bool // the node does not run the schematic of Base, or that is unknown
	mustBeSure     bool // the user asked for the image of the settings, so an unknown installer does not count as that
	ownChanges     ownExtensionChanges
	warnings       []error // about its machine config under the new Talos
	schematicYAML  string  // in the form that the factory accepts
}

const upgradeKey workflow.Key[upgradePlan] = "upgrade"

func (u *upgradePlan) upToDateMessage(req operation.Request) string {
	return fmt.Sprintf("%s already runs Talos %s", req.Server.Name, u.To)
}

// planUpgrade decides what a node is upgraded to, and refuses what it would reject or not survive. It changes nothing.
func (o *Operations) planUpgrade(ctx context.Context, in operation.Request) (u upgradePlan, err error) {
	options, forExtension := in.Options.(verb.ExtensionOptions)
	if forExtension {
		in.Kind, in.Options = verb.Upgrade.Kind, options.NodeOptions()
	}
	req := operation.Typed[verb.UpgradeOptions](in)
	s := req.Server
	if err := checkIsKubernetesNode(ctx, req.Request); err != nil {
		return u, err
	}
	b, err := o.BootInfo(ctx, s)
	if err != nil {
		return u, talosUnreachableError(s, err)
	}

	u = upgradePlan{BootID: b.BootID, From: b.Tag, Extensions: b.Extensions, KernelArgs: b.ConfigKernelArgs}
	u.mustBeSure = req.Options.To == verb.Current && !forExtension && req.Extensions == nil
	if err := o.chooseVersion(ctx, req, &u); err != nil {
		return u, err
	}
	if err := o.chooseImage(ctx, req, &b, &u); err != nil {
		return u, err
	}
	u.otherSchematic = !u.UpToDate
	if err := o.chooseOwnExtensions(ctx, req.Request, &b, &u); err != nil {
		return u, err
	}
	u.UpToDate = u.UpToDate && u.From == u.To
	if err := o.checkNoOtherTalosStaged(ctx, s, &u); err != nil || u.UpToDate {
		return u, err
	}
	if err := o.checkOwnExtensions(ctx, req.Request, &b, &u); err != nil {
		return u, err
	}
	if err := o.checkUpgradeCompatible(ctx, req, &u); err != nil {
		return u, err
	}

	u.InOneCall = operation.UpgradesInOneCall(b.Tag, b.ConfigKernelArgs)
	u.ColdBoot, err = o.needsColdBoot(ctx, s, &u)
	return u, err
}

// checkNoOtherTalosStaged refuses if another Talos is, or may be, waiting for the reboot. A node that is up to date is refused only
// if that reboot would change its own extensions.
func (o *Operations) checkNoOtherTalosStaged(ctx context.Context, s fleet.Server, u *upgradePlan) error {
	installer, err := o.lastInstallerRun(ctx, s)
	if err != nil || installer.BootID != u.BootID || installer.WroteNothing {
		return err
	}
	sameOwn, succeeded := slices.Equal(installer.Own, u.ownIDs()), installer.hasEnded() && installer.Problem == ""
	sameBase := installer.Version == u.To && (installer.Base == "" || installer.Base == u.Base) // older releases recorded no base
	switch {
	case sameOwn && (u.UpToDate || succeeded && sameBase):
		return nil
	case !sameOwn && succeeded:
		return fleet.Errorf(fleet.Refused, "Talos %s with %s is already installed on %s and takes effect at the next reboot", installer.Version, describeOwnExtensions(installer.Own), s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("roll that back first: %s", fleet.Command("server rollback", s.Ref()))
	}

	state := "is already installed on %s and takes effect at the next reboot"
	switch {
	case !installer.hasEnded():
		state = "is being installed on %s"
	case installer.Problem != "":
		state = "may be installed on %s: the installer has failed"
	}
	return fleet.Errorf(fleet.Refused, "Talos %s "+state, installer.Version, s.Name).
		WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("reboot it first: %s", fleet.Command("server reboot", s.Ref()))
}

// chooseVersion picks the Talos to install: the requested one, else the next on the way to the cluster's target, else the newest.
func (o *Operations) chooseVersion(ctx context.Context, req upgradeRequest, u *upgradePlan) error {
	options := req.Options
	_, tag := machineconfig.SplitImageVersion(options.Image)
	if options.To == verb.Current {
		if u.To = u.From; tag != "" && fleet.NormalizeVersion(tag) != fleet.NormalizeVersion(u.From) {
			return fleet.Errorf(fleet.Invalid, "image %s does not match Talos %s, which %s runs", options.Image, u.From, req.Server.Name).WithHint("omit --talos-version, or specify an image of that version")
		}
		return nil
	}
	requested := cmp.Or(options.To, tag)
	if options.Image != "" && requested == "" {
		return fleet.Errorf(fleet.Invalid, "the Talos version of image %s is unknown", options.Image).WithHint("specify it: --talos-version v1.14.1")
	}
	if requested != "" {
		var err error
		if requested, err = normalizeRelease(requested, "--talos-version"); err != nil {
			return err
		}
	}
	to := cmp.Or(requested, req.Cluster.WantedTalos)
	if fleet.IsOlder(req.Cluster.WantedTalos, u.From) && requested == "" {
		to = ""
	}

	releases, err := o.Factory.Releases(ctx, u.From, machineconfig.NewestTalos())
	if err != nil && to == "" {
		return fleet.Errorf(fleet.KindOf(err), "%w", err).WithHint("specify the version: %s", fleet.Command("server upgrade", req.Server.Ref(), "--talos-version", machineconfig.NewestTalos()))
	}
	next, err := machineconfig.NextUpgrade(u.From, to, releases)
	switch {
	case err != nil:
		return err
	case fleet.IsOlder(next, u.From):
		return fleet.Errorf(fleet.Refused, "server %s runs Talos %s, which is newer than %s", req.Server.Name, u.From, next).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("specify a later version. To roll back an upgrade: %s", fleet.Command("server rollback", req.Server.Ref()))
	case requested != "" && next != requested:
		return fleet.Errorf(fleet.Refused, "Talos %s on %s cannot be upgraded directly to %s: upgrades cannot skip a minor version", u.From, req.Server.Name, requested).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("first: %s", fleet.Command("server upgrade", req.Server.Ref(), "--talos-version", next))
	case to != "" && next != to:
		u.FinalVersion = to
	}
	u.To = next
	return nil
}

// normalizeRelease returns a full Talos version with a leading v, as in an image tag. flag is named in the hint.
func normalizeRelease(version, flag string) (string, error) {
	version = "v" + strings.TrimPrefix(version, "v")
	if strings.Count(version, ".") < 2 {
		return "", fleet.Errorf(fleet.Invalid, "%s is not a Talos release", version).WithHint("specify the full version, which a custom image must match: %s %s, for example", flag, machineconfig.TalosRelease(version))
	}
	return version, nil
}

// chooseImage picks the installer image. It uses the schematic of the settings or, if they have none, the node's current schematic.
func (o *Operations) chooseImage(ctx context.Context, req upgradeRequest, bootInfo *talos.BootInfo, u *upgradePlan) error {
	if u.Image = req.Options.Image; u.Image != "" {
		if name, _ := machineconfig.SplitImageVersion(u.Image); len(path.Base(name)) == len(fleet.VanillaSchematic) { // the name is an image factory schematic ID
			u.Schematic = path.Base(name)
		}
		u.UpToDate = u.Schematic != "" && u.Schematic == bootInfo.Schematic
		return nil
	}
	s := req.Server
	s.TalosVersion = u.To
	cfg, err := o.Renderer.CollectInput(ctx, s)
	if err != nil {
		return err
	}
	if configured := cfg.Config.InstallImage; configured != "" {
		name, tag := machineconfig.SplitImageVersion(configured)
		if tag == "" {
			return fleet.Errorf(fleet.Refused, "config %s sets an installer without a version: %s", cfg.Config.Name, configured).
				WithHint("specify the installer: %s", fleet.Command("server upgrade", s.Ref(), "--talos-version", u.To, "--image", "IMAGE"))
		}
		running := runningImage(s, bootInfo)
		same, _ := running.ComesFrom(configured)
		u.Image, u.UpToDate = name+":"+u.To, same || running.Installer == "" && !u.mustBeSure
		return nil
	}

	current, known, err := o.runningCustomization(ctx, req.Request, bootInfo)
	if err != nil {
		return err
	}
	wanted := current
	if cfg.Schematic.ID != "" {
		if wanted, err = imagefactory.ParseSchematic(cfg.Schematic.YAML); err != nil {
			return err
		}
	}
	report, err := o.Factory.CheckSupport(ctx, wanted, u.To)
	if err == nil {
		err = imagefactory.UnsupportedError("server "+s.Name, report)
	}
	if err != nil {
		return err
	}

	u.KernelArgs = append(slices.DeleteFunc(slices.Clone(wanted.KernelArgs), func(arg string) bool { return strings.HasPrefix(arg, "-") }), bootInfo.ConfigKernelArgs...)
	if u.schematicYAML, err = imagefactory.FormatSchematic(wanted); err != nil {
		return err
	}
	if u.Schematic, err = o.Factory.SchematicID(u.schematicYAML); err != nil {
		return err
	}
	if text, err := imagefactory.FormatSchematic(current); known && err == nil {
		u.UpToDate = text == u.schematicYAML
		u.RemovedExtensions, u.AddedExtensions = subtract(current.Extensions, wanted.Extensions), subtract(wanted.Extensions, current.Extensions)
	}
	u.Image = o.Factory.InstallerImage(u.Schematic, u.To, cmp.Or(bootInfo.Platform, "metal"))
	if bootInfo.SecureBoot {
		u.Image = strings.Replace(u.Image, "installer/", "installer-secureboot/", 1)
		return checkFactoryKeysFit(s, runningImage(s, bootInfo), u)
	}
	return nil
}

// runningImage returns the image of a node's boot. The record of it also knows which installer we used.
func runningImage(s fleet.Server, bootInfo *talos.BootInfo) *fleet.NodeImage {
	if s.Image != nil && s.Image.Schematic == bootInfo.Schematic && s.Image.Custom == bootInfo.Image().Custom {
		return s.Image
	}
	return new(bootInfo.Image())
}

// checkFactoryKeysFit refuses to install the factory's image on a secure-boot node whose firmware may trust other keys only.
func checkFactoryKeysFit(s fleet.Server, running *fleet.NodeImage, u *upgradePlan) error {
	if !running.IsCustom() || u.UpToDate && u.From == u.To {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "%s uses Secure Boot with an image that is not from the Image Factory: its firmware may reject the factory's signature", s.Name).
		WithCause(fleet.Cause{Code: fleet.CodeImage}).
		WithHint("specify an installer that is signed with its keys: %s. The factory's is %s", fleet.Command("server upgrade", s.Ref(), "--talos-version", u.To, "--image", "IMAGE"), u.Image)
}

// runningCustomization returns the customization of the node's running image, without its talos.config argument. If that is
// unknown, the settings must name a schematic.
func (o *Operations) runningCustomization(ctx context.Context, req operation.Request, bootInfo *talos.BootInfo) (c fleet.Customization, known bool, err error) {
	why := "it is not from an Image Factory"
	if bootInfo.Schematic != "" {
		text, err := o.Factory.Schematic(ctx, bootInfo.Schematic)
		if err == nil {
			c, err = imagefactory.ParseSchematic(text)
		}
		if err == nil {
			c.KernelArgs = slices.DeleteFunc(c.KernelArgs, func(arg string) bool { return strings.HasPrefix(arg, "talos.config=") })
			return c, true, nil
		}
		why = talos.ErrorText(err)
	}

	switch {
	case req.Server.Assignment.SchematicID != "" || req.Cluster.SchematicID != "":
		return c, false, nil
	case bootInfo.Schematic == "" && len(bootInfo.Extensions) == 0:
		return c, true, nil
	}
	return c, false, fleet.Errorf(fleet.Refused, "the contents of the image that %s runs are unknown (%s): the upgrade could drop its extensions", req.Server.Name, why).
		WithCause(fleet.Cause{Code: fleet.CodeImage}).
		WithHint("assign a schematic that includes them: %s. Or specify the installer: %s",
			fleet.Command("server assign", req.Server.Ref(), "--schematic", fleet.NamePlaceholder), fleet.Command("server upgrade", req.Server.Ref(), "--image", "IMAGE"))
}

// subtract returns the elements of all that are not in others.
func subtract(all, others []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(v string) bool { return slices.Contains(others, v) })
}

// checkUpgradeCompatible refuses a Talos that does not support the cluster's Kubernetes or rejects the machine config. It checks
// both the config on the node, which the installer reads, and the one rendered for the new version.
func (o *Operations) checkUpgradeCompatible(ctx context.Context, req upgradeRequest, u *upgradePlan) error {
	s := req.Server
	kubernetes := cmp.Or(s.KubernetesVersion, req.Cluster.KubernetesVersion)
	if err := machineconfig.CheckVersions(u.To, kubernetes); err != nil {
		refused := fleet.Errorf(fleet.Refused, "server %s: %w", s.Name, err).WithCause(fleet.Cause{Code: fleet.CodeOtherTalos})
		if machineconfig.MinKubernetesForTalos(u.To, kubernetes) == "" {
			return refused.WithHint("choose another Talos version. %s", fleet.AdviceOf(err))
		}
		return refused.WithHint("upgrade Kubernetes with it: %s", fleet.Command(verb.UpgradeCluster.Command(), req.Cluster.Name, "--talos-version="+u.To, "--kubernetes-version="+verb.Newest))
	}

	modernise := req.Options.Modernise
	s.TalosVersion = u.To
	v, err := o.Renderer.CheckConfig(ctx, s)
	if v.Refusal != nil && (s.DriftedFields == 0 || s.PendingReboot.Staged) { // otherwise it boots with another config
		return configRefusedError(v.Refusal)
	}
	u.warnings = v.Warnings
	if err != nil {
		fixes, fixErr := o.layers.PrepareUpgradeFixes(ctx, req.Server, u.To)
		refused := fleet.Errorf(fleet.Refused, "Talos %s rejects the machine config of %s: %w", u.To, s.Name, err).WithCause(fleet.Cause{Code: fleet.CodeConfigRefused})
		switch {
		case fixErr != nil && modernise:
			return fleet.Errorf(fleet.Refused, "the patches of %s cannot be migrated for Talos %s: %w", s.Name, u.To, fixErr).
				WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).WithHint("%s", fleet.AdviceOf(fixErr))
		case fixErr != nil:
			return refused.WithHint("%s", fleet.AdviceOf(err))
		case !modernise:
			return refused.WithHint("migrate its patches during the upgrade: %s", commandWithFlag(req.Request, "--migrate"))
		}
		for _, p := range fixes {
			u.PatchesToModernise = append(u.PatchesToModernise, fmt.Sprintf("%s, patch %s", p.Layer, p.Patch))
		}
	}
	if modernise { // the node gets the rendered config first
		return nil
	}

	running, persistent, err := o.MachineConfigs(ctx, req.Server)
	if err != nil {
		return err
	}
	if why := machineconfig.IncompatibilityReason(persistent, u.From, u.To); why != "" {
		return talosRejectsConfigError(s, u.To, why)
	}
	if !bytes.Equal(running, persistent) {
		if why := machineconfig.InstallerRejectionReason(running, u.From, u.To); why != "" {
			return installerRejectsConfigError(s, u.To, why)
		}
	}
	return nil
}
