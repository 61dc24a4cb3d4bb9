package cli

import (
	"context"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/cli/term"
)

// editFromFile returns the edit that makes a server's machine config equal to a file, as talosctl apply-config does. It saves
// nothing. A file that equals the settings is an edit too, because the node may not run them yet.
func (p *program) editFromFile(ctx context.Context, c *client.Client, ref, file string, base client.ConfigEdit) (*pendingEdit, error) {
	text, err := p.readCheckedConfig(file)
	if err != nil {
		return nil, err
	}
	if len(text) == 0 {
		return nil, &term.UsageError{Text: "--file: the file is empty", Hint: "pass the complete machine config"}
	}
	s, err := c.Server(ctx, ref)
	if err != nil {
		return nil, err
	}
	m, err := c.MachineConfig(ctx, s.ID, false)
	if err != nil {
		return nil, err
	}

	e := pendingEdit{ConfigEdit: base, server: s, file: file}
	e.From, e.To, e.DryRun = m.YAML, string(text), true
	result, err := c.EditMachineConfig(ctx, s.ID, e.ConfigEdit)
	e.patches = result.Items
	return &e, err
}
