package world

import (
	"cmp"
	"fmt"
	"path"
	"strings"

	"github.com/siderolabs/talos/pkg/machinery/constants"
	"github.com/siderolabs/talos/pkg/machinery/extensions"
	"github.com/siderolabs/talos/pkg/machinery/extensions/services"
)

// Installed holds what an installer found in its image. It is stored with the initramfs.
type Installed struct {
	OwnExtensions []OwnExtension `json:"OwnExtensions,omitempty"`
	InitError     string         `json:"InitError,omitempty"` // why init gives up and reboots
	Rejected      bool           `json:"Rejected,omitempty"`  // by Secure Boot, for lack of a valid signature
}

// OwnExtension is a system extension that is not from the factory.
type OwnExtension struct {
	Layer    extensions.Layer   `json:"Layer"` // its entry in extensions.yaml
	Services []ExtensionService `json:"Services"`
}

// ExtensionService is a service that an extension defines.
type ExtensionService struct {
	Name       string                `json:"Name"` // without ext-
	Entrypoint string                `json:"Entrypoint"`
	Depends    []services.Dependency `json:"Depends"`
}

// OfficialLayers returns the entries that the factory writes to extensions.yaml. It adds the schematic to every image, even the
// vanilla one (image-factory internal/profile).
func (s ImageSpec) OfficialLayers() (layers []extensions.Layer) {
	add := func(m extensions.Metadata) {
		layers = append(layers, extensions.Layer{Image: fmt.Sprintf("%d.sqsh", len(layers)), Metadata: m})
	}
	for _, ref := range s.Extensions {
		name, tag, _ := strings.Cut(path.Base(ref), ":")
		add(extensions.Metadata{Name: name, Version: cmp.Or(tag, s.Version), Author: "Sidero Labs"})
	}
	if s.Schematic != "" {
		add(extensions.Metadata{
			Name: constants.ImageFactorySchematicExtensionName, Version: s.Schematic, Author: "Image Factory (https://factory.talos.dev)",
			Description: "Virtual extension which specifies the schematic of the image built with Image Factory.",
		})
	}
	return layers
}

// Layers returns the entries of the system's extensions.yaml.
func (b BootInfo) Layers() []extensions.Layer {
	layers := ImageSpec{Version: b.Version, Schematic: b.Schematic, Extensions: b.Extensions}.OfficialLayers()
	for _, e := range b.OwnExtensions {
		layers = append(layers, e.Layer)
	}
	return layers
}
