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
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/verb"
)

func (p *program) serverEdit() *cobra.Command {
	var w waitFlags
	var e client.ConfigEdit
	cmd := &cobra.Command{
		Use: "edit SERVER...", Short: "Change the machine configs of servers in your editor",
		Long: `Open the machine config of each server in your editor: $TALOS_EDITOR, else $EDITOR, else vi. What you change is kept as the patch
"edited" of this server. Then its node gets the new config, as with server apply.

[secret] hides a secret: leave it as it is. If your text is wrong, the editor opens again and says why. If you change nothing, or empty
the file, nothing happens.`,
		Example: "  talos-manager server edit worker-1 --wait\n  EDITOR='code --wait' talos-manager server edit worker-1 worker-2 --dry-run", Args: expectArgs("SERVER..."),
		ValidArgsFunction: p.completeArgs(serverNames, true),
	}
	cmd.RunE = p.withClient(func(ctx context.Context, c *client.Client, refs []string) error {
		options, err := p.optionsFromFlags(cmd, verb.ConfigApplyVerb())
		if err != nil {
			return err
		}
		if !e.DryRun && options["yes"] != true && !p.isInteractive() {
			return &usageError{text: "server edit: there is no terminal to confirm the changes to the nodes", hint: "add --yes, or --dry-run"}
		}
		if err := checkServersExist(ctx, c, refs); err != nil {
			return err
		}

		nodes := []string{}
		for _, ref := range refs {
			node, err := p.editMachineConfig(ctx, c, ref, e)
			if err != nil {
				return errors.Join(err, unappliedEditsError(nodes))
			}
			if node != "" {
				nodes = append(nodes, node)
			}
		}
		if len(nodes) == 0 {
			return nil
		}
		if err := p.confirmAndStart(ctx, c, verb.ConfigApplyVerb(), nodes, options, w); err != nil {
			p.notef("your changes are saved")
			return err
		}
		return nil
	})

	p.addOptionFlags(cmd, verb.ConfigApplyVerb(), "patch", "as", "layer") // the patch is what the editor changes
	addDryRunFlag(cmd, &e.DryRun, "only show the patch that your change becomes (or --plan)")
	cmd.Flags().StringVar(&e.Why, "why", "", "reason, for the history")
	addNextInstallFlag(cmd, &e.NextInstall)
	w.addFlags(cmd)
	return cmd
}

// unappliedEditsError explains how to apply edits that were saved for nodes. It returns nil if there are none.
func unappliedEditsError(nodes []string) error {
	if len(nodes) == 0 {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "what you changed for %s is saved, but not applied", strings.Join(nodes, ", ")).
		WithHint("%s", fleet.Command("server apply", strings.Join(nodes, " ")))
}

// editMachineConfig opens a server's machine config in the editor until it is valid or the user gives up. It returns the name of
// the node to apply it to, or "" if there is no node or no change.
func (p *program) editMachineConfig(ctx context.Context, c *client.Client, ref string, e client.ConfigEdit) (node string, err error) {
	s, err := c.Server(ctx, ref)
	if err != nil {
		return "", err
	}
	m, err := c.MachineConfig(ctx, ref, false)
	if err != nil {
		return "", err
	}
	f, err := os.CreateTemp("", s.Name+"-*.yaml")
	if err != nil {
		return "", err
	}
	file := f.Name()
	if err := f.Close(); err != nil {
		return "", err
	}

	e.From, e.To = m.YAML, m.YAML
	rejection := error(nil)
	for range maxEditAttempts {
		text, err := p.runEditor(file, editHeader(s.Name, rejection)+e.To)
		if err != nil {
			return "", errors.Join(err, os.Remove(file))
		}
		switch {
		case strings.TrimSpace(text) == "" || strings.TrimSpace(text) == strings.TrimSpace(e.From):
			p.notef("%s: you changed nothing", s.Name)
			return "", os.Remove(file)
		case rejection != nil && strings.TrimSpace(text) == strings.TrimSpace(e.To):
			return "", errors.Join(rejection, p.saveRejectedEdit(s.Name, file, text))
		}

		e.To = text
		if rejection = machineconfig.CheckConfigOrPatch([]byte(text)); rejection != nil {
			continue
		}
		result, err := c.EditMachineConfig(ctx, ref, e)
		if err == nil {
			return p.reportEdit(s, result.Items, e), os.Remove(file)
		}
		if apiErr, ok := errors.AsType[*client.Error](err); !ok || apiErr.Kind != client.Invalid {
			return "", errors.Join(err, p.saveRejectedEdit(s.Name, file, text))
		}
		rejection = err
	}
	return "", errors.Join(rejection, p.saveRejectedEdit(s.Name, file, e.To))
}

// saveRejectedEdit leaves the rejected text in file, without our header, so that the error's line numbers match.
func (p *program) saveRejectedEdit(server, file, text string) error {
	p.notef("%s: nothing was saved. Your text is in %s", server, file)
	return os.WriteFile(file, []byte(text), 0o600)
}

// maxEditAttempts limits the attempts per server, because the editor may be a script that never succeeds.
const maxEditAttempts = 50

// reportEdit prints the result of an edit. It returns the node to apply it to, or "".
func (p *program) reportEdit(s client.Server, patches []client.Patch, e client.ConfigEdit) (node string) {
	if e.DryRun {
		for _, patch := range patches {
			fmt.Fprintf(p.out, "# patch %s of server/%s\n%s", patch.Name, s.Name, stripControlChars(patch.Text))
		}
		return ""
	}
	p.notef("%s: saved as patch edited of server/%s", s.Name, s.Name)
	if s.State == "known" || s.State == "installing" {
		p.notef("%s runs no Talos yet: it gets this config with its install", s.Name)
		return ""
	}
	if e.NextInstall {
		p.notef("%s keeps the config that it has until its next install", s.Name)
		return ""
	}
	return s.Arg()
}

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
		why := append([]string{"", "This is wrong:"}, strings.Split(strings.TrimSpace(stripControlChars(rejection.Error())), "\n")...)
		if hint := hintOf(rejection); hint != "" {
			why = append(why, strings.Split(stripControlChars(hint), "\n")...)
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
	cmd.Stdin, cmd.Stdout, cmd.Stderr = p.in, p.out, p.err
	if err := cmd.Run(); err != nil {
		return "", &usageError{text: fmt.Sprintf("the editor %s ended with: %v. Nothing was changed", editor, err), hint: "name another: EDITOR=nano"}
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
