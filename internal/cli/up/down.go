package up

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/localmanager"
	"github.com/talos-manager/talos-manager/internal/cli/progress"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// DownFlags are the flags of down.
type DownFlags struct {
	Yes, Wipe, KeepRecord, DeleteVolumes, DryRun bool
	Timeout                                      time.Duration
}

// downRun is one run of down. The manager does the work in one operation, so a second run only follows it.
type downRun struct {
	upRun // finds and starts the manager
	DownFlags
}

// Down runs down for a cluster.
func Down(ctx context.Context, env Env, cluster string, flags DownFlags) error {
	d := &downRun{upRun: upRun{Env: env}, DownFlags: flags}
	return d.run(ctx, cluster)
}

func (d *downRun) run(ctx context.Context, name string) (err error) {
	if err := d.connectToExisting(ctx, name); err != nil {
		return err
	}
	d.cluster, err = d.client.Cluster(ctx, name)
	if clierr.HasKind(err, client.NotFound) && !d.DryRun {
		return d.finishEarlierRun(ctx, name, err)
	}
	if err != nil {
		return err
	}
	if err := d.dropSharedCAs(ctx); err != nil {
		return err
	}
	if d.DryRun {
		preview, err := d.preview(ctx)
		if err != nil {
			return err
		}
		return d.Print(preview, func(t *term.Table) { term.WritePlan(t, d.planOf(preview)) })
	}

	op, err := d.destroy(ctx)
	if err != nil {
		return err
	}
	if err := d.removeContextsOnce(ctx); err != nil {
		return err
	}
	return d.Print(op, func(t *term.Table) {
		fmt.Fprintf(t, "Cluster %s is removed.\n", d.cluster.Name)
		if d.KeepRecord {
			fmt.Fprintf(t, "  create it again\ttalos-manager up %s\n", d.cluster.Name)
			fmt.Fprintf(t, "  delete its record\ttalos-manager down %s\n", d.cluster.Name)
		}
		fmt.Fprintf(t, "  see what is still billed\ttalos-manager orphan list\n")
	})
}

