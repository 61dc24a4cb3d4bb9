package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/progress"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

func (p *program) operationRetry() *cobra.Command {
	var w waitFlags
	var alike bool
	cmd := &cobra.Command{
		Use: "retry OPERATION...", Short: "Retry failed or cancelled operations",
		Long: `Resume failed or cancelled operations. Steps that are safe to repeat may run again. --similar also retries
all others that failed for the same reason. If one is refused, the rest continue. No operation starts twice.`,
		Example: "  talos-manager operation retry ID --wait\n  talos-manager operation retry ID --similar", Args: expectArgs("OPERATION..."),
		ValidArgsFunction: p.completeArgs(operationIDs(client.Failed, client.Cancelled), true),
	}
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
		change := requestFromFlags[client.RetryChange](cmd)
		if len(args) == 1 && !alike {
			w.single = true
			return p.continueOperation(ctx, c, args[0], w, func(ctx context.Context, id string) (client.Operation, error) {
				return c.RetryOperationWith(ctx, id, change)
			})
		}
		return p.continueOperations(ctx, c, args, alike, w, func(ctx context.Context, ids []string) (client.List[client.Outcome], error) {
			return c.RetryOperations(ctx, change, ids...)
		})
	})
	addStructFlags(cmd, client.RetryChange{})
	cmd.Flags().BoolVar(&alike, "similar", false, "also retry operations that failed for the same reason")
	w.addFlags(cmd)

	return cmd
}

func (p *program) operationApprove() *cobra.Command {
	var w waitFlags
	var alike, alone bool
	var answer, reason string
	cmd := &cobra.Command{
		Use: "approve OPERATION...", Short: "Approve operations, or answer their prompts",
		Long: `Approve an operation, or provide the input that it needs. Without --answer, the command prompts you.

Two answers lose no data, so they work for several operations: "smallest" installs each server on its smallest disk, if
that is blank; "hide" hides old systems on other disks. To erase a disk, answer with its serial number.

You cannot approve your own request, even with a token. If no approver is available, override the approval with
--break-glass and --reason. All other users are notified immediately.`,
		Example: "  talos-manager operation approve ID\n  talos-manager operation approve ID --answer S64GNX0T\n  talos-manager operation approve ID --similar --answer smallest\n" +
			"  talos-manager operation approve ID --break-glass --reason 'the disk is failing, Ben is unreachable'",
		Args: expectArgs("OPERATION..."), ValidArgsFunction: p.completeArgs(operationIDs(client.Asking), true),
		RunE: p.withClient(func(ctx context.Context, c *client.Client, args []string) error {
			switch {
			case alone && (alike || answer != ""), !alone && reason != "":
				return &term.UsageError{Text: "operation approve: --break-glass and --reason must be used together, without --answer or --similar", Hint: "pass only --break-glass and --reason, or neither"}
			case alone:
				return p.continueAlone(ctx, c, args, reason, w)
			case len(args) > 1 || alike:
				if answer == "" {
					return p.missingAnswerError(ctx, c, args[0])
				}
				return p.continueOperations(ctx, c, args, alike, w, func(ctx context.Context, ids []string) (client.List[client.Outcome], error) {
					return c.ApproveOperations(ctx, answer, ids...)
				})
			}
			if answer == "" {
				var err error
				if answer, err = p.promptForAnswer(ctx, c, args[0]); err != nil {
					return err
				}
			}
			w.single = true
			return p.continueOperation(ctx, c, args[0], w, func(ctx context.Context, id string) (client.Operation, error) {
				return c.ApproveOperation(ctx, id, answer)
			})
		}),
	}
	cmd.Flags().StringVar(&answer, "answer", "", "the answer; the prompt lists the valid ones")
	p.completeFromOperation(cmd, "answer", acceptedAnswers)
	cmd.Flags().BoolVar(&alike, "similar", false, "also answer operations with the same prompt")
	cmd.Flags().BoolVar(&alone, "break-glass", false, "override the approval; requires --reason")
	cmd.Flags().StringVar(&reason, "reason", "", "with --break-glass: why it cannot wait; visible to all other users")
	w.addFlags(cmd)
	return cmd
}

// missingAnswerError explains that several questions need --answer, and suggests an answer that fits all of them.
func (p *program) missingAnswerError(ctx context.Context, c *client.Client, id string) error {
	o, err := c.Operation(ctx, id)
	if err != nil {
		return err
	}
	u := &term.UsageError{Text: "operation approve: --answer is missing", Hint: "talos-manager operation show " + id}
	if o.Asked != nil && o.Asked.Shared != "" {
		u.Text += fmt.Sprintf("; %q answers this prompt without data loss: %s", o.Asked.Shared, o.Question)
		u.Hint = p.commandLineWith("--answer", o.Asked.Shared)
	} else if o.State == client.Asking {
		u.Text += "; answer this prompt individually: " + o.Question
	}
	return u
}

// continueOperations calls resume on several operations. includeSimilar adds all operations that stopped in the same way.
func (p *program) continueOperations(ctx context.Context, c *client.Client, ids []string, includeSimilar bool, w waitFlags, resume func(context.Context, []string) (client.List[client.Outcome], error)) error {
	if includeSimilar {
		for _, id := range slices.Clone(ids) {
			l, err := c.OperationsAlike(ctx, id)
			if err != nil {
				return err
			}
			ids = append(ids, lists.Map(l.Items, func(o client.Operation) string { return o.ID })...)
		}
	}

	lastSeq := map[string]int64{}
	for _, id := range ids {
		if _, known := lastSeq[id]; known || !w.wait {
			continue
		}
		seq, err := progress.LastLogSeq(ctx, c, id)
		if err != nil {
			return err
		}
		lastSeq[id] = seq
	}

	all, err := resume(ctx, ids)
	if err != nil {
		return err
	}
	var resumed []progress.Operation
	var problems []error
	for _, o := range all.Items {
		if o.Error == nil {
			resumed = append(resumed, progress.Operation{Operation: o.Operation, AfterSeq: lastSeq[o.Operation.ID]})
			continue
		}
		if name := o.Operation.Subject(); !strings.Contains(o.Error.Message, name) {
			o.Error.Message = name + ": " + o.Error.Message
		}
		problems = append(problems, clierr.AddHint(o.Error))
	}

	if len(resumed) == 0 {
		return errors.Join(problems...)
	}
	return errors.Join(append(problems, p.awaitAndShow(ctx, c, resumed, w))...)
}
