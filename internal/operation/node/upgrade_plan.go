package node

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/imagefactory"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/talos"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// upgrade is what is decided of an upgrade before it begins, and remembered.
type upgrade struct {
	Done       bool     `json:"done,omitempty"` // the node runs that already
	Boot       string   `json:"boot"`           // id of the boot that it is to end
	From       string   `json:"from"`
	To         string   `json:"to"`
	Wanted     string   `json:"wanted,omitempty"`    // what is to follow: Talos is upgraded minor by minor
	Image      string   `json:"image"`               // of the installer
	Fetched    bool     `json:"fetched,omitempty"`   // the node has it
	Schematic  string   `json:"schematic,omitempty"` // that the image has; "": nobody knows
	Extensions []string `json:"extensions,omitempty"`
	Arguments  []string `json:"arguments,omitempty"` // of its kernel that are not Talos' own
	Loses      []string `json:"loses,omitempty"`     // extensions
	Gets       []string `json:"gets,omitempty"`
	Renews     []string `json:"renews,omitempty"` // patches that the new Talos refuses as they are
	Whole      bool     `json:"whole,omitempty"`  // Talos does all of it, the reboot included
	Cold       bool     `json:"cold,omitempty"`   // it boots through its firmware

	warnings   []error // about its machine config, with the new Talos
	customized string  // the schematic, as the factory takes it
}

const upgradeKey = "upgrade"

func upgradeIn(run *workflow.Run) (u upgrade, err error) {
	_, err = run.Get(upgradeKey, &u)
	return u, err
}

func (o *Operations) upgradeOf(ctx context.Context, id string) (u upgrade, err error) {
	data, err := o.Store.OperationValue(ctx, id, upgradeKey)
	if err != nil || len(data) == 0 {
		return u, err
	}
	return u, json.Unmarshal(data, &u)
}

func (u *upgrade) says(in operation.Request) string {
	return fmt.Sprintf("%s runs Talos %s already", in.Server.Name, u.To)
}

// foreseeUpgrade decides what a node is upgraded to, and refuses what it would refuse, or not survive. Nothing changes.
func (o *Operations) foreseeUpgrade(ctx context.Context, in operation.Request) (u upgrade, err error) {
	s := in.Server
	if err := mayEmpty(ctx, in); err != nil {
		return u, err
	}
	b, err := o.BootInfo(ctx, s)
	if err != nil {
		return u, silentTalos(s, err)
	}

	u = upgrade{Boot: b.Boot, From: b.Tag, Extensions: b.Extensions, Arguments: b.Own}
	if err := o.chooseVersion(ctx, in, &u); err != nil {
		return u, err
	}
	if err := o.chooseImage(ctx, in, &b, &u); err != nil {
		return u, err
	}
	if u.Done = u.Done && u.From == u.To; u.Done {
		return u, nil
	}
	if err := o.mayInstall(ctx, s, &u); err != nil {
		return u, err
	}
	if err := o.takesConfig(ctx, in, &u); err != nil {
		return u, err
	}

	// Only Talos' own way to upgrade takes the arguments along that the machine config adds to those of the image,
	// as long as https://github.com/siderolabs/talos/issues/13967 is open.
	u.Whole = machineconfig.IsNewerMinor("v1.13.0", u.From) || len(b.Own) > 0
	u.Cold, err = o.firstOfKind(ctx, s, u.To)
	return u, err
}

// mayInstall refuses where another Talos waits for the reboot, or may do so.
func (o *Operations) mayInstall(ctx context.Context, s fleet.Server, u *upgrade) error {
	i, err := o.installerOn(ctx, s)
	if err != nil || i.Boot != u.Boot || i.Untouched || i.over() && i.Problem == "" && i.Version == u.To {
		return err
	}
	state := "is installed on %s already, and runs from its next reboot on"
	switch {
	case !i.over():
		state = "is being installed on %s"
	case i.Problem != "":
		state = "may be installed on %s: the installer has failed"
	}
	return fleet.Errorf(fleet.Refused, "Talos %s "+state, i.Version, s.Name).
		WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("reboot it first: %s", fleet.Command("server reboot", s.Name))
}

