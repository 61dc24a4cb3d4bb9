package rails

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
	"github.com/talos-manager/talos-manager/internal/machineconfig/modernise"
)

var (
	variableStart = regexp.MustCompile(`\$\{((hostname|private_ip|public_ip|vlan|bootstrap_disk_wwid)\})?`)
	documentStart = regexp.MustCompile(`(?m)^---[ \t]*(#.*)?$\n?`)
	documentKind  = regexp.MustCompile(`(?m)^\{?\s?"?kind"?\s*:`)
)

// convertPatch returns the patches that have the same effect as a text had in the application. That replaced only five variables,
// and sent nodes only the first document of a machine config. So documents with a kind get a patch that is off.
func convertPatch(name string, role fleet.Role, text string) (patches []fleetfile.Patch) {
	text = variableStart.ReplaceAllStringFunc(strings.ReplaceAll(text, "\r\n", "\n"), func(ref string) string {
		if ref == "${" {
			return "$${"
		}
		return ref
	})

	var used, unused []string
	for _, doc := range documentStart.Split(text, -1) {
		switch doc = strings.TrimRight(doc, "\n") + "\n"; {
		case documentKind.MatchString(doc):
			unused = append(unused, doc)
		case !modernise.IsBlank(doc):
			used = append(used, doc)
		}
	}

	if len(used) > 0 {
		patches = append(patches, fleetfile.Patch{Name: name, Role: string(role), Patch: fleetfile.YAML(strings.Join(used, "---\n"))})
	}
	if len(unused) > 0 {
		patches = append(patches, fleetfile.Patch{Name: name + "-documents", Role: string(role), Off: true, Patch: fleetfile.YAML(strings.Join(unused, "---\n"))})
	}
	return patches
}

// rewritePatches gives patches the form of a Talos version, where that is proven to do the same. It describes what it has changed.
func rewritePatches(patches []fleetfile.Patch, version string) (out []fleetfile.Patch, changes []string) {
	for _, p := range patches {
		r, err := modernise.Rewrite(string(p.Patch), version, modernise.Options{Role: fleet.Role(p.Role), Installed: true})
		if p.Off || err != nil || !r.Changed || r.Proof.Verdict != modernise.Equal && r.Proof.Verdict != modernise.EqualOlder {
			out = append(out, p)
			continue
		}

		text := fmt.Sprintf("patch %s is migrated for Talos %s", p.Name, version)
		if moved := slices.Concat(r.Schematic.Extensions, r.Schematic.KernelArguments); len(moved) > 0 {
			text += "; this now belongs in a schematic: " + strings.Join(moved, ", ")
		}
		changes = append(changes, text)

		for _, part := range []fleetfile.Patch{
			{Name: p.Name, Role: p.Role, Patch: fleetfile.YAML(r.Text)},
			{Name: p.Name + "-control-plane", Role: string(fleet.ControlPlane), Patch: fleetfile.YAML(r.ControlPlane)},
		} {
			if !modernise.IsBlank(string(part.Patch)) {
				out = append(out, part)
			}
		}
	}
	return out, changes
}
