package cli

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/clierr"
	"github.com/talos-manager/talos-manager/internal/cli/term"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/fleet/verb"
)

// pendingEdit is a valid edit of a server's machine config that is not saved yet.
type pendingEdit struct {
	client.ConfigEdit
	server  client.Server
	patches []client.Patch // what it becomes
	file    string         // its source; "" for the editor
}

func (e pendingEdit) reachesNode() bool {
	return !e.NextInstall && e.server.State != "known" && e.server.State != "installing"
}

// command returns the words that make the edit again.
func (e pendingEdit) command() string {
	if e.file == "" {
		return "server edit"
	}
	return "server edit --file " + term.QuoteForShell(e.file)
}

// saveAndApplyEdits asks about all edits, and only then saves them and applies them to the nodes. options are those of the apply.
func (p *program) saveAndApplyEdits(ctx context.Context, c *client.Client, edits []pendingEdit, options map[string]any, w waitFlags) error {
	previews, err := previewEdits(ctx, c, edits, options)
	if err == nil && options["yes"] != true {
		err = p.confirmEach(ctx, c, verb.Server, previews)
	}
	if err != nil {
		return errors.Join(err, p.keepUnsavedEdits(edits...))
	}

	var nodes []string
	for i, e := range edits {
		e.DryRun = false
		if _, err := c.EditMachineConfig(ctx, e.server.ID, e.ConfigEdit); err != nil {
			return errors.Join(err, unappliedEditsError(nodes), p.keepUnsavedEdits(edits[i:]...))
		}
		if p.reportSavedEdit(e); e.reachesNode() {
			nodes = append(nodes, e.server.Arg())
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	if len(previews) > 0 {
		options["yes"] = true
	}
	if err = p.confirmAndStart(ctx, c, verb.ConfigApplyVerb(), nodes, options, w); err != nil {
		p.Notef("changes saved")
	}
	return err
}

// previewEdits returns what applying the edits would do to their nodes. It fails if any apply would be refused.
func previewEdits(ctx context.Context, c *client.Client, edits []pendingEdit, options map[string]any) (all []targetPreview, err error) {
	var problems []error
	for _, e := range edits {
		if !e.reachesNode() {
			continue
		}
		preview, err := c.PreviewEdit(ctx, e.server.ID, client.EditPreview{Edit: e.ConfigEdit, Options: options})
		if clierr.IsMissingRoute(err) { // an earlier release does not know what the node would do
			preview, err = client.OperationPreview{Question: "Save the change, and apply it to " + e.server.Name + "? It may reboot.", Answer: e.server.Name}, nil
		}
		for i, q := range preview.Problems { // an apply alone would lack the edit, which is not saved
			preview.Problems[i].Hint = strings.ReplaceAll(q.Hint, " server apply ", " "+e.command()+" ")
		}
		all, problems = append(all, targetPreview{e.server.ID, preview}), append(problems, clierr.OfPreview(preview, err))
	}
	return all, errors.Join(problems...)
}

// showEdits prints the patches that the edits become, and fails as saveAndApplyEdits would.
func (p *program) showEdits(ctx context.Context, c *client.Client, edits []pendingEdit, options map[string]any) error {
	for _, e := range edits {
		for _, patch := range e.patches {
			fmt.Fprintf(p.Out, "# patch %s of server/%s\n%s", patch.Name, e.server.Name, term.StripControlChars(patch.Text))
		}
	}
	_, err := previewEdits(ctx, c, edits, options)
	return err
}

func (p *program) reportSavedEdit(e pendingEdit) {
	name := e.server.Name
	if len(e.patches) == 0 {
		p.Notef("%s: this machine config needs no \"edited\" patch", name)
	} else {
		p.Notef("%s: saved as patch edited of server/%s", name, name)
	}
	switch {
	case e.server.State == "known" || e.server.State == "installing":
		p.Notef("%s is not running Talos yet: it gets this config when it is installed", name)
	case e.NextInstall:
		p.Notef("%s keeps its current config until its next install", name)
	}
}

// keepUnsavedEdits leaves each text in a file, so that the user's work is not lost.
func (p *program) keepUnsavedEdits(edits ...pendingEdit) error {
	for _, e := range edits {
		if e.file != "" { // the user has it, and it may hold secrets
			continue
		}
		f, err := os.CreateTemp("", e.server.Name+"-*.yaml")
		if err != nil {
			return err
		}
		_, err = f.WriteString(e.To)
		if err := errors.Join(err, f.Close()); err != nil {
			return err
		}
		p.Notef("%s: nothing was saved. Your edits are in %s", e.server.Name, f.Name())
	}
	return nil
}

// unappliedEditsError explains how to apply edits that were saved for nodes. It returns nil if there are none.
func unappliedEditsError(nodes []string) error {
	if len(nodes) == 0 {
		return nil
	}
	return fleet.Errorf(fleet.Refused, "your changes to %s are saved, but not applied", strings.Join(nodes, ", ")).
		WithHint("%s", fleet.Command("server apply", strings.Join(nodes, " ")))
}
