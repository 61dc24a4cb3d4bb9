// Package schema knows the documents and fields of each Talos version, and lints patches and configs against them. The machinery
// library alone would accept fields that are too new for a node. The package only reads embedded data.
//
// tools/configschema generates talos.txt.gz from the Go sources of each release. Types and values are checked with the machinery
// library's own decoders, where those accept a single value.
package schema
