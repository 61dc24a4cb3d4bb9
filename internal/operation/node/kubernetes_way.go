package node

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/operation"
	"github.com/talos-manager/talos-manager/internal/verb"
	"github.com/talos-manager/talos-manager/internal/workflow"
)

// An upgrade of a cluster may be to another Talos and to another Kubernetes. Talos goes first, and Kubernetes follows minor by minor, each by an
// operation of its own. Where the new Talos does not run the Kubernetes that the cluster has, that goes first as far as it has to. A person may stop
// between any two.

// way is a part of the way that Kubernetes goes.
type way struct {
	step, key string
	to        func(o *Operations, ctx context.Context, in operation.Request) (string, error) // "": no further
}

var (
	wayBefore = way{"bring Kubernetes to what that Talos runs", "leg before", (*Operations).neededKubernetes}
	wayAfter  = way{"upgrade Kubernetes minor by minor", "leg", func(_ *Operations, _ context.Context, in operation.Request) (string, error) {
		return wantedKubernetes(in), nil
	}}
)

// leg is the minor of Kubernetes that an upgrade of a cluster is at.
type leg struct {
	To  string `json:"to"`
	Key string `json:"key"` // of its operation
}

func (w way) stepOf(o *Operations) workflow.Step {
	return workflow.Step{Name: w.step, Do: func(ctx context.Context, run *workflow.Run) error { return o.goTheWay(ctx, run, w) }}
}

// neededKubernetes is the Kubernetes that a cluster has to have before it goes to its next Talos, "" if it has it.
func (o *Operations) neededKubernetes(ctx context.Context, in operation.Request) (string, error) {
	talos, err := o.talosFor(ctx, in)
	if needed := machineconfig.MinKubernetesForTalos(talos, in.Cluster.KubernetesVersion); err == nil && needed != in.Cluster.KubernetesVersion {
		return needed, nil
	}
	return "", err
}

// fitsOnTheWay says which Talos a cluster can go to. If its Kubernetes comes along, these are more.
func fitsOnTheWay(in operation.Request) func(talos string) bool {
	c, to := in.Cluster, in.Options.(verb.UpgradeClusterOptions).Kubernetes
	return func(talos string) bool {
		if to == "" {
			return machineconfig.CheckVersions(talos, c.KubernetesVersion) == nil
		}
		needed := machineconfig.MinKubernetesForTalos(talos, c.KubernetesVersion)
		return needed != "" && machineconfig.CheckVersions(c.TalosVersion, needed) == nil && (to == verb.Newest || machineconfig.CheckVersions(talos, to) == nil)
	}
}

// wantedKubernetes is the Kubernetes that an upgrade of a cluster is to come to, "" if it leaves that as it is. The newest is the one that belongs to
// the Talos which the cluster has then.
func wantedKubernetes(in operation.Request) string {
	switch version := in.Options.(verb.UpgradeClusterOptions).Kubernetes; version {
	case "":
		return ""
	case verb.Newest:
		has := cmp.Or(in.Cluster.KubernetesUpgrade.Version, in.Cluster.KubernetesVersion)
		if to := machineconfig.DefaultKubernetesFor(in.Cluster.NextTalos()); machineconfig.IsOlder(has, to) {
			return to
		}
		return has
	default:
		return "v" + strings.TrimPrefix(version, "v")
	}
}

// legOf is the order for the next minor on the way to a version.
func legOf(in operation.Request, to string) operation.Request {
	options := in.Options.(verb.UpgradeClusterOptions)
	to = machineconfig.NextKubernetes(in.Cluster.KubernetesVersion, to)
	return operation.Request{Kind: verb.Kubernetes.Kind, Cluster: in.Cluster, Options: verb.KubernetesOptions{Sure: verb.Sure{Yes: true}, To: to, Prune: options.Prune, AtOnce: options.AtOnce}}
}

// mayGoTheWay refuses a Kubernetes that the Talos does not run which the cluster has then.
func (o *Operations) mayGoTheWay(ctx context.Context, in operation.Request, talos string) error {
	to := wantedKubernetes(in)
	if machineconfig.IsNewerMinor(in.Cluster.KubernetesVersion, to) {
		return fleet.Errorf(fleet.Refused, "Kubernetes %s is older than %s, which %s runs", to, in.Cluster.KubernetesVersion, in.Cluster.Name).WithHint("name that version or a later one: Kubernetes does not go back to an older minor")
	}
	if err := machineconfig.CheckVersions(talos, to); err != nil {
		return err
	}
	servers, err := o.rollouts.Servers(ctx, in)
	if err != nil {
		return err
	}
	if err := o.layers.CheckKubernetes(ctx, in.Cluster, servers, to); err != nil { // now, not after Talos or some minors are upgraded
		return err
	}
	if in.Options.(verb.UpgradeClusterOptions).Talos != "" { // it is looked again when Talos is there
		return nil
	}
	return o.mayUpgradeKubernetes(ctx, legOf(in, to))
}

