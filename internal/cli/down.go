package cli

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// downRun is one run of down. The manager does the work in one operation, so a second run only follows it.
type downRun struct {
	upRun // finds and starts the manager

	yes, wipe, keepRecord, dryRun bool
	timeout                       time.Duration
}

func (p *program) downCommand() *cobra.Command {
	d := &downRun{upRun: upRun{program: p}}
	cmd := &cobra.Command{
		Use: "down CLUSTER", Short: "Remove a cluster, with its Cloud servers and its kubectl context",
		SuggestFor: []string{"destroy", "delete", "teardown", "uninstall"},
		Long: `Undo up: delete the servers that the manager has created for a cluster, their
firewalls, the cluster record with its secrets and patches, and the kubectl
context. The command shows what it deletes and what is still billed afterwards,
asks once, and waits. Backup files, volumes and load balancers are kept.

If the cluster has servers that the manager has not created, it refuses before
any change, unless you add --wipe.

It finds the manager as up does. After an interruption, run it again.`,
		Example: `  talos-manager down prod --dry-run
  talos-manager down prod
  talos-manager down prod --wipe --keep-record --yes`,
		Args: expectArgs("CLUSTER"), ValidArgsFunction: p.completeArgs(clusterNames, false),
		RunE: func(cmd *cobra.Command, args []string) error {
			return p.addTokenSourceHint(addCLIHint(d.run(cmd.Context(), args[0])))
		},
	}
	f := cmd.Flags()
	f.BoolVarP(&d.yes, "yes", "y", false, "do not ask for confirmation")
	f.BoolVar(&d.wipe, "wipe", false, "reset and unassign the servers that the manager has not created; they are still billed")
	f.BoolVar(&d.keepRecord, "keep-record", false, "keep the cluster record, so that up reuses its secrets and patches")
	f.DurationVar(&d.timeout, "timeout", 0, "stop waiting after this time, with exit code 8; the work continues. The default is no limit")
	addDryRunFlag(cmd, &d.dryRun, "only show what it would delete")
	return cmd
}

func (d *downRun) run(ctx context.Context, name string) (err error) {
	if err := d.connectToExisting(ctx, name); err != nil {
		return err
	}
	d.cluster, err = d.client.Cluster(ctx, name)
	if hasKind(err, client.NotFound) && !d.dryRun {
		return d.finishEarlierRun(ctx, name, err)
	}
	if err != nil {
		return err
	}
	if d.dryRun {
		preview, err := d.preview(ctx)
		if err != nil {
			return err
		}
		return d.show(preview, func(t *term.Table) { fmt.Fprintln(t, d.describe(preview)) })
	}

	op, err := d.destroy(ctx)
	if err != nil {
		return err
	}
	if err := d.removeContextsOnce(ctx); err != nil {
		return err
	}
	return d.show(op, func(t *term.Table) {
		fmt.Fprintf(t, "Cluster %s is removed.\n", d.cluster.Name)
		if d.keepRecord {
			fmt.Fprintf(t, "  create it again\ttalos-manager up %s\n", d.cluster.Name)
			fmt.Fprintf(t, "  delete its record\ttalos-manager down %s\n", d.cluster.Name)
		}
		fmt.Fprintf(t, "  see what is still billed\ttalos-manager account leftovers\n")
	})
}

