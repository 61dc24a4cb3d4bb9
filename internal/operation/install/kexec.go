package install

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/manage/patches"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/provider"
	"github.com/talos-manager/talos-manager/internal/remote/rescue"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// Talos can be started from the rescue system with kexec. That skips the firmware, so a machine that would hang there needs no
// restart from the account's budget. Only zeroes are written to the disk. Talos fetches its config while running in memory, and
// installs itself on the disk named there.

// bootMethod returns the requested boot method or, for BootAuto, the decided one. It returns BootAuto while that is undecided.
func bootMethod(options Options, state installState) fleet.BootMethod {
	switch {
	case options.Boot == fleet.BootAuto && state.Boot != "":
		return state.Boot
	case options.Boot == "":
		return fleet.BootImage
	}
	return options.Boot
}

// Only kexec installs have these steps.
const (
	stepLoadKernel  = "load Talos' kernel"
	stepStartKernel = "start Talos' kernel"
)

// kexecSteps returns the steps that replace imageSteps. The kernel is loaded before the disk is wiped.
func (o *Operations) kexecSteps() []workflow.Step {
	return []workflow.Step{
		{Name: "release the disk", Do: o.skipInMaintenanceMode(o.releaseDisk), Timeout: rescueStepTimeout},
		{Name: stepLoadKernel, Do: o.skipInMaintenanceMode(o.ServerStep(o.loadKernel)), Timeout: rescueStepTimeout},
		{Name: "clear the way for the boot", Do: o.skipInMaintenanceMode(o.resolveBootConflicts), Timeout: rescueStepTimeout},
		{Name: stepStartKernel, Do: o.skipInMaintenanceMode(o.startKernel), Timeout: rescueStepTimeout},
	}
}

// checkKexecPossible refuses machines and settings with which Talos cannot be started from the rescue system.
func (o *Operations) checkKexecPossible(s fleet.Server) error {
	switch f := s.Facts; {
	case o.Images[s.Architecture] != "":
		return fleet.Errorf(fleet.Invalid, "server %s: %s sets a custom image, but kexec needs the Image Factory's kernel", s.Name, imageEnvVar(s)).
			WithCause(fleet.Cause{Code: fleet.CodeKernel}).WithHint("install from the image: %s", fleet.Command("server install", s.Ref(), "--boot", "image"))
	case f.SecureBoot:
		return fleet.Errorf(fleet.Refused, "server %s has Secure Boot enabled, so its rescue system cannot use kexec", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeKernel}).WithHint("install from the image: %s", fleet.Command("server install", s.Ref(), "--boot", "image"))
	case f.MemoryBytes > 0 && f.MemoryBytes < minKexecMemory:
		return fleet.Errorf(fleet.Refused, "server %s has less than 2 GB of memory, too little to install Talos with kexec", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeKernel}).WithHint("install from the image: %s", fleet.Command("server install", s.Ref(), "--boot", "image"))
	}
	return nil
}

// minKexecMemory is what a rescue system reports on a machine with 2 GB.
const minKexecMemory = 1900 << 20

// chooseBootMethod decides the boot method once, before the machine is touched; a retry keeps the decision. decided reports
// whether this call made it.
func (o *Operations) chooseBootMethod(ctx context.Context, run *workflow.Run, s fleet.Server, options Options, state *installState) (decided bool, err error) {
	if options.Boot == fleet.BootKexec {
		state.Boot = fleet.BootKexec
		return false, o.checkKexecPossible(s)
	}
	if options.Boot != fleet.BootAuto || state.Boot != "" && !state.KexecFailed {
		return false, nil
	}
	why := "the machine does not support kexec"
	if state.KexecFailed {
		state.Boot, state.KexecFailed = fleet.BootImage, false
	} else if state.Boot, why, err = o.preferredBootMethod(ctx, s); err != nil {
		return false, err
	}
	run.Log(ctx, "Talos will boot by %s: %s", state.Boot, why)
	return true, installStateKey.Set(ctx, run, *state)
}

// restartReserve is how many restarts an account should keep for machines that hang. At or below it, kexec is preferred.
const restartReserve = 5

