package fleet

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Scope selects the servers that a layer of patches applies to.
type Scope string

// The scopes, in the order their layers are applied: later ones win.
const (
	ScopeCluster Scope = "cluster" // every server of a cluster
	ScopeRole    Scope = "role"    // the control planes or the workers of a cluster
	ScopeConfig  Scope = "config"  // every server of a config
	ScopeServer  Scope = "server"  // one server
)

// Scopes lists the scopes in the order their layers are applied.
func Scopes() []Scope { return []Scope{ScopeCluster, ScopeRole, ScopeConfig, ScopeServer} }

// Layer holds the patches and variables of one scope. Every save makes a revision.
type Layer struct {
	Scope   Scope
	OwnerID string // ID of the cluster, config or server; for a role, see RoleOwnerID
	Contents
	Revision string // sha256 of the contents in effect, hex; "" if nothing was ever saved
	// Draft is a saved revision that is not in effect, either by choice or because it would break a server. It is "" if there is
	// none. DraftBase is the revision that was in effect when the draft was saved.
	Draft     string
	DraftBase string
	SavedAt   time.Time // of the revision in effect
}

// RoleOwnerID returns the OwnerID of a cluster's layer for a role.
func RoleOwnerID(clusterID string, role Role) string { return clusterID + "/" + string(role) }

// VariableNamePattern matches the name of a user-defined variable, as written in ${…}.
const VariableNamePattern = `[a-z][a-z0-9_.-]{0,62}`

// Contents is the content of one revision of a layer.
type Contents struct {
	Patches   []Patch           `json:"Patches"`   // in the order they are applied
	Variables map[string]string `json:"Variables"` // user-defined, by name
	// For configs only:
	InstallImage      string `json:"InstallImage"`      // overrides the installer image; usually empty
	KubernetesVersion string `json:"KubernetesVersion"` // overrides the cluster's; usually empty
	KubeSpan          bool   `json:"KubeSpan"`
}

// Patch is a named patch of a layer. Role, Architecture and Provider restrict it to matching servers; empty matches all.
type Patch struct {
	Name         string       `json:"name"` // unique in its layer
	Text         string       `json:"text"` // strategic merge or RFC 6902, YAML or JSON
	Role         Role         `json:"role,omitempty"`
	Architecture Architecture `json:"architecture,omitempty"`
	Provider     Provider     `json:"provider,omitempty"`
	Off          bool         `json:"off,omitempty"`
}

// Names of the patches that shorthands write: the three legacy patches of a config, and a server's own patch.
const (
	PatchAll          = "all"
	PatchControlPlane = "control-plane"
	PatchWorker       = "worker"
	PatchOwn          = "own"
)

// AppliesTo reports whether the patch is enabled and matches the role, architecture and provider of s.
func (p *Patch) AppliesTo(s *Server) bool {
	return !p.Off && (p.Role == "" || p.Role == s.Assignment.Role) &&
		(p.Architecture == "" || p.Architecture == s.Architecture) && (p.Provider == "" || p.Provider == s.Provider)
}

// PatchIndex returns the index of the named patch, or -1.
func (c Contents) PatchIndex(name string) int {
	return slices.IndexFunc(c.Patches, func(p Patch) bool { return p.Name == name })
}

// PatchText returns the text of the named patch, or "".
func (c Contents) PatchText(name string) string {
	if i := c.PatchIndex(name); i >= 0 {
		return c.Patches[i].Text
	}
	return ""
}

// SetPatchText sets the text of a shorthand's patch, or removes the patch if text is empty. A new patch gets the role that its
// name implies, and "all" goes first. Other Contents that share the slice are unaffected.
func (c *Contents) SetPatchText(name, text string) {
	c.Patches = slices.Clone(c.Patches)
	i := c.PatchIndex(name)
	switch {
	case strings.TrimSpace(text) == "":
		if i >= 0 {
			c.Patches = slices.Delete(c.Patches, i, i+1)
		}
	case i >= 0:
		c.Patches[i].Text = text
	default:
		p, index := Patch{Name: name, Text: text}, len(c.Patches)
		switch name {
		case PatchAll:
			index = 0
		case PatchControlPlane:
			p.Role = ControlPlane
		case PatchWorker:
			p.Role = Worker
		}
		c.Patches = slices.Insert(c.Patches, index, p)
	}
}

