// Package parse decodes machine configs and caches the recent ones. Decoding takes milliseconds, and an operation reads the same
// config at every poll.
package parse

import (
	"bytes"
	"crypto/sha256"
	"reflect"

	"github.com/siderolabs/talos/pkg/machinery/config"
	"github.com/siderolabs/talos/pkg/machinery/config/configloader"
	"github.com/siderolabs/talos/pkg/machinery/config/container"
	"k8s.io/utils/lru"
)

// Most configs have 10 to 50 kB. Larger ones than maxCachedSize are decoded each time, which bounds the cache's memory.
const (
	maxCached     = 128
	maxCachedSize = 128 << 10
)

// recent maps the SHA-256 of a text to its config.Provider.
var recent = lru.New(maxCached)

// Config is like configloader.NewFromBytes. The result shares no memory with the results of other calls.
func Config(text []byte) (config.Provider, error) {
	key := sha256.Sum256(text)
	if cached, ok := recent.Get(key); ok {
		return container.NewReadonly(bytes.Clone(text), cached.(config.Provider).Clone().Documents()...)
	}
	decoded, err := configloader.NewFromBytes(text)
	if err == nil && len(text) <= maxCachedSize {
		if c, ok := clone(decoded); ok {
			recent.Add(key, c)
		}
	}
	return decoded, err
}

// clone returns a copy of c and reports whether it is exact. The library panics on some values in free-form fields, such as dates.
func clone(c config.Provider) (copied config.Provider, ok bool) {
	defer func() { _ = recover() }()
	copied = c.Clone()
	return copied, reflect.DeepEqual(copied.Documents(), c.Documents())
}
