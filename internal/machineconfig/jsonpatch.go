package machineconfig

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	jsonpatch "github.com/evanphx/json-patch"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// A JSON patch (RFC 6902) applies only to the document with machine: and cluster:. The library rejects JSON patches for
// multi-document configs, which means every config since Talos 1.12, although all paths in the guides point into that one
// document. For a single-document config, the result equals the library's.

// jsonPatchOp is one operation of a JSON patch.
type jsonPatchOp struct {
	node  *yaml.Node
	op    string
	path  string
	from  string
	patch jsonpatch.Patch // only this operation, in the library's form
}

func parseJSONPatch(list *yaml.Node) ([]jsonPatchOp, error) {
	ops := make([]jsonPatchOp, 0, len(list.Content))
	for _, n := range list.Content {
		o, err := parseJSONPatchOp(n)
		if err != nil {
			return nil, err
		}
		ops = append(ops, o)
	}
	return ops, nil
}

func parseJSONPatchOp(n *yaml.Node) (jsonPatchOp, error) {
	o := jsonPatchOp{node: n, op: yamlnode.Text(n, "op"), path: yamlnode.Text(n, "path"), from: yamlnode.Text(n, "from")}
	if n.Kind != yaml.MappingNode {
		return o, errorAtNode(n, "", "a JSON patch operation must be a map").WithHint("use {op: add, path: /machine/…, value: …}")
	}
	if err := o.validate(); err != nil {
		return o, err
	}
	var fields map[string]any
	if err := n.Decode(&fields); err != nil {
		return o, errorAtNode(n, o.path, "a JSON patch must be valid JSON: keys must be unique strings")
	}
	text, err := json.Marshal([]any{fields})
	if err != nil {
		return o, errorAtNode(n, o.path, "a JSON patch must be valid JSON: %v", err)
	}
	o.patch, err = jsonpatch.DecodePatch(text)
	if err != nil {
		return o, errorAtNode(n, o.path, "%v", err)
	}
	return o, nil
}

// validate rejects operations that violate RFC 6902 or point outside the v1alpha1 document.
func (o *jsonPatchOp) validate() error {
	hasValue := yamlnode.Get(o.node, "value") != nil
	switch {
	case !slices.Contains([]string{"add", "remove", "replace", "move", "copy", "test"}, o.op):
		return errorAtNode(o.node, "", "unknown JSON patch operation %q", o.op).WithHint("op is add, replace, remove, move, copy or test")
	case yamlnode.Get(o.node, "path") == nil:
		return errorAtNode(o.node, "", "operation %s has no path", o.op).WithHint("set path: /machine/…")
	case !hasValue && slices.Contains([]string{"add", "replace", "test"}, o.op):
		return errorAtNode(o.node, o.path, "operation %s has no value", o.op).WithHint("add value:, or use op: remove")
	}
	for _, p := range o.paths() {
		if root, _, _ := strings.Cut(strings.TrimPrefix(p, "/"), "/"); !strings.HasPrefix(p, "/") || !slices.Contains(v1alpha1Keys(), root) {
			return errorAtNode(o.node, p, "a JSON patch can change only /%s", strings.Join(v1alpha1Keys(), ", /")).
				WithHint("for other documents, such as HostnameConfig, use a strategic merge patch: a map with apiVersion, kind and the fields to change")
		}
	}
	return nil
}

func (o *jsonPatchOp) paths() []string {
	if o.op == "move" || o.op == "copy" {
		return []string{o.path, o.from}
	}
	return []string{o.path}
}

// v1alpha1Keys returns the top-level keys of the v1alpha1 document, which has no kind.
func v1alpha1Keys() []string { return []string{"machine", "cluster", "version", "debug", "persist"} }

// applyJSONPatch applies the operations in order to the v1alpha1 document.
func (d *documents) applyJSONPatch(ops []jsonPatchOp) error {
	i := d.v1alpha1Index()
	if i < 0 {
		return fleet.Errorf(fleet.Invalid, "the config has no machine: and cluster:, which is all that a JSON patch can change")
	}
	text, err := encodeDocument(d.list[i].Document) // not memoized: the document may still change
	if err != nil {
		return err
	}

	var all jsonpatch.Patch
	for _, o := range ops {
		all = append(all, o.patch...)
	}
	patched, failed, err := d.copies.apply(configpatcher.WithBytes(text), all)
	if err != nil {
		return ops[failed].diagnose(patched, err)
	}

	out, err := patched.Config()
	if err != nil {
		return diagnoseUnloadableResult(ops, err)
	}
	if c := out.RawV1Alpha1(); c != nil {
		d.list[i] = document{Document: c}
		return nil
	}
	return fleet.Errorf(fleet.Invalid, "the JSON patch removes all of machine: and cluster:")
}

