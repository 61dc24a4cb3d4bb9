package installer

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/extensions"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

const (
	listName    = "extensions.yaml"
	maxListSize = 256 << 10
)

// extensionList is the file that tells Talos' init which extensions to mount. A later layer is on top.
type extensionList struct {
	layers []*extensions.Layer
	source listSource
}

// listSource keeps the fields that a newer Talos may add.
type listSource struct {
	Layers []yaml.Node          `yaml:"layers"`
	Other  map[string]yaml.Node `yaml:",inline"`
}

// fileName returns the name of an extension's squashfs. Talos reports it, without the suffix, as the extension's ID.
func fileName(e fleet.Extension) string { return e.ID() + ".sqsh" }

func isOwnFile(name string) bool {
	id, isSquashfs := strings.CutSuffix(name, ".sqsh")
	_, _, isID := fleet.ParseExtensionID(id)
	return isSquashfs && isID
}

func readList(r io.Reader) (extensionList, error) {
	data, err := io.ReadAll(io.LimitReader(r, maxListSize+1))
	if err != nil {
		return extensionList{}, err
	}
	if len(data) > maxListSize {
		return extensionList{}, fmt.Errorf("%s exceeds %d bytes", listName, maxListSize)
	}

	var config extensions.Config
	var source listSource
	for _, target := range []any{&config, &source} {
		if err := yamlnode.Unmarshal(data, target, yamlnode.File); err != nil {
			return extensionList{}, fmt.Errorf("%s: %w", listName, err)
		}
	}
	if len(config.Layers) != len(source.Layers) || slices.ContainsFunc(config.Layers, func(l *extensions.Layer) bool { return l == nil || l.Image == "" }) {
		return extensionList{}, fmt.Errorf("%s has a layer without an image", listName)
	}
	return extensionList{config.Layers, source}, nil
}

// indexOf returns the position of the extension with the given name, or -1.
func (l extensionList) indexOf(name string) int {
	return slices.IndexFunc(l.layers, func(layer *extensions.Layer) bool { return layer.Metadata.Name == name })
}

func (l extensionList) hasOwnExtensions() bool {
	return slices.ContainsFunc(l.layers, func(layer *extensions.Layer) bool { return isOwnFile(layer.Image) })
}

// marshalWith returns the list with own extensions added. They go before the factory's "schematic", where Talos' imager would put them.
func (l extensionList) marshalWith(own []fleet.Extension) ([]byte, error) {
	added := make([]yaml.Node, len(own))
	for i, e := range own {
		metadata := extensions.Metadata{Name: e.Name, Version: e.Version, Author: e.Author, Description: e.Description}
		metadata.Compatibility.Talos.Version = e.TalosVersions
		if err := added[i].Encode(extensions.Layer{Image: fileName(e), Metadata: metadata}); err != nil {
			return nil, err
		}
	}

	at := l.indexOf("schematic")
	if at < 0 {
		at = len(l.layers)
	}
	data, err := yaml.Marshal(listSource{Layers: slices.Concat(l.source.Layers[:at], added, l.source.Layers[at:]), Other: l.source.Other})
	if len(data) > maxListSize {
		return nil, fleet.Errorf(fleet.Refused, "the extension list would exceed %d bytes", maxListSize).WithHint("shorten the descriptions in manifest.yaml")
	}
	return data, err
}
