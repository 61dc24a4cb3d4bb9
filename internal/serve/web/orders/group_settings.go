package orders

import (
	"cmp"
	"context"
	"net/url"
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/serve/web/page"
)

// wasPrefix names the hidden copy of a setting. Only edited settings are sent, so that saving the form undoes neither
// another user's change nor a member's own config.
const wasPrefix = "was-"

var settingsFields = []string{"config", "schematic", "labels", "taints"}

func (s *Site) loadSettingsOptions(ctx context.Context, d *groupData) error {
	configs, configsErr := s.ConfigOptions(ctx)
	schematics, schematicsErr := s.SchematicOptions(ctx)
	first := []page.Option{{Name: "Cluster default"}}
	byName := func(o page.Option) page.Option { return page.Option{Value: o.Name, Name: o.Name} }
	d.Configs, d.Schematics = page.BuildOptions(first, configs, byName), page.BuildOptions(first, schematics, byName)
	return cmp.Or(configsErr, schematicsErr)
}

func proposeSettings(form url.Values, g client.WorkerGroup) {
	form.Set("config", g.Config)
	form.Set("schematic", g.Schematic)
	form.Set("labels", fleet.FormatLabels(g.Labels))
	form.Set("taints", strings.Join(g.Taints, ","))
	for _, name := range settingsFields {
		form.Set(wasPrefix+name, form.Get(name))
	}
}

func parseSettings(form url.Values, change *client.WorkerGroupChange) error {
	isEdited := func(name string) bool { return form.Get(name) != form.Get(wasPrefix+name) }
	if isEdited("config") {
		change.Config = new(form.Get("config"))
	}
	if isEdited("schematic") {
		change.Schematic = new(form.Get("schematic"))
	}
	if isEdited("labels") {
		labels, err := fleet.ParseLabels(form.Get("labels"))
		if err != nil {
			return page.AtField("labels", err)
		}
		change.Labels = &labels
	}
	if isEdited("taints") {
		change.Taints = new(fleet.SplitList(form.Get("taints"), ","))
		for _, text := range *change.Taints {
			if _, err := fleet.ParseTaint(text); err != nil {
				return page.AtField("taints", err)
			}
		}
	}
	return nil
}

// input returns a field of the form with its current value.
func (d groupData) input(name, label, hint string, options ...page.Option) page.Field {
	return page.Field{Form: groupForm, Name: name, Label: label, Hint: hint, Value: d.Values.Get(name), Options: options}
}
