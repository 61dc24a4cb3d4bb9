package api

import (
	"reflect"

	"github.com/danielgtaylor/huma/v2"

	"github.com/talos-manager/talos-manager/internal/fleet/field"
)

// completeSchemas adds the inherited tags, allowed values and defaults from package field, which huma does not know.
func completeSchemas(registry huma.Registry) {
	for name, schema := range registry.Map() {
		for _, f := range field.Of(reflect.New(registry.TypeFromRef("#/components/schemas/" + name)).Interface()) {
			if property := schema.Properties[f.Name]; property != nil {
				completeProperty(property, f)
			}
		}
	}
}

func completeProperty(property *huma.Schema, f field.Field) {
	// An optional field with a "values" tag gets no enum, because "" clears it.
	if property.Enum == nil && f.Kind == reflect.String && !f.Optional {
		for _, value := range f.Values {
			property.Enum = append(property.Enum, value)
		}
		property.PrecomputeMessages()
	}
	if property.Enum != nil || f.Tag.Get("enum") != "" {
		f.Values = nil // the description need not repeat them
	}
	property.Description = f.Help()
}
