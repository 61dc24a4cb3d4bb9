package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
)

func (p *program) serverEdit() *cobra.Command {
	var w waitFlags
	var e client.ConfigEdit
	var file string
	cmd := &cobra.Command{
		Use: "edit SERVER...", Short: "Edit machine configs in your editor",
		Long: `Open each server's machine config in $TALOS_EDITOR, $EDITOR or vi. After you confirm, your changes are saved
as the server's patch "edited" and applied to the node, as with "server apply".

Leave the [secret] placeholders unchanged. If the config is invalid, the editor reopens with the error. An unchanged or
empty file cancels the edit.

--file reads one server's complete machine config instead, like talosctl apply-config. It may contain the cluster's own
secrets, or [secret].`,
		Example: "  talos-manager server edit worker-1 --wait\n  EDITOR='code --wait' talos-manager server edit worker-1 worker-2 --dry-run\n  talos-manager server edit worker-1 -f worker-1.yaml --dry-run", Args: expectArgs("SERVER..."),
		ValidArgsFunction: p.completeArgs(serverNames, true),
	}
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, refs []string) error {
		options, err := p.optionsFromFlags(cmd, verb.ConfigApplyVerb())
		if err != nil {
			return err
		}
		if cmd.Flags().Changed("file") && file == "" {
			return &term.UsageError{Text: "server edit: --file needs a file name", Hint: "specify a file, or omit the flag to open an editor"}
		}
		if file != "" && len(refs) > 1 {
			return &term.UsageError{Text: "server edit: --file is for one server only", Hint: "a machine config contains its server's name and disk. For several servers, add a patch"}
		}
		if !e.DryRun && options["yes"] != true && !p.IsInteractive() {
			return &term.UsageError{Text: "server edit: confirmation required, but there is no terminal", Hint: "add --yes to confirm, or --dry-run"}
		}
		if err := checkServersExist(ctx, c, refs); err != nil {
			return err
		}

		var edits []pendingEdit
		for _, ref := range refs {
			var edit *pendingEdit
			if file != "" {
				edit, err = p.editFromFile(ctx, c, ref, file, e)
			} else {
				edit, err = p.editMachineConfig(ctx, c, ref, e)
			}
			if err != nil {
				return errors.Join(err, p.keepUnsavedEdits(edits...))
			}
			if edit != nil {
				edits = append(edits, *edit)
			}
		}
		if e.DryRun {
			return p.showEdits(ctx, c, edits, options)
		}
		return p.saveAndApplyEdits(ctx, c, edits, options, w)
	})

	p.addOptionFlags(cmd, verb.ConfigApplyVerb(), "patch", "as", "layer") // the patch is what the editor changes
	cmd.Flags().BoolVar(&e.DryRun, "dry-run", false, "only show the resulting patch")
	cmd.Flags().StringVarP(&file, "file", "f", "", "read the complete machine config from this file, or - for stdin, instead of an editor")
	cmd.Flags().StringVar(&e.Why, "reason", "", "reason to record in the history")
	addNextInstallFlag(cmd, &e.NextInstall)
	w.addFlags(cmd)
	return cmd
}