// chooseVersion finds the Talos to install: the one that was asked for, or on the way to the one that the cluster is to run, or the newest.
func (o *Operations) chooseVersion(ctx context.Context, in operation.Request, u *upgrade) error {
	options := in.Options.(verb.UpgradeOptions)
	_, tag := named(options.Image)
	asked := cmp.Or(options.To, tag)
	if options.Image != "" && asked == "" {
		return fleet.Errorf(fleet.Invalid, "nobody knows which Talos is in image %s", options.Image).WithHint("say it: --to v1.14.1")
	}
	if asked != "" {
		var err error
		if asked, err = release(asked, "--to"); err != nil {
			return err
		}
	}
	to := cmp.Or(asked, in.Cluster.WantedTalos)
	if machineconfig.IsOlder(in.Cluster.WantedTalos, u.From) && asked == "" {
		to = ""
	}

	releases, err := o.Factory.Releases(ctx, u.From, machineconfig.NewestTalos())
	if err != nil && to == "" {
		return fleet.Errorf(fleet.KindOf(err), "%w", err).WithHint("name the version: %s", fleet.Command("server upgrade", in.Server.Name, "--to", machineconfig.NewestTalos()))
	}
	next, err := machineconfig.NextUpgrade(u.From, to, releases)
	switch {
	case err != nil:
		return err
	case machineconfig.IsOlder(next, u.From):
		return fleet.Errorf(fleet.Refused, "server %s runs Talos %s, which is newer than %s", in.Server.Name, u.From, next).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("name a later version. To go back after an upgrade: %s", fleet.Command("server rollback", in.Server.Name))
	case asked != "" && next != asked:
		return fleet.Errorf(fleet.Refused, "Talos %s on %s cannot be upgraded to %s at once: Talos is upgraded minor by minor", u.From, in.Server.Name, asked).
			WithCause(fleet.Cause{Code: fleet.CodeOtherTalos}).WithHint("first: %s", fleet.Command("server upgrade", in.Server.Name, "--to", next))
	case to != "" && next != to:
		u.Wanted = to
	}
	u.To = next
	return nil
}

// release is a version as the tag of an image has it, whether it was written with its v or not.
func release(version, flag string) (string, error) {
	version = "v" + strings.TrimPrefix(version, "v")
	if strings.Count(version, ".") < 2 {
		return "", fleet.Errorf(fleet.Invalid, "%s is no release of Talos", version).WithHint("write all of it: %s %s", flag, machineconfig.NewestTalos())
	}
	return version, nil
}

// named takes the name of an image apart: what stands before its tag, and the tag if that is a version.
func named(image string) (name, version string) {
	name, _, _ = strings.Cut(image, "@")
	i := strings.LastIndex(name, ":")
	if i <= strings.LastIndex(name, "/") { // nothing is behind its last colon, or that is one of a port
		return name, ""
	}
	if name, version = name[:i], name[i+1:]; !machineconfig.IsOlder("v0.0.1", version) {
		version = ""
	}
	return name, version
}

