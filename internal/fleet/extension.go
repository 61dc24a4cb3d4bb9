package fleet

import (
	"maps"
	"regexp"
	"slices"
	"time"
)

// Extension is an own extension: a Talos system extension that was uploaded to the manager, unlike the official extensions of a
// schematic. Its digest identifies it, so two uploads may have the same name and version.
type Extension struct {
	Name, Version, Author, Description string

	Digest        string // hex SHA-256 of its manifest and files, for all architectures; independent of compression
	TalosVersions string // the manifest's constraint; "" for all
	// MinTalos is the oldest Talos version that accepts its files, whatever the manifest says; "" for all. MinTalosReason names
	// the file or field that needs it.
	MinTalos, MinTalosReason string

	Services        []string               // as Talos names them: ext-hello
	RequiredConfigs []string               // names of the ExtensionServiceConfig documents that its services wait for: hello
	Sizes           map[Architecture]int64 // of each squashfs, in bytes; its keys are the supported architectures
	CreatedAt       time.Time
}

// ShortDigestLength is the number of hex digits of the digest in an extension's ID.
const ShortDigestLength = 16

// ID returns the name, a dot and the start of the digest. A node reports it as the ID of the extension's ExtensionStatus.
func (e Extension) ID() string {
	return e.Name + "." + e.Digest[:min(len(e.Digest), ShortDigestLength)]
}

var extensionID = regexp.MustCompile(`^(.+)\.([0-9a-f]{16})$`)

// ParseExtensionID splits the ID of an own extension. ok is false for the IDs of official extensions, such as "0" and "modules.dep".
func ParseExtensionID(id string) (name, shortDigest string, ok bool) {
	m := extensionID.FindStringSubmatch(id)
	if m == nil {
		return "", "", false
	}
	return m[1], m[2], true
}

// ExtensionUse is the setting that a cluster or a server should run an extension. An owner has one use for each name.
type ExtensionUse struct {
	Scope     Scope  // ScopeCluster or ScopeServer
	OwnerID   string // ID of the cluster or server
	Extension Extension
}

// ExtensionsOf returns the extensions that a server should run, sorted by name. A server's own replaces its cluster's of the same name.
func ExtensionsOf(s Server, uses []ExtensionUse) []Extension {
	byName := map[string]Extension{}
	for _, u := range uses {
		_, taken := byName[u.Extension.Name]
		if u.Scope == ScopeServer && u.OwnerID == s.ID || u.Scope == ScopeCluster && u.OwnerID == s.Assignment.ClusterID && !taken {
			byName[u.Extension.Name] = u.Extension
		}
	}

	var all []Extension
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		all = append(all, byName[name])
	}
	return all
}