// editMachineConfig opens a server's machine config in the editor until it is valid or the user gives up. It saves nothing, and
// returns nil if there is no change.
func (p *program) editMachineConfig(ctx context.Context, c *client.Client, ref string, base client.ConfigEdit) (*pendingEdit, error) {
	s, err := c.Server(ctx, ref)
	if err != nil {
		return nil, err
	}
	m, err := c.MachineConfig(ctx, ref, false)
	if err != nil {
		return nil, err
	}
	f, err := os.CreateTemp("", s.Name+"-*.yaml")
	if err != nil {
		return nil, err
	}
	defer os.Remove(f.Name())
	if err := f.Close(); err != nil {
		return nil, err
	}

	e := pendingEdit{ConfigEdit: base, server: s}
	e.From, e.To, e.DryRun = m.YAML, m.YAML, true
	rejection := error(nil)
	for range maxEditAttempts {
		text, err := p.runEditor(f.Name(), editHeader(s.Name, rejection)+e.To)
		switch {
		case err != nil:
			return nil, err
		case strings.TrimSpace(text) == "" || strings.TrimSpace(text) == strings.TrimSpace(e.From):
			p.Notef("%s: no changes made", s.Name)
			return nil, nil
		case rejection != nil && strings.TrimSpace(text) == strings.TrimSpace(e.To):
			return nil, errors.Join(rejection, p.keepUnsavedEdits(e))
		}

		e.To = text
		if rejection = machineconfig.CheckConfigOrPatch([]byte(text)); rejection != nil {
			continue
		}
		result, err := c.EditMachineConfig(ctx, ref, e.ConfigEdit)
		if err == nil {
			e.patches = result.Items
			return &e, nil
		}
		if rejection = err; !clierr.HasKind(err, client.Invalid) {
			break
		}
	}
	return nil, errors.Join(rejection, p.keepUnsavedEdits(e))
}

// maxEditAttempts limits the attempts per server, because the editor may be a script that never succeeds.
const maxEditAttempts = 50

// describeTrial describes the config that a node is trying, its deadline, and how to keep or revert it.
func describeTrial(s client.Server) string {
	what := "another machine config"
	if s.Trial.Patch != "" {
		what = fmt.Sprintf("patch %s of %s", s.Trial.Patch, s.Trial.Layer)
	}
	return fmt.Sprintf("%s, until %s. To keep it: %s. To revert it now: %s",
		what, s.Trial.Until.Local().Format("15:04:05 MST"), fleet.Command("server keep", s.Arg()), fleet.Command("server revert", s.Arg()))
}

// editHeaderPrefix distinguishes our header lines from the config's own comments.
const editHeaderPrefix = "#: "

// editHeader returns the comment lines above the config in the editor, including the last error.
func editHeader(server string, rejection error) string {
	lines := []string{
		"Saved machine config of " + server + ". Save your changes and close the editor.",
		"Leave [secret] placeholders unchanged. An unchanged or empty file cancels the edit.",
	}
	if rejection != nil {
		why := append([]string{"", "Error:"}, strings.Split(strings.TrimSpace(term.StripControlChars(rejection.Error())), "\n")...)
		if hint := hintOf(rejection); hint != "" {
			why = append(why, strings.Split(term.StripControlChars(hint), "\n")...)
		}
		lines = append(lines, why...)
	}

	text := ""
	for _, line := range lines {
		text += strings.TrimRight(editHeaderPrefix+shiftLineNumber(line, rejection, len(lines)), " ") + "\n"
	}
	return text
}

// shiftLineNumber adjusts the error's line number in text to the line that the editor shows below the header.
func shiftLineNumber(text string, rejection error, headerLines int) string {
	locations := fleet.LocationsOf(rejection)
	if len(locations) == 0 {
		return text
	}
	line := locations[0].Line
	return strings.ReplaceAll(text, fmt.Sprintf("line %d", line), fmt.Sprintf("line %d", line+headerLines))
}

// runEditor lets the user edit text and returns the result without our header. A shell runs the editor, so it may have
// arguments, like `code --wait`. Ctrl-C is left to the editor.
func (p *program) runEditor(file, text string) (string, error) {
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		return "", err
	}
	editor := cmp.Or(os.Getenv("TALOS_EDITOR"), os.Getenv("EDITOR"), "vi")
	cmd := exec.Command("sh", "-c", editor+` "$1"`, "sh", file)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = p.In, p.Out, p.Err
	if err := cmd.Run(); err != nil {
		return "", &term.UsageError{Text: fmt.Sprintf("editor %s failed: %v. Nothing was changed", editor, err), Hint: "set another editor: EDITOR=nano"}
	}

	changed, err := os.ReadFile(file)
	var lines []string
	for line := range strings.Lines(string(changed)) {
		if !strings.HasPrefix(line, strings.TrimSpace(editHeaderPrefix)) {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, ""), err
}
