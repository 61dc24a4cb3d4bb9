package patches

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/machineconfig/redact"
)

// RenderWithChange renders a server's machine config after a change, without saving it.
func (ls *Layers) RenderWithChange(ctx context.Context, s fleet.Server, c Change) (cfg ServerConfig, err error) {
	snap, _, err := ls.Renderer.currentSnapshot(ctx)
	if err != nil {
		return cfg, err
	}
	t, err := ls.trialForChange(ctx, snap, c)
	if err != nil {
		return cfg, err
	}
	if cfg, err = t.after.collectInput(s); err == nil {
		cfg.YAML, err = t.after.render(ctx, ls.Renderer, cfg.Input)
	}
	return cfg, t.redactErrorAll(err)
}

// RedactedYAML returns a machine config without its secrets, for display.
func RedactedYAML(cfg ServerConfig) ([]byte, error) {
	redacted, err := machineconfig.Redact(cfg.YAML)
	return redact.Config(cfg.YAML, redacted, cfg.Input.Variables), err
}

// PutPatchEdit sets the text of a patch and enables it. It appends the patch if it does not exist.
func PutPatchEdit(name, text string) Edit {
	return func(c *fleet.Contents) error {
		if i := c.PatchIndex(name); i >= 0 {
			c.Patches[i].Text, c.Patches[i].Off = text, false
			return nil
		}
		return AddPatchEdit(fleet.Patch{Name: name, Text: text}, -1)(c)
	}
}

// RestoreSecrets puts the secrets of config back into an edited copy of shown, its RedactedYAML.
func RestoreSecrets(edited, redacted, config []byte) ([]byte, error) {
	return redact.Restore(edited, redacted, config)
}