// mayGoBefore refuses a Talos to which Kubernetes cannot come with the one that the cluster has.
func (o *Operations) mayGoBefore(ctx context.Context, in operation.Request, needed string) error {
	c := in.Cluster
	if err := machineconfig.CheckVersions(c.TalosVersion, needed); err != nil {
		return fleet.Errorf(fleet.Refused, "Talos %s needs Kubernetes %s, which Talos %s does not run", c.WantedTalos, needed, c.TalosVersion).
			WithHint("go to a Talos between them first: --talos %s", machineconfig.MinTalosForKubernetes(c.TalosVersion, needed))
	}
	in.Cluster.WantedTalos = "" // that comes later
	return o.mayUpgradeKubernetes(ctx, legOf(in, needed))
}

// askBefore is the plan where Kubernetes has to go first: its first minor as by itself, and what follows.
func (o *Operations) askBefore(ctx context.Context, in operation.Request, needed, talos string) (q fleet.Question, err error) {
	to := wantedKubernetes(in) // by the next Talos
	in.Cluster.WantedTalos = ""
	first := legOf(in, needed)
	if q, err = o.askUpgradeKubernetes(ctx, first); err != nil {
		return q, err
	}
	at := first.Options.(verb.KubernetesOptions).To
	q.Text = fmt.Sprintf("Talos %s does not run Kubernetes %s, so that goes first. %s%s Then the nodes are upgraded to Talos %s, one after the other.%s",
		talos, in.Cluster.KubernetesVersion, q.Text, o.laterLegs(at, needed), talos, o.laterLegs(needed, to))
	return q, nil
}

// askTheWay is the plan for Kubernetes: the next minor as by itself, and those that follow.
func (o *Operations) askTheWay(ctx context.Context, in operation.Request) (q fleet.Question, err error) {
	to := wantedKubernetes(in)
	first := legOf(in, to)
	if q, err = o.askUpgradeKubernetes(ctx, first); err != nil || q.Text == "" {
		return q, err
	}
	q.Text += o.laterLegs(first.Options.(verb.KubernetesOptions).To, to)
	return q, nil
}

// laterLegs names the versions that follow on the way.
func (o *Operations) laterLegs(from, to string) string {
	var way []string
	for at := from; machineconfig.IsOlder(at, to); {
		at = machineconfig.NextKubernetes(at, to)
		way = append(way, at)
	}
	if len(way) == 0 {
		return ""
	}
	return fmt.Sprintf(" Then Kubernetes goes on in the same way: %s. You can stop between them.", strings.Join(way, ", then "))
}

// goTheWay upgrades Kubernetes minor by minor.
func (o *Operations) goTheWay(ctx context.Context, run *workflow.Run, w way) error {
	var l leg
	if _, err := run.Get(w.key, &l); err != nil {
		return err
	}
	for {
		in, err := o.RequestOf(ctx, run)
		if err != nil {
			return err
		}
		to, err := w.to(o, ctx, in)
		if err != nil || to == "" && l.Key == "" {
			return err
		}
		if l.Key == "" {
			if err := o.LockVersions(ctx, run, in.Cluster); err != nil {
				return err
			}
			if err := o.rollouts.HeedWish(ctx, run); err != nil {
				return err
			}
			l = leg{To: legOf(in, to).Options.(verb.KubernetesOptions).To, Key: fleet.NewID()}
			if err := run.Set(ctx, w.key, l); err != nil {
				return err
			}
		}
		if err := o.goLeg(ctx, run, in, l); err != nil {
			return err
		}
		if l.To == to {
			return nil
		}
		l = leg{}
		if err := run.Set(ctx, w.key, l); err != nil {
			return err
		}
	}
}

// goLeg upgrades Kubernetes to one version, and waits for that.
func (o *Operations) goLeg(ctx context.Context, run *workflow.Run, in operation.Request, l leg) error {
	options := legOf(in, l.To).Options.(verb.KubernetesOptions)
	options.To = l.To
	id, err := run.Start(ctx, workflow.New{Kind: verb.Kubernetes.Kind, Key: l.Key, ClusterID: in.Cluster.ID, Input: options})
	if fleet.KindOf(err) == fleet.Conflict {
		return workflow.Wait("the other upgrade of Kubernetes to end", o.Paced(operation.ChildPollInterval))
	}
	if err != nil {
		return err
	}
	op, err := o.Store.Operation(ctx, id)
	switch {
	case err != nil:
		return err
	case op.State == fleet.Succeeded:
		run.Log(ctx, "%s runs Kubernetes %s", in.Cluster.Name, l.To)
		return nil
	case op.State.IsFinal():
		return fleet.Errorf(fleet.Refused, "the upgrade to Kubernetes %s %s", l.To, operation.DescribeOutcome(op)).
			WithHint("see what stopped it: %s. To go on: %s", fleet.Command("operation show", id), operation.RetryCommand(run))
	case op.State == fleet.Asking:
		return workflow.Wait("an answer to the question of the upgrade to Kubernetes "+l.To+": "+fleet.Command("operation approve", id).Command, o.Paced(operation.WakeFallbackInterval))
	}
	return workflow.Wait("the upgrade to Kubernetes "+l.To, o.Paced(operation.WakeFallbackInterval))
}
