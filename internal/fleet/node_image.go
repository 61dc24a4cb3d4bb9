package fleet

import (
	"path"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/internal/base/lists"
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
	// Installer is the image that our last upgrade installed, without own extensions. No node reports it, so it may be "".
	Installer string `json:"installer,omitempty"`
	// Custom is set if the image is not from a factory, yet has extensions or is signed for secure boot.
	Custom bool `json:"custom,omitempty"`
}

// officialInstaller is the installer of Talos' releases. It has the content of VanillaSchematic.
const officialInstaller = "ghcr.io/siderolabs/installer"

// IsCustom reports whether a user may have built the image, so that no schematic describes it.
func (i *NodeImage) IsCustom() bool {
	return i.Custom || i.Installer != "" && installerSchematic(i.Installer) == ""
}

// KnownSchematic returns the plain schematic of the image, or "" if that is unknown. An image that was never seen is nil.
func (i *NodeImage) KnownSchematic() string {
	switch {
	case i == nil || i.IsCustom():
		return ""
	case i.Schematic == "":
		return VanillaSchematic
	}
	return i.PlainSchematic
}

// ComesFrom reports whether the image was installed by installer, ignoring versions. known is false if the records do not say.
func (i *NodeImage) ComesFrom(installer string) (same, known bool) {
	id, running := installerSchematic(installer), i.KnownSchematic()
	switch {
	case id != "" && id == i.Schematic:
		return true, true
	case id != "" && running != "":
		return id == running, true
	case i.Installer != "":
		return imageName(installer) == imageName(i.Installer), true
	}
	return false, false
}

// installerSchematic returns the ID of the schematic that an installer's name stands for, or "".
func installerSchematic(installer string) string {
	switch name := imageName(installer); {
	case name == officialInstaller:
		return VanillaSchematic
	case len(path.Base(name)) == len(VanillaSchematic):
		return path.Base(name)
	}
	return ""
}

// imageName returns an image reference without its tag and digest.
func imageName(image string) string {
	image, _, _ = strings.Cut(image, "@")
	folder, file := path.Split(image)
	file, _, _ = strings.Cut(file, ":")
	return folder + file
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
	Installer      string   // a config's installer image, which replaces the schematic
}

// ImageDrift is the difference between a node's image and the settings. Only an upgrade removes it.
type ImageDrift struct {
	Installer  string   `json:"installer,omitempty"`  // name of the config's installer image, if the node runs another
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

	if wanted.Installer != "" {
		if same, known := seen.ComesFrom(wanted.Installer); known && !same {
			d.Installer = imageName(wanted.Installer)
		}
		return d
	}

	running := seen.KnownSchematic()
	if wanted.PlainSchematic != "" && running != "" && running != wanted.PlainSchematic {
		d.Schematic, d.Missing = wanted.SchematicName, difference(wanted.Extensions, seen.Extensions)
	}
	return d
}

// difference returns the elements of all that are not in others, or nil.
func difference(all, others []string) []string {
	return lists.Filter(all, func(v string) bool { return !slices.Contains(others, v) })
}

// IsZero reports whether the node runs the image of the settings.
func (d ImageDrift) IsZero() bool {
	return d.Installer == "" && d.Schematic == "" && len(d.MissingOwn)+len(d.ExtraOwn) == 0
}

// Summary describes the drift in a phrase that follows the node's name: "lacks schematic gpu (nvidia-container-toolkit)".
func (d ImageDrift) Summary() string { return d.describe("lacks", "runs") }

// describe is like Summary, with the verbs for one node or for several.
func (d ImageDrift) describe(lacks, runs string) string {
	var lacking, parts []string
	switch {
	case d.Installer != "":
		parts = append(parts, runs+" an image other than "+d.Installer)
	case len(d.Missing) > 0:
		lacking = append(lacking, "schematic "+d.Schematic+" ("+shortExtensionNames(d.Missing)+")")
	case d.Schematic != "":
		parts = append(parts, runs+" a schematic other than "+d.Schematic)
	}

	missing, extra := ownExtensionNames(d.MissingOwn), ownExtensionNames(d.ExtraOwn)
	for _, name := range missing {
		if slices.Contains(extra, name) {
			parts = append(parts, runs+" a different version of extension "+name)
		} else {
			lacking = append(lacking, "extension "+name)
		}
	}
	for _, name := range difference(extra, missing) {
		parts = append(parts, "still "+runs+" extension "+name)
	}

	if len(lacking) > 0 {
		parts = slices.Insert(parts, 0, lacks+" "+strings.Join(lacking, " and "))
	}
	return strings.Join(parts, ", and ")
}

func ownExtensionNames(ids []string) (names []string) {
	for _, id := range ids {
		name, _, _ := ParseExtensionID(id)
		names = append(names, name)
	}
	return names
}

func shortExtensionNames(official []string) string {
	return strings.ReplaceAll(JoinTruncated(official, 4), "siderolabs/", "")
}