// diagnose returns an error that explains why the operation failed on a config.
func (o *jsonPatchOp) diagnose(before configpatcher.Input, cause error) error {
	if e := yamlnode.AsLimit(cause); e != nil {
		return errorAtNode(o.node, "", "%s", e.Reason).WithHint("%s", e.Hint)
	}
	var config any
	text, err := before.Bytes()
	if err != nil {
		return err
	}
	if err := yamlnode.Unmarshal(text, &config, yamlnode.Stored); err != nil {
		return err
	}
	if o.op == "test" {
		return errorAtNode(o.node, o.path, "the config does not have the value this operation tests for").WithHint("test for the actual value, or remove the operation")
	}

	for _, p := range o.paths()[:] {
		needed := p
		if (o.op == "add" || o.op == "move" || o.op == "copy") && p == o.path {
			needed = p[:strings.LastIndexByte(p, '/')] // the parent must exist
		}
		existing := longestExistingPrefix(config, needed)
		if existing == needed {
			continue
		}
		missing := needed[:len(existing)+1+strings.IndexByte(needed[len(existing)+1:]+"/", '/')]
		e := errorAtNode(o.node, p, "%s does not exist in this config, but operation %s requires it", missing, o.op)
		if o.op == "add" && hasListIndex(p) { // the missing parent would contain lists too
			return e.WithHint("use a strategic merge patch instead, which creates missing fields: %s", FormatAsMergePatch(p, yamlnode.Get(o.node, "value")))
		}
		merge := FormatAsMergePatch(p, yamlnode.Get(o.node, "value"))
		if o.op == "add" {
			return e.WithHint("add it first, {op: add, path: %s, value: {}}, or use a strategic merge patch, which creates missing fields: %s", missing, merge)
		}
		return e.WithHint("%s", map[string]string{
			"replace": "use op: add, or a strategic merge patch: " + merge,
			"remove":  "omit the operation: there is nothing to remove",
		}[o.op])
	}

	return errorAtNode(o.node, o.path, "operation %s cannot be applied here", o.op).
		WithHint("use an existing list index, or /- to append; only maps have keys")
}

// longestExistingPrefix returns the longest prefix of a JSON pointer that exists in config.
func longestExistingPrefix(config any, path string) string {
	prefix := ""
	for part := range strings.SplitSeq(strings.TrimPrefix(path, "/"), "/") {
		if path == "" {
			return ""
		}
		key := strings.NewReplacer("~1", "/", "~0", "~").Replace(part)
		switch c := config.(type) {
		case map[string]any:
			next, ok := c[key]
			if !ok {
				return prefix
			}
			config = next
		case []any:
			var index int
			if _, err := fmt.Sscanf(key, "%d", &index); err != nil || index < 0 || index >= len(c) {
				return prefix
			}
			config = c[index]
		default:
			return prefix
		}
		prefix += "/" + part
	}

	return prefix
}

func hasListIndex(path string) bool {
	return slices.ContainsFunc(strings.Split(path, "/"), isIndex)
}

func isIndex(part string) bool {
	return part == "-" || part != "" && strings.Trim(part, "0123456789") == ""
}

// FormatAsMergePatch formats a JSON patch path and value as a one-line strategic merge patch. It replaces a list index with the
// merge key that the guides use, such as eth0 for the first network interface.
func FormatAsMergePatch(path string, value *yaml.Node) string {
	out := "…"
	if value != nil {
		flow := *value
		flow.Style = yaml.FlowStyle
		if text, err := yaml.Marshal(&flow); err == nil && len(text) < 200 && !strings.Contains(strings.TrimSpace(string(text)), "\n") {
			out = strings.TrimSpace(string(text))
		}
	}

	parts := strings.Split(strings.TrimPrefix(path, "/"), "/")
	names := map[string]string{"interfaces": "interface: eth0", "admissionControl": "name: PodSecurity"}
	for i := len(parts) - 1; i >= 0; i-- {
		part := strings.NewReplacer("~1", "/", "~0", "~").Replace(parts[i])
		switch {
		case isIndex(part) && i > 0 && part != "-" && names[parts[i-1]] != "":
			out = "[{" + names[parts[i-1]] + ", " + strings.TrimSuffix(strings.TrimPrefix(out, "{"), "}") + "}]"
		case isIndex(part) && i > 0:
			out = "[" + out + "]"
		case i == 0:
			out = part + ": " + out
		default:
			out = "{" + part + ": " + out + "}"
		}
	}

	return out
}

// diagnoseUnloadableResult names the operation after which the library cannot load the config.
func diagnoseUnloadableResult(ops []jsonPatchOp, cause error) error {
	unknown := parseUnknownKeys(cause)
	for _, o := range ops {
		path := joinPath(strings.Split(strings.TrimPrefix(o.path, "/"), "/"))
		for _, key := range unknown {
			if strings.HasPrefix(key, path) {
				return errorAtNode(o.node, key, "no such field").WithHint("%s", genericHint)
			}
		}
	}
	if len(ops) == 1 || len(unknown) == 0 {
		return errorAtNode(ops[len(ops)-1].node, ops[len(ops)-1].path, "the result is not a valid machine config: %s", stripYAMLValues(cause.Error()))
	}
	return errorAtNode(ops[0].node, unknown[0], "no such field")
}
