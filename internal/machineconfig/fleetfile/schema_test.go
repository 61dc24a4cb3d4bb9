package fleetfile

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/santhosh-tekuri/jsonschema/v6"
	"sigs.k8s.io/yaml"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/remote/imagefactory"
)

var update = flag.Bool("update", false, "rewrite golden files")

func TestTheSchemaAndTheReferenceAreCurrent(t *testing.T) {
	for path, want := range map[string][]byte{"../../../docs/fleet.schema.json": Schema(), "../../../docs/reference/files.md": referencePage()} {
		if *update {
			if err := os.WriteFile(path, want, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s is out of date (%v): go test ./internal/machineconfig/fleetfile -run %s -update", path, err, t.Name())
		}
	}
}

func TestEveryFieldOfTheSchemaIsDescribed(t *testing.T) {
	forRequests := regexp.MustCompile(`name or id|""`)
	for kind, s := range documentSchema().Definitions {
		if s.Description == "" {
			t.Errorf("%s has no description", kind)
		}
		walkSchema(s, "", func(path string, field *jsonSchema, _ bool) {
			if field.Description == "" || forRequests.MatchString(field.Description) {
				t.Errorf("%s of %s needs a doc tag for files, and has %q", path, kind, field.Description)
			}
		})
	}
}

// newValidator returns a function that checks each document of a text with an independent implementation of JSON Schema.
func newValidator(t *testing.T) func(text string) error {
	t.Helper()
	doc, err := jsonschema.UnmarshalJSON(bytes.NewReader(Schema()))
	if err != nil {
		t.Fatal(err)
	}
	compiler := jsonschema.NewCompiler()
	if err := compiler.AddResource("fleet.json", doc); err != nil {
		t.Fatal(err)
	}
	schema, err := compiler.Compile("fleet.json")
	if err != nil {
		t.Fatal(err)
	}

	return func(text string) error {
		for _, document := range regexp.MustCompile(`(?m)^---`).Split(text, -1) {
			var v any
			if err := yaml.Unmarshal([]byte(document), &v); err != nil {
				t.Fatal(err)
			}
			if err := schema.Validate(v); err != nil {
				return err
			}
		}
		return nil
	}
}

func TestTheSchemaAcceptsWhatReadAccepts(t *testing.T) {
	validate := newValidator(t)
	for _, text := range []string{
		readTestdata(t, "fleet.yaml"),
		"{kind: Cluster, name: a, endpoint: e, talosVersion: 1.14, kubernetesVersion: 1.30, configForm: 1.13, vSwitch: 4000, secrets: {secret: s}}",
		"{kind: Config, name: a, variables: {a: 1, b: true, c: {secret: s}}, patches: [{name: p, patch: [{op: remove, path: /a}]}]}",
		"{kind: Rule, name: a, match: db, labels: {a: 1, b: true, c: }}",
		"{kind: Account, name: a, provider: manual}\n---\n",
	} {
		if err := validate(text); err != nil {
			t.Errorf("%v\nin:\n%s", err, text)
		}
		if err := validate(string(Write(mustRead(t, text)))); err != nil {
			t.Errorf("%v\nin:\n%s", err, text)
		}
	}
}

func TestTheSchemaRejectsMistakes(t *testing.T) {
	validate := newValidator(t)
	for text, want := range map[string]string{
		"{kind: Cluster, name: a, endpoint: e, endpont: e}":                    "'endpont' not allowed",
		"{kind: Cluster, name: a, cloud: {}}":                                  "missing property 'controlPlanes'",
		"{kind: Cluster, name: a, endpoint: e, policy: {nodes: -1}}":           "/policy/nodes",
		"{kind: Cluster, name: a, endpoint: e, diskPolicy: wipe}":              "/diskPolicy",
		"{kind: Server, name: a, role: master}":                                "must be one of 'controlplane', 'worker'",
		"{kind: Server, name: a, endpoint: e}":                                 "'endpoint' not allowed",
		"{kind: Server, name: a, patches: [{name: p, patch: x, role: all}]}":   "/patches/0/role",
		"{kind: Notifier, name: a, via: fax}":                                  "/via",
		"{kind: Account, name: a, provider: manual, token: {secrets: s}}":      "'secrets' not allowed",
		"{kind: Schematic, name: a, customization: {extraKernelArguments: x}}": "'extraKernelArguments' not allowed",
		"{kind: Machine, name: a}":                                             "/kind",
		"{name: a}":                                                            "missing property 'kind'",
	} {
		if err := validate(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: want %q, got %v", text, want, err)
		}
	}
}

func TestASchematicHasTheFieldsOfTheImageFactory(t *testing.T) {
	text, err := imagefactory.FormatSchematic(fleet.Customization{
		Extensions: []string{"a/b"}, KernelArgs: []string{"a=b"}, Meta: []fleet.MetaValue{{Key: 12, Value: "v"}},
		Overlay:    fleet.Overlay{Name: "o", Image: "a/b", Options: map[string]any{"a": []int{1}}},
		SecureBoot: fleet.SecureBoot{WellKnownCertificates: true, EnrollKeys: "force"},
		Bootloader: "grub", SectorSize: 4096, MachineConfig: "a: b",
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := newValidator(t)("kind: Schematic\nname: a\n" + text); err != nil {
		t.Error(err)
	}

	for _, bootloader := range documentSchema().Definitions["Schematic"].Properties["customization"].Properties["bootloader"].Enum {
		if _, err := imagefactory.ParseSchematic("customization: {bootloader: " + bootloader + "}"); err != nil {
			t.Error(err)
		}
	}
}

// walkSchema visits the fields below s, the required ones first and then by name.
func walkSchema(s *jsonSchema, path string, visit func(path string, field *jsonSchema, required bool)) {
	if s.Items != nil {
		walkSchema(s.Items, path+"[]", visit)
	}
	if element, ok := s.AdditionalProperties.(*jsonSchema); ok {
		walkSchema(element, path+".NAME", visit)
	}
	optional := slices.DeleteFunc(slices.Sorted(maps.Keys(s.Properties)), func(name string) bool { return slices.Contains(s.Required, name) })
	for _, name := range slices.Concat(s.Required, optional) {
		visit(fleet.JoinFieldPath(path, name), s.Properties[name], slices.Contains(s.Required, name))
		if !isSecretSchema(s.Properties[name]) && !isSecretSchema(s.Properties[name].AdditionalProperties) {
			walkSchema(s.Properties[name], fleet.JoinFieldPath(path, name), visit)
		}
	}
}

func isSecretSchema(schema any) bool {
	s, ok := schema.(*jsonSchema)
	return ok && slices.Equal(s.Required, []string{"secret"})
}

const referenceIntroduction = `# Configuration file reference

This page lists the fields of each ` + "`kind`" + ` of document. Editors can validate and complete them with [the JSON schema](../fleet.schema.json).

Required fields are bold. A secret reference, ` + "`{secret: NAME}`" + `, points to a value in a [Secrets](#secrets) document.

<!-- Generated: go test ./internal/machineconfig/fleetfile -run TestTheSchemaAndTheReferenceAreCurrent -update -->
`

func referencePage() []byte {
	root, page := documentSchema(), []byte(referenceIntroduction)
	escape := strings.NewReplacer("|", `\|`, "*", `\*`, "<", `\<`, "$", `\$`).Replace
	for _, kind := range append(root.Properties["kind"].Enum, "Patch") {
		s := root.Definitions[kind]
		if released, isAlias := kindAliases[kind]; isAlias {
			page = fmt.Appendf(page, "\n## %s\n\nAnother name for [%s](#%s).\n", kind, released, strings.ToLower(released))
			continue
		}
		page = fmt.Appendf(page, "\n## %s\n\n%s\n\n| Field | Type | Description |\n|---|---|---|\n", kind, s.Description)
		walkSchema(s, "", func(path string, field *jsonSchema, required bool) {
			name, meaning := "`"+path+"`", escape(field.Description)
			if required {
				name = "**" + name + "**"
			}
			if field.Default != "" {
				meaning += "; default: " + field.Default
			}
			if path != "kind" {
				page = fmt.Appendf(page, "| %s | %s | %s |\n", name, describeSchema(field), meaning)
			}
		})
	}
	return page
}

func describeSchema(s *jsonSchema) string {
	element, isMap := s.AdditionalProperties.(*jsonSchema)
	switch {
	case s.Ref != "":
		return "[Patch](#patch)"
	case len(s.Enum) > 0:
		return "`" + strings.Join(s.Enum, "`, `") + "`"
	case isSecretSchema(s):
		return "string or secret"
	case s.Items != nil:
		return "list of " + describeSchema(s.Items)
	case isMap:
		return "map of " + describeSchema(element)
	}
	names := map[string]string{"<nil>": "YAML", "object": "mapping", "integer": "number", "boolean": "`true`, `false`"}
	return cmp.Or(names[fmt.Sprint(s.Type)], "string")
}
