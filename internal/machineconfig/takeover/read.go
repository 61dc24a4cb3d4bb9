package takeover

import (
	"bytes"
	"errors"
	"io"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/fleet"
	"github.com/talos-manager/talos-manager/internal/machineconfig/schema"
)

// Cluster is what a machine config says of its cluster; "" where it says nothing.
type Cluster struct {
	Name, Endpoint    string
	Talos, Kubernetes string // v1.14.1
	Role              fleet.Role
}

// IsConfig says whether a text is a whole machine config, and neither a secrets bundle nor a patch.
func IsConfig(text []byte) bool {
	docs, err := read(text)
	return err == nil && find(docs, "", "machine", "type") != nil
}

// Read says of which cluster a machine config is. Errors are fleet.Invalid.
func Read(config []byte) (c Cluster, err error) {
	docs, err := read(config)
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
	c.Name = first(find(docs, "", "cluster", "clusterName"), find(docs, "KubeClusterConfig", "clusterName"))
	c.Endpoint = strings.TrimSuffix(first(find(docs, "", "cluster", "controlPlane", "endpoint"), find(docs, "KubeClusterConfig", "endpoint")), "/")
	c.Talos = versionOf(first(find(docs, "", "machine", "install", "image"), find(docs, "UnattendedInstallConfig", "installer", "image")))
	c.Kubernetes = versionOf(first(find(docs, "", "machine", "kubelet", "image"), find(docs, "KubeletConfig", "image")))
	c.Role = fleet.Worker
	if of := first(find(docs, "", "machine", "type")); of == "controlplane" || of == "init" {
		c.Role = fleet.ControlPlane
	}
	return c, nil
}

// versionOf is the tag of an image, if it is a version: v1.34.1 of registry.local:5000/kubelet:v1.34.1@sha256:….
func versionOf(image string) string {
	_, tag := splitImage(image)
	if !strings.HasPrefix(tag, "v") || strings.Count(tag, ".") < 2 {
		return ""
	}
	return tag
}

func splitImage(image string) (repository, tag string) {
	image, _, _ = strings.Cut(image, "@")
	i := strings.LastIndexByte(image, ':')
	if i < strings.LastIndexByte(image, '/') { // the port of a registry
		return image, ""
	}
	if i < 0 {
		return image, ""
	}
	return image[:i], image[i+1:]
}

// document is one of a machine config; the one with machine: and cluster: has no kind.
type document struct {
	kind, name string
	root       *yaml.Node
}

func read(text []byte) (docs []document, err error) {
	for dec := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var n yaml.Node
		switch err := dec.Decode(&n); {
		case errors.Is(err, io.EOF):
			return docs, nil
		case err != nil:
			return nil, fleet.Errorf(fleet.Invalid, "the machine config is no YAML").WithHint("give it as it is: talosctl get machineconfig v1alpha1 -o jsonpath='{.spec}'")
		}
		if len(n.Content) == 1 && n.Content[0].Kind == yaml.MappingNode {
			root := n.Content[0]
			docs = append(docs, document{textOf(schema.Lookup(root, "kind")), textOf(schema.Lookup(root, "name")), root})
		}
	}
}

func textOf(n *yaml.Node) string {
	if n == nil {
		return ""
	}
	return n.Value
}

// find gives a value of the first document of a kind; nil if there is none.
func find(docs []document, kind string, path ...string) *yaml.Node {
	for _, d := range docs {
		if d.kind == kind {
			return schema.Lookup(d.root, path...)
		}
	}
	return nil
}

// keysOf are the keys of maps that a path of package diff leads through, up to the first list: of
// machine.network.interfaces[eth0].mtu the first three; of sysctls["a.b"] both.
func keysOf(path string) (keys []string) {
	for path != "" {
		if path[0] == '[' {
			quoted, err := strconv.QuotedPrefix(path[1:])
			if err != nil {
				return keys // an element of a list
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
