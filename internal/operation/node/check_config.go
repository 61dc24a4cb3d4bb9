package node

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/talos"
)

// checkOnNode refuses a config that would break the node in its current state, and records the warnings.
func (plan *applyPlan) checkOnNode(ctx context.Context, node *talos.Node, running []byte, version string) error {
	observed, err := operation.ObserveNode(ctx, node, running, version)
	if err != nil {
		return plan.RedactError(err)
	}
	v, err := plan.CheckObserved(ctx, observed)
	if err != nil {
		return err
	}
	plan.warnings = v.Warnings
	return configRefusedError(v.Refusal)
}

// configRefusedError wraps the refusal of a machine config as an operation's error. It returns nil for nil.
func configRefusedError(reason error) error {
	if reason == nil {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "%w", reason).WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).WithHint("%s", fleet.AdviceOf(reason))
}

// bootWarning explains why a node that runs its settings may not work after a reboot, or returns "". Earlier releases saved and
// applied configs that fail only then.
func (o *Operations) bootWarning(ctx context.Context, s fleet.Server) string {
	if s.DriftedFields > 0 && !s.PendingReboot.Staged {
		return ""
	}
	v, err := o.Renderer.CheckConfig(ctx, s)
	if fleet.KindOf(err) != fleet.Invalid {
		err = v.Refusal
	}
	if err == nil {
		return ""
	}
	return "If it has the saved machine config, it may not work after the reboot: " + formatWithHint(err) + "."
}

// formatWarnings returns a sentence for each warning.
func formatWarnings(warnings []error) (all []string) {
	for _, w := range warnings {
		all = append(all, "Warning: "+formatWithHint(w)+".")
	}
	return all
}

// formatWithHint returns the error's text and its hint. The hint is in parentheses, because a full stop after a command would
// look like part of it.
func formatWithHint(err error) string {
	if hint := fleet.HintOf(err); hint != "" {
		return err.Error() + " (" + hint + ")"
	}
	return err.Error()
}
