package patches

import (
	"maps"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
)

// summarizeChanges describes the changes to a layer in one line for the audit log. It includes names but never values.
func summarizeChanges(old, c fleet.Contents) string {
	var all []string
	for _, p := range c.Patches {
		i := old.PatchIndex(p.Name)
		if i < 0 {
			all = append(all, "patch "+p.Name+" added")
			continue
		}
		if summary := summarizePatchChange(old.Patches[i], p); summary != "" {
			all = append(all, "patch "+p.Name+" "+summary)
		}
	}

	for _, p := range old.Patches {
		if c.PatchIndex(p.Name) < 0 {
			all = append(all, "patch "+p.Name+" removed")
		}
	}

	if isReordered(old, c) {
		all = append(all, "patches reordered")
	}
	names := maps.Clone(old.Variables)
	if names == nil {
		names = map[string]string{}
	}

	maps.Copy(names, c.Variables)
	for _, name := range slices.Sorted(maps.Keys(names)) {
		oldValue, inOld := old.Variables[name]
		newValue, inNew := c.Variables[name]
		switch {
		case !inNew:
			all = append(all, "variable "+name+" unset")
		case !inOld:
			all = append(all, "variable "+name+" set")
		case oldValue != newValue:
			all = append(all, "variable "+name+" changed")
		}
	}

	for _, f := range []struct{ name, oldValue, newValue string }{
		{"installer image", old.InstallImage, c.InstallImage},
		{"Kubernetes version", old.KubernetesVersion, c.KubernetesVersion},
		{"KubeSpan", onOff(old.KubeSpan), onOff(c.KubeSpan)},
	} {
		if f.oldValue != f.newValue {
			all = append(all, f.name+" changed")
		}
	}

	return strings.Join(all, ", ")
}

func onOff(on bool) string {
	if on {
		return "on"
	}
	return "off"
}

func summarizePatchChange(old, p fleet.Patch) string {
	var all []string
	if old.Text != p.Text {
		all = append(all, "changed")
	}
	if old.Role != p.Role || old.Architecture != p.Architecture || old.Provider != p.Provider {
		all = append(all, "retargeted")
	}
	if old.Off != p.Off {
		all = append(all, map[bool]string{false: "enabled", true: "disabled"}[p.Off])
	}
	return strings.Join(all, " and ")
}

// isReordered reports whether the patches in both old and c are in a different order.
func isReordered(old, c fleet.Contents) bool {
	names := func(layer, other fleet.Contents) (all []string) {
		for _, p := range layer.Patches {
			if other.PatchIndex(p.Name) >= 0 {
				all = append(all, p.Name)
			}
		}
		return all
	}
	return !slices.Equal(names(old, c), names(c, old))
}
