package machineconfig

import (
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/incoming"
	"github.com/talos-manager/talos-manager/internal/machineconfig/parse"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// diagnoseRejectedText replaces the library's error for a config or patch with an error that has a position and a hint. The
// library's message may quote secrets from the text.
func diagnoseRejectedText(cause error, text string) error {
	if err := CheckFileType([]byte(text)); err != nil {
		return err
	}
	docs, err := parseYAML(text)
	switch {
	case err != nil:
		return err
	case len(docs) == 0:
		return fleet.Errorf(fleet.Invalid, "it is empty").WithHint("a machine config starts with version: v1alpha1, or with apiVersion and kind")
	}
	if err := checkPatchFormat(docs); err != nil {
		return err
	}
	if docs[0].Kind == yaml.SequenceNode {
		_, err := parseJSONPatch(docs[0])
		return errorOrStrippedCause(err, cause)
	}
	return firstFatalFinding(schema.Lint([]byte(text), NewestTalos()), diagnoseLoadError(cause, text, docs))
}

func errorOrStrippedCause(err, cause error) error {
	if err == nil {
		return fleet.Errorf(fleet.Invalid, "%s", stripYAMLValues(cause.Error()))
	}
	return err
}

// CheckFileType rejects new text that exceeds a limit, or is a file of another tool.
func CheckFileType(text []byte) error {
	if err := CheckLimits(string(text)); err != nil {
		return err
	}
	return incoming.CheckConfigFileType(text)
}

// CheckConfigOrPatch rejects text that is neither a machine config nor a patch: invalid YAML, a document unknown to Talos, or a file of
// another tool.
func CheckConfigOrPatch(text []byte) error {
	if err := CheckFileType(text); err != nil {
		return err
	}
	docs, err := parseYAML(string(text))
	if err != nil {
		return err
	}
	for _, d := range docs {
		known := func(key string) bool { return yamlnode.Get(d, key) != nil }
		if d.Kind == yaml.MappingNode && !known("kind") && !slices.ContainsFunc(v1alpha1Keys(), known) {
			return errorAtNode(d, "", "the document has no kind, machine: or cluster:").WithHint("%s", missingKindHint)
		}
	}
	return nil
}

const missingKindHint = "start it with apiVersion: v1alpha1 and kind, or put the fields under machine: or cluster:"

// IsCompleteConfig reports whether text is a machine config with cluster secrets rather than a patch.
func IsCompleteConfig(text []byte) bool {
	docs, err := parseYAML(string(text))
	return err == nil && slices.ContainsFunc(docs, func(d *yaml.Node) bool {
		m := yamlnode.Get(d, "machine")
		return m != nil && yamlnode.Get(m, "type") != nil && (yamlnode.Get(m, "token") != nil || yamlnode.Get(m, "ca") != nil)
	})
}

// loadPatchFiles loads patches as talosctl does, which combines consecutive JSON patches into one.
func loadPatchFiles(patches []Patch) ([]configpatcher.Patch, error) {
	texts := make([]string, len(patches))
	for i, p := range patches {
		if _, err := parse.Patch(p.Text); err != nil || CheckLimits(p.Text) != nil {
			err = diagnoseRejectedText(err, p.Text)
			hint := fleet.HintOf(err)
			if strings.Contains(p.Text, "${") {
				hint = strings.TrimPrefix(hint+"; like talosctl, this command does not expand variables: use config render", "; ")
			}
			return nil, fleet.Errorf(fleet.Invalid, "%s: %w", p.Name, err).WithHint("%s", hint).WithLocations(fleet.PatchLocation{Patch: p.Name, Reason: err.Error()})
		}
		if texts[i] = p.Text; !strings.ContainsAny(p.Text, "\n ") {
			texts[i] += "\n" // otherwise the library treats it as a file name
		}
	}
	return configpatcher.LoadPatches(texts)
}

// findFailingPatch applies growing prefixes of patches with try, and returns an error that names the first patch that fails.
func findFailingPatch(cause error, patches []Patch, try func(first []configpatcher.Patch) error) error {
	last := Patch{}
	for i := range patches {
		loaded, err := loadPatchFiles(patches[:i+1])
		if err != nil {
			return err
		}
		if err := try(loaded); err != nil {
			cause, last = err, patches[i]
			break
		}
	}

	message, hint := stripYAMLValues(cause.Error()), fleet.HintOf(cause)
	switch {
	case last.Name == "":
	case strings.Contains(message, "JSON6902 patches are not supported"):
		hint = "since Talos 1.12 a config has several documents: use a strategic merge patch, or migrate it: talos-manager config migrate FILE"
	case strings.Contains(message, "lookup failed"):
		hint = "the config has nothing to delete there: remove it, or check the names"
	case strings.Contains(message, "rfc6902"):
		hint = "check the path against the config; a strategic merge patch creates missing fields"
	}

	if last.Name == "" {
		return fleet.Errorf(fleet.Invalid, "%s", message).WithHint("%s", hint)
	}
	return fleet.Errorf(fleet.Invalid, "%s: %s", last.Name, message).WithHint("%s", hint).WithLocations(fleet.PatchLocation{Patch: last.Name, Reason: message})
}
