package diff

// Op is the type of change to a document or field.
type Op string

const (
	Added   Op = "added"
	Removed Op = "removed"
	Changed Op = "changed"
	Moved   Op = "moved" // list elements, or documents of one kind, changed their order
)

// Diff holds the differences between an old and a new machine config.
type Diff struct {
	Documents []Document `json:"documents"`

	// V1Alpha1Units lists the fields of the v1alpha1 document that differ for Talos' own reboot check: machine, machine.X,
	// machine.features.X, cluster, debug, persist and version. That check compares Go values, so it also sees the order of
	// machine.files, or files: [] in place of nothing. Such differences in form appear here but not in Documents.
	V1Alpha1Units []string `json:"v1alpha1,omitempty"`

	// MachineType is the node's role in the new config: controlplane, worker, or "" if unspecified.
	MachineType string `json:"machineType,omitempty"`

	// Incomplete is set if the new config has no v1alpha1 document. A running node rejects such a config.
	Incomplete bool `json:"incomplete,omitempty"`

	// FatalReason is the reason why a node running the old config would not survive its next boot with the new config, or "".
	FatalReason string `json:"fatal,omitempty"`
}

// Document is a config document that differs.
type Document struct {
	Kind       string   `json:"kind"` // schema.V1Alpha1 for the document with machine: and cluster:
	APIVersion string   `json:"apiVersion,omitempty"`
	Name       string   `json:"name,omitempty"`
	Op         Op       `json:"op"`
	Changes    []Change `json:"changes,omitempty"` // all fields, if the document was added or removed
}

// Change is a field that differs. Values have plain types (string, bool, int, float64, map[string]any, []any), with secrets replaced.
type Change struct {
	Op     Op     `json:"op"`
	Path   string `json:"path"`  // machine.network.interfaces[eth0].mtu, machine.sysctls["net.core.somaxconn"]
	Field  string `json:"field"` // as in package schema: machine.network.interfaces[].mtu, machine.sysctls.*
	Old    any    `json:"old,omitempty"`
	New    any    `json:"new,omitempty"`
	Secret bool   `json:"secret,omitempty"` // Old and New hold only fingerprints
	SetBy  string `json:"by,omitempty"`     // origin of the value, for display; empty unless the caller fills it in
}

// Empty reports whether both configs mean the same.
func (d *Diff) Empty() bool { return len(d.Documents) == 0 }

// Title returns the display name of a document, such as "KubeSpanConfig", "VolumeConfig EPHEMERAL" or "machine and cluster (v1alpha1)".
func (d *Document) Title() string {
	if d.Kind == v1alpha1Kind {
		return "machine and cluster (v1alpha1)"
	}
	if d.Name == "" {
		return d.Kind
	}
	return d.Kind + " " + d.Name
}
