// Package parse decodes machine configs and caches the recent ones. Decoding takes milliseconds, and an operation reads the same
// config at every poll.
package parse

import (
	"bytes"
	"crypto/sha256"
	"errors"

	"github.com/siderolabs/talos/pkg/machinery/config"
	talos "github.com/siderolabs/talos/pkg/machinery/config/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/configpatcher"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"k8s.io/utils/lru"

	"github.com/talos-manager/talos-manager/internal/base/yamlnode"
)

// Most configs have 10 to 50 kB. Larger ones than maxCachedSize are decoded each time, which bounds the cache's memory.
const (
	maxCached     = 128
	maxCachedSize = 128 << 10
)

// recent maps the SHA-256 of a text to its config.Provider. Callers get only copies.
var recent = lru.New(maxCached)

// ErrNotJSON is the error for a free-form field, such as a static pod, with a value that makes Talos and its library panic.
var ErrNotJSON = errors.New("a date, or a key that is not a string, cannot be used here")

// Config is like configloader.NewFromBytes, but refuses a config that the library cannot copy. The result shares no memory with
// the results of other calls.
func Config(text []byte) (config.Provider, error) {
	// Firewall rules come last. They grow with the cluster, and all nodes of a role share them, so they are cached apart.
	if i := bytes.Index(text, []byte(ruleDocumentStart)); i >= 0 && len(text) <= maxCachedSize {
		if c, err := configFromParts(text, text[:i+1], text[i+1:]); err == nil {
			return c, nil
		}
	}
	return configFromParts(text, text) // errors need the line numbers of the whole text
}

const ruleDocumentStart = "\n---\napiVersion: v1alpha1\nkind: NetworkRuleConfig\n"

func configFromParts(text []byte, parts ...[]byte) (config.Provider, error) {
	var documents []talos.Document
	for _, part := range parts {
		shared, err := loadShared(part)
		if err != nil {
			return nil, err
		}
		for _, d := range shared.Documents() {
			documents = append(documents, Clone(d))
		}
	}
	return container.NewReadonly(bytes.Clone(text), documents...)
}

// loadShared returns a cached config, which must not be modified.
func loadShared(text []byte) (config.Provider, error) {
	key := sha256.Sum256(text)
	cached, ok := recent.Get(key)
	if !ok {
		decoded, err := Load(text, yamlnode.Stored)
		if err == nil {
			err = CheckCopyable(decoded.Documents())
		}
		if err != nil {
			return nil, err
		}
		if cached = decoded; len(text) <= maxCachedSize {
			recent.Add(key, cached)
		}
	}
	return cached.(config.Provider), nil
}

// Load is configloader.NewFromBytes within limits.
func Load(text []byte, limits yamlnode.Limits, options ...configloader.Opt) (config.Provider, error) {
	if err := yamlnode.Check(string(text), limits); err != nil {
		return nil, err
	}
	return configloader.NewFromBytes(text, options...)
}

// Patch is configpatcher.LoadPatch within the limits for new patches.
func Patch(text string) (configpatcher.Patch, error) {
	if err := yamlnode.Check(text, yamlnode.Patch); err != nil {
		return nil, err
	}
	return configpatcher.LoadPatch([]byte(text))
}
