package patches

import (
	"context"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig"
	"github.com/talos-manager/talos-manager/internal/redact"
)

// With makes the machine config of a server as it would be after a change. Nothing is written.
func (ls *Layers) With(ctx context.Context, s fleet.Server, c Change) (made Made, err error) {
	now, _, err := ls.Renderer.now(ctx)
	if err != nil {
		return made, err
	}
	t, err := ls.tryChange(ctx, now, c)
	if err != nil {
		return made, err
	}
	if made, err = t.after.compose(s); err == nil {
		made.YAML, err = t.after.render(ctx, ls.Renderer, made.Input)
	}
	return made, t.hideAll(err)
}

// Shown is a machine config for people who only look: without its secrets.
func Shown(made Made) ([]byte, error) {
	shown, err := machineconfig.Redact(made.YAML)
	return redact.Config(made.YAML, shown), err
}

// Putting has a patch say this text, and adds it at the end if there is none of its name.
func Putting(name, text string) Edit {
	return func(c *fleet.Contents) error {
		if i := c.PatchIndex(name); i >= 0 {
			c.Patches[i].Text, c.Patches[i].Off = text, false
			return nil
		}
		return Adding(fleet.Patch{Name: name, Text: text}, -1)(c)
	}
}

// Restore gives a config that somebody has changed as Shown has it its secrets again.
func Restore(edited, shown, config []byte) ([]byte, error) {
	return redact.Restore(edited, shown, config)
}
