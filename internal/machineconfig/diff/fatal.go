package diff

import (
	"bytes"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// FatalReason returns why a node would not survive its next boot if its settings changed from current to next, or "". running is
// the node's config, or the result of ExtractVolumes for it. Losses that current already causes are not reported.
func FatalReason(running, current, next []byte) (string, error) {
	var docs [3][]document
	for i, config := range [][]byte{running, current, next} {
		var err error
		if docs[i], err = buildTrees(filterVolumeDocuments(config)); err != nil {
			return "", err
		}
	}
	known := findVolumeLosses(docs[0], docs[1])
	return joinLosses(slices.DeleteFunc(findVolumeLosses(docs[0], docs[2]), func(l volumeLoss) bool {
		return slices.ContainsFunc(known, func(k volumeLoss) bool { return k.volume == l.volume })
	})), nil
}

// SameVolumeDocuments is a fast check of whether the volume documents of two configs are byte-identical.
func SameVolumeDocuments(a, b []byte) bool {
	return bytes.Equal(filterVolumeDocuments(a), filterVolumeDocuments(b))
}

// filterVolumeDocuments returns only the documents that may define volumes.
func filterVolumeDocuments(config []byte) []byte {
	var out [][]byte
	for d := range bytes.SplitSeq(config, []byte("\n---\n")) {
		if bytes.Contains(d, []byte(volumeKind)) || bytes.Contains(d, []byte("systemDiskEncryption:")) {
			out = append(out, d)
		}
	}
	return bytes.Join(out, []byte("\n---\n"))
}

// ExtractVolumes returns the part of a complete config that defines volumes, for FatalReason. The result is never empty. It may
// contain disk passphrases, but no other secrets.
func ExtractVolumes(config []byte) ([]byte, error) {
	docs, err := parseNodes(config)
	if err != nil {
		return nil, err
	}
	var all []*yaml.Node
	for _, d := range docs {
		switch {
		case strings.HasSuffix(documentKind(d), volumeKind):
			all = append(all, d)
		case yamlnode.Get(d, "machine") != nil:
			only := &yaml.Node{Kind: yaml.MappingNode}
			machine := ensureMapping(only, "machine")
			if e := yamlnode.Get(d, "machine", "systemDiskEncryption"); e != nil {
				yamlnode.Set(machine, "systemDiskEncryption", e)
			}
			all = append(all, only)
		}
	}
	return yamlnode.Encode(all)
}
