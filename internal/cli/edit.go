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
		Use: "edit SERVER...", Short: "Change the machine configs of servers in your editor",
		Long: `Open the machine config of each server in your editor: $TALOS_EDITOR, else $EDITOR, else vi. What you change is kept as the patch
"edited" of this server. Then its node gets the new config, as with server apply. Nothing is saved before you confirm that.

[secret] hides a secret: leave it as it is. If your text is wrong, the editor opens again and says why. If you change nothing, or empty
the file, nothing happens.

--file takes the whole machine config of one server in place of the editor, like talosctl apply-config. It may hold the cluster's own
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
			return &term.UsageError{Text: "server edit: --file names no file", Hint: "name one, or leave the flag out to open an editor"}
		}
		if file != "" && len(refs) > 1 {
			return &term.UsageError{Text: "server edit: --file is for one server only", Hint: "a machine config has the name and the disk of its server. For several, save a patch"}
		}
		if !e.DryRun && options["yes"] != true && !p.IsInteractive() {
			return &term.UsageError{Text: "server edit: there is no terminal to confirm the changes to the nodes", Hint: "add --yes, or --dry-run"}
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
	cmd.Flags().BoolVar(&e.DryRun, "dry-run", false, "only show the patch that your change becomes")
	cmd.Flags().StringVarP(&file, "file", "f", "", "file with the whole machine config, or - for stdin; no editor opens")
	cmd.Flags().StringVar(&e.Why, "reason", "", "reason, for the history")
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
			p.Notef("%s: you changed nothing", s.Name)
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
	return fmt.Sprintf("%s, until %s. To keep it: %s. To take it back now: %s",
		what, s.Trial.Until.Local().Format("15:04:05 MST"), fleet.Command("server keep", s.Arg()), fleet.Command("server revert", s.Arg()))
}

// editHeaderPrefix distinguishes our header lines from the config's own comments.
const editHeaderPrefix = "#: "

// editHeader returns the comment lines above the config in the editor, including the last error.
func editHeader(server string, rejection error) string {
	lines := []string{
		"Machine config of " + server + ", as the settings make it. Save your changes and close the editor.",
		"[secret] hides a secret: leave it as it is. To stop, change nothing, or empty the file.",
	}
	if rejection != nil {
		why := append([]string{"", "This is wrong:"}, strings.Split(strings.TrimSpace(term.StripControlChars(rejection.Error())), "\n")...)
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
		return "", &term.UsageError{Text: fmt.Sprintf("the editor %s ended with: %v. Nothing was changed", editor, err), Hint: "name another: EDITOR=nano"}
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
