package fleetfile

import (
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// detectForeign returns an error that names the document if it belongs to another tool, and nil otherwise.
func (r *reader) detectForeign(root *yaml.Node) error {
	has := func(keys ...string) bool {
		return !slices.ContainsFunc(keys, func(key string) bool { return yamlnode.Get(root, key) == nil })
	}
	text := func(key string) string {
		if n := yamlnode.Get(root, key); n != nil {
			return n.Value
		}
		return ""
	}
	section := func(key string) bool { return has(key) && yamlnode.Get(root, key).Kind == yaml.MappingNode }
	named := func(what, hint string, args ...any) error {
		return invalid("this is %s, not a fleet document", what).WithHint(hint, args...)
	}
	const (
		move    = "move it out of these files"
		asPatch = "put it under patches: of a Config, Cluster or Server, as - {name: NAME, patch: …}"
	)

	kind := text("kind")
	_, ours := r.lists[kind]
	switch {
	case slices.Contains([]string{"ControlPlane", "Workers", "Machine"}, kind) && !has("apiVersion"),
		kind == "Cluster" && (section("talos") || section("kubernetes")):
		return named("an Omni cluster template", "convert it: %s", fleet.Command("import omni", "PATH", "--dir", "DIR"))
	case has("apiVersion", "clusters"):
		return named("a kubeconfig", move)
	case text("apiVersion") == "v1alpha1" && !has("metadata") && !ours:
		return named("a Talos patch", asPatch)
	case has("apiVersion", "kind") && (has("metadata") || !ours):
		return named("a Kubernetes manifest", move)
	case kind != "":
		return nil
	case has("clusterName", "clusterEndpoint"):
		return named("a topf.yaml", "convert it: %s", fleet.Command("import topf", "PATH", "--dir", "DIR"))
	case has("clusterName", "nodes"):
		return named("a talhelper talconfig.yaml", "convert it: %s", fleet.Command("import talhelper", "PATH", "--dir", "DIR"))
	case has("trustdinfo", "certs"):
		return named("a Talos secrets bundle", "add it to a Secrets document, and reference it in the Cluster: secrets: {secret: NAME}")
	case has("context", "contexts"):
		return named("a talosconfig", move)
	case has("creation_rules"):
		return named("a SOPS configuration", move)
	case has("version", "machine", "cluster"):
		return named("a Talos machine config", move+"; a cluster's machine configs are generated from its patches")
	case section("machine"), section("cluster"), root.Kind == yaml.SequenceNode && len(root.Content) > 0 && yamlnode.Get(root.Content[0], "op") != nil:
		return named("a Talos patch", asPatch)
	}
	return nil
}
