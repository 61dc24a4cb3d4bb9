package schema

import (
	"encoding/base64"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/siderolabs/talos/pkg/machinery/config/types/block"
	"github.com/siderolabs/talos/pkg/machinery/config/types/meta"
	"github.com/siderolabs/talos/pkg/machinery/config/types/network"
	"github.com/siderolabs/talos/pkg/machinery/config/types/v1alpha1"
	"github.com/siderolabs/talos/pkg/machinery/nethelpers"
	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// redactedMarker replaces a key in a redacted config. Talos' decoder accepts it.
const redactedMarker = "******"

// checkScalar checks that Talos' decoder accepts a single value (or, for args, a list) for a type. The error describes the expected value.
func checkScalar(f fieldType, n *yaml.Node) error {
	if n.Kind != yaml.ScalarNode && f.typ != "args" {
		return fmt.Errorf("must be %s, not %s", describeType(f), describeNode(n))
	}
	switch f.typ {
	case "string", "text", "cel", "disk type":
		return checkText(f, n)
	case "enum":
		if !slices.ContainsFunc(f.values, func(v string) bool { return strings.EqualFold(v, n.Value) }) {
			return fmt.Errorf("%q is not one of %s", n.Value, strings.Join(f.values, ", "))
		}
		return nil
	case "base64":
		if _, err := base64.StdEncoding.DecodeString(n.Value); err != nil && n.Value != redactedMarker {
			return fmt.Errorf("must be base64, without spaces")
		}
		return nil
	case "args":
		return checkArgs(f, n)
	}

	if canDecode(f.typ, n) {
		return nil
	}
	return fmt.Errorf("must be %s, not %q", describeType(f), n.Value)
}

// checkText accepts any scalar except a date, which the YAML decoder treats as a separate type.
func checkText(f fieldType, n *yaml.Node) error {
	switch n.ShortTag() {
	case "!!str", "!!int", "!!float", "!!bool":
		return nil
	}
	if f.typ != "string" {
		return nil // the type decodes itself from the text
	}
	if canDecodeAs[string](n) {
		return nil
	}
	return fmt.Errorf("must be a string: put quotes around %s", n.Value)
}

// checkArgs accepts the value of a command-line flag: a string or a list of strings.
func checkArgs(f fieldType, n *yaml.Node) error {
	if n.Kind == yaml.ScalarNode {
		return checkText(fieldType{typ: "string"}, n)
	}
	if n.Kind != yaml.SequenceNode {
		return fmt.Errorf("must be %s, not %s", describeType(f), describeNode(n))
	}
	for _, e := range n.Content {
		if e = yamlnode.Resolve(e); e.Kind != yaml.ScalarNode {
			return fmt.Errorf("list items must be strings, not %s", describeNode(e))
		}
	}
	return nil
}

// canDecode reports whether the library's type for typ decodes n.
func canDecode(typ string, n *yaml.Node) bool {
	switch typ {
	case "bool":
		return canDecodeAs[bool](n)
	case "int32":
		return canDecodeAs[int32](n)
	case "int64":
		return canDecodeAs[int64](n)
	case "uint8":
		return canDecodeAs[uint8](n)
	case "uint16":
		return canDecodeAs[uint16](n)
	case "uint32":
		return canDecodeAs[uint32](n)
	case "uint64":
		return canDecodeAs[uint64](n)
	case "duration":
		return canDecodeAs[time.Duration](n)
	case "ip":
		return canDecodeAs[netip.Addr](n)
	case "prefix":
		return canDecodeAs[netip.Prefix](n)
	case "ipport":
		return canDecodeAs[netip.AddrPort](n)
	case "mac":
		return canDecodeAs[nethelpers.HardwareAddr](n)
	case "url":
		return canDecodeAs[meta.URL](n)
	case "ports":
		return canDecodeAs[network.PortRange](n)
	case "size":
		return canDecodeAs[block.ByteSize](n)
	case "disk size":
		return canDecodeAs[v1alpha1.DiskSize](n)
	case "size or percentage":
		return canDecodeAs[block.Size](n)
	case "failover":
		return canDecodeAs[nethelpers.FailOverMAC](n)
	case "size match":
		return canDecodeAs[v1alpha1.InstallDiskSizeMatcher](n)
	}

	return true
}

func canDecodeAs[T any](n *yaml.Node) bool {
	var v T
	return n.Decode(&v) == nil
}

// describeType names a type for use in a sentence, such as "a list".
func describeType(f fieldType) string {
	switch f.typ {
	case typeObject, typeMap:
		return "a map"
	case typeList:
		return "a list"
	case typeAny:
		return "anything"
	case "bool":
		return "true or false"
	case "string", "text", "cel":
		return "text"
	case "enum", "disk type":
		return "one of " + strings.Join(f.values, ", ")
	case "int8", "int16", "int32", "int64", "float":
		return "a number"
	case "uint8", "uint16", "uint32", "uint64":
		return "a whole number" + map[string]string{"uint8": " up to 255", "uint16": " up to 65535"}[f.typ]
	}

	return map[string]string{
		"duration": "a duration like 10m", "ip": "an IP address", "prefix": "a network like 10.0.0.0/8", "ipport": "an address and port",
		"mac": "a MAC address", "url": "a URL", "ports": "a port or a range like 80-90", "size": "a size like 10GB", "disk size": "a size like 10GB",
		"size or percentage": "a size like 10GB or 20%", "size match": "a size like >= 100GB", "base64": "base64",
		"failover": "one of none, active, follow", "args": "text or a list of text", "percentage": "a percentage",
	}[f.typ]
}

// describeNode names a node's type or value for use in a sentence.
func describeNode(n *yaml.Node) string {
	switch {
	case n.Kind == yaml.MappingNode:
		return "a map"
	case n.Kind == yaml.SequenceNode:
		return "a list"
	case n.Kind == yaml.ScalarNode && n.ShortTag() == "!!str":
		return "text"
	}
	return fmt.Sprintf("%q", unmask(n.Value))
}
