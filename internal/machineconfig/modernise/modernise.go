package modernise

import (
	"strings"

	"github.com/talos-manager/talos-manager/client"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Options control how a patch is rewritten. The zero value suits a patch for all nodes.
type Options struct {
	// Role is the role of the nodes that get the patch. If it is empty (all roles), the part that only control planes accept is
	// returned separately in Result.ControlPlane.
	Role fleet.Role
	// IncludeDeprecated also rewrites deprecated fields that the version still accepts.
	IncludeDeprecated bool
	// Installed means that the image is on the disk before the node boots, as with this manager. Settings for Talos' own
	// installer (disk, wipe, image) are then dropped instead of becoming an UnattendedInstallConfig.
	Installed bool
	// KubernetesVersion, such as v1.36.3, is the image tag for legacy sections that must stay and so must name their image. If
	// it is empty, the variable ${kubernetes_version} is written, which includes the v.
	KubernetesVersion string
	// Variables holds real values of the patch's variables for the proof; missing values get samples. The result still contains
	// the variables.
	Variables map[string]string
}

// Result is a rewritten patch, with the changes made and the work left to do by hand.
type Result struct {
	Text         string                `json:"text"`                   // for all nodes of Options.Role; empty if nothing remains
	ControlPlane string                `json:"controlPlane,omitempty"` // a separate patch for control planes, applied after Text; only if Options.Role is empty
	Changed      bool                  `json:"changed"`
	Changes      []client.FieldRewrite `json:"changes,omitempty"`
	Notes        []Note                `json:"notes,omitempty"`
	Schematic    Schematic             `json:"schematic"`
	Proof        Proof                 `json:"proof"`
}

// Schematic holds the parts of a patch that affect the boot image and must move to the schematic.
type Schematic struct {
	KernelArguments []string `json:"kernelArguments,omitempty"`
	Extensions      []string `json:"extensions,omitempty"` // official image factory names, such as siderolabs/gvisor
}

// SchematicCommentPrefix starts the comments in a saved patch that list what moved to the schematic.
const SchematicCommentPrefix = "# belongs into the schematic: "

type NoteKind string

const (
	// ToSchematic marks a setting that moved to the boot image; see Result.Schematic.
	ToSchematic NoteKind = "schematic"
	// ByHand marks a setting that cannot be rewritten, so the user must decide.
	ByHand NoteKind = "by-hand"
	// Hint is informational and needs no action.
	Hint NoteKind = "hint"
)

// Note is a message to the user about a rewritten patch.
type Note struct {
	Kind NoteKind `json:"kind"`
	Line int      `json:"line,omitempty"` // 1-based line in the old text; 0 for the whole patch
	Path string   `json:"path,omitempty"`
	Text string   `json:"text,omitempty"`
}

// Rewrite converts a patch to the form of a Talos version such as v1.14.1, and proves that the result is equivalent. It accepts
// strategic merges with one or more documents, and RFC 6902 in JSON or YAML. It preserves comments and variables, and returns a
// patch unchanged if the version accepts it. Text that is not a patch, or an unknown version, is a fleet.Invalid error.
func Rewrite(text, version string, o Options) (*Result, error) {
	minor, err := parseSupportedMinor(version)
	if err != nil {
		return nil, err
	}
	src, err := parsePatch(text)
	if err != nil {
		return nil, err
	}
	if src.isBlank() {
		return &Result{Text: text, Proof: Proof{Verdict: Equal}}, nil
	}
	w, err := newRewriter(src, minor, o)
	if err != nil {
		return nil, err
	}
	w.run()
	res := w.buildResult()
	if !res.Changed {
		res.Text = text
	}
	res.Proof = prove(text, res, minor, o)
	return res, nil
}

// NeedsRewrite reports whether Rewrite would change the patch. It is cheap, because it skips the proof.
func NeedsRewrite(text, version string, o Options) (bool, error) {
	minor, err := parseSupportedMinor(version)
	if err != nil {
		return false, err
	}
	src, err := parsePatch(text)
	if err != nil || src.isBlank() {
		return false, err
	}
	w, err := newRewriter(src, minor, o)
	if err != nil {
		return false, err
	}
	w.run()
	return w.hasChanges(), nil
}

// IsBlank reports whether text contains only comments.
func IsBlank(text string) bool {
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if line != "" && line != "---" && !strings.HasPrefix(line, "#") {
			return false
		}
	}
	return true
}
