package talosnode

import (
	"context"
	"fmt"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/api/machine"
	"github.com/siderolabs/talos/pkg/machinery/config"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/talos-manager/talos-manager/internal/simulator/world"
)

const (
	defaultTryTimeout    = time.Minute
	msgAppliedNoReboot   = "Applied configuration without a reboot"
	msgAppliedReboot     = "Applied configuration with a reboot"
	msgStaged            = "Staged configuration to be applied after the next reboot"
	msgNoV1Alpha1        = "the applied machine configuration doesn't contain v1alpha1 config, did you mean to patch the machine config instead?"
	msgRebootUnsupported = "the REBOOT mode is not supported, please use AUTO or NO_REBOOT modes instead"
	msgApplyInProgress   = "another apply configuration is already in progress"
	msgRebootPending     = "configuration was already applied and node is rebooting, cannot apply more configuration changes until next reboot"
)

type applyMode = machine.ApplyConfigurationRequest_Mode

// ApplyConfiguration implements machine.MachineServiceServer. Up to 1.13 a change may need a reboot. From 1.14 none does, and
// the REBOOT mode is gone.
func (ms *machineServer) ApplyConfiguration(_ context.Context, in *machine.ApplyConfigurationRequest) (*machine.ApplyConfigurationResponse, error) {
	n := ms.node
	if n.machine.TakeFault(func(f *world.Faults) *int { return &f.BusyRejections }) {
		return nil, status.Error(codes.FailedPrecondition, msgApplyInProgress)
	}
	ms.applyMu.Lock()
	defer ms.applyMu.Unlock()
	if in.GetMode() != machine.ApplyConfigurationRequest_TRY {
		n.cancelTryRevert()
	}

	n.mu.Lock()
	rebooting := n.rebootPending
	n.mu.Unlock()
	if rebooting {
		return nil, status.Error(codes.FailedPrecondition, msgRebootPending)
	}

	cfg, err := n.parseConfig(in.GetData())
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	if n.isConfigured() && cfg.RawV1Alpha1() == nil {
		return nil, status.Error(codes.InvalidArgument, msgNoV1Alpha1)
	}

	if n.isConfigured() && in.GetMode() == machine.ApplyConfigurationRequest_REBOOT && minorVersion(n.bootInfo.Version) >= 14 {
		return nil, status.Error(codes.Unimplemented, msgRebootUnsupported)
	}
	// Before 1.13, maintenance mode has its own server, which checks the install disk even if Talos is installed.
	isOldMaintenance := !n.isConfigured() && minorVersion(n.bootInfo.Version) < 13
	warnings, err := n.validateConfig(cfg, isOldMaintenance || n.installDisk() == nil)
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}

	effectiveMode, details, err := n.resolveApplyMode(in.GetMode(), cfg)
	if err != nil {
		return nil, status.Error(codes.InvalidArgument, err.Error())
	}
	if in.GetDryRun() {
		return n.dryRunApply(effectiveMode, details, cfg)
	}

	if details, err = n.applyConfig(effectiveMode, details, in, cfg); err != nil {
		return nil, err
	}
	return newApplyResponse(effectiveMode, details, warnings), nil
}

// resolveApplyMode returns the effective mode and the start of the response's details text.
func (n *node) resolveApplyMode(m applyMode, cfg config.Provider) (applyMode, string, error) {
	var rebootReason error
	if n.isConfigured() && minorVersion(n.bootInfo.Version) < 14 {
		rebootReason = n.checkCanApplyImmediate(cfg)
	}
	if !n.isConfigured() && m == machine.ApplyConfigurationRequest_REBOOT {
		m = machine.ApplyConfigurationRequest_NO_REBOOT
	}
	switch m {
	case machine.ApplyConfigurationRequest_STAGED:
		return m, msgStaged, nil
	case machine.ApplyConfigurationRequest_REBOOT:
		return m, msgAppliedReboot, nil
	case machine.ApplyConfigurationRequest_AUTO:
		if rebootReason != nil {
			return machine.ApplyConfigurationRequest_REBOOT, msgAppliedReboot + ": " + rebootReason.Error(), nil
		}
		return machine.ApplyConfigurationRequest_NO_REBOOT, msgAppliedNoReboot, nil
	case machine.ApplyConfigurationRequest_NO_REBOOT, machine.ApplyConfigurationRequest_TRY:
		return m, msgAppliedNoReboot, rebootReason
	}
	return m, "", fmt.Errorf("incorrect mode '%s' specified for the apply config call", m)
}

func (n *node) dryRunApply(effectiveMode applyMode, details string, cfg config.Provider) (*machine.ApplyConfigurationResponse, error) {
	diff, err := n.diffConfig(cfg)
	if err != nil {
		return nil, fmt.Errorf("failed to generate diff: %w", err)
	}
	if effectiveMode == machine.ApplyConfigurationRequest_REBOOT {
		details = msgAppliedReboot // a dry run omits the reason; the diff shows it
	}
	return newApplyResponse(effectiveMode, fmt.Sprintf("Dry run summary:\n%s (skipped in dry-run).\n%s", details, diff), nil), nil
}

func (n *node) applyConfig(effectiveMode applyMode, details string, in *machine.ApplyConfigurationRequest, cfg config.Provider) (string, error) {
	switch effectiveMode {
	case machine.ApplyConfigurationRequest_TRY:
		timeout := defaultTryTimeout
		if in.GetTryModeTimeout() != nil {
			timeout = in.GetTryModeTimeout().AsDuration()
		}
		n.applyTryConfig(cfg, timeout)
		return details + fmt.Sprintf("\nThe config is applied in 'try' mode and will be automatically reverted back in %s", timeout), nil
	case machine.ApplyConfigurationRequest_STAGED:
		return details, n.persistConfig(cfg)
	case machine.ApplyConfigurationRequest_REBOOT:
		if err := n.persistConfig(cfg); err != nil {
			return "", err
		}
		n.rebootForConfig()
		return details, nil
	}

	if err := n.persistConfig(cfg); err != nil {
		return "", err
	}
	n.setConfig(cfg)
	if cfg.CompleteForBoot() {
		n.markConfigComplete()
	}
	return details, nil
}

// applyTryConfig runs a config until the timeout or until another is applied.
func (n *node) applyTryConfig(cfg config.Provider, timeout time.Duration) {
	before := n.config()
	n.cancelTryRevert()
	n.mu.Lock()
	n.tryRevert = time.AfterFunc(n.world.RealTimeout(timeout), func() {
		if n.ctx.Err() == nil {
			n.setConfig(before)
		}
	})
	n.mu.Unlock()
	n.setConfig(cfg)
}

func newApplyResponse(m applyMode, details string, warnings []string) *machine.ApplyConfigurationResponse {
	return &machine.ApplyConfigurationResponse{Messages: []*machine.ApplyConfiguration{
		{Mode: m, ModeDetails: details, Warnings: warnings},
	}}
}
