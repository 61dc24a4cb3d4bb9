package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/progress"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// waitFlags holds the flags of commands that start operations.
type waitFlags struct {
	wait    bool
	timeout time.Duration
	since   time.Time // the start of the timeout, if the command has waited before its operations began
	single  bool      // JSON output is one operation instead of a list
}

func (w *waitFlags) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&w.wait, "wait", false, "show progress until the operation finishes. If it needs input, prompt, or exit with 11 without a terminal")
	cmd.Flags().DurationVar(&w.timeout, "timeout", 0, "with --wait: exit with 8 after this time, while the operation continues; default: no limit")
}

func (p *program) serverRescue() *cobra.Command {
	var w waitFlags
	var confirmed bool
	cmd := &cobra.Command{
		Use: "rescue SERVER...", Short: "Boot into the rescue system and inspect the hardware",
		Long: `Boot servers into the rescue system and read their firmware, disks, network interfaces and UUID. Workloads
stop without warning; disks are not changed. The servers stay in the rescue system: log in with "server ssh", and leave
it with "server boot". In a terminal, unassigned servers need confirmation or --yes.`,
		Example: "  talos-manager server rescue worker-1 --wait", Args: expectArgs("SERVER..."),
		ValidArgsFunction: p.completeArgs(serverNames, true),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, servers []string) error {
			if err := p.checkServersExistAtTerminal(ctx, c, servers); err != nil {
				return err
			}
			if err := p.confirmStopUnassigned(ctx, c, servers, confirmed); err != nil {
				return err
			}
			return p.startOperations(ctx, c, servers, w, c.RescueServer)
		}),
	}
	cmd.Flags().BoolVarP(&confirmed, "yes", "y", false, "skip the confirmation prompt")
	w.addFlags(cmd)
	return cmd
}

// confirmStopUnassigned asks at a terminal before stopping servers that are in no cluster, because the manager does not know
// what runs on them.
func (p *program) confirmStopUnassigned(ctx context.Context, c *client.Client, servers []string, confirmed bool) error {
	if confirmed || !p.IsInteractive() {
		return nil
	}
	var unassigned []string
	for _, ref := range servers {
		s, err := c.Server(ctx, ref)
		if err != nil {
			return err
		}
		if s.Assignment == nil {
			unassigned = append(unassigned, s.Name)
		}
	}
	if len(unassigned) == 0 {
		return nil
	}
	return p.ConfirmYes(ctx, "Everything running on "+strings.Join(unassigned, ", ")+" stops without warning. Continue?")
}

func (p *program) serverInstall() *cobra.Command {
	var w waitFlags
	var dryRun, plan bool
	cmd := &cobra.Command{
		Use: "install SERVER...", Short: "Install Talos on servers and join them to their clusters",
		Long: `Install Talos on servers and join them to their clusters. This erases the install disk. By default, only
blank disks and the unused OS of a new Cloud server are overwritten; --disk-policy changes that. For any other disk, you
must confirm with its serial number, at the --wait prompt or with "operation approve".

The manager needs no public address. If servers cannot reach it, it pushes their machine configs.

--estimate shows the expected duration and delays: Hetzner allows 50 restarts per hour. --dry-run shows each server's
steps and scripts. Neither changes anything.`,
		Example: `  talos-manager server install control-plane-1 control-plane-2 control-plane-3 --wait
  talos-manager server install worker-7 --disk-policy wipe-ours --via-manager --wait --timeout 30m
  talos-manager server install worker-8 --dry-run
  talos-manager server install $(seq -f worker-%g 80) --estimate`,
		Args:              expectArgs("SERVER..."),
		ValidArgsFunction: p.completeArgs(serverNames, true),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, servers []string) error {
			o := requestFromFlags[client.InstallOptions](p.cmd)
			switch {
			case dryRun && plan:
				return &term.UsageError{Text: "server install: --estimate and --dry-run are mutually exclusive", Hint: "run them separately"}
			case plan:
				return p.planInstalls(ctx, c, client.InstallPlanRequest{Servers: servers, InstallOptions: o})
			case dryRun:
				return p.previewInstalls(ctx, c, servers, o)
			}
			if err := p.checkServersExistAtTerminal(ctx, c, servers); err != nil {
				return err
			}
			return p.startInstalls(ctx, c, servers, o, w)
		}),
	}
	cmd.Flags().String("boot", "", "method for the first boot: image (from the disk), "+
		"kexec (directly from the rescue system) or auto (kexec when few restarts are left); the default is image")
	completeFlagValues(cmd, "boot", client.BootImage, client.BootKexec, client.BootAuto)
	cmd.Flags().Bool("via-manager", false, "servers fetch the image from the manager, which downloads it once; needs HOST")
	addStructFlags(cmd, client.InstallOptions{})
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "only show the steps on each server, and print the scripts")
	cmd.Flags().BoolVar(&plan, "estimate", false, "only show the expected duration and delays")
	w.addFlags(cmd)
	return cmd
}

