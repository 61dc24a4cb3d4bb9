package node

import (
	"context"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/talos"
)

// judge refuses a config with which the node, as it is now, would stop working, and notes the warnings.
func (l *outlook) judge(ctx context.Context, node *talos.Node, running []byte, version string) error {
	seen, err := operation.ObserveNode(ctx, node, running, version)
	if err != nil {
		return l.Hide(err)
	}
	v, err := l.Judge(ctx, seen)
	if err != nil {
		return err
	}
	l.warnings = v.Warnings
	return refusedConfig(v.Refusal)
}

// refusedConfig is the refusal of an operation for a verdict on a machine config; nil for nil.
func refusedConfig(why error) error {
	if why == nil {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "%w", why).WithCause(fleet.Cause{Code: fleet.CodeConfigRefused}).WithHint("%s", fleet.AdviceOf(why))
}

// bootWarning says why a node that runs its settings may not work after a reboot; "" if nothing is known. Earlier releases saved and applied
// configs that only fail then.
func (o *Operations) bootWarning(ctx context.Context, s fleet.Server) string {
	if s.DriftedFields > 0 && !s.PendingReboot.Staged {
		return ""
	}
	v, err := o.Renderer.Judge(ctx, s)
	if fleet.KindOf(err) != fleet.Invalid {
		err = v.Refusal
	}
	if err == nil {
		return ""
	}
	return " If it has the machine config of its settings, it may not work after the reboot: " + withHint(err) + "."
}

// warningsText writes warnings as sentences of a question, each after a space.
func warningsText(warnings []error) string {
	var b strings.Builder
	for _, w := range warnings {
		b.WriteString(" Warning: " + withHint(w) + ".")
	}
	return b.String()
}

// withHint puts the hint in parentheses: a full stop behind a command would look like a part of it.
func withHint(err error) string {
	if hint := fleet.HintOf(err); hint != "" {
		return err.Error() + " (" + hint + ")"
	}
	return err.Error()
}
