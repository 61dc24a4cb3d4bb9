package foreign

import (
	"os"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/fleetfile"
)

// A value from an encrypted talenv file is never filled in. A marker takes its place, and later becomes a variable of ours.
var (
	marker    = regexp.MustCompile(`SEALED-(\w+)-END`)
	reference = regexp.MustCompile(`\$\$|\$(\w+)|\$\{(\w+)(?:(:?[-=+])([^}]*))?\}`) // as in a8m/envsubst, which talhelper uses
)

// readEnv reads the talenv files. Later ones win, and all win over the environment.
func (t *talhelper) readEnv() error {
	for _, path := range existing(t.resolve(""), "talenv.yaml", "talenv.sops.yaml", "talenv.yml", "talenv.sops.yml") {
		f, err := t.read(path)
		if err != nil {
			return err
		}
		doc, err := t.parseOne(path, f.text)
		if err != nil {
			return err
		}
		for _, v := range doc.children {
			t.env[v.key] = v.lookup().text()
			if f.sealed && t.env[v.key] != "" {
				t.sealedEnv[v.key], t.env[v.key] = t.env[v.key], "SEALED-"+v.key+"-END"
			}
		}
	}
	return nil
}

// getenv returns a function that looks up the variables that are used at a position.
func (t *talhelper) getenv(at fleetfile.Position) func(name string) string {
	return func(name string) string {
		if value := t.env[name]; value != "" {
			return value
		}
		return t.environment(at, name)
	}
}

// unseal replaces the markers in text with their values.
func (t *talhelper) unseal(text string) string {
	return marker.ReplaceAllStringFunc(text, func(found string) string { return t.sealedEnv[marker.FindStringSubmatch(found)[1]] })
}

// expand fills in the variables of text. Like talhelper, it refuses a variable without a value.
func (t *talhelper) expand(at fleetfile.Position, text string) (_ string, err error) {
	getenv := func(name string) string {
		value := t.getenv(at)(name)
		if t.expanded += len(value) + len(t.sealedEnv[name]); t.expanded > maxExpandedBytes {
			return ""
		}
		return value
	}
	text = reference.ReplaceAllStringFunc(text, func(found string) string {
		m := reference.FindStringSubmatch(found)
		name, operator, word := m[1]+m[2], strings.TrimPrefix(m[3], ":"), m[4]
		value := getenv(name)
		switch {
		case found == "$$":
			return "$"
		case operator == "+" && value != "", (operator == "-" || operator == "=") && value == "":
			return os.Expand(word, getenv)
		case operator == "" && value == "":
			if name = "the variable " + name; t.files[at.File].sealed || stem(at.File) == "talsecret" {
				name = "a variable" // its name may be the end of a password
			}
			err = errorAt(at, "%s has no value: set it in talenv.yaml or the environment, or use $$ for a literal $", name)
		}
		return value
	})
	if t.expanded > maxExpandedBytes {
		return "", errorAt(at, "variables expand to more than %d MiB: use long variables less often", maxExpandedBytes>>20)
	}
	return text, err
}

// expandNode fills in the variables of all keys and values below n.
func (t *talhelper) expandNode(n *node) (err error) {
	if n.key, err = t.expand(n.at, n.key); err != nil {
		return err
	}
	if y := *n.yaml; strings.Contains(y.Value, "$") { // a copy, because aliases share the original
		if y.Value, err = t.expand(n.at, y.Value); err != nil {
			return err
		}
		if n.yaml = &y; y.Style == 0 { // without quotes, the value decides on the type
			if docs, _ := t.parse(n.at.File, y.Value); len(docs) == 1 && (docs[0].is(yaml.ScalarNode) || docs[0].yaml.Style == yaml.FlowStyle) {
				n.yaml, n.children = docs[0].yaml, docs[0].children
				t.expanded += itemSize * n.descendants()
			}
		}
		return nil
	}
	for _, child := range n.children {
		if err := t.expandNode(child); err != nil {
			return err
		}
	}
	return nil
}

// expandFile fills in the variables of a YAML file. A file without any keeps its comments.
func (t *talhelper) expandFile(path, text string) (string, error) {
	if !strings.Contains(text, "$") {
		return text, nil
	}
	t.expanded = 0
	docs, err := t.parse(path, text)
	for _, doc := range docs {
		if err == nil {
			err = t.expandNode(doc)
		}
	}
	return encode(docs...), err
}

// withVariables escapes a patch, and replaces its markers with secret variables of the cluster.
func (t *talhelper) withVariables(text string) string {
	return marker.ReplaceAllStringFunc(escape(text), func(found string) string {
		name := marker.FindStringSubmatch(found)[1]
		if t.variables[name] == "" { // the prefix keeps it apart from the built-in variables
			t.variables[name] = uniqueName("env-"+name, func(v string) bool { return t.cluster.Variables[v].Secret != "" })
			t.cluster.Variables[t.variables[name]] = t.addSecret("cluster/"+fleet.DNSLabel(t.cluster.Name)+"/variables."+t.variables[name], t.sealedEnv[name])
		}
		return "${" + t.variables[name] + "}"
	})
}

// plain returns the text of a field that cannot refer to a secret.
func plain(n *node) string { return withoutMarkers(n, n.text()) }

// withoutMarkers reports the markers in text, which is from n, and turns them back into ${NAME}.
func withoutMarkers(n *node, text string) string {
	for _, m := range marker.FindAllStringSubmatch(text, -1) {
		n.skip("%s: ${%s} is encrypted, and this field cannot be secret: add its value to the output", n.name(), m[1])
	}
	return marker.ReplaceAllString(text, "$${$1}")
}