// startInstalls starts an install on each server, and prints the note on pushed configs once.
func (p *program) startInstalls(ctx context.Context, c *client.Client, servers []string, o client.InstallOptions, w waitFlags) error {
	noted := false
	return p.startOperations(ctx, c, servers, w, func(ctx context.Context, ref string) (client.Operation, error) {
		op, err := c.InstallServer(ctx, ref, o)
		if op.DeliveryNote != "" && !noted {
			noted = true
			p.Notef("%s", term.WrapText(op.DeliveryNote, term.MaxTextWidth))
		}
		return op, err
	})
}

// checkServersExist rejects unknown names before anything starts. A user who mistypes one name may also be wrong about the others.
func checkServersExist(ctx context.Context, c *client.Client, servers []string) error {
	var problems []error
	for _, ref := range servers {
		if _, err := c.Server(ctx, ref); err != nil {
			problems = append(problems, clierr.AddHint(err))
		}
	}
	return errors.Join(problems...)
}

// checkServersExistAtTerminal skips the check in scripts, which expect that one wrong name does not block the other servers.
func (p *program) checkServersExistAtTerminal(ctx context.Context, c *client.Client, servers []string) error {
	if !p.IsInteractive() {
		return nil
	}
	return checkServersExist(ctx, c, servers)
}

// startOperations calls start for each server or cluster and shows or follows the operations. A rejection does not keep the
// others from starting.
func (p *program) startOperations(ctx context.Context, c *client.Client, refs []string, w waitFlags, start func(context.Context, string) (client.Operation, error)) error {
	var started []progress.Operation
	var problems []error
	for _, ref := range refs {
		o, err := start(ctx, ref)
		if err != nil {
			problems = append(problems, clierr.AddHint(err))
			continue
		}
		started = append(started, progress.Operation{Operation: o})
	}
	if len(started) == 0 {
		return errors.Join(problems...)
	}
	return errors.Join(append(problems, p.awaitAndShow(ctx, c, started, w))...)
}

// continueOperation calls resume on an existing operation and follows only the new log lines.
func (p *program) continueOperation(ctx context.Context, c *client.Client, id string, w waitFlags, resume func(context.Context, string) (client.Operation, error)) error {
	seq, err := progress.LastLogSeq(ctx, c, id)
	if err != nil {
		return err
	}
	o, err := resume(ctx, id)
	if err != nil {
		return err
	}
	return p.awaitAndShow(ctx, c, []progress.Operation{{Operation: o, AfterSeq: seq}}, w)
}

// awaitAndShow prints the operations. With --wait it first follows them to their end.
func (p *program) awaitAndShow(ctx context.Context, c *client.Client, ops []progress.Operation, w waitFlags) error {
	if !w.wait {
		if p.Output == "table" {
			defer p.Notef("follow it: talos-manager operation logs %s --follow", ops[0].ID)
			if ops[0].Step == verb.ApprovalStep && ops[0].State == client.Pending && ops[0].AfterSeq == 0 {
				defer p.Notef("%s", progress.ApprovalHint(ops[0].ID))
			}
		}
		return p.showWatched(ops, w.single)
	}
	if w.timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadlineCause(ctx, cmp.Or(w.since, time.Now()).Add(w.timeout), &waitTimeoutError{w.timeout, ops})
		defer cancel()
	}
	problems := []error{p.watchOperations(ctx, c, ops)}
	for i := range ops {
		problems = append(problems, ops[i].Err())
		if p.Output == "table" {
			ops[i].Error, ops[i].Question = "", "" // they are printed once, at the end
		}
	}
	return errors.Join(append(problems, p.showWatched(ops, w.single))...)
}

// waitTimeoutError means that --timeout expired before the operations finished.
type waitTimeoutError struct {
	after time.Duration
	ops   []progress.Operation
}

func (e *waitTimeoutError) Error() string {
	if len(e.ops) == 1 {
		return fmt.Sprintf("%s %s has not finished after %s. It continues", e.ops[0].Kind, e.ops[0].Subject(), e.after)
	}
	return fmt.Sprintf("not all %d operations have finished after %s. They continue", len(e.ops), e.after)
}

func (p *program) showWatched(ops []progress.Operation, single bool) error {
	l := client.List[client.Operation]{Items: lists.Map(ops, func(w progress.Operation) client.Operation { return w.Operation })}
	if single {
		return p.showOperations(l, l.Items[0])
	}
	return p.showOperations(l, l)
}

// watchOperations follows operations to their end and shows the progress on stderr. It updates ops with their final state.
func (p *program) watchOperations(ctx context.Context, c *client.Client, ops []progress.Operation) error {
	view, ids := progress.NewView(p.Err), progress.IDs(ops)
	err := p.asker.FollowAndAsk(ctx, c, ids, func(ctx context.Context, onEvent func(client.Event)) error { return view.Follow(ctx, c, ops, onEvent) })
	if ctx.Err() != nil {
		if _, timedOut := errors.AsType[*waitTimeoutError](context.Cause(ctx)); !timedOut {
			fmt.Fprintf(p.Err, "the work continues; follow it: %s\n", progress.FollowCommand(ids))
		}
		return context.Cause(ctx)
	}
	return err
}