// preferredBootMethod returns kexec when the account is running out of restarts. The machine's own rescue boot uses one of them.
func (o *Operations) preferredBootMethod(ctx context.Context, s fleet.Server) (boot fleet.BootMethod, why string, err error) {
	if err := o.checkKexecPossible(s); err != nil {
		return fleet.BootImage, err.Error(), nil
	}
	if slices.Contains(s.Facts.MissingTools, "kexec") {
		return fleet.BootImage, "its rescue system has no kexec", nil
	}

	if s.Architecture == fleet.ARM64 {
		return fleet.BootImage, "kexec is chosen automatically on amd64 only", nil
	}
	driver, err := o.Drivers.Driver(ctx, s.AccountID)
	if err != nil {
		return "", "", err
	}

	estimator, ok := driver.(provider.CostEstimator)
	if !ok {
		return fleet.BootImage, "its restarts are not rate limited", nil
	}
	for _, c := range estimator.RescueCosts() {
		if !c.Bottleneck || c.RestartCalls == 0 {
			continue
		}
		state, err := o.Store.Budget(ctx, s.AccountID, c.Group)
		if err != nil {
			return "", "", err
		}
		used, restoredAt := state.Used(c.Limit.Calls, c.Limit.Window, c.Limit.Refill, o.Now())
		if left := (c.Limit.Calls - used) / c.RestartCalls; left <= restartReserve {
			return fleet.BootKexec, fmt.Sprintf("the account's rate limit allows %d more restarts until %s", max(0, left), restoredAt.Format("15:04:05")), nil
		}
	}

	return fleet.BootImage, "the account has enough restarts left", nil
}

// chooseKernel is like chooseImage for kexec. It uses the unchanged schematic, because the config URL goes on the kernel command line.
func (o *Operations) chooseKernel(ctx context.Context, run *workflow.Run, s fleet.Server, rendered patches.ServerConfig, state *installState) error {
	id, err := o.Factory.CreateSchematic(ctx, rendered.Schematic.YAML)
	if err != nil {
		return err
	}
	version, arch := rendered.Input.TalosVersion, string(s.Architecture)
	state.TalosVersion, state.Image, state.PlainImage, state.SectorBytes = version, "", false, 0
	state.Kernel, state.Initramfs = o.Factory.KernelURL(id, version, arch), o.Factory.InitramfsURL(id, version, arch)
	run.Log(ctx, "Talos %s from %s and %s, by kexec", version, fleet.RedactURL(state.Kernel), fleet.RedactURL(state.Initramfs))
	options, err := installOptions(run)
	if err != nil {
		return err
	}

	viaManager := o.usesImageCache(options)
	for _, file := range []*string{&state.Kernel, &state.Initramfs} {
		if *file, err = o.prepareDownload(ctx, *file, "", viaManager); err != nil {
			return err
		}
	}
	state.CommandLine, err = o.Factory.KernelCommandLine(ctx, id, version, "metal", arch)

	return err
}

// loadKernel has the rescue system load the kernel and wipe the disk, and polls for the result. The work continues if the
// manager dies, and is not started twice for one operation.
func (o *Operations) loadKernel(ctx context.Context, run *workflow.Run, s fleet.Server) error {
	state, options, err := o.markWriting(ctx, run)
	if err != nil {
		return err
	}

	session, err := o.openPinnedRescue(ctx, run, s)
	if err != nil {
		return err
	}
	defer session.Close()

	k := kernelRequest(run, state)
	status, err := session.WriteStatus(ctx)
	if err != nil {
		return err
	}

	if status.Token != k.Token {
		if err := o.startKernelLoad(ctx, run, session, s, state, k); err != nil {
			return o.WaitIfBusy(err, "an earlier attempt to finish writing")
		}
		return o.Wait("the Talos kernel to load", writePollInterval)
	}

	if err := k.LoadError(status); err != nil {
		return o.handleLoadFailure(ctx, run, options, state, k, status, err)
	}
	if status.Phase != "loaded" || status.Exit != 0 {
		return o.WaitAtMost("the Talos kernel to load ("+status.Phase+")", writePollInterval, writeTimeout).
			WithCause(fleet.Cause{Code: fleet.CodeKernel}).
			WithHint("log in to the rescue system (%s) and check /run/talos-manager/log", fleet.Command("server ssh", s.Ref()))
	}
	run.Log(ctx, "loaded the Talos kernel and wiped disk %s; Talos will install itself there", state.Disk.ID())

	return o.recordInstalled(ctx, s, state.Disk, fleet.BootKexec)
}