// connectToExisting starts a local manager that has stopped, but never creates one.
func (d *downRun) connectToExisting(ctx context.Context, name string) error {
	local, err := d.findLocalManager()
	if err != nil {
		return err
	}
	if local != nil && local.contextName == "" && local.isEmpty() {
		return fleet.Errorf(fleet.NotFound, "no cluster %q: this computer has no manager", name).
			WithHint("name its manager with --url or --context")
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
	if op, err = d.follow(ctx, watchedOperation{Operation: op}); err != nil {
		return op, err
	}
	if done, err := d.isDone(ctx); done || err != nil { // a replica of an earlier release lacks some of the steps
		return op, err
	}
	return op, fleet.Errorf(fleet.Conflict, "cluster %s is not completely removed", d.cluster.Name).WithHint("%s", d.continueHint())
}

func (d *downRun) rejoin(ctx context.Context, id string) (client.Operation, error) {
	op, err := d.watchFromNow(ctx, id, d.client.Operation)
	if err != nil {
		return op.Operation, err
	}
	deletesRecord := slices.ContainsFunc(op.Steps, func(s client.Step) bool { return s.Name == verb.DeleteRecordStep })
	if d.keepRecord && deletesRecord {
		return op.Operation, fleet.Errorf(fleet.Conflict, "operation %s is removing cluster %s with its record", id, d.cluster.Name).
			WithHint("wait for it, or cancel it: %s", fleet.Command("operation cancel", id))
	}
	d.Notef("Cluster %s is already being destroyed: following operation %s.", d.cluster.Name, id)
	d.saveRemovalNote(d.cluster)
	return d.follow(ctx, op)
}

func (d *downRun) isDone(ctx context.Context) (bool, error) {
	c, err := d.client.Cluster(ctx, d.cluster.ID)
	if hasKind(err, client.NotFound) {
		d.keepRecord = false
		return true, nil
	}
	return d.keepRecord && c.Servers.ControlPlanes+c.Servers.Workers == 0, err
}

func (d *downRun) options() verb.DestroyClusterOptions {
	return verb.DestroyClusterOptions{Confirmation: verb.Confirmation{Yes: true}, Wipe: d.wipe, DeleteRecord: !d.keepRecord}
}

func (d *downRun) preview(ctx context.Context) (client.OperationPreview, error) {
	preview, err := d.client.PreviewOperation(ctx, verb.DestroyCluster.Kind, d.cluster.ID, d.options())
	return preview, previewError(preview, err)
}

// describe returns the manager's question as a list, with what happens on this computer.
func (d *downRun) describe(preview client.OperationPreview) string {
	lines := strings.Split(preview.Question, "\n")
	for _, file := range findOwnContexts(d.cluster) {
		lines = append(lines, fmt.Sprintf("The kubectl context %s is removed from %s.", strings.Join(file.contexts, ", "), file.path))
	}
	if preview.Approval != "" {
		lines = append(lines, preview.Approval)
	}
	for i := 1; i < len(lines); i++ {
		lines[i] = "  - " + strings.ReplaceAll(term.WrapText(lines[i], term.MaxTextWidth-4), "\n", "\n    ")
	}
	return term.StripControlChars(strings.Join(lines, "\n"))
}

// confirm asks a second time only if the cluster has changed while the prompt was open.
func (d *downRun) confirm(ctx context.Context) error {
	for confirmed := ""; ; {
		preview, err := d.preview(ctx)
		if err != nil || preview.Question == confirmed {
			return err
		}
		if confirmed != "" {
			d.Notef("\nThe cluster has changed in the meantime.")
		}
		d.Notef("%s\n", d.describe(preview))
		checkName := func(typed string) error { return term.CheckTypedName(typed, d.cluster.Name) }
		if err := d.ConfirmLoss(ctx, d.yes, "cluster "+d.cluster.Name, checkName); err != nil || d.yes {
			return err
		}
		confirmed = preview.Question
	}
}

func (d *downRun) follow(ctx context.Context, op watchedOperation) (client.Operation, error) {
	if d.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeoutCause(ctx, d.timeout,
			fleet.Errorf(fleet.Unavailable, "cluster %s is not removed after %s", d.cluster.Name, d.timeout).
				WithHint("the work continues; %s", d.continueHint()))
		defer cancel()
	}
	view, ops := newProgressView(d.Err), []watchedOperation{op}
	view.hiddenStep = verb.ConfirmationStep // its log repeats the prompt
	err := d.followAndAsk(ctx, d.client, []string{op.ID}, func(ctx context.Context, onEvent func(client.Event)) error {
		return d.followUntil(ctx, view, ops, func(client.Operation) bool { return false }, onEvent)
	})
	select {
	case <-d.interrupted:
		d.Notef("the work continues; %s", d.continueHint())
	default:
	}
	return ops[0].Operation, cmp.Or(err, ops[0].Err())
}
