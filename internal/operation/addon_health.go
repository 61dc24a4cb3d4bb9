package operation

import (
	"context"
	"slices"

	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/addon"
	"github.com/talos-manager/talos-manager/internal/operation/probe"
	"github.com/talos-manager/talos-manager/internal/remote/kube"
)

// AddonStatus is the live state of an installed add-on.
type AddonStatus struct {
	Problems []kube.WorkloadProblem
	HasFault bool // an earlier health check found it failing
}

// AddonProblems returns why installed add-ons are not ready right now, by name.
func (r *Runner) AddonProblems(ctx context.Context, cluster fleet.Cluster) (map[string][]string, error) {
	addons, err := r.Store.Addons(ctx, cluster.ID)
	if err != nil {
		return nil, err
	}
	statuses, err := r.InspectAddons(ctx, cluster, addons)
	problems := map[string][]string{}
	for name, status := range statuses {
		for _, p := range status.Problems {
			problems[name] = append(problems[name], p.Reason)
		}
	}
	return problems, err
}

// InspectAddons checks the workloads of the installed add-ons. Without any, it does not contact the cluster.
func (r *Runner) InspectAddons(
	ctx context.Context, cluster fleet.Cluster, addons []fleet.Addon,
) (map[string]AddonStatus, error) {
	addons = lists.Filter(addons, func(a fleet.Addon) bool { return a.State == fleet.AddonInstalled })
	if len(addons) == 0 {
		return nil, nil
	}
	faults, err := r.Store.OpenFaults(ctx, cluster.ID)
	if err != nil {
		return nil, err
	}
	ctx, cancel := r.Prober.WithTimeout(ctx, probe.Series)
	defer cancel()
	k, err := r.Kubernetes(ctx, cluster.ID)
	if err != nil {
		return nil, err
	}
	defer k.Close()
	nodes, err := k.Nodes(ctx)
	if err != nil {
		return nil, err
	}

	statuses := map[string]AddonStatus{}
	for _, a := range addons {
		status := AddonStatus{HasFault: slices.ContainsFunc(faults, func(f fleet.Fault) bool {
			return f.Check == fleet.FaultAddon+" "+a.Name && f.Detail.Code == fleet.AddonUnready
		})}
		check := kube.WorkloadCheck{Nodes: nodes, Now: r.Now(), Thorough: status.HasFault}
		if status.Problems, err = workloadProblems(ctx, k, a, check); err != nil {
			return nil, err
		}
		statuses[a.Name] = status
	}
	return statuses, nil
}

func workloadProblems(
	ctx context.Context, k *kube.Cluster, a fleet.Addon, check kube.WorkloadCheck,
) (all []kube.WorkloadProblem, _ error) {
	builtin, _ := addon.Lookup(a.Name)
	for _, ref := range a.Objects {
		problems, err := k.WorkloadProblems(ctx, ref, check)
		if err != nil {
			return nil, err
		}
		for _, p := range problems {
			if cause := builtin.CrashCauses[ref.Kind]; cause != "" && p.CrashingContainer != "" {
				p.Reason += ". " + cause
			}
			if p.IsMissing {
				p.Reason += ". Upgrading the add-on restores it"
			}
			all = append(all, p)
		}
	}
	return all, nil
}
