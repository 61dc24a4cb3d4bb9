package node

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
)

// certExpiryWindow is how close to expiry a kubelet certificate must be for a roll-out to renew it by a reboot.
const certExpiryWindow = 90 * 24 * time.Hour

func (o *Operations) rebootClusterDefinition() operation.Definition {
	series := rollout.Spec{
		Verb: verb.Reboot, CompareStep: "choose the nodes", UpToDateText: "need no reboot",
		Preview: rollout.TypedPreview(o.previewReboot),
		Options: rollout.TypedOptions(verb.RebootClusterOptions.NodeOptions),
	}
	return operation.Definition{
		Verb: verb.RebootCluster, RetryPoint: o.rollouts.RetryPointFunc(series), OnCancel: cancelChildren, Steps: operation.FixedSteps(o.rollouts.Steps(series, "reboot one after the other")...),
		Precheck: func(ctx context.Context, req operation.Request) error { return o.rollouts.Precheck(ctx, req, series) },
		Confirmation: func(ctx context.Context, req operation.Request) (fleet.Question, error) {
			return o.rollouts.ConfirmationQuestion(ctx, req, series, fmt.Sprintf("Reboot %%s of %s?", req.Cluster.Name), o.addPodPreviews)
		},
	}
}

// previewReboot describes what takes effect when the node reboots.
func (o *Operations) previewReboot(
	ctx context.Context, options verb.RebootClusterOptions, req rebootRequest,
) (change rollout.Change, err error) {
	boot, err := o.BootID(ctx, req.Server) // first, so that a silent node never counts as up to date
	if err != nil {
		return change, err
	}
	version, warning, err := o.stagedTalos(ctx, req.Server, boot)
	if err != nil {
		return change, err
	}
	var pending []string
	if req.Server.PendingReboot.IsPending() {
		pending = append(pending, req.Server.PendingReboot.Summary())
	}
	if version != "" {
		pending, change.Warnings = append(pending, "Talos "+version), []string{warning}
	}
	expiryText := ""
	if options.OnlyExpiringCerts {
		until, known := o.CertificateExpiry(ctx, req.Server, operation.KubeletPort)
		if !known {
			return change, fleet.Errorf(fleet.Unavailable, "its kubelet certificate cannot be read")
		}
		if until.Sub(o.Now()) < certExpiryWindow {
			expiryText = "Its kubelet certificate expires on " + until.UTC().Format(time.DateOnly) + "."
		}
		change.UpToDate = expiryText == "" && !(options.OnlyPendingReboot && len(pending) > 0)
	} else {
		change.UpToDate = options.OnlyPendingReboot && len(pending) == 0
	}
	if change.UpToDate {
		return change, nil
	}
	change.GoesDown, change.Summary = true, expiryText
	if len(pending) > 0 {
		change.Summary = strings.TrimSpace("Takes effect: " + strings.Join(pending, ", ") + ". " + expiryText)
	}
	if warning := o.bootWarning(ctx, req.Server); warning != "" {
		change.Summary, change.Warnings = strings.TrimSpace(change.Summary+" "+warning), append(change.Warnings, warning)
	}
	return change, nil
}