func kernelRequest(run *workflow.Run, state installState) rescue.Kernel {
	return rescue.Kernel{Token: state.writeToken(run), Disk: state.Disk, URL: state.Kernel, InitramfsURL: state.Initramfs}
}

// startKernelLoad verifies the chosen disk once more and starts the load. The one-time code goes on the kernel command line,
// because the machine has no META yet. Its hash is stored before the machine gets it.
func (o *Operations) startKernelLoad(ctx context.Context, run *workflow.Run, session *rescue.Session, s fleet.Server, state installState, k rescue.Kernel) error {
	if state.Disk.ID() == "" {
		return fleet.Errorf(fleet.Refused, "the disk of server %s has no WWID or serial number, so the machine config cannot select it as the install disk", s.Name).
			WithCause(fleet.Cause{Code: fleet.CodeKernel}).WithHint("install from the image: %s", fleet.Command("server install", s.Ref(), "--boot", "image"))
	}
	facts, err := session.Facts(ctx)
	if err != nil {
		return err
	}

	disk, err := o.findChosenDisk(run, s, state, facts)
	if err != nil {
		return err
	}
	values, err := o.metaValues(ctx, run, s)
	if err != nil {
		return err
	}

	delivery, err := o.deliveryMethod(run)
	if err != nil {
		return err
	}

	source := ""
	if delivery == fleet.Pull {
		code := rand.Text()
		if err := o.storeConfigCode(ctx, run, s, code, false); err != nil {
			return err
		}
		source = strings.ReplaceAll(o.configURL(), "${code}", code)
	}

	if k.CommandLine, err = rescue.BuildCommandLine(state.CommandLine, source, values); err != nil {
		return err
	}
	run.Log(ctx, "loading the Talos kernel; disk %s will be wiped. Its META will hold %s", fleet.DescribeDisks([]fleet.Disk{disk}), values)
	return session.LoadKernel(ctx, k)
}

// handleLoadFailure is like handleWriteFailure for a kernel. With BootAuto, a machine that cannot kexec gets the image on the
// next retry; until then its steps stay the same.
func (o *Operations) handleLoadFailure(ctx context.Context, run *workflow.Run, options Options, state installState, k rescue.Kernel, status rescue.WriteStatus, err error) error {
	unsupported := k.IsUnstartable(status)
	if unsupported && options.Boot == fleet.BootAuto {
		state.KexecFailed = true
		err = fleet.Errorf(fleet.KindOf(err), "%w", err).
			WithCause(fleet.Cause{Code: fleet.CodeKernel}).WithHint("the next attempt writes the image: %s", operation.RetryCommand(run))
	}
	return o.handleWriteFailure(ctx, run, state, status.DiskUntouched(), unsupported, err)
}

// startKernel leaves the rescue system by starting the loaded kernel.
func (o *Operations) startKernel(ctx context.Context, run *workflow.Run) error {
	state, err := installStateKey.Get(run)
	if err != nil {
		return err
	}
	return o.leaveRescue(ctx, run, "starting Talos from the rescue system", func(session *rescue.Session) error {
		return session.StartKernel(ctx, kernelRequest(run, state).Token)
	})
}

// recordSelfInstallDisk records the install disk of a server in maintenance mode, so that its config tells Talos where to
// install itself, and returns the updated server. An already installed Talos is not affected.
func (o *Operations) recordSelfInstallDisk(ctx context.Context, run *workflow.Run, s fleet.Server) (fleet.Server, error) {
	boot, err := rescueStateKey.Get(run)
	if err != nil || boot.MaintenanceFingerprint == "" {
		return s, err
	}
	state, err := installStateKey.Get(run)
	if err != nil || state.Disk.ID() == "" {
		return s, err
	}
	if err := o.recordInstalled(ctx, s, state.Disk, fleet.BootKexec); err != nil {
		return s, err
	}
	return o.Store.Server(ctx, s.ID)
}
