package fleetfile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/talos-manager/talos-manager/client"
)

// jsonSchema has the keywords of JSON Schema draft 7 that Schema uses.
type jsonSchema struct {
	Dialect              string                 `json:"$schema,omitempty"`
	Ref                  string                 `json:"$ref,omitempty"`
	Title                string                 `json:"title,omitempty"`
	Description          string                 `json:"description,omitempty"`
	Type                 any                    `json:"type,omitempty"` // one name or several
	Const                string                 `json:"const,omitempty"`
	Enum                 []string               `json:"enum,omitempty"`
	Default              string                 `json:"default,omitempty"`
	Minimum              json.Number            `json:"minimum,omitempty"`
	Items                *jsonSchema            `json:"items,omitempty"`
	Required             []string               `json:"required,omitempty"`
	Properties           map[string]*jsonSchema `json:"properties,omitempty"`
	AdditionalProperties any                    `json:"additionalProperties,omitempty"` // false or a schema
	If                   *jsonSchema            `json:"if,omitempty"`
	Then                 *jsonSchema            `json:"then,omitempty"`
	AllOf                []*jsonSchema          `json:"allOf,omitempty"`
	Definitions          map[string]*jsonSchema `json:"definitions,omitempty"`
}

// Schema returns the JSON schema (draft 7) of a document of any kind, for editors.
func Schema() []byte {
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	if err := encoder.Encode(documentSchema()); err != nil {
		panic(err)
	}
	return out.Bytes()
}

// documentSchema selects a kind's schema with if and then. With oneOf, editors would report the mismatches with every other kind.
func documentSchema() *jsonSchema {
	kinds := &jsonSchema{Description: "document kind", Type: "string"}
	root := &jsonSchema{
		Dialect: "http://json-schema.org/draft-07/schema#", Title: "Talos Manager fleet",
		Type:     []string{"object", "null"}, // a file may end with ---
		Required: []string{"kind"}, Properties: map[string]*jsonSchema{"kind": kinds},
		Definitions: map[string]*jsonSchema{"Patch": structSchema(reflect.TypeFor[Patch]())},
	}
	root.Definitions["Patch"].Description = "A change to machine configs, in the patches of a config, cluster, role or server."
	addKind := func(name, definition string) {
		kinds.Enum = append(kinds.Enum, name)
		hasKind := &jsonSchema{Type: "object", Required: []string{"kind"}, Properties: map[string]*jsonSchema{"kind": {Const: name}}}
		root.AllOf = append(root.AllOf, &jsonSchema{If: hasKind, Then: definitionRef(definition)})
	}

	for list := range reflect.TypeFor[Fleet]().Fields() {
		t := list.Type.Elem()
		kind := t.Name()
		if t == reflect.TypeFor[Schematic]() {
			t = reflect.TypeFor[schematicFields]()
		}
		s := structSchema(t)
		s.Description = list.Tag.Get("doc")
		s.Properties["kind"] = &jsonSchema{Description: s.Description}
		root.Definitions[kind] = s

		addKind(kind, kind)
	}
	for _, alias := range slices.Sorted(maps.Keys(kindAliases)) {
		addKind(alias, kindAliases[alias])
	}
	root.Definitions["Secrets"].Properties["sops"] = &jsonSchema{Description: "written by SOPS, if the document is encrypted", Type: "object"}
	return root
}

func definitionRef(name string) *jsonSchema { return &jsonSchema{Ref: "#/definitions/" + name} }

func structSchema(t reflect.Type) *jsonSchema {
	s := &jsonSchema{Type: "object", Properties: map[string]*jsonSchema{}, AdditionalProperties: false}
	for _, f := range structFields(t) {
		tag := fieldTag(t, f)
		property := typeSchema(t.FieldByIndex(f.index).Type)
		property.Description, property.Default, property.Minimum = tag.Get("doc"), tag.Get("empty"), json.Number(tag.Get("minimum"))
		if values := cmp.Or(tag.Get("enum"), tag.Get("values")); values != "" {
			property.Enum = strings.Split(values, ",")
		}
		if tag.Get("numeric") != "" {
			property.Type = []string{"string", "number"}
		}

		if s.Properties[f.name] = property; f.alias != "" {
			s.Properties[f.alias] = property
		}
		if f.required {
			s.Required = append(s.Required, f.name)
		}
	}
	return s
}

