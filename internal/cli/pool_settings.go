package cli

import (
	"cmp"
	"context"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/base/lists"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// poolSettingsFlags holds the flags for what a node pool gives its members.
type poolSettingsFlags struct {
	config, schematic    string
	labels, removeLabels []string
	taints, removeTaints []string
}

func (w *workersCommand) addSettingsFlags(cmd *cobra.Command) {
	f, s := cmd.Flags(), &w.settings
	f.StringVar(&s.config, "config", "", `config of all members; "" for the cluster's`)
	f.StringVar(&s.schematic, "schematic", "", `schematic of all members; "" for the cluster's`)
	f.StringSliceVar(&s.labels, "label", nil, "node label to set, as KEY=VALUE (repeatable)")
	f.StringSliceVar(&s.taints, "taint", nil, "taint to set, as KEY=VALUE:EFFECT or KEY:EFFECT (repeatable)")
	f.StringSliceVar(&s.removeLabels, "remove-label", nil, "KEY of a label to remove (repeatable)")
	f.StringSliceVar(&s.removeTaints, "remove-taint", nil, "KEY of a taint to remove (repeatable)")
	w.completeFlag(cmd, "config", configNames)
	w.completeFlag(cmd, "schematic", schematicNames)
}

// readSettingsFlags adds the flags to the change. The API replaces labels and taints, so they are merged here.
func (w *workersCommand) readSettingsFlags(ctx context.Context, c *client.Client, cluster string) error {
	s := w.settings
	if w.cmd.Flags().Changed("config") {
		w.change.Config = &s.config
	}
	if w.cmd.Flags().Changed("schematic") {
		w.change.Schematic = &s.schematic
	}
	g, err := w.findGroup(ctx, c, cluster)
	if err != nil && fleet.KindOf(err) != fleet.NotFound {
		return err
	}
	if w.change.Labels, err = s.mergeLabels(g.Labels); err != nil {
		return err
	}
	w.change.Taints, err = s.mergeTaints(g.Taints)
	return err
}

// mergeLabels returns nil if no flag changes the labels.
func (s poolSettingsFlags) mergeLabels(current map[string]string) (*map[string]string, error) {
	labels, err := fleet.ParseLabels(strings.Join(s.labels, ","))
	if err != nil || len(labels)+len(s.removeLabels) == 0 {
		return nil, err
	}
	for key, value := range current {
		if _, isSet := labels[key]; !isSet && !slices.Contains(s.removeLabels, key) {
			labels[key] = value
		}
	}
	return &labels, checkPoolHasKeys("label", slices.Sorted(maps.Keys(current)), s.removeLabels)
}

// mergeTaints returns nil if no flag changes the taints. Of two with the same key and effect, the manager keeps the last.
func (s poolSettingsFlags) mergeTaints(current []string) (*[]string, error) {
	old, err := fleet.ParseTaints(strings.Join(current, ","))
	if err != nil || len(s.taints)+len(s.removeTaints) == 0 {
		return nil, err
	}
	kept := lists.Filter(old, func(t fleet.Taint) bool { return !slices.Contains(s.removeTaints, t.Key) })
	keys := lists.Map(old, func(t fleet.Taint) string { return t.Key })
	return new(append(lists.Map(kept, fleet.Taint.String), s.taints...)), checkPoolHasKeys("taint", keys, s.removeTaints)
}

func checkPoolHasKeys(kind string, keys, wanted []string) error {
	for _, key := range wanted {
		if !slices.Contains(keys, key) {
			return fleet.Errorf(fleet.Invalid, "the node pool has no %s with the key %q", kind, key).
				WithHint("it has %s", cmp.Or(strings.Join(keys, ", "), "none"))
		}
	}
	return nil
}

func writePoolSettings(w io.Writer, g client.WorkerGroup) {
	for _, row := range []struct{ name, value string }{
		{"Config", g.Config},
		{"Schematic", g.Schematic},
		{"Labels", fleet.FormatLabels(g.Labels)},
		{"Taints", strings.Join(g.Taints, ",")},
		{"To replace", strings.Join(g.Replacing, ", ")},
	} {
		if row.value != "" {
			writeIndented(w, "", row.name+": "+row.value)
		}
	}
}
