package extract

import (
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
	"github.com/talos-manager/talos-manager/internal/fleet"
)

// Cluster holds the cluster details in a machine config. Missing values are empty.
type Cluster struct {
	Endpoint          string
	Talos, Kubernetes string // versions, such as v1.14.1
	Role              fleet.Role
}

// IsCompleteConfig reports whether text is a complete machine config rather than a secrets bundle or a patch.
func IsCompleteConfig(text []byte) bool {
	docs, err := splitConfig(text)
	return err == nil && findValue(docs, "", "machine", "type") != nil
}

// ReadCluster extracts the cluster details from a machine config. Errors are of kind fleet.Invalid.
func ReadCluster(config []byte) (c Cluster, err error) {
	docs, err := splitConfig(config)
	if err != nil {
		return c, err
	}
	first := func(nodes ...*yaml.Node) string {
		for _, n := range nodes {
			if n != nil && n.Value != "" {
				return n.Value
			}
		}
		return ""
	}
	c.Endpoint = strings.TrimSuffix(first(findValue(docs, "", "cluster", "controlPlane", "endpoint"), findValue(docs, "KubeClusterConfig", "endpoint")), "/")
	c.Talos = imageVersion(first(findValue(docs, "", "machine", "install", "image"), findValue(docs, "UnattendedInstallConfig", "installer", "image")))
	c.Kubernetes = imageVersion(first(findValue(docs, "", "machine", "kubelet", "image"), findValue(docs, "KubeletConfig", "image")))
	c.Role = fleet.Worker
	if machineType := first(findValue(docs, "", "machine", "type")); machineType == "controlplane" || machineType == "init" {
		c.Role = fleet.ControlPlane
	}
	return c, nil
}

// imageVersion returns an image's tag if it is a version, or "". It returns v1.34.1 for registry.local:5000/kubelet:v1.34.1@sha256:….
func imageVersion(image string) string {
	_, tag := splitImage(image)
	if !strings.HasPrefix(tag, "v") || strings.Count(tag, ".") < 2 {
		return ""
	}
	return tag
}

func splitImage(image string) (repository, tag string) {
	image, _, _ = strings.Cut(image, "@")
	i := strings.LastIndexByte(image, ':')
	if i < strings.LastIndexByte(image, '/') { // the colon belongs to a registry port
		return image, ""
	}
	if i < 0 {
		return image, ""
	}
	return image[:i], image[i+1:]
}

// document is one document of a machine config. The v1alpha1 document has an empty kind.
type document struct {
	kind, name string
	root       *yaml.Node
}

func splitConfig(text []byte) (docs []document, err error) {
	roots, err := yamlnode.Parse(string(text), yamlnode.Stored)
	if e := yamlnode.AsLimit(err); e != nil {
		return nil, fleet.Errorf(fleet.Invalid, "machine config: %w", e).WithHint("%s", e.Hint)
	}
	if err != nil {
		return nil, fleet.Errorf(fleet.Invalid, "the machine config is not valid YAML").
			WithHint("pass it unmodified: talosctl get machineconfig v1alpha1 -o jsonpath='{.spec}'")
	}
	for _, root := range yamlnode.Mappings(roots) {
		docs = append(docs, document{yamlnode.Text(root, "kind"), yamlnode.Text(root, "name"), root})
	}
	return docs, nil
}

// findValue returns the node at path in the first document of a kind, or nil.
func findValue(docs []document, kind string, path ...string) *yaml.Node {
	for _, d := range docs {
		if d.kind == kind {
			return yamlnode.Get(d.root, path...)
		}
	}
	return nil
}

// pathKeys returns the map keys in a path of package diff, up to the first list. That is three keys for
// machine.network.interfaces[eth0].mtu, and two for sysctls["a.b"].
func pathKeys(path string) (keys []string) {
	for path != "" {
		if path[0] == '[' {
			quoted, err := strconv.QuotedPrefix(path[1:])
			if err != nil {
				return keys // a list element
			}
			key, _ := strconv.Unquote(quoted)
			keys, path = append(keys, key), strings.TrimPrefix(path[1+len(quoted):], "]")
			continue
		}
		path = strings.TrimPrefix(path, ".")
		end := strings.IndexAny(path, ".[")
		if end < 0 {
			end = len(path)
		}
		keys, path = append(keys, path[:end]), path[end:]
	}
	return keys
}
