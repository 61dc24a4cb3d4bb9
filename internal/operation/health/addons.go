package health

import (
	"context"
	"fmt"
	"time"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

const (
	addonGrace    = 3 * time.Minute // for a pod to pull its image and start
	minAddonGrace = 5 * time.Second // with a simulator's fast clock, because Kubernetes reports whole seconds
)

// addonCheck is the part of a ClusterReport that covers add-ons.
type addonCheck struct {
	faults    []fleet.Fault
	warnings  []fleet.Fault
	unchecked []string // values of Fault.Check
}

// checkAddons reports at most one fault for each add-on, so that it lasts while pods come and go. None is urgent,
// because an urgent fault would hold back the config change that fixes it.
func checkAddons(ctx context.Context, r *operation.Runner, c fleet.Cluster, report ClusterReport) (addonCheck, error) {
	addons, err := r.Store.Addons(ctx, c.ID)
	if err != nil {
		return addonCheck{}, err
	}
	var statuses map[string]operation.AddonStatus
	if report.Kubernetes.Problem == "" {
		statuses, err = r.InspectAddons(ctx, c, addons)
	}
	if err != nil {
		r.Log.Warn("add-ons could not be checked", "cluster", c.Name, "error", err)
	}

	var result addonCheck
	deadline := r.Now().Add(-max(r.PacedTimeout(addonGrace), minAddonGrace))
	for _, a := range addons {
		status, isChecked := statuses[a.Name]
		problems := lists.Filter(status.Problems, func(p kube.WorkloadProblem) bool {
			return !p.IsExcused && (status.HasFault || p.Since.Before(deadline))
		})
		switch {
		case a.Error != "" && !a.IsDue():
			result.faults = append(result.faults, failedAddonFault(c.Name, a))
		case len(problems) > 0:
			result.faults = append(result.faults, unreadyAddonFault(c.Name, a, problems))
		case !isChecked:
			result.unchecked = append(result.unchecked, fleet.FaultAddon+" "+a.Name)
		}
	}

	var token fleet.Fault
	if report.Kubernetes.Problem == "" {
		token, err = checkToken(ctx, r, c, addons)
	}
	switch {
	case err != nil || report.Kubernetes.Problem != "":
		result.unchecked = append(result.unchecked, tokenCheck)
	case token.Detail.Code == fleet.TokenRejected:
		result.faults = append(result.faults, token)
	case token.Detail.Code == fleet.TokenOutdated:
		result.warnings = append(result.warnings, token)
	}
	return result, nil
}

func failedAddonFault(cluster string, a fleet.Addon) fleet.Fault {
	outcome := "applied"
	if a.State == fleet.AddonRemoving {
		outcome = "removed"
	}
	return fleet.Fault{
		Check:  fleet.FaultAddon + " " + a.Name,
		Reason: fmt.Sprintf("add-on %s could not be %s: %s", a.Name, outcome, a.Error),
		Hint:   fleet.Advicef("fix the cause, then try again: %s", a.RetryCommand(cluster)),
	}
}

func unreadyAddonFault(cluster string, a fleet.Addon, problems []kube.WorkloadProblem) fleet.Fault {
	first := problems[0]
	fault := fleet.Fault{
		Check:  fleet.FaultAddon + " " + a.Name,
		Reason: fmt.Sprintf("add-on %s is failing: %s", a.Name, first.Reason),
		Detail: fleet.FaultDetail{Code: fleet.AddonUnready},
	}
	if len(problems) > 1 {
		fault.Reason += ". It has " + fleet.FormatCount(len(problems)-1, "more problem")
	}
	switch namespace := first.Workload.Namespace; {
	case first.IsMissing:
		fault.Hint = fleet.Advicef("apply it again: %s", fleet.Command("addon upgrade", cluster, a.Name))
	case first.CrashingContainer != "":
		fault.Hint = fleet.Advicef("read its log: %s",
			fleet.ExternalCommand("kubectl logs -n %s %s -c %s", namespace, first.Pod, first.CrashingContainer))
	case first.Pod != "":
		fault.Hint = fleet.Advicef("read its events: %s",
			fleet.ExternalCommand("kubectl describe pod -n %s %s", namespace, first.Pod))
	default:
		fault.Hint = fleet.Advicef("read the events: %s", fleet.ExternalCommand("kubectl get events -n %s", namespace))
	}
	return fault
}
