package install

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verdict"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

// checkDiskSelector refuses an install unless its machine config selects exactly the chosen disk. Talos rejects a config that
// selects none, and a Talos that installs itself wipes the first match.
func (o *Operations) checkDiskSelector(ctx context.Context, s fleet.Server, v verdict.Verdict, boot fleet.BootMethod, maintenance bool) error {
	choice := machineconfig.DiskChoice{
		Chosen: v.Disk, Disks: s.Facts.Disks, Reboots: !maintenance,
		SelfInstall: (maintenance || boot == fleet.BootKexec) && !v.AlreadyInstalled,
	}
	if !v.Disk.MatchesID(s.Assignment.InstallDisk) { // the install has yet to pin it
		s.Assignment.InstallDisk = v.Disk.ID()
	}
	cfg, err := o.Renderer.CollectInput(ctx, s)
	if err != nil {
		return err
	}
	cfg.Input.InstallSelector, cfg.Input.SelfInstall = s.Facts.DiskSelector(s.InstallDisk()), choice.SelfInstall
	config, err := o.Renderer.Cache.RenderContext(ctx, cfg.Input)
	if err != nil {
		return err
	}

	problem, err := choice.SelectorProblem(config)
	if err != nil || problem == "" {
		return err
	}
	hint := fleet.Advicef("if a patch selects the install disk, remove that setting. Otherwise assign a disk with a unique WWID: %s",
		fleet.Command("server assign", s.Ref(), "--disk", "WWID"))
	if choice.SelfInstall && !maintenance {
		hint = fleet.Advicef("%s. Or install without kexec: %s", hint, fleet.Command("server install", s.Ref(), "--boot", "image"))
	}
	return fleet.Errorf(fleet.Refused, "server %s: %s", s.Name, problem).
		WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).WithHint("%s", hint)
}