// chooseImage finds the installer that brings what the node has: the schematic of the settings, or where they have none, the one that it runs.
func (o *Operations) chooseImage(ctx context.Context, in operation.Request, b *talos.Booted, u *upgrade) error {
	if u.Image = in.Options.(verb.UpgradeOptions).Image; u.Image != "" {
		if name, _ := named(u.Image); len(path.Base(name)) == len(fleet.VanillaSchematic) { // it is from an image factory
			u.Schematic = path.Base(name)
		}
		u.Done = u.Schematic != "" && u.Schematic == b.Schematic
		return nil
	}
	s := in.Server
	s.TalosVersion = u.To
	made, err := o.Renderer.Compose(ctx, s)
	if err != nil {
		return err
	}
	if own := made.Config.InstallImage; own != "" {
		name, tag := named(own)
		if tag == "" {
			return fleet.Errorf(fleet.Refused, "config %s names an installer without a version: %s", made.Config.Name, own).
				WithHint("name the one to install: %s", fleet.Command("server upgrade", s.Name, "--to", u.To, "--image", "IMAGE"))
		}
		u.Image, u.Done = name+":"+u.To, true
		return nil
	}

	runs, known, err := o.customizationOf(ctx, in, b)
	if err != nil {
		return err
	}
	wanted := runs
	if made.Schematic.ID != "" {
		if wanted, err = imagefactory.ParseSchematic(made.Schematic.YAML); err != nil {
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

	u.Arguments = append(slices.DeleteFunc(slices.Clone(wanted.KernelArgs), func(arg string) bool { return strings.HasPrefix(arg, "-") }), b.Own...)
	if u.customized, err = imagefactory.FormatSchematic(wanted); err != nil {
		return err
	}
	if u.Schematic, err = o.Factory.SchematicID(u.customized); err != nil {
		return err
	}
	if text, err := imagefactory.FormatSchematic(runs); known && err == nil {
		u.Done = text == u.customized
		u.Loses, u.Gets = without(runs.Extensions, wanted.Extensions), without(wanted.Extensions, runs.Extensions)
	}
	u.Image = o.Factory.InstallerImage(u.Schematic, u.To, cmp.Or(b.Platform, "metal"))
	if b.SecureBoot {
		u.Image = strings.Replace(u.Image, "installer/", "installer-secureboot/", 1)
	}
	return nil
}

// customizationOf is what is special about the image that a node runs, without the address that it had its first machine config from. Where nobody
// knows that, its schematic must be in the settings.
func (o *Operations) customizationOf(ctx context.Context, in operation.Request, b *talos.Booted) (c fleet.Customization, known bool, err error) {
	why := "it is not from an image factory"
	if b.Schematic != "" {
		text, err := o.Factory.Schematic(ctx, b.Schematic)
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
	case in.Server.Assignment.SchematicID != "" || in.Cluster.SchematicID != "":
		return c, false, nil
	case b.Schematic == "" && len(b.Extensions) == 0:
		return c, true, nil
	}
	return c, false, fleet.Errorf(fleet.Refused, "nobody knows what is in the image that %s runs (%s): the upgrade could lose its extensions", in.Server.Name, why).
		WithCause(fleet.Cause{Code: fleet.CodeImage}).
		WithHint("give it a schematic with them: %s. Or name the installer: %s",
			fleet.Command("server assign", in.Server.Name, "--schematic", fleet.NamePlaceholder), fleet.Command("server upgrade", in.Server.Name, "--image", "IMAGE"))
}

// without are those of a list that are not in another one.
func without(all, others []string) []string {
	return slices.DeleteFunc(slices.Clone(all), func(v string) bool { return slices.Contains(others, v) })
}

// takesConfig refuses a Talos that does not run the Kubernetes of the cluster, or does not take the machine config: neither the one on the node, which
// the installer reads, nor the one that the settings make for it then.
func (o *Operations) takesConfig(ctx context.Context, in operation.Request, u *upgrade) error {
	s := in.Server
	runs := cmp.Or(s.KubernetesVersion, in.Cluster.KubernetesVersion)
	if err := machineconfig.CheckVersions(u.To, runs); err != nil {
		refused := fleet.Errorf(fleet.Refused, "server %s: %w", s.Name, err).WithCause(fleet.Cause{Code: fleet.CodeOtherTalos})
		if machineconfig.MinKubernetesForTalos(u.To, runs) == "" {
			return refused.WithHint("choose another version of Talos. %s", fleet.AdviceOf(err))
		}
		return refused.WithHint("have Kubernetes come along: %s", fleet.Command(verb.UpgradeCluster.Command(), in.Cluster.Name, "--talos="+u.To, "--kubernetes="+verb.Newest))
	}

	modernise := in.Options.(verb.UpgradeOptions).Modernise
	s.TalosVersion = u.To
	v, err := o.Renderer.Judge(ctx, s)
	if v.Refusal != nil && (s.DriftedFields == 0 || s.PendingReboot.Staged) { // else it boots with another config
		return refusedConfig(v.Refusal)
	}
	u.warnings = v.Warnings
	if err != nil {
		all, impossible := o.layers.Renew(ctx, in.Server, u.To)
		refused := fleet.Errorf(fleet.Refused, "Talos %s does not take the machine config of %s: %w", u.To, s.Name, err).WithCause(fleet.Cause{Code: fleet.CodeConfigRefused})
		switch {
		case impossible != nil && modernise:
			return fleet.Errorf(fleet.Refused, "the patches of %s cannot be brought up to date for Talos %s: %w", s.Name, u.To, impossible).
				WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).WithHint("%s", fleet.AdviceOf(impossible))
		case impossible != nil:
			return refused.WithHint("%s", fleet.AdviceOf(err))
		case !modernise:
			return refused.WithHint("have the upgrade bring its patches up to date: %s", ordered(in, "--modernise"))
		}
		for _, p := range all {
			u.Renews = append(u.Renews, fmt.Sprintf("%s, patch %s", p.Layer, p.Patch))
		}
	}
	if modernise { // it gets the config of the settings first
		return nil
	}

	running, boots, err := o.MachineConfigs(ctx, in.Server)
	if err != nil {
		return err
	}
	if why := machineconfig.IncompatibilityReason(boots, u.From, u.To); why != "" {
		return refusedOnNode(s, u.To, why)
	}
	if !bytes.Equal(running, boots) {
		if why := machineconfig.InstallerRejectionReason(running, u.From, u.To); why != "" {
			return refusedRunning(s, u.To, why)
		}
	}
	return nil
}