// UniquePatchName returns name, with a numeric suffix if a patch already uses it.
func (c Contents) UniquePatchName(name string) string {
	const maxLen = 63
	name = name[:min(len(name), maxLen)]
	for n := 2; c.PatchIndex(name) >= 0; n++ {
		suffix := fmt.Sprintf("-%d", n)
		name = strings.TrimRight(name[:min(len(name), maxLen-len(suffix))], "-") + suffix
	}
	return name
}

func (c Contents) Empty() bool {
	return len(c.Patches) == 0 && len(c.Variables) == 0 && c.InstallImage == "" && c.KubernetesVersion == "" && !c.KubeSpan
}

func (c Contents) Equal(other Contents) bool {
	return slices.Equal(c.Patches, other.Patches) && maps.Equal(c.Variables, other.Variables) &&
		c.InstallImage == other.InstallImage && c.KubernetesVersion == other.KubernetesVersion && c.KubeSpan == other.KubeSpan
}

// Clone returns a deep copy.
func (c Contents) Clone() Contents {
	c.Patches, c.Variables = slices.Clone(c.Patches), maps.Clone(c.Variables)
	return c
}

// Validate runs the checks that need no rendering. Package machineconfig checks variable names. layerName is used in errors.
func (c Contents) Validate(layerName string, scope Scope) error {
	seen := map[string]bool{}
	for _, p := range c.Patches {
		if err := p.validate(layerName); err != nil {
			return err
		}
		if seen[p.Name] {
			return Errorf(Invalid, "%s: two patches are named %q", layerName, p.Name).WithHint("use unique names")
		}
		seen[p.Name] = true
		if scope == ScopeRole && p.Role != "" {
			return Errorf(Invalid, "%s, patch %q: limited to role %s, but the layer is already role-specific", layerName, p.Name, p.Role).
				WithHint("omit the patch's role")
		}
	}

	for _, name := range slices.Sorted(maps.Keys(c.Variables)) {
		if strings.ContainsRune(c.Variables[name], 0) {
			return Errorf(Invalid, "%s: the value of variable %s contains a NUL byte", layerName, name).WithHint("remove it")
		}
	}

	if scope != ScopeConfig && (c.InstallImage != "" || c.KubernetesVersion != "" || c.KubeSpan) {
		return Errorf(Invalid, "%s: an installer image, a Kubernetes version and KubeSpan belong in a config", layerName).
			WithHint("set them in the config of these servers; KubeSpan can also be a patch")
	}
	return nil
}

func (p *Patch) validate(layerName string) error {
	if err := CheckName("patch", p.Name); err != nil {
		return Errorf(Invalid, "%s: %w", layerName, err)
	}
	switch {
	case p.Role != "" && p.Role != ControlPlane && p.Role != Worker:
		return Errorf(Invalid, "%s, patch %q: unknown role %q", layerName, p.Name, p.Role).WithHint("use %s, %s or none", ControlPlane, Worker)
	case p.Architecture != "" && p.Architecture != AMD64 && p.Architecture != ARM64:
		return Errorf(Invalid, "%s, patch %q: unknown architecture %q", layerName, p.Name, p.Architecture).WithHint("use %s, %s or none", AMD64, ARM64)
	case p.Provider != "" && p.Provider != HetznerCloud && p.Provider != HetznerRobot && p.Provider != Manual:
		return Errorf(Invalid, "%s, patch %q: unknown provider %q", layerName, p.Name, p.Provider).WithHint("use %s, %s, %s or none", HetznerCloud, HetznerRobot, Manual)
	case strings.ContainsRune(p.Text, 0):
		return Errorf(Invalid, "%s, patch %q contains a NUL byte", layerName, p.Name).WithHint("a patch must be YAML or JSON text")
	}
	return nil
}