func typeSchema(t reflect.Type) *jsonSchema {
	switch t {
	case reflect.TypeFor[Patch]():
		return definitionRef("Patch")
	case reflect.TypeFor[YAML]():
		return &jsonSchema{}
	case reflect.TypeFor[Value]():
		s := structSchema(reflect.TypeFor[secretReference]())
		s.Type = []string{"string", "number", "boolean", "object"}
		return s
	case reflect.TypeFor[map[string]string]():
		return &jsonSchema{Type: "object", AdditionalProperties: &jsonSchema{Type: []string{"string", "number", "boolean", "null"}}}
	}

	switch t.Kind() {
	case reflect.Pointer:
		return typeSchema(t.Elem())
	case reflect.Struct:
		return structSchema(t)
	case reflect.Map:
		return &jsonSchema{Type: "object", AdditionalProperties: typeSchema(t.Elem())}
	case reflect.Slice:
		return &jsonSchema{Type: "array", Items: typeSchema(t.Elem())}
	case reflect.Bool:
		return &jsonSchema{Type: "boolean"}
	case reflect.Int:
		return &jsonSchema{Type: "integer"}
	}
	return &jsonSchema{Type: "string"}
}

// tagSources lists the requests that describe the fields of each type, as they do for flags and forms.
var tagSources = map[reflect.Type][]any{
	reflect.TypeFor[Account]():  {client.NewAccount{}},
	reflect.TypeFor[Layer]():    {client.LayerContents{}},
	reflect.TypeFor[Patch]():    {client.Patch{}},
	reflect.TypeFor[Config]():   {client.ConfigContents{}},
	reflect.TypeFor[Cluster]():  {client.ClusterChange{}, client.LayerContents{}},
	reflect.TypeFor[Backups]():  {client.BackupPlan{}},
	reflect.TypeFor[Rule]():     {client.NewRule{}},
	reflect.TypeFor[Server]():   {client.AssignmentChange{}, client.NewServer{}, client.LayerContents{}},
	reflect.TypeFor[Notifier](): {client.NewNotifier{}},
}

// fieldTag joins the tags of the embedding field, of the field itself, and of its namesakes in tagSources. Get returns the first
// match. The tag "inherit" gives the namesake's name, if that differs.
func fieldTag(t reflect.Type, f structField) reflect.StructTag {
	tag := t.Field(f.index[0]).Tag + " " + t.FieldByIndex(f.index).Tag
	name := cmp.Or(tag.Get("inherit"), f.name)
	for _, request := range tagSources[t] {
		source := reflect.TypeOf(request)
		for _, namesake := range structFields(source) {
			if namesake.name == name {
				tag += " " + source.FieldByIndex(namesake.index).Tag
			}
		}
	}
	return tag
}

// secretReference is a Value that is written as a mapping.
type secretReference struct {
	Secret string `json:"secret" doc:"key in the values of a Secrets document; if not found, the manager keeps the current value"`
}

// schematicFields describes a Schematic with the fields that package imagefactory accepts.
type schematicFields struct {
	Header
	Overlay struct {
		Name    string          `json:"name,omitempty" doc:"overlay name, like rpi_generic"`
		Image   string          `json:"image,omitempty" doc:"image that contains it, like siderolabs/sbc-raspberrypi"`
		Options map[string]YAML `json:"options,omitempty" doc:"overlay options"`
	} `json:"overlay,omitempty" doc:"support for a single-board computer"`
	Customization struct {
		SystemExtensions struct {
			OfficialExtensions []string `json:"officialExtensions,omitempty" doc:"extension names, like siderolabs/iscsi-tools"`
		} `json:"systemExtensions,omitempty" doc:"system extensions from the Image Factory"`
		ExtraKernelArgs              []string `json:"extraKernelArgs,omitempty" doc:"kernel arguments, like net.ifnames=0"`
		Bootloader                   string   `json:"bootloader,omitempty" enum:"none,dual-boot,sd-boot,grub" doc:"image bootloader; if omitted or none, the Image Factory chooses"`
		EmbeddedMachineConfiguration string   `json:"embeddedMachineConfiguration,omitempty" doc:"machine config documents embedded in the image"`
		Meta                         []struct {
			Key   int    `json:"key" minimum:"0" doc:"numeric key, like 0x0a"`
			Value string `json:"value" doc:"value of the key"`
		} `json:"meta,omitempty" doc:"initial contents of the META partition"`
		SecureBoot struct {
			EnrollKeys                   string `json:"enrollKeys,omitempty" enum:"off,manual,if-safe,force" empty:"if-safe" doc:"when the image enrolls its keys in the firmware"`
			IncludeWellKnownCertificates bool   `json:"includeWellKnownCertificates,omitempty" doc:"also include Microsoft's certificates"`
		} `json:"secureboot,omitempty" doc:"Secure Boot image settings"`
		DiskImage struct {
			SectorSize int `json:"sectorSize,omitempty" minimum:"0" doc:"disk sector size in bytes, like 4096"`
		} `json:"diskImage,omitempty" doc:"disk image settings"`
	} `json:"customization,omitempty" doc:"what the Image Factory adds to the image"`
}
