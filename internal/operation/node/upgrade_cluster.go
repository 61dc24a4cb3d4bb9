package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/operation/rollout"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

func (o *Operations) upgradeClusterWork() operation.Definition {
	sr := rollout.Series{
		Each: verb.Upgrade, CompareStep: "choose the nodes", UpToDate: "run that Talos already", Recompare: true, Preview: o.foreseeUpgraded,
		Options: func(options any) any { return options.(verb.UpgradeClusterOptions).Each() },
	}
	return operation.Definition{
		Verb: verb.UpgradeCluster, OnCancel: cancelEach, TextChanges: o.onTheWay,
		RetryPoint: func(ctx context.Context, op fleet.Operation, s fleet.Server) (string, map[string]any, error) {
			if op.Step == wayBefore.step || op.Step == wayAfter.step {
				if err := o.checkLegStillWanted(ctx, op); err != nil {
					return "", nil, err
				}
				return "", operation.ClearValues(wayBefore.key, wayAfter.key), o.rollouts.ForgetPause(ctx, op.ID)
			}
			return o.rollouts.Retry(sr)(ctx, op, s)
		},
		Steps: func(run *workflow.Run) ([]workflow.Step, error) {
			var options verb.UpgradeClusterOptions
			err := run.Input(&options)
			if options.Kubernetes != "" && options.Talos == "" {
				return []workflow.Step{wayAfter.stepOf(o)}, err
			}
			steps := slices.Concat([]workflow.Step{{Name: "note the version", Do: o.noteTalos}}, o.rollouts.Steps(sr, "upgrade one after the other"), []workflow.Step{{Name: "note what it runs", Do: o.noteMet}})
			if options.Kubernetes != "" {
				steps = slices.Concat([]workflow.Step{wayBefore.stepOf(o)}, steps, []workflow.Step{wayAfter.stepOf(o)})
			}
			return steps, err
		},
		Precheck: func(ctx context.Context, in operation.Request) (err error) {
			options := in.Options.(verb.UpgradeClusterOptions)
			if options.Kubernetes != "" && options.Talos == "" {
				return o.mayGoTheWay(ctx, in, in.Cluster.TalosVersion)
			}
			if in.Cluster.WantedTalos, err = o.talosFor(ctx, in); err != nil {
				return err
			}
			if options.Kubernetes != "" {
				if err := o.mayGoTheWay(ctx, in, in.Cluster.WantedTalos); err != nil {
					return err
				}
				if needed, err := o.neededKubernetes(ctx, in); err != nil {
					return err
				} else if needed != "" {
					return o.mayGoBefore(ctx, in, needed)
				}
			}
			return o.rollouts.Check(ctx, in, sr)
		},
		Confirmation: func(ctx context.Context, in operation.Request) (q fleet.Question, err error) {
			options := in.Options.(verb.UpgradeClusterOptions)
			if options.Kubernetes != "" && options.Talos == "" {
				return o.askTheWay(ctx, in)
			}
			if in.Cluster.WantedTalos, err = o.talosFor(ctx, in); err != nil {
				return q, err
			}
			if options.Kubernetes != "" {
				if needed, err := o.neededKubernetes(ctx, in); err != nil {
					return q, err
				} else if needed != "" {
					return o.askBefore(ctx, in, needed, in.Cluster.WantedTalos)
				}
			}
			q, err = o.rollouts.Plan(ctx, in, sr, fmt.Sprintf("Upgrade %%s of %s to Talos %s?", in.Cluster.Name, in.Cluster.WantedTalos), o.foretellAll)
			if later := o.laterLegs(in.Cluster.KubernetesVersion, wantedKubernetes(in)); err == nil && options.Kubernetes != "" && later != "" {
				q.Text, q.Answers = strings.TrimSpace(cmp.Or(q.Text, q.Title)+later), []string{in.Cluster.Name}
			}
			return q, err
		},
	}
}

// talosFor is the Talos that a cluster is to run: the one that was asked for, or is wanted already, or the newest that runs its Kubernetes.
func (o *Operations) talosFor(ctx context.Context, in operation.Request) (string, error) {
	c := in.Cluster
	wanted := in.Options.(verb.UpgradeClusterOptions).Talos
	if wanted == "" || wanted == verb.Newest {
		wanted = c.WantedTalos
	}
	if wanted != "" {
		if err := machineconfig.CheckTalosVersion(wanted); err != nil {
			return "", err
		}
		return release(wanted, "--talos")
	}
	newest, err := o.NewestTalos(ctx, c, machineconfig.NewestTalos(), fitsOnTheWay(in))
	if err != nil {
		return "", fleet.Errorf(fleet.KindOf(err), "%w", err).WithHint("name the version: %s", fleet.Command(verb.UpgradeCluster.Command(), c.Name, "--talos", machineconfig.NewestTalos()))
	}
	return cmp.Or(newest, c.TalosVersion), nil
}

// noteTalos writes down what the cluster is to run, before any node does: who looks meanwhile, or adds a node, knows where it goes.
func (o *Operations) noteTalos(ctx context.Context, run *workflow.Run) error {
	in, err := o.RequestOf(ctx, run)
	if err != nil {
		return err
	}
	if err := o.LockVersions(ctx, run, in.Cluster); err != nil {
		return err
	}
	to, err := o.talosFor(ctx, in)
	if err != nil {
		return err
	}
	run.Log(ctx, "%s is to run Talos %s", in.Cluster.Name, to)
	if to == in.Cluster.WantedTalos {
		return nil
	}
	was := in.Cluster
	in.Cluster.WantedTalos = to
	if err := o.Store.ChangeCluster(ctx, was, in.Cluster); err != nil {
		return err
	}
	return o.Audit(ctx, run.Operation().Actor, "cluster.talos", "cluster", in.Cluster.ID, in.Cluster.Name+" is to run Talos "+to)
}

// noteMet forgets a wish that was for the version which the record has already.
func (o *Operations) noteMet(ctx context.Context, run *workflow.Run) error {
	c, err := o.Store.Cluster(ctx, run.Operation().ClusterID)
	if err != nil || c.WantedTalos != c.TalosVersion {
		return err
	}
	met := c
	met.WantedTalos = ""
	return o.Store.ChangeCluster(ctx, c, met)
}

// foreseeUpgraded says what the upgrade of one node would do. One that runs a later Talos already stays as it is.
func (o *Operations) foreseeUpgraded(ctx context.Context, _ any, in operation.Request) (g rollout.Change, err error) {
	if g.Nothing = machineconfig.IsOlder(in.Cluster.WantedTalos, in.Server.TalosVersion); g.Nothing {
		return g, nil
	}
	u, err := o.foreseeUpgrade(ctx, in)
	if err != nil {
		return g, err
	}
	g.Nothing, g.Away, g.More = u.Done, true, u.Wanted != ""
	if to := cmp.Or(u.Wanted, u.To); to == u.From { // by another schematic
		g.What = fmt.Sprintf("Talos %s is installed anew.", to)
	} else {
		g.What = fmt.Sprintf("Talos %s becomes %s.", u.From, to)
	}
	if g.More {
		g.Notes = append(g.Notes, fmt.Sprintf("All nodes go to Talos %s first.", u.To))
	}
	if u.Cold {
		g.Notes = append(g.Notes, "The first node of each hardware boots through its firmware, which takes some minutes.")
	}
	u.To, u.Wanted, u.Cold = cmp.Or(u.Wanted, u.To), "", false
	g.Notes = append(g.Notes, u.notes()...)
	return g, nil
}