// connectToExisting starts a local manager that has stopped, but never creates one.
func (d *downRun) connectToExisting(ctx context.Context, name string) error {
	local, err := localmanager.Find(d.URL, d.ContextName)
	if err != nil {
		return err
	}
	if local != nil && local.Context == "" && local.IsEmpty() {
		return fleet.Errorf(fleet.NotFound, "no cluster %q: there is no local manager", name).
			WithHint("specify its manager with --url or --context")
	}
	unlock, err := d.lock(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	return d.connect(ctx)
}

// destroy follows the cluster's active destruction, and starts another if that leaves something to do.
func (d *downRun) destroy(ctx context.Context) (client.Operation, error) {
	op, err := d.findDestruction(ctx, "active")
	if err != nil {
		return op, err
	}
	if op.ID != "" {
		if op, err = d.rejoin(ctx, op.ID); err != nil {
			return op, err
		}
		if done, err := d.isDone(ctx); done || err != nil {
			return op, err
		}
	}

	if err := d.confirm(ctx); err != nil {
		return op, err
	}
	d.saveRemovalNote(d.cluster)
	if op, err = d.client.StartOperation(ctx, verb.DestroyCluster.Kind, d.cluster.ID, d.options()); err != nil {
		return op, err
	}
	if op, err = d.follow(ctx, progress.Operation{Operation: op}); err != nil {
		return op, err
	}
	if done, err := d.isDone(ctx); done || err != nil { // a replica of an earlier release lacks some of the steps
		return op, err
	}
	return op, fleet.Errorf(fleet.Conflict, "cluster %s is not completely removed",
		d.cluster.Name).WithHint("%s", d.continueHint())
}

func (d *downRun) rejoin(ctx context.Context, id string) (client.Operation, error) {
	op, err := d.watchFromNow(ctx, id, d.client.Operation)
	if err != nil {
		return op.Operation, err
	}
	deletesRecord := slices.ContainsFunc(op.Steps, func(s client.Step) bool { return s.Name == verb.DeleteRecordStep })
	if d.KeepRecord && deletesRecord {
		return op.Operation, fleet.Errorf(fleet.Conflict, "operation %s is removing cluster %s with its record",
			id, d.cluster.Name).
			WithHint("wait for it, or cancel it: %s", fleet.Command("operation cancel", id))
	}
	deletesVolumes := slices.ContainsFunc(op.Steps, func(s client.Step) bool { return s.Name == verb.DeleteVolumesStep })
	if d.DeleteVolumes && !deletesVolumes {
		return op.Operation, fleet.Errorf(fleet.Conflict, "operation %s is removing cluster %s, but keeps its volumes",
			id, d.cluster.Name).
			WithHint("wait for it, or cancel it: %s", fleet.Command("operation cancel", id))
	}
	d.Notef("Cluster %s is already being destroyed: following operation %s.", d.cluster.Name, id)
	d.saveRemovalNote(d.cluster)
	return d.follow(ctx, op)
}

func (d *downRun) isDone(ctx context.Context) (bool, error) {
	c, err := d.client.Cluster(ctx, d.cluster.ID)
	if clierr.HasKind(err, client.NotFound) {
		d.KeepRecord = false
		return true, nil
	}
	return d.KeepRecord && c.Servers.ControlPlanes+c.Servers.Workers == 0, err
}

func (d *downRun) options() verb.DestroyClusterOptions {
	return verb.DestroyClusterOptions{
		Confirmation: verb.Confirmation{Yes: true}, Wipe: d.Wipe, DeleteRecord: !d.KeepRecord,
		DeleteLoadBalancers: true, DeleteVolumes: d.DeleteVolumes,
	}
}

func (d *downRun) preview(ctx context.Context) (client.OperationPreview, error) {
	preview, err := d.client.PreviewOperation(ctx, verb.DestroyCluster.Kind, d.cluster.ID, d.options())
	return preview, clierr.OfPreview(preview, err)
}

// planOf returns the manager's plan, with what happens on this computer. An older manager sends only its question.
func (d *downRun) planOf(preview client.OperationPreview) client.ResourcePlan {
	plan := *cmp.Or(preview.Plan, &client.ResourcePlan{Summary: preview.Question, Notes: []string{preview.Approval}})
	for _, file := range findOwnContexts(d.cluster) {
		note := fmt.Sprintf("The kubectl context %s is removed from %s.", strings.Join(file.contexts, ", "), file.path)
		plan.Notes = append(plan.Notes, note)
	}
	return plan
}

// confirm asks a second time only if the resources have changed while the prompt was open.
func (d *downRun) confirm(ctx context.Context) error {
	for confirmed := (*client.ResourcePlan)(nil); ; {
		preview, err := d.preview(ctx)
		plan := d.planOf(preview)
		if err != nil || confirmed != nil && removeTheSame(plan, *confirmed) {
			return err
		}
		if confirmed != nil {
			d.Notef("\nThe cluster has changed in the meantime.")
		}
		term.WritePlan(d.Err, plan)
		d.Notef("")
		checkName := func(typed string) error { return term.CheckTypedName(typed, d.cluster.Name) }
		if err := d.ConfirmLoss(ctx, d.Yes, "cluster "+d.cluster.Name, checkName); err != nil || d.Yes {
			return err
		}
		confirmed = &plan
	}
}

// removeTheSame compares the questions only of an older manager, whose plans have no rows.
func removeTheSame(a, b client.ResourcePlan) bool {
	return slices.Equal(a.Rows, b.Rows) && (len(a.Rows) > 0 || a.Summary == b.Summary)
}

func (d *downRun) follow(ctx context.Context, op progress.Operation) (client.Operation, error) {
	if d.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, d.Timeout,
			fleet.Errorf(fleet.Unavailable, "cluster %s is not removed after %s", d.cluster.Name, d.Timeout).
				WithHint("the work continues; %s", d.continueHint()))
		defer cancel()
	}
	view, ops := progress.NewView(d.Err), []progress.Operation{op}
	view.HiddenStep = verb.ConfirmationStep // its log repeats the prompt
	err := d.Asker.FollowAndAsk(ctx, d.client, []string{op.ID}, func(ctx context.Context, onEvent func(client.Event)) error {
		return d.followUntil(ctx, view, ops, func(client.Operation) bool { return false }, onEvent)
	})
	select {
	case <-d.Interrupted:
		d.Notef("the work continues; %s", d.continueHint())
	default:
	}
	return ops[0].Operation, cmp.Or(err, ops[0].Err())
}
