package fleet

import (
	"slices"
	"strings"
)

// NodeImage is the content of the image that a node was last seen to run.
type NodeImage struct {
	// Schematic is the image factory's ID, as the node reports it. It is "" if the image is from elsewhere.
	Schematic string `json:"schematic,omitempty"`
	// PlainSchematic is the ID of Schematic without the talos.config argument of an install. It is "" until the factory has
	// said what the schematic contains.
	PlainSchematic string   `json:"plain,omitempty"`
	Extensions     []string `json:"official,omitempty"` // as the schematic names them: "siderolabs/gvisor"
	OwnExtensions  []string `json:"own,omitempty"`      // IDs, sorted
}

// HasOwnExtension reports whether the image has the own extension with this ID. An image that was never seen is nil, and has none.
func (i *NodeImage) HasOwnExtension(id string) bool {
	return i != nil && slices.Contains(i.OwnExtensions, id)
}

// WantedImage is the content that the settings give to a node's image.
type WantedImage struct {
	SchematicName  string
	PlainSchematic string // see NodeImage; "" if the settings name no schematic, so that the node keeps its own
	Extensions     []string
	OwnExtensions  []string // IDs, sorted
}

// ImageDrift is the difference between a node's image and the settings. Only an upgrade removes it.
type ImageDrift struct {
	Schematic  string   `json:"schematic,omitempty"`  // name of the settings' schematic, if the node runs another
	Missing    []string `json:"missing,omitempty"`    // official extensions of that schematic that the node lacks
	MissingOwn []string `json:"missingOwn,omitempty"` // IDs of own extensions that the node lacks
	ExtraOwn   []string `json:"extraOwn,omitempty"`   // IDs of own extensions that the node runs, and the settings lack
}

// CompareImage returns how a node's image differs from the settings. What is not known counts as equal.
func CompareImage(seen *NodeImage, wanted WantedImage) (d ImageDrift) {
	if seen == nil {
		return d
	}
	d.MissingOwn, d.ExtraOwn = difference(wanted.OwnExtensions, seen.OwnExtensions), difference(seen.OwnExtensions, wanted.OwnExtensions)

	running := seen.PlainSchematic
	if seen.Schematic == "" { // as far as we know, nothing was added to Talos
		running = VanillaSchematic
	}
	if wanted.PlainSchematic != "" && running != "" && running != wanted.PlainSchematic {
		d.Schematic, d.Missing = wanted.SchematicName, difference(wanted.Extensions, seen.Extensions)
	}
	return d
}

// difference returns the elements of all that are not in others, or nil.
func difference(all, others []string) (rest []string) {
	for _, v := range all {
		if !slices.Contains(others, v) {
			rest = append(rest, v)
		}
	}
	return rest
}

// IsZero reports whether the node runs the image of the settings.
func (d ImageDrift) IsZero() bool { return d.Schematic == "" && len(d.MissingOwn)+len(d.ExtraOwn) == 0 }

// Summary describes the drift in a phrase that follows the node's name: "lacks schematic gpu (nvidia-container-toolkit)".
func (d ImageDrift) Summary() string {
	var lacks, parts []string
	switch {
	case len(d.Missing) > 0:
		lacks = append(lacks, "schematic "+d.Schematic+" ("+strings.ReplaceAll(strings.Join(d.Missing, ", "), "siderolabs/", "")+")")
	case d.Schematic != "":
		parts = append(parts, "runs another schematic than "+d.Schematic)
	}

	missing, extra := ownExtensionNames(d.MissingOwn), ownExtensionNames(d.ExtraOwn)
	for _, name := range missing {
		if slices.Contains(extra, name) {
			parts = append(parts, "runs another version of extension "+name)
		} else {
			lacks = append(lacks, "extension "+name)
		}
	}
	for _, name := range difference(extra, missing) {
		parts = append(parts, "still runs extension "+name)
	}

	if len(lacks) > 0 {
		parts = slices.Insert(parts, 0, "lacks "+strings.Join(lacks, " and "))
	}
	return strings.Join(parts, "; ")
}

func ownExtensionNames(ids []string) (names []string) {
	for _, id := range ids {
		names = append(names, id[:max(0, strings.LastIndex(id, "."))])
	}
	return names
}
